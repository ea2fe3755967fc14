//! `bench`: starts the harness in Rust, or one of the benchmarks in Python. `bench/README.md` describes them.

use anyhow::{Context, Result, ensure};

use crate::prepare;
use crate::shell::{BENCH, Cmd, root};
use crate::suites::Build;

/// A benchmark in Python. It measures the release build, or the binary in `OTTLA_BIN`.
struct Script {
    name: &'static str,
    /// The arguments of Python.
    program: &'static [&'static str],
    binary: Binary,
    needs_kafka: bool,
    /// The package and the name of an example that it runs.
    example: Option<[&'static str; 2]>,
}

/// How a script takes the path of the binary.
#[derive(Clone, Copy)]
enum Binary {
    FirstArgument,
    /// `--ottla PATH`
    Flag,
    /// `OTTLA_BIN`
    Variable,
}

const fn script(name: &'static str, program: &'static [&'static str], binary: Binary) -> Script {
    Script { name, program, binary, needs_kafka: false, example: None }
}

const SCRIPTS: &[Script] = &[
    script("commands", &["bench/commands.py"], Binary::FirstArgument),
    Script { needs_kafka: true, ..script("connect", &["bench/connect.py"], Binary::Flag) },
    script("delayed", &["bench/delayed.py"], Binary::Flag),
    script("event-time", &["bench/event_time.py"], Binary::FirstArgument),
    script("failover", &["bench/failover.py"], Binary::FirstArgument),
    Script { needs_kafka: true, ..script("hardware", &["-m", "hardware"], Binary::Flag) },
    script("link", &["bench/link.py"], Binary::Flag),
    Script { example: Some(["ottla-client", "key_lookups"]), ..script("lookups", &["bench/lookups.py"], Binary::Flag) },
    script("queues", &["bench/queues.py"], Binary::Flag),
    script("rust-client", &["bench/rust_client.py"], Binary::FirstArgument),
    Script {
        example: Some(["ottla-streams", "streams_compare"]),
        ..script("scaling", &["bench/scaling.py"], Binary::FirstArgument)
    },
    script("scans", &["bench/sql_scan.py"], Binary::FirstArgument),
    script("serving", &["bench/serving.py"], Binary::FirstArgument),
    script("views", &["bench/views"], Binary::Variable),
];

/// The verb.
pub(crate) fn verb(args: &[String]) -> Result<()> {
    match SCRIPTS.iter().find(|script| args.first().is_some_and(|name| name == script.name)) {
        Some(script) if script.name == "hardware" => {
            script.command(&args[1..])?.env("PYTHONPATH", root().join("bench")).run()
        }
        Some(script) => script.command(&args[1..])?.run(),
        None => Cmd::cargo(["run", "--release", "--quiet", "--manifest-path", BENCH, "--"]).args(args).run(),
    }
}

impl Script {
    /// Builds and installs what the script needs.
    fn command(&self, args: &[String]) -> Result<Cmd> {
        let measures = !args.iter().any(|arg| matches!(arg.as_str(), "--help" | "-h" | "report"));
        let names_binary = args.iter().any(|arg| arg.starts_with("--ottla"));
        ensure!(!names_binary || matches!(self.binary, Binary::Flag), "{} has no --ottla: set OTTLA_BIN", self.name);
        if measures && !names_binary {
            Build::Release.make()?;
        }
        if let Some([package, name]) = self.example.filter(|_| measures) {
            Cmd::cargo(["build", "--quiet", "--release", "--package", package, "--example", name]).run()?;
        }
        if self.needs_kafka {
            prepare::kafka_server(&root())?;
        }
        let prepared = prepare::quick(&root());
        let python = prepared.python.with_context(|| format!("lacking: {}", prepared.lacking.join("; ")))?;
        let (command, binary) = (Cmd::new(python).args(["-B"]).args(self.program), Build::Release.ottla());
        let command = match self.binary {
            Binary::FirstArgument => command.without("OTTLA_BIN").args([binary]),
            Binary::Flag => command.without("OTTLA_BIN").args(["--ottla"]).args([binary]),
            Binary::Variable => command.env("OTTLA_BIN", binary),
        };
        Ok(command.args(args))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_script_has_a_name_and_a_row_in_the_readme() {
        let readme = std::fs::read_to_string(root().join("bench/README.md")).unwrap();
        for Script { name, .. } in SCRIPTS {
            assert!(readme.contains(&format!("| `{name}`")) || readme.contains(&format!("| `{name} ")), "{name}");
        }
        for entry in std::fs::read_dir(root().join("bench")).unwrap() {
            let path = format!("bench/{}", entry.unwrap().file_name().display());
            assert!(!path.ends_with(".py") || SCRIPTS.iter().any(|script| script.program == [&path]), "{path}");
        }
    }
}
