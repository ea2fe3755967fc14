//! Properties of one HTTP server of the node. The name of its listener comes before them:
//! `ottla.sql.listener.ssl.keystore.location`.

use crate::config::row::rows;

rows! {
    "memory.max.bytes": Long = none where AtLeast(16_777_216), Medium, ReadOnly,
        yes("server::config_effects::http::memory_of_one_server"),
        "Maximum memory that the server uses for clients (requests, results, rows and schemas), in bytes. Requests that exceed the limit are rejected. If it is not set, 256 MiB, or less on a node with little memory.";
    "ssl.keystore.location": String = none where Any, High, ReadOnly,
        yes("server::config_effects::http::https_and_users"),
        "Path to the keystore. Changes to the file apply to new connections.";
    "ssl.keystore.password": Password = none where Any, High, ReadOnly,
        yes("server::config_effects::http::https_of_one_server"),
        "Password for the keystore.";
    "ssl.keystore.key": Password = none where Any, Medium, ReadOnly,
        yes("server::config_effects::http::https_of_one_server"),
        "Private key, in PEM format.";
    "ssl.keystore.certificate.chain": Password = none where Any, Medium, ReadOnly,
        yes("server::config_effects::http::https_of_one_server"),
        "Certificates, in PEM format.";
    "ssl.key.password": Password = none where Any, High, ReadOnly,
        yes("server::config_effects::http::https_of_one_server"),
        "Password for the private key.";
    "ssl.truststore.location": String = none where Any, Medium, ReadOnly,
        yes("server::config_effects::http::https_of_one_server"),
        "Path to the truststore for client certificates.";
    "ssl.truststore.password": Password = none where Any, Medium, ReadOnly,
        yes("server::config_effects::http::https_of_one_server"),
        "Password for the truststore.";
    "ssl.truststore.certificates": Password = none where Any, Medium, ReadOnly,
        yes("server::config_effects::http::https_of_one_server"),
        "Trusted certificates, in PEM format.";
    "ssl.client.auth": String = "none" where ExactlyOneOf(&["required", "requested", "none"]), Medium, ReadOnly,
        yes("server::config_effects::http::https_of_one_server"),
        "Whether client certificates are required, requested or not used. Not inherited from the Kafka listeners.";
    "ssl.client.authentication": String = "NONE" where OneOf(&["REQUIRED", "REQUESTED", "NONE"]), Medium, ReadOnly,
        yes("server::config_effects::http::https_of_one_server"),
        "Confluent's name for `ssl.client.auth`. Takes precedence if both are set.";
    "ssl.principal.mapping.rules": String = "DEFAULT" where Any, Low, ReadOnly,
        yes("server::config_effects::http_principals::clients_with_certificates"),
        "Rules that map a client certificate to a username.";
    "ssl.endpoint.identification.algorithm": String = "https" where Any, Low, ReadOnly,
        yes("server::config_effects::http::names_in_certificates"),
        "`https` enables host name verification for requests between servers. An empty value disables it.";
    "ssl.enabled.protocols": List = none where Any, Low, ReadOnly,
        yes("server::config_effects::http::https_of_one_server"),
        "Enabled TLS versions.";
    "ssl.cipher.suites": List = none where Any, Low, ReadOnly,
        yes("server::config_effects::http::https_of_one_server"),
        "Enabled cipher suites.";
    "authentication.method": String = "NONE" where OneOf(&["NONE", "BASIC", "BEARER", "BASIC,BEARER", "BEARER,BASIC"]), High, ReadOnly,
        yes("server::config_effects::http::https_and_users"),
        "`BEARER` accepts the tokens that the node's OAUTHBEARER listeners accept, and `BASIC` accepts passwords. Users with a password come from the file specified in `java.security.auth.login.config` if it is set, and otherwise from the cluster's SCRAM or PLAIN credentials.";
    "authentication.realm": String = none where Any, High, ReadOnly,
        yes("server::config_effects::http::https_and_users"),
        "Section of the login configuration that specifies the user file.";
    "authentication.roles": List = "*" where Any, Medium, ReadOnly,
        yes("server::config_effects::http::https_and_users"),
        "A user must have one of these roles, or a token with one of these groups; `*` allows all users.";
    "authentication.skip.paths": List = none where Any, Medium, ReadOnly,
        yes("server::config_effects::http::https_and_users"),
        "Paths that do not require authentication, such as `/metrics`. That is the default if you set `ottla.http.listener` without authentication.";
    "java.security.auth.login.config": String = none where Any, High, ReadOnly,
        yes("server::config_effects::http::https_and_users"),
        "Path to the login configuration.";
}
