package kafkatests;

import static kafkatests.Harness.KIT;
import static kafkatests.Patches.before;
import static kafkatests.Patches.replace;
import static kafkatests.Patches.skip;

import java.util.List;
import kafka.server.BrokerServer;

/**
 * Makes Kafka's BrokerServer and ControllerServer start and stop Ottla processes. The harnesses still build the
 * configurations and format the directories.
 */
final class Servers {
    private static final String BROKER = "kafka.server.BrokerServer";
    private static final String CONTROLLER = "kafka.server.ControllerServer";
    private static final String SERVER_HARNESS = "kafka.integration.KafkaServerTestHarness";

    static void register() {
        for (String server : List.of(BROKER, CONTROLLER)) {
            replace(server, "startup shutdown", Servers::startOrStop);
            skip(server, "awaitShutdown");
            replace(server, "socketServer authorizerPlugin metadataCache", Servers::inspect);
        }
        replace(BROKER, "boundPort brokerState isShutdown groupCoordinator replicaManager", Servers::inspect);
        replace(BROKER, "logManager dataPlaneRequestProcessor lifecycleManager tokenCache", Servers::inspect);
        replace(CONTROLLER, "controller socketServerFirstBoundPortFuture", Servers::inspect);
        replace(KIT + "PreboundSocketFactoryManager", "getOrCreatePortForListener",
            call -> Cluster.port((int) call.args()[0], (String) call.args()[1]));

        // A graceful shutdown after the test would only cost time.
        before(KIT + "KafkaClusterTestKit", "close", Cluster::kill);
        before(SERVER_HARNESS, "tearDown", Cluster::kill);

        Patches.Body awaitMetadata = call -> {
            Cluster.awaitSameMetadata();
            return null;
        };
        replace(KIT + "ClusterInstance", "ensureConsistentMetadata", awaitMetadata);
        replace("kafka.utils.TestUtils$", "ensureConsistentKRaftMetadata", awaitMetadata);
        replace(SERVER_HARNESS, "waitForUserScramCredentialToAppearOnAllBrokers", awaitMetadata);

        // These two read the metrics registry of the JVM.
        replace("org.apache.kafka.server.UncleanLeaderElectionTest", "getLeaderElectionCount",
            call -> Cluster.newestMetadata().uncleanElections());
        skip("kafka.api.EndToEndAuthorizationTest", "confirmReauthenticationMetrics");
    }

    private static Object startOrStop(Patches.Call call) throws Exception {
        Node node = Cluster.nodeOf(call.self());
        if (call.method().equals("startup")) {
            node.start();
        } else if (call.self() instanceof BrokerServer) {
            node.stopBroker();
        } else {
            node.stop();
        }
        return null;
    }

    private static Object inspect(Patches.Call call) throws Exception {
        return new Internals(Cluster.nodeOf(call.self())).answer(call.method(), call.args());
    }
}
