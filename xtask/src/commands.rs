//! The command line: the table of commands, and how arguments select one.

use anyhow::{Result, bail};

use crate::shell::{Cmd, root};
use crate::suites::alone;
use crate::{
    bench, check, compat, fuzz, help, instructions, macos, notices, package, prepare, publishable, quick, simulation,
    simulator, stress, tidy, weight,
};

/// Runs a command with the arguments after its name.
type Run = fn(&[String]) -> Result<()>;

/// The name of each command, its alias if it has one, and its function. The help does not list aliases.
const COMMANDS: &[(&str, Option<&str>, Run)] = &[
    ("test", None, quick::test),
    ("run", None, run_ottla),
    ("fmt", None, |_| check::fmt()),
    ("fix", None, |_| check::fix()),
    ("check", None, |_| check::check()),
    ("check tidy", Some("tidy"), |_| tidy::report()),
    ("docs", None, |_| tidy::write_dependencies().and_then(|()| check::docs())),
    ("docs architecture", None, |_| tidy::write_dependencies()),
    ("sim", None, simulation::verb),
    ("sim deployment", Some("simulate"), simulator::verb),
    ("stress crash", Some("crash"), |args| stress::crash(arg(args, 0), arg(args, 1))),
    ("stress chaos", Some("chaos"), compat::chaos::verb),
    ("stress overload", Some("chaos guests"), |args| stress::overload(arg(args, 0))),
    ("stress soak", Some("soak"), stress::soak),
    ("stress fuzz", Some("fuzz"), fuzz::verb),
    ("compat", None, compat::verb),
    ("compat prepare", Some("prepare"), |_| {
        prepare::everything(&root()).report();
        Ok(())
    }),
    ("bench", None, bench::verb),
    ("bench instructions", Some("count"), |args| match arg(args, 0) {
        None => alone(instructions::gate),
        Some("--write") => instructions::write(),
        Some(other) => bail!("unknown argument {other:?}: expected --write"),
    }),
    ("bench size", Some("weigh"), weight::verb),
    ("release package", Some("package"), package::verb),
    ("release crates", Some("package-crates"), |_| alone(publishable::verify)),
    ("release notices", Some("notices"), |args| match args {
        [dir] => notices::write(dir.as_ref()),
        _ => bail!("expected one directory"),
    }),
    ("release advisories", Some("advisories"), |args| {
        Cmd::cargo(["deny", "--workspace", "--locked", "check", "advisories"]).args(args).run()
    }),
    ("release macos", Some("macos"), macos::check),
];

/// Commands that pass `--help` to the program that they start.
const FORWARD_HELP: [&str; 5] = ["run", "sim deployment", "bench", "release advisories", "release macos"];

/// What a command line asks for.
enum Request<'a> {
    Help(&'static str),
    Command { name: &'static str, run: Run, args: &'a [String] },
}

pub(crate) fn run(args: &[String]) -> Result<()> {
    match parse(args)? {
        Request::Help(page) => print!("{page}"),
        Request::Command { run, args, .. } => run(args)?,
    }
    Ok(())
}

fn parse(args: &[String]) -> Result<Request<'_>> {
    let words: Vec<&str> = args.iter().map(String::as_str).collect();
    let help_of = |name: &str| Request::Help(name.split(' ').next().and_then(help::page).unwrap_or(help::OVERVIEW));
    let asks_for_help = |args: &[String]| args == ["--help"] || args == ["-h"];
    match (&words[..], find(&words, args)) {
        ([] | ["help" | "--help" | "-h"], _) => Ok(Request::Help(help::OVERVIEW)),
        (["help" | "--help" | "-h", topic @ ..], _) => match find(topic, &args[1..]) {
            Some(Request::Command { name, .. }) => Ok(help_of(name)),
            _ => Ok(help_of(topic[0])),
        },
        ([group, "help"], _) if help::page(group).is_some() => Ok(help_of(group)),
        (_, Some(Request::Command { name, args, .. })) if asks_for_help(args) && !FORWARD_HELP.contains(&name) => {
            Ok(help_of(name))
        }
        (_, Some(command)) => Ok(command),
        ([other, ..], None) if help::page(other).is_none() => bail!("unknown command {other:?}; see `cargo xtask`"),
        ([group] | [group, "--help" | "-h"], None) => Ok(help_of(group)),
        ([group, other, ..], None) => bail!("unknown command \"{group} {other}\"; see `cargo xtask help {group}`"),
    }
}

