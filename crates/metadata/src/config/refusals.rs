//! Reasons for refusing properties that must not be ignored.

/// Assertions of OAUTHBEARER.
pub(crate) const OAUTH: &str = "signed assertions are not supported; remove the property, and set \
                                `sasl.oauthbearer.client.credentials.client.id` and its secret";
/// Properties without effect, on a running broker.
pub(crate) const UNSERVED: &str = "it is not supported yet, so the change would have no effect; omit it";
/// Java classes.
pub(crate) const PLUGIN: &str = "Ottla cannot load a Java class; remove the property to run without it";
/// Policies.
pub(crate) const POLICY: &str = "Ottla cannot load a Java class, so the policy would not be enforced; remove the property \
                                 and set a topic policy (`ottla.policy.NAME.*`) with kafka-configs";
/// References to config providers in dynamic values.
pub(crate) const REFERENCE: &str = "references to config providers are not resolved in dynamic values; specify the \
                                    value itself, or set the property in the properties file";
/// Other remote log metadata managers.
pub(crate) const METADATA_MANAGER: &str = "Ottla keeps the metadata of remote segments in the topic `__remote_log_metadata`, \
                                           and cannot load a Java class; remove the property";
