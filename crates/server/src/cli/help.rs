//! Groups the commands in `ottla --help`, and adds examples to the help of commands.

use clap::{Arg, ArgAction, Command, CommandFactory as _};

use crate::Ottla;

/// Headings with their commands. A build may lack some of the commands.
const GROUPS: [(&str, &[&str]); 7] = [
    ("Get started", &["demo", "server", "dev", "profile"]),
    ("Topics and records", &["topic", "produce", "import", "consume", "get", "group", "delay", "redrive"]),
    ("SQL, schemas and connectors", &["sql", "query", "schema", "connector"]),
    (
        "Operations",
        &[
            "cluster", "apply", "doctor", "migrate", "top", "txn", "backup", "restore", "link", "storage", "log",
            "bench",
        ],
    ),
    ("Security", &["security", "user", "acl", "quota", "audit"]),
    ("Standalone servers", &["console", "connect", "schema-registry", "rest-proxy", "sql-server", "mcp"]),
    ("Installation", &["install-tools", "completions"]),
];

/// The examples that end the help, where they remain on the screen.
const FIRST_STEPS: [&str; 8] = [
    "demo",
    "server",
    "topic create orders",
    "produce orders hello",
    "consume orders --from-beginning",
    "import trips.csv",
    "sql -e 'SELECT COUNT(*) FROM trips;'",
    "kafka-topics --bootstrap-server localhost:9092 --list",
];
const LAST_LINES: &str = "Kafka's tools, such as kafka-topics, are included with their usual flags.
Run `ottla COMMAND --help` for the flags of a command. The manual lists the exit statuses.";

/// Each example appears in the help of its command and of the parent command.
const EXAMPLES: &[&str] = &[
    "server --port 19092",
    "server server.properties --set num.partitions=6",
    "dev --nodes 3 --data ./cluster",
    "dev --services",
    "profile create prod --from client.properties",
    "profile create test -b kafka:9092 --schema-registry http://kafka:8081",
    "profile set test sql.url=http://kafka:8088",
    "profile use test",
    "topic create orders --partitions 6",
    "topic list --profile prod",
    "topic alter orders --set retention.ms=7d",
    "produce orders hello",
    "produce orders < orders.jsonl",
    "import trips.csv",
    "import events.json.gz --topic events --key-column id",
    "consume orders --from-beginning -n 10",
    "consume orders -g billing",
    "get customers alice",
    "group describe billing",
    "group reset-offsets billing --to-earliest --execute",
    "sql -e 'SELECT COUNT(*) FROM orders;'",
    "sql --file statements.sql --profile prod",
    "schema register orders-value --schema @order.avsc",
    "connector create archive.properties",
    "connector describe archive",
    "cluster join ./node --host b.example.com -b a.example.com:9092",
    "cluster can-stop 3 --wait",
    "cluster remove 3 --execute",
    "cluster moves --throttle 50MB",
    "doctor --profile prod",
    "doctor server.properties",
    "migrate check /etc/kafka/server.properties --drop-in ottla.conf",
    "migrate wait --profile prod",
    "backup run s3://backups/prod",
    "backup prune s3://backups/prod --keep 30d",
    "restore s3://backups/prod --dry-run",
    "link create migration --source old-cluster:9092",
    "link promote migration",
    "security init ./secured --host a.example.com --registry-port 8081",
    "security invite ./secured",
    "user add alice",
    "acl add alice read orders",
    "acl explain alice read group:billing",
    "quota set producer_byte_rate=1048576 --user alice",
    "apply topics.yaml --execute",
    "install-tools ~/.local/bin",
];

/// The command line with its complete help. It is built only when help or an error is shown.
pub(crate) fn program() -> Command {
    let program = Ottla::command();
    let style = *program.get_styles().get_header();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n\n".to_owned();
    for (heading, names) in GROUPS {
        // clap has only one list of subcommands, so a separate command renders each group.
        let mut group = Command::new("group").help_template("{subcommands}").disable_help_subcommand(true);
        for &name in names {
            if let Some(about) = program.find_subcommand(name).and_then(Command::get_about) {
                group = group.subcommand(Command::new(name).about(about.clone()));
            }
        }
        template.push_str(&format!("{style}{heading}:{style:#}\n{}\n", group.render_help().ansi()));
    }
    let heading = format!("{style}Examples:{style:#}");
    // For `--help`, clap would give each flag a paragraph.
    let flags = program.get_arguments().map(|flag| flag.clone().help_heading(None));
    let help = Arg::new("help").short('h').long("help").action(ArgAction::Help).help("Print help");
    let options = Command::new("options").version("").disable_help_flag(true).args(flags).arg(help);
    let options = options.help_template("{options}").render_help();
    let examples = String::from_iter(
        FIRST_STEPS.iter().filter(|line| is_built(&program, line)).map(|line| format!("  ottla {line}\n")),
    );
    template.push_str(&format!("{style}Options:{style:#}\n{}\n{heading}\n{examples}\n{LAST_LINES}", options.ansi()));
    let mut program = program.help_template(template);
    add_examples(&mut program, "", &heading);
    program
}

