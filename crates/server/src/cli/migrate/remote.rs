//! Checks a cluster with what its brokers disclose to a client.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Context as _;
use ottla_admin::configs::{self, BROKER, Property, TOPIC};
use ottla_balance::hidden_topics;
use ottla_client::Admin;
use ottla_client::cluster::Lane;
use ottla_client::connection::Connection;
use ottla_metadata::config::settings::Origin;
use ottla_metadata::config::{BrokerConfig, ConfigSource, Settings, migration};
use ottla_metadata::features::{self, METADATA_VERSION};
use ottla_metadata::records::ConfigRecord;
use ottla_metadata::{MetadataDelta, MetadataImage};
use ottla_protocol::ErrorCode;
use ottla_protocol::acl::AclFilter;
use ottla_protocol::messages::api_versions_request::ApiVersionsRequest;
use ottla_protocol::messages::describe_log_dirs_request::DescribeLogDirsRequest;
use ottla_protocol::tagged_fields;

use super::cluster::{self, Cluster, Program};
use super::report::{Effect, Report, listed};
use super::{Target, acls, listeners};

const TOPICS_PER_REQUEST: usize = 500;

/// What one broker discloses.
struct Broker {
    program: Program,
    features: Vec<(String, i16)>,
    properties: Vec<Property>,
}

pub(super) async fn check(admin: &Admin) -> anyhow::Result<Report> {
    let described = admin.describe_cluster().await?;
    let mut report = Report { subject: format!("cluster {}", described.cluster_id), ..Report::default() };
    report.not_checked.push(
        "what brokers do not disclose: passwords, JAAS files, keystores, references to config providers, Java options, \
         file permissions and dedicated controllers. Run `ottla migrate check FILE` on each node"
            .to_owned(),
    );
    let (mut cluster, mut delta) = (Cluster::default(), MetadataDelta::new(Arc::new(MetadataImage::default())));
    let mut brokers = BTreeMap::new();
    for id in described.brokers.iter().map(|broker| broker.id) {
        match read_broker(admin, id).await {
            Ok(broker) => drop(brokers.insert(id, broker)),
            Err(error) => report.not_checked.push(format!("broker {id}: {error:#}")),
        }
    }
    let features = &brokers.values().next().with_context(|| report.not_checked[1..].join("; "))?.features;
    let Some(&(_, metadata_version)) = features.iter().find(|(name, _)| name == METADATA_VERSION) else {
        let how = "migrate it to KRaft with Kafka 3.9, or copy it; see";
        report
            .add(Effect::Blocks, "feature", "the cluster uses ZooKeeper, or is older than Kafka 3.3")
            .remedy(how, "ottla link --help");
        return Ok(report);
    };
    let unsupported = features::unsupported(features.iter().map(|(name, level)| (name.as_str(), *level)));
    cluster::report_features(&unsupported, features.iter(), &mut report);
    let change = acls::Change { target: Target::Ottla, metadata_version, reads_groups: false };
    match admin.describe_acls(&AclFilter::ALL).await {
        Ok(all) => all.iter().for_each(|acl| change.check(acl, &mut report)),
        Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => {}
        Err(error) => report.not_checked.push(format!("the ACLs: {error}")),
    }
    match admin.describe_quorum().await {
        Ok(quorum) => {
            cluster.voters = quorum.voters.iter().map(|voter| voter.id).collect();
            cluster.leader_id = Some(quorum.leader_id);
        }
        Err(error) => report.not_checked.push(format!("the quorum: {error}")),
    }
    for (id, broker) in &brokers {
        cluster.programs.insert(*id, broker.program);
        for (source, name) in
            [(ConfigSource::DynamicBroker, id.to_string()), (ConfigSource::DynamicDefaultBroker, String::new())]
        {
            let hidden = store(&mut delta, BROKER, &name, &broker.properties, source)?;
            if !hidden.is_empty() {
                report.not_checked.push(format!("the hidden dynamic values of broker {id}: {}", hidden.join(", ")));
            }
        }
        let hidden = hidden_topics::on_broker(admin, *id).await.unwrap_or_default();
        report.not_checked.extend(hidden_topics::summary(&hidden).filter(|line| !report.not_checked.contains(line)));
    }
    let unread = read_topics(admin, &mut delta).await?;
    if !unread.is_empty() {
        report.not_checked.push(format!("the properties of topics {}", listed(unread)));
    }
    cluster.image = Arc::new(delta.apply(0, 0));
    cluster::check_topics(&cluster.image, &mut report);
    for (id, broker) in brokers.iter().filter(|(_, broker)| broker.program != Program::Ottla) {
        check_broker(*id, &broker.properties, &cluster, &mut report);
    }
    cluster.add_next_nodes(Target::Ottla, &mut report);
    Ok(report)
}

