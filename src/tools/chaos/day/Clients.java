import com.fasterxml.jackson.databind.ObjectMapper;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;

/**
 * The clients of a day: a producer for each topic, and one consumer group, with default timeouts. Each line on standard input
 * begins the next phase (clients.rs). The value of a message is the time at which it was sent.
 *
 * <p>Arguments: bootstrap servers, System.nanoTime() at the beginning of the run, and the topics as JSON.
 */
public final class Clients {
    /** The pause between two messages to a partition, and between two commits. */
    private static final Duration PAUSE = Duration.ofMillis(500);
    /** A partition that does not serve within this time counts as offline. It is longer than a request timeout. */
    private static final long PATIENCE_MS = 45_000;
    /** Shorter gaps do not count as stalls: any change of a leader can cause them. */
    private static final long STALL_MS = 3_000;

    private static final Map<TopicPartition, Partition> partitions = new HashMap<>();
    private static final Pulse commits = new Pulse();
    private static String servers;
    private static long origin;

    public record Topic(String name, List<List<Integer>> replicas, int min_isr, boolean is_unclean, String acks, List<Integer> used) {}

    public record Gap(long start_ms, long length_ms) {}

    private record Partition(Pulse writes, Pulse reads, Set<Long> acknowledged) {}

    /** The successes of one kind of request. */
    private static final class Pulse {
        private long lastMs;
        private long newestSentMs;
        private long stalledMs;
        private Gap longest = new Gap(0, 0);

        synchronized void beat(long sentMs) {
            longest = longest();
            stalledMs = stalledMs();
            lastMs = now();
            newestSentMs = Math.max(newestSentMs, sentMs);
        }

        synchronized void reset() {
            lastMs = now();
            longest = new Gap(lastMs, 0);
            stalledMs = 0;
        }

        synchronized boolean servesSince(long ms) {
            return newestSentMs > ms;
        }

        synchronized long stalledMs() {
            return stalledMs + (now() - lastMs > STALL_MS ? now() - lastMs : 0);
        }

        synchronized Gap longest() {
            return now() - lastMs > longest.length_ms ? new Gap(lastMs, now() - lastMs) : longest;
        }
    }

