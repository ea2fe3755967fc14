//! TLS, SASL, authorization and delegation tokens.

use crate::config::refusals::{OAUTH, PLUGIN};
use crate::config::row::rows;

rows! {
    "authorizer.class.name": String = "" where Any, Low, ReadOnly,
        yes("server::config_effects::authorization::acls_decide_what_clients_may_do"),
        "Authorizer class. `org.apache.kafka.metadata.authorizer.StandardAuthorizer` is built in; an empty value disables authorization.";
    "principal.builder.class": Class = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder" where Any, Medium, PerBroker,
        Refuse(PLUGIN),
        "Class that builds the principal of a connection.";
    "security.providers": String = none where Any, Low, ReadOnly,
        Refuse(PLUGIN),
        "Java security providers.";
    "delegation.token.secret.key": Password = none where Any, Medium, ReadOnly,
        yes("server::config_effects::delegation_tokens::clients_authenticate_with_a_token"),
        "Secret key for delegation tokens. If not set, delegation tokens are disabled.";
    "delegation.token.max.lifetime.ms": Long = "604800000" where AtLeast(1), Medium, ReadOnly,
        yes("server::config_effects::delegation_tokens::lifetimes_are_limited"),
        "Maximum lifetime of a delegation token, renewals included.";
    "delegation.token.expiry.time.ms": Long = "86400000" where AtLeast(1), Medium, ReadOnly,
        yes("server::config_effects::delegation_tokens::lifetimes_are_limited"),
        "Lifetime of a delegation token without renewal.";
    "delegation.token.expiry.check.interval.ms": Long = "3600000" where AtLeast(1), Low, ReadOnly,
        yes("server::config_effects::delegation_tokens::expired_tokens_are_removed"),
        "Interval between checks for expired delegation tokens.";
    "ottla.ignore.dynamic.config.listeners": List = "" where Any, Low, ReadOnly,
        yes("server::config_effects::stored_security::a_listener_can_ignore_its_dynamic_properties"),
        "Listeners that use only the TLS and SASL properties of the file, so that you can correct the dynamic ones.";
    "ssl.allow.dn.changes": Boolean = "false" where Any, Low, ReadOnly,
        yes("server::config_effects::a_renewed_certificate_is_served_at_once"),
        "Whether a new certificate can have a different distinguished name.";
    "ssl.allow.san.changes": Boolean = "false" where Any, Low, ReadOnly,
        yes("server::config_effects::a_renewed_certificate_is_served_at_once"),
        "Whether a new certificate can have different subject alternative names.";
    "ssl.cipher.suites": List = "" where Any, Medium, PerBroker,
        yes("server::config_effects::only_enabled_protocols_and_cipher_suites_are_served"),
        "Enabled cipher suites; empty for the library's default.";
    "ssl.client.auth": String = "none" where ExactlyOneOf(&["required", "requested", "none"]), Medium, PerBroker,
        yes("server::config_effects::client_certificates_are_asked_for_and_mapped"),
        "Whether client certificates are required, requested or not used.";
    "ssl.enabled.protocols": List = "TLSv1.2,TLSv1.3" where Any, Medium, PerBroker,
        yes("server::config_effects::only_enabled_protocols_and_cipher_suites_are_served"),
        "Enabled TLS versions.";
    "ssl.endpoint.identification.algorithm": String = "https" where Any, Low, PerBroker,
        yes("server::config_effects::brokers_check_the_host_names_of_others"),
        "Host name verification of server certificates; empty disables it.";
    "ssl.engine.factory.class": Class = none where Any, Low, PerBroker,
        Refuse(PLUGIN),
        "Class that creates TLS engines.";
    "ssl.key.password": Password = none where Any, Medium, PerBroker,
        yes("server::config_effects::stores_of_every_format_are_served"),
        "Password for the private key.";
    "ssl.keymanager.algorithm": String = "SunX509" where Any, Medium, PerBroker,
        Unneeded("it is specific to Java's TLS implementation"),
        "Algorithm of Java's key manager.";
    "ssl.keystore.certificate.chain": Password = none where Any, Medium, PerBroker,
        yes("server::config_effects::stores_of_every_format_are_served"),
        "Certificates, in PEM format.";
    "ssl.keystore.key": Password = none where Any, Medium, PerBroker,
        yes("server::config_effects::stores_of_every_format_are_served"),
        "Private key, in PEM format.";
    "ssl.keystore.location": String = none where Any, Medium, PerBroker,
        yes("server::config_effects::stores_of_every_format_are_served"),
        "Path to the keystore.";
    "ssl.keystore.password": Password = none where Any, Medium, PerBroker,
        yes("server::config_effects::stores_of_every_format_are_served"),
        "Password for the keystore.";
    "ssl.keystore.type": String = "JKS" where Any, Medium, PerBroker,
        yes("server::config_effects::stores_of_every_format_are_served"),
        "Keystore format. Ottla detects it from the file contents.";
    "ssl.principal.mapping.rules": String = "DEFAULT" where Any, Low, ReadOnly,
        yes("server::config_effects::client_certificates_are_asked_for_and_mapped"),
        "Rules that map a distinguished name to a principal.";
    "ssl.protocol": String = "TLSv1.3" where Any, Medium, PerBroker,
        Unneeded("`ssl.enabled.protocols` specifies the versions"),
        "Preferred TLS version.";
    "ssl.provider": String = none where Any, Medium, PerBroker,
        Unneeded("it is specific to Java's TLS implementation"),
        "Java security provider for TLS.";
    "ssl.secure.random.implementation": String = none where Any, Low, PerBroker,
        Unneeded("it is specific to Java's TLS implementation"),
        "Java source of randomness for TLS.";
    "ssl.trustmanager.algorithm": String = "PKIX" where Any, Medium, PerBroker,
        Unneeded("it is specific to Java's TLS implementation"),
        "Algorithm of Java's trust manager.";
    "ssl.truststore.certificates": Password = none where Any, Medium, PerBroker,
        yes("server::config_effects::stores_of_every_format_are_served"),
        "Trusted certificates, in PEM format.";
    "ssl.truststore.location": String = none where Any, Medium, PerBroker,
        yes("server::config_effects::client_certificates_are_asked_for_and_mapped"),
        "Path to the truststore.";
    "ssl.truststore.password": Password = none where Any, Medium, PerBroker,
        yes("server::config_effects::client_certificates_are_asked_for_and_mapped"),
        "Password for the truststore.";
    "ssl.truststore.type": String = "JKS" where Any, Medium, PerBroker,
        yes("server::config_effects::client_certificates_are_asked_for_and_mapped"),
        "Truststore format. Ottla detects it from the file contents.";
    "sasl.enabled.mechanisms": List = "GSSAPI" where Any, Medium, PerBroker,
        yes("server::config_effects::only_enabled_mechanisms_are_served"),
        "Enabled SASL mechanisms.";
    "sasl.mechanism.inter.broker.protocol": String = "GSSAPI" where Any, Medium, PerBroker,
        yes("server::config_effects::brokers_and_controllers_authenticate"),
        "SASL mechanism between brokers.";
    "sasl.mechanism.controller.protocol": String = "GSSAPI" where Any, High, ReadOnly,
        yes("server::config_effects::brokers_and_controllers_authenticate"),
        "SASL mechanism between brokers and controllers.";
    "sasl.jaas.config": Password = none where Any, Medium, PerBroker,
        yes("server::config_effects::users_of_the_login_module_authenticate"),
        "JAAS login modules and their options.";
    "sasl.client.callback.handler.class": Class = none where Any, Medium, ReadOnly,
        Refuse(PLUGIN),
        "Callback handler class of the SASL client.";
    "sasl.server.callback.handler.class": Class = none where ExactlyOneOf(&["org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler"]), Medium, ReadOnly,
        yes("server::config_effects::tokens_of_an_identity_provider_authenticate"),
        "Callback handler class of the SASL server.";
    "sasl.login.callback.handler.class": Class = none where ExactlyOneOf(&["org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler"]), Medium, ReadOnly,
        yes("server::config_effects::nodes_get_tokens_for_each_other"),
        "Callback handler class of the login.";
    "sasl.login.class": Class = none where Any, Medium, ReadOnly,
        Refuse(PLUGIN),
        "Login class.";
    "sasl.login.connect.timeout.ms": Int = none where Any, Low, ReadOnly,
        Warn,
        "Timeout for connecting to the identity provider.";
    "sasl.login.read.timeout.ms": Int = none where Any, Low, ReadOnly,
        Warn,
        "Timeout for reading from the identity provider.";
    "sasl.login.retry.backoff.ms": Long = "100" where Any, Low, ReadOnly,
        Warn,
        "Initial backoff before a failed login is retried.";
    "sasl.login.retry.backoff.max.ms": Long = "10000" where Any, Low, ReadOnly,
        Warn,
        "Maximum backoff before a failed login is retried.";
    "sasl.login.refresh.window.factor": Double = "0.8" where Any, Medium, PerBroker,
        Warn,
        "Fraction of a credential's lifetime after which it is renewed.";
    "sasl.login.refresh.window.jitter": Double = "0.05" where Any, Medium, PerBroker,
        Warn,
        "Random jitter for `sasl.login.refresh.window.factor`.";
    "sasl.login.refresh.min.period.seconds": Short = "60" where Any, Medium, PerBroker,
        Warn,
        "Minimum time between renewals of a credential.";
    "sasl.login.refresh.buffer.seconds": Short = "300" where Any, Medium, PerBroker,
        Warn,
        "How long before expiration a credential is renewed.";
    "sasl.server.max.receive.size": Int = "524288" where Any, Medium, ReadOnly,
        yes("server::config_effects::large_messages_end_an_authentication"),
        "Maximum size of a message during SASL authentication. If it is not set, the limit is 32 KiB, or 66 KiB for a Kerberos ticket.";
    "sasl.kerberos.service.name": String = none where Any, Medium, PerBroker,
        yes("server::config_effects::kerberos::clients_and_nodes_log_in_with_tickets"),
        "First component of the Kerberos principals of all brokers, such as `kafka`.";
    "sasl.kerberos.kinit.cmd": String = "/usr/bin/kinit" where Any, Medium, PerBroker,
        yes("server::config_effects::kerberos::tickets_are_renewed"),
        "Path to `kinit`, which renews cached tickets (`useTicketCache`). Not required with a keytab.";
    "sasl.kerberos.min.time.before.relogin": Long = "60000" where Any, Medium, PerBroker,
        yes("server::config_effects::kerberos::tickets_are_renewed"),
        "Minimum time before Kerberos tickets are renewed, in milliseconds, unless they expire sooner.";
    "sasl.kerberos.principal.to.local.rules": List = "DEFAULT" where Any, Medium, PerBroker,
        yes("server::config_effects::kerberos::clients_and_nodes_log_in_with_tickets"),
        "Rules that map Kerberos principals to short names.";
    "sasl.kerberos.ticket.renew.jitter": Double = "0.05" where Any, Medium, PerBroker,
        yes("server::config_effects::kerberos::tickets_are_renewed"),
        "Random jitter for `sasl.kerberos.ticket.renew.window.factor`.";
    "sasl.kerberos.ticket.renew.window.factor": Double = "0.8" where Any, Medium, PerBroker,
        yes("server::config_effects::kerberos::tickets_are_renewed"),
        "Fraction of a Kerberos ticket's lifetime after which it is renewed; at least 0.5.";
    "sasl.oauthbearer.allow.unverified.audience": Boolean = "false" where Any, Medium, ReadOnly,
        yes("server::config_effects::tokens_of_an_identity_provider_authenticate"),
        "Whether tokens with an unverified audience are accepted.";
    "sasl.oauthbearer.allow.unverified.issuer": Boolean = "false" where Any, Medium, ReadOnly,
        yes("server::config_effects::tokens_of_an_identity_provider_authenticate"),
        "Whether tokens with an unverified issuer are accepted.";
    "sasl.oauthbearer.assertion.algorithm": String = "RS256" where OneOf(&["ES256", "RS256"]), Medium, ReadOnly,
        Refuse(OAUTH),
        "Algorithm that signs assertions.";
    "sasl.oauthbearer.assertion.claim.aud": String = none where Any, Medium, ReadOnly,
        Refuse(OAUTH),
        "Audience in assertions.";
    "sasl.oauthbearer.assertion.claim.exp.seconds": Int = "300" where Between(0, 86_400), Low, ReadOnly,
        Refuse(OAUTH),
        "Validity period of assertions.";
    "sasl.oauthbearer.assertion.claim.iss": String = none where Any, Medium, ReadOnly,
        Refuse(OAUTH),
        "Issuer in assertions.";
    "sasl.oauthbearer.assertion.claim.jti.include": Boolean = "false" where Any, Medium, ReadOnly,
        Refuse(OAUTH),
        "Whether assertions have a unique ID.";
    "sasl.oauthbearer.assertion.claim.nbf.seconds": Int = "60" where Between(0, 3600), Low, ReadOnly,
        Refuse(OAUTH),
        "How long before its creation time an assertion becomes valid.";
    "sasl.oauthbearer.assertion.claim.sub": String = none where Any, Medium, ReadOnly,
        Refuse(OAUTH),
        "Subject in assertions.";
    "sasl.oauthbearer.assertion.file": String = none where Any, Medium, ReadOnly,
        Refuse(OAUTH),
        "File containing a prepared assertion.";
    "sasl.oauthbearer.assertion.private.key.file": String = none where Any, Medium, ReadOnly,
        Refuse(OAUTH),
        "File containing the key that signs assertions.";
    "sasl.oauthbearer.assertion.private.key.passphrase": Password = none where Any, Medium, ReadOnly,
        Refuse(OAUTH),
        "Passphrase of `sasl.oauthbearer.assertion.private.key.file`.";
    "sasl.oauthbearer.assertion.template.file": String = none where Any, Medium, ReadOnly,
        Refuse(OAUTH),
        "File containing additional headers and claims of assertions.";
    "sasl.oauthbearer.client.credentials.client.id": String = none where Any, Medium, ReadOnly,
        yes("server::config_effects::nodes_get_tokens_for_each_other"),
        "Client ID at the identity provider.";
    "sasl.oauthbearer.client.credentials.client.secret": Password = none where Any, Medium, ReadOnly,
        yes("server::config_effects::nodes_get_tokens_for_each_other"),
        "Client secret at the identity provider.";
    "sasl.oauthbearer.clock.skew.seconds": Int = "30" where Any, Low, ReadOnly,
        yes("server::config_effects::tokens_of_an_identity_provider_authenticate"),
        "Clock skew allowed when validating token timestamps.";
    "sasl.oauthbearer.expected.audience": List = "" where Any, High, ReadOnly,
        yes("server::config_effects::tokens_of_an_identity_provider_authenticate"),
        "Accepted audiences of tokens.";
    "sasl.oauthbearer.expected.issuer": String = none where Any, High, ReadOnly,
        yes("server::config_effects::tokens_of_an_identity_provider_authenticate"),
        "Accepted issuer of tokens.";
    "sasl.oauthbearer.jwks.endpoint.url": String = none where Any, Medium, ReadOnly,
        yes("server::config_effects::tokens_of_an_identity_provider_authenticate"),
        "URL of the identity provider's keys.";
    "sasl.oauthbearer.jwks.endpoint.refresh.ms": Long = "3600000" where Any, Low, ReadOnly,
        yes("server::config_effects::tokens_of_an_identity_provider_authenticate"),
        "Interval at which the provider's keys are fetched.";
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms": Long = "100" where Any, Low, ReadOnly,
        yes("server::config_effects::tokens_of_an_identity_provider_authenticate"),
        "Initial backoff before a failed fetch of keys is retried.";
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms": Long = "10000" where Any, Low, ReadOnly,
        yes("server::config_effects::tokens_of_an_identity_provider_authenticate"),
        "Maximum backoff before a failed fetch of keys is retried.";
    "sasl.oauthbearer.jwt.retriever.class": Class = "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever" where Any, Medium, ReadOnly,
        Refuse(PLUGIN),
        "Class that fetches tokens.";
    "sasl.oauthbearer.jwt.validator.class": Class = "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator" where Any, Medium, ReadOnly,
        Refuse(PLUGIN),
        "Class that validates tokens.";
    "sasl.oauthbearer.scope": String = none where Any, Medium, ReadOnly,
        yes("server::config_effects::nodes_get_tokens_for_each_other"),
        "Requested scope.";
    "sasl.oauthbearer.scope.claim.name": String = "scope" where Any, Low, ReadOnly,
        yes("server::config_effects::tokens_of_an_identity_provider_authenticate"),
        "Name of the claim with the scope.";
    "sasl.oauthbearer.sub.claim.name": String = "sub" where Any, Low, ReadOnly,
        yes("server::config_effects::tokens_of_an_identity_provider_authenticate"),
        "Name of the claim with the subject.";
    "ottla.oauthbearer.groups.claim.name": String = none where Any, Medium, ReadOnly,
        yes("server::config_effects::groups_claim::group_acls_apply_on_brokers_and_controllers"),
        "Name or path of the token claim whose values match ACLs for `Group:NAME`, such as `groups` or `realm_access.roles`. It accepts a listener prefix.";
    "sasl.oauthbearer.token.endpoint.url": String = none where Any, Medium, ReadOnly,
        yes("server::config_effects::nodes_get_tokens_for_each_other"),
        "URL of the token endpoint.";
}
