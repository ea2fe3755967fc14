//! Metrics and health of the node that serves the console. The console implements these actions.

use super::action::{Action, Server};
use crate::parameters::{Kind, may};

const NODE: Action = Action { server: Server::Node, ..Action::READS };

pub(super) const ACTIONS: &[Action] = &[
    Action {
        name: "describe_console",
        title: "Describe the console",
        description: "The console's version, access mode (read-only or not), server URLs, and the actions that the user is allowed to perform; `actions` is null if all are allowed. `denied` lists those that ACLs deny, and is null if the console does not know the ACLs.",
        parameters: &[
            may("topic", Kind::Text, "Check the ACLs of this topic"),
            may("group", Kind::Text, "Check the ACLs of this group"),
            may("subject", Kind::Text, "Check the ACLs of this subject"),
        ],
        route: "GET /console",
        command: "ottla --version",
        ..NODE
    },
    Action {
        name: "node_figures",
        title: "Show this node's traffic",
        description: "Throughput and latency of this node over the last half hour.",
        parameters: &[may(
            "since",
            Kind::Number(0, i64::MAX),
            "Only points after this time, as Unix time in milliseconds",
        )],
        route: "GET /live",
        command: "ottla top",
        ..NODE
    },
    Action {
        name: "node_health",
        title: "Show the health of this node",
        description: "Results of the /livez, /healthz and /readyz checks.",
        route: "GET /health",
        command: "ottla doctor",
        ..NODE
    },
    Action {
        name: "list_client_metrics",
        title: "Show client metrics",
        description: "Metrics that clients have pushed to this node.",
        route: "GET /clients",
        ..NODE
    },
];
