//! A directory, and a server that speaks as much of the protocol of S3 as the tests need.

mod aws;
mod gcs;
mod s3;

use bytes::Bytes;
use futures_util::TryStreamExt;
use ottla_env::fs;
use ottla_env::task::Runtime;
use tempfile::TempDir;

use crate::path::Path;
use crate::{
    Error, GcsConfig, GcsCredentials, ObjectStoreConfig, ObjectStoreExt, ObjectWriter, PutPayload, object_size, open,
};

fn run(test: impl AsyncFnOnce()) {
    Runtime::new(1).unwrap().block_on(test());
}

#[test]
fn a_directory_has_objects_and_no_unfinished_uploads() {
    run(async || {
        let dir = TempDir::new().unwrap();
        let config = ObjectStoreConfig::Directory(dir.path().to_owned());
        let store = open(&config).unwrap();
        let (a, b, c) = (Path::from("x/a"), Path::from("x/y/b"), Path::from("c"));
        store.put(&a, PutPayload::from_static(b"0123456789")).await.unwrap();
        store.copy(&a, &b).await.unwrap();
        store.put(&c, PutPayload::new()).await.unwrap();

        assert_eq!(store.get_range(&b, 3..5).await.unwrap(), "34");
        assert_eq!(store.get_range(&b, 8..50).await.unwrap(), "89");
        assert_eq!(store.head(&a).await.unwrap().size, 10);
        assert!(store.get(&c).await.unwrap().bytes().await.unwrap().is_empty());

        let mut unfinished = store.put_multipart(&Path::from("x/big")).await.unwrap();
        unfinished.put_part(PutPayload::from_static(b"part")).await.unwrap();
        let names = async |prefix: Option<&Path>| {
            let objects = store.list(prefix).map_ok(|object| object.location.to_string());
            objects.try_collect::<Vec<_>>().await.unwrap()
        };
        assert_eq!(names(None).await, ["c", "x/a", "x/y/b"]);
        assert_eq!(names(Some(&Path::from("x/y"))).await, ["x/y/b"]);
        assert!(names(Some(&Path::from("none"))).await.is_empty());
        let listed = store.list_with_delimiter(Some(&Path::from("x"))).await.unwrap();
        assert_eq!((listed.common_prefixes, listed.objects.len()), (vec![Path::from("x/y")], 1));
        assert_eq!(fs::read_dir(dir.path().join("x")).unwrap().len(), 3);
        unfinished.abort().await.unwrap();
        assert_eq!(fs::read_dir(dir.path().join("x")).unwrap().len(), 2);

        store.delete(&a).await.unwrap();
        assert!(matches!(store.delete(&a).await, Err(Error::NotFound { .. })));
        assert!(matches!(store.get(&a).await, Err(Error::NotFound { .. })));
        assert!(open(&ObjectStoreConfig::Directory(dir.path().join("missing"))).is_err());
    });
}

#[test]
fn a_writer_sends_parts_of_one_size_and_the_rest() {
    run(async || {
        let server = s3::Server::start().await;
        let config = ObjectStoreConfig::S3(server.config(10));
        let store = open(&config).unwrap();
        for (name, len, parts) in [("none", 0, 0), ("one", 10, 0), ("three", 21, 3)] {
            let mut writer = ObjectWriter::new(store.clone(), &config, Path::from(name));
            let bytes: Vec<u8> = (0..len).collect();
            for piece in bytes.chunks(4) {
                writer.write(Bytes::copy_from_slice(piece)).await.unwrap();
            }
            assert_eq!(writer.finish().await.unwrap(), u64::from(len), "{name}");
            assert_eq!(store.get(&Path::from(name)).await.unwrap().bytes().await.unwrap(), bytes, "{name}");
            assert_eq!(server.parts(name), parts, "{name}");
        }
    });
}

#[test]
fn a_part_that_is_refused_leaves_no_object() {
    run(async || {
        let server = s3::Server::start().await;
        let config = ObjectStoreConfig::S3(server.config(10));
        let store = open(&config).unwrap();
        let mut writer = ObjectWriter::new(store.clone(), &config, Path::from("refused"));
        let written = async {
            for _ in 0..5 {
                writer.write(Bytes::from_static(b"0123456789")).await?;
            }
            Ok::<_, Error>(())
        };
        assert!(written.await.is_err());
        assert!(writer.finish().await.is_err());
        assert!(matches!(store.get(&Path::from("refused")).await, Err(Error::NotFound { .. })));
        assert_eq!(server.parts("refused"), 0, "the upload was aborted");
    });
}

#[test]
fn large_bodies_come_and_go_in_pieces() {
    run(async || {
        let server = s3::Server::start().await;
        let store = open(&ObjectStoreConfig::S3(server.config(1 << 20))).unwrap();
        let (large, missing) = (Path::from("a/large object"), Path::from("missing"));
        let bytes = Bytes::from(vec![7; 3 << 20]);
        let halves = [bytes.slice(..1000), bytes.slice(1000..)];
        store.put(&large, halves.into_iter().collect()).await.unwrap();
        for _ in 0..3 {
            assert_eq!(store.get(&large).await.unwrap().bytes().await.unwrap(), bytes);
            assert_eq!(store.get_range(&large, 1..3).await.unwrap().len(), 2);
            assert!(matches!(store.get(&missing).await, Err(Error::NotFound { .. })));
        }
    });
}

#[test]
fn the_size_of_a_missing_object_fails_with_the_error_code() {
    run(async || {
        let server = s3::Server::start().await;
        let (store, object) = (open(&ObjectStoreConfig::S3(server.config(5 << 20))).unwrap(), Path::from("a"));
        let has_code = |e| matches!(e, Error::NotFound { source, .. } if source.to_string().contains("NoSuchKey"));
        assert!(!has_code(store.head(&object).await.unwrap_err()));
        assert!(has_code(object_size(&*store, &object).await.unwrap_err()));
        store.put(&object, PutPayload::from_static(b"abc")).await.unwrap();
        assert_eq!(object_size(&*store, &object).await.unwrap(), 3);
    });
}

#[test]
fn federated_google_credentials_are_refused_by_name() {
    let json = r#"{"credential_source": {"format": {"subject_token_field_name": "access_token", "type": "json"}},
        "type": "external_account"}"#;
    let dir = TempDir::new().unwrap();
    let file = dir.path().join("credentials.json");
    fs::write_atomically(&file, json).unwrap();
    for credentials in [GcsCredentials::Json(json.to_owned()), GcsCredentials::File(file)] {
        let config = GcsConfig { bucket: "lake".to_owned(), credentials, ..GcsConfig::default() };
        let error = open(&ObjectStoreConfig::Gcs(config)).unwrap_err().to_string();
        assert!(error.contains("type external_account are not supported"), "{error}");
    }
}
