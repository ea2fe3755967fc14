use ottla_env::fs;
use ottla_env::task::Runtime;

use super::*;

fn config(properties: &[(&str, &str)]) -> Config {
    Config(properties.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect())
}

/// A PEM key continues on the next line after each backslash.
const SECRETS: &str = "password=old\nkey=-----BEGIN PRIVATE KEY-----\\n\\\n  MIIEvQ\\u003d\\n\\\r\n  -----END PRIVATE KEY-----\npassword=p\\=w\n";
const KEY: &str = "-----BEGIN PRIVATE KEY-----\nMIIEvQ=\n-----END PRIVATE KEY-----";

#[test]
fn references_are_replaced_by_values_that_the_worker_may_read() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path().to_str().unwrap();
    fs::write_atomically(directory.path().join("secrets.properties"), SECRETS).unwrap();
    fs::write_atomically(directory.path().join("token"), "t").unwrap();
    let providers = Providers::new(&config(&[
        ("config.providers", "file, dir,env"),
        ("config.providers.file.class", "org.apache.kafka.common.config.provider.FileConfigProvider"),
        ("config.providers.file.param.allowed.paths", root),
        ("config.providers.dir.class", "org.apache.kafka.common.config.provider.DirectoryConfigProvider"),
        ("config.providers.env.class", "org.apache.kafka.common.config.provider.EnvVarConfigProvider"),
        ("config.providers.env.param.allowlist.pattern", "PAT.*"),
    ]))
    .unwrap();
    Runtime::new(1).unwrap().block_on(async {
        let resolve = async |value: &str| providers.resolve(&config(&[("v", value)])).await.map(|c| c.0["v"].clone());
        let password = format!("a${{file:{root}/secrets.properties:password}}b");
        assert_eq!(resolve(&password).await.unwrap(), "ap=wb");
        assert_eq!(resolve(&format!("${{file:{root}/secrets.properties:key}}")).await.unwrap(), KEY);
        assert_eq!(resolve(&format!("${{dir:{root}:token}}")).await.unwrap(), "t");
        assert_eq!(resolve("${env:PATH}").await.unwrap(), std::env::var("PATH").unwrap());
        assert_eq!(resolve("${other:x} ${").await.unwrap(), "${other:x} ${");
        for refused in [
            "${file:/etc/hostname:x}".to_owned(),
            format!("${{file:{root}/../x:y}}"),
            format!("${{dir:{root}:../x}}"),
            format!("${{file:{root}/secrets.properties:none}}"),
            "${env:HOME}".to_owned(),
        ] {
            assert!(resolve(&refused).await.is_err(), "{refused}");
        }
    });
}

#[test]
fn tasks_keep_the_references_of_their_connector() {
    let (connector, resolved) =
        (config(&[("password", "${env:P}"), ("a", "b")]), config(&[("password", "s"), ("a", "b")]));
    let mut task = config(&[("password", "s"), ("a", "c")]);
    with_references(&mut task, &connector, &resolved);
    assert_eq!(task, config(&[("password", "${env:P}"), ("a", "c")]));
}
