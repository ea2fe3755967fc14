//! New offsets for a group: the first call shows them, and returns the plan that the second one needs.

use std::sync::Arc;

use anyhow::Context as _;
use ottla_actions::catalog;

use super::{Context, Effect, Tool, listed};
use crate::cli::mcp::answer::{Answer, LIMIT, SKIP};
use crate::cli::mcp::parameters::{Arguments, Kind, may, must};

pub(super) const TOOLS: &[Tool] = &[Tool {
    name: "reset_group_offsets",
    title: "Reset the offsets of a group",
    description: "Resets the committed offsets of an empty group. The first call is a dry run that shows the \
                  changes and returns a `plan`. Show the changes to the user, then repeat the call with that `plan` \
                  to apply them.",
    parameters: &[
        must("group", Kind::Text, "Group ID"),
        must("to", Kind::OneOf(&["earliest", "latest", "offset", "time", "shift"]), "New position"),
        may("offset", Kind::Number(0, i64::MAX), "The offset for to=offset"),
        may("time", Kind::Text, "The time for to=time: a UTC date such as 2026-01-31T12:30, or Unix time"),
        may(
            "shift",
            Kind::Number(i64::MIN, i64::MAX),
            "Number of records to shift by for to=shift; negative values shift backward",
        ),
        may("topics", Kind::Texts, "Topics, or TOPIC:PARTITION; defaults to all topics with committed offsets"),
        may("plan", Kind::Text, "The `plan` returned by the first call, to execute it"),
        SKIP,
        LIMIT,
    ],
    effect: Effect::Destroys,
    run: |context, arguments| Box::pin(reset(context, arguments)),
}];

async fn reset(context: Arc<Context>, arguments: Arguments) -> anyhow::Result<Answer> {
    let given = arguments.values().clone();
    listed::run(catalog::find("reset_group_offsets").context("unknown action")?, &context, given.into()).await
}
