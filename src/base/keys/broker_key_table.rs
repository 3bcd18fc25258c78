//! Every key of `server.properties` in Kafka, sorted by name: type, default, valid values, whether it can be
//! changed while a node runs, which nodes use it, and, if a controller uses it, a description. `+ shared` marks a key
//! that must be the same on brokers and controllers.

use super::{
    broker_keys::{BrokerKey, UpdateMode, Usage},
    config_defs::{ConfigKey, ConfigType, Valid},
};

macro_rules! broker_keys {
    ($($name:literal $config_type:ident $default:expr, $valid:expr, $update_mode:ident, $usage:ident $(+ $shared:ident)?
        $(, $documentation:literal)?;)*) => {
        pub const BROKER_KEYS: &[BrokerKey] = &[ $( BrokerKey {
            key: ConfigKey {
                name: $name,
                config_type: ConfigType::$config_type,
                default: $default,
                valid: { use Valid::*; $valid },
                documentation: concat!($($documentation)?),
            },
            update_mode: UpdateMode::$update_mode,
            usage: Usage::$usage,
            is_shared: !stringify!($($shared)?).is_empty(),
        }, )* ];
    };
}

broker_keys! {
    "add.partitions.to.txn.retry.backoff.max.ms" Int Some("100"), AtLeast(0), ReadOnly, Broker;
    "add.partitions.to.txn.retry.backoff.ms" Int Some("20"), AtLeast(1), ReadOnly, Broker;
    "advertised.listeners" List None, NonEmptyParts, ReadOnly, Controller,
        "The address that other nodes connect to, if it is not the one in listeners.";
    "alter.config.policy.class.name" Class None, Anything, ReadOnly, JavaClass + shared,
        "Decides which configurations may be set.";
    "alter.log.dirs.replication.quota.window.num" Int Some("11"), AtLeast(1), ReadOnly, Broker;
    "alter.log.dirs.replication.quota.window.size.seconds" Int Some("1"), AtLeast(1), ReadOnly, Broker;
    "authorizer.class.name" String Some(""), NotNull, ReadOnly, Controller,
        "Decides which requests are allowed. kraftd knows org.apache.kafka.metadata.authorizer.StandardAuthorizer.";
    "auto.create.topics.enable" Boolean Some("true"), Anything, ReadOnly, Broker;
    "auto.leader.rebalance.enable" Boolean Some("true"), Anything, ReadOnly, Controller + shared,
        "Whether the preferred replicas become leaders again without a request.";
    "background.threads" Int Some("10"), AtLeast(1), ClusterWide, JavaController;
    "broker.heartbeat.interval.ms" Int Some("2000"), Anything, ReadOnly, Controller,
        "How often brokers send heartbeats.";
    "broker.id" Int Some("-1"), Anything, ReadOnly, Controller,
        "The old name of node.id. If both are set, they must be equal.";
    "broker.rack" String None, Anything, ReadOnly, Broker;
    "broker.session.timeout.ms" Int Some("9000"), Anything, ReadOnly, Controller + shared,
        "How long a broker may be silent before it is fenced.";
    "client.quota.callback.class" Class None, Anything, ReadOnly, JavaClass,
        "Decides which quota a client has.";
    "compression.gzip.level" Int Some("-1"), GzipLevel, ClusterWide, Controller,
        "The default of the topic setting compression.gzip.level.";
    "compression.lz4.level" Int Some("9"), Between(1, 17), ClusterWide, Controller,
        "The default of the topic setting compression.lz4.level.";
    "compression.type" String Some("producer"), Word(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]), ClusterWide, Controller,
        "The default of the topic setting compression.type.";
    "compression.zstd.level" Int Some("3"), Between(-131_072, 22), ClusterWide, Controller,
        "The default of the topic setting compression.zstd.level.";
    "config.providers" List Some(""), Parts, ClusterWide, Controller,
        "Names of sources for values: `config.providers.NAME.class` is one of Kafka's EnvVar-, File- and DirectoryConfigProvider.";
    "connection.failed.authentication.delay.ms" Int Some("100"), AtLeast(0), ReadOnly, Controller,
        "How long the response to a failed authentication is delayed.";
    "connections.max.idle.ms" Long Some("600000"), Anything, ReadOnly, Controller,
        "How long a connection may be idle before it is closed. Negative: for ever.";
    "connections.max.reauth.ms" Long Some("0"), Anything, ReadOnly, Controller,
        "How long a session lasts before the client must authenticate again. 0 means no limit.";
    "controlled.shutdown.enable" Boolean Some("true"), Anything, ReadOnly, Broker;
    "controller.listener.names" List None, NonEmptyParts, ReadOnly, Controller,
        "The names of the controllers' listeners. The controllers reach each other on the first one.";
    "controller.performance.always.log.threshold.ms" Long Some("2000"), AtLeast(0), ReadOnly, JavaController;
    "controller.performance.sample.period.ms" Long Some("60000"), AtLeast(100), ReadOnly, JavaController;
    "controller.quorum.append.linger.ms" Int Some("25"), AtLeast(0), ReadOnly, Controller,
        "How long records wait so that more can be written together. Unless this is set, only administrators' records wait, for an earlier commit and at most 2 ms.";
    "controller.quorum.auto.join.enable" Boolean Some("false"), Anything, ReadOnly, Controller,
        "Whether a controller joins the voters by itself if they are kept in the log (KIP-853).";
    "controller.quorum.bootstrap.servers" List Some(""), Addresses, ReadOnly, Controller,
        "The addresses at which a node finds voters that are kept in the log (KIP-853).";
    "controller.quorum.election.backoff.max.ms" Int Some("1000"), AtLeast(0), ReadOnly, Controller,
        "How long a voter waits before it stands for election when a leader resigns and names other successors.";
    "controller.quorum.election.timeout.ms" Int Some("1000"), AtLeast(0), ReadOnly, Controller,
        "How long a candidate waits for votes before it starts another election.";
    "controller.quorum.fetch.max.bytes" Int Some("1048576"), AtLeast(1), ReadOnly, Controller,
        "The maximum size of the records in one Fetch response between controllers.";
    "controller.quorum.fetch.snapshot.max.bytes" Int Some("1048576"), AtLeast(1), ReadOnly, Controller,
        "The maximum size of one FetchSnapshot response between controllers.";
    "controller.quorum.fetch.timeout.ms" Int Some("2000"), AtLeast(0), ReadOnly, Controller,
        "How long a follower waits for its leader before it starts an election. A leader without a majority resigns after one and a half times as long.";
    "controller.quorum.request.timeout.ms" Int Some("2000"), AtLeast(0), ReadOnly, Controller,
        "How long a controller waits for the response of another one.";
    "controller.quorum.retry.backoff.ms" Int Some("20"), AtLeast(0), ReadOnly, Controller,
        "The pause before a failed request to another controller is repeated.";
    "controller.quorum.voters" List Some(""), Addresses, ReadOnly, Controller,
        "All controllers as id@host:port, the same on every node.";
    "controller.quota.window.num" Int Some("11"), AtLeast(1), ReadOnly, Controller + shared,
        "How many windows controller_mutation_rate covers. In this time, a client may create and delete partitions at any pace.";
    "controller.quota.window.size.seconds" Int Some("1"), AtLeast(1), ReadOnly, Controller + shared,
        "The length of such a window.";
    "controller.socket.timeout.ms" Int Some("30000"), Anything, ReadOnly, JavaController;
    "cordoned.log.dirs" List Some(""), Parts, PerBroker, Broker;
    "create.topic.policy.class.name" Class None, Anything, ReadOnly, JavaClass + shared,
        "Decides which topics may be created.";
    "default.replication.factor" Int Some("1"), Anything, ReadOnly, Controller + shared,
        "The number of replicas of a topic that is created without one.";
    "delegation.token.expiry.check.interval.ms" Long Some("3600000"), AtLeast(1), ReadOnly, Controller + shared,
        "How often expired delegation tokens are removed.";
    "delegation.token.expiry.time.ms" Long Some("86400000"), AtLeast(1), ReadOnly, Controller + shared,
        "How long a delegation token is valid until it is renewed.";
    "delegation.token.max.lifetime.ms" Long Some("604800000"), AtLeast(1), ReadOnly, Controller + shared,
        "How long a delegation token can be renewed.";
    "delegation.token.secret.key" Password None, Anything, ReadOnly, Controller + shared,
        "The secret for delegation tokens. Without it, there are none. All brokers and controllers need the same.";
    "delete.records.purgatory.purge.interval.requests" Int Some("1"), Anything, ReadOnly, Broker;
    "delete.topic.enable" Boolean Some("true"), Anything, ReadOnly, Controller + shared,
        "Whether topics may be deleted.";
    "early.start.listeners" List None, Parts, ReadOnly, Controller,
        "Names that must be in listeners. The listeners of a controller open as soon as it can serve.";
    "errors.deadletterqueue.auto.create.topics.enable" Boolean Some("false"), Anything, ClusterWide, Broker;
    "errors.deadletterqueue.topic.name.prefix" String Some("dlq."), Anything, ClusterWide, Broker;
    "fetch.max.bytes" Int Some("57671680"), AtLeast(1024), ReadOnly, Broker;
    "fetch.purgatory.purge.interval.requests" Int Some("1000"), Anything, ReadOnly, Broker;
    "follower.fetch.last.tiered.offset.enable" Boolean Some("false"), Anything, ClusterWide, Broker;
    "group.consumer.assignment.interval.ms" Int Some("1000"), AtLeast(0), ClusterWide, Controller,
        "The default of the group setting consumer.assignment.interval.ms.";
    "group.consumer.assignor.offload.enable" Boolean Some("true"), Anything, ClusterWide, Broker;
    "group.consumer.assignors" List Some("uniform,range"), NonEmptyParts, ReadOnly, Broker;
    "group.consumer.heartbeat.interval.ms" Int Some("5000"), AtLeast(1), ReadOnly, Controller + shared,
        "The default of the group setting consumer.heartbeat.interval.ms.";
    "group.consumer.max.assignment.interval.ms" Int Some("15000"), AtLeast(0), ReadOnly, Controller + shared,
        "The highest value that a group may have for consumer.assignment.interval.ms.";
    "group.consumer.max.heartbeat.interval.ms" Int Some("15000"), AtLeast(1), ReadOnly, Controller + shared,
        "The highest value that a group may have for consumer.heartbeat.interval.ms.";
    "group.consumer.max.session.timeout.ms" Int Some("60000"), AtLeast(1), ReadOnly, Controller + shared,
        "The highest value that a group may have for consumer.session.timeout.ms.";
    "group.consumer.max.size" Int Some("2147483647"), AtLeast(1), ReadOnly, Broker;
    "group.consumer.migration.policy" String Some("bidirectional"), WordInAnyCase(&["DISABLED", "DOWNGRADE", "UPGRADE", "BIDIRECTIONAL"]), ReadOnly, Broker;
    "group.consumer.min.assignment.interval.ms" Int Some("0"), AtLeast(0), ReadOnly, Controller + shared,
        "The lowest value that a group may have for consumer.assignment.interval.ms.";
    "group.consumer.min.heartbeat.interval.ms" Int Some("5000"), AtLeast(1), ReadOnly, Controller + shared,
        "The lowest value that a group may have for consumer.heartbeat.interval.ms.";
    "group.consumer.min.session.timeout.ms" Int Some("45000"), AtLeast(1), ReadOnly, Controller + shared,
        "The lowest value that a group may have for consumer.session.timeout.ms.";
    "group.consumer.regex.refresh.interval.ms" Int Some("600000"), AtLeast(10_000), ReadOnly, Broker;
    "group.consumer.session.timeout.ms" Int Some("45000"), AtLeast(1), ReadOnly, Controller + shared,
        "The default of the group setting consumer.session.timeout.ms.";
    "group.coordinator.append.linger.ms" Int Some("-1"), AtLeast(-1), ReadOnly, Broker;
    "group.coordinator.background.threads" Int Some("2"), AtLeast(1), ReadOnly, Broker;
    "group.coordinator.cached.buffer.max.bytes" Int Some("1048588"), AtLeast(524_288), ClusterWide, Broker;
    "group.coordinator.rebalance.protocols" List Some("classic,consumer,streams"), NonEmptyWords(&["consumer", "classic", "share", "streams"]), ReadOnly, Broker;
    "group.coordinator.threads" Int Some("4"), AtLeast(1), ReadOnly, Broker;
    "group.initial.rebalance.delay.ms" Int Some("3000"), Anything, ReadOnly, Broker;
    "group.max.session.timeout.ms" Int Some("1800000"), Anything, ReadOnly, Broker;
    "group.max.size" Int Some("2147483647"), AtLeast(1), ReadOnly, Broker;
    "group.min.session.timeout.ms" Int Some("6000"), Anything, ReadOnly, Broker;
    "group.share.assignment.interval.ms" Int Some("1000"), AtLeast(0), ClusterWide, Controller,
        "The default of the group setting share.assignment.interval.ms.";
    "group.share.assignor.offload.enable" Boolean Some("true"), Anything, ClusterWide, Broker;
    "group.share.assignors" List Some("simple"), NonEmptyParts, ReadOnly, Broker;
    "group.share.delivery.count.limit" Int Some("5"), Between(2, 10), ReadOnly, Controller,
        "The default of the group setting share.delivery.count.limit.";
    "group.share.dlq.manager.class.name" String Some("org.apache.kafka.server.share.dlq.DefaultShareGroupDLQManager"), Anything, ReadOnly, Broker;
    "group.share.heartbeat.interval.ms" Int Some("5000"), AtLeast(1), ReadOnly, Controller + shared,
        "The default of the group setting share.heartbeat.interval.ms.";
    "group.share.initialize.retry.interval.ms" Int Some("30000"), AtLeast(1), ReadOnly, Broker;
    "group.share.max.assignment.interval.ms" Int Some("15000"), AtLeast(0), ReadOnly, Controller + shared,
        "The highest value that a group may have for share.assignment.interval.ms.";
    "group.share.max.delivery.count.limit" Int Some("10"), Between(5, 25), ReadOnly, Controller + shared,
        "The highest value that a group may have for share.delivery.count.limit.";
    "group.share.max.heartbeat.interval.ms" Int Some("15000"), AtLeast(1), ReadOnly, Controller + shared,
        "The highest value that a group may have for share.heartbeat.interval.ms.";
    "group.share.max.partition.max.record.locks" Int Some("4000"), Between(2000, 10_000), ReadOnly, Controller + shared,
        "The highest value that a group may have for share.partition.max.record.locks.";
    "group.share.max.record.lock.duration.ms" Int Some("60000"), Between(30_000, 3_600_000), ReadOnly, Controller + shared,
        "The highest value that a group may have for share.record.lock.duration.ms.";
    "group.share.max.session.timeout.ms" Int Some("60000"), AtLeast(1), ReadOnly, Controller + shared,
        "The highest value that a group may have for share.session.timeout.ms.";
    "group.share.max.share.sessions" Int Some("2000"), AtLeast(1), ReadOnly, Broker;
    "group.share.max.size" Int Some("200"), Between(1, 1000), ReadOnly, Broker;
    "group.share.min.assignment.interval.ms" Int Some("0"), AtLeast(0), ReadOnly, Controller + shared,
        "The lowest value that a group may have for share.assignment.interval.ms.";
    "group.share.min.delivery.count.limit" Int Some("2"), Between(2, 5), ReadOnly, Controller + shared,
        "The lowest value that a group may have for share.delivery.count.limit.";
    "group.share.min.heartbeat.interval.ms" Int Some("5000"), AtLeast(1), ReadOnly, Controller + shared,
        "The lowest value that a group may have for share.heartbeat.interval.ms.";
    "group.share.min.partition.max.record.locks" Int Some("100"), Between(100, 2000), ReadOnly, Controller + shared,
        "The lowest value that a group may have for share.partition.max.record.locks.";
    "group.share.min.record.lock.duration.ms" Int Some("15000"), Between(1000, 30_000), ReadOnly, Controller + shared,
        "The lowest value that a group may have for share.record.lock.duration.ms.";
    "group.share.min.session.timeout.ms" Int Some("45000"), AtLeast(1), ReadOnly, Controller + shared,
        "The lowest value that a group may have for share.session.timeout.ms.";
    "group.share.partition.max.record.locks" Int Some("2000"), Between(100, 10_000), ReadOnly, Controller,
        "The default of the group setting share.partition.max.record.locks.";
    "group.share.persister.class.name" String Some("org.apache.kafka.server.share.persister.DefaultStatePersister"), Anything, ReadOnly, Broker;
    "group.share.record.lock.duration.ms" Int Some("30000"), Between(1000, 3_600_000), ReadOnly, Controller,
        "The default of the group setting share.record.lock.duration.ms.";
    "group.share.session.timeout.ms" Int Some("45000"), AtLeast(1), ReadOnly, Controller + shared,
        "The default of the group setting share.session.timeout.ms.";
    "group.streams.acceptable.recovery.lag" Long Some("10000"), AtLeast(0), ReadOnly, Broker;
    "group.streams.assignment.interval.ms" Int Some("1000"), AtLeast(0), ClusterWide, Controller,
        "The default of the group setting streams.assignment.interval.ms.";
    "group.streams.assignor.offload.enable" Boolean Some("true"), Anything, ClusterWide, Broker;
    "group.streams.assignors" List Some("sticky"), NonEmptyParts, ReadOnly, Controller + shared,
        "The values that a group may have for streams.assignor.name. The first one is the default.";
    "group.streams.heartbeat.interval.ms" Int Some("5000"), AtLeast(1), ReadOnly, Controller + shared,
        "The default of the group setting streams.heartbeat.interval.ms.";
    "group.streams.initial.rebalance.delay.ms" Int Some("3000"), AtLeast(0), ReadOnly, Controller,
        "The default of the group setting streams.initial.rebalance.delay.ms.";
    "group.streams.max.assignment.interval.ms" Int Some("15000"), AtLeast(0), ReadOnly, Controller + shared,
        "The highest value that a group may have for streams.assignment.interval.ms.";
    "group.streams.max.heartbeat.interval.ms" Int Some("15000"), AtLeast(1), ReadOnly, Controller + shared,
        "The highest value that a group may have for streams.heartbeat.interval.ms.";
    "group.streams.max.session.timeout.ms" Int Some("60000"), AtLeast(1), ReadOnly, Controller + shared,
        "The highest value that a group may have for streams.session.timeout.ms.";
    "group.streams.max.size" Int Some("2147483647"), AtLeast(1), ReadOnly, Broker;
    "group.streams.max.standby.replicas" Int Some("2"), AtLeast(0), ReadOnly, Controller + shared,
        "The highest value that a group may have for streams.num.standby.replicas.";
    "group.streams.max.warmup.replicas" Int Some("20"), AtLeast(0), ReadOnly, Controller + shared,
        "The highest value that a group may have for streams.num.warmup.replicas.";
    "group.streams.min.assignment.interval.ms" Int Some("0"), AtLeast(0), ReadOnly, Controller + shared,
        "The lowest value that a group may have for streams.assignment.interval.ms.";
    "group.streams.min.heartbeat.interval.ms" Int Some("5000"), AtLeast(1), ReadOnly, Controller + shared,
        "The lowest value that a group may have for streams.heartbeat.interval.ms.";
    "group.streams.min.session.timeout.ms" Int Some("45000"), AtLeast(1), ReadOnly, Controller + shared,
        "The lowest value that a group may have for streams.session.timeout.ms.";
    "group.streams.min.task.offset.interval.ms" Int Some("15000"), AtLeast(1), ReadOnly, Controller + shared,
        "The lowest value that a group may have for streams.task.offset.interval.ms.";
    "group.streams.num.standby.replicas" Int Some("0"), AtLeast(0), ReadOnly, Controller,
        "The default of the group setting streams.num.standby.replicas.";
    "group.streams.num.warmup.replicas" Int Some("2"), AtLeast(0), ReadOnly, Broker;
    "group.streams.rack.aware.assignment.tags" List Some(""), Parts, ReadOnly, Controller,
        "The default of the group setting streams.rack.aware.assignment.tags.";
    "group.streams.session.timeout.ms" Int Some("45000"), AtLeast(1), ReadOnly, Controller + shared,
        "The default of the group setting streams.session.timeout.ms.";
    "group.streams.task.offset.interval.ms" Int Some("60000"), AtLeast(1), ReadOnly, Broker;
    "group.streams.topology.description.plugin.class" Class None, Anything, ReadOnly, Broker;
    "initial.broker.registration.timeout.ms" Int Some("60000"), Anything, ReadOnly, Broker;
    "inter.broker.listener.name" String None, Anything, ReadOnly, Broker;
    "internal.metadata.delete.delay.millis" Long Some("60000"), Anything, ReadOnly, JavaController;
    "internal.metadata.log.segment.bytes" Int None, Anything, ReadOnly, JavaController;
    "internal.metadata.max.batch.size.in.bytes" Int Some("8388608"), Anything, ReadOnly, JavaController;
    "kafka.metrics.polling.interval.secs" Int Some("10"), AtLeast(1), ReadOnly, JavaController;
    "kafka.metrics.reporters" List Some(""), Parts, ReadOnly, JavaController;
    "leader.imbalance.check.interval.seconds" Long Some("300"), AtLeast(1), ReadOnly, Controller + shared,
        "How often all preferred replicas become leaders again. If it is not set, a broker also gets its partitions soon after a maintenance, drain or rebalance.";
    "listener.security.protocol.map" String Some("SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT"), Anything, PerBroker, Controller,
        "The security protocol of each listener. kraftd serves all four.";
    "listeners" List Some("PLAINTEXT://:9092"), NonEmptyParts, PerBroker, Controller,
        "The addresses on which this controller listens: NAME://host:port. An empty host means all addresses of the machine.";
    "log.cleaner.backoff.ms" Long Some("15000"), AtLeast(0), ClusterWide, Broker;
    "log.cleaner.dedupe.buffer.size" Long Some("134217728"), Anything, ClusterWide, Broker;
    "log.cleaner.delete.retention.ms" Long Some("86400000"), AtLeast(0), ClusterWide, Controller,
        "The default of the topic setting delete.retention.ms.";
    "log.cleaner.enable" Boolean Some("true"), Anything, ReadOnly, Broker;
    "log.cleaner.io.buffer.load.factor" Double Some("0.9"), Anything, ClusterWide, Broker;
    "log.cleaner.io.buffer.size" Int Some("524288"), AtLeast(0), ClusterWide, Broker;
    "log.cleaner.io.max.bytes.per.second" Double Some("1.7976931348623157E308"), Anything, ClusterWide, Broker;
    "log.cleaner.max.compaction.lag.ms" Long Some("9223372036854775807"), AtLeast(1), ClusterWide, Controller,
        "The default of the topic setting max.compaction.lag.ms.";
    "log.cleaner.min.cleanable.ratio" Double Some("0.5"), Between(0, 1), ClusterWide, Controller,
        "The default of the topic setting min.cleanable.dirty.ratio.";
    "log.cleaner.min.compaction.lag.ms" Long Some("0"), AtLeast(0), ClusterWide, Controller,
        "The default of the topic setting min.compaction.lag.ms.";
    "log.cleaner.threads" Int Some("1"), AtLeast(0), ClusterWide, Broker;
    "log.cleanup.policy" List Some("delete"), Words(&["compact", "delete"]), ClusterWide, Controller,
        "The default of the topic setting cleanup.policy.";
    "log.dir" List Some("/tmp/kafka-logs"), NonEmptyParts, ReadOnly, Controller,
        "The directory of the node's data, if log.dirs is not set.";
    "log.dir.failure.timeout.ms" Long Some("30000"), AtLeast(1), ReadOnly, Broker;
    "log.dirs" List None, NonEmptyParts, ReadOnly, Controller,
        "The directories of the node's data. The metadata log is in the first one.";
    "log.flush.interval.messages" Long Some("9223372036854775807"), AtLeast(1), ClusterWide, Controller,
        "The default of the topic setting flush.messages.";
    "log.flush.interval.ms" Long None, Anything, ClusterWide, Controller,
        "The default of the topic setting flush.ms.";
    "log.flush.offset.checkpoint.interval.ms" Int Some("60000"), AtLeast(0), ReadOnly, Broker;
    "log.flush.scheduler.interval.ms" Long Some("9223372036854775807"), Anything, ReadOnly, Controller,
        "The default of the topic setting flush.ms.";
    "log.flush.start.offset.checkpoint.interval.ms" Int Some("60000"), AtLeast(0), ReadOnly, Broker;
    "log.index.interval.bytes" Int Some("4096"), AtLeast(0), ClusterWide, Controller,
        "The default of the topic setting index.interval.bytes.";
    "log.index.size.max.bytes" Int Some("10485760"), AtLeast(4), ClusterWide, Controller,
        "The default of the topic setting segment.index.bytes.";
    "log.initial.task.delay.ms" Long Some("30000"), AtLeast(0), ReadOnly, Broker;
    "log.local.retention.bytes" Long Some("-2"), AtLeast(-2), ClusterWide, Controller,
        "The default of the topic setting local.retention.bytes.";
    "log.local.retention.ms" Long Some("-2"), AtLeast(-2), ClusterWide, Controller,
        "The default of the topic setting local.retention.ms.";
    "log.message.timestamp.after.max.ms" Long Some("3600000"), AtLeast(0), ClusterWide, Controller,
        "The default of the topic setting message.timestamp.after.max.ms.";
    "log.message.timestamp.before.max.ms" Long Some("9223372036854775807"), AtLeast(0), ClusterWide, Controller,
        "The default of the topic setting message.timestamp.before.max.ms.";
    "log.message.timestamp.type" String Some("CreateTime"), Word(&["CreateTime", "LogAppendTime"]), ClusterWide, Controller,
        "The default of the topic setting message.timestamp.type.";
    "log.preallocate" Boolean Some("false"), Anything, ClusterWide, Controller,
        "The default of the topic setting preallocate.";
    "log.remote.copy.lag.bytes" Long Some("-1"), AtLeast(-1), ClusterWide, Controller,
        "The default of the topic setting remote.copy.lag.bytes.";
    "log.remote.copy.lag.ms" Long Some("0"), AtLeast(-1), ClusterWide, Controller,
        "The default of the topic setting remote.copy.lag.ms.";
    "log.retention.bytes" Long Some("-1"), Anything, ClusterWide, Controller,
        "The default of the topic setting retention.bytes.";
    "log.retention.check.interval.ms" Long Some("300000"), AtLeast(1), ReadOnly, Broker;
    "log.retention.hours" Int Some("168"), Anything, ReadOnly, Controller,
        "The default of the topic setting retention.ms, in hours.";
    "log.retention.minutes" Int None, Anything, ReadOnly, Controller,
        "The default of the topic setting retention.ms, in minutes.";
    "log.retention.ms" Long None, Anything, ClusterWide, Controller,
        "The default of the topic setting retention.ms.";
    "log.roll.hours" Int Some("168"), AtLeast(1), ReadOnly, Controller,
        "The default of the topic setting segment.ms, in hours.";
    "log.roll.jitter.hours" Int Some("0"), AtLeast(0), ReadOnly, Controller,
        "The default of the topic setting segment.jitter.ms, in hours.";
    "log.roll.jitter.ms" Long None, Anything, ClusterWide, Controller,
        "The default of the topic setting segment.jitter.ms.";
    "log.roll.ms" Long None, Anything, ClusterWide, Controller,
        "The default of the topic setting segment.ms.";
    "log.segment.bytes" Int Some("1073741824"), AtLeast(1_048_576), ClusterWide, Controller,
        "The default of the topic setting segment.bytes.";
    "log.segment.delete.delay.ms" Long Some("60000"), AtLeast(0), ClusterWide, Controller,
        "The default of the topic setting file.delete.delay.ms.";
    "max.connection.creation.rate" Int Some("2147483647"), AtLeast(0), ClusterWide, Unserved,
        "The maximum number of new connections per second.";
    "max.connections" Int Some("2147483647"), AtLeast(0), ClusterWide, Controller,
        "The maximum number of open connections.";
    "max.connections.per.ip" Int Some("2147483647"), AtLeast(0), ClusterWide, Controller,
        "The maximum number of open connections from one address.";
    "max.connections.per.ip.overrides" String Some(""), Anything, ClusterWide, Controller,
        "The same for certain hosts: host:number,...";
    "max.decompressed.message.bytes" Int Some("2147483639"), Between(1, 2_147_483_639), ClusterWide, Controller,
        "The default of the topic setting max.decompressed.message.bytes.";
    "max.incremental.fetch.session.cache.slots" Int Some("1000"), AtLeast(0), ReadOnly, Broker;
    "max.request.partition.size.limit" Int Some("2000"), AtLeast(1), ReadOnly, Broker;
    "message.max.bytes" Int Some("1048588"), AtLeast(0), ClusterWide, Controller,
        "The default of the topic setting max.message.bytes.";
    "metadata.log.dir" String None, Anything, ReadOnly, Controller,
        "The directory of the metadata log, if it is not the first one in log.dirs.";
    "metadata.log.max.record.bytes.between.snapshots" Long Some("20971520"), AtLeast(1), ReadOnly, Controller,
        "A snapshot is written after this many bytes of records.";
    "metadata.log.max.snapshot.interval.ms" Long Some("3600000"), AtLeast(0), ReadOnly, Controller,
        "A snapshot is written after this time if there are new records. 0: only because of their size.";
    "metadata.log.segment.bytes" Int Some("1073741824"), AtLeast(8_388_608), ReadOnly, JavaController;
    "metadata.log.segment.ms" Long Some("604800000"), Anything, ReadOnly, JavaController;
    "metadata.max.idle.interval.ms" Int Some("500"), AtLeast(0), ReadOnly, Controller,
        "A NoOp record is written after this time without other records. 0: never.";
    "metadata.max.retention.bytes" Long Some("104857600"), Anything, ReadOnly, Controller,
        "How many bytes of log and snapshots are kept. Negative: no limit.";
    "metadata.max.retention.ms" Long Some("604800000"), Anything, ReadOnly, Controller,
        "How long log, snapshots and the history of changes are kept. Negative: no limit.";
    "metric.reporters" List Some("org.apache.kafka.common.metrics.JmxReporter"), Parts, ClusterWide, JavaController;
    "metrics.num.samples" Int Some("2"), AtLeast(1), ReadOnly, JavaController;
    "metrics.recording.level" String Some("INFO"), Anything, ReadOnly, JavaController;
    "metrics.sample.window.ms" Long Some("30000"), AtLeast(1), ReadOnly, JavaController;
    "min.insync.replicas" Int Some("1"), AtLeast(1), ClusterWide, Controller + shared,
        "The number of in-sync replicas that a write with acks=all needs, unless the topic sets its own.";
    "node.id" Int None, AtLeast(0), ReadOnly, Controller,
        "The id of this node. No other broker or controller of the cluster may have it.";
    "num.io.threads" Int Some("8"), AtLeast(1), ClusterWide, JavaController;
    "num.network.threads" Int Some("3"), AtLeast(1), ClusterWide, JavaController;
    "num.partitions" Int Some("1"), AtLeast(1), ReadOnly, Controller + shared,
        "The number of partitions of a topic that is created without one.";
    "num.recovery.threads.per.data.dir" Int Some("2"), AtLeast(1), ClusterWide, Broker;
    "num.replica.alter.log.dirs.threads" Int None, Anything, ReadOnly, Broker;
    "num.replica.fetchers" Int Some("1"), AtLeast(1), ClusterWide, Broker;
    "offset.metadata.max.bytes" Int Some("4096"), Anything, ReadOnly, Broker;
    "offsets.commit.timeout.ms" Int Some("5000"), AtLeast(1), ReadOnly, Broker;
    "offsets.load.buffer.size" Int Some("5242880"), AtLeast(1), ReadOnly, Broker;
    "offsets.retention.check.interval.ms" Long Some("600000"), AtLeast(1), ReadOnly, Broker;
    "offsets.retention.minutes" Int Some("10080"), AtLeast(1), ReadOnly, Broker;
    "offsets.topic.compression.codec" Int Some("0"), Anything, ReadOnly, Broker;
    "offsets.topic.num.partitions" Int Some("50"), AtLeast(1), ReadOnly, Broker;
    "offsets.topic.replication.factor" Short Some("3"), AtLeast(1), ReadOnly, Broker;
    "offsets.topic.segment.bytes" Int Some("104857600"), AtLeast(1), ReadOnly, Broker;
    "principal.builder.class" Class Some("org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"), Anything, PerBroker, JavaClass,
        "Decides which principal a connection has. kraftd knows the default.";
    "process.roles" List None, NonEmptyWords(&["broker", "controller"]), ReadOnly, Controller,
        "The roles of the node. kraftd is the controller; a broker runs as a process of its own.";
    "producer.id.expiration.check.interval.ms" Int Some("600000"), AtLeast(1), ReadOnly, Broker;
    "producer.id.expiration.ms" Int Some("86400000"), AtLeast(1), ClusterWide, Broker;
    "producer.purgatory.purge.interval.requests" Int Some("1000"), Anything, ReadOnly, Broker;
    "queued.max.request.bytes" Long Some("-1"), Anything, ReadOnly, Controller,
        "The maximum size of all waiting requests.";
    "queued.max.requests" Int Some("500"), AtLeast(1), ReadOnly, JavaController;
    "quota.window.num" Int Some("11"), AtLeast(1), ReadOnly, Controller,
        "How many windows connection_creation_rate covers. In this time, an address may open connections at any pace.";
    "quota.window.size.seconds" Int Some("1"), AtLeast(1), ReadOnly, Controller,
        "The length of such a window.";
    "remote.fetch.max.wait.ms" Int Some("500"), AtLeast(1), ClusterWide, Broker;
    "remote.list.offsets.request.timeout.ms" Long Some("30000"), AtLeast(1), ClusterWide, Broker;
    "remote.log.index.file.cache.total.size.bytes" Long Some("1073741824"), AtLeast(1), ClusterWide, Broker;
    "remote.log.index.file.cache.ttl.ms" Long Some("900000"), AtLeast(-1), ReadOnly, Broker;
    "remote.log.manager.copier.thread.pool.size" Int Some("10"), AtLeast(1), ClusterWide, Broker;
    "remote.log.manager.copy.max.bytes.per.second" Long Some("9223372036854775807"), AtLeast(1), ClusterWide, Broker;
    "remote.log.manager.copy.quota.window.num" Int Some("11"), AtLeast(1), ReadOnly, Broker;
    "remote.log.manager.copy.quota.window.size.seconds" Int Some("1"), AtLeast(1), ReadOnly, Broker;
    "remote.log.manager.expiration.thread.pool.size" Int Some("10"), AtLeast(1), ClusterWide, Broker;
    "remote.log.manager.fetch.max.bytes.per.second" Long Some("9223372036854775807"), AtLeast(1), ClusterWide, Broker;
    "remote.log.manager.fetch.quota.window.num" Int Some("11"), AtLeast(1), ReadOnly, Broker;
    "remote.log.manager.fetch.quota.window.size.seconds" Int Some("1"), AtLeast(1), ReadOnly, Broker;
    "remote.log.manager.follower.thread.pool.size" Int Some("2"), AtLeast(1), ClusterWide, Broker;
    "remote.log.manager.task.interval.ms" Long Some("30000"), AtLeast(1), ReadOnly, Broker;
    "remote.log.manager.task.retry.backoff.max.ms" Long Some("30000"), AtLeast(1), ReadOnly, Broker;
    "remote.log.manager.task.retry.backoff.ms" Long Some("500"), AtLeast(1), ReadOnly, Broker;
    "remote.log.manager.task.retry.jitter" Double Some("0.2"), Within(0.0, 0.5), ReadOnly, Broker;
    "remote.log.manager.thread.pool.size" Int Some("2"), AtLeast(1), ReadOnly, Broker;
    "remote.log.metadata.custom.metadata.max.bytes" Int Some("128"), AtLeast(0), ReadOnly, Broker;
    "remote.log.metadata.manager.class.name" String Some("org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager"), NotEmpty, ReadOnly, Broker;
    "remote.log.metadata.manager.class.path" String None, Anything, ReadOnly, Broker;
    "remote.log.metadata.manager.impl.prefix" String Some("rlmm.config."), NotEmpty, ReadOnly, Broker;
    "remote.log.metadata.manager.listener.name" String None, NotEmpty, ReadOnly, Broker;
    "remote.log.reader.max.pending.tasks" Int Some("100"), AtLeast(1), ReadOnly, Broker;
    "remote.log.reader.threads" Int Some("10"), AtLeast(1), ClusterWide, Broker;
    "remote.log.storage.manager.class.name" String None, NotEmpty, ReadOnly, Broker;
    "remote.log.storage.manager.class.path" String None, Anything, ReadOnly, Broker;
    "remote.log.storage.manager.impl.prefix" String Some("rsm.config."), NotEmpty, ReadOnly, Broker;
    "remote.log.storage.system.enable" Boolean Some("false"), Anything, ReadOnly, Controller + shared,
        "Whether topics may use tiered storage (remote.storage.enable).";
    "replica.fetch.backoff.ms" Int Some("1000"), AtLeast(0), ReadOnly, Broker;
    "replica.fetch.max.bytes" Int Some("1048576"), AtLeast(0), ReadOnly, Broker;
    "replica.fetch.min.bytes" Int Some("1"), Anything, ReadOnly, Broker;
    "replica.fetch.response.max.bytes" Int Some("10485760"), AtLeast(0), ReadOnly, Broker;
    "replica.fetch.wait.max.ms" Int Some("500"), Anything, ReadOnly, Broker;
    "replica.high.watermark.checkpoint.interval.ms" Long Some("5000"), Anything, ReadOnly, Broker;
    "replica.lag.time.max.ms" Long Some("30000"), Anything, ReadOnly, Broker;
    "replica.selector.class" String None, Anything, ReadOnly, Broker;
    "replica.socket.receive.buffer.bytes" Int Some("65536"), Anything, ReadOnly, Broker;
    "replica.socket.timeout.ms" Int Some("30000"), Anything, ReadOnly, Broker;
    "replication.quota.window.num" Int Some("11"), AtLeast(1), ReadOnly, Broker;
    "replication.quota.window.size.seconds" Int Some("1"), AtLeast(1), ReadOnly, Broker;
    "request.timeout.ms" Int Some("30000"), Anything, ReadOnly, JavaController;
    "sasl.client.callback.handler.class" Class None, Anything, ReadOnly, JavaSecurity,
        "Gives a node its credentials for other controllers.";
    "sasl.enabled.mechanisms" List Some("GSSAPI"), Parts, PerBroker, Controller,
        "The mechanisms with which clients authenticate. kraftd supports PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER.";
    "sasl.jaas.config" Password None, Anything, PerBroker, Controller,
        "Users and passwords. Set it for one listener and one mechanism: listener.name.controller.plain.sasl.jaas.config.";
    "sasl.kerberos.kinit.cmd" String Some("/usr/bin/kinit"), Anything, PerBroker, JavaController;
    "sasl.kerberos.min.time.before.relogin" Long Some("60000"), Anything, PerBroker, JavaController;
    "sasl.kerberos.principal.to.local.rules" List Some("DEFAULT"), Parts, PerBroker, JavaController;
    "sasl.kerberos.service.name" String None, Anything, PerBroker, JavaController;
    "sasl.kerberos.ticket.renew.jitter" Double Some("0.05"), Anything, PerBroker, JavaController;
    "sasl.kerberos.ticket.renew.window.factor" Double Some("0.8"), Anything, PerBroker, JavaController;
    "sasl.login.callback.handler.class" Class None, Anything, ReadOnly, JavaSecurity,
        "Gets credentials for a node. With OAUTHBEARER, Kafka's OAuthBearerLoginCallbackHandler may stay: controllers need no token.";
    "sasl.login.class" Class None, Anything, ReadOnly, JavaSecurity,
        "Logs a node in.";
    "sasl.login.connect.timeout.ms" Int None, Anything, ReadOnly, JavaController;
    "sasl.login.read.timeout.ms" Int None, Anything, ReadOnly, JavaController;
    "sasl.login.refresh.buffer.seconds" Short Some("300"), Anything, PerBroker, JavaController;
    "sasl.login.refresh.min.period.seconds" Short Some("60"), Anything, PerBroker, JavaController;
    "sasl.login.refresh.window.factor" Double Some("0.8"), Anything, PerBroker, JavaController;
    "sasl.login.refresh.window.jitter" Double Some("0.05"), Anything, PerBroker, JavaController;
    "sasl.login.retry.backoff.max.ms" Long Some("10000"), Anything, ReadOnly, JavaController;
    "sasl.login.retry.backoff.ms" Long Some("100"), Anything, ReadOnly, JavaController;
    "sasl.mechanism.controller.protocol" String Some("GSSAPI"), Anything, ReadOnly, Controller,
        "The mechanism with which nodes authenticate to the controllers.";
    "sasl.mechanism.inter.broker.protocol" String Some("GSSAPI"), Anything, PerBroker, JavaController;
    "sasl.oauthbearer.allow.unverified.audience" Boolean Some("false"), Anything, ReadOnly, Controller,
        "Whether tokens for any audience are accepted if none is expected.";
    "sasl.oauthbearer.allow.unverified.issuer" Boolean Some("false"), Anything, ReadOnly, Controller,
        "Whether tokens of any issuer are accepted if none is expected. If neither key is set, they are, with a warning.";
    "sasl.oauthbearer.assertion.algorithm" String Some("RS256"), WordInAnyCase(&["ES256", "RS256"]), ReadOnly, JavaController;
    "sasl.oauthbearer.assertion.claim.aud" String None, Anything, ReadOnly, JavaController;
    "sasl.oauthbearer.assertion.claim.exp.seconds" Int Some("300"), Between(0, 86_400), ReadOnly, JavaController;
    "sasl.oauthbearer.assertion.claim.iss" String None, Anything, ReadOnly, JavaController;
    "sasl.oauthbearer.assertion.claim.jti.include" Boolean Some("false"), Anything, ReadOnly, JavaController;
    "sasl.oauthbearer.assertion.claim.nbf.seconds" Int Some("60"), Between(0, 3600), ReadOnly, JavaController;
    "sasl.oauthbearer.assertion.claim.sub" String None, Anything, ReadOnly, JavaController;
    "sasl.oauthbearer.assertion.file" String None, Anything, ReadOnly, JavaController;
    "sasl.oauthbearer.assertion.private.key.file" String None, Anything, ReadOnly, JavaController;
    "sasl.oauthbearer.assertion.private.key.passphrase" Password None, Anything, ReadOnly, JavaController;
    "sasl.oauthbearer.assertion.template.file" String None, Anything, ReadOnly, JavaController;
    "sasl.oauthbearer.client.credentials.client.id" String None, Anything, ReadOnly, JavaController;
    "sasl.oauthbearer.client.credentials.client.secret" Password None, Anything, ReadOnly, JavaController;
    "sasl.oauthbearer.clock.skew.seconds" Int Some("30"), Anything, ReadOnly, Controller,
        "By how much the clock of the identity provider may be wrong.";
    "sasl.oauthbearer.expected.audience" List Some(""), Parts, ReadOnly, Controller,
        "Tokens must name one of these audiences. Empty: they must not name any, unless sasl.oauthbearer.allow.unverified.audience is set.";
    "sasl.oauthbearer.expected.issuer" String None, Anything, ReadOnly, Controller,
        "The issuer that tokens must name.";
    "sasl.oauthbearer.jwks.endpoint.refresh.ms" Long Some("3600000"), Anything, ReadOnly, Controller,
        "How often the keys of the identity provider are read.";
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms" Long Some("10000"), Anything, ReadOnly, Controller,
        "The longest pause after a failed attempt to read them.";
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms" Long Some("100"), Anything, ReadOnly, Controller,
        "The first pause after a failed attempt to read them.";
    "sasl.oauthbearer.jwks.endpoint.url" String None, Anything, ReadOnly, Controller,
        "Where the keys of the identity provider are: https:, http: or file:.";
    "sasl.oauthbearer.jwt.retriever.class" Class Some("org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever"), Anything, ReadOnly, JavaController;
    "sasl.oauthbearer.jwt.validator.class" Class Some("org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator"), Anything, ReadOnly, JavaSecurity,
        "Decides which tokens are valid. kraftd knows the default and BrokerJwtValidator.";
    "sasl.oauthbearer.scope" String None, Anything, ReadOnly, JavaController;
    "sasl.oauthbearer.scope.claim.name" String Some("scope"), Anything, ReadOnly, Controller,
        "The claim of a token with its scope.";
    "sasl.oauthbearer.sub.claim.name" String Some("sub"), Anything, ReadOnly, Controller,
        "The claim of a token with the name of the user.";
    "sasl.oauthbearer.token.endpoint.url" String None, Anything, ReadOnly, JavaController;
    "sasl.server.callback.handler.class" Class None, Anything, ReadOnly, JavaSecurity,
        "Decides which clients are accepted. kraftd knows Kafka's OAuthBearerValidatorCallbackHandler.";
    "sasl.server.max.receive.size" Int Some("524288"), Anything, ReadOnly, Controller,
        "The maximum size of a message during authentication.";
    "security.inter.broker.protocol" String Some("PLAINTEXT"), Word(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]), ReadOnly, Broker;
    "security.providers" String None, Anything, ReadOnly, JavaSecurity,
        "Adds implementations of cryptography.";
    "server.max.startup.time.ms" Long Some("9223372036854775807"), AtLeast(0), ReadOnly, JavaController;
    "share.coordinator.append.linger.ms" Int Some("-1"), AtLeast(-1), ReadOnly, Broker;
    "share.coordinator.cached.buffer.max.bytes" Int Some("1048588"), AtLeast(524_288), ClusterWide, Broker;
    "share.coordinator.cold.partition.snapshot.interval.ms" Int Some("300000"), AtLeast(1), ReadOnly, Broker;
    "share.coordinator.load.buffer.size" Int Some("5242880"), AtLeast(1), ReadOnly, Broker;
    "share.coordinator.snapshot.update.records.per.snapshot" Int Some("500"), Between(0, 500), ReadOnly, Broker;
    "share.coordinator.state.topic.compression.codec" Int Some("0"), Anything, ReadOnly, Broker;
    "share.coordinator.state.topic.min.isr" Short Some("2"), AtLeast(1), ReadOnly, Broker;
    "share.coordinator.state.topic.num.partitions" Int Some("50"), AtLeast(1), ReadOnly, Broker;
    "share.coordinator.state.topic.prune.interval.ms" Int Some("300000"), AtLeast(1), ReadOnly, Broker;
    "share.coordinator.state.topic.replication.factor" Short Some("3"), AtLeast(1), ReadOnly, Broker;
    "share.coordinator.state.topic.segment.bytes" Int Some("104857600"), AtLeast(1), ReadOnly, Broker;
    "share.coordinator.threads" Int Some("1"), AtLeast(1), ReadOnly, Broker;
    "share.coordinator.write.timeout.ms" Int Some("5000"), AtLeast(1), ReadOnly, Broker;
    "share.fetch.purgatory.purge.interval.requests" Int Some("1000"), Anything, ReadOnly, Broker;
    "socket.connection.setup.timeout.max.ms" Long Some("30000"), Anything, ReadOnly, JavaController;
    "socket.connection.setup.timeout.ms" Long Some("10000"), Anything, ReadOnly, JavaController;
    "socket.listen.backlog.size" Int Some("50"), AtLeast(1), ReadOnly, JavaController;
    "socket.receive.buffer.bytes" Int Some("102400"), Anything, ReadOnly, JavaController;
    "socket.request.max.bytes" Int Some("104857600"), AtLeast(1), ReadOnly, Controller,
        "The maximum size of a request.";
    "socket.send.buffer.bytes" Int Some("102400"), Anything, ReadOnly, JavaController;
    "ssl.allow.dn.changes" Boolean Some("false"), Anything, ReadOnly, Controller,
        "Whether a replaced keystore may have another distinguished name without a restart.";
    "ssl.allow.san.changes" Boolean Some("false"), Anything, ReadOnly, Controller,
        "Whether a replaced keystore may lack a host name of the old one without a restart.";
    "ssl.cipher.suites" List Some(""), Parts, PerBroker, Controller,
        "The cipher suites of TLS. Empty means all that kraftd has: those with ECDHE and GCM or ChaCha20.";
    "ssl.client.auth" String Some("none"), Word(&["required", "requested", "none"]), PerBroker, Controller,
        "Whether clients need a certificate. Then its name is that of the client in ACLs.";
    "ssl.enabled.protocols" List Some("TLSv1.2,TLSv1.3"), Parts, PerBroker, Controller,
        "The versions of TLS. kraftd has TLSv1.2 and TLSv1.3.";
    "ssl.endpoint.identification.algorithm" String Some("https"), Anything, PerBroker, Controller,
        "https: the certificate of another controller must have the name of its host. Empty: it need not.";
    "ssl.engine.factory.class" Class None, Anything, PerBroker, JavaSecurity,
        "Replaces TLS. kraftd knows Kafka's DefaultSslEngineFactory.";
    "ssl.key.password" Password None, Anything, PerBroker, Controller,
        "The password of the private key, if it is not that of the keystore.";
    "ssl.keymanager.algorithm" String Some("SunX509"), Anything, PerBroker, JavaSecurity,
        "Chooses the certificate of a node. kraftd knows SunX509, NewSunX509 and PKIX.";
    "ssl.keystore.certificate.chain" Password None, Anything, PerBroker, Controller,
        "The certificate of this node and those of its authorities as PEM text, instead of a file.";
    "ssl.keystore.key" Password None, Anything, PerBroker, Controller,
        "The private key of this node as PEM text, instead of a file.";
    "ssl.keystore.location" String None, Anything, PerBroker, Controller,
        "The file with the private key and the certificate of this node.";
    "ssl.keystore.password" Password None, Anything, PerBroker, Controller,
        "The password of the keystore. PEM files have none.";
    "ssl.keystore.type" String Some("JKS"), Anything, PerBroker, Controller,
        "JKS, PKCS12 or PEM.";
    "ssl.principal.mapping.rules" String Some("DEFAULT"), Anything, ReadOnly, Controller,
        "Which name a client with a certificate has in ACLs: RULE:pattern/replacement/[LU] or DEFAULT, with commas between several.";
    "ssl.protocol" String Some("TLSv1.3"), Anything, PerBroker, JavaSecurity,
        "kraftd knows SSL, TLS, and TLSv1.1 to TLSv1.3. The versions are those in ssl.enabled.protocols.";
    "ssl.provider" String None, Anything, PerBroker, JavaSecurity,
        "Replaces TLS. kraftd knows SunJSSE.";
    "ssl.secure.random.implementation" String None, Anything, PerBroker, JavaController;
    "ssl.trustmanager.algorithm" String Some("PKIX"), Anything, PerBroker, JavaSecurity,
        "Decides which certificates are trusted. kraftd knows PKIX.";
    "ssl.truststore.certificates" Password None, Anything, PerBroker, Controller,
        "The certificates of the trusted authorities as PEM text, instead of a file.";
    "ssl.truststore.location" String None, Anything, PerBroker, Controller,
        "The file with the certificates of the trusted authorities. Not set: those of the system.";
    "ssl.truststore.password" Password None, Anything, PerBroker, Controller,
        "The password of the truststore. PEM files have none.";
    "ssl.truststore.type" String Some("JKS"), Anything, PerBroker, Controller,
        "JKS, PKCS12 or PEM.";
    "telemetry.max.bytes" Int Some("1048576"), AtLeast(1), ReadOnly, Broker;
    "transaction.abort.timed.out.transaction.cleanup.interval.ms" Int Some("10000"), AtLeast(1), ReadOnly, Broker;
    "transaction.max.timeout.ms" Int Some("900000"), AtLeast(1), ReadOnly, Broker;
    "transaction.partition.verification.enable" Boolean Some("true"), Anything, ClusterWide, Broker;
    "transaction.remove.expired.transaction.cleanup.interval.ms" Int Some("3600000"), AtLeast(1), ReadOnly, Broker;
    "transaction.state.log.load.buffer.size" Int Some("5242880"), AtLeast(1), ReadOnly, Broker;
    "transaction.state.log.min.isr" Int Some("2"), AtLeast(1), ReadOnly, Broker;
    "transaction.state.log.num.partitions" Int Some("50"), AtLeast(1), ReadOnly, Broker;
    "transaction.state.log.replication.factor" Short Some("3"), AtLeast(1), ReadOnly, Broker;
    "transaction.state.log.segment.bytes" Int Some("104857600"), AtLeast(1), ReadOnly, Broker;
    "transaction.two.phase.commit.enable" Boolean Some("false"), Anything, ReadOnly, Broker;
    "transactional.id.expiration.ms" Int Some("604800000"), AtLeast(1), ReadOnly, Broker;
    "unclean.leader.election.enable" Boolean Some("false"), Anything, ClusterWide, Controller + shared,
        "Whether a replica that is not in sync may become leader, unless the topic sets its own.";
    "unclean.leader.election.interval.ms" Long Some("300000"), AtLeast(1), ReadOnly, Controller + shared,
        "How often partitions without a leader get one that is not in sync, if that is allowed.";
    "unstable.api.versions.enable" Boolean Some("false"), Anything, ReadOnly, JavaController;
    "unstable.feature.versions.enable" Boolean Some("false"), Anything, ReadOnly, Controller,
        "Whether features that Kafka has not released yet may be used.";
}
