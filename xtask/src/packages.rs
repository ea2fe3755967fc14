//! The packages of the workspace: which tests each has, and which packages a change affects.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::shell::{Cmd, root};

/// Cargo unifies the features of all selected packages. This one depends on nearly all others, so selecting it gives
/// every build the same features. It has no library, so `--lib` and `--test` build nothing of it.
const UNIFIER: [&str; 2] = ["--package", "ottla-server"];

/// Files that affect the build or the lints of all packages.
const GLOBAL: [&str; 4] = ["Cargo.toml", "Cargo.lock", "clippy.toml", ".cargo/config.toml"];

/// A member of the workspace.
#[derive(Debug)]
pub(crate) struct Package {
    pub(crate) name: String,
    pub(crate) is_publishable: bool,
    /// Relative to the root, such as `crates/broker`.
    dir: String,
    /// Cargo's flags that select its unit and integration tests.
    targets: Vec<String>,
    pub(crate) dependencies: Vec<String>,
    dev_dependencies: Vec<String>,
}

impl Package {
    fn parse(package: &Value) -> Option<Self> {
        let dir = Path::new(package["manifest_path"].as_str()?).parent()?.strip_prefix(root()).ok()?;
        let flag = |target: &Value| match target["kind"][0].as_str()? {
            "lib" => Some("--lib".to_owned()),
            kind @ ("bin" | "test") => Some(format!("--{kind}={}", target["name"].as_str()?)),
            _ => None,
        };
        let used = |is_dev: bool| {
            let all = package["dependencies"].as_array().into_iter().flatten();
            let of_kind = all.filter(|used| (used["kind"] == "dev") == is_dev);
            of_kind.filter_map(|used| used["name"].as_str().map(str::to_owned)).collect()
        };
        Some(Self {
            name: package["name"].as_str()?.to_owned(),
            is_publishable: package["publish"].is_null(),
            dir: dir.to_str()?.to_owned(),
            targets: package["targets"].as_array()?.iter().filter_map(flag).collect(),
            dependencies: used(false),
            dev_dependencies: used(true),
        })
    }

    /// The name of its directory, such as `broker`.
    pub(crate) fn folder(&self) -> &str {
        self.dir.trim_start_matches("crates/")
    }

    /// Whether its tests start the `ottla` binary.
    pub(crate) fn needs_binary(&self) -> bool {
        self.dev_dependencies.iter().chain([&self.name]).any(|name| name == "ottla-testkit")
    }

    /// Whether it has an integration binary with this name.
    pub(crate) fn has_test(&self, name: &str) -> bool {
        self.targets.contains(&format!("--test={name}"))
    }
}

/// All members.
pub(crate) fn all() -> Result<Vec<Package>> {
    let metadata: Value = serde_json::from_str(&Cmd::cargo(["metadata", "--no-deps", "--format-version=1"]).output()?)?;
    let packages = metadata["packages"].as_array().into_iter().flatten();
    packages.map(Package::parse).collect::<Option<_>>().context("unexpected output of `cargo metadata`")
}

/// `cargo test` with the features and the compiler of all other test builds. `selection` must select targets.
pub(crate) fn test_command<'a>(selection: impl IntoIterator<Item = &'a str>) -> Cmd {
    Cmd::cargo(["test"]).args(UNIFIER).args(selection).with_clippy()
}

/// `cargo test` for all tests of these packages.
pub(crate) fn tests_of(packages: &[&Package]) -> Cmd {
    let targets: BTreeSet<&str> = packages.iter().flat_map(|package| &package.targets).map(String::as_str).collect();
    test_command(packages.iter().flat_map(|package| ["--package", &package.name]).chain(targets))
}

/// The revision at which the local work began: the main branch of `origin`, or without one the first entry of the
/// reflog. Unlike `HEAD`, neither moves with a commit.
pub(crate) fn base_revision(checkout: &Path) -> Result<String> {
    let git = |args: &[&str]| Cmd::new("git").args(args).dir(checkout).output();
    let remote = git(&["for-each-ref", "--format=%(refname)", "refs/remotes/origin/HEAD", "refs/remotes/origin/main"])?;
    let reflog = git(&["reflog", "--format=%h"])?;
    let base = remote.lines().next().or(reflog.lines().last());
    base.map(str::to_owned).context("the checkout has neither origin/main nor a reflog; use `test --changed REVISION`")
}

