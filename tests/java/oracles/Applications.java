import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.stream.*;

import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.quota.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.security.token.delegation.DelegationToken;
import org.apache.kafka.common.serialization.*;

/**
 * The clients of a cluster that leaves ZooKeeper. They keep running while it does. The first line of standard input has the bootstrap
 * servers, and each further one a command. Every line gets one line as its answer, which begins with "error" if the command has failed.
 */
public class Applications {
    private static String servers;
    private static Admin admin;
    private static Producer<String, String> producer, transactional;
    private static DelegationToken token;
    /** The acknowledged messages, by partition and offset. Those of an open transaction are pending. */
    private static final Map<TopicPartition, Map<Long, String>> sent = new ConcurrentHashMap<>();
    private static final Map<RecordMetadata, String> pending = new HashMap<>();
    private static int next;

    public static void main(String[] arguments) {
        Scanner lines = new Scanner(System.in);
        servers = lines.nextLine();
        admin = Admin.create(login("admin"));
        producer = new KafkaProducer<>(login("admin"), new StringSerializer(), new StringSerializer());
        System.out.println("connected");
        while (lines.hasNextLine()) {
            try {
                System.out.println(run(lines.nextLine().split(" ")));
            } catch (Exception error) {
                System.out.println(("error: " + (error instanceof ExecutionException ? error.getCause() : error)).replace('\n', ' '));
            }
        }
    }

