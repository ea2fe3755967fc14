//! Planted bugs: patches that make the product break its promises, so that the simulation can show that it would
//! notice.
//!
//! ```text
//!   crates/storage/tests/planted/log-append.patch ──applied to──> target/planted/tree/crates/storage/src/log/append.rs
//!   crates/simulator/tests/planted/controller-sessions.patch ───> target/planted/tree/crates/controller/src/sessions.rs
//! ```
//! The product's source has none of them. Each bug waits behind `ottla_env::planted::is("its name")`, so that one build
//! holds them all and a run chooses one. A patch consists of `--- path` and hunks that begin with `@@`. A hunk's lines
//! begin with a blank (context), `-` (removed) or `+` (added). It is found by its code alone: comments, blank lines and
//! indentation do not matter, and the place must be the only one in the file.

use std::collections::BTreeMap;
use std::fs::DirEntry;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use crate::shell::{Cmd, root, target};

/// The crates that are optimized in the tree with planted bugs.
const OPTIMIZED: [&str; 8] =
    ["broker", "client", "controller", "coordinator", "env", "metadata", "protocol", "storage"];

/// Whether the file is a patch with planted bugs: `crates/<crate>/tests/planted/<name>.patch`, beside the test that
/// looks for them.
pub(crate) fn is_patch(path: &str) -> bool {
    path.starts_with("crates/") && path.contains("/tests/planted/") && path.ends_with(".patch")
}

/// What a copy of the tree needs to build the simulated tests.
const COPIED: [&str; 7] =
    ["Cargo.toml", "Cargo.lock", "clippy.toml", "rustfmt.toml", "crates", "monitoring", "xtask/Cargo.toml"];

/// Copies the tree to `target/planted/tree` with every patch applied; returns where. Unchanged files keep their time,
/// so that the next build is incremental.
fn tree() -> Result<PathBuf> {
    let tree = target().join("planted/tree");
    let patched = patched()?;
    for path in COPIED {
        copy(&root().join(path), &tree.join(path), &patched)?;
    }
    // The workspace names it as a member; nothing of it is built there.
    replace(&tree.join("xtask/src/main.rs"), b"fn main() {}\n")?;
    Ok(tree)
}

/// Gives a new target directory the dependencies that the debug build has compiled. They are the same, and take many
/// minutes.
fn share_dependencies(build: &Path) -> Result<()> {
    let (from, to) = (target().join("debug/build"), build.join("debug/build"));
    if to.exists() || !from.exists() {
        return Ok(());
    }
    std::fs::create_dir_all(&to)?;
    let mut packages = std::fs::read_dir(from)?.collect::<Result<Vec<_>, _>>()?;
    packages.retain(|package| !package.file_name().to_string_lossy().starts_with("ottla"));
    // Hard links would be wrong, because Cargo changes some of the files in place.
    Cmd::new("cp").args(["--archive"]).args(packages.iter().map(DirEntry::path)).args([to]).output().map(drop)
}

/// Every file that has planted bugs, with all its patches applied.
fn patched() -> Result<BTreeMap<PathBuf, String>> {
    let mut patched = BTreeMap::new();
    let mut packages =
        std::fs::read_dir(root().join("crates"))?.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    // A patch can change the context of another, so the order is fixed.
    packages.sort_by_key(|package| (package.ends_with("simulator"), package.clone()));
    for package in packages {
        // Many crates have no planted bugs.
        for patch in std::fs::read_dir(package.join("tests/planted")).into_iter().flatten() {
            let patch = patch?.path();
            let name = patch.display().to_string();
            let text = std::fs::read_to_string(&patch)?;
            let source = root().join(target_of(&text).with_context(|| format!("{name} names no file"))?);
            let before = match patched.remove(&source) {
                Some(before) => before,
                None => std::fs::read_to_string(&source).with_context(|| format!("{name}: {}", source.display()))?,
            };
            match apply(&text, &before) {
                Ok(after) => patched.insert(source, after),
                Err(complaint) => bail!("{name}: {complaint}"),
            };
        }
    }
    Ok(patched)
}

/// The path that a patch changes.
pub(crate) fn target_of(patch: &str) -> Option<&str> {
    patch.lines().next()?.strip_prefix("--- ")
}

/// The names of the bugs in a patch.
pub(crate) fn bugs(patch: &str) -> impl Iterator<Item = &str> {
    patch.split("planted::is(\"").skip(1).filter_map(|rest| rest.split('"').next())
}

