// Evaluates DIR/inputs.json with Apache Kafka's classes, and writes DIR/results.json. Arguments: DIR KEYSTORE.
// Handshakes run in memory. A result is a principal, the options of a login module, or null for a rejection.

import com.fasterxml.jackson.databind.*;
import java.io.ByteArrayInputStream;
import java.net.*;
import java.nio.ByteBuffer;
import java.nio.file.*;
import java.security.*;
import java.security.cert.*;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.*;
import java.util.concurrent.Callable;
import javax.net.ssl.*;
import javax.security.auth.callback.Callback;
import javax.security.auth.login.*;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.network.*;
import org.apache.kafka.common.security.JaasContext;
import org.apache.kafka.common.security.auth.*;
import org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder;
import org.apache.kafka.common.security.kerberos.*;
import org.apache.kafka.common.security.oauthbearer.*;
import org.apache.kafka.common.security.ssl.*;

public class Answers {
    static Path dir;
    static String keystore;

    public static void main(String[] args) throws Exception {
        dir = Path.of(args[0]);
        keystore = args[1];
        var json = new ObjectMapper();
        var results = new ArrayList<List<String>>();
        for (JsonNode input : json.readTree(dir.resolve("inputs.json").toFile())) {
            results.add(switch (input.get("kind").asText()) {
                case "client", "server" ->
                    Arrays.asList(attempt(() -> handshake(input, "TLSv1.3")), attempt(() -> handshake(input, "TLSv1.2")));
                default -> Collections.singletonList(attempt(() -> evaluate(input)));
            });
        }
        json.writeValue(dir.resolve("results.json").toFile(), results);
    }

    static String attempt(Callable<String> evaluation) {
        try {
            return evaluation.call();
        } catch (Exception rejection) {
            return null;
        }
    }

    static String evaluate(JsonNode input) throws Exception {
        String text = input.path("text").asText(), rules = input.get("argument").asText();
        return switch (input.get("kind").asText()) {
            case "token" -> token(input);
            case "rule" -> SslPrincipalMapper.fromRules(rules).getName(sent(input)[0].getSubjectX500Principal().getName());
            case "kerberos" -> KerberosShortNamer.fromUnparsedRules("EXAMPLE.COM", List.of(rules.split(",")))
                .shortName(KerberosName.parse(text));
            case "jaas" -> options(Map.of("plain.sasl.jaas.config", new Password(text)));
            case "jaas-file" -> {
                System.setProperty("java.security.auth.login.config", Files.writeString(dir.resolve("jaas"), text).toString());
                Configuration.setConfiguration(null);
                yield options(Map.of());
            }
            default -> throw new AssertionError(input);
        };
    }

    static String options(Map<String, ?> configs) {
        var module = JaasContext.loadServerContext(new ListenerName("A"), "PLAIN", configs).configurationEntries().get(0);
        var text = new StringBuilder();
        new TreeMap<>(module.getOptions()).forEach((name, value) -> text.append(name + "=" + value + ";"));
        return text.toString();
    }

    static Map<String, Object> withDefaults(Map<String, ?> properties) {
        return new ConfigDef().withClientSslSupport().withClientSaslSupport().parse(properties);
    }

    static String token(JsonNode input) throws Exception {
        String url = "file:" + Files.writeString(Files.createTempFile(dir, "keys", ""), input.get("keys").asText());
        System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", url);
        var configs = withDefaults(Map.of(
            "sasl.oauthbearer.jwks.endpoint.url", url,
            "sasl.oauthbearer.jwt.validator.class", BrokerJwtValidator.class,
            "sasl.oauthbearer.sub.claim.name", input.get("claim").asText(),
            "sasl.oauthbearer.clock.skew.seconds", 3600));
        configs.putAll(input.get("unverified").asBoolean()
            ? Map.of("sasl.oauthbearer.allow.unverified.audience", true, "sasl.oauthbearer.allow.unverified.issuer", true)
            : Map.of("sasl.oauthbearer.expected.audience", List.of("kafka"), "sasl.oauthbearer.expected.issuer", "issuer"));
        var module = new AppConfigurationEntry("M", AppConfigurationEntry.LoginModuleControlFlag.REQUIRED, Map.of());
        var handler = new OAuthBearerValidatorCallbackHandler();
        handler.configure(configs, "OAUTHBEARER", List.of(module));
        var callback = new OAuthBearerValidatorCallback(input.get("token").asText());
        handler.handle(new Callback[] {callback});
        return callback.token() == null ? null : callback.token().principalName();
    }

