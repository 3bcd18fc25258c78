import java.util.Map;

import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Fills a topic. The arguments are the brokers, the topic, and for each partition its number of messages of 100 kB. */
public class Fill {
    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "linger.ms", 0);
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            for (int partition = 0; partition < arguments.length - 2; partition++) {
                for (int count = Integer.parseInt(arguments[partition + 2]); count > 0; count--) {
                    producer.send(new ProducerRecord<>(arguments[1], partition, null, new byte[100_000])).get();
                }
            }
        }
    }
}