/// The source with all hunks of the patch.
///
/// # Errors
/// A sentence that names the hunk which does not fit.
pub(crate) fn apply(patch: &str, source: &str) -> Result<String, String> {
    let mut lines: Vec<String> = source.lines().map(str::to_owned).collect();
    for hunk in patch.split("\n@@\n").skip(1) {
        let hunk: Vec<&str> = hunk.lines().filter(|line| !line.is_empty()).collect();
        let at = place_of(&hunk, &lines)?;
        lines = splice(&hunk, &lines, &at);
    }
    Ok(lines.join("\n") + "\n")
}

/// The numbers of the source lines that the hunk's old lines stand for.
fn place_of(hunk: &[&str], lines: &[String]) -> Result<Vec<usize>, String> {
    let old: Vec<&str> = hunk.iter().filter(|line| !line.starts_with('+')).map(|line| line[1..].trim()).collect();
    let first = old.first().copied().unwrap_or_default();
    let code: Vec<usize> = (0..lines.len()).filter(|n| is_code(&lines[*n])).collect();
    let fits = |window: &&[usize]| window.iter().zip(&old).all(|(n, old)| lines[*n].trim() == *old);
    let mut places = code.windows(old.len().max(1)).filter(fits);
    match (places.next(), places.next()) {
        (Some(place), None) => Ok(place.to_vec()),
        (None, _) => Err(format!("the hunk at `{first}` fits nowhere: write it again for the changed source")),
        (Some(_), Some(_)) => Err(format!("the hunk at `{first}` fits in two places: give it more context")),
    }
}

fn is_code(line: &str) -> bool {
    !line.trim().is_empty() && !line.trim_start().starts_with("//")
}

fn splice(hunk: &[&str], lines: &[String], at: &[usize]) -> Vec<String> {
    let mut new = lines[..at[0]].to_vec();
    let (mut next, mut old) = (at[0], at.iter());
    for line in hunk {
        if let Some(added) = line.strip_prefix('+') {
            new.push(added.to_owned());
            continue;
        }
        let n = *old.next().expect("place_of found a line for each");
        // Comments between code lines stay where they are.
        new.extend_from_slice(&lines[next..n]);
        if line.starts_with(' ') {
            new.push(lines[n].clone());
        }
        next = n + 1;
    }
    new.extend_from_slice(&lines[next..]);
    new
}

fn copy(from: &Path, to: &Path, patched: &BTreeMap<PathBuf, String>) -> Result<()> {
    if let Some(text) = patched.get(from) {
        return replace(to, text.as_bytes());
    }
    if !from.is_dir() {
        return replace(to, &std::fs::read(from).with_context(|| from.display().to_string())?);
    }
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        copy(&entry.path(), &to.join(entry.file_name()), patched)?;
    }
    Ok(())
}

fn replace(path: &Path, bytes: &[u8]) -> Result<()> {
    if std::fs::read(path).is_ok_and(|old| old == bytes) {
        return Ok(());
    }
    std::fs::create_dir_all(path.parent().context("a file has a directory")?)?;
    Ok(std::fs::write(path, bytes)?)
}

/// The same command in the tree with planted bugs, with a target directory of its own: artifacts of both would replace
/// each other. A search runs hundreds of seeds, so the crates in which it spends its time are optimized.
pub(crate) fn with_planted(cmd: Cmd) -> Result<Cmd> {
    let (tree, build) = (tree()?, target().join("planted/build"));
    share_dependencies(&build)?;
    let optimized = OPTIMIZED.map(|name| format!("--config=profile.dev.package.ottla-{name}.opt-level=2"));
    // At level 2, the simulator takes several minutes to compile.
    let cmd = cmd.args(["--config=profile.dev.package.ottla-simulator.opt-level=1"]);
    Ok(cmd.args(optimized).dir(tree).env("CARGO_TARGET_DIR", build))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "fn f() {\n    // First.\n    a();\n\n    // Second.\n    b();\n}\n";

    #[test]
    fn a_hunk_is_found_by_its_code() {
        let patch = "--- f.rs\n@@\n a();\n-b();\n+    if !planted::is(\"no b\") {\n+        b();\n+    }\n";
        let patched = apply(patch, SOURCE).expect("it fits");
        let wanted = "fn f() {\n    // First.\n    a();\n\n    // Second.\n    if !planted::is(\"no b\") {\n        b();\n    }\n}\n";
        assert_eq!(patched, wanted);
        assert_eq!((target_of(patch), bugs(patch).collect::<Vec<_>>()), (Some("f.rs"), vec!["no b"]));
    }

    #[test]
    fn a_hunk_that_fits_nowhere_or_twice_is_an_error() {
        assert!(apply("--- f.rs\n@@\n-c();\n", SOURCE).expect_err("no such line").contains("nowhere"));
        assert!(apply("--- f.rs\n@@\n-a();\n", &SOURCE.replace("b()", "a()")).expect_err("two").contains("two places"));
    }
}
