//! New offsets for a group: the first call shows them, and returns the plan that the second one needs.

use std::sync::Arc;

use anyhow::{Context as _, ensure};
use ottla_admin::offsets::{Plan, Position};

use super::{Context, Effect, Tool, timestamp};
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
        may(
            "time",
            Kind::Text,
            "The time for to=time: a UTC date such as 2026-01-31T12:30, or Unix time in milliseconds",
        ),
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

fn position(arguments: &Arguments) -> anyhow::Result<Position> {
    let number = |name: &str| arguments.number(name).with_context(|| format!("the argument `{name}` is missing"));
    Ok(match arguments.required("to").as_str() {
        "latest" => Position::Latest,
        "offset" => Position::Offset(number("offset")?),
        "time" => Position::Time(timestamp(arguments)?),
        "shift" => Position::Shift(number("shift")?),
        _ => Position::Earliest,
    })
}

async fn reset(context: Arc<Context>, arguments: Arguments) -> anyhow::Result<Answer> {
    let (group, position) = (arguments.required("group"), position(&arguments)?);
    let plan = Plan::new(&context.admin, &group, &arguments.texts("topics"), position).await?;
    let name = plan.name(&group, position);
    let answer = match arguments.text("plan") {
        None => {
            Answer::new("Nothing was changed. Repeat the call with `plan` to apply these changes.").with("plan", name)
        }
        Some(given) => {
            ensure!(
                given == name,
                "the plan does not match this request, or the offsets have changed: call again without `plan`"
            );
            plan.execute(&context.admin, &group).await?;
            Answer::new("The offsets were changed.")
        }
    };
    let answer = plan.warning(position).into_iter().fold(answer, Answer::note);
    let is_done = arguments.text("plan").is_some();
    Ok(answer.with("executed", is_done).list("moves", &plan.moves, &arguments))
}
