//! The prompt: lines with a history, and statements over several lines.

use std::io;
use std::path::PathBuf;

use ottla_env::{fs, task};
use ottla_sql::parser::{Cause, split};
use rustix::termios;
use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::FileHistory;
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use rustyline::{Config, Editor, Helper};

use super::commands::{Call, version};
use super::session::{Next, Session};
use crate::cli::interrupts::Interrupts;
use crate::output;

/// Lines that HISTORY shows, and that the file of the history has.
const HISTORY_MAX: usize = 1000;

/// Knows when a statement is complete.
#[derive(Debug)]
struct Statements;

impl Helper for Statements {}
impl Highlighter for Statements {}

impl Completer for Statements {
    type Candidate = String;
}

impl Hinter for Statements {
    type Hint = String;
}

impl Validator for Statements {
    fn validate(&self, context: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        let is_complete = is_complete(context.input());
        Ok(if is_complete { ValidationResult::Valid(None) } else { ValidationResult::Incomplete })
    }
}

/// Whether a text is a command, ends with a semicolon, or has an error that more text cannot mend.
fn is_complete(text: &str) -> bool {
    if text.trim().is_empty() || Call::of(text).is_some() {
        return true;
    }
    match split(text) {
        Ok(pieces) => pieces.last().is_none_or(|piece| piece.ends_with(';')),
        Err(error) => !matches!(error.cause, Cause::Unclosed(_)),
    }
}

/// Where the history stays between sessions.
fn history_file() -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let state = variable("XDG_STATE_HOME").or_else(|| Some(variable("HOME")?.join(".local/state")))?;
    let directory = state.join("ottla");
    fs::create_private_dir(&directory).ok()?;
    Some(directory.join("sql-history"))
}

type Prompt = Editor<Statements, FileHistory>;

/// Runs what the user enters, until EXIT or Ctrl-D.
pub(super) async fn run(session: &mut Session) -> anyhow::Result<()> {
    match version(session).await {
        Ok(version) => println!("ksqlDB {version} at {}. Type HELP for a list of commands.", session.client.url()),
        Err(error) => output::error(&error, Some("use SERVER URL to connect to another server")),
    }
    let config = Config::builder().max_history_size(HISTORY_MAX)?.build();
    let mut prompt = Prompt::with_config(config)?;
    prompt.set_helper(Some(Statements));
    let file = history_file();
    if let Some(file) = &file {
        // The first session has no file.
        let _ = prompt.load_history(file);
    }
    loop {
        let Some((returned, line)) = read(prompt).await? else { return Ok(()) };
        prompt = returned;
        let line = match line {
            Ok(line) if line.trim().is_empty() => continue,
            Ok(line) => line,
            Err(ReadlineError::Interrupted) => continue,
            Err(ReadlineError::Eof) => return Ok(()),
            Err(error) => return Err(error.into()),
        };
        prompt.add_history_entry(&line)?;
        if let Some(file) = &file {
            prompt.append_history(file)?;
        }
        if session.entered.len() == HISTORY_MAX {
            session.entered.remove(0);
        }
        session.entered.push(line.clone());
        session.console.note(&format!("ksql> {line}\n"))?;
        match session.run(&line).await {
            Ok(Next::Continue) => {}
            Ok(Next::Exit) => return Ok(()),
            Err(error) if output::is_closed(&error) || session.is_interrupted => return Err(error),
            Err(error) => {
                session.console.note(&format!("error: {error:#}\n"))?;
                output::error(&error, None);
            }
        }
    }
}

/// Reads a line on another thread. `None`: a signal wants the process to end.
async fn read(mut prompt: Prompt) -> anyhow::Result<Option<(Prompt, rustyline::Result<String>)>> {
    let interrupts = Interrupts::listen();
    let terminal = termios::tcgetattr(io::stdin())?;
    let reading = task::blocking("prompt", move || {
        let line = prompt.readline("ksql> ");
        (prompt, line)
    });
    tokio::select! {
        read = reading => Ok(Some(read)),
        () = interrupts.first() => {
            // The thread that reads has changed the terminal, and ends with the process.
            termios::tcsetattr(io::stdin(), termios::OptionalActions::Now, &terminal)?;
            Ok(None)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::is_complete;

    #[test]
    fn a_statement_goes_on_until_its_semicolon() {
        for (text, expected) in [
            ("", true),
            ("exit", true),
            ("server http://localhost:8088", true),
            ("SELECT *", false),
            ("SELECT ';", false),
            ("SHOW STREAMS; SELECT", false),
            ("SELECT *\nFROM s; -- all", true),
            ("SELECT ?", true),
        ] {
            assert_eq!(is_complete(text), expected, "{text}");
        }
    }
}
