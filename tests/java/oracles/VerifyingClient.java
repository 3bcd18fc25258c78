import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * An application that runs for the whole life of a cluster, so its producer remembers all epochs. Each topic has one partition
 * with numbered messages. It reads commands from its standard input, and prints "done" after each. It exits if one fails.
 */
public class VerifyingClient {
    static final Duration TIMEOUT = Duration.ofSeconds(120);

    final String servers;
    final Admin admin;
    final KafkaProducer<String, String> producer;
    /** The number of acknowledged messages of each topic. */
    final Map<String, Integer> written = new HashMap<>();
    /** How many of them each group has read. */
    final Map<String, Map<String, Integer>> positions = new HashMap<>();

    VerifyingClient(String servers) {
        this.servers = servers;
        admin = Admin.create(Map.of("bootstrap.servers", servers));
        producer = newProducer();
    }

    public static void main(String[] arguments) throws Exception {
        var client = new VerifyingClient(arguments[0]);
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ");
            var brokers = Arrays.stream(words).skip(2).map(Integer::valueOf).toList();
            switch (words[0]) {
                case "create" -> client.create(words[1], brokers);
                case "assign" -> client.assign(words[1], brokers);
                case "write" -> client.write();
                case "read" -> client.read(words[1]);
                default -> throw new IllegalArgumentException(line);
            }
            System.out.println("done: " + line);
        }
    }

    KafkaProducer<String, String> newProducer() {
        return new KafkaProducer<>(Map.of("bootstrap.servers", servers, "acks", "all"), new StringSerializer(), new StringSerializer());
    }

    void create(String topic, List<Integer> brokers) throws Exception {
        var minimum = Map.of("min.insync.replicas", String.valueOf(Math.min(2, brokers.size())));
        admin.createTopics(List.of(new NewTopic(topic, Map.of(0, brokers)).configs(minimum))).all().get();
        written.put(topic, 0);
    }

    /** Moves a topic to these brokers, and makes the first one its leader. */
    void assign(String topic, List<Integer> brokers) throws Exception {
        var partition = new TopicPartition(topic, 0);
        admin.alterPartitionReassignments(Map.of(partition, Optional.of(new NewPartitionReassignment(brokers)))).all().get();
        await("the move of " + topic, () -> {
            admin.electLeaders(ElectionType.PREFERRED, Set.of(partition)).partitions().get();
            var found = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().get(0);
            return found.replicas().stream().map(Node::id).toList().equals(brokers) && found.replicas().get(0).equals(found.leader());
        });
    }

    /** Waits until all replicas are in sync. Then the old producer and a new one write to each topic. */
    void write() throws Exception {
        var topics = new ArrayList<>(written.keySet());
        if (!positions.isEmpty()) {
            topics.add("__consumer_offsets");
        }
        await("replicas in sync", () -> admin.describeTopics(topics).allTopicNames().get().values().stream()
                .flatMap(topic -> topic.partitions().stream())
                .allMatch(it -> it.leader() != null && it.isr().size() == it.replicas().size()));
        try (var young = newProducer()) {
            for (var each : List.of(producer, young)) {
                var answers = new ArrayList<Future<?>>();
                for (var topic : written.entrySet()) {
                    for (int count = 0; count < 50; count++) {
                        int number = topic.setValue(topic.getValue() + 1);
                        answers.add(each.send(new ProducerRecord<>(topic.getKey(), number + " ".repeat(100))));
                    }
                }
                for (var answer : answers) {
                    answer.get();
                }
            }
        }
    }

    /** Checks that a group gets exactly the messages that it has not read yet, in their order. */
    void read(String group) throws Exception {
        var position = positions.computeIfAbsent(group, name -> new HashMap<>());
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "group.id", group, "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(written.keySet());
            await("the messages " + written, () -> {
                for (var message : consumer.poll(Duration.ofMillis(100))) {
                    int expected = position.merge(message.topic(), 1, Integer::sum) - 1;
                    if (Integer.parseInt(message.value().trim()) != expected) {
                        throw new AssertionError(group + " expected message " + expected + ", but read " + message);
                    }
                }
                return position.equals(written);
            });
            consumer.commitSync();
        } finally {
            System.out.println(group + " has read " + position);
        }
    }

    static void await(String what, Callable<Boolean> condition) throws Exception {
        Exception last = null;
        for (long began = System.nanoTime(); System.nanoTime() - began < TIMEOUT.toNanos(); Thread.sleep(100)) {
            try {
                if (condition.call()) {
                    return;
                }
            } catch (ExecutionException error) {
                last = error;
            }
        }
        throw new AssertionError("waited in vain for " + what, last);
    }
}
