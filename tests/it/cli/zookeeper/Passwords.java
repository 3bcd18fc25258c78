import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.security.PasswordEncoder;

/**
 * Prints passwords.txt. Each run draws new salts. Kafka 4 has no such encoder, so a new release changes nothing here.
 *
 *   scripts/fetch-jars.sh kafka-jars 3.9.2
 *   java -cp 'target/kafka/3.9.2/*' tests/it/cli/zookeeper/Passwords.java
 */
public class Passwords {
    public static void main(String[] arguments) throws Exception {
        print("PBKDF2WithHmacSHA512", "AES/CBC/PKCS5Padding", 128);
        print("PBKDF2WithHmacSHA1", "AES/CBC/PKCS5Padding", 256);
        print("PBKDF2WithHmacSHA256", "AES/GCM/NoPadding", 192);
    }

    private static void print(String keyFactory, String cipher, int keyBits) throws Exception {
        var encoder = PasswordEncoder.encrypting(new Password("s\u00e9cret"), keyFactory, cipher, keyBits, 1024);
        System.out.println(encoder.encode(new Password("p\u00e4ss")));
    }
}
