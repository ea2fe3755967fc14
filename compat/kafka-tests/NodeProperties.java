package kafkatests;

import java.util.List;
import java.util.Properties;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.server.ServerSocketFactory;

/** Turns the configuration that a test gives to a server in its JVM into the properties of a process. */
final class NodeProperties {
    private static final String BUILDER = "principal.builder.class";
    private static final String AUTHORIZER = "authorizer.class.name";
    private static final String SERVER_RULES = "RULE:^O=A server,.*$/server/,RULE:^.*,CN=super-user$/server/,";

    private final Properties properties = new Properties();
    private final Node node;

    private NodeProperties(Node node) {
        this.node = node;
    }

    static Properties of(Node node, boolean withBroker) throws Exception {
        var builder = new NodeProperties(node);
        builder.copyOriginals();
        if (!withBroker && node.hasRole("broker")) {
            builder.removeBroker();
        }
        builder.assignPorts();
        builder.replacePlugins();
        return builder.properties;
    }

    private void copyOriginals() {
        node.config.originals().forEach((name, value) -> {
            if (value != null && !name.startsWith("unstable.")) {
                properties.put(name, text(value));
            }
        });
        properties.putIfAbsent("log.dirs", properties.getProperty("log.dir", node.config.metadataLogDir()));
        properties.put("ottla.http.listener", "127.0.0.1:" + node.port("http"));
        properties.put("ottla.console.access", "none");
        // The tests of group requests open a connection for each request.
        properties.put("ottla.group.reconnect.ms", "-1");
        // Kafka ignores ssl.client.auth without a listener prefix on SASL_SSL listeners, and Ottla obeys it.
        if (properties.containsKey("ssl.client.auth") && properties.getProperty("listeners").contains("SASL_SSL:")) {
            properties.putIfAbsent("listener.name.sasl_ssl.ssl.client.auth", "none");
        }
    }

    private static String text(Object value) {
        if (value instanceof Password password) {
            return password.value();
        }
        if (value instanceof List<?> list) {
            return list.stream().map(NodeProperties::text).collect(Collectors.joining(","));
        }
        return value instanceof Class<?> type ? type.getName() : value.toString();
    }

    private void removeBroker() {
        properties.put("process.roles", "controller");
        properties.put("listeners", node.controllerListener() + "://localhost:0");
        properties.remove("advertised.listeners");
    }

    private void assignPorts() throws Exception {
        for (String name : List.of("listeners", "advertised.listeners")) {
            properties.computeIfPresent(name, (key, listeners) -> Stream.of(listeners.toString().split(","))
                .map(listener -> listener.split(":")[0].trim())
                .map(listener -> listener + "://localhost:" + node.port(listener))
                .collect(Collectors.joining(",")));
        }
        // QuorumTestHarness passes the address of its only controller beside the configuration.
        if (node.shared.socketFactory() == ServerSocketFactory.INSTANCE) {
            node.shared.controllerQuorumVotersFuture().get().forEach(
                (id, address) -> properties.put("controller.quorum.voters", id + "@localhost:" + address.getPort()));
        }
    }

    /** Ottla loads no Java classes. Some plugins of the tests have an equivalent in properties. */
    private void replacePlugins() {
        // Without a persister Kafka needs no topic for the state of share groups.
        if (properties.remove("group.share.persister.class.name", "")) {
            for (String name : List.of("replication.factor", "min.isr", "num.partitions")) {
                properties.putIfAbsent("share.coordinator.state.topic." + name, "1");
            }
        }
        // Kafka's LocalTieredStorage defaults to a temporary directory, and Ottla requires one.
        if (properties.containsKey("remote.log.storage.manager.class.name")) {
            properties.putIfAbsent("rsm.config.dir", "remote-" + node.shared.clusterId());
        }
        properties.replace(AUTHORIZER, "kafka.api.SslAdminIntegrationTest$TestableStandardAuthorizer",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
        if (properties.remove(BUILDER, "kafka.api.SslAdminIntegrationTest$TestPrincipalBuilder")) {
            String rules = SERVER_RULES + "RULE:^.*,CN=client$/client/,RULE:^.*$/ANONYMOUS/";
            properties.put("ssl.principal.mapping.rules", rules);
        }
        if (properties.remove(BUILDER, "kafka.api.SslEndToEndAuthorizationTest$TestPrincipalBuilder")) {
            properties.put("ssl.principal.mapping.rules", SERVER_RULES + "DEFAULT");
        }
        if (properties.remove(BUILDER, "kafka.api.AbstractAuthorizerIntegrationTest$PrincipalBuilder")) {
            nameUsersByListener();
        }
        // Together with its authorizer, this builder allows everything.
        if (properties.getProperty(BUILDER, "").endsWith("ReturningAuthorized")) {
            properties.keySet().removeAll(List.of(BUILDER, AUTHORIZER));
        }
    }

    /** Connections to the client listener belong to the user "client", and all others to a super user. */
    private void nameUsersByListener() {
        properties.put("super.users", "User:ANONYMOUS");
        if (node.hasRole("broker")) {
            properties.putIfAbsent("advertised.listeners", properties.get("listeners"));
            edit("listeners", ":" + node.port(Relay.LISTENER), ":" + node.port(Relay.TARGET));
            edit("listener.security.protocol.map", "CLIENT:PLAINTEXT", "CLIENT:SASL_PLAINTEXT");
            properties.put("listener.name.client.sasl.enabled.mechanisms", "PLAIN");
            properties.put("listener.name.client.plain.sasl.jaas.config",
                "org.apache.kafka.common.security.plain.PlainLoginModule required user_client=\"secret\";");
        }
    }

    private void edit(String name, String from, String to) {
        properties.put(name, properties.getProperty(name).replace(from, to));
    }
}
