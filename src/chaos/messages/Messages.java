import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;

/**
 * A producer and a consumer group with default settings. They print each event as a line of the history (history.rs), until
 * standard input ends. Then all partitions are read once more.
 *
 * <p>Arguments: bootstrap servers, name of the topic and the group, partitions, milliseconds between two messages to a partition,
 * System.nanoTime() at the beginning of the run, and any number of the producer's settings as key=value.
 */
public final class Messages {
    private static final Duration POLL = Duration.ofMillis(100);
    /** How long the group may take to catch up at the end. */
    private static final long CATCH_UP_MICROS = 120_000_000;

    private static final List<TopicPartition> partitions = new ArrayList<>();
    private static String servers;
    private static String name;
    private static long origin;
    private static volatile boolean ends;
    private static volatile boolean hasProduced;

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.err.println("failed: " + (error.getCause() == null ? error : error.getCause()));
            Runtime.getRuntime().halt(1);
        });
        servers = args[0];
        name = args[1];
        origin = Long.parseLong(args[4]);
        for (int index = 0; index < Integer.parseInt(args[2]); index++) {
            partitions.add(new TopicPartition(name, index));
        }
        Properties settings = settings();
        for (String setting : Arrays.copyOfRange(args, 5, args.length)) {
            String[] parts = setting.split("=", 2);
            if (!ProducerConfig.configNames().contains(parts[0])) {
                throw new IllegalArgumentException("producers have no setting " + parts[0]);
            }
            settings.put(parts[0], parts[1]);
        }
        try (Admin admin = Admin.create(settings())) {
            NewTopic topic = new NewTopic(name, partitions.size(), (short) -1).configs(Map.of("retention.ms", "-1"));
            admin.createTopics(List.of(topic)).all().get();
        }
        Thread producer = new Thread(() -> produce(settings, Long.parseLong(args[3])));
        Thread group = new Thread(Messages::consume);
        producer.start();
        group.start();
        System.in.readAllBytes();
        ends = true;
        producer.join();
        hasProduced = true;
        group.join();
        readAll();
    }

    private static void produce(Properties settings, long pauseMs) {
        Thread own = Thread.currentThread();
        try (KafkaProducer<Long, Long> producer = new KafkaProducer<>(settings, new LongSerializer(), new LongSerializer())) {
            for (long next = 0; !ends; Thread.sleep(pauseMs)) {
                for (TopicPartition to : partitions) {
                    long value = next++;
                    long start = now();
                    producer.send(new ProducerRecord<>(name, to.partition(), null, value), (metadata, error) -> {
                        // An error on this thread means that the message was never sent. Any other may follow a successful attempt.
                        String outcome = Thread.currentThread() == own ? "failed" : "unknown";
                        Long offset = error == null && metadata.hasOffset() ? metadata.offset() : null;
                        // With acks=0, nothing is acknowledged.
                        boolean isDone = error == null && !"0".equals(settings.get("acks"));
                        print("send", to.partition(), offset, "\"value\":" + value + "," + call(start, isDone ? "done" : outcome, error));
                    });
                }
            }
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }

    private static void consume() {
        Properties settings = settings();
        settings.put("group.id", name);
        Map<TopicPartition, OffsetAndMetadata> positions = new HashMap<>();
        Map<TopicPartition, Long> endOffsets = null;
        long deadline = Long.MAX_VALUE;
        try (KafkaConsumer<Long, Long> consumer = consumer(settings)) {
            consumer.subscribe(List.of(name));
            while (now() < deadline && (endOffsets == null || !hasReached(consumer, endOffsets))) {
                for (ConsumerRecord<Long, Long> record : consumer.poll(POLL)) {
                    print("read", record);
                    // The group never commits a lower offset than before, even if it reads messages again.
                    positions.merge(partitions.get(record.partition()), new OffsetAndMetadata(record.offset() + 1),
                            (old, next) -> old.offset() > next.offset() ? old : next);
                }
                if (!positions.isEmpty()) {
                    lookUpAndCommit(consumer, positions);
                }
                if (hasProduced && endOffsets == null) {
                    endOffsets = consumer.endOffsets(partitions);
                    deadline = now() + CATCH_UP_MICROS;
                }
                Thread.sleep(POLL.toMillis());
            }
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }

    private static void lookUpAndCommit(KafkaConsumer<Long, Long> consumer, Map<TopicPartition, OffsetAndMetadata> positions) {
        long asked = now();
        KafkaException error = null;
        try {
            consumer.committed(Set.copyOf(partitions)).forEach((of, found) ->
                    print("lookup", of.partition(), found == null ? -1L : found.offset(), call(asked, "done", null)));
            consumer.commitSync(positions);
        } catch (KafkaException thrown) {
            error = thrown;
        }
        String call = call(asked, error == null ? "done" : "unknown", error);
        positions.forEach((of, position) -> print("commit", of.partition(), position.offset(), call));
    }

    private static void readAll() {
        try (KafkaConsumer<Long, Long> consumer = consumer(settings())) {
            consumer.assign(partitions);
            Map<TopicPartition, Long> endOffsets = consumer.endOffsets(partitions);
            while (!hasReached(consumer, endOffsets)) {
                consumer.poll(POLL).forEach(record -> print("kept", record));
            }
        }
    }

    private static boolean hasReached(KafkaConsumer<Long, Long> consumer, Map<TopicPartition, Long> offsets) {
        return consumer.assignment().containsAll(partitions)
                && partitions.stream().allMatch(partition -> consumer.position(partition) >= offsets.get(partition));
    }

    private static Properties settings() {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", servers);
        return settings;
    }

    private static KafkaConsumer<Long, Long> consumer(Properties settings) {
        settings.put("auto.offset.reset", "earliest");
        settings.put("enable.auto.commit", "false");
        return new KafkaConsumer<>(settings, new LongDeserializer(), new LongDeserializer());
    }

    private static long now() {
        return (System.nanoTime() - origin) / 1000;
    }

    private static String call(long start, String outcome, Exception error) {
        String named = error == null ? "" : ",\"error\":\"" + error.getClass().getSimpleName() + "\"";
        return "\"start_us\":" + start + ",\"end_us\":" + now() + ",\"outcome\":\"" + outcome + "\"" + named;
    }

    private static void print(String type, ConsumerRecord<Long, Long> record) {
        print(type, record.partition(), record.offset(), "\"value\":" + record.value() + ",\"at_us\":" + now());
    }

    private static void print(String type, int partition, Long offset, String rest) {
        System.out.println("{\"type\":\"" + type + "\",\"partition\":" + partition + ",\"offset\":" + offset + "," + rest + "}");
    }
}