/// The command with the longest name or alias that the arguments begin with.
fn find<'a>(words: &[&str], args: &'a [String]) -> Option<Request<'a>> {
    (1..=words.len()).rev().find_map(|length| {
        let is_typed = |spelling: &str| spelling.split(' ').eq(words[..length].iter().copied());
        let &(name, _, run) = COMMANDS.iter().find(|(name, alias, _)| is_typed(name) || alias.is_some_and(is_typed))?;
        Some(Request::Command { name, run, args: &args[length..] })
    })
}

fn arg(args: &[String], index: usize) -> Option<&str> {
    args.get(index).map(String::as_str)
}

fn run_ottla(args: &[String]) -> Result<()> {
    // Cargo reuses the artifacts of the tests only if the compiler wrapper is the same.
    let run = Cmd::cargo(["run", "--package", "ottla-server", "--bin", "ottla", "--"]).with_clippy();
    run.args(args).dir(std::env::current_dir()?).exec()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The help page, the error, or `COMMAND: ARGUMENTS`.
    fn outcome(line: &str) -> String {
        match parse(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>()) {
            Ok(Request::Help(page)) => page.to_owned(),
            Ok(Request::Command { name, args, .. }) => format!("{name}: {}", args.join(" ")).trim_end().to_owned(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn the_spellings_of_earlier_releases_keep_working() {
        for (line, expected) in [
            ("check", "check:"),
            ("fmt", "fmt:"),
            ("fix", "fix:"),
            ("tidy", "check tidy:"),
            ("docs", "docs:"),
            ("run --help", "run: --help"),
            ("run help", "run: help"),
            ("test", "test:"),
            ("test storage truncation", "test: storage truncation"),
            ("test --deep --shard=1/4", "test: --deep --shard=1/4"),
            ("sim", "sim:"),
            ("sim planted storage", "sim: planted storage"),
            ("sim storage --many 10 1", "sim: storage --many 10 1"),
            ("simulate replay 7", "sim deployment: replay 7"),
            ("simulate help", "sim deployment: help"),
            ("soak 2 broker", "stress soak: 2 broker"),
            ("crash 60 500", "stress crash: 60 500"),
            ("chaos", "stress chaos:"),
            ("chaos 10 --into results", "stress chaos: 10 --into results"),
            ("chaos calm cut", "stress chaos: calm cut"),
            ("chaos guests", "stress overload:"),
            ("chaos guests memory", "stress overload: memory"),
            ("fuzz request_decode 300", "stress fuzz: request_decode 300"),
            ("compat", "compat:"),
            ("compat --peer kafka java", "compat: --peer kafka java"),
            ("compat operators --help", "compat: operators --help"),
            ("prepare", "compat prepare:"),
            ("bench", "bench:"),
            ("bench --help", "bench: --help"),
            ("bench scans --help", "bench: scans --help"),
            ("count --write", "bench instructions: --write"),
            ("weigh --first-build", "bench size: --first-build"),
            ("package --check", "release package: --check"),
            ("package-crates", "release crates:"),
            ("notices /", "release notices: /"),
            ("advisories --help", "release advisories: --help"),
            ("macos --tests", "release macos: --tests"),
        ] {
            assert_eq!(outcome(line), expected, "{line}");
        }
    }

    #[test]
    fn every_command_is_selected_by_its_name_and_listed_in_its_help() {
        for (name, ..) in COMMANDS {
            assert_eq!(outcome(&format!("{name} 1")), format!("{name}: 1"));
            assert!(outcome(&format!("help {name}")).replace('[', "").contains(&format!("\n  {name}")), "{name}");
        }
    }

    #[test]
    fn the_overview_fits_on_a_screen_and_each_group_has_a_page() {
        assert!(help::OVERVIEW.lines().count() <= 24);
        for line in ["", "help", "--help", "-h", "fmt --help"] {
            assert_eq!(outcome(line), help::OVERVIEW, "{line}");
        }
        for group in ["test", "sim", "stress", "compat", "bench", "release"] {
            assert!(help::OVERVIEW.contains(&format!("\n  {group} ")), "{group}");
            assert_eq!(Some(&*outcome(&format!("help {group}"))), help::page(group));
            assert_eq!(Some(&*outcome(&format!("{group} help"))), help::page(group));
        }
        for line in ["stress", "stress --help", "stress crash --help", "chaos -h", "help soak"] {
            assert_eq!(Some(&*outcome(line)), help::page("stress"), "{line}");
        }
    }

    #[test]
    fn an_unknown_command_is_an_error_that_names_the_help() {
        assert_eq!(outcome("tset"), "unknown command \"tset\"; see `cargo xtask`");
        assert_eq!(outcome("release now"), "unknown command \"release now\"; see `cargo xtask help release`");
    }
}