    private static Object run(String[] words) throws Exception {
        switch (words[0]) {
            case "create" -> {
                Map<Integer, List<Integer>> replicas = new HashMap<>();
                for (String ids : words[2].split("/")) replicas.put(replicas.size(), numbers(ids));
                admin.createTopics(List.of(new NewTopic(words[1], replicas).configs(pairs(words, 3)))).all().get();
            }
            case "delete" -> {
                admin.deleteTopics(List.of(words[1])).all().get();
                sent.keySet().removeIf(it -> it.topic().equals(words[1]));
            }
            case "move" -> admin.alterPartitionReassignments(
                Map.of(new TopicPartition(words[1], 0), Optional.of(new NewPartitionReassignment(numbers(words[2]))))).all().get();
            case "cancel" -> admin.alterPartitionReassignments(Map.of(new TopicPartition(words[1], 0), Optional.empty())).all().get();
            case "set" -> {
                List<AlterConfigOp> changes = new ArrayList<>();
                pairs(words, 3).forEach((key, value) -> changes.add(new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET)));
                ConfigResource resource = new ConfigResource(ConfigResource.Type.valueOf(words[1]), words[2].replace("*", ""));
                admin.incrementalAlterConfigs(Map.of(resource, changes)).all().get();
            }
            case "secure" -> secure();
            case "limit" -> limit();
            case "send" -> send(producer, Arrays.copyOfRange(words, 1, words.length)).forEach(Applications::note);
            case "send-anew" -> {
                try (Producer<String, String> fresh = new KafkaProducer<>(login("admin"), new StringSerializer(), new StringSerializer())) {
                    send(fresh, words[1]).forEach(Applications::note);
                }
            }
            case "begin" -> {
                Map<String, Object> settings = login("admin");
                settings.putAll(Map.of("transactional.id", "books", "transaction.timeout.ms", 900_000));
                transactional = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
                transactional.initTransactions();
                transactional.beginTransaction();
                pending.putAll(send(transactional, words[1]));
            }
            case "commit" -> {
                transactional.commitTransaction();
                pending.forEach(Applications::note);
            }
            case "save-offset" -> {
                try (Consumer<String, String> consumer = consumer(login("admin"))) {
                    consumer.commitSync(Map.of(new TopicPartition("orders", 0), new OffsetAndMetadata(Long.parseLong(words[1]), "note")));
                }
            }
            case "moving" -> { return admin.listPartitionReassignments().reassignments().get().keySet(); }
            case "out-of-sync" -> { return outOfSync(); }
            case "differences" -> { return differences(); }
            case "describe" -> { return describe(); }
            case "quotas" -> { return new TreeSet<>(texts(admin.describeClientQuotas(ClientQuotaFilter.all()).entities().get().entrySet())); }
            default -> throw new IllegalArgumentException(words[0]);
        }
        return "done";
    }

    private static void secure() throws Exception {
        admin.createAcls(List.of(
            acl(ResourceType.TOPIC, "or", PatternType.PREFIXED, "User:alice", AclOperation.DESCRIBE, AclPermissionType.ALLOW),
            acl(ResourceType.TOPIC, "*", PatternType.LITERAL, "User:b\u00f6b, jr.*", AclOperation.READ, AclPermissionType.ALLOW),
            acl(ResourceType.TOPIC, "prices", PatternType.LITERAL, "User:*", AclOperation.ALL, AclPermissionType.DENY),
            acl(ResourceType.TRANSACTIONAL_ID, "a b", PatternType.LITERAL, "User:alice", AclOperation.WRITE, AclPermissionType.ALLOW),
            acl(ResourceType.CLUSTER, "kafka-cluster", PatternType.LITERAL, "User:alice", AclOperation.IDEMPOTENT_WRITE, AclPermissionType.ALLOW)
        )).all().get();
        try (Admin alice = Admin.create(login("alice"))) {
            token = alice.createDelegationToken().delegationToken().get();
        }
    }

    private static void limit() throws Exception {
        Map<String, String> everyUser = new HashMap<>();
        everyUser.put("user", null);
        List<Map<String, String>> entities = List.of(everyUser, Map.of("user", "alice", "client-id", "shop 1/+"), Map.of("client-id", "<default>x"));
        List<ClientQuotaAlteration.Op> rate = List.of(new ClientQuotaAlteration.Op("producer_byte_rate", 5e7));
        admin.alterClientQuotas(entities.stream().map(it -> new ClientQuotaAlteration(new ClientQuotaEntity(it), rate)).toList()).all().get();
    }

    /** Sends ten messages to each partition. Their keys differ, so compaction keeps all. */
    private static Map<RecordMetadata, String> send(Producer<String, String> to, String... topics) throws Exception {
        Map<Future<RecordMetadata>, String> sending = new HashMap<>();
        for (String topic : topics) {
            for (PartitionInfo partition : to.partitionsFor(topic)) {
                for (int i = 0; i < 10; i++) {
                    String text = "message " + next++;
                    sending.put(to.send(new ProducerRecord<>(topic, partition.partition(), text, text)), text);
                }
            }
        }
        Map<RecordMetadata, String> acknowledged = new HashMap<>();
        for (var it : sending.entrySet()) acknowledged.put(it.getKey().get(), it.getValue());
        return acknowledged;
    }

    private static void note(RecordMetadata place, String text) {
        sent.computeIfAbsent(new TopicPartition(place.topic(), place.partition()), it -> new TreeMap<>()).put(place.offset(), text);
    }

    /** Returns the partitions whose committed messages are not exactly the acknowledged ones. */
    private static Object differences() {
        Map<TopicPartition, Map<Long, String>> read = new HashMap<>();
        try (Consumer<String, String> consumer = consumer(login("admin"))) {
            consumer.assign(sent.keySet());
            consumer.seekToBeginning(sent.keySet());
            Map<TopicPartition, Long> ends = consumer.endOffsets(sent.keySet());
            while (ends.keySet().stream().anyMatch(it -> consumer.position(it) < ends.get(it))) {
                for (ConsumerRecord<String, String> it : consumer.poll(Duration.ofMillis(100))) {
                    read.computeIfAbsent(new TopicPartition(it.topic(), it.partition()), key -> new TreeMap<>()).put(it.offset(), it.value());
                }
            }
        }
        return sent.keySet().stream().filter(it -> !sent.get(it).equals(read.get(it)))
            .map(it -> it + " has " + read.getOrDefault(it, Map.of()).size() + " of " + sent.get(it).size()).sorted().toList();
    }

    /** Returns the brokers that have a replica that is not in sync. */
    private static Object outOfSync() throws Exception {
        Set<Integer> ids = new TreeSet<>();
        for (TopicDescription topic : topics().values()) {
            for (TopicPartitionInfo it : topic.partitions()) {
                it.replicas().stream().filter(node -> it.leader() == null || !it.isr().contains(node)).forEach(node -> ids.add(node.id()));
            }
        }
        return ids;
    }

    /** Returns all that clients must find unchanged. */
    private static Object describe() throws Exception {
        Set<String> facts = new TreeSet<>(texts(admin.describeAcls(AclBindingFilter.ANY).values().get()));
        facts.add("cluster " + admin.describeCluster().clusterId().get());
        facts.add("offsets " + admin.listConsumerGroupOffsets("readers").partitionsToOffsetAndMetadata().get());
        List<ConfigResource> resources = new ArrayList<>(List.of(new ConfigResource(ConfigResource.Type.BROKER, "2")));
        topics().forEach((name, topic) -> {
            resources.add(new ConfigResource(ConfigResource.Type.TOPIC, name));
            facts.add(name + " " + topic.partitions().stream().map(it -> it.replicas().stream().map(Node::id).toList()).toList());
        });
        admin.describeConfigs(resources).all().get().forEach((resource, config) -> config.entries().stream()
            .filter(it -> it.source().name().startsWith("DYNAMIC") && !it.name().startsWith("message.format"))
            .forEach(it -> facts.add(resource.name() + " " + it.name() + "=" + it.value())));
        for (String user : List.of("alice", "token", "mallory")) {
            try (Admin client = Admin.create(login(user))) {
                facts.add(user + " sees " + client.listTopics().names().get());
            } catch (ExecutionException error) {
                facts.add(user + " gets " + error.getCause().getClass().getSimpleName());
            }
        }
        return String.join("\t", facts);
    }

    private static Map<String, TopicDescription> topics() throws Exception {
        return admin.describeTopics(admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get()).allTopicNames().get();
    }

    private static Consumer<String, String> consumer(Map<String, Object> settings) {
        settings.putAll(Map.of("group.id", "readers", "enable.auto.commit", false, "isolation.level", "read_committed", "fetch.max.wait.ms", 50));
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    private static Map<String, Object> login(String user) {
        String options = user.equals("token")
            ? "username=\"" + token.tokenInfo().tokenId() + "\" password=\"" + token.hmacAsBase64String() + "\" tokenauth=true"
            : "username=" + user + " password=" + user + "-secret";
        return new HashMap<>(Map.of("bootstrap.servers", servers, "security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "SCRAM-SHA-256",
            "sasl.jaas.config", "org.apache.kafka.common.security.scram.ScramLoginModule required " + options + ";"));
    }

    private static AclBinding acl(ResourceType type, String name, PatternType pattern, String user, AclOperation what, AclPermissionType may) {
        return new AclBinding(new ResourcePattern(type, name, pattern), new AccessControlEntry(user, "*", what, may));
    }

    private static List<String> texts(Collection<?> items) {
        return items.stream().map(Object::toString).toList();
    }

    private static List<Integer> numbers(String list) {
        return Arrays.stream(list.split(",")).map(Integer::valueOf).toList();
    }

    private static Map<String, String> pairs(String[] words, int first) {
        return Arrays.stream(words).skip(first).map(it -> it.split("=", 2)).collect(Collectors.toMap(it -> it[0], it -> it[1]));
    }
}
