import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.FileReader;
import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.Scanner;
import java.util.UUID;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.FeatureUpdate;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.UpdateFeaturesOptions;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.TopicPartitionReplica;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.NoReassignmentInProgressException;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.MetadataRequest;
import org.apache.kafka.common.requests.MetadataResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Does what operators and applications do with a cluster. The first line of standard input has the bootstrap servers, and each
 * further one a command. In a secured cluster, the files of the administrator and of the application follow the servers.
 * Every line gets one line as its answer, which begins with "error" if the command has failed.
 */
public class Operator {
    private static String servers;
    private static Admin admin;
    private static final Properties application = new Properties();
    /** How many messages the group of keepBusy has read. */
    private static volatile long traffic;

    public static void main(String[] arguments) throws Exception {
        Scanner lines = new Scanner(System.in);
        String[] first = lines.nextLine().split(" ");
        servers = first[0];
        Properties ofAdmin = new Properties();
        if (first.length > 1) {
            ofAdmin.load(new FileReader(first[1]));
            application.load(new FileReader(first[2]));
        }
        ofAdmin.put("bootstrap.servers", servers);
        application.put("bootstrap.servers", servers);
        admin = Admin.create(ofAdmin);
        if (first.length > 1) {
            admitApplication();
        }
        System.out.println("connected");
        while (lines.hasNextLine()) {
            try {
                System.out.println(run(lines.nextLine().split(" ")));
            } catch (Exception error) {
                System.out.println("error " + error.toString().replace('\n', ' '));
            }
        }
    }

    private static Object run(String[] words) throws Exception {
        return switch (words[0]) {
            case "create" -> create(words[1], words[2], Arrays.copyOfRange(words, 3, words.length));
            case "produce" -> produce(words[1], Integer.parseInt(words[2]), words.length > 3 ? Integer.parseInt(words[3]) : 120);
            case "count" -> count(words[1]);
            case "consume" -> consume(words[1], Integer.parseInt(words[2]), words.length > 3 ? Integer.parseInt(words[3]) : 60);
            case "keep-busy" -> keepBusy(words[1]);
            case "traffic" -> traffic;
            case "read" -> read(words[1]);
            case "partitions" -> partitions();
            case "elect" -> elect(ElectionType.valueOf(words[1].toUpperCase()));
            case "reassign" -> reassign(words[1], words[2]);
            case "reassigning" -> admin.listPartitionReassignments().reassignments().get().size();
            case "set" -> set(ConfigResource.Type.valueOf(words[1].toUpperCase()), words[2], words[3].split("="));
            case "move" -> admin.alterReplicaLogDirs(
                Map.of(new TopicPartitionReplica(words[1], 0, Integer.parseInt(words[2])), words[3])).all().get();
            case "upgrade" -> admin.updateFeatures(
                Map.of(words[1], new FeatureUpdate(Short.parseShort(words[2]), FeatureUpdate.UpgradeType.UPGRADE)),
                new UpdateFeaturesOptions()).all().get();
            default -> throw new IllegalArgumentException("there is no command " + words[0]);
        };
    }

    private static void admitApplication() throws Exception {
        var entry = new AccessControlEntry("User:application", "*", AclOperation.ALL, AclPermissionType.ALLOW);
        var patterns = Stream.of(ResourceType.TOPIC, ResourceType.GROUP).map(it -> new ResourcePattern(it, "*", PatternType.LITERAL));
        admin.createAcls(patterns.map(it -> new AclBinding(it, entry)).toList()).all().get();
    }

    private static Properties applicationWith(Map<String, Object> own) {
        Properties settings = (Properties) application.clone();
        settings.putAll(own);
        return settings;
    }

    /** The replicas are written as for --replica-assignment. */
    private static Object create(String name, String replicas, String[] settings) throws Exception {
        Map<Integer, List<Integer>> assignment = new HashMap<>();
        for (String partition : replicas.split(",")) {
            assignment.put(assignment.size(), ids(partition));
        }
        var configs = Arrays.stream(settings).map(it -> it.split("=")).collect(Collectors.toMap(it -> it[0], it -> it[1]));
        return admin.createTopics(List.of(new NewTopic(name, assignment).configs(configs))).all().get();
    }

    private static Object produce(String topic, int count, int seconds) throws Exception {
        var settings = applicationWith(Map.of(
            "acks", "all", "delivery.timeout.ms", 1000 * seconds, "max.block.ms", 500 * seconds, "request.timeout.ms", 250 * seconds));
        var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
        try {
            int partitions = producer.partitionsFor(topic).size();
            List<Future<?>> sent = new ArrayList<>();
            for (int number = 0; number < count; number++) {
                sent.add(producer.send(new ProducerRecord<>(topic, number % partitions, null, new byte[1000])));
            }
            for (Future<?> acknowledged : sent) {
                // A producer that gets no producer id ignores its own timeouts.
                acknowledged.get(seconds + 1, TimeUnit.SECONDS);
            }
            return count;
        } finally {
            producer.close(Duration.ZERO);
        }
    }

