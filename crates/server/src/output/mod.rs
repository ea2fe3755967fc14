//! Output of the tools: results on stdout as a table, JSON or YAML; errors, questions and progress on stderr. Colours
//! appear only on a terminal, and not if `NO_COLOR` is set.

mod table;
mod waiting;
pub(crate) mod yaml;

use std::fs::File;
use std::io::{self, BufRead, IsTerminal, Write};
use std::os::fd::AsFd as _;
use std::time::Duration;

use clap::{Args, ValueEnum};
use indicatif::{ProgressBar, ProgressStyle};
use ottla_client::admin::Listing;
use ottla_env::diagnostic::{Diagnostic, Diagnostics};
use ottla_security::Secret;
use rustix::fs::{Mode, OFlags};
use rustix::{process, termios};
use serde::Serialize;

pub(crate) use ottla_admin::units::{bytes_of, visible};
pub(crate) use table::{Table, one_line};
pub(crate) use waiting::{SILENCE, Waiting, announced, waiting};

/// Output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Aligned columns.
    Table,
    /// JSON.
    Json,
    /// YAML.
    Yaml,
}

/// The flag of every command that prints results.
#[derive(Debug, Clone, Args)]
pub(crate) struct OutputArgs {
    /// Output format
    #[arg(long = "output", short = 'o', value_enum, default_value = "table")]
    pub(crate) format: Format,
}

impl OutputArgs {
    /// Prints a result as data, or as the tables that `tables` returns.
    ///
    /// # Errors
    /// When stdout is closed.
    pub(crate) fn show<T: Serialize>(&self, result: &T, tables: impl FnOnce() -> Vec<Table>) -> anyhow::Result<()> {
        let mut out = io::stdout().lock();
        match self.format {
            Format::Json => writeln!(out, "{}", serde_json::to_string_pretty(result)?)?,
            Format::Yaml => write!(out, "{}", yaml::to_string(&serde_json::to_value(result)?))?,
            Format::Table => {
                let colours = colours(&io::stdout());
                for (i, table) in tables().iter().enumerate() {
                    let gap = if i > 0 { "\n" } else { "" };
                    write!(out, "{gap}{}", table.render(colours))?;
                }
            }
        }
        Ok(out.flush()?)
    }

    /// Prints a sentence about a finished change, or the result as data. A reader that has ended, such as `head`, must
    /// not keep the command from its further changes.
    ///
    /// # Errors
    /// When stdout cannot be written.
    pub(crate) fn done<T: Serialize>(&self, result: &T, sentence: &str) -> anyhow::Result<()> {
        let printed = match self.format {
            Format::Table => writeln!(io::stdout().lock(), "{sentence}").map_err(anyhow::Error::from),
            Format::Json | Format::Yaml => self.show(result, Vec::new),
        };
        printed.or_else(|error| if is_closed(&error) { Ok(()) } else { Err(error) })
    }
}

/// Whether the reader of our output closed it, as `head` does.
pub(crate) fn is_closed(error: &anyhow::Error) -> bool {
    let mut causes = error.chain().filter_map(|cause| cause.downcast_ref::<io::Error>());
    causes.any(|cause| cause.kind() == io::ErrorKind::BrokenPipe)
}

/// Whether colours are printed to a stream.
pub(crate) fn colours(stream: &impl IsTerminal) -> bool {
    stream.is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|v| v.is_empty())
}

/// An error with its causes in one line. A cause that the error before it has named already is not repeated.
pub(crate) fn with_causes(error: &anyhow::Error) -> String {
    let mut text = error.to_string();
    let mut said = text.clone();
    for cause in error.chain().skip(1) {
        let cause = cause.to_string();
        if !said.contains(&cause) {
            text.push_str(&format!(": {cause}"));
        }
        said = cause;
    }
    text
}

/// Prints an error with its causes and a hint.
pub(crate) fn error(error: &anyhow::Error, hint: Option<&str>) {
    let (red, bold, plain) = if colours(&io::stderr()) { ("\x1b[31;1m", "\x1b[1m", "\x1b[0m") } else { ("", "", "") };
    let mut text = format!("{red}error{plain}: {}", visible(&with_causes(error)));
    if let Some(hint) = hint {
        text.push_str(&format!("\n  {bold}hint{plain}: {hint}"));
    }
    // An error of a closed stderr has no other place to go.
    let _ = writeln!(io::stderr().lock(), "{text}");
}

/// Prints a remark on stderr.
pub(crate) fn note(text: &str) {
    let _ = writeln!(io::stderr().lock(), "{}", visible(text));
}

/// Prints how the times of a search were understood.
pub(crate) fn time_range(since_ms: Option<i64>, until_ms: Option<i64>) {
    let bound = |word: &str, ms: Option<i64>| ms.map(|ms| format!(" {word} {}", ottla_admin::date_time::Utc(ms)));
    let range = String::from_iter(bound("from", since_ms).into_iter().chain(bound("until", until_ms)));
    if !range.is_empty() {
        note(&format!("searching{range}"));
    }
}

/// Fails if a printed list is known to be incomplete, and prints a warning if it may be.
pub(crate) fn check_listing<T>(listing: &Listing<T>) -> anyhow::Result<()> {
    listing.check()?;
    listing.warning.iter().for_each(|warning| note(&format!("warning: {warning}")));
    Ok(())
}

