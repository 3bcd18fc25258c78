"""Calls everything that a controller has a part in with kafka-python."""

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition
from kafka.admin import (
    ACL,
    ACLFilter,
    ACLOperation,
    ACLPermissionType,
    ACLResourcePatternType,
    ConfigResource,
    ConfigResourceType,
    ResourcePattern,
    ResourcePatternFilter,
    ResourceType,
    ScramMechanism,
    UserScramCredentialDeletion,
    UserScramCredentialUpsertion,
)
from kafka.cluster import ClusterMetadata

from calls import ADDRESS, USER, call

LOGIN = {
    "bootstrap_servers": ADDRESS.split(","),
    "security_protocol": "SASL_PLAINTEXT",
    "sasl_mechanism": "PLAIN",
    "sasl_plain_username": USER,
    "sasl_plain_password": f"{USER}-secret",
}
# By default, a late metadata request of a producer or consumer creates a deleted topic again. Both accept this setting
# as an argument, but ignore it.
ClusterMetadata.DEFAULT_CONFIG["allow_auto_create_topics"] = False
OWN = f"data-python-{USER}"
FOREIGN = f"other-python-{USER}"
GROUP = f"data-python-{USER}"

admin = KafkaAdminClient(**LOGIN)


def by_name(topics):
    """Returns the results for topics, which Kafka puts in no fixed order. Leaves out their random ids."""
    for topic in topics:
        topic.pop("topic_id", None)
    return {topic["name"]: topic for topic in topics}


def cluster():
    found = admin.describe_cluster()
    brokers = sorted((broker["broker_id"], broker["is_fenced"]) for broker in found["brokers"])
    return [brokers, set(found["cluster_authorized_operations"])]


def create(name, topic, **options):
    """Creates topics. Of their configs, the result has only those that are not defaults."""

    def created():
        found = admin.create_topics(topic, raise_errors=False, **options)["topics"]
        for topic_created in found:
            configs = (topic_created.pop("configs", None) or {}).items()
            topic_created["set"] = {
                key: config["value"] for key, config in configs if config["config_source"] != "DEFAULT_CONFIG"
            }
        return by_name(found)

    call(name, created)


def described(*names):
    """Describes topics. Which brokers have their partitions is a matter of chance."""

    def topics():
        found = admin.describe_topics(list(names))
        for topic in found:
            topic["partitions"] = [
                [part["partition_index"], part["error_code"], len(part["replica_nodes"])]
                for part in topic["partitions"]
            ]
        return by_name(found)

    return topics


call("describe cluster", cluster)
call("describe features", lambda: {name: it.get("finalized") for name, it in admin.describe_features().items()})
call("list topics", lambda: sorted(admin.list_topics()))
assignments = {0: [101, 102], 1: [102, 101]}
create("create a topic", {OWN: {"assignments": assignments, "configs": {"retention.ms": "1000000"}}})
create("create a topic elsewhere", {FOREIGN: {"num_partitions": 2, "replication_factor": 2}})
create("create an existing topic", ["data-kept"])
create("create topics with bad names", ["data-a/b", "..", "", "data-" + 250 * "a"])
create("create a topic with too many replicas", {"data-wide": {"replication_factor": 5}})
create("create a topic without partitions", {"data-none": {"num_partitions": 0}})
create("create a topic with a bad value", {"data-bad": {"configs": {"retention.ms": "never"}}})
create("create a topic on an unknown broker", {"data-bad": {"assignments": {0: [999]}}})
create("create a topic with a gap", {"data-bad": {"assignments": {0: [101], 2: [101]}}})
create("only validate a topic", {"data-dry": {"num_partitions": 2}}, validate_only=True)
call("describe topics", described(OWN, FOREIGN, "data-kept", "other-kept"))

new = {OWN: {"count": 3, "assignments": [[102]]}, FOREIGN: 3, "other-kept": 1, "data-nowhere": 2, "data-kept": 2}
call("create partitions", lambda: by_name(admin.create_partitions(new, raise_errors=False).to_dict()["results"]))


def alter(name, kind, resource, configs, incremental=True):
    resource = ConfigResource(kind, resource, configs)
    call(name, lambda: admin.alter_configs([resource], raise_on_unknown=False, incremental=incremental))


def configs(name, kind, resource):
    """Describes what is not a default, without what each node has in its own file."""

    def changed():
        found = admin.describe_configs([ConfigResource(kind, resource)])
        return {
            key: config["value"]
            for resources in found.values()
            for configs in resources.values()
            for key, config in configs.items()
            if config["config_source"] != "STATIC_BROKER_CONFIG"
        }

    call(name, changed)


TOPIC, BROKER = ConfigResourceType.TOPIC, ConfigResourceType.BROKER
for topic in [OWN, "other-kept", "data-nowhere"]:
    alter(f"alter {topic}", TOPIC, topic, {"segment.bytes": "1048576"})
