//! Runs the shell and SQL examples of the README and the guides in order, on one node, and those of the
//! tour on `ottla demo`.
//!
//! This file translates the Markdown into calls of the functions in `support/examples.sh`. The markers that a page can
//! put before a code block are described in `docs/develop/development.md`.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use ottla_env::fs;

use crate::support::{binary, is_installed};

/// The examples use their documented ports, cannot reach another host, and leave no process behind.
const NAMESPACES: [&str; 5] = ["--map-root-user", "--net", "--mount", "--pid", "--kill-child"];
/// The last two released commits.
const RELEASES: [&str; 2] = ["ba7f1b76", "1bde49d5"];
const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const TOUR: &str = "docs/start/tour.md";
/// Its queries would change the query IDs in the examples of other pages.
const VIEWS: &str = "docs/use/materialized-views.md";
/// The pages that have a Simplified Chinese translation.
const TRANSLATED: [&str; 2] = ["README.md", TOUR];

/// How long a script waits for one condition, and how long it can run in total.
#[derive(Clone, Copy)]
struct Limits {
    wait_seconds: u64,
    total_seconds: u64,
}

/// A comment before a code block: ``<!-- test ACTION `SELECTOR`: ARGUMENT -->``.
struct Marker<'a> {
    action: &'a str,
    /// The marker applies to the commands that contain this string, and so to all if it is empty.
    selector: &'a str,
    argument: &'a str,
}

impl<'a> Marker<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let text = line.strip_prefix("<!-- test ")?.strip_suffix(" -->")?;
        let (action, rest) = text.split_at(text.find([' ', ':']).unwrap_or(text.len()));
        let (selector, rest) = rest.strip_prefix(" `").and_then(|rest| rest.split_once('`')).unwrap_or(("", rest));
        Some(Self { action, selector, argument: rest.trim_start_matches([':', ' ']) })
    }
}

/// Splits a shell block into commands without comments. Quotes and backslashes continue a command on the next line.
fn shell_commands(block: &str) -> Vec<String> {
    let (mut commands, mut quote, mut chars) = (vec![String::new()], None, block.chars().peekable());
    while let Some(c) = chars.next() {
        let command = commands.last_mut().unwrap();
        match (c, quote) {
            ('\n', None) => commands.push(String::new()),
            ('#', None) if command.is_empty() || command.ends_with(' ') => {
                while chars.next_if(|next| *next != '\n').is_some() {}
            }
            ('\\', None | Some('"')) => command.extend([c].into_iter().chain(chars.next())),
            ('\'' | '"', None) => {
                quote = Some(c);
                command.push(c);
            }
            _ => {
                quote = quote.filter(|open| *open != c);
                command.push(c);
            }
        }
    }
    commands.iter().map(|command| command.trim().to_owned()).filter(|command| !command.is_empty()).collect()
}

