import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;

import kafka.docker.KafkaDockerWrapper$;
import kafka.server.KafkaConfig;

/**
 * Reads server.properties with Kafka's own code. Each line of standard input is a command, answered by one line:
 *
 *   properties HEX   the keys and values that Properties.load reads from a file, in hexadecimal
 *   config HEX       "ok" if KafkaConfig accepts a file, or its error message
 *   value KEY HEX    the value of a key in a file, after config providers have resolved it
 *   image NAME=VALUE ...   the line that the apache/kafka image writes for each variable, or "none"
 */
public class Configs {
    public static void main(String[] arguments) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String answer;
            try {
                answer = answer(line.split(" "));
            } catch (Throwable error) {
                answer = "error " + error.getMessage();
            }
            System.out.println(answer.replace("\n", "\\n"));
            System.out.flush();
        }
    }

    private static String answer(String[] words) throws Exception {
        switch (words[0]) {
            case "properties":
                return show(file(words.length > 1 ? words[1] : ""));
            case "config":
                KafkaConfig.fromProps(file(words[1]), false);
                return "ok";
            case "value":
                return KafkaConfig.fromProps(file(words[2]), false).originals().get(words[1]).toString();
            case "image":
                return image(words);
            default:
                return "error unknown command";
        }
    }

    private static Properties file(String hex) throws Exception {
        Properties properties = new Properties();
        properties.load(new ByteArrayInputStream(HexFormat.of().parseHex(hex)));
        return properties;
    }

    private static String image(String[] words) {
        List<String> lines = new ArrayList<>();
        for (int i = 1; i < words.length; i++) {
            String[] variable = words[i].split("=", 2);
            scala.collection.immutable.Map<String, String> one =
                scala.collection.immutable.Map$.MODULE$.<String, String>empty().updated(variable[0], variable[1]);
            var made = KafkaDockerWrapper$.MODULE$.getServerConfigsFromEnv(one);
            lines.add(made.isEmpty() ? "none" : made.head());
        }
        return String.join(" ", lines);
    }

    private static String show(Properties properties) {
        List<String> lines = new ArrayList<>();
        for (Map.Entry<Object, Object> entry : new TreeMap<>(properties).entrySet()) {
            lines.add(hex(entry.getKey()) + "=" + hex(entry.getValue()));
        }
        return String.join(" ", lines);
    }

    private static String hex(Object text) {
        return HexFormat.of().formatHex(((String) text).getBytes(StandardCharsets.UTF_8));
    }
}
