import java.util.Map;
import org.apache.kafka.server.policy.CreateTopicPolicy;

/** A policy for a Java controller that allows every topic. */
public final class AnyTopic implements CreateTopicPolicy {
    @Override
    public void configure(Map<String, ?> configs) {
    }

    @Override
    public void validate(RequestMetadata request) {
    }

    @Override
    public void close() {
    }
}
