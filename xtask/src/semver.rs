//! `release semver`: compares the public items of every library with those of the last release, with `cargo
//! semver-checks`.
//!
//! Both trees are documented once as a whole. By itself the tool would compile the dependencies again for each crate.

use std::path::Path;

use anyhow::{Context, Result};

use crate::count::Count;
use crate::prepare::cargo_tools;
use crate::shell::{Cmd, empty_dir, root, target};

/// The commit of the last release.
const RELEASE: &str = "1bde49d5";

/// Items and modules that are re-exports or aliases of another crate's items, which the tool reports as missing.
/// `crates/server/tests/moved_items.rs` uses them instead.
const MOVED: &[&str] = &[
    "ottla_console::Fault",
    "ottla_console::Neighbour",
    "ottla_console::Scope",
    "ottla_console::Servers",
    "ottla_console::actions",
    "ottla_console::parameters",
    "ottla_console::acls",
    "ottla_console::offsets",
    "ottla_console::report",
    "ottla_console::redrive::Clients",
    "ottla_console::redrive::Counted",
    "ottla_console::redrive::Redriven",
    "ottla_console::redrive::Tally",
    "ottla_tools::date_time",
    "ottla_admin::date_time::Utc",
    "ottla_broker::security::ruling",
    "ottla_broker::remote_log::status::CopyFailure",
    "ottla_broker::remote_log::status::RemoteLogStatus",
    "ottla_http::Call",
    "ottla_http::HttpClient",
    "ottla_http::InvalidServer",
    "ottla_http::NoResponse",
    "ottla_http::ReceivedBody",
    "ottla_http::Socks5",
    "ottla_http::basic_authorization",
    "ottla_http::path_segment",
    "ottla_broker::network::memory::HalfReadFrame",
    "ottla_broker::network::memory::Memory",
    "ottla_broker::network::memory::MemoryPermit",
];

/// Counts each released library as one test.
pub(crate) fn check(count: &mut Count) -> Result<()> {
    // Not pinned: the tool must support the rustdoc format of the installed toolchain.
    let tool = cargo_tools::install("cargo-semver-checks", &[])?;
    let dir = target().join("semver");
    let (released, current) = (dir.join(format!("released-{RELEASE}")), dir.join("current"));
    if !released.exists() {
        let tree = dir.join("tree");
        empty_dir(&tree)?;
        Cmd::new("git").args(["clone", "--quiet", "--shared", "--no-checkout"]).args([&root(), &tree]).run()?;
        Cmd::new("git").args(["checkout", "--quiet", RELEASE]).dir(&tree).run()?;
        document(&tree, &dir, &released)?;
        std::fs::remove_dir_all(tree)?;
    }
    document(&root(), &dir, &current)?;
    // The tool does not follow re-exports, and `ottla_connect` consists of those of `ottla_connect_worker`.
    let worker = std::fs::read_to_string(current.join("ottla_connect_worker.json"))?;
    std::fs::write(current.join("ottla_connect.json"), worker.replace("ottla_connect_worker", "ottla_connect"))?;
    for file in std::fs::read_dir(&released)? {
        let name = file?.file_name().to_string_lossy().into_owned();
        if !name.ends_with(".json") {
            continue;
        }
        // Without `--release-type`, the tool treats 0.1 to 0.2 as a major release and accepts every break.
        let compare = Cmd::new(&tool).args(["semver-checks", "--release-type=minor", "--color=never"]);
        let compare = compare.args(["--baseline-rustdoc"]).args([released.join(&name)]);
        let mut report = Vec::new();
        let passed =
            compare.args(["--current-rustdoc"]).args([current.join(&name)]).lines(|l| report.push(l.to_owned()))?;
        if passed || only_moved(&report) {
            count.passed += 1;
        } else {
            count.failed += 1;
            println!("{name} FAILED:\n{}", report.join("\n"));
        }
    }
    Ok(())
}

/// Whether a report has findings, and all of them are about [`MOVED`] items.
fn only_moved(report: &[String]) -> bool {
    // An empty line ends each list. One precedes it only if the lint has a reference link.
    let blocks = report.split(String::is_empty);
    let findings = Vec::from_iter(blocks.flat_map(|block| block.iter().skip_while(|l| *l != "Failed in:").skip(1)));
    let is_moved = |finding: &&String| {
        let Some((path, _)) = finding.split_once(", previously in") else { return false };
        MOVED.iter().any(|item| format!("{path}::").contains(&format!(" {item}::")))
    };
    !findings.is_empty() && findings.iter().all(is_moved)
}

/// Writes rustdoc's JSON of all libraries of a tree into the directory `to`.
fn document(tree: &Path, dir: &Path, to: &Path) -> Result<()> {
    let build = dir.join("build");
    let cargo = |args: &[&'static str]| Cmd::cargo(args.to_vec()).dir(tree).env("CARGO_TARGET_DIR", &build);
    // The trees share the compiled dependencies. Cargo would take the crates of one for those of the other.
    cargo(&["clean", "--quiet", "--workspace"]).run()?;
    let flags =
        "-Zunstable-options --output-format=json --document-private-items --document-hidden-items --cap-lints=allow";
    let doc = || {
        let doc = cargo(&["doc", "--quiet", "--workspace", "--lib", "--no-deps"]).env("CARGO_INCREMENTAL", "0");
        doc.env("RUSTC_BOOTSTRAP", "1").env("RUSTDOCFLAGS", flags)
    };
    // Only `ottla-serde` has public items that its default features omit, so it is also compared with those.
    doc().args(["--features=ottla-serde/prost,ottla-serde/streams"]).run()?;
    std::fs::rename(build.join("doc/ottla_serde.json"), build.join("doc/ottla_serde-optional.json"))?;
    doc().run()?;
    // An empty directory must not remain after a failure, because it would count as a release without libraries.
    if to.exists() {
        std::fs::remove_dir_all(to)?;
    }
    std::fs::rename(build.join("doc"), to).context("rustdoc wrote no JSON")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_moved_items_may_be_missing() {
        let accepts = |items: &[&str]| {
            let findings = items.iter().map(|item| format!("  struct ottla_http::{item}, previously in file a.rs:1"));
            only_moved(&["".into(), "Failed in:".into()].into_iter().chain(findings).collect::<Vec<_>>())
        };
        assert!(accepts(&["Call"]) && !accepts(&["Call", "Caller"]) && !accepts(&[]));
    }

    #[test]
    fn a_moved_item_does_not_hide_a_lint_without_a_reference_link() {
        let moved = "ref: link\n\nFailed in:\n  struct ottla_http::Call, previously in file a.rs:1\n\n";
        let accepts = |report: &str| only_moved(&Vec::from_iter(report.lines().map(str::to_owned)));
        assert!(accepts(moved));
        assert!(!accepts(&format!("{moved}Description:\nA break.\nFailed in:\n  Route in b.rs:2\n")));
    }
}
