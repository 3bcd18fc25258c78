import java.io.BufferedOutputStream;
import java.io.PrintStream;
import java.nio.ByteBuffer;
import java.util.Base64;

import kafka.server.KafkaConfig;
import kafka.server.KafkaServer;
import kafka.zk.KafkaZkClient;
import kafka.zk.ZkMigrationClient;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.protocol.ObjectSerializationCache;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.metadata.MetadataRecordSerde;
import org.apache.kafka.security.PasswordEncoder;
import org.apache.kafka.server.common.ApiMessageAndVersion;

/**
 * Reads ZooKeeper as a controller of Kafka 3.9 does when it migrates. The argument is the file of a broker. Each record is printed
 * in base64. The last line has the milliseconds from the connection to the last record.
 */
public class Migration {
    public static void main(String[] arguments) throws Exception {
        KafkaConfig config = KafkaConfig.fromProps(Utils.loadProps(arguments[0]), false);
        Password secret = config.passwordEncoderSecret().getOrElse(() -> new Password("unused"));
        PasswordEncoder encoder = PasswordEncoder.encrypting(secret, null, config.passwordEncoderCipherAlgorithm(), 128, 4096);
        KafkaZkClient zooKeeper =
            KafkaZkClient.createZkClient("migration", Time.SYSTEM, config, KafkaServer.zkClientConfigFromKafkaConfig(config, false));
        PrintStream out = new PrintStream(new BufferedOutputStream(System.out));
        long began = System.nanoTime();
        ZkMigrationClient.apply(zooKeeper, encoder).readAllMetadata(batch -> batch.forEach(it -> out.println(encode(it))), id -> { });
        out.println((System.nanoTime() - began) / 1_000_000);
        out.flush();
        zooKeeper.close();
    }

    private static String encode(ApiMessageAndVersion record) {
        ObjectSerializationCache cache = new ObjectSerializationCache();
        ByteBuffer buffer = ByteBuffer.allocate(MetadataRecordSerde.INSTANCE.recordSize(record, cache));
        MetadataRecordSerde.INSTANCE.write(record, cache, new ByteBufferAccessor(buffer));
        return Base64.getEncoder().encodeToString(buffer.array());
    }
}
