import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;

import kafka.server.ConfigHelper;
import kafka.server.ControllerConfigurationValidator;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.InvalidRequestException;
import org.apache.kafka.common.message.DescribeConfigsRequestData;
import org.apache.kafka.common.message.DescribeConfigsRequestData.DescribeConfigsResource;
import org.apache.kafka.common.requests.DescribeConfigsRequest;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.server.common.KRaftVersion;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Prints a file of tests/core/metadata/data with Kafka's present answers to its questions. Each file opens with its
 * format.
 */
public class Recorder {
    private static final String CONTROLLER = "process.roles=controller;node.id=1;controller.listener.names=CONTROLLER;"
        + "controller.quorum.voters=1@localhost:9093;listeners=CONTROLLER://localhost:9093";

    public static void main(String[] arguments) throws Exception {
        Path file = Path.of(arguments[0]);
        switch (file.getFileName().toString()) {
            case "config_rules.txt" -> configRules(Files.readAllLines(file));
            case "describe_configs.txt" -> describeConfigs(Files.readAllLines(file));
            default -> throw new IllegalArgumentException("Recorder.java has no generator for " + file);
        }
    }

    private static void configRules(List<String> lines) {
        for (String line : lines) {
            String question = line.split(" => ")[0];
            System.out.println(line.startsWith("#") ? line : question + " => " + validate(question));
        }
    }

    private static String validate(String question) {
        Map<String, String> node = pairs(CONTROLLER);
        node.put("remote.log.storage.system.enable", String.valueOf(question.startsWith("tiered:")));
        var validator = new ControllerConfigurationValidator(config(node));
        String[] parts = question.replaceFirst("^tiered:", "").split(":", 3);
        String[] values = parts[2].split("\\|", 2);
        ConfigResource resource = resource(parts[0], parts[1]);
        try {
            validator.validate(resource, pairs(values[0]), pairs(values.length > 1 ? values[1] : ""));
            return "OK";
        } catch (RuntimeException error) {
            return error.getClass().getSimpleName() + ": " + error.getMessage();
        }
    }

    private static void describeConfigs(List<String> lines) {
        Map<String, String> node = new TreeMap<>();
        Map<ConfigResource, Properties> stored = new HashMap<>();
        var cache = new KRaftMetadataCache(0, () -> KRaftVersion.KRAFT_VERSION_0) {
            @Override
            public boolean contains(String topic) {
                return lines.contains("topic " + topic);
            }

            @Override
            public Properties config(ConfigResource resource) {
                return stored.getOrDefault(resource, new Properties());
            }
        };
        for (String line : lines) {
            if (line.startsWith("## ")) {
                String[] words = line.split(" -> ")[0].split(" ", 3);
                describe(new ConfigHelper(cache, config(node), cache), words[1], words[2]);
            } else if (!line.startsWith("  ")) {
                System.out.println(line);
            }
            if (line.startsWith("node ")) {
                node.putAll(pairs(line.split(" ", 2)[1]));
            } else if (line.startsWith("set ")) {
                String[] words = line.split(" ", 4);
                stored.computeIfAbsent(resource(words[1], words[2]), absent -> new Properties()).putAll(pairs(words[3]));
            }
        }
    }

    private static void describe(ConfigHelper helper, String type, String name) {
        var asked = new DescribeConfigsResource().setResourceType(Byte.parseByte(type)).setResourceName(name);
        var result = helper.describeConfigs(CollectionConverters.asScala(List.of(asked)).toList(), true, false).head();
        if (resource(type, name).type() == ConfigResource.Type.UNKNOWN) {
            // A controller refuses the whole request before it comes to this call (handleDescribeConfigsRequest).
            var request = new DescribeConfigsRequest.Builder(new DescribeConfigsRequestData().setResources(List.of(asked)));
            result = request.build().getErrorResponse(0, new InvalidRequestException("")).data().results().get(0);
        }
        System.out.printf("## %s %s -> %s %s n=%s%n", type, name, result.errorCode(), result.errorMessage(),
            result.configs().size());
        for (var entry : result.configs().stream().sorted(Comparator.comparing(it -> it.name())).toList()) {
            StringBuilder synonyms = new StringBuilder();
            entry.synonyms().forEach(it -> synonyms.append(it.name() + "=" + it.value() + "@" + it.source() + ";"));
            System.out.printf("  %s = %s src=%s ro=%s sens=%s type=%s [%s]%n", entry.name(), entry.value(),
                entry.configSource(), entry.readOnly(), entry.isSensitive(), entry.configType(), synonyms);
        }
    }

    private static KafkaConfig config(Map<String, String> values) {
        Properties properties = new Properties();
        properties.putAll(values);
        return KafkaConfig.fromProps(properties, false);
    }

    private static ConfigResource resource(String type, String name) {
        return new ConfigResource(ConfigResource.Type.forId(Byte.parseByte(type)), name);
    }

    private static Map<String, String> pairs(String text) {
        Map<String, String> pairs = new TreeMap<>();
        for (String pair : text.split(";")) {
            String[] parts = pair.split("=", 2);
            if (parts.length == 2) pairs.put(parts[0], parts[1]);
        }
        return pairs;
    }
}
