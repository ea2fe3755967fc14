//! The choice of credentials and regions. No test here opens a connection.

use super::plan::Source;
use super::*;

const CONFIG: &str = "[profile outer] # comment\nrole_arn = outer\nsource_profile = inner\nregion = cn-north-1 ; comment\n\
    s3 =\n  region = nested\n[profile inner]\nrole_arn=inner\nsource_profile=keys\n\
    [profile cycle]\nrole_arn=r\nsource_profile=cycle\n[profile sso]\nsso_session=s\n[sso-session keys]\nrole_arn=no\n";

fn environment(variables: &[(&str, &str)]) -> Environment {
    Environment(variables.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect())
}

fn plan(options: &str, variables: &[(&str, &str)]) -> Result<Plan, String> {
    let mut profiles = Profiles::default();
    profiles.add(CONFIG, true)?;
    profiles.add("[keys]\n  AWS_ACCESS_KEY_ID = id\n  aws_secret_access_key = a#b=\n", false)?;
    let jaas = JaasConfig::parse(&format!("IAMLoginModule required {options};")).unwrap();
    Plan::new(&Options::read(Some(&jaas))?, &environment(variables), &profiles)
}

#[test]
fn roles_are_assumed_from_the_source_profile_outwards() {
    let plan = plan("awsProfileName=outer", &[]).unwrap();
    assert_eq!(plan.source, Source::Keys(Credentials { key_id: "id".to_owned(), secret: "a#b=".into(), token: None }));
    assert_eq!(plan.roles.iter().map(|role| role.arn.as_str()).collect::<Vec<_>>(), ["inner", "outer"]);
    assert_eq!(plan.sts_url, "https://sts.cn-north-1.amazonaws.com.cn");
}

