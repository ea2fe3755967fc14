//! Delegation tokens: who gets them, what their bearers may do, and when they expire.

use std::time::Duration;

use ottla_client::admin::acl::{AclBinding, Operation, PatternType, PermissionType, ResourceType};
use ottla_client::admin::{ConfigResource, DelegationToken};
use ottla_client::{Admin, ClientConfig, Error, ErrorCode};

use crate::config_effects::sasl::{PLAIN, SASL, login};
use crate::config_effects::tls::{client, secured};
use crate::support::{Node, eventually, with_node};

const KEY: (&str, &str) = ("delegation.token.secret.key", "key-secret");
const AUTHORIZER: (&str, &str) = ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");

/// Properties of a node whose users may log in with tokens.
fn with_tokens<'a>(more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    let mut properties = PLAIN.to_vec();
    properties[0] = ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512");
    properties.push(KEY);
    properties.extend(more);
    secured(SASL, &properties)
}

async fn user(node: &Node, name: &str) -> Admin {
    Admin::connect(&login(node, "PLAIN", name, &format!("{name}-secret"))).await.unwrap()
}

/// A client that shows a token.
fn bearer(node: &Node, mechanism: &str, token: &DelegationToken) -> ClientConfig {
    let jaas = format!(
        "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"{}\" password=\"{}\" tokenauth=\"true\";",
        token.id,
        token.hmac.password().reveal()
    );
    let protocol = ("security.protocol", "SASL_PLAINTEXT");
    client(node, &[protocol, ("sasl.mechanism", mechanism), ("sasl.jaas.config", &jaas)])
}

fn code<T>(outcome: Result<T, Error>) -> Option<ErrorCode> {
    outcome.err().and_then(|error| error.code())
}

#[test]
fn clients_authenticate_with_a_token() {
    with_node(&with_tokens(&[]), |mut node| async move {
        let alice = user(&node, "alice").await;
        let token = alice.create_delegation_token(None, &["User:bob".to_owned()], None).await.unwrap();
        assert_eq!((&*token.owner, &*token.requester), ("User:alice", "User:alice"));
        for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512"] {
            let bearer = Admin::connect(&bearer(&node, mechanism, &token)).await.unwrap();
            bearer.list_topics().await.unwrap();
            let refused = Some(ErrorCode::DelegationTokenRequestNotAllowed);
            assert_eq!(code(bearer.create_delegation_token(None, &[], None).await), refused);
            assert_eq!(code(bearer.renew_delegation_token(&token.hmac, None).await), refused);
            assert_eq!(code(bearer.expire_delegation_token(&token.hmac, None).await), refused);
            assert_eq!(code(bearer.describe_delegation_tokens(None).await), refused);
        }
        let known = alice.describe_delegation_tokens(None).await.unwrap();
        assert_eq!(known, std::slice::from_ref(&token));
        node.server.restart().await;
        Admin::connect(&bearer(&node, "SCRAM-SHA-256", &token)).await.unwrap();
        let strangers = [
            DelegationToken { hmac: ottla_client::admin::TokenHmac::new(b"other"), ..token.clone() },
            DelegationToken { id: "alice".to_owned(), ..token.clone() },
        ];
        for stranger in strangers {
            let refused = Admin::connect(&bearer(&node, "SCRAM-SHA-256", &stranger)).await.unwrap_err().to_string();
            assert!(refused.contains("invalid credentials with SASL mechanism SCRAM-SHA-256"), "{refused}");
        }
        let alice = user(&node, "alice").await;
        let configs = alice.describe_configs(&ConfigResource::Broker(Some(1))).await.unwrap();
        let key = configs.iter().find(|config| config.name == KEY.0).unwrap();
        assert!(key.is_sensitive && key.value.is_none());
        alice.expire_delegation_token(&token.hmac, None).await.unwrap();
        assert!(Admin::connect(&bearer(&node, "SCRAM-SHA-256", &token)).await.is_err());
        let (log, password) = (node.server.log(), token.hmac.password());
        assert!(!log.contains(password.reveal()) && !log.contains("-secret"));
    });
    let mut without = with_tokens(&[]);
    without.retain(|property| *property != KEY);
    with_node(&without, |node| async move {
        let alice = user(&node, "alice").await;
        let disabled = Some(ErrorCode::DelegationTokenAuthDisabled);
        assert_eq!(code(alice.create_delegation_token(None, &[], None).await), disabled);
        assert_eq!(code(alice.describe_delegation_tokens(None).await), disabled);
    });
}

