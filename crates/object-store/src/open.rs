//! [`open`]: makes an object store from its configuration.

use std::sync::Arc;

use object_store::azure::{MicrosoftAzureBuilder, split_sas};
use object_store::gcp::{GcpCredential, GoogleCloudStorageBuilder};
use object_store::{ObjectStore, StaticCredentialProvider};
use ottla_env::fs;
use ottla_security::aws::SharedConfig;

use crate::connector::Connector;
use crate::credentials::{FromFile, check_gcp_type, gcp_credential};
use crate::directory::Directory;
use crate::retry::RetryPolicy;
use crate::{AzureConfig, GcsConfig, GcsCredentials, InvalidObjectStore, ObjectStoreConfig};

pub(crate) type Opened = Result<Arc<dyn ObjectStore>, InvalidObjectStore>;

/// Opens an object store. This reads files, and sends no request.
///
/// # Errors
/// [`InvalidObjectStore`].
pub fn open(config: &ObjectStoreConfig) -> Opened {
    match config {
        ObjectStoreConfig::S3(config) => crate::s3::open(config, &SharedConfig::of_process(config.profile.clone())),
        ObjectStoreConfig::Gcs(config) => gcs(config),
        ObjectStoreConfig::Azure(config) => azure(config),
        ObjectStoreConfig::Directory(root) => Ok(Arc::new(Directory::new(root)?)),
    }
}

pub(crate) fn invalid(cause: impl ToString) -> InvalidObjectStore {
    InvalidObjectStore::Config(cause.to_string())
}

pub(crate) fn unreadable(cause: impl ToString) -> InvalidObjectStore {
    InvalidObjectStore::File(cause.to_string())
}

fn gcs(config: &GcsConfig) -> Opened {
    if config.bucket.is_empty() {
        return Err(invalid("the GCS bucket name is missing"));
    }
    let builder = match &config.credentials {
        GcsCredentials::Default => GoogleCloudStorageBuilder::from_env(),
        GcsCredentials::Json(json) => {
            check_gcp_type(json).map_err(invalid)?;
            match gcp_credential(json) {
                Some(token) => with_token(token),
                None => GoogleCloudStorageBuilder::new().with_service_account_key(json),
            }
        }
        GcsCredentials::File(path) => {
            let text = ottla_config::text::read(path, fs::read).map_err(unreadable)?;
            check_gcp_type(&text).map_err(invalid)?;
            let path = path.clone();
            if gcp_credential(&text).is_some() {
                let credentials = FromFile::new(path, gcp_credential).map_err(unreadable)?;
                GoogleCloudStorageBuilder::new().with_credentials(Arc::new(credentials))
            } else {
                GoogleCloudStorageBuilder::new().with_application_credentials(path.display().to_string())
            }
        }
        GcsCredentials::Anonymous => with_token(GcpCredential { bearer: String::new() }).with_skip_signature(true),
    };
    let mut builder = builder
        .with_http_connector(Connector::new(&config.http)?)
        .with_retry(RetryPolicy::new(&config.http).for_connections())
        // A response to a batch request lacks the error code that shows that an object is already deleted.
        .with_disable_bulk_delete(true)
        .with_bucket_name(&config.bucket);
    if let Some(endpoint) = &config.endpoint {
        let options = object_store::ClientOptions::new().with_allow_http(true);
        builder = builder.with_base_url(endpoint.trim_end_matches('/')).with_client_options(options);
    }
    Ok(Arc::new(builder.build().map_err(invalid)?))
}

fn with_token(token: GcpCredential) -> GoogleCloudStorageBuilder {
    GoogleCloudStorageBuilder::new().with_credentials(Arc::new(StaticCredentialProvider::new(token)))
}

fn azure(config: &AzureConfig) -> Opened {
    let config = match &config.connection_string {
        Some(text) => &of_connection_string(config, text)?,
        None => config,
    };
    if config.container.is_empty() {
        return Err(invalid("the Azure container name is missing"));
    }
    let of_endpoint = || Some(config.endpoint.as_ref()?.split_once("://")?.1.split(['.', ':', '/']).next()?.to_owned());
    let account = config.account.clone().or_else(of_endpoint);
    let has_credentials = config.account_key.is_some() || config.sas_token.is_some();
    let builder = if has_credentials { MicrosoftAzureBuilder::new() } else { MicrosoftAzureBuilder::from_env() };
    let mut builder = builder
        .with_http_connector(Connector::new(&config.http)?)
        .with_retry(RetryPolicy::new(&config.http).for_connections())
        .with_container_name(&config.container)
        .with_account(account.ok_or_else(|| invalid("the Azure account name is missing"))?);
    if let Some(endpoint) = &config.endpoint {
        builder = builder.with_endpoint(endpoint.trim_end_matches('/').to_owned()).with_allow_http(true);
    }
    if let Some(key) = &config.account_key {
        builder = builder.with_access_key(key);
    } else if let Some(token) = &config.sas_token {
        builder = builder.with_sas_authorization(split_sas(token).map_err(invalid)?);
    }
    Ok(Arc::new(builder.build().map_err(invalid)?))
}

/// Reads `AccountName=…;AccountKey=…;BlobEndpoint=…`.
fn of_connection_string(config: &AzureConfig, text: &str) -> Result<AzureConfig, InvalidObjectStore> {
    let get = |name: &str| {
        let mut pairs = text.split(';').filter_map(|pair| pair.split_once('='));
        pairs.find(|(key, _)| key.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim().to_owned())
    };
    let account = get("AccountName");
    let endpoint = get("BlobEndpoint").or_else(|| {
        let scheme = get("DefaultEndpointsProtocol").unwrap_or_else(|| "https".to_owned());
        Some(format!("{scheme}://{}.blob.{}", account.as_ref()?, get("EndpointSuffix")?))
    });
    if account.is_none() && endpoint.is_none() {
        return Err(invalid("the Azure connection string has neither AccountName nor BlobEndpoint"));
    }
    let (account_key, sas_token) = (get("AccountKey"), get("SharedAccessSignature"));
    Ok(AzureConfig { account, endpoint, account_key, sas_token, connection_string: None, ..config.clone() })
}
