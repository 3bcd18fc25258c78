import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.StringJoiner;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.CreateTopicsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.RemoveMembersFromConsumerGroupOptions;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;

/**
 * Two producers, two producers of transactions, and two members of a group. They print each event as a line of the history
 * (history.rs). The history numbers the partitions of both topics in one row.
 *
 * <p>Arguments: bootstrap servers, those of the relay, name of the topic and the group, its partitions, System.nanoTime() at the
 * beginning of the run, and any number of settings as producer.key=value or consumer.key=value.
 *
 * <p>Lines of standard input: "evict GROUP" removes the members of a group, or of all groups. "end" lets the clients finish, and
 * then all partitions are read once more.
 */
public final class Messages {
    private static final int CLIENTS = 2;
    /** A producer has this many messages in flight to a partition. Each of these places is a client of the history. */
    private static final int IN_FLIGHT = 2;
    private static final int TRANSACTION_PARTITIONS = 3;
    /** A member commits after at most this many polls. */
    private static final int MAX_POLLS = 1000;
    private static final Duration PAUSE = Duration.ofMillis(100);
    /** How long a consumer may take to catch up at the end. */
    private static final long CATCH_UP_MICROS = 120_000_000;

    private static final PrintStream history = System.out;
    private static final List<TopicPartition> partitions = new ArrayList<>();
    private static final AtomicLong nextValue = new AtomicLong();
    /** The group never commits a lower offset than before, even if it reads messages again. */
    private static final Map<TopicPartition, Long> readUpTo = new ConcurrentHashMap<>();
    private static String servers;
    private static String name;
    private static int plainPartitions;
    private static long origin;
    private static int transactionTimeoutMs = 60_000;
    private static volatile boolean ends;
    private static volatile Goal groupGoal;

