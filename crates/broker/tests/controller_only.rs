//! A controller listener on a node without a broker: no logs, groups or replicas.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support::{Client, NobodyHome, decode, encode, fetch};

use std::sync::Arc;

use ottla_broker::ServerContext;
use ottla_broker::lifecycle::BoundListener;
use ottla_broker::quota::Unlimited;
use ottla_broker::security::authorizer::AllowAll;
use ottla_broker::server_context::Parts;
use ottla_env::net::{TcpListener, TcpStream};
use ottla_env::task::Runtime;
use ottla_env::watch;
use ottla_metadata::MetadataLoader;
use ottla_metadata::config::{BrokerConfig, Settings};
use ottla_protocol::api::ApiKey;
use ottla_protocol::messages::api_versions_request::ApiVersionsRequest;
use ottla_protocol::messages::api_versions_response::ApiVersionsResponse;
use ottla_protocol::messages::describe_configs_request::DescribeConfigsRequest;
use ottla_protocol::messages::describe_configs_response::DescribeConfigsResponse;

#[test]
fn a_controller_listener_needs_no_broker() {
    Runtime::new(1).unwrap().block_on(async {
        let config = Arc::new(BrokerConfig::from_settings(&Settings::first_run()).unwrap().0);
        let listener = config.controller_listeners().next().unwrap().clone();
        let server = ServerContext::new(Parts {
            config,
            cluster_id: "a-cluster".into(),
            features: Vec::new(),
            metadata: MetadataLoader::new().view(),
            controller: Arc::new(NobodyHome),
            security: Arc::default(),
            authorizer: Arc::new(AllowAll),
            quota: Arc::new(Unlimited),
        });
        let socket = TcpListener::bind(([127, 0, 0, 1], 0).into()).await.unwrap();
        let address = socket.local_addr().unwrap();
        let bound = BoundListener { listener: Arc::new(listener), socket, port: address.port() };
        let (_stop, stopping) = watch::channel(false);
        server.listen(vec![bound], None, &stopping);

        let client = Client { stream: TcpStream::connect(address).await.unwrap() };
        let request = ApiVersionsRequest {
            client_software_name: "test",
            client_software_version: "1",
            ..ApiVersionsRequest::default()
        };
        client.send(3, 1, &request).await;
        let (_, answer) = client.receive().await;
        let versions: ApiVersionsResponse<'_> = decode(&answer, 3, false);
        let offers = |key: ApiKey| versions.api_keys.iter().any(|api| api.api_key == key as i16);
        assert!(offers(ApiKey::Vote) && !offers(ApiKey::Produce));

        client.send(4, 2, &DescribeConfigsRequest::default()).await;
        let (id, answer) = client.receive().await;
        let described: DescribeConfigsResponse<'_> = decode(&answer, 4, true);
        assert_eq!((id, described.results.len()), (2, 0));

        // A fetch of the metadata log goes to the controller, which nobody is here.
        client.stream.write_all(&encode(15, 3, &fetch(-1, -1, 0))).await.unwrap();
        assert!(client.is_closed().await);
    });
}