fn quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Translates a code block into one call for each command, or into one call for a block that contains no commands.
fn block_script(location: &str, language: &str, body: &str, markers: &[Marker<'_>]) -> Result<String, String> {
    let (function, parts) = match language {
        "sh" | "bash" | "shell" | "console" => ("run_command", shell_commands(body)),
        "sql" => ("run_command", vec![format!("ottla sql -e {}", quoted(body))]),
        _ => ("use_block", vec![body.to_owned()]),
    };
    for marker in markers {
        if marker.action == "skip" && marker.argument.is_empty() {
            return Err(format!("{location}: `skip` requires a reason"));
        }
        if !parts.iter().any(|part| part.contains(marker.selector)) {
            return Err(format!("{location}: no command contains `{}`", marker.selector));
        }
    }
    let calls = parts.iter().map(|part| {
        let selected = markers.iter().filter(|marker| part.contains(marker.selector));
        let options = selected.flat_map(|marker| [marker.action, marker.argument]);
        let arguments: Vec<String> = [location, part.as_str()].into_iter().chain(options).map(quoted).collect();
        format!("{function} {}\n", arguments.join(" "))
    });
    Ok(calls.collect())
}

fn page_script(page: &str, text: &str) -> Result<String, String> {
    let (mut script, mut markers, mut lines) = (String::new(), Vec::new(), text.lines().zip(1..));
    while let Some((line, number)) = lines.next() {
        if let Some(marker) = Marker::parse(line.trim()) {
            markers.push(marker);
        } else if let Some(language) = line.trim().strip_prefix("```") {
            let body: Vec<&str> =
                lines.by_ref().map(|(line, _)| line).take_while(|line| line.trim() != "```").collect();
            script += &block_script(&format!("{page}:{number}"), language, &body.join("\n"), &markers)?;
            markers.clear();
        } else if !markers.is_empty() {
            break;
        }
    }
    match markers.first() {
        Some(marker) => Err(format!("{page}: no code block follows the marker `{}`", marker.action)),
        None => Ok(script + "end_page\n"),
    }
}

/// The Markdown files in a directory and its subdirectories, in alphabetical order.
fn pages(root: &Path, directory: &str) -> Vec<String> {
    let found = Command::new("find").args([directory, "-name", "*.md"]).current_dir(root).output().unwrap();
    let mut pages: Vec<String> = String::from_utf8(found.stdout).unwrap().lines().map(str::to_owned).collect();
    assert!(!pages.is_empty(), "{directory} contains no pages");
    pages.sort();
    pages
}

/// Runs the examples of the manual under `root`.
fn run_examples(root: &Path, at_terminal: bool) {
    let mut calls = "start_shared_node\n".to_owned();
    let [readme, mut tutorial] = ["README.md", "docs/start/csv-to-postgresql.md"].map(|page| vec![page.to_owned()]);
    tutorial.retain(|page| root == Path::new(ROOT) || fs::exists(root.join(page)));
    for page in [readme, pages(root, "docs/use"), pages(root, "docs/operate"), tutorial]
        .concat()
        .iter()
        .filter(|page| *page != VIEWS)
    {
        calls += &page_script(page, &fs::read_to_string(root.join(page)).unwrap()).unwrap();
    }
    run_calls(&calls, Limits { wait_seconds: 30, total_seconds: 300 }, at_terminal);
}

fn read(path: &str) -> String {
    fs::read_to_string(Path::new(ROOT).join(path)).unwrap()
}

/// Runs the examples of a page that is not in the manual, beside an `ottla server` on its default ports.
pub(crate) fn run_page(name: &str, text: &str) {
    let calls = format!("start_shared_node\n{}", page_script(name, text).unwrap());
    run_calls(&calls, Limits { wait_seconds: 30, total_seconds: 300 }, false);
}

/// Runs calls of the functions in `support/examples.sh` in new namespaces.
fn run_calls(calls: &str, Limits { wait_seconds, total_seconds }: Limits, at_terminal: bool) {
    let script = read("crates/server/tests/support/examples.sh") + calls;
    let required = "ip link set lo up && mount -o remount,bind,ro / && curl -V && openssl version";
    let probe = Command::new("unshare").args(NAMESPACES).args(["sh", "-c", required]).output();
    if !probe.is_ok_and(|probe| probe.status.success()) {
        println!("NOT RUN: the examples of the guides need unshare, ip, curl, openssl and user namespaces");
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    fs::write_atomically(directory.path().join("examples.sh"), script + "finish\n").unwrap();
    let (namespaces, binary) = (NAMESPACES.join(" "), quoted(binary().to_str().unwrap()));
    let timeout = format!("timeout --foreground --signal=KILL {total_seconds}s");
    let mut line = format!("{timeout} unshare {namespaces} bash examples.sh {binary} {wait_seconds}");
    if at_terminal {
        // Ctrl-D ends the input of commands that read it, and makes a question fail instead of waiting.
        line = format!(r"while printf '\004'; do sleep 0.2; done | script -qec {} /dev/null", quoted(&line));
    }
    let mut command = Command::new("sh");
    command.args(["-c", &line]).current_dir(&directory);
    let output = command.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).output().unwrap();
    println!("{}", String::from_utf8_lossy(&output.stdout));
    assert!(output.status.success(), "{}\n{}", output.status, String::from_utf8_lossy(&output.stderr));
}

#[test]
fn the_examples_work_in_order_on_one_node() {
    run_examples(Path::new(ROOT), false);
}

#[test]
#[cfg(feature = "sql")]
fn the_examples_of_views_work_on_a_new_node() {
    let calls = format!("start_shared_node\n{}", page_script(VIEWS, &read(VIEWS)).unwrap());
    run_calls(&calls, Limits { wait_seconds: 30, total_seconds: 300 }, false);
}

#[test]
#[cfg(all(feature = "connect", feature = "sql"))]
fn the_tour_works_on_the_demonstration() {
    let limits = Limits { wait_seconds: ottla_env::polling::TEST_TIMEOUT.as_secs(), total_seconds: 480 };
    run_calls(&page_script(TOUR, &read(TOUR)).unwrap(), limits, false);
}

/// The commands, outputs and markers of a page, without their line numbers and comments.
fn examples(text: &str) -> Vec<String> {
    let script = page_script("page", text).unwrap();
    script.split("'page:").map(|call| call.trim_start_matches(|c: char| c.is_ascii_digit()).to_owned()).collect()
}

fn numbers(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_digit() && c != '.' && c != ',');
    words.map(|word| word.trim_matches(['.', ','])).filter(|word| !word.is_empty()).collect()
}

