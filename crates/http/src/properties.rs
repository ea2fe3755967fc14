//! The properties of a server, by the names in Kafka Connect and Confluent's servers.

use ottla_config::effect::{NO_GUARD, no_effect, refused};
use ottla_config::{Row, Unserved, rows};

/// The properties that [`HttpConfig`](crate::HttpConfig) reads.
pub(crate) const ROWS: &[Row] = rows! {
    "listeners": List = none, High, "Addresses to listen on, as `http://HOST:PORT` or `https://HOST:PORT`. Defaults to `port` on all interfaces, or on 127.0.0.1 if the brokers are on loopback. Required if the server has credentials for remote brokers, but no `authentication.method`.";
    "port": Int = none where Between(0, 65_535), Low, "Port to listen on if `listeners` is not set.";
    "ssl.keystore.location": String = none, High, "Path to the keystore. Changes to the file apply to new connections.";
    "ssl.keystore.password": Password = none, High, "Password for the keystore.";
    "ssl.keystore.type": String = "JKS", Medium, "Keystore format. Ottla detects it from the file contents.";
    "ssl.keystore.key": Password = none, Medium, "Private key, in PEM format.";
    "ssl.keystore.certificate.chain": Password = none, Medium, "Certificates, in PEM format.";
    "ssl.key.password": Password = none, High, "Password for the private key.";
    "ssl.truststore.location": String = none, Medium, "Path to the truststore for client certificates.";
    "ssl.truststore.password": Password = none, Medium, "Password for the truststore.";
    "ssl.truststore.type": String = "JKS", Medium, "Truststore format. Ottla detects it from the file contents.";
    "ssl.truststore.certificates": Password = none, Medium, "Trusted certificates, in PEM format.";
    "ssl.client.authentication": String = "NONE" where OneOf(&["NONE", "REQUESTED", "REQUIRED"]), Medium, "Whether client certificates are required, requested or not used.";
    "ssl.client.auth": String = "none" where OneOf(&["none", "requested", "required", "false", "true"]), Medium, "Kafka Connect's name for `ssl.client.authentication`, which takes precedence.";
    "ssl.principal.mapping.rules": String = "DEFAULT", Low, "Rules that map a client certificate to a username.";
    "ssl.endpoint.identification.algorithm": String = "https", Low, "`https` enables host name verification for requests between servers. An empty value disables it.";
    "ssl.enabled.protocols": List = "TLSv1.2,TLSv1.3", Low, "Enabled TLS versions.";
    "ssl.cipher.suites": List = "", Low, "Enabled cipher suites; empty for the library's default.";
    "authentication.method": String = "NONE" where OneOf(&["NONE", "BASIC", "BEARER", "BASIC,BEARER", "BEARER,BASIC"]), High, "`BASIC` accepts passwords, and `BEARER` accepts tokens of an identity provider.";
    "authentication.realm": String = none, High, "Section of the login configuration that specifies the user file.";
    "authentication.roles": List = "*", Medium, "A user must have one of these roles, or a token with one of these groups; `*` allows all users.";
    "authentication.skip.paths": List = "", Medium, "Paths that do not require authentication, such as `/metrics`.";
    "java.security.auth.login.config": String = none, High, "Path to the login configuration.";
    "oauthbearer.jwks.endpoint.url": String = none, High, "URL of the keys of the identity provider. Required with `BEARER`.";
    "oauthbearer.expected.issuer": String = none, High, "Issuer of accepted tokens. Required with `BEARER`.";
    "oauthbearer.expected.audience": List = none, High, "A token must have one of these audiences. Required with `BEARER`.";
    "oauthbearer.sub.claim.name": String = "sub", Low, "Name of the claim with the username.";
    "oauthbearer.groups.claim.name": String = "groups", Low, "Name or path of the claim that `authentication.roles` is compared with.";
    "oauthbearer.ssl.truststore.location": String = none, Low, "Path to the truststore for the identity provider. Defaults to the system's certificate authorities.";
    "oauthbearer.ssl.truststore.password": Password = none, Low, "Password for that truststore.";
};