/// Whether this build has the command of an example. Kafka's tools are not subcommands, and are always included.
fn is_built(program: &Command, example: &str) -> bool {
    example.split(' ').next().is_some_and(|name| name.starts_with("kafka-") || program.find_subcommand(name).is_some())
}

fn add_examples(parent: &mut Command, path: &str, heading: &str) {
    for command in parent.get_subcommands_mut() {
        let path = format!("{path}{} ", command.get_name());
        let own = EXAMPLES.iter().filter(|line| line.starts_with(&path));
        let lines: String = own.flat_map(|&line| ["\n  ottla ", line]).collect();
        if !lines.is_empty() && command.get_after_help().is_none() {
            *command = std::mem::take(command).after_help(format!("{heading}{lines}"));
        }
        add_examples(command, &path, heading);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Commands that do not connect to a cluster, or have a configuration file of their own.
    const WITHOUT_PROFILE: &str = "server,dev,demo,schema-registry,rest-proxy,sql-server,connect,delay server,storage,\
        log,security,profile,backup list,backup status,backup verify,backup prune,install-tools,completions";

    /// The visible commands without subcommands, each with its words.
    fn leaves(parent: &Command, path: &str) -> Vec<(String, Command)> {
        let of = |command: &Command| {
            let path = format!("{path}{} ", command.get_name());
            if command.has_subcommands() { leaves(command, &path) } else { vec![(path, command.clone())] }
        };
        parent.get_subcommands().filter(|command| !command.is_hide_set()).flat_map(of).collect()
    }

    fn has_flag(command: &Command, name: &str) -> bool {
        command.get_arguments().any(|flag| flag.get_long() == Some(name))
    }

    #[test]
    fn each_command_is_listed_once() {
        let help = program().render_help().to_string();
        for command in Ottla::command().get_subcommands() {
            let count = help.matches(&format!("\n  {} ", command.get_name())).count();
            assert_eq!(count, usize::from(!command.is_hide_set()), "{}\n{help}", command.get_name());
        }
    }

    #[test]
    fn the_last_screen_has_the_first_steps() {
        let help = program().try_get_matches_from(["ottla", "--help"]).unwrap_err().to_string();
        let last_screen = Vec::from_iter(help.lines().rev().take(23)).join("\n");
        for expected in ["ottla demo", "ottla import", "ottla sql", "--log-level", "--version"] {
            assert!(last_screen.contains(expected), "{expected}\n{help}");
        }
    }

    #[test]
    fn the_examples_are_valid_and_shown() {
        let mut program = program();
        for line in EXAMPLES.iter().chain(FIRST_STEPS.iter().filter(|line| !line.starts_with("kafka-"))) {
            let (plain, quoted) = line.split_once(" '").map_or((*line, None), |(plain, rest)| (plain, Some(rest)));
            let words = plain.split(' ').take_while(|word| *word != "<").chain(quoted);
            if let Err(error) = program.try_get_matches_from_mut(["ottla"].into_iter().chain(words)) {
                panic!("{line}: {error}");
            }
        }
        let help = program.try_get_matches_from(["ottla", "user", "add", "--help"]).unwrap_err().to_string();
        assert!(help.contains("Examples:\n  ottla user add alice"), "{help}");
    }

    #[test]
    fn every_client_command_takes_a_profile() {
        for (path, command) in leaves(&Ottla::command(), "") {
            let is_exempt = WITHOUT_PROFILE.split(',').any(|words| path.starts_with(&format!("{words} ")));
            assert_eq!(has_flag(&command, "profile") && has_flag(&command, "command-config"), !is_exempt, "{path}");
        }
    }

    #[test]
    fn every_destructive_command_has_a_confirmation() {
        let verbs = ["delete", "remove", "prune", "forget", "terminate", "abort"];
        for (path, command) in leaves(&Ottla::command(), "") {
            if verbs.iter().any(|verb| command.get_name().starts_with(verb)) || has_flag(&command, "execute") {
                assert!(has_flag(&command, "yes"), "{path}");
            }
        }
    }
}
