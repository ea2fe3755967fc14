//! The cluster as a whole, its brokers and their configuration.

use std::sync::Arc;

use ottla_admin::report;
use ottla_client::ErrorCode;
use ottla_client::admin::ConfigResource;
use ottla_client::admin::acl::Operation;
use ottla_link::status::{self, Overview};
use serde_json::{Value, json};

use super::action::{Action, Effect, cluster};
use super::configs::{self, DRY_RUN, SET, UNSET};
use super::preview::{PLAN, Preview};
use super::{config_previews, hidden_topics, storage};
use crate::fault::Fault;
use crate::parameters::{Arguments, Kind, Parameter, may, must};
use crate::scope::Scope;

const BROKER: Parameter = must("broker", Kind::Number(0, 2_147_483_647), "Broker ID");

pub(super) const ACTIONS: &[Action] = &[
    Action {
        name: "describe_cluster",
        title: "Describe the cluster",
        description: "Brokers, the controller quorum, and the partitions that are offline or under-replicated.",
        parameters: &[
            may("map", Kind::Flag, "Summarize by node and by topic instead of listing partitions"),
            may("contains", Kind::Text, "On the map, draw only topics whose names contain this text"),
            may("check_acls", Kind::Flag, "Report in `acls_hide_topics` whether there are topics you may not describe"),
        ],
        needs: &[cluster(Operation::Describe)],
        route: "GET /cluster",
        command: "ottla cluster describe",
        run: Some(|scope, arguments| Box::pin(describe(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "list_cluster_events",
        title: "Show cluster events",
        description: "Controller elections, brokers joining and leaving, and partition leader changes, with the \
                      causes observed by the active controller. Not available on Apache Kafka.",
        needs: &[cluster(Operation::Describe)],
        route: "GET /events",
        command: "ottla cluster describe --events",
        run: Some(|scope, _| Box::pin(events(scope))),
        ..Action::READS
    },
    Action {
        name: "explain_balance",
        title: "Explain automatic balancing",
        description: "Partitions moved by automatic balancing (ottla.auto.balance), the reason for each move, and why other partitions are not moved.",
        needs: &[cluster(Operation::Describe)],
        route: "GET /balance",
        command: "ottla cluster explain",
        run: Some(|scope, _| Box::pin(balance(scope))),
        ..Action::READS
    },
    Action {
        name: "list_links",
        title: "List cluster links",
        description: "Links that copy other clusters into this one, with the state, lag and problems of each topic.",
        needs: &[cluster(Operation::DescribeConfigs)],
        route: "GET /links",
        command: "ottla link list",
        run: Some(|scope, _| Box::pin(links(scope))),
        ..Action::READS
    },
    Action {
        name: "describe_broker_config",
        title: "Describe the configuration of a broker",
        description: "All broker properties with their values and sources.",
        parameters: &[BROKER],
        needs: &[cluster(Operation::DescribeConfigs)],
        route: "GET /brokers/{broker}/configs",
        command: "ottla kafka-configs --describe --all --entity-type=brokers --entity-name={broker}",
        run: Some(|scope, arguments| Box::pin(config(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "alter_broker_config",
        title: "Change the configuration of a broker",
        description: "Sets properties on a running broker, or resets them to the values in its properties file.",
        effect: Effect::Destroys,
        parameters: &[BROKER, SET, UNSET, DRY_RUN, PLAN],
        needs: &[cluster(Operation::AlterConfigs)],
        route: "POST /brokers/{broker}/configs",
        command: "ottla kafka-configs --alter --entity-type=brokers --entity-name={broker} --add-config={set,} --delete-config={unset,}",
        preview: Some(|scope, arguments| Box::pin(preview_alter_config(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(alter_config(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "list_log_dirs",
        title: "List log directories",
        description: "Log directories of all brokers, with their largest replicas.",
        parameters: &[may("by_topic", Kind::Flag, "Return an object that also has the total size of each topic")],
        needs: &[cluster(Operation::Describe)],
        route: "GET /log-dirs",
        command: "ottla kafka-log-dirs --describe",
        run: Some(|scope, arguments| Box::pin(log_dirs(scope, arguments))),
        ..Action::READS
    },
];

fn broker(arguments: &Arguments) -> i32 {
    arguments.number(BROKER.name()).and_then(|id| i32::try_from(id).ok()).unwrap_or(-1)
}

async fn describe(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let admin = scope.admin()?;
    let mut described = if arguments.flag("map") {
        let filter = arguments.text("contains");
        let map = report::cluster_map(&admin, filter.as_deref(), &|topic| scope.shows_topic(topic)).await?;
        json!(map)
    } else {
        let (found, quorum_error, warning) = report::cluster_with_quorum_error(&admin).await?;
        let mut described = json!(found);
        if let Some(error) = quorum_error {
            described["quorum_error"] = json!(error.to_string());
        }
        if let Some(warning) = warning {
            described["warning"] = json!(warning);
        }
        described
    };
    if let Some(fields) = described.as_object_mut() {
        if arguments.flag("check_acls") {
            fields.insert("acls_hide_topics".to_owned(), json!(hidden_topics::exist(&admin).await));
        }
        let own = scope.host().and_then(|host| host.node_id());
        fields.insert("node_id".to_owned(), json!(own));
        fields.insert("version".to_owned(), json!(env!("CARGO_PKG_VERSION")));
        fields.insert("read_only".to_owned(), json!(scope.is_read_only()));
    }
    Ok(described)
}

async fn events(scope: Arc<Scope>) -> Result<Value, Fault> {
    Ok(json!(report::events(&scope.admin()?).await?))
}

async fn links(scope: Arc<Scope>) -> Result<Value, Fault> {
    match status::overview(&scope.admin()?).await {
        Err(error) if error.code() == Some(ErrorCode::UnsupportedVersion) => Ok(json!(Overview::default())),
        overview => Ok(json!(overview?)),
    }
}

async fn balance(scope: Arc<Scope>) -> Result<Value, Fault> {
    Ok(json!(report::balance(&scope.admin()?).await?))
}

async fn config(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let id = broker(&arguments);
    let own = scope.host().filter(|host| host.node_id() == Some(id));
    let origins = own.map(|host| host.config_origins()).unwrap_or_default();
    configs::of_broker(&scope.admin()?, id, &origins).await
}

async fn preview_alter_config(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    config_previews::preview(&scope, ConfigResource::Broker(Some(broker(&arguments))), &arguments).await
}

async fn alter_config(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    configs::alter(&scope.admin()?, &ConfigResource::Broker(Some(broker(&arguments))), &arguments).await
}

async fn log_dirs(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    storage::log_dirs(&scope, arguments.flag("by_topic")).await
}