#[test]
fn a_profile_selects_the_sts_endpoint() {
    const AMAZON: &str = "https://sts.amazonaws.com";
    let (role, foreign, public) =
        ("arn:aws:iam::111122223333:role/r", "arn:minio:iam:::role/r", "https://id.example.com");
    let none = ("", "");
    for (setting, variable, role, issuer, expected) in [
        ("services = both", none, role, public, "explicit"),
        ("services = both", none, foreign, public, "explicit"),
        ("services = both", ("AWS_ENDPOINT_URL", "variable"), foreign, public, "variable"),
        ("services = both", ("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true"), role, public, AMAZON),
        ("services = s3", none, role, public, AMAZON),
        ("services = missing", none, role, public, AMAZON),
        ("ignore_configured_endpoint_urls = true", none, foreign, public, AMAZON),
        ("", ("AWS_ENDPOINT_URL_STS", "variable"), foreign, public, "variable"),
        ("", none, foreign, public, "general"),
        ("", none, role, "http://id.example.com", "general"),
        ("", none, role, "https://kubernetes.default.svc.cluster.local", "general"),
        ("", none, role, "accounts.google.com", AMAZON),
        ("", none, role, "", AMAZON),
    ] {
        let text = format!(
            "[services both]\nsts =\n  endpoint_url = explicit\ns3 =\n  endpoint_url = s3\n\
             [services s3]\ns3 =\n  endpoint_url = s3\n\
             [default]\nendpoint_url = general\nweb_identity_token_file = f\nrole_arn = {role}\n{setting}"
        );
        let mut profiles = Profiles::default();
        profiles.add(&text, true).unwrap();
        let plan = Plan::new(&Options::read(None).unwrap(), &environment(&[variable]), &profiles).unwrap();
        let token = format!("x.{}.y", URL_SAFE_NO_PAD.encode(format!(r#"{{"iss":"{issuer}","aud":"custom"}}"#)));
        assert_eq!(plan.sts_url_for(&token), expected, "{setting} {variable:?} {role} {issuer}");
    }
}

#[test]
fn the_european_sovereign_cloud_has_its_own_domain() {
    let plan = plan("awsStsRegion=\"eusc-de-east-1\"", &[]).unwrap();
    assert_eq!(plan.sts_url, "https://sts.eusc-de-east-1.amazonaws.eu");
}

#[test]
fn the_default_chain_has_the_order_of_the_java_library() {
    let all = [
        ("AWS_ACCESS_KEY_ID", "env"),
        ("AWS_SECRET_ACCESS_KEY", "s"),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", "f"),
        ("AWS_ROLE_ARN", "r"),
        ("AWS_PROFILE", "keys"),
        ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/c"),
    ];
    let source = |from: usize| plan("", &all[from..]).unwrap().source;
    assert!(matches!(source(0), Source::Keys(keys) if keys.key_id == "env"));
    assert!(matches!(source(2), Source::WebIdentity { .. }));
    assert!(matches!(source(4), Source::Keys(keys) if keys.key_id == "id"));
    assert_eq!((source(5), source(6)), (Source::Container, Source::Instance));
}

#[test]
fn a_mistake_does_not_select_another_identity() {
    for (options, expected) in [
        ("awsProfileName=missing", "does not exist"),
        ("awsProfileName=cycle", "circular"),
        ("awsProfileName=sso", "sso_session"),
        ("awsProfilName=keys", "awsProfilName"),
        ("awsRoleArn=r awsProfileName=keys", "cannot be combined"),
        ("awsRoleArn=r awsRoleAccessKeyId=k", "awsRoleSecretAccessKey"),
        ("awsRoleArn=r awsAddDefaultProviders=true", "no fallback"),
        ("awsRoleArn=r awsStsRegion=\"example.com/\"", "not an AWS region"),
        ("awsRoleSessionName=s", "needs `awsRoleArn`"),
    ] {
        let error = plan(options, &[]).unwrap_err();
        assert!(error.contains(expected), "{options}: {error}");
    }
    assert!(plan("", &[("AWS_PROFILE", "missing")]).is_err());
    let error = Profiles::default().add("[a]\nsecret", false).unwrap_err();
    assert!(error.starts_with("line 2") && !error.contains("secret"), "{error}");
}

#[test]
fn container_credentials_need_tls_or_a_local_address() {
    let is_valid =
        |url| credentials::container_request(&environment(&[("AWS_CONTAINER_CREDENTIALS_FULL_URI", url)])).is_ok();
    assert!(
        is_valid("http://[::1]:9/c") && !is_valid("http://example.com/c") && !is_valid("http://localhost@example.com/")
    );
}

#[test]
fn expiry_times_are_read() {
    let expiry = |time: &str| {
        let body = format!(r#"{{"AccessKeyId":"k","SecretAccessKey":"s","Expiration":"{time}"}}"#);
        credentials::from_json(&body, "Token").unwrap().1
    };
    for time in ["1970-01-01T00:01:00Z", "1970-01-01T00:01:00.000Z", "1970-01-01T00:01:00+00:00"] {
        assert_eq!(expiry(time), Some(60_000), "{time}");
    }
    assert_eq!(expiry("1970-01-01T01:01:00+01:00"), Some(60_000));
    assert_eq!(expiry("1969-12-31T16:01:00-08:00"), Some(60_000));
    // Go's `time.Time` is written with up to nine digits, and as the year 1 if it is not set.
    assert_eq!(expiry("1970-01-01T00:01:00.123456789Z"), Some(60_123));
    for time in ["0001-01-01T00:00:00Z", "1970-01-01T00:01:00", "1970-02-30T00:01:00Z", "Z", ""] {
        assert_eq!(expiry(time), None, "{time}");
    }
}

#[test]
fn the_region_is_found_in_host_names() {
    assert_eq!(region_of_host("b-1.us-east-1.abc.c2.kafka.eu-central-1.amazonaws.com"), Some("eu-central-1"));
    assert_eq!(region_of_host("boot-x.c1.kafka-serverless.us-gov-west-1.amazonaws.com"), Some("us-gov-west-1"));
    assert_eq!(region_of_host("eu-kafka-1.example.com"), None);
}