alter("append to a list", TOPIC, OWN, {"cleanup.policy": ("APPEND", "compact")})
alter("subtract from a list", TOPIC, OWN, {"cleanup.policy": ("SUBTRACT", "compact")})
alter("alter to a bad value", TOPIC, OWN, {"cleanup.policy": "shred"})
alter("alter an unknown key", TOPIC, OWN, {"no.such.key": "1"})
configs("describe a topic's configs", TOPIC, OWN)
configs("describe other configs", TOPIC, "other-kept")
alter("replace a topic's configs", TOPIC, OWN, {"retention.ms": "2000000"}, incremental=False)
configs("describe the replaced configs", TOPIC, OWN)
alter("alter a broker", BROKER, "102", {"log.cleaner.threads": "2"})
alter("alter a read-only key", BROKER, "102", {"node.id": "7"})
configs("describe a broker's configs", BROKER, "102")
alter("reset a broker", BROKER, "102", {"log.cleaner.threads": ("DELETE", None)})
metrics = ConfigResourceType.CLIENT_METRICS
alter("alter client metrics", metrics, OWN, {"metrics": "org.apache.kafka.", "interval.ms": "60000"})
alter("alter client metrics to a bad value", metrics, OWN, {"interval.ms": "1"})
alter("alter client metrics to a bad pattern", metrics, OWN, {"match": "no_such_key=.*"})
configs("describe client metrics", metrics, OWN)
alter("alter a group", ConfigResourceType.GROUP, GROUP, {"consumer.session.timeout.ms": "50000"})
configs("describe a group's configs", ConfigResourceType.GROUP, GROUP)
call("list config resources", lambda: admin.list_config_resources(["CLIENT_METRICS", "GROUP"]))
alter("reset client metrics", metrics, OWN, {"metrics": ("DELETE", None), "interval.ms": ("DELETE", None)})

allowed = ("User:guest", "*", ACLOperation.READ, ACLPermissionType.ALLOW)
acl = ACL(*allowed, ResourcePattern(ResourceType.TOPIC, OWN))
bad = ACL("guest", *allowed[1:], ResourcePattern(ResourceType.TOPIC, OWN))
of_guests = ACLFilter(
    "User:guest",
    None,
    ACLOperation.ANY,
    ACLPermissionType.ANY,
    ResourcePatternFilter(ResourceType.ANY, None, ACLResourcePatternType.ANY),
)
call("create ACLs", lambda: admin.create_acls([acl, bad]))
call("describe ACLs", lambda: admin.describe_acls(of_guests))
call("delete ACLs", lambda: admin.delete_acls([of_guests]))
call("describe deleted ACLs", lambda: admin.describe_acls(of_guests))

sha256, sha512 = ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512
changes = [
    UserScramCredentialUpsertion("guest", sha256, "secret"),
    UserScramCredentialUpsertion("weak", sha512, "secret", iterations=5),
    UserScramCredentialUpsertion("twice", sha512, "secret"),
    UserScramCredentialDeletion("twice", sha512),
    UserScramCredentialDeletion("nobody", sha512),
]
call("alter passwords", lambda: admin.alter_user_scram_credentials(changes))
call("describe passwords", lambda: admin.describe_user_scram_credentials(["guest", "weak"]))
deletion = UserScramCredentialDeletion("guest", sha256)
call("delete a password", lambda: admin.alter_user_scram_credentials([deletion]))

partitions = {OWN: [0, 7], "other-kept": [1], "data-nowhere": [0]}
for kind in [0, 1]:
    call(f"elect leaders of type {kind}", lambda: admin.elect_leaders(kind, partitions, raise_errors=False))

moves = {
    TopicPartition(OWN, 0): [101, 103],
    TopicPartition(OWN, 1): [999],
    TopicPartition(OWN, 2): None,
    TopicPartition("other-kept", 0): [102, 101],
    TopicPartition("data-nowhere", 0): [101],
}
call("reassign partitions", lambda: admin.alter_partition_reassignments(moves))
call("list reassignments", lambda: admin.list_partition_reassignments())
call("list some reassignments", lambda: admin.list_partition_reassignments({OWN: [0, 1]}))
call("cancel a reassignment", lambda: admin.alter_partition_reassignments({TopicPartition(OWN, 0): None}))
call("list no reassignments", lambda: admin.list_partition_reassignments())

for feature, level in [("group.version", 1), ("group.version", 9), ("no.such", 1)]:
    call(f"validate {feature} {level}", lambda: admin.update_features({feature: level}, validate_only=True))


def produce(topic):
    def produced():
        producer = KafkaProducer(**LOGIN, max_block_ms=20000)
        try:
            return [producer.send(topic, b"message", partition=0).get(30).offset for _ in range(3)]
        finally:
            producer.close()

    return produced


def consume():
    consumer = KafkaConsumer(OWN, **LOGIN, group_id=GROUP, auto_offset_reset="earliest", consumer_timeout_ms=20000)
    try:
        messages = [next(consumer).offset for _ in range(3)]
        consumer.commit()
        return messages
    finally:
        consumer.close()


call("produce", produce(OWN))
call("produce elsewhere", produce("other-kept"))
call("consume", consume)
call("delete records", lambda: admin.delete_records({TopicPartition(OWN, 0): 2}))
call("delete a group", lambda: admin.delete_groups([GROUP]))
gone = [OWN, FOREIGN, "data-nowhere"] + ["other-kept"] * (USER == "stranger")
call("delete topics", lambda: by_name(admin.delete_topics(gone, raise_errors=False)["topics"]))
