//! Object stores with the bucket `lake`: SeaweedFS for S3, and Azurite, Microsoft's emulator of Azure Blob Storage.

use std::process::Command;

use futures_util::TryStreamExt as _;
use ottla_env::fs;
use ottla_http::{Method, path_segment};
use ottla_object_store::path::Path;
use ottla_object_store::{AzureConfig, ObjectStoreConfig, ObjectStoreExt as _, S3Config, open};
use ottla_testkit::process::free_port;
use serde_json::json;
use tempfile::TempDir;

use super::process::{Process, installed};

pub(crate) const BUCKET: &str = "lake";
/// The secret of all access keys, and the key of the Azure account in Base64.
pub(crate) const SECRET: &str = "c2hhcnAgJiBzaG9ydCEh";
pub(crate) const ACCOUNT: &str = "shop";
const SAS_VERSION: &str = "2019-12-12";
const SAS_EXPIRY: &str = "2100-01-01T00:00:00Z";

pub(crate) struct Store {
    pub(crate) process: Process,
    pub(crate) url: String,
    /// Makes a configuration with all privileges from the URL and a bucket.
    admin: fn(String, String) -> ObjectStoreConfig,
}

impl Store {
    /// The access keys `sink`, `source` and `broker` have the least privileges for these roles. `None` if the server is
    /// not installed.
    pub(crate) async fn seaweedfs() -> Option<Self> {
        let mut command = Command::new(installed("conda/seaweedfs/installed/bin/weed")?);
        let directory = TempDir::new().unwrap();
        let user = |name: &str, actions: &[&str]| json!({"name": name, "credentials": [{"accessKey": name, "secretKey": SECRET}], "actions": actions});
        let users = [
            user("admin", &["Admin"]),
            user("sink", &["Write:lake"]),
            user("source", &["Read:lake", "List:lake"]),
            user("broker", &["Read:lake", "Write:lake"]),
        ];
        fs::write_atomically(directory.path().join("s3.json"), json!({"identities": users}).to_string()).unwrap();
        command
            .args(["server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false"])
            .args(["-master.peers=none", "-master.volumeSizeLimitMB=256", "-volume.max=50"])
            .args(["-filer", "-s3", "-s3.config=s3.json", "-s3.port.iceberg=0"]);
        for name in [
            "master.port",
            "master.port.grpc",
            "volume.port",
            "volume.port.grpc",
            "filer.port",
            "filer.port.grpc",
            "s3.port.grpc",
        ] {
            command.arg(format!("-{name}={}", free_port().await.unwrap()));
        }
        let port = free_port().await.unwrap();
        command.arg(format!("-s3.port={port}"));
        let url = format!("http://127.0.0.1:{port}");
        let admin = |url, bucket| {
            let (access_key_id, secret_access_key) = (Some("admin".to_owned()), Some(SECRET.to_owned()));
            ObjectStoreConfig::S3(S3Config {
                bucket,
                endpoint: Some(url),
                access_key_id,
                secret_access_key,
                ..S3Config::default()
            })
        };
        let store = Self { process: Process::start(command, directory, &url).await, url, admin };
        // The first upload of an administrator creates the bucket.
        open(&store.config(BUCKET)).unwrap().put(&Path::from("first"), "x".into()).await.unwrap();
        Some(store)
    }

    /// `None` if the server is not installed.
    pub(crate) async fn azurite() -> Option<Self> {
        let mut command = Command::new(installed("compat/node-azurite/node_modules/.bin/azurite-blob")?);
        let port = free_port().await.unwrap().to_string();
        command.args(["--blobHost", "127.0.0.1", "--blobPort", &port, "--disableTelemetry"]);
        command.env("AZURITE_ACCOUNTS", format!("{ACCOUNT}:{SECRET}"));
        let url = format!("http://127.0.0.1:{port}/{ACCOUNT}");
        let process = Process::start(command, TempDir::new().unwrap(), &url).await;
        let signature = sign(&format!("{ACCOUNT}\nw\nb\nc\n\n{SAS_EXPIRY}\n\n\n{SAS_VERSION}\n"));
        let create = format!("/{BUCKET}?restype=container&ss=b&srt=c&sp=w&{signature}");
        assert_eq!(process.request(Method::PUT, &create, None).await, (201, String::new()));
        let admin = |url, container| {
            let (account, account_key) = (Some(ACCOUNT.to_owned()), Some(SECRET.to_owned()));
            ObjectStoreConfig::Azure(AzureConfig {
                container,
                endpoint: Some(url),
                account,
                account_key,
                ..AzureConfig::default()
            })
        };
        Some(Self { process, url, admin })
    }

    /// A configuration with all privileges.
    pub(crate) fn config(&self, bucket: &str) -> ObjectStoreConfig {
        (self.admin)(self.url.clone(), bucket.to_owned())
    }

    /// The objects below a prefix, in the order of their names.
    pub(crate) async fn list(&self, prefix: &str) -> Vec<Path> {
        let objects = open(&self.config(BUCKET)).unwrap().list(Some(&Path::from(prefix)));
        objects.map_ok(|object| object.location).try_collect().await.unwrap()
    }
}

/// A shared access signature with these permissions for the Azure container.
pub(crate) fn sas_token(permissions: &str) -> String {
    let signed = format!("{permissions}\n\n{SAS_EXPIRY}\n/blob/{ACCOUNT}/{BUCKET}\n\n\n\n{SAS_VERSION}\nc\n\n\n\n\n\n");
    format!("sr=c&sp={permissions}&{}", sign(&signed))
}

/// Signs a text with the account key. Returns the parameters that all shared access signatures have.
fn sign(signed: &str) -> String {
    const SIGN: &str = "crypto.createHmac('sha256', atob(process.argv[1])).update(process.argv[2]).digest('base64')";
    let signature = Command::new("node").args(["-p", SIGN, SECRET, signed]).output().unwrap().stdout;
    let signature = path_segment(String::from_utf8(signature).unwrap().trim());
    format!("sv={SAS_VERSION}&se={SAS_EXPIRY}&sig={signature}")
}
