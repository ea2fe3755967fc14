//! Commands for users, such as `stop 2`, on standard input. The end of the input does not stop the cluster.

use std::io::{self, IsTerminal as _};

use anyhow::{Context as _, bail, ensure};
use ottla_env::time;
use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;
use tokio::sync::mpsc::Receiver;

use super::cluster::{Action, Cluster};
use super::node::{Node, State};
use super::{TIMEOUT, WATCH_INTERVAL};
use crate::cli::json_lines::{self, LINE_MAX, Line};
use crate::output;

/// The longest line that a terminal delivers.
const TERMINAL_LINE_MAX: usize = 4096;

/// The source of the commands.
pub(in crate::cli) enum Prompt {
    Disabled,
    Terminal,
    /// A pipe or a file.
    Stream(Receiver<Line>),
}

impl Prompt {
    /// Reads only if the command was typed at a shell, so that it never takes the input of a script or a pager.
    pub(super) fn if_typed() -> Self {
        if output::is_typed() && io::stdout().is_terminal() { Self::Terminal } else { Self::Disabled }
    }

    /// Reads any standard input.
    pub(in crate::cli) fn open() -> io::Result<Self> {
        if io::stdin().is_terminal() { Ok(Self::Terminal) } else { json_lines::input().map(Self::Stream) }
    }

    pub(super) fn is_enabled(&self) -> bool {
        !matches!(self, Self::Disabled)
    }

    /// Waits for a line that is not blank, and returns it in lower case. Meanwhile, reports the nodes that exit, and
    /// fails if that leaves none.
    pub(in crate::cli) async fn next_line(&mut self, cluster: &mut Cluster) -> anyhow::Result<String> {
        loop {
            time::sleep(WATCH_INTERVAL).await;
            let exited = cluster.check()?;
            for (id, report) in &exited {
                output::note(&format!("{report}\n  log file: {}", cluster.nodes[id - 1].log.path().display()));
            }
            let is_any_left = cluster.nodes.iter().any(|node| node.state() != State::Stopped);
            ensure!(exited.is_empty() || is_any_left, "all nodes have exited");
            let line = match self {
                Self::Disabled => None,
                Self::Terminal => read_terminal(),
                Self::Stream(lines) => lines.try_recv().ok(),
            };
            match line {
                Some(Line::Whole(bytes)) if !bytes.trim_ascii().is_empty() => {
                    return Ok(String::from_utf8_lossy(&bytes).to_lowercase());
                }
                Some(Line::TooLong) => output::note(&format!("error: the line is longer than {LINE_MAX} bytes")),
                _ => {}
            }
        }
    }
}

/// Returns a line that has been typed. This must not block: the system suspends a background job that reads from its
/// terminal, also one that was moved to the background during the read.
fn read_terminal() -> Option<Line> {
    let stdin = io::stdin();
    let is_background = tcgetpgrp(&stdin).is_ok_and(|foreground| foreground != getpgrp());
    if is_background || rustix::io::ioctl_fionread(&stdin).ok()? == 0 {
        return None;
    }
    let mut line = [0_u8; TERMINAL_LINE_MAX];
    let length = rustix::io::read(&stdin, &mut line[..]).ok()?;
    Some(Line::Whole(line[..length].to_vec()))
}

/// Splits a line, without the optional nouns of `stop node 2` and `add consumer`.
pub(in crate::cli) fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().filter(|word| !matches!(*word, "node" | "consumer")).collect()
}

/// Lists the commands, with further ones of the caller.
pub(in crate::cli) fn help(further: &[(&str, &str)]) -> String {
    let first = [
        ("stop NODE", "shut a node down gracefully"),
        ("kill NODE", "crash a node"),
        ("start NODE", "start a stopped node with its data"),
        ("restart NODE", "stop a node and start it again"),
        ("pause NODE", "make a node hang"),
        ("resume NODE", "continue a paused node"),
    ];
    let last = [("status", "show what is running"), ("quit", "stop the cluster, as Ctrl-C does")];
    let rows = first.iter().chain(further).chain(&last).map(|(usage, effect)| format!("  {usage:<17}{effect}"));
    rows.collect::<Vec<_>>().join("\n")
}

/// Executes `status` or a command for a node, and returns the response.
pub(in crate::cli) async fn execute(cluster: &mut Cluster, words: &[&str]) -> anyhow::Result<String> {
    let actions: &[Action] = match words {
        ["status"] => return Ok(cluster.nodes.iter().map(describe).collect::<Vec<_>>().join("\n")),
        ["stop", ..] => &[Action::Stop],
        ["kill", ..] => &[Action::Kill],
        ["start", ..] => &[Action::Start],
        ["restart", ..] => &[Action::Stop, Action::Start],
        ["pause", ..] => &[Action::Pause],
        ["resume", ..] => &[Action::Resume],
        _ => bail!("unknown command; type `help` for a list"),
    };
    let count = cluster.nodes.len();
    let id = match words {
        [_, id] => id.parse::<usize>().ok().filter(|id| (1..=count).contains(id)),
        _ => None,
    };
    let id = id.with_context(|| format!("specify one node from 1 to {count}, as in `{} {count}`", words[0]))?;
    // A stopped node can be restarted too.
    let skipped = if cluster.nodes[id - 1].state() == State::Stopped { actions.len() - 1 } else { 0 };
    for action in &actions[skipped..] {
        match time::timeout(TIMEOUT, cluster.act(*action, id)).await {
            Ok(outcome) => outcome?,
            Err(time::Elapsed) => bail!("timed out after {} s; see `status`", TIMEOUT.as_secs()),
        }
    }
    let warning =
        if cluster.has_quorum() { "" } else { "; without a majority of its voters, the cluster is unavailable" };
    Ok(format!("{}{warning}", describe(&cluster.nodes[id - 1])))
}

fn describe(node: &Node) -> String {
    format!("node {} is {}", node.id, node.state().name())
}

/// Prints a response on standard output, or an error on standard error.
pub(in crate::cli) fn respond(response: anyhow::Result<String>) {
    match response {
        Ok(text) => println!("{text}"),
        Err(error) => output::error(&error, None),
    }
}