    private static long count(String topic) throws Exception {
        var ends = admin.listOffsets(forEach(topic, partition -> OffsetSpec.latest())).all().get();
        return ends.values().stream().mapToLong(end -> end.offset()).sum();
    }

    /** Returns how many messages a new group reads in this time. It stops when it has as many as wanted. */
    private static int consume(String topic, int wanted, int seconds) {
        var settings = applicationWith(Map.of("group.id", UUID.randomUUID().toString(), "auto.offset.reset", "earliest"));
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(List.of(topic));
            int count = 0;
            for (long end = System.currentTimeMillis() + 1000L * seconds; count < wanted && System.currentTimeMillis() < end; ) {
                count += consumer.poll(Duration.ofMillis(100)).count();
            }
            return count;
        }
    }

    /** Starts a producer and a consumer group, which run until this program ends. */
    private static String keepBusy(String topic) {
        var settings = applicationWith(Map.of("group.id", "busy", "auto.offset.reset", "earliest"));
        var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
        var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.subscribe(List.of(topic));
        Thread thread = new Thread(() -> {
            while (true) {
                producer.send(new ProducerRecord<>(topic, new byte[1000]));
                traffic += consumer.poll(Duration.ofMillis(20)).count();
            }
        });
        thread.setDaemon(true);
        thread.start();
        return topic;
    }

    /** Reads a topic from its beginning to its end, without a group, and returns the number of its messages. */
    private static int read(String topic) throws Exception {
        var settings = applicationWith(Map.of("auto.offset.reset", "earliest"));
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            var ends = consumer.endOffsets(forEach(topic, partition -> topic).keySet());
            consumer.assign(ends.keySet());
            int count = 0;
            while (ends.entrySet().stream().anyMatch(end -> consumer.position(end.getKey()) < end.getValue())) {
                count += consumer.poll(Duration.ofMillis(100)).count();
            }
            return count;
        }
    }

    /** Returns NAME/LEADER/REPLICAS/ISR/OFFLINE for each partition. The admin client does not tell the offline replicas. */
    private static String partitions() throws IOException {
        List<String> partitions = new ArrayList<>();
        for (var topic : metadata().data().topics()) {
            for (var it : topic.partitions()) {
                partitions.add(topic.name() + "-" + it.partitionIndex() + "/" + it.leaderId() + "/" + it.replicaNodes() + "/"
                    + it.isrNodes() + "/" + it.offlineReplicas());
            }
        }
        return String.join(";", partitions);
    }

    private static MetadataResponse metadata() throws IOException {
        short version = 9;
        var header = new RequestHeader(ApiKeys.METADATA, version, "operator", 1);
        ByteBuffer request = MetadataRequest.Builder.allTopics().build(version).serializeWithHeader(header);
        for (String server : servers.split(",")) {
            try (var socket = new Socket(server.split(":")[0], Integer.parseInt(server.split(":")[1]))) {
                socket.setSoTimeout(10_000);
                var out = new DataOutputStream(socket.getOutputStream());
                out.writeInt(request.remaining());
                out.write(request.array(), request.arrayOffset(), request.remaining());
                var in = new DataInputStream(socket.getInputStream());
                return (MetadataResponse) AbstractResponse.parseResponse(ByteBuffer.wrap(in.readNBytes(in.readInt())), header);
            } catch (IOException down) {
                continue;
            }
        }
        throw new IOException("no broker answers");
    }

    /** Holds elections in all partitions, and returns how many have failed. */
    private static long elect(ElectionType type) throws Exception {
        return admin.electLeaders(type, null).partitions().get().values().stream().filter(Optional::isPresent).count();
    }

    /** Gives all partitions of a topic the same target, or cancels their reassignments. */
    private static Object reassign(String topic, String target) throws Exception {
        var wanted = Optional.of(target).filter(it -> !it.equals("cancel")).map(it -> new NewPartitionReassignment(ids(it)));
        for (var result : admin.alterPartitionReassignments(forEach(topic, partition -> wanted)).values().values()) {
            try {
                result.get();
            } catch (ExecutionException error) {
                if (!(error.getCause() instanceof NoReassignmentInProgressException)) {
                    throw error;
                }
            }
        }
        return target;
    }

    private static Object set(ConfigResource.Type type, String name, String[] setting) throws Exception {
        var change = new AlterConfigOp(new ConfigEntry(setting[0], setting[1]), AlterConfigOp.OpType.SET);
        return admin.incrementalAlterConfigs(Map.of(new ConfigResource(type, name), List.of(change))).all().get();
    }

    private static <T> Map<TopicPartition, T> forEach(String topic, Function<TopicPartition, T> value) throws Exception {
        int count = application.containsKey("security.protocol")
            ? admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().size()
            : metadata().data().topics().find(topic).partitions().size();
        return IntStream.range(0, count).mapToObj(it -> new TopicPartition(topic, it)).collect(Collectors.toMap(it -> it, value));
    }

    private static List<Integer> ids(String list) {
        return Arrays.stream(list.split(":")).map(Integer::valueOf).toList();
    }
}
