//! The clients under test, at the versions that `compat/` pins.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use super::cache::once;
use super::conda;
use crate::shell::{Cmd, has};

/// The last Python for which confluent-kafka 2.0.2 has wheels, and in which kafka-python 2.0.2 can be imported.
const OLD_PYTHON: &str = "3.11";

/// The interpreter of the version in `.python-version`.
pub(crate) fn interpreter(root: &Path) -> Result<PathBuf> {
    let version = std::fs::read_to_string(root.join(".python-version")).context("cannot read .python-version")?;
    find_python(version.trim())
}

/// An interpreter of this minor version that can create virtual environments, from `PATH` or else from conda-forge.
fn find_python(version: &str) -> Result<PathBuf> {
    // The real path is returned, because a version manager's shim selects by the working directory.
    const PROBE: &str = "import ensurepip, sys; print('%d.%d' % sys.version_info[:2], sys.executable)";
    for program in [format!("python{version}").as_str(), "python3"] {
        if let Ok(output) = Cmd::new(program).args(["-c", PROBE]).output()
            && let Some(path) = output.trim_end().strip_prefix(&format!("{version} "))
        {
            return Ok(path.into());
        }
    }
    let programs = conda::install_all(&format!("python-{version}"), &[&format!("python={version}")])
        .with_context(|| format!("python{version} with its venv module is not on PATH, and cannot be fetched"))?;
    Ok(programs.join("python"))
}

/// A virtual environment with `compat/python/{list}.txt` and its constraints; returns its interpreter.
pub(super) fn python(root: &Path, compat: &Path, list: &str) -> Result<PathBuf> {
    let base = if list == "requirements-old" { find_python(OLD_PYTHON) } else { interpreter(root) }?;
    let requirements = root.join("compat/python").join(format!("{list}.txt"));
    let constraints = root.join("compat/python/constraints").join(format!("{list}.txt"));
    // The environment links to the interpreter that created it.
    let creator = format!("{} {}", base.display(), Cmd::new(&base).args(["--version"]).output()?);
    let versions = [creator, std::fs::read_to_string(&requirements)?, std::fs::read_to_string(&constraints)?].concat();
    let dir = compat.join(format!("python-{list}"));
    let interpreter = dir.join("bin/python");
    once(&dir, &versions, || {
        Cmd::new(&base).args(["-m", "venv"]).args([&dir]).output()?;
        Cmd::new(&interpreter)
            .args(["-m", "pip", "install", "--quiet", "--no-compile", "--disable-pip-version-check", "-r"])
            .args([&requirements])
            .args(["-c"])
            .args([&constraints])
            .output()
            .map(drop)
    })?;
    Ok(interpreter)
}

/// The packages of `compat/node/package-lock.json`; returns `node_modules`.
pub(super) fn node(root: &Path, compat: &Path) -> Result<PathBuf> {
    npm(&root.join("compat/node"), &compat.join("node"), |cmd| cmd)
}

/// The command line kafka-console.
pub(super) fn kafka_console(root: &Path, compat: &Path) -> Result<PathBuf> {
    let modules = npm(&root.join("compat/node/programs"), &compat.join("node-programs"), |cmd| cmd)?;
    Ok(modules.join(".bin/kafka-console"))
}

/// The client @platformatic/kafka.
pub(super) fn platformatic(root: &Path, compat: &Path) -> Result<PathBuf> {
    npm(&root.join("compat/node/platformatic"), &compat.join("node-platformatic"), |cmd| cmd)
}

/// Azurite, the emulator of Azure Blob Storage.
pub(super) fn azurite(root: &Path, compat: &Path) -> Result<PathBuf> {
    npm(&root.join("compat/node/azurite"), &compat.join("node-azurite"), |cmd| cmd)
}

/// The framework NestJS.
pub(super) fn nestjs(root: &Path, compat: &Path) -> Result<PathBuf> {
    npm(&root.join("compat/node/nestjs"), &compat.join("node-nestjs"), |cmd| cmd)
}

/// The driver of the browser that walks through the console, and its judge of accessibility.
pub(super) fn browser(root: &Path, compat: &Path) -> Result<PathBuf> {
    npm(&root.join("compat/console"), &compat.join("console"), |cmd| cmd)
}

