import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.common.config.ConfigResource;

/**
 * Changes a setting of a topic ten times a second, through the broker of this pod. The argument is the topic.
 *
 * <p>Each line of input gets two numbers for the time since the last one: the longest wait for a change in milliseconds, and
 * the fewest brokers that were not fenced.
 */
public final class Watch {
    public static void main(String[] args) throws Exception {
        var topic = new ConfigResource(ConfigResource.Type.TOPIC, args[0]);
        var input = new BufferedReader(new InputStreamReader(System.in));
        try (var admin = Admin.create(Map.of("bootstrap.servers", "localhost:9092"))) {
            long longestMs = 0;
            int fewest = Integer.MAX_VALUE;
            while (true) {
                var entry = new ConfigEntry("retention.ms", Long.toString(System.currentTimeMillis()));
                long began = System.nanoTime();
                admin.incrementalAlterConfigs(Map.of(topic, List.of(new AlterConfigOp(entry, AlterConfigOp.OpType.SET)))).all().get();
                longestMs = Math.max(longestMs, (System.nanoTime() - began) / 1_000_000);
                fewest = Math.min(fewest, admin.describeCluster().nodes().get().size());
                if (input.ready()) {
                    if (input.readLine().equals("end")) {
                        return;
                    }
                    System.out.println(longestMs + " " + fewest);
                    longestMs = 0;
                    fewest = Integer.MAX_VALUE;
                }
                Thread.sleep(100);
            }
        }
    }
}