    public static void main(String[] args) throws Exception {
        // Log4j writes to standard output.
        System.setOut(System.err);
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.err.println("failed: " + (error.getCause() == null ? error : error.getCause()));
            Runtime.getRuntime().halt(1);
        });
        servers = args[0];
        name = args[2];
        plainPartitions = Integer.parseInt(args[3]);
        origin = Long.parseLong(args[4]);
        Properties ofProducers = settings(args, "producer", ProducerConfig.configNames());
        Properties ofConsumers = settings(args, "consumer", ConsumerConfig.configNames());
        ofConsumers.putIfAbsent("isolation.level", "read_committed");
        ofConsumers.put("group.id", name);
        try (Admin admin = Admin.create(settings())) {
            create(admin, List.of(topic(name, plainPartitions), topic(name + "-transactions", TRANSACTION_PARTITIONS)));
            var broker = new ConfigResource(ConfigResource.Type.BROKER, admin.describeCluster().nodes().get().iterator().next().idString());
            var limit = admin.describeConfigs(List.of(broker)).all().get().get(broker).get("transaction.max.timeout.ms");
            transactionTimeoutMs = Math.min(transactionTimeoutMs, Integer.parseInt(limit.value()));
        }
        List<Thread> writers = new ArrayList<>();
        List<Thread> members = new ArrayList<>();
        for (int next = 0; next < CLIENTS; next++) {
            int client = next;
            writers.add(start(() -> produce(client, ofProducers)));
            writers.add(start(() -> transact(client, args[1])));
            members.add(start(() -> consume(client, ofConsumers)));
        }
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null && !line.equals("end"); line = input.readLine()) {
            history.println("evicted " + evict(line.substring("evict ".length())));
        }
        ends = true;
        for (Thread writer : writers) {
            writer.join();
        }
        groupGoal = Goal.endOfLogs();
        for (Thread member : members) {
            member.join();
        }
        readAll();
    }

    private static void produce(int number, Properties settings) {
        Thread own = Thread.currentThread();
        Set<Integer> busy = ConcurrentHashMap.newKeySet();
        try (var producer = producer(settings)) {
            for (; !ends; pause()) {
                for (int index = 0; index < plainPartitions; index++) {
                    int partition = index;
                    int first = (number * plainPartitions + partition) * IN_FLIGHT;
                    int client = busy.contains(first) ? first + 1 : first;
                    if (!busy.add(client)) {
                        continue;
                    }
                    long value = nextValue.getAndIncrement();
                    long start = now();
                    producer.send(message(partition, value), (metadata, error) -> {
                        // An error on this thread means that the message was never sent. Any other may follow a successful attempt.
                        String outcome = Thread.currentThread() == own ? "failed" : "unknown";
                        Long offset = error == null && metadata.hasOffset() ? metadata.offset() : null;
                        // With acks=0, nothing is acknowledged.
                        boolean isDone = error == null && !"0".equals(settings.get("acks"));
                        print("send", client, field("producer", number), place(partition, offset), field("value", value),
                                call(start, isDone ? "done" : outcome, error));
                        busy.remove(client);
                    });
                }
            }
        }
    }

    /** After an error, a new producer takes over. That ends the open transaction. */
    private static void transact(int client, String relay) {
        Properties settings = new Properties();
        settings.putAll(Map.of("bootstrap.servers", relay, "transactional.id", name + "-" + client, "client.id", name + "-" + client));
        settings.put("transaction.timeout.ms", transactionTimeoutMs);
        while (true) {
            var producer = producer(settings);
            try {
                producer.initTransactions();
                for (int count = 1; !ends; count++) {
                    transactOnce(client, producer, count % 4 == 0);
                    pause();
                }
                return;
            } catch (KafkaException | IllegalStateException error) {
                error.printStackTrace();
                pause();
            } finally {
                producer.close(Duration.ZERO);
            }
        }
    }

    private static void transactOnce(int client, KafkaProducer<Long, Long> producer, boolean aborts) {
        long start = now();
        long first = nextValue.getAndAdd(TRANSACTION_PARTITIONS);
        Map<Integer, Long> offsets = new ConcurrentHashMap<>();
        String outcome = "failed";
        RuntimeException failure = null;
        try {
            producer.beginTransaction();
            for (int next = 0; next < TRANSACTION_PARTITIONS; next++) {
                int index = next;
                producer.send(message(plainPartitions + index, first + index), (metadata, error) -> {
                    if (error == null && metadata.hasOffset()) {
                        offsets.put(index, metadata.offset());
                    }
                });
            }
            // Faults and polls find the transaction open.
            pause();
            if (aborts) {
                producer.abortTransaction();
            } else {
                outcome = "unknown";
                producer.commitTransaction();
                outcome = "done";
            }
        } catch (RuntimeException error) {
            failure = error;
            throw error;
        } finally {
            var messages = new StringJoiner(",", "[", "]");
            for (int index = 0; index < TRANSACTION_PARTITIONS; index++) {
                messages.add("{" + place(plainPartitions + index, offsets.get(index)) + "," + field("value", first + index) + "}");
            }
            print("transaction", client, field("messages", messages), call(start, outcome, failure));
        }
    }

    private static void consume(int client, Properties settings) {
        try (var consumer = consumer(settings)) {
            consumer.subscribe(List.of(name, name + "-transactions"), new ConsumerRebalanceListener() {
                public void onPartitionsRevoked(Collection<TopicPartition> revoked) {}

                public void onPartitionsAssigned(Collection<TopicPartition> assigned) {
                    assigned.forEach(it -> print("assign", client, field("partition", partitions.indexOf(it)), field("at_us", now())));
                }
            });
            for (; groupGoal == null || !groupGoal.isOver(consumer); pause()) {
                // With a small max.poll.records, one poll for each pause would not keep up.
                for (int polls = 0; polls < MAX_POLLS && poll("read", client, consumer, polls == 0 ? PAUSE : Duration.ZERO); ) {
                    polls++;
                }
                lookUpAndCommit(client, consumer);
            }
        }
    }

    /** Returns whether there were messages. */
    private static boolean poll(String type, int client, KafkaConsumer<Long, Long> consumer, Duration timeout) {
        long start = now();
        var records = consumer.poll(timeout);
        String times = field("start_us", start) + "," + field("at_us", now());
        for (TopicPartition of : records.partitions()) {
            for (var record : records.records(of)) {
                print(type, client, place(partitions.indexOf(of), record.offset()), field("value", record.value()), times);
                readUpTo.merge(of, record.offset() + 1, Math::max);
            }
        }
        return !records.isEmpty();
    }

    private static void lookUpAndCommit(int client, KafkaConsumer<Long, Long> consumer) {
        Map<TopicPartition, OffsetAndMetadata> positions = new HashMap<>();
        consumer.assignment().stream().filter(readUpTo::containsKey).forEach(it -> positions.put(it, new OffsetAndMetadata(readUpTo.get(it))));
        if (positions.isEmpty()) {
            return;
        }
        lookUp(client, consumer, positions.keySet());
        long start = now();
        KafkaException error = null;
        try {
            consumer.commitSync(positions);
        } catch (KafkaException thrown) {
            error = thrown;
        }
        printOffsets("commit", client, positions, call(start, error == null ? "done" : "unknown", error));
    }

    /** A failure must not prevent the commit: a new coordinator may answer no lookup until the next write. */
    private static void lookUp(int client, KafkaConsumer<Long, Long> consumer, Set<TopicPartition> wanted) {
        long start = now();
        try {
            var found = consumer.committed(wanted);
            printOffsets("lookup", client, found, call(start, "done", null));
        } catch (KafkaException error) {
            error.printStackTrace();
        }
    }

    private static void readAll() {
        Properties settings = settings();
        settings.put("isolation.level", "read_committed");
        Goal goal = Goal.endOfLogs();
        try (var consumer = consumer(settings)) {
            consumer.assign(partitions);
            while (!goal.isOver(consumer)) {
                poll("kept", 0, consumer, PAUSE);
            }
        }
        if (!goal.offsets.isEmpty()) {
            throw new IllegalStateException("cannot read up to " + goal.offsets + "; a transaction may hang");
        }
    }

    /** The offsets that consumers have yet to reach. */
    private record Goal(Map<TopicPartition, Long> offsets, long deadline) {
        static Goal endOfLogs() {
            try (var consumer = consumer(settings())) {
                return new Goal(new ConcurrentHashMap<>(consumer.endOffsets(partitions)), now() + CATCH_UP_MICROS);
            }
        }

        boolean isOver(KafkaConsumer<Long, Long> consumer) {
            offsets.entrySet().removeIf(it -> consumer.assignment().contains(it.getKey()) && consumer.position(it.getKey()) >= it.getValue());
            return offsets.isEmpty() || now() > deadline;
        }
    }

    /** Removes members as the end of their sessions would. Returns the groups that had some. */
    @SuppressWarnings({"deprecation", "removal"})
    private static String evict(String only) throws InterruptedException {
        Properties settings = settings();
        settings.putAll(Map.of("default.api.timeout.ms", "5000", "request.timeout.ms", "5000"));
        var groups = new StringJoiner(", ");
        try (Admin admin = Admin.create(settings)) {
            for (var group : admin.listConsumerGroups().valid().get()) {
                try {
                    if (only.isEmpty() || only.equals(group.groupId())) {
                        admin.removeMembersFromConsumerGroup(group.groupId(), new RemoveMembersFromConsumerGroupOptions()).all().get();
                        groups.add(group.groupId().replaceAll("\\p{Cntrl}", " "));
                    }
                } catch (ExecutionException | RuntimeException error) {
                    System.err.println("cannot evict the members of " + group.groupId() + ": " + error);
                }
            }
        } catch (ExecutionException error) {
            error.printStackTrace();
        }
        return groups.toString();
    }

    /** After an election, a broker may hold a forwarded request until it times out. */
    private static void create(Admin admin, List<NewTopic> topics) throws ExecutionException, InterruptedException {
        try {
            admin.createTopics(topics, new CreateTopicsOptions().timeoutMs(15_000)).all().get();
        } catch (ExecutionException error) {
            if (error.getCause() instanceof TimeoutException) {
                create(admin, topics);
            } else if (!(error.getCause() instanceof TopicExistsException)) {
                throw error;
            }
        }
    }

    private static NewTopic topic(String topic, int count) {
        for (int index = 0; index < count; index++) {
            partitions.add(new TopicPartition(topic, index));
        }
        return new NewTopic(topic, count, (short) -1).configs(Map.of("retention.ms", "-1"));
    }

    private static ProducerRecord<Long, Long> message(int partition, long value) {
        TopicPartition to = partitions.get(partition);
        return new ProducerRecord<>(to.topic(), to.partition(), null, value);
    }

    private static Properties settings() {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", servers);
        return settings;
    }

    private static Properties settings(String[] args, String role, Set<String> known) {
        Properties settings = settings();
        for (String setting : args) {
            if (setting.startsWith(role + ".")) {
                String[] parts = setting.substring(role.length() + 1).split("=", 2);
                if (!known.contains(parts[0])) {
                    throw new IllegalArgumentException(role + "s have no setting " + parts[0]);
                }
                settings.put(parts[0], parts[1]);
            }
        }
        return settings;
    }

    private static KafkaProducer<Long, Long> producer(Properties settings) {
        return new KafkaProducer<>(settings, new LongSerializer(), new LongSerializer());
    }

    private static KafkaConsumer<Long, Long> consumer(Properties settings) {
        settings.putAll(Map.of("auto.offset.reset", "earliest", "enable.auto.commit", "false"));
        return new KafkaConsumer<>(settings, new LongDeserializer(), new LongDeserializer());
    }

    private static Thread start(Runnable work) {
        Thread thread = new Thread(work);
        thread.start();
        return thread;
    }

    private static void pause() {
        try {
            Thread.sleep(PAUSE.toMillis());
        } catch (InterruptedException error) {
            throw new AssertionError(error);
        }
    }

    private static long now() {
        return (System.nanoTime() - origin) / 1000;
    }

    private static String field(String key, Object value) {
        return "\"" + key + "\":" + (value instanceof String ? "\"" + value + "\"" : value);
    }

    private static String place(int partition, Long offset) {
        return field("partition", partition) + "," + field("offset", offset);
    }

    private static String call(long start, String outcome, Exception error) {
        String named = error == null ? null : error.getClass().getSimpleName();
        return String.join(",", field("start_us", start), field("end_us", now()), field("outcome", outcome), field("error", named));
    }

    private static void printOffsets(String type, int client, Map<TopicPartition, OffsetAndMetadata> offsets, String call) {
        offsets.forEach((of, found) -> print(type, client, place(partitions.indexOf(of), found == null ? -1L : found.offset()), call));
    }

    private static void print(String type, int client, String... fields) {
        history.println("{" + field("type", type) + "," + field("client", client) + "," + String.join(",", fields) + "}");
    }
}