/// The files that differ from the common ancestor with a revision, untracked ones included.
pub(crate) fn changed_files(revision: &str) -> Result<Vec<String>> {
    let git = |args: &[&str]| Cmd::new("git").args(args).output();
    let changed = git(&["diff", "-z", "--name-only", "--no-renames", "--merge-base", revision, "--"])?;
    let untracked = git(&["ls-files", "-z", "--others", "--exclude-standard"])?;
    Ok((changed + &untracked).split_terminator('\0').map(str::to_owned).collect())
}

/// The packages that contain these files or depend on their code, and `xtask`, whose tests check the whole tree.
pub(crate) fn affected<'p>(all: &'p [Package], files: &[String]) -> Vec<&'p Package> {
    let (mut rebuilt, mut tested) = (BTreeSet::new(), BTreeSet::from(["xtask"]));
    for file in files.iter().map(Path::new) {
        match all.iter().find_map(|package| Some((package, file.strip_prefix(&package.dir).ok()?))) {
            Some((package, inside)) if inside.starts_with("tests") => tested.extend([&*package.name]),
            Some((package, _)) => rebuilt.extend([&*package.name]),
            None if GLOBAL.iter().any(|global| file == Path::new(global)) => return all.iter().collect(),
            // Its tests run the guides and examples, and compare the reference pages.
            None => tested.extend(["ottla-server"]),
        }
    }
    let uses = |used: &[String], rebuilt: &BTreeSet<&str>| used.iter().any(|name| rebuilt.contains(name.as_str()));
    while let Some(user) = all.iter().find(|p| !rebuilt.contains(&*p.name) && uses(&p.dependencies, &rebuilt)) {
        rebuilt.insert(&user.name);
    }
    tested.extend(&rebuilt);
    all.iter().filter(|p| tested.contains(&*p.name) || uses(&p.dev_dependencies, &rebuilt)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_affects_its_package_and_those_that_depend_on_it() {
        let all = all().unwrap();
        let of = |file: &str| {
            let folders: BTreeSet<&str> = affected(&all, &[file.to_owned()]).iter().map(|p| p.folder()).collect();
            Vec::from_iter(folders)
        };
        assert_eq!(of("crates/sql/src/lib.rs"), ["node", "server", "simulator", "sql", "xtask"]);
        assert_eq!(
            of("crates/connect-worker/src/lib.rs"),
            ["connect-worker", "connectors", "server", "simulator", "xtask"]
        );
        assert_eq!(of("crates/connect-api/tests/main.rs"), ["connect-api", "xtask"]);
        assert_eq!(of("README.md"), ["server", "xtask"]);
        assert_eq!(of("Cargo.lock").len(), all.len());
    }

    #[test]
    fn a_commit_does_not_move_the_base_revision() {
        if !crate::shell::has("git") {
            return println!("NOT RUN: git is not installed");
        }
        let checkout = std::env::temp_dir().join(format!("base-revision-{}", std::process::id()));
        std::fs::create_dir_all(&checkout).unwrap();
        let git = |args: &str| {
            let identity = ["-c", "user.name=test", "-c", "user.email=test@localhost", "-c", "commit.gpgsign=false"];
            Cmd::new("git").args(identity).args(args.split(' ')).dir(&checkout).output()
        };
        git("init --quiet").unwrap();
        git("commit --allow-empty -m first").unwrap();
        let first = git("rev-parse --short HEAD").unwrap();
        git("commit --allow-empty -m second").unwrap();
        assert_eq!(base_revision(&checkout).unwrap(), first.trim());
        git("update-ref refs/remotes/origin/main HEAD").unwrap();
        assert_eq!(base_revision(&checkout).unwrap(), "refs/remotes/origin/main");
        std::fs::remove_dir_all(&checkout).unwrap();
    }

    #[test]
    fn the_binary_has_the_features_of_the_whole_workspace() {
        let features = |selection: &[&str]| -> BTreeSet<String> {
            let tree = Cmd::cargo(["tree", "--prefix=none", "--format={p} {f}"]).args(selection).output().unwrap();
            tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
        };
        let differing = &features(&[UNIFIER[0], UNIFIER[1], "--edges=no-dev"]) - &features(&["--workspace"]);
        assert!(differing.is_empty(), "tests enable further features, so these are built twice: {differing:?}");
    }
}
