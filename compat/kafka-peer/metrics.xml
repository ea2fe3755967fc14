<!-- Strimzi's Metrics Reporter, and the release of the JMX exporter that has the same Prometheus client. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>ottla.compat</groupId>
  <artifactId>metrics</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>io.strimzi</groupId><artifactId>server-metrics-reporter</artifactId><version>0.4.0</version></dependency>
    <dependency><groupId>io.prometheus.jmx</groupId><artifactId>collector</artifactId><version>1.2.0</version></dependency>
  </dependencies>
</project>
