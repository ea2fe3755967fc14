//! Fetches the AWS credentials of a [`Plan`].

use std::io;
use std::net::IpAddr;
use std::process::{Command, Stdio};
use std::time::Duration;

use hyper::{Method, Uri};
use ottla_env::{task, time};
use ottla_protocol::iso8601;
use serde_json::Value;

use super::environment::Environment;
use super::plan::{Plan, Role, Source};
use super::signature::Signer;
use crate::Secret;
use crate::provider_request::{ProviderRequest, read_token, xml_text};
use crate::renewing::{Fetched, Renewing, TRANSIENT};

/// Hosts that may serve container credentials without TLS, in addition to loopback addresses.
const CONTAINER_HOSTS: [&str; 4] = ["localhost", "169.254.170.2", "169.254.170.23", "fd00:ec2::23"];
/// Outside EC2, the metadata address usually does not respond at all.
const INSTANCE_TIMEOUT: Duration = Duration::from_secs(2);
const PROCESS_TIMEOUT: Duration = Duration::from_secs(60);
const PROCESS_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// An access key.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Credentials {
    pub key_id: String,
    pub secret: Secret,
    pub token: Option<Secret>,
}

impl Credentials {
    /// Reads the settings with the key id, the secret key and the session token.
    pub(super) fn read<'v>(names: [&str; 3], get: impl Fn(&str) -> Option<&'v str>) -> Result<Option<Self>, String> {
        let is_invalid = |value: &str| value.contains(|c: char| !c.is_ascii_graphic() || "\"'".contains(c));
        // The secret is not sent, and S3-compatible stores allow any password. Enclosing quotes are still a mistake.
        let is_password = |name: &str, value: &str| {
            name == names[1] && !['"', '\''].iter().any(|quote| value.starts_with(*quote) && value.ends_with(*quote))
        };
        if let Some(name) =
            names.iter().find(|name| get(name).is_some_and(|value| is_invalid(value) && !is_password(name, value)))
        {
            return Err(format!("`{name}` contains quotes, whitespace or non-ASCII characters"));
        }
        match names.map(|name| get(name).filter(|value| !value.is_empty())) {
            [Some(id), Some(secret), token] => {
                Ok(Some(Self { key_id: id.to_owned(), secret: secret.into(), token: token.map(Secret::from) }))
            }
            [None, None, _] => Ok(None),
            _ => Err(format!("`{}` and `{}` must be set together", names[0], names[1])),
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct Loaded {
    pub(super) credentials: Credentials,
    /// During an outage of EC2's credential service, AWS accepts an instance's credentials after their expiry.
    is_of_instance: bool,
}

pub(super) fn cache(backoff_ms: i64, max_backoff_ms: i64) -> Renewing<Loaded> {
    Renewing::new(backoff_ms, max_backoff_ms).outlasting_expiry(|loaded: &Loaded| loaded.is_of_instance)
}

/// STS also rejects a valid token if it cannot fetch the key of the identity provider.
async fn exchange_token(request: &ProviderRequest) -> io::Result<String> {
    for delay_ms in [100, 400, 1600] {
        match request.send().await {
            Err(error) if error.to_string().contains("InvalidIdentityToken") => {
                time::sleep(Duration::from_millis(delay_ms)).await;
            }
            outcome => return outcome,
        }
    }
    request.send().await
}

fn sts_request(url: &str, environment: &Environment) -> io::Result<ProviderRequest> {
    let mut sts = request(url, environment)?;
    sts.proxy = environment.https_proxy();
    Ok(sts)
}

/// Whether a server answers a request without a token as STS does. The root element of an S3 error is `Error`.
pub(super) async fn has_sts(url: &str, role: &Role, environment: &Environment) -> io::Result<bool> {
    let request = assume(sts_request(url, environment)?, role, Some(""));
    let (status, body) = request.response().await?;
    let body = String::from_utf8_lossy(&body);
    // An emulator may issue credentials without checking the token.
    let is_sts = ["<ErrorResponse", "<AssumeRoleWithWebIdentityResponse"].iter().any(|root| body.contains(root));
    let error = request.refusal(status, &body);
    if !is_sts && error.kind() == TRANSIENT { Err(error) } else { Ok(is_sts) }
}

pub(super) async fn fetch(plan: &Plan, environment: &Environment) -> Fetched<Loaded> {
    let sts = |url: &str| sts_request(url, environment);
    let mut url = plan.sts_url.as_str();
    let mut current = match &plan.source {
        Source::Keys(keys) => (keys.clone(), None),
        Source::WebIdentity { token_file, role } => {
            let token = read_token(token_file)?;
            url = plan.sts_url_for(&token);
            from_xml(&exchange_token(&assume(sts(url)?, role, Some(&token)).hiding(&token)).await?)?
        }
        Source::Process(command) => from_json(&run_process(command).await?, "SessionToken")?,
        Source::Container => from_json(&container_request(environment)?.send().await?, "Token")?,
        Source::Instance => {
            let named = |error: io::Error| {
                io::Error::new(
                    error.kind(),
                    format!("no other AWS credentials are configured, and EC2 instance metadata has none: {error}"),
                )
            };
            from_json(&instance_metadata(environment).await.map_err(named)?, "Token")?
        }
    };
    for role in &plan.roles {
        let request =
            Signer::new(&current.0, &plan.sts_region, "sts", time::wall_clock_ms()).sign(assume(sts(url)?, role, None));
        current = from_xml(&request.send().await?)?;
    }
    let role = plan.roles.last().map(|role| role.arn.as_str());
    tracing::debug!(access_key_id = current.0.key_id, role, "loaded AWS credentials");
    Ok((
        Loaded { credentials: current.0, is_of_instance: plan.source == Source::Instance && role.is_none() },
        current.1,
    ))
}

#[cfg(feature = "client-tls")]
fn request(url: &str, environment: &Environment) -> io::Result<ProviderRequest> {
    let mut ssl = crate::ssl::SslConfig::default();
    ssl.trust_store.location = environment.get("AWS_CA_BUNDLE").map(str::to_owned);
    let tls = url.starts_with("https:").then(|| ssl.client()).transpose().map_err(io::Error::other)?;
    Ok(ProviderRequest::get(url, tls))
}

#[cfg(not(feature = "client-tls"))]
fn request(url: &str, _: &Environment) -> io::Result<ProviderRequest> {
    Ok(ProviderRequest::get(url, None))
}

fn assume(sts: ProviderRequest, role: &Role, web_identity: Option<&str>) -> ProviderRequest {
    let (action, proof) = match web_identity {
        Some(token) => ("AssumeRoleWithWebIdentity", ("WebIdentityToken", token)),
        None => ("AssumeRole", ("ExternalId", role.external_id.as_deref().unwrap_or_default())),
    };
    sts.form(&[
        ("Action", action),
        ("Version", "2011-06-15"),
        ("RoleArn", &role.arn),
        ("RoleSessionName", &role.session_name),
        ("DurationSeconds", role.duration_seconds.as_deref().unwrap_or_default()),
        proof,
    ])
}

/// The credentials endpoint of ECS, or of EKS Pod Identity.
pub(super) fn container_url(environment: &Environment) -> Option<String> {
    let relative =
        environment.get("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI").map(|path| format!("http://169.254.170.2{path}"));
    relative.or_else(|| environment.get("AWS_CONTAINER_CREDENTIALS_FULL_URI").map(str::to_owned))
}

pub(super) fn container_request(environment: &Environment) -> io::Result<ProviderRequest> {
    let url = container_url(environment).unwrap_or_default();
    let uri: Uri = url.parse().unwrap_or_default();
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_local = CONTAINER_HOSTS.contains(&host) || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    if !is_local && !url.starts_with("https:") {
        return Err(io::Error::other("AWS_CONTAINER_CREDENTIALS_FULL_URI must be an HTTPS URL or a local address"));
    }
    let request = request(&url, environment)?;
    let token = environment.get("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE").map(read_token).transpose()?;
    Ok(match token.as_deref().or(environment.get("AWS_CONTAINER_AUTHORIZATION_TOKEN")) {
        Some(token) => request.header("authorization", token).hiding(token),
        None => request,
    })
}

/// Gets the credentials of the instance profile by IMDSv2.
async fn instance_metadata(environment: &Environment) -> io::Result<String> {
    if environment.is_true("AWS_EC2_METADATA_DISABLED") {
        return Err(io::Error::other("AWS_EC2_METADATA_DISABLED is true"));
    }
    let is_ipv6 =
        environment.get("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE").is_some_and(|mode| mode.eq_ignore_ascii_case("IPv6"));
    let default = if is_ipv6 { "http://[fd00:ec2::254]" } else { "http://169.254.169.254" };
    let endpoint = environment.get("AWS_EC2_METADATA_SERVICE_ENDPOINT").unwrap_or(default).trim_end_matches('/');
    let call = |method: Method, path: &str| {
        let mut call = request(&format!("{endpoint}/latest/{path}"), environment)?;
        (call.method, call.timeout) = (method, INSTANCE_TIMEOUT);
        io::Result::Ok(call)
    };
    let token = call(Method::PUT, "api/token")?.header("x-aws-ec2-metadata-token-ttl-seconds", "60").send().await;
    let allows_version_1 = environment
        .get("AWS_IMDSV1_FALLBACK")
        .is_some_and(|value| ["true", "1", "on", "yes", "y"].contains(&value.to_ascii_lowercase().as_str()));
    let token = match token {
        Err(cause) if allows_version_1 && cause.kind() != TRANSIENT => {
            tracing::warn!(%cause, "instance metadata refused a session token; using IMDSv1 because of AWS_IMDSV1_FALLBACK");
            None
        }
        token => Some(token?),
    };
    let get = |role: &str| {
        let call = call(Method::GET, &format!("meta-data/iam/security-credentials/{role}"))?;
        io::Result::Ok(
            token.iter().fold(call, |call, token| call.header("x-aws-ec2-metadata-token", token.trim()).hiding(token)),
        )
    };
    let role = get("")?.send().await?;
    get(role.trim())?.send().await
}

/// Runs `credential_process`. Its output is read after it exits, so the capacity of the pipe bounds it. Its standard
/// error may contain secrets, and is discarded.
async fn run_process(command: &str) -> io::Result<String> {
    let failed = |cause: &dyn std::fmt::Display| io::Error::other(format!("`credential_process` failed: {cause}"));
    let child = Command::new("sh")
        .args(["-c", command])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn();
    let mut child = child.map_err(|error| failed(&error))?;
    let started = time::Instant::now();
    let status = loop {
        match child.try_wait()? {
            Some(status) => break status,
            None if started.elapsed() > PROCESS_TIMEOUT => child.kill()?,
            None => {}
        }
        time::sleep(PROCESS_POLL_INTERVAL).await;
    };
    match child.stdout.take() {
        Some(output) if status.success() => task::blocking("credential-process", || io::read_to_string(output)).await,
        _ if started.elapsed() > PROCESS_TIMEOUT => Err(failed(&"timeout")),
        _ => Err(failed(&status)),
    }
}

fn from_xml(body: &str) -> Fetched<Credentials> {
    from_fields("SessionToken", |name| xml_text(body, name))
}

pub(super) fn from_json(body: &str, token_field: &str) -> Fetched<Credentials> {
    let json: Value = serde_json::from_str(body).unwrap_or_default();
    from_fields(token_field, |name| json.get(name)?.as_str())
}

fn from_fields<'v>(token_field: &str, get: impl Fn(&str) -> Option<&'v str>) -> Fetched<Credentials> {
    let credentials =
        Credentials::read(["AccessKeyId", "SecretAccessKey", token_field], &get).map_err(io::Error::other)?;
    let credentials = credentials.ok_or_else(|| io::Error::other("the response has no `AccessKeyId`"))?;
    // A time without an offset counts as unknown, which only causes earlier renewals.
    let has_offset = |text: &&str| text.split_once('T').is_some_and(|(_, time)| time.contains(['Z', '+', '-']));
    let expiry = get("Expiration").filter(has_offset);
    Ok((credentials, expiry.and_then(iso8601::parse).filter(|ms| *ms >= 0)))
}

#[cfg(test)]
mod tests {
    use ottla_env::net::TcpListener;

    use super::*;

    #[test]
    fn a_rejected_identity_token_is_sent_four_times() {
        task::Runtime::new(1).unwrap().block_on(async {
            let socket = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
            let request = ProviderRequest::get(&format!("http://{}", socket.local_addr().unwrap()), None);
            task::spawn("sts", async move {
                for status in [400, 400, 400, 400, 400, 200] {
                    let (stream, _) = socket.accept().await.unwrap();
                    stream.read(&mut [0; 4096]).await.unwrap();
                    let response = format!("HTTP/1.1 {status} X\r\n\r\n<Code>InvalidIdentityToken</Code>");
                    stream.write_all(response.as_bytes()).await.unwrap();
                }
            });
            assert_ne!(exchange_token(&request).await.unwrap_err().kind(), TRANSIENT);
            assert!(exchange_token(&request).await.is_ok());
        });
    }
}
