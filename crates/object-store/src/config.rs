//! [`ObjectStoreConfig`]: where objects are, and with whose credentials.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use ottla_security::ssl::SslError;

/// Bytes of a part of an upload, unless the configuration says otherwise.
const PART_SIZE: usize = 25 << 20;

/// An object store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ObjectStoreConfig {
    /// Amazon S3, or a server with its protocol.
    S3(S3Config),
    /// Google Cloud Storage.
    Gcs(GcsConfig),
    /// Azure Blob Storage.
    Azure(AzureConfig),
    /// A directory, which must exist. Each object is a file.
    Directory(PathBuf),
}

impl Default for ObjectStoreConfig {
    fn default() -> Self {
        Self::S3(S3Config::default())
    }
}

impl ObjectStoreConfig {
    /// Bytes of a part of an upload: see [`crate::ObjectWriter`].
    #[must_use]
    pub fn part_size(&self) -> usize {
        match self {
            Self::S3(config) => config.part_size,
            Self::Gcs(config) => config.part_size,
            Self::Azure(config) => config.part_size,
            // A part costs no request.
            Self::Directory(_) => 4 << 20,
        }
    }
}

/// A bucket of S3.
///
/// Credentials come from the first of these that has any: the fields here, `credentials_file`, the environment
/// variables `AWS_*`, the profile, the container, the instance.
#[derive(Clone, PartialEq, Eq)]
pub struct S3Config {
    /// Name of the bucket.
    pub bucket: String,
    /// Region. `None` for that of the environment or the profile, or else `us-east-1`.
    pub region: Option<String>,
    /// Address of another server than Amazon's, such as `http://localhost:9000`.
    pub endpoint: Option<String>,
    /// Whether the bucket is the first part of the path, and not a part of the host name.
    pub path_style: bool,
    /// Access key.
    pub access_key_id: Option<String>,
    /// Secret of the access key.
    pub secret_access_key: Option<String>,
    /// Token of a temporary access key.
    pub session_token: Option<String>,
    /// A file with the access key, in the form of the shared credentials file or of properties. A changed file counts
    /// without a restart.
    pub credentials_file: Option<PathBuf>,
    /// Profile in the shared config and credentials files. `None` for `AWS_PROFILE`, or else `default`.
    pub profile: Option<String>,
    /// Whether requests have no signature.
    pub anonymous: bool,
    /// Encryption by the server: `AES256`, `aws:kms` or `aws:kms:dsse`.
    pub server_side_encryption: Option<String>,
    /// Key of the encryption with `aws:kms`.
    pub kms_key_id: Option<String>,
    /// Storage class of new objects, for [`crate::ObjectWriter`].
    pub storage_class: Option<String>,
    /// Bytes of a part of an upload.
    pub part_size: usize,
    /// Connections.
    pub http: HttpOptions,
}

impl Default for S3Config {
    fn default() -> Self {
        Self {
            bucket: String::new(),
            region: None,
            endpoint: None,
            path_style: false,
            access_key_id: None,
            secret_access_key: None,
            session_token: None,
            credentials_file: None,
            profile: None,
            anonymous: false,
            server_side_encryption: None,
            kms_key_id: None,
            storage_class: None,
            part_size: PART_SIZE,
            http: HttpOptions::default(),
        }
    }
}

impl fmt::Debug for S3Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { bucket, region, endpoint, path_style, .. } = self;
        f.debug_struct("S3Config")
            .field("bucket", bucket)
            .field("region", region)
            .field("endpoint", endpoint)
            .field("path_style", path_style)
            .finish_non_exhaustive()
    }
}

/// A bucket of Google Cloud Storage.
#[derive(Clone, PartialEq, Eq)]
pub struct GcsConfig {
    /// Name of the bucket.
    pub bucket: String,
    /// Address of another server than Google's.
    pub endpoint: Option<String>,
    /// Credentials.
    pub credentials: GcsCredentials,
    /// Bytes of a part of an upload.
    pub part_size: usize,
    /// Connections.
    pub http: HttpOptions,
}

impl Default for GcsConfig {
    fn default() -> Self {
        Self {
            bucket: String::new(),
            endpoint: None,
            credentials: GcsCredentials::Default,
            part_size: PART_SIZE,
            http: HttpOptions::default(),
        }
    }
}

impl fmt::Debug for GcsConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { bucket, endpoint, .. } = self;
        f.debug_struct("GcsConfig").field("bucket", bucket).field("endpoint", endpoint).finish_non_exhaustive()
    }
}

impl fmt::Debug for GcsCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("GcsCredentials")
    }
}

/// Credentials for Google Cloud Storage.
#[derive(Clone, PartialEq, Eq, Default)]
pub enum GcsCredentials {
    /// The application default credentials: of `GOOGLE_APPLICATION_CREDENTIALS`, of the user, or of the instance.
    #[default]
    Default,
    /// The content of a credentials file.
    Json(String),
    /// A credentials file, or a file with an `access_token`. A changed `access_token` counts without a restart.
    File(PathBuf),
    /// Requests have no credentials.
    Anonymous,
}

/// A container of Azure Blob Storage.
#[derive(Clone, PartialEq, Eq)]
pub struct AzureConfig {
    /// Name of the container.
    pub container: String,
    /// Storage account.
    pub account: Option<String>,
    /// Key of the account.
    pub account_key: Option<String>,
    /// Shared access signature.
    pub sas_token: Option<String>,
    /// Address of another server than Microsoft's.
    pub endpoint: Option<String>,
    /// All of these in one text, in place of the other fields.
    pub connection_string: Option<String>,
    /// Bytes of a part of an upload.
    pub part_size: usize,
    /// Connections.
    pub http: HttpOptions,
}

impl Default for AzureConfig {
    fn default() -> Self {
        Self {
            container: String::new(),
            account: None,
            account_key: None,
            sas_token: None,
            endpoint: None,
            connection_string: None,
            part_size: PART_SIZE,
            http: HttpOptions::default(),
        }
    }
}

impl fmt::Debug for AzureConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { container, account, endpoint, .. } = self;
        f.debug_struct("AzureConfig")
            .field("container", container)
            .field("account", account)
            .field("endpoint", endpoint)
            .finish_non_exhaustive()
    }
}

/// How the server of an object store is reached.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HttpOptions {
    /// Certificates that are trusted, as PEM. `None` for the file in `AWS_CA_BUNDLE`, or else those of the system.
    pub ca_file: Option<PathBuf>,
    /// Whether the certificate of the server is not checked.
    pub trusts_any_server: bool,
    /// Time for the response to a request, and for each piece of its body. `None` for 30 seconds, and longer for large
    /// uploads.
    pub timeout: Option<Duration>,
    /// Time for a request with all its retries. `None` for three minutes.
    pub retry_timeout: Option<Duration>,
    /// A proxy.
    pub proxy: Option<Proxy>,
}

pub use ottla_http::Socks5 as Proxy;

/// An object store that cannot be opened. The text has no secrets.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidObjectStore {
    /// The configuration lacks something, or contradicts itself.
    #[error("{0}")]
    Config(String),
    /// A file cannot be read.
    #[error("{0}")]
    File(String),
    /// The trusted certificates cannot be used.
    #[error(transparent)]
    Ssl(#[from] SslError),
}