/// KIP-373: a service gets tokens for its users.
#[test]
fn acls_decide_who_has_tokens_of_others() {
    with_node(&with_tokens(&[AUTHORIZER, ("super.users", "User:admin")]), |node| async move {
        let (admin, alice) = (user(&node, "admin").await, user(&node, "alice").await);
        let refused = alice.create_delegation_token(Some("User:bob"), &[], None).await;
        assert_eq!(code(refused), Some(ErrorCode::DelegationTokenAuthorizationFailed));
        let of_admin = admin.create_delegation_token(None, &[], None).await.unwrap();
        let of_bob = admin.create_delegation_token(Some("User:bob"), &["User:alice".to_owned()], None).await.unwrap();
        assert_eq!(alice.describe_delegation_tokens(None).await.unwrap(), std::slice::from_ref(&of_bob));
        let bob = ["User:bob".to_owned()];
        assert_eq!(admin.describe_delegation_tokens(Some(&bob)).await.unwrap(), std::slice::from_ref(&of_bob));
        let acl = |resource: ResourceType, name: &str, operation: Operation| AclBinding {
            resource_type: resource.code(),
            resource_name: name.into(),
            pattern_type: PatternType::Literal.code(),
            principal: "User:alice".into(),
            host: "*".into(),
            operation: operation.code(),
            permission_type: PermissionType::Allow.code(),
        };
        let acls = [
            acl(ResourceType::User, "User:bob", Operation::CreateTokens),
            acl(ResourceType::DelegationToken, &of_admin.id, Operation::Describe),
        ];
        admin.create_acls(&acls).await.unwrap().into_iter().for_each(|outcome| outcome.unwrap());
        let requested = alice.create_delegation_token(Some("User:bob"), &[], None).await.unwrap();
        assert_eq!((&*requested.owner, &*requested.requester), ("User:bob", "User:alice"));
        let renewed = alice.renew_delegation_token(&requested.hmac, None).await;
        assert_eq!(code(renewed), Some(ErrorCode::DelegationTokenOwnerMismatch), "the requester does not renew");
        assert_eq!(alice.describe_delegation_tokens(None).await.unwrap().len(), 3);
    });
}

#[test]
fn lifetimes_are_limited() {
    let limits = [("delegation.token.max.lifetime.ms", "60000"), ("delegation.token.expiry.time.ms", "20000")];
    with_node(&with_tokens(&limits), |node| async move {
        let alice = user(&node, "alice").await;
        for lifetime in [None, Some(Duration::from_secs(3600))] {
            let token = alice.create_delegation_token(None, &[], lifetime).await.unwrap();
            assert_eq!((token.expires_ms - token.issued_ms, token.max_ms - token.issued_ms), (20_000, 60_000));
            let renewed_ms = alice.renew_delegation_token(&token.hmac, Some(Duration::from_secs(3600))).await.unwrap();
            assert!((20_000..30_000).contains(&(renewed_ms - token.issued_ms)));
            let moved_ms = alice.expire_delegation_token(&token.hmac, Some(Duration::from_secs(3600))).await.unwrap();
            assert_eq!(moved_ms, token.max_ms);
        }
    });
}

#[test]
fn expired_tokens_are_removed() {
    with_node(&with_tokens(&[("delegation.token.expiry.check.interval.ms", "100")]), |node| async move {
        let alice = user(&node, "alice").await;
        let token = alice.create_delegation_token(None, &[], Some(Duration::from_secs(10))).await.unwrap();
        let bearer = Admin::connect(&bearer(&node, "SCRAM-SHA-256", &token)).await.unwrap();
        let connection = bearer.cluster().any_broker().await.unwrap();
        let is_removed = async || alice.describe_delegation_tokens(None).await.unwrap().is_empty();
        eventually("the token is removed", is_removed).await;
        eventually("the session of the token ends", async || {
            let _ = bearer.list_topics().await;
            !connection.is_open()
        })
        .await;
        assert!(bearer.list_topics().await.is_err());
    });
}