/// Those that are built from source: librdkafka against the libraries of the system, the binding against the local
/// Node's headers, since neither a prebuilt binary nor headers can be downloaded everywhere. Wants g++, make, and
/// headers of OpenSSL, zlib and zstd.
pub(super) fn node_from_source(root: &Path, compat: &Path) -> Result<PathBuf> {
    ensure!(has("g++") && has("make"), "g++ or make is not installed");
    let node = Cmd::new("node").args(["-p", "process.execPath"]).output()?;
    let prefix = Path::new(node.trim()).parent().and_then(Path::parent).context("node lies in no bin directory")?;
    ensure!(prefix.join("include/node/node.h").exists(), "{} has no headers of Node", prefix.display());
    npm(&root.join("compat/node/full"), &compat.join("node-full"), |cmd| {
        cmd.env("CKJS_LINKING", "dynamic").env("npm_config_nodedir", prefix)
    })
}

pub(super) fn npm(source: &Path, dir: &Path, more: impl FnOnce(Cmd) -> Cmd) -> Result<PathBuf> {
    once(dir, &std::fs::read_to_string(source.join("package-lock.json"))?, || {
        ensure!(has("npm"), "npm is not installed");
        install_packages(source, dir, more)
    })?;
    Ok(dir.join("node_modules"))
}

/// Installs the packages that the lock file of `source` names into `dir`.
pub(super) fn install_packages(source: &Path, dir: &Path, more: impl FnOnce(Cmd) -> Cmd) -> Result<()> {
    for file in ["package.json", "package-lock.json"] {
        std::fs::copy(source.join(file), dir.join(file))?;
    }
    more(Cmd::new("npm").args(["ci", "--silent", "--no-audit", "--no-fund"]).dir(dir)).output().map(drop)
}

/// Builds the drivers of `compat/go`; confluent-kafka-go brings a librdkafka of its own and needs cgo.
pub(super) fn go(root: &Path, compat: &Path) -> Result<PathBuf> {
    ensure!(has("go"), "go is not installed");
    let dir = compat.join("go");
    std::fs::create_dir_all(&dir)?;
    // No stamp: Go's own cache makes this a second when nothing has changed, and the drivers are sources of ours.
    Cmd::new("go")
        .args(["build", "-o"])
        .args([&dir])
        .args(["./kafkago", "./confluent"])
        .dir(root.join("compat/go"))
        .env("CGO_ENABLED", "1")
        .env("GOTOOLCHAIN", "local")
        .output()?;
    Ok(dir)
}

/// Builds the driver of franz-go.
pub(super) fn franz_go(root: &Path, compat: &Path) -> Result<PathBuf> {
    go_module(&root.join("compat/go/franz"), &compat.join("franz-go"), "franz")
}

/// Builds the OpenTelemetry Collector with the receiver for Kafka clusters.
pub(super) fn collector(root: &Path, compat: &Path) -> Result<PathBuf> {
    go_module(&root.join("compat/go/collector"), &compat.join("collector"), "collector")
}

/// Builds a Go module with one program, and returns the program.
pub(super) fn go_module(source: &Path, dir: &Path, name: &str) -> Result<PathBuf> {
    ensure!(has("go"), "go is not installed");
    std::fs::create_dir_all(dir)?;
    let program = dir.join(name);
    let build = Cmd::new("go").args(["build", "-o"]).args([&program, Path::new(".")]);
    build.dir(source).env("GOTOOLCHAIN", "local").output()?;
    Ok(program)
}

#[cfg(test)]
mod tests {
    use std::fs;

    #[test]
    fn the_constraints_include_every_python_requirement() {
        let dir = crate::shell::root().join("compat/python");
        let names = fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
        for name in names.filter(|name| name.starts_with("requirements")) {
            let constraints = fs::read_to_string(dir.join("constraints").join(&name)).unwrap_or_default();
            for line in fs::read_to_string(dir.join(&name)).unwrap().lines().filter(|line| !line.starts_with('#')) {
                let Some((package, version)) = line.split_once("==") else { continue };
                let pin = format!("{}=={version}", package.split('[').next().unwrap().to_lowercase());
                let is_pinned = constraints.split_whitespace().any(|word| word == pin);
                assert!(is_pinned, "{name}: {pin} has no constraint; run compat/python/constraints/update.sh");
            }
        }
    }
}
