package kafkatests;

import static kafkatests.Patches.field;
import static kafkatests.Patches.replace;
import static kafkatests.Patches.skip;

import java.io.ObjectInputStream;
import java.io.ObjectOutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import kafka.api.SaslSetup;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.server.common.MetadataVersion;

/** Changes to Kafka's test harnesses that apply to both Ottla and Apache Kafka. */
final class Harness {
    static final String KIT = "org.apache.kafka.common.test.";

    private static final Path KEYS = Path.of(System.getProperty("failures")).resolveSibling("keys");
    private static final int KEY_COUNT = 10;
    private static int keysUsed;

    static void register() {
        useReleasedVersions();
        // A case is known by its number, and the order of Kafka's set differs between JVMs.
        replace(KIT + "api.ClusterConfig", "clusterTypes",
            call -> new TreeSet<>(Patches.<Set<?>>field(call.self(), "types")));
        // A failed case can leave threads behind, which must not fail later cases.
        skip(KIT + "junit.ClusterTestExtensions", "beforeEach afterEach");
        skip("kafka.server.QuorumTestHarness$", "verifyNoUnexpectedThreads");
        // The kit creates certificates for each cluster, and none of the listed classes uses them.
        replace(KIT + "SslManager", "createSslConfig", call -> Map.of());
        replace("org.apache.kafka.test.TestSslUtils", "generateKeyPair", call -> nextKey((String) call.args()[0]));
        replace("kafka.api.SaslSetup", "initializeKerberos", call -> {
            var keytabs = ((SaslSetup) call.self()).maybeCreateEmptyKeytabFiles();
            Kdc.writeKeytabs(keytabs._1().toPath(), keytabs._2().toPath());
            return null;
        });
    }

    /** The harnesses enable versions of APIs and features that are still in development. */
    private static void useReleasedVersions() {
        replace("org.apache.kafka.server.common.MetadataVersion", "latestTesting",
            call -> MetadataVersion.LATEST_PRODUCTION);
        replace(KIT + "api.ClusterConfig", "metadataVersion", call -> {
            MetadataVersion wanted = field(call.self(), "metadataVersion");
            return wanted.isProduction() ? wanted : MetadataVersion.LATEST_PRODUCTION;
        });
        replace("kafka.server.KafkaConfig", "unstableApiVersionsEnabled", call -> false);
        replace("org.apache.kafka.server.config.AbstractKafkaConfig", "unstableApiVersionsEnabled", call -> false);
        replace("org.apache.kafka.common.protocol.ApiKeys", "latestVersion",
            call -> ((ApiKeys) call.self()).messageType.highestSupportedVersion(false));
        replace("org.apache.kafka.metadata.storage.Formatter", "setUnstableFeatureVersionsEnabled", Patches.Call::self);
    }

    /** Generating RSA keys would take most of the CPU time, so all cases and JVMs cycle through a stored set. */
    private static synchronized KeyPair nextKey(String algorithm) throws Exception {
        Path file = Files.createDirectories(KEYS).resolve(algorithm + keysUsed++ % KEY_COUNT);
        if (!Files.exists(file)) {
            var generator = KeyPairGenerator.getInstance(algorithm);
            generator.initialize(algorithm.equals("EC") ? 256 : 2048);
            Path unfinished = Files.createTempFile(KEYS, null, null);
            try (var out = new ObjectOutputStream(Files.newOutputStream(unfinished))) {
                out.writeObject(generator.generateKeyPair());
            }
            Files.move(unfinished, file, StandardCopyOption.ATOMIC_MOVE);
        }
        try (var in = new ObjectInputStream(Files.newInputStream(file))) {
            return (KeyPair) in.readObject();
        }
    }
}
