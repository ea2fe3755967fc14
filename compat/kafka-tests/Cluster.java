package kafkatests;

import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;
import kafka.server.SharedServer;

/** The Ottla nodes of the running case, and their ports. */
final class Cluster {
    private static final Duration WAIT_MAX = Duration.ofSeconds(90);
    /** Below the range of ephemeral ports. Clients that a failed case leaves behind do not reach later clusters. */
    private static final int FIRST_PORT = 10_000;
    private static final int PORT_COUNT = 20_000;

    private static final Map<SharedServer, Node> NODES = new ConcurrentHashMap<>();
    private static final Map<String, Integer> PORTS = new HashMap<>();
    private static int portsUsed;

    /** The node behind a BrokerServer or a ControllerServer. */
    static Node nodeOf(Object server) throws Exception {
        return NODES.computeIfAbsent(Patches.field(server, "sharedServer"), Node::new);
    }

    static synchronized int port(int nodeId, String listener) {
        return PORTS.computeIfAbsent(nodeId + listener, key -> FIRST_PORT + portsUsed++ % PORT_COUNT);
    }

    static List<Node> running() {
        return NODES.values().stream().filter(Node::isAlive).toList();
    }

    /** Waits until all running nodes have applied the metadata that any of them has applied now. */
    static void awaitSameMetadata() throws Exception {
        long newest = newestMetadata().image().offset();
        for (Node node : running()) {
            await("metadata on node " + node.id, () -> !node.isAlive() || node.image().offset() >= newest);
        }
    }

    static MetadataLog newestMetadata() throws Exception {
        MetadataLog newest = null;
        for (Node node : running()) {
            long offset = node.image().offset();
            if (newest == null || offset > newest.image().offset()) {
                newest = node.metadata;
            }
        }
        return newest;
    }

    static void await(String what, Callable<Boolean> condition) throws Exception {
        Instant deadline = Instant.now().plus(WAIT_MAX);
        for (long pauseMs = 20; !condition.call(); pauseMs = Math.min(pauseMs * 3 / 2, 300)) {
            if (Instant.now().isAfter(deadline)) {
                throw new IllegalStateException("timed out waiting for " + what);
            }
            Thread.sleep(pauseMs);
        }
    }

    static void kill() {
        NODES.values().forEach(Node::kill);
    }

    /** Kills and forgets the nodes. Returns their properties and logs. */
    static synchronized String close() {
        kill();
        String logs = NODES.values().stream().map(Node::takeFiles).collect(Collectors.joining());
        NODES.clear();
        PORTS.clear();
        return logs;
    }
}
