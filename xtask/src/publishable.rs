//! `release crates`: runs `cargo package` for the application crates and their dependencies. Nothing is published.

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::Result;

use crate::count::Count;
use crate::packages;
use crate::shell::{Cmd, target};

/// Packages the crates, and builds each from its archive alone.
pub(crate) fn verify(count: &mut Count) -> Result<()> {
    // Cargo caches an unpacked archive by its directory and version, so a reused directory could verify old sources.
    let dir = target().join(format!("package-crates-{}", SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs()));
    let result = package(&dir)?.env("CARGO_PROFILE_DEV_DEBUG", "false").env("CARGO_INCREMENTAL", "0").run();
    let removed = std::fs::remove_dir_all(dir);
    result?;
    removed?;
    count.passed += 1;
    Ok(())
}

/// One command for all crates, because Cargo can then resolve their dependencies on each other without a registry.
fn package(dir: &Path) -> Result<Cmd> {
    let all = packages::all()?;
    let selection = all.iter().filter(|package| package.is_publishable).flat_map(|p| ["--package", p.name.as_str()]);
    Ok(Cmd::cargo(["package", "--locked", "--allow-dirty", "--target-dir"]).args([dir]).args(selection))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;

    use super::*;
    use crate::shell::root;

    /// The crates that applications depend on.
    const APPLICATION_CRATES: [&str; 5] =
        ["ottla-client", "ottla-connect-api", "ottla-connect-worker", "ottla-serde", "ottla-streams"];

    #[test]
    fn exactly_the_application_crates_and_their_dependencies_are_publishable() {
        let all = packages::all().unwrap();
        let (mut needed, mut pending) = (BTreeSet::new(), APPLICATION_CRATES.to_vec());
        while let Some(name) = pending.pop() {
            if let Some(package) = all.iter().find(|package| package.name == name)
                && needed.insert(name)
            {
                pending.extend(package.dependencies.iter().map(String::as_str));
            }
        }
        let publishable: BTreeSet<&str> = all.iter().filter(|p| p.is_publishable).map(|p| p.name.as_str()).collect();
        assert_eq!(publishable, needed);
    }

    #[test]
    fn the_architecture_page_marks_exactly_the_application_crates() {
        let page = fs::read_to_string(root().join("ARCHITECTURE.md")).unwrap();
        let sections =
            page.split("\n### `crates/").filter_map(|section| section.split_once("`\n**Application crate.**"));
        let marked: BTreeSet<String> = sections.map(|(name, _)| format!("ottla-{name}")).collect();
        assert_eq!(marked, APPLICATION_CRATES.map(str::to_owned).into());
    }

    #[test]
    fn each_publishable_crate_has_a_readme_and_the_license() {
        let license = fs::read_to_string(root().join("LICENSE")).unwrap();
        for package in packages::all().unwrap().iter().filter(|package| package.is_publishable) {
            let dir = root().join("crates").join(package.folder());
            let read = |file: &str| fs::read_to_string(dir.join(file)).unwrap_or_default();
            assert!(read("README.md").starts_with(&format!("# {}\n", package.name)), "{} has no README", package.name);
            assert!(read("LICENSE") == license, "{} needs a symbolic link to LICENSE", package.name);
        }
    }

    #[test]
    fn cargo_packages_the_publishable_crates() {
        let dir = std::env::temp_dir().join(format!("package-crates-{}", std::process::id()));
        let result = package(&dir).unwrap().args(["--no-verify", "--exclude-lockfile", "--offline"]).output();
        let _ = fs::remove_dir_all(dir);
        result.unwrap();
    }
}
