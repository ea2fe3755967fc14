import io.prometheus.jmx.JmxCollector;
import io.prometheus.metrics.exporter.httpserver.HTTPServer;
import io.prometheus.metrics.model.registry.PrometheusRegistry;
import java.io.File;
import java.net.InetAddress;

/**
 * Runs Apache Kafka with several JMX exporters; as a Java agent, only one can be loaded. The arguments are pairs of a
 * port and a file of rules, followed by the properties file.
 */
public class Exporters {
    public static void main(String[] args) throws Exception {
        for (int i = 0; i + 1 < args.length; i += 2) {
            var registry = new PrometheusRegistry();
            new JmxCollector(new File(args[i + 1])).register(registry);
            HTTPServer.builder()
                    .inetAddress(InetAddress.getLoopbackAddress())
                    .port(Integer.parseInt(args[i]))
                    .registry(registry)
                    .buildAndStart();
        }
        kafka.Kafka.main(new String[] {args[args.length - 1]});
    }
}