const JAVA_TLS: &str = "it is specific to Java's TLS implementation";
const THREADS: &str = "the server sizes its thread pools and queues automatically";
const LIMITS: &str = "the server limits the total resource usage of its clients";
const METRICS: &str = "there are no Java metrics";
const SAME_PAGES: &str = "cross-origin requests are rejected unless access.control.allow.origin allows them";
const ONE_NAME: &str = "the server accepts requests for any host name";

/// Further properties of Confluent's servers.
pub(crate) const UNSERVED: &[Unserved] = &[
    refused("resource.extension.class", &[], NO_GUARD),
    refused("resource.extension.classes", &[], NO_GUARD),
    refused("rest.servlet.initializor.classes", &[], NO_GUARD),
    refused("websocket.servlet.initializor.classes", &[], NO_GUARD),
    refused("listener.name.", &[], "all listeners share the same properties, without a listener prefix"),
    refused("ssl.spire.enabled", &["false"], "remove it, and specify a keystore in ssl.keystore.location"),
    no_effect("access.control.allow.headers", SAME_PAGES),
    no_effect("access.control.allow.methods", SAME_PAGES),
    no_effect("access.control.expose.headers", SAME_PAGES),
    no_effect("access.control.skip.options", SAME_PAGES),
    no_effect("compression.enable", "responses are not compressed"),
    no_effect("connector.connection.limit", LIMITS),
    no_effect("csrf.prevention.", SAME_PAGES),
    no_effect("debug", "errors always include their cause"),
    no_effect("disable.response.size.metrics.collection", METRICS),
    no_effect("dos.filter.", LIMITS),
    no_effect("expected.sni.headers", ONE_NAME),
    no_effect("hsts.header.enable", "a proxy in front of the server can add the header"),
    no_effect("http2.enabled", "clients choose the version"),
    no_effect("idle.timeout.ms", LIMITS),
    no_effect("jetty.legacy.uri.compliance", "the server does not use Jetty"),
    no_effect("listener.protocol.map", "`listeners` accepts only http:// and https://"),
    no_effect("max.request.header.size", LIMITS),
    no_effect("max.response.header.size", LIMITS),
    no_effect("metric.reporters", METRICS),
    no_effect("metric.reporters.", METRICS),
    no_effect("metrics.", METRICS),
    no_effect("network.forwarded.request.customizer.enable", "requests are not logged"),
    no_effect("network.traffic.rate.limit.", LIMITS),
    no_effect("nosniff.prevention.enable", "responses always include the header"),
    no_effect("percentile.max.latency.ms", METRICS),
    no_effect("prefix.sni.", ONE_NAME),
    no_effect("proxy.protocol.", "the server does not support the PROXY protocol"),
    no_effect("reject.invalid.sni.headers", ONE_NAME),
    no_effect("reject.options.request", SAME_PAGES),
    no_effect("request.logger.name", "requests are not logged"),
    no_effect("request.queue.capacity", THREADS),
    no_effect("request.queue.capacity.", THREADS),
    no_effect("request.timeout.interrupt.enable", THREADS),
    no_effect("response.http.headers.config", "a proxy in front of the server can add headers"),
    no_effect("response.mediatype.", "the API defines the media types"),
    no_effect("return.429.instead.of.500.for.jetty.response.errors", "the server does not use Jetty"),
    no_effect("server.connection.limit", LIMITS),
    no_effect("shutdown.graceful.ms", "requests have half a second to complete"),
    no_effect("sni.", ONE_NAME),
    no_effect("ssl.keymanager.algorithm", JAVA_TLS),
    no_effect("ssl.keystore.reload", "keystore changes always apply to new connections"),
    no_effect("ssl.keystore.watch.location", "keystore changes always apply to new connections"),
    no_effect("ssl.protocol", "ssl.enabled.protocols specifies the versions"),
    no_effect("ssl.provider", JAVA_TLS),
    no_effect("ssl.secure.random.implementation", JAVA_TLS),
    no_effect("ssl.spire.trust.only.enabled", "ssl.truststore.location specifies the trusted certificates"),
    no_effect("ssl.trustmanager.algorithm", JAVA_TLS),
    no_effect("suppress.stack.trace.response", "responses do not include stack traces"),
    no_effect("thread.pool.", THREADS),
    no_effect("websocket.path.prefix", "the API defines the paths"),
];
