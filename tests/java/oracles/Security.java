import java.io.BufferedReader;
import java.io.FileInputStream;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;

import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLEngineResult.HandshakeStatus;
import javax.net.ssl.SSLPeerUnverifiedException;
import javax.security.auth.callback.Callback;
import javax.security.auth.login.AppConfigurationEntry;

import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.security.auth.AuthenticateCallbackHandler;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallback;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler;
import org.apache.kafka.common.security.oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler;
import org.apache.kafka.common.security.ssl.DefaultSslEngineFactory;
import org.apache.kafka.common.security.ssl.SslPrincipalMapper;

/**
 * Judges clients with Kafka's own code. Each line of standard input is a command, with tabs between its words. The answer is
 * one line: "User:" and the name of the client, or "refused: " and the reason.
 *
 *   tls CLIENT SERVER HOST   a handshake between two nodes with the settings in these files
 *   token FILE TOKEN         a token of OAUTHBEARER. It must be signed if the file names the keys
 *   rules RULES NAME         what ssl.principal.mapping.rules makes of a name
 *   release                  the release of Java, in place of a name
 */
public class Security {
    public static void main(String[] arguments) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String answer;
            try {
                answer = "User:" + name(line.split("\t", -1));
            } catch (Throwable error) {
                answer = "refused: " + error + (error.getCause() == null ? "" : ", " + error.getCause());
            }
            System.out.println(answer.replace("\n", "\\n"));
            System.out.flush();
        }
    }

    private static String name(String[] words) throws Exception {
        switch (words[0]) {
            case "tls":
                return handshake(settings(words[1]), settings(words[2]), words[3]);
            case "token":
                return token(settings(words[1]), words[2]);
            case "release":
                return String.valueOf(Runtime.version().feature());
            default:
                return SslPrincipalMapper.fromRules(words[1]).getName(words[2]);
        }
    }

    private static Map<String, Object> settings(String file) throws Exception {
        Properties properties = new Properties();
        try (FileInputStream stream = new FileInputStream(file)) {
            properties.load(stream);
        }
        ConfigDef keys = new ConfigDef().withClientSslSupport().withClientSaslSupport();
        Map<String, Object> settings = new HashMap<>(keys.parse(properties));
        settings.put("ssl.client.auth", properties.getProperty("ssl.client.auth"));
        for (String what : List.of("audience", "issuer")) {
            String key = "sasl.oauthbearer.allow.unverified." + what;
            settings.put(key, Boolean.parseBoolean(properties.getProperty(key)));
        }
        return settings;
    }

    private static String handshake(Map<String, Object> ofClient, Map<String, Object> ofServer, String host) throws Exception {
        String identification = (String) ofClient.get("ssl.endpoint.identification.algorithm");
        SSLEngine client = factory(ofClient).createClientSslEngine(host, 9093, identification);
        SSLEngine server = factory(ofServer).createServerSslEngine("127.0.0.1", 1);
        client.beginHandshake();
        server.beginHandshake();
        ByteBuffer toServer = ByteBuffer.allocate(1 << 17), toClient = ByteBuffer.allocate(1 << 17);
        for (int round = 0; round < 100; round++) {
            step(client, toClient, toServer);
            step(server, toServer, toClient);
        }
        if (server.getHandshakeStatus() != HandshakeStatus.NOT_HANDSHAKING || server.isOutboundDone()) {
            throw new IllegalStateException("the handshake has not finished");
        }
        try {
            return server.getSession().getPeerPrincipal().getName();
        } catch (SSLPeerUnverifiedException none) {
            return "ANONYMOUS";
        }
    }

    private static DefaultSslEngineFactory factory(Map<String, Object> settings) {
        DefaultSslEngineFactory factory = new DefaultSslEngineFactory();
        factory.configure(settings);
        return factory;
    }

    private static void step(SSLEngine engine, ByteBuffer received, ByteBuffer sent) throws Exception {
        engine.wrap(ByteBuffer.allocate(0), sent);
        engine.unwrap(received.flip(), ByteBuffer.allocate(1 << 15));
        received.compact();
        for (Runnable task = engine.getDelegatedTask(); task != null; task = engine.getDelegatedTask()) {
            task.run();
        }
    }

    private static String token(Map<String, Object> settings, String token) throws Exception {
        String url = (String) settings.get("sasl.oauthbearer.jwks.endpoint.url");
        System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", String.valueOf(url));
        AuthenticateCallbackHandler handler =
            url == null ? new OAuthBearerUnsecuredValidatorCallbackHandler() : new OAuthBearerValidatorCallbackHandler();
        var module = new AppConfigurationEntry("module", AppConfigurationEntry.LoginModuleControlFlag.REQUIRED, Map.of());
        handler.configure(settings, "OAUTHBEARER", List.of(module));
        OAuthBearerValidatorCallback callback = new OAuthBearerValidatorCallback(token);
        handler.handle(new Callback[] {callback});
        if (callback.token() == null) {
            throw new IllegalArgumentException(callback.errorStatus());
        }
        return callback.token().principalName();
    }
}