/// Says which brokers run which program.
pub(super) async fn programs(admin: &Admin) -> anyhow::Result<String> {
    let (mut ottla, mut kafka) = (Vec::new(), Vec::new());
    for broker in admin.describe_cluster().await?.brokers {
        let connection = admin.cluster().broker(Lane::General, broker.id).await?;
        if is_ottla(&connection).await? { &mut ottla } else { &mut kafka }.push(broker.id.to_string());
    }
    let named = |ids: Vec<String>| if ids.is_empty() { "none".to_owned() } else { ids.join(", ") };
    Ok(format!("Brokers with Ottla: {}. With Apache Kafka: {}.", named(ottla), named(kafka)))
}

async fn is_ottla(connection: &Connection) -> anyhow::Result<bool> {
    let mut request = DescribeLogDirsRequest { topics: Some(Vec::new()), ..Default::default() };
    if connection.version::<DescribeLogDirsRequest<'_>>()? >= 2 {
        let _ = request.unknown_tagged_fields.push(tagged_fields::DAMAGED_REPLICAS, &[]);
    }
    Ok(connection.send(&request).await?.decode()?.unknown_tagged_fields.get(tagged_fields::DAMAGED_REPLICAS).is_some())
}

async fn read_broker(admin: &Admin, id: i32) -> anyhow::Result<Broker> {
    let connection = admin.cluster().broker(Lane::General, id).await?;
    let (client_software_name, client_software_version) = ("ottla-cli", env!("CARGO_PKG_VERSION"));
    let request = ApiVersionsRequest { client_software_name, client_software_version, ..Default::default() };
    let response = connection.send(&request).await?;
    let versions = response.decode()?;
    let newest = versions.supported_features.iter().find(|feature| feature.name == METADATA_VERSION);
    let features = versions.finalized_features.iter().map(|it| (it.name.to_owned(), it.max_version_level)).collect();
    let program = Program::of(is_ottla(&connection).await?, newest.map(|feature| feature.max_version));
    Ok(Broker { program, features, properties: configs::of_node(&connection, id).await? })
}

/// Returns the topics whose properties cannot be read.
async fn read_topics(admin: &Admin, delta: &mut MetadataDelta) -> anyhow::Result<Vec<String>> {
    let (topics, mut unread) = (admin.list_topics().await?, Vec::new());
    let names: Vec<&str> = topics.iter().map(|topic| &*topic.name).collect();
    for names in names.chunks(TOPICS_PER_REQUEST) {
        for topic in configs::describe(&admin.cluster().any_broker().await?, TOPIC, names, None).await? {
            match topic.properties {
                Ok(properties) => drop(store(delta, TOPIC, &topic.name, &properties, ConfigSource::Topic)?),
                Err(_) => unread.push(topic.name),
            }
        }
    }
    Ok(unread)
}

/// The names and values that are set in one layer. A hidden value is `None`.
fn layer(properties: &[Property], source: ConfigSource) -> impl Iterator<Item = (&str, Option<&str>)> {
    properties.iter().filter_map(move |property| {
        let place = property.places.iter().find(|place| place.source == source as i8 && place.name == property.name);
        let value = place.map(|place| &place.value).or((property.source == source as i8).then_some(&property.value));
        // Kafka also reports a property as set if one of its synonyms is.
        let value = value.filter(|_| place.is_some() || property.places.is_empty())?;
        Some((property.name.as_str(), value.as_deref()))
    })
}

/// Adds the values of one layer to the metadata, and returns the names of the hidden ones.
fn store(
    delta: &mut MetadataDelta,
    resource_type: i8,
    resource: &str,
    properties: &[Property],
    source: ConfigSource,
) -> anyhow::Result<Vec<String>> {
    let mut hidden = Vec::new();
    for (name, value) in layer(properties, source) {
        let (resource_name, name, value) = (resource.to_owned(), name.to_owned(), value.map(str::to_owned));
        match value {
            Some(_) => delta.replay(&ConfigRecord { resource_type, resource_name, name, value }.into())?,
            None => hidden.push(name),
        }
    }
    Ok(hidden)
}

fn check_broker(id: i32, properties: &[Property], cluster: &Cluster, report: &mut Report) {
    let mut settings = Settings::empty();
    for (name, value) in layer(properties, ConfigSource::StaticBroker) {
        value.into_iter().for_each(|value| settings.insert(name, value, Origin::Flag));
    }
    settings.mark_resolved();
    let named = |text: &String| format!("broker {id}: {}", text.replace(&format!("{}: ", Origin::Flag), ""));
    match BrokerConfig::diagnose(&settings) {
        Err(error) => {
            report.add_all(Effect::Blocks, "startup", error.problems.iter().map(named));
            report.not_checked.push(format!("the dynamic properties of broker {id}, until its file is valid"));
        }
        Ok((config, warnings)) => {
            let warnings = warnings.iter().filter(|(code, ..)| super::node::is_a_change(code));
            report.add_all(Effect::Changes, "configuration", warnings.map(|(.., message)| named(message)));
            cluster::report_conflicts(&migration::conflicts(&config, &cluster.image), &config, report);
            listeners::check_properties(&config, &config.settings, report);
            cluster.check(&config, report);
        }
    }
}
