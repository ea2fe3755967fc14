package kafkatests;

import java.io.IOException;
import java.net.Socket;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.Properties;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import kafka.server.KafkaConfig;
import kafka.server.SharedServer;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.image.MetadataImage;
import org.apache.kafka.metadata.properties.PropertiesUtils;

/** The Ottla process that replaces a BrokerServer, a ControllerServer, or both. */
final class Node {
    /** Null if the tests run against Apache Kafka. */
    static final String BINARY = System.getProperty("ottla");
    private static final int SHUTDOWN_SECONDS = 30;

    final int id;
    final SharedServer shared;
    final KafkaConfig config;
    final MetadataLog metadata;
    private final Path propertiesFile;
    private final Path logFile;
    private volatile Process process;
    private volatile boolean runsBroker;
    private volatile Relay relay;

    Node(SharedServer shared) {
        this.shared = shared;
        config = shared.brokerConfig();
        id = config.nodeId();
        metadata = new MetadataLog(config.metadataLogDir());
        String name = "node-" + id + "-" + UUID.randomUUID();
        propertiesFile = Path.of(name + ".properties");
        logFile = Path.of(name + ".log");
    }

    int port(String listener) {
        return Cluster.port(id, listener);
    }

    String controllerListener() {
        return config.controllerListenerNames().get(0);
    }

    boolean hasRole(String role) {
        return config.getList("process.roles").contains(role);
    }

    boolean isAlive() {
        return process != null && process.isAlive();
    }

    boolean servesClients() {
        return isAlive() && runsBroker;
    }

    synchronized void start() throws Exception {
        if (process == null) {
            writeDirectoryIds();
        }
        if (!isAlive() || runsBroker != hasRole("broker")) {
            restart(hasRole("broker"));
        }
    }

    /** The test kit gives a server other directory ids in memory than those that it has formatted. */
    private void writeDirectoryIds() throws IOException {
        for (var dir : shared.metaPropsEnsemble().logDirProps().entrySet()) {
            String file = dir.getKey() + "/meta.properties";
            PropertiesUtils.writePropertiesFile(dir.getValue().toProperties(), file, false);
        }
    }

    /** Tests stop the broker of a combined node alone. The process then restarts as a controller. */
    synchronized void stopBroker() throws Exception {
        if (!hasRole("controller")) {
            stop();
        } else if (servesClients()) {
            restart(false);
        }
    }

    private void restart(boolean withBroker) throws Exception {
        stop();
        runsBroker = withBroker;
        Properties properties = NodeProperties.of(this, withBroker);
        if (properties.getProperty("listeners").contains(":" + port(Relay.TARGET))) {
            relay = new Relay(port(Relay.LISTENER), port(Relay.TARGET));
        }
        try (var out = Files.newBufferedWriter(propertiesFile)) {
            properties.store(out, null);
        }
        var builder = new ProcessBuilder(BINARY, "server", "--config", propertiesFile.toString())
            .redirectErrorStream(true)
            .redirectOutput(ProcessBuilder.Redirect.appendTo(logFile.toFile()));
        // A node reads properties from its environment too.
        builder.environment().clear();
        builder.environment().put("KAFKA_OPTS", loginOptions());
        builder.environment().put("KRB5RCACHEDIR", System.getProperty("java.io.tmpdir"));
        process = builder.start();
        Cluster.await("the start of node " + id, () -> !isAlive() || hasStarted());
        if (!isAlive()) {
            List<String> log = Files.readAllLines(logFile);
            throw new IllegalStateException("no start: " + (log.isEmpty() ? "" : log.get(log.size() - 1)));
        }
    }

    private static String loginOptions() {
        return Stream.of("java.security.auth.login.config", "java.security.krb5.conf")
            .filter(name -> System.getProperty(name) != null)
            .map(name -> "-D" + name + "=" + System.getProperty(name))
            .collect(Collectors.joining(" "));
    }

    /** A controller is not ready without a quorum, and a test may start the other voters later. */
    private boolean hasStarted() {
        if (runsBroker) {
            return get("/readyz").isPresent();
        }
        try (var socket = new Socket("localhost", port(controllerListener()))) {
            return true;
        } catch (IOException notYet) {
            return false;
        }
    }

    void stop() throws InterruptedException {
        if (isAlive()) {
            process.destroy();
            process.waitFor(SHUTDOWN_SECONDS, TimeUnit.SECONDS);
        }
        kill();
    }

    void kill() {
        Utils.closeQuietly(relay, "relay");
        if (isAlive()) {
            process.destroyForcibly().onExit().join();
        }
    }

    /** The metadata that the node has applied. */
    MetadataImage image() throws IOException {
        metadata.catchUp(() -> metric("kafka_server_brokermetadatametrics_last_applied_record_offset"));
        return metadata.image();
    }

    /** -1 if the node does not report the metric. */
    long metric(String name) {
        return get("/metrics").orElse("").lines()
            .filter(line -> line.startsWith(name + " "))
            .mapToLong(line -> Long.parseLong(line.substring(name.length() + 1)))
            .findFirst()
            .orElse(-1);
    }

    private Optional<String> get(String path) {
        try (var body = URI.create("http://127.0.0.1:" + port("http") + path).toURL().openStream()) {
            return Optional.of(new String(body.readAllBytes()));
        } catch (IOException unavailable) {
            return Optional.empty();
        }
    }

    /** Returns the properties and the log, and deletes their files. */
    String takeFiles() {
        var text = new StringBuilder();
        for (Path file : List.of(propertiesFile, logFile)) {
            text.append("\n== ").append(file).append("\n");
            try {
                text.append(new String(Files.readAllBytes(file)));
                Files.delete(file);
            } catch (IOException e) {
                text.append(e);
            }
        }
        return text.toString();
    }
}
