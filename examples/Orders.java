import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.IntegerDeserializer;
import org.apache.kafka.common.serialization.IntegerSerializer;

/** Takes orders for half a minute. Then it checks that Kafka has every order that it has confirmed. See docs/CHAOS.md. */
public final class Orders {
    public static void main(String[] args) throws Exception {
        System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "error");
        Properties settings = new Properties();
        settings.put("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"));
        settings.put("acks", "1");
        settings.put("auto.offset.reset", "earliest");

        Set<Integer> missing = ConcurrentHashMap.newKeySet();
        try (var producer = new KafkaProducer<>(settings, new IntegerSerializer(), new IntegerSerializer())) {
            for (int next = 0; next < 1500; next++) {
                int order = next;
                producer.send(new ProducerRecord<>("orders", order, order), (metadata, error) -> {
                    if (error == null) {
                        missing.add(order);
                    }
                });
                Thread.sleep(20);
            }
        }
        int confirmed = missing.size();

        try (var consumer = new KafkaConsumer<>(settings, new IntegerDeserializer(), new IntegerDeserializer())) {
            List<TopicPartition> partitions =
                    consumer.partitionsFor("orders").stream().map(it -> new TopicPartition(it.topic(), it.partition())).toList();
            consumer.assign(partitions);
            long deadline = System.currentTimeMillis() + 40_000;
            while (!missing.isEmpty() && System.currentTimeMillis() < deadline) {
                consumer.poll(Duration.ofMillis(200)).forEach(record -> missing.remove(record.value()));
            }
        }
        System.out.println(confirmed + " orders were confirmed, and " + missing.size() + " of them are missing.");
        System.exit(missing.isEmpty() ? 0 : 1);
    }
}
