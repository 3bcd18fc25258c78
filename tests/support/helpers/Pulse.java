import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.BitSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.IntegerDeserializer;
import org.apache.kafka.common.serialization.IntegerSerializer;

/**
 * Sends a numbered message to every partition at a fixed pace, with the producer's default settings, and measures the longest
 * time in which a partition acknowledged nothing. A consumer group does the same for its reads.
 *
 * <p>Arguments: bootstrap servers, topic, partitions, milliseconds between two messages to a partition, file for the answers,
 * and any number of the clients' settings as key=value. Each line on standard input gets a line in that file:
 *
 * <ul>
 *   <li>"gap" waits until every partition has acknowledged and delivered a message that was sent after this line. The answer is
 *       the longest gap of the producer and of the group since the previous answer, in microseconds.
 *   <li>"end" stops sending and reads the topic. The answer is three numbers of messages: acknowledged, lost and refused.
 * </ul>
 */
public final class Pulse {
    private final String topic;
    private final int partitions;
    private final Gaps writes;
    private final Gaps reads;
    private final BitSet acknowledged = new BitSet();
    private final AtomicInteger refused = new AtomicInteger();
    /** The number of the next message. */
    private final AtomicInteger next = new AtomicInteger();
    private volatile boolean ends;

    private Pulse(String topic, int partitions) {
        this.topic = topic;
        this.partitions = partitions;
        writes = new Gaps(partitions);
        reads = new Gaps(partitions);
    }

    public static void main(String[] args) throws Exception {
        Pulse pulse = new Pulse(args[1], Integer.parseInt(args[2]));
        Properties settings = new Properties();
        settings.put("bootstrap.servers", args[0]);
        for (String setting : Arrays.copyOfRange(args, 5, args.length)) {
            settings.put(setting.split("=")[0], setting.split("=")[1]);
        }
        Thread sender = new Thread(() -> pulse.send(settings, Long.parseLong(args[3])));
        sender.setDaemon(true);
        sender.start();
        Thread group = new Thread(() -> pulse.consume(settings));
        group.setDaemon(true);
        group.start();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        try (PrintStream answers = new PrintStream(Files.newOutputStream(Paths.get(args[4])), true)) {
            while ("gap".equals(input.readLine())) {
                int number = pulse.next.get();
                answers.println(pulse.writes.takeMicros(number) + " " + pulse.reads.takeMicros(number));
            }
            pulse.ends = true;
            sender.join();
            answers.println(pulse.acknowledged.cardinality() + " " + pulse.countLost(args[0]) + " " + pulse.refused);
        }
    }

    private void send(Properties settings, long pauseMs) {
        try (KafkaProducer<Integer, Integer> producer =
                new KafkaProducer<>(settings, new IntegerSerializer(), new IntegerSerializer())) {
            for (; !ends; Thread.sleep(pauseMs)) {
                for (int index = 0; index < partitions; index++) {
                    int partition = index;
                    int number = next.getAndIncrement();
                    producer.send(new ProducerRecord<>(topic, partition, null, number), (metadata, error) -> {
                        if (error == null) {
                            acknowledged.set(number);
                            writes.note(partition, number);
                        } else if (refused.incrementAndGet() <= 10) {
                            error.printStackTrace();
                        }
                    });
                }
            }
        } catch (InterruptedException error) {
            error.printStackTrace();
        }
    }

    private void consume(Properties shared) {
        Properties settings = (Properties) shared.clone();
        settings.put("group.id", topic);
        KafkaConsumer<Integer, Integer> consumer = new KafkaConsumer<>(settings, new IntegerDeserializer(), new IntegerDeserializer());
        consumer.subscribe(List.of(topic));
        while (true) {
            consumer.poll(Duration.ofMillis(200)).forEach(record -> reads.note(record.partition(), record.value()));
        }
    }

    /** The times between two messages of a partition. */
    private static final class Gaps {
        private final long[] lastNanos;
        private final int[] newest;
        private long longestNanos;

        Gaps(int partitions) {
            lastNanos = new long[partitions];
            newest = new int[partitions];
        }

        synchronized void note(int partition, int number) {
            long now = System.nanoTime();
            longestNanos = Math.max(longestNanos, now - lastNanos[partition]);
            lastNanos[partition] = now;
            newest[partition] = Math.max(newest[partition], number);
        }

        /** Waits until each partition has had a message with a higher number. */
        synchronized long takeMicros(int number) throws InterruptedException {
            while (Arrays.stream(newest).anyMatch(it -> it <= number)) {
                wait(20);
            }
            long micros = longestNanos / 1000;
            longestNanos = 0;
            return micros;
        }
    }

    private int countLost(String servers) {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", servers);
        settings.put("auto.offset.reset", "earliest");
        settings.put("max.poll.records", "100000");
        List<TopicPartition> all = new ArrayList<>();
        for (int partition = 0; partition < partitions; partition++) {
            all.add(new TopicPartition(topic, partition));
        }
        BitSet missing = (BitSet) acknowledged.clone();
        try (KafkaConsumer<Integer, Integer> consumer =
                new KafkaConsumer<>(settings, new IntegerDeserializer(), new IntegerDeserializer())) {
            consumer.assign(all);
            Map<TopicPartition, Long> ends = consumer.endOffsets(all);
            while (all.stream().anyMatch(partition -> consumer.position(partition) < ends.get(partition))) {
                for (ConsumerRecord<Integer, Integer> record : consumer.poll(Duration.ofMillis(200))) {
                    missing.clear(record.value());
                }
            }
        }
        return missing.cardinality();
    }
}