    public static void main(String[] args) throws Exception {
        var reports = System.out;
        // Log4j writes to standard output.
        System.setOut(System.err);
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.err.println("failed: " + error);
            Runtime.getRuntime().halt(1);
        });
        servers = args[0];
        origin = Long.parseLong(args[1]);
        ObjectMapper json = new ObjectMapper();
        List<Topic> all = List.of(json.readValue(args[2], Topic[].class));
        List<Topic> used = all.stream().filter(topic -> !topic.used.isEmpty()).toList();
        create(all);
        reports.println("created");

        System.in.read();
        used.forEach(topic -> new Thread(() -> produce(topic)).start());
        new Thread(() -> consume(used.stream().map(Topic::name).toList())).start();
        if (!awaitService(now())) {
            throw new IllegalStateException("some partitions did not serve before the first fault");
        }
        pulses().forEach(Pulse::reset);
        reports.println("flowing");

        System.in.read();
        reports.println("felt " + json.writeValueAsString(finish(used)));
        Runtime.getRuntime().halt(0);
    }

    private static void create(List<Topic> topics) throws Exception {
        List<NewTopic> wanted = new ArrayList<>();
        for (Topic topic : topics) {
            Map<Integer, List<Integer>> assignment = new HashMap<>();
            topic.replicas.forEach(replicas -> assignment.put(assignment.size(), replicas));
            wanted.add(new NewTopic(topic.name, assignment).configs(
                    Map.of("min.insync.replicas", "" + topic.min_isr, "unclean.leader.election.enable", "" + topic.is_unclean)));
            for (int index : topic.used) {
                partitions.put(new TopicPartition(topic.name, index), new Partition(new Pulse(), new Pulse(), ConcurrentHashMap.newKeySet()));
            }
        }
        try (Admin admin = Admin.create(Map.<String, Object>of("bootstrap.servers", servers))) {
            admin.createTopics(wanted).all().get();
        }
    }

    private static void produce(Topic topic) {
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "acks", topic.acks);
        KafkaProducer<Long, Long> producer = new KafkaProducer<>(settings, new LongSerializer(), new LongSerializer());
        // All producers send at the same moments, so that the brokers need fewer fetches.
        for (;; LockSupport.parkNanos(PAUSE.minusMillis(now() % PAUSE.toMillis()).toNanos())) {
            long sentMs = now();
            for (int index : topic.used) {
                Partition partition = partitions.get(new TopicPartition(topic.name, index));
                producer.send(new ProducerRecord<>(topic.name, index, null, sentMs), (metadata, error) -> {
                    if (error == null) {
                        partition.acknowledged.add(sentMs);
                        partition.writes.beat(sentMs);
                    }
                });
            }
        }
    }

    private static void consume(List<String> topics) {
        KafkaConsumer<Long, Long> consumer = consumer(Map.of("group.id", "day"));
        consumer.subscribe(topics);
        for (long committedMs = 0;;) {
            consumer.poll(PAUSE).forEach(record -> partitionOf(record).reads.beat(record.value()));
            long sentMs = now();
            if (sentMs - committedMs >= PAUSE.toMillis()) {
                committedMs = sentMs;
                consumer.commitAsync((offsets, error) -> {
                    if (error == null && !offsets.isEmpty()) {
                        commits.beat(sentMs);
                    }
                });
            }
        }
    }

    /** Returns what the clients have felt, in the form of `Felt` (mod.rs). */
    private static Map<String, Object> finish(List<Topic> topics) throws InterruptedException {
        long endMs = now();
        awaitService(endMs);
        List<TopicPartition> online = partitions.keySet().stream().filter(key -> partitions.get(key).writes.servesSince(endMs)).toList();
        forgetReadable(online);
        Map<String, Object> felt = new HashMap<>();
        for (Topic topic : topics) {
            List<TopicPartition> keys = topic.used.stream().map(index -> new TopicPartition(topic.name, index)).toList();
            Stream<Long> unread = keys.stream().filter(online::contains).flatMap(key -> partitions.get(key).acknowledged.stream());
            felt.put(topic.name, Map.of(
                    "write_gap", longest(keys.stream().map(key -> partitions.get(key).writes)),
                    "stalled_ms", keys.stream().mapToLong(key -> partitions.get(key).writes.stalledMs()).max().orElseThrow(),
                    "read_gap", longest(keys.stream().map(key -> partitions.get(key).reads)),
                    "lost", unread.filter(sentMs -> sentMs <= endMs).count(),
                    "offline", keys.stream().filter(key -> !online.contains(key)).count()));
        }
        return Map.of("topics", felt, "commit_gap", commits.longest());
    }

    /** Reads the partitions from their start, and takes what they have out of the acknowledged messages. */
    private static void forgetReadable(List<TopicPartition> keys) {
        KafkaConsumer<Long, Long> consumer = consumer(Map.of());
        consumer.assign(keys);
        Map<TopicPartition, Long> ends = consumer.endOffsets(keys);
        long deadline = now() + PATIENCE_MS;
        while (now() < deadline && keys.stream().anyMatch(key -> consumer.position(key) < ends.get(key))) {
            consumer.poll(PAUSE).forEach(record -> partitionOf(record).acknowledged.remove(record.value()));
        }
    }

    /** Returns whether each kind of request has succeeded after this time, on each partition. */
    private static boolean awaitService(long sinceMs) throws InterruptedException {
        for (; now() < sinceMs + PATIENCE_MS; Thread.sleep(50)) {
            if (pulses().allMatch(pulse -> pulse.servesSince(sinceMs))) {
                return true;
            }
        }
        return false;
    }

    private static Stream<Pulse> pulses() {
        return Stream.concat(Stream.of(commits), partitions.values().stream().flatMap(it -> Stream.of(it.writes, it.reads)));
    }

    private static Gap longest(Stream<Pulse> pulses) {
        return pulses.map(Pulse::longest).max(Comparator.comparing(Gap::length_ms)).orElseThrow();
    }

    private static Partition partitionOf(ConsumerRecord<Long, Long> record) {
        return partitions.get(new TopicPartition(record.topic(), record.partition()));
    }

    private static KafkaConsumer<Long, Long> consumer(Map<String, Object> more) {
        Map<String, Object> settings = new HashMap<>(more);
        settings.putAll(Map.of("bootstrap.servers", servers, "auto.offset.reset", "earliest", "enable.auto.commit", "false"));
        return new KafkaConsumer<>(settings, new LongDeserializer(), new LongDeserializer());
    }

    private static long now() {
        return (System.nanoTime() - origin) / 1_000_000;
    }
}
