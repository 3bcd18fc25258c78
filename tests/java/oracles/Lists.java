import java.io.BufferedReader;
import java.io.File;
import java.io.InputStreamReader;
import java.lang.reflect.Field;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.jar.JarFile;

import com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.kafka.common.config.ConfigDef;

/**
 * Prints Kafka's lists. Each line of standard input names one. The answer is a JSON object with the name and the
 * description of each item, or "error" and the cause.
 *
 * Kafka moves classes between packages in every release. So this finds them by the ends of their names, and a class
 * that is gone spoils only its own list.
 */
public class Lists {
    private static final List<String> CLASSES = new ArrayList<>();

    public static void main(String[] arguments) throws Exception {
        for (String path : System.getProperty("java.class.path").split(File.pathSeparator)) {
            if (!new File(path).getName().startsWith("kafka")) continue;
            try (JarFile jar = new JarFile(path)) {
                jar.stream().forEach(entry -> CLASSES.add(entry.getName().replace('/', '.')));
            }
        }
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            try {
                System.out.println(new ObjectMapper().writeValueAsString(list(line)));
            } catch (Throwable error) {
                System.out.println("error " + error.toString().replace('\n', ' '));
            }
            System.out.flush();
        }
    }

    private static Map<String, String> list(String name) throws Exception {
        return switch (name) {
            case "APIs" -> apis();
            case "record types" -> recordTypes();
            case "control record types" -> controlRecordTypes();
            case "metadata versions" -> metadataVersions();
            case "features" -> features();
            case "error codes" -> errorCodes();
            case "settings of nodes" -> nodeSettings();
            case "settings of topics" -> settings(ofClass("LogConfig", "CONFIG"));
            case "settings of groups" -> settings(ofClass("GroupConfig", "CONFIG_DEF"));
            case "settings of client metrics" -> settings(ofClass("ClientMetricsConfigs", "CONFIG"));
            case "throttles" -> settings(ofClass("QuotaConfig", "brokerQuotaConfigs"));
            case "quotas" -> quotas();
            default -> throw new IllegalArgumentException("there is no list of " + name);
        };
    }

    private static Map<String, String> apis() throws Exception {
        Map<String, String> items = new TreeMap<>();
        for (Object api : each(ofClass("ApiKeys", "controllerApis"))) {
            // By default, a controller does not offer a version that is still unstable.
            Object latest = api.getClass().getMethod("latestVersion", boolean.class).invoke(api, false);
            items.put(get(get(api, "messageType"), "name").toString(),
                text(api, "key %s, versions %s-" + latest + ", forwarded %s", "id", "oldestVersion", "forwardable"));
        }
        return items;
    }

    private static Map<String, String> recordTypes() throws Exception {
        Map<String, String> items = new TreeMap<>();
        for (Object type : each(ofClass("metadata.MetadataRecordType", "values"))) {
            items.put(get(type, "newMetadataRecord").getClass().getSimpleName(), text(type, "key %s", "id"));
        }
        return items;
    }

    private static Map<String, String> controlRecordTypes() throws Exception {
        Map<String, String> items = new TreeMap<>();
        for (Object type : each(ofClass("ControlRecordType", "values"))) {
            items.put(type.toString().replace("_", "").toLowerCase(), text(type, "key %s", "type"));
        }
        // Only topics have the markers of producers' transactions.
        items.keySet().removeAll(List.of("abort", "commit", "unknown"));
        return items;
    }

    private static Map<String, String> metadataVersions() throws Exception {
        Map<String, String> items = new TreeMap<>();
        for (Object version : each(ofClass("MetadataVersion", "VERSIONS"))) {
            items.put(version.toString(), text(version,
                "level %s, production %s, changes records %s, RegisterBroker %s, Partition %s, PartitionChange %s",
                "featureLevel", "isProduction", "didMetadataChange", "registerBrokerRecordVersion",
                "partitionRecordVersion", "partitionChangeRecordVersion"));
        }
        return items;
    }

    private static Map<String, String> features() throws Exception {
        Map<String, String> items = new TreeMap<>();
        for (Object feature : each(ofClass("Feature", "PRODUCTION_FEATURES"))) {
            short production = (short) get(get(feature, "latestProduction"), "featureLevel");
            for (Object version : each(get(feature, "featureVersions"))) {
                short level = (short) get(version, "featureLevel");
                // Level 0 means that a feature is off.
                if (level == 0) continue;
                items.put(get(feature, "featureName") + "=" + level, "production %s, default from %s, needs %s".formatted(
                    level <= production, get(version, "bootstrapMetadataVersion"),
                    new TreeMap<>((Map<?, ?>) get(version, "dependencies"))));
            }
        }
        return items;
    }

    private static Map<String, String> errorCodes() throws Exception {
        Map<String, String> items = new TreeMap<>();
        for (Object error : each(ofClass("Errors", "values"))) {
            items.put(error.toString(), text(error, "%s, %s", "code", "message"));
        }
        return items;
    }

    private static Map<String, String> nodeSettings() throws Exception {
        Map<String, String> items = settings(ofClass("KafkaConfig", "configDef"));
        Map<?, ?> modes = (Map<?, ?>) ofClass("DynamicBrokerConfig", "dynamicConfigUpdateModes");
        items.replaceAll((name, text) -> text + ", " + (modes.containsKey(name) ? modes.get(name) : "read-only"));
        return items;
    }

    private static Map<String, String> settings(Object definition) {
        Map<String, String> items = new TreeMap<>();
        for (ConfigDef.ConfigKey key : ((ConfigDef) definition).configKeys().values()) {
            String valid = key.validator == null ? "" : key.validator.toString();
            items.put(key.name, key.type
                + (key.hasDefault() ? " = " + ConfigDef.convertToString(key.defaultValue, key.type) : ", required")
                + (valid.isEmpty() ? "" : ", valid " + valid)
                + (key.internalConfig ? ", internal" : "")
                + (refuses(key, List.of()) ? ", not empty" : "")
                + (refuses(key, List.of("")) ? ", no empty item" : ""));
        }
        return items;
    }

    private static boolean refuses(ConfigDef.ConfigKey key, List<String> list) {
        if (key.type != ConfigDef.Type.LIST || key.validator == null) return false;
        try {
            key.validator.ensureValid(key.name, list);
            return false;
        } catch (Exception error) {
            return true;
        }
    }

    /** Describes each quota by a type of entity that can have it. */
    private static Map<String, String> quotas() throws Exception {
        Map<String, String> items = new TreeMap<>();
        ((ConfigDef) ofClass("QuotaConfig", "userAndClientQuotaConfigs")).names().forEach(key -> items.put(key, "user"));
        ((ConfigDef) ofClass("QuotaConfig", "ipConfigs")).names().forEach(key -> items.put(key, "ip"));
        return items;
    }

    private static Collection<?> each(Object items) {
        return items instanceof Object[] array ? List.of(array) : (Collection<?>) items;
    }

    private static String text(Object owner, String format, String... members) throws Exception {
        List<Object> values = new ArrayList<>();
        for (String member : members) values.add(get(owner, member));
        return format.formatted(values.toArray());
    }

    /** Returns a static member. Only one class whose name ends like this may have it. */
    private static Object ofClass(String name, String member) throws Exception {
        Map<String, Object> found = new TreeMap<>();
        for (String file : CLASSES) {
            if (!file.endsWith("." + name + ".class")) continue;
            try {
                found.put(file, get(Class.forName(file.substring(0, file.lastIndexOf('.'))), null, member));
            } catch (NoSuchMethodException absent) {
                // Another class may have the same name.
            }
        }
        if (found.size() != 1) {
            throw new ClassNotFoundException("one class must have " + name + "." + member + ", not " + found.keySet());
        }
        return found.values().iterator().next();
    }

    private static Object get(Object owner, String member) throws Exception {
        return get(owner.getClass(), owner, member);
    }

    /** Returns a field, or else the result of a method. */
    private static Object get(Class<?> type, Object owner, String member) throws Exception {
        try {
            Field field = type.getDeclaredField(member);
            field.setAccessible(true);
            return field.get(owner);
        } catch (NoSuchFieldException absent) {
            return type.getMethod(member).invoke(owner);
        }
    }
}