    static X509Certificate[] sent(JsonNode input) throws Exception {
        var pem = new ByteArrayInputStream(input.get("sent").asText().getBytes());
        return CertificateFactory.getInstance("X.509").generateCertificates(pem).toArray(X509Certificate[]::new);
    }

    static String handshake(JsonNode input, String version) throws Exception {
        boolean isClient = input.get("kind").asText().equals("client");
        String host = input.get("argument").asText();
        var factory = new SslFactory(isClient ? ConnectionMode.SERVER : ConnectionMode.CLIENT, "required", false);
        factory.configure(withDefaults(Map.of(
            "ssl.keystore.location", keystore,
            "ssl.keystore.password", "store-secret",
            "ssl.key.password", "key-secret",
            "ssl.truststore.type", "PEM",
            "ssl.truststore.certificates", input.get("trusted").asText(),
            "ssl.enabled.protocols", version)));
        SSLEngine kafka = factory.createSslEngine(host.isEmpty() ? "a.team.example" : host, 9092);
        var context = SSLContext.getInstance("TLS");
        Peer[] managers = {new Peer(input)};
        context.init(managers, managers, null);
        SSLEngine peer = context.createSSLEngine();
        peer.setUseClientMode(isClient);
        ByteBuffer toKafka = ByteBuffer.allocate(1 << 16), toPeer = ByteBuffer.allocate(1 << 16);
        kafka.beginHandshake();
        peer.beginHandshake();
        for (int round = 0; kafka.getHandshakeStatus() != SSLEngineResult.HandshakeStatus.NOT_HANDSHAKING; round++) {
            if (round > 200) throw new AssertionError("the handshake does not end: " + input);
            step(peer, toPeer, toKafka);
            step(kafka, toKafka, toPeer);
        }
        var authenticated = new SslAuthenticationContext(kafka.getSession(), InetAddress.getLoopbackAddress(), "SSL");
        return new DefaultKafkaPrincipalBuilder(null, SslPrincipalMapper.fromRules("DEFAULT")).build(authenticated).getName();
    }

    static void step(SSLEngine engine, ByteBuffer in, ByteBuffer out) throws SSLException {
        switch (engine.getHandshakeStatus()) {
            case NEED_TASK -> engine.getDelegatedTask().run();
            case NEED_WRAP -> engine.wrap(ByteBuffer.allocate(0), out);
            default -> {
                engine.unwrap(in.flip(), ByteBuffer.allocate(1 << 15));
                in.compact();
            }
        }
    }

    /** Presents the chain of a case whatever Kafka requests, and trusts every certificate. */
    static class Peer extends X509ExtendedKeyManager implements X509TrustManager {
        final X509Certificate[] chain;
        final PrivateKey key;

        Peer(JsonNode input) throws Exception {
            chain = sent(input);
            byte[] der = Base64.getMimeDecoder().decode(input.get("key").asText().replaceAll("-----.*-----", ""));
            key = KeyFactory.getInstance(chain[0].getPublicKey().getAlgorithm()).generatePrivate(new PKCS8EncodedKeySpec(der));
        }

        String alias(String... types) { return List.of(types).contains(key.getAlgorithm()) ? "peer" : null; }
        public String chooseEngineClientAlias(String[] types, Principal[] issuers, SSLEngine engine) { return alias(types); }
        public String chooseEngineServerAlias(String type, Principal[] issuers, SSLEngine engine) { return alias(type); }
        public String chooseClientAlias(String[] types, Principal[] issuers, Socket socket) { return null; }
        public String chooseServerAlias(String type, Principal[] issuers, Socket socket) { return null; }
        public String[] getClientAliases(String type, Principal[] issuers) { return null; }
        public String[] getServerAliases(String type, Principal[] issuers) { return null; }
        public X509Certificate[] getCertificateChain(String alias) { return chain; }
        public PrivateKey getPrivateKey(String alias) { return key; }
        public void checkClientTrusted(X509Certificate[] chain, String type) {}
        public void checkServerTrusted(X509Certificate[] chain, String type) {}
        public X509Certificate[] getAcceptedIssuers() { return new X509Certificate[0]; }
    }
}