#[test]
fn a_translation_has_the_examples_and_numbers_of_the_english_page() {
    for page in TRANSLATED {
        let translation = page.replace(".md", ".zh-CN.md");
        let (english, chinese) = (read(page), read(&translation));
        assert_eq!(examples(&chinese), examples(&english), "the code blocks of {translation}");
        let missing = &numbers(&english) - &numbers(&chinese);
        assert!(missing.is_empty(), "{translation} lacks these numbers of {page}: {missing:?}");
    }
}

fn run_released_examples(at_terminal: bool) {
    for commit in RELEASES {
        let manual = tempfile::tempdir().unwrap();
        let archive = manual.path().join("manual.tar");
        let mut git = Command::new("git");
        git.args(["-C", ROOT, "archive", "--output"]).arg(&archive).args([commit, "README.md", "docs"]);
        if !git.status().is_ok_and(|status| status.success()) {
            println!("NOT RUN: the examples of {commit} need Git and a clone with that commit");
            continue;
        }
        assert!(Command::new("tar").arg("-xf").arg(&archive).current_dir(&manual).status().unwrap().success());
        // The upgrade step for a node that starts from a properties file on an empty directory.
        let page = manual.path().join("docs/operate/tiered-storage.md");
        let formatting = "log.dirs=tiered --set ottla.auto.format.enable=true";
        fs::write_atomically(&page, fs::read_to_string(&page).unwrap().replace("log.dirs=tiered", formatting)).unwrap();
        println!("the examples of {commit}");
        run_examples(manual.path(), at_terminal);
    }
}

#[test]
#[ignore = "deep: runs the manuals of two releases"]
fn released_examples_work_without_a_terminal() {
    run_released_examples(false);
}

#[test]
#[ignore = "deep: runs the manuals of two releases"]
fn released_examples_work_in_a_script_at_a_terminal() {
    if is_installed("script") {
        run_released_examples(true);
    }
}

#[test]
fn a_command_ends_at_an_unquoted_line_break() {
    let block = "# it's a comment\na 'b\n# \"c' # d\n\ne \\\n  \"f\\\"\ng\" h#i";
    assert_eq!(shell_commands(block), ["a 'b\n# \"c'", "e \\\n  \"f\\\"\ng\" h#i"]);
}

#[test]
fn a_marker_applies_to_the_selected_commands_of_the_next_block() {
    let page = "<!-- test skip `b:1`: needs b -->\n```sh\na\nb:1\n```\n```sh\nb:1\n```";
    let expected =
        "run_command 'p:2' 'a'\nrun_command 'p:2' 'b:1' 'skip' 'needs b'\nrun_command 'p:6' 'b:1'\nend_page\n";
    assert_eq!(page_script("p", page).unwrap(), expected);
}

#[test]
fn an_invalid_marker_is_rejected() {
    for (marker, error) in [
        ("<!-- test skip -->", "p:2: `skip` requires a reason"),
        ("<!-- test skip `b`: needs b -->", "p:2: no command contains `b`"),
        ("<!-- test output -->\nText.", "p: no code block follows the marker `output`"),
    ] {
        assert_eq!(page_script("p", &format!("{marker}\n```sh\na\n```")).unwrap_err(), error);
    }
}
