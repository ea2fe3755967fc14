//! Google Cloud Storage, against a mock of an empty bucket that has only the XML API.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use ottla_http::{Handler, HttpServer, Incoming, Method, Reply, Request, StatusCode, text};

use crate::path::Path;
use crate::{Error, GcsConfig, GcsCredentials, ObjectStoreConfig, ObjectStoreExt, open, proves_absence};

struct EmptyBucket;

impl Handler for EmptyBucket {
    async fn handle(&self, _: IpAddr, request: Request<Incoming>) -> Reply {
        if request.method() == Method::DELETE && request.uri().path() == "/lake/a" {
            text(StatusCode::NOT_FOUND, "<Error><Code>NoSuchKey</Code></Error>")
        } else {
            text(StatusCode::BAD_REQUEST, "unexpected request")
        }
    }
}

/// Tiered storage could otherwise never finish the deletion of a segment that is partly deleted.
#[test]
fn the_deletion_of_a_missing_object_proves_its_absence() {
    super::run(async || {
        let listen = vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0))];
        let server = HttpServer::start("gcs test", listen, Arc::new(EmptyBucket)).await.unwrap();
        let config = GcsConfig {
            bucket: "lake".to_owned(),
            endpoint: Some(format!("http://{}", server.address())),
            credentials: GcsCredentials::Anonymous,
            ..GcsConfig::default()
        };
        let error = open(&ObjectStoreConfig::Gcs(config)).unwrap().delete(&Path::from("a")).await.unwrap_err();
        assert!(matches!(&error, Error::NotFound { source, .. } if proves_absence(&**source)), "{error}");
    });
}