/// Prints a diagnostic on stderr.
pub(crate) fn diagnostic(diagnostic: &Diagnostic) {
    note(&format!("{}: {diagnostic}", diagnostic.severity.name()));
}

/// A collection that prints the first occurrence of each diagnostic.
pub(crate) fn diagnostics() -> Diagnostics {
    Diagnostics::on_first(diagnostic)
}

/// Whether the command was typed at an interactive shell. Only such a shell gives each command its own process group.
pub(crate) fn is_typed() -> bool {
    // `getpgrp` and `getsid` have no valid result if the leader is in another PID namespace.
    let leads_group = || process::test_kill_process_group(process::getpid()).is_ok();
    // This changes nothing for a group leader, and fails for a session leader, as under `ssh -t` or `docker run -t`.
    let leads_session = || process::setpgid(None, None).is_err();
    // `sudo` and the init processes of containers also create a group, even for a script. Only Linux has this file.
    let may_be_shell = |parent: process::Pid| {
        let name = ottla_env::fs::read_to_string(format!("/proc/{}/comm", parent.as_raw_nonzero())).ok();
        name.is_none_or(|name| name.contains("sh") || name.trim() == "nu")
    };
    io::stdin().is_terminal() && leads_group() && !leads_session() && process::getppid().is_some_and(may_be_shell)
}

/// Whether [`confirm_at_terminal`] asks.
pub(crate) fn is_interactive() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal() || is_typed()
}

/// Writes to the terminal of standard input, so that a question is visible even if the output is redirected.
fn prompt(text: &str) -> io::Result<()> {
    File::from(io::stdin().as_fd().try_clone_to_owned()?).write_all(text.as_bytes()).or_else(|_| {
        // With `< /dev/tty`, standard input is read-only.
        match rustix::fs::open("/dev/tty", OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty()) {
            Ok(terminal) => File::from(terminal).write_all(text.as_bytes()),
            Err(_) => io::stderr().write_all(text.as_bytes()),
        }
    })
}

/// Asks before a change that cannot be undone, but never in a script; `yes` skips the question.
///
/// # Errors
/// When the answer is not yes.
pub(crate) fn confirm(question: &str, yes: bool) -> anyhow::Result<()> {
    confirm_at_terminal(question, yes || !is_typed())
}

/// As [`confirm`], but also asks in a script whose standard input and standard error are a terminal.
/// Adding this to a released command would stop existing scripts.
pub(crate) fn confirm_at_terminal(question: &str, yes: bool) -> anyhow::Result<()> {
    if yes || !is_interactive() {
        return Ok(());
    }
    let _asking = waiting::Asking::begin();
    prompt(&format!("{question} [y/N] "))?;
    let mut answer = String::new();
    io::stdin().lock().read_line(&mut answer)?;
    match answer.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => anyhow::bail!("nothing was changed"),
    }
}

/// Asks for a secret at a terminal, which does not show the answer.
///
/// # Errors
/// When there is no terminal.
pub(crate) fn read_hidden(question: &str) -> anyhow::Result<Secret> {
    let _asking = waiting::Asking::begin();
    anyhow::ensure!(io::stdin().is_terminal(), "cannot ask for a password, because standard input is not a terminal");
    prompt(question)?;
    let stdin = io::stdin().lock();
    let shown = termios::tcgetattr(&stdin)?;
    let mut hidden = shown.clone();
    hidden.local_modes.remove(termios::LocalModes::ECHO);
    termios::tcsetattr(&stdin, termios::OptionalActions::Flush, &hidden)?;
    let mut stdin = stdin;
    let mut answer = String::new();
    let read = stdin.read_line(&mut answer);
    termios::tcsetattr(&stdin, termios::OptionalActions::Flush, &shown)?;
    prompt("\n")?;
    read?;
    Ok(Secret::from(answer.trim_end_matches(['\r', '\n'])))
}

/// Returns a progress bar for `total` bytes, on stderr; invisible if stderr is not a terminal.
pub(crate) fn byte_bar(total: u64) -> ProgressBar {
    if !io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let bar = ProgressBar::new(total);
    let template = "{bar:30} {bytes} of {total_bytes}, {bytes_per_sec}, {eta} remaining, {wide_msg}";
    if let Ok(style) = ProgressStyle::with_template(template) {
        bar.set_style(style);
    }
    bar.enable_steady_tick(Duration::from_millis(120));
    bar
}

/// Returns a [`counter`] of bytes.
pub(crate) fn byte_counter(what: &'static str) -> ProgressBar {
    let counter = counter(what, true);
    if let Ok(style) = ProgressStyle::with_template("{spinner} {bytes} {msg}, {bytes_per_sec}, {elapsed}") {
        counter.set_style(style);
    }
    counter
}

/// Returns a counter on stderr for long work; invisible if stderr is not a terminal.
pub(crate) fn counter(what: &'static str, visible: bool) -> ProgressBar {
    if !visible || !io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let bar = ProgressBar::new_spinner();
    if let Ok(style) = ProgressStyle::with_template("{spinner} {human_pos} {msg}, {per_sec}, {elapsed}") {
        bar.set_style(style);
    }
    bar.set_message(what);
    bar.enable_steady_tick(Duration::from_millis(120));
    bar
}
