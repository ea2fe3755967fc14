//! Builds the static binary of a package, with profile-guided optimization (PGO) if LLVM's tools are available.
//!
//! ```text
//!   instrumented binary ──training──> counts of brokers and clients ───> compiler
//!                                 └─> order of the nodes' first calls ──> linker
//! ```

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use super::training;
use crate::shell::{Cmd, empty_dir, target};
use crate::suites::Build;
use crate::{prepare, strict};

/// More than the number of functions that a node calls in the training.
const TRACE_LENGTH: &str = "--temporal-profile-max-trace-length=100000";

/// The cargo profile of the binary in a package.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Profile {
    /// For users. Every crate is compiled for it.
    Dist,
    /// For the deep tests, which have the release build: only the last crate is compiled again, and linked statically.
    Release,
}

/// Builds a binary that needs no library of the system, and has no debug information. `OTTLA_BIN` names another.
pub(super) fn build(out: &Path, profile: Profile) -> Result<PathBuf> {
    if let Some(named) = std::env::var_os("OTTLA_BIN") {
        return Ok(named.into());
    }
    let built = match profile {
        Profile::Release => link(cargo("release"), out, &[]).map(|()| target().join("release/ottla"))?,
        Profile::Dist => match prepare::llvm_profdata() {
            Ok(profdata) => optimized(out, &profdata)?,
            Err(cause) => {
                ensure!(!strict::is_enabled(), "profile-guided optimization is not available: {cause:#}");
                println!("building without profile-guided optimization: {cause:#}");
                link(cargo("dist"), out, &[]).map(|()| target().join("dist/ottla"))?
            }
        },
    };
    let ottla = out.join("ottla");
    Cmd::new("objcopy").args(["--strip-debug"]).args([&built, &ottla]).run()?;
    if profile == Profile::Release {
        // The static binary has replaced the one that clients and weights test.
        Build::Release.make()?;
    }
    Ok(ottla)
}

fn optimized(out: &Path, profdata: &Path) -> Result<PathBuf> {
    let host = Cmd::new("rustc").args(["--print", "host-tuple"]).output()?.trim().to_owned();
    let (binary, dir) = (target().join(&host).join("dist/ottla"), std::path::absolute(target().join("pgo"))?);
    let inherited = std::env::var("RUSTFLAGS").unwrap_or_default();
    // With `--target`, the flags do not apply to build scripts and procedural macros.
    let with_flags = |flags: &[&str]| {
        let flags = Vec::from_iter(inherited.split_whitespace().chain(flags.iter().copied()));
        cargo("dist").args(["--target", &host]).env("CARGO_ENCODED_RUSTFLAGS", flags.join("\x1f"))
    };
    empty_dir(&dir)?;
    let instrumented = with_flags(&["-Cprofile-generate", "-Cllvm-args=-pgo-temporal-instrumentation"]);
    // GNU ld reads the C library before the wrapper, so an alias of `_exit` must make it keep the real function.
    let wrap_exit = "-Wl,--wrap=_exit,--undefined=_Exit".to_owned();
    // The compiler keeps unused functions in an instrumented binary. Some of them need versioned symbols, which a
    // static C library lacks.
    link(instrumented, out, &[compile("write_profile", out)?, wrap_exit, "-Wl,--gc-sections".to_owned()])?;

    let (load, start) = (training::load(&binary, &dir.join("load"))?, training::start(&binary, &dir.join("start"))?);
    let (counts, order) = (dir.join("counts.profdata"), dir.join("order.profdata"));
    // A sparse profile omits the functions that never ran, which the compiler would otherwise optimize for size. For
    // the same reason it omits the services, which only start.
    Cmd::new(profdata).args(["merge", "--sparse", "-o"]).args([&counts]).args(load.all).run()?;
    let nodes = [start.nodes, load.nodes].concat();
    Cmd::new(profdata).args(["merge", "--sparse", TRACE_LENGTH, "-o"]).args([&order]).args(nodes).run()?;

    let ordering = [format!("-Wl,--irpgo-profile={}", order.display()), "-Wl,--bp-startup-sort=function".to_owned()];
    let ordering = if links_with(&inherited, &ordering, &dir)? { &ordering[..] } else { &[] };
    link(with_flags(&[&format!("-Cprofile-use={}", counts.display())]), out, ordering)?;
    Ok(binary)
}

/// Whether an empty program links with these arguments. LLD can order functions by a profile, and GNU ld cannot.
fn links_with(rustflags: &str, arguments: &[String], dir: &Path) -> Result<bool> {
    let source = dir.join("empty.rs");
    std::fs::write(&source, "fn main() {}")?;
    let rustc = Cmd::new("rustc").args([&source]).args(["--out-dir"]).args([dir]).args(rustflags.split_whitespace());
    let links = rustc.args(arguments.iter().map(|argument| format!("-Clink-arg={argument}"))).output().is_ok();
    if !links {
        println!("the linker cannot order functions by a profile, so an idle node will use more memory");
    }
    Ok(links)
}

fn cargo(profile: &str) -> Cmd {
    Cmd::cargo(["rustc", "--quiet", "--profile", profile, "--package", "ottla-server", "--bin", "ottla"])
}

/// Runs `cargo rustc`. The static linking and `arguments` apply only to the last crate.
fn link(cargo: Cmd, out: &Path, arguments: &[String]) -> Result<()> {
    let names = compile("names", out)?;
    let arguments = arguments.iter().chain([&names]).map(|argument| format!("-Clink-arg={argument}"));
    cargo.args(["--", "-Ctarget-feature=+crt-static"]).args(arguments).run()
}

/// Compiles a C file of packaging/, and returns the path of the object file.
fn compile(name: &str, out: &Path) -> Result<String> {
    let object = out.join(format!("{name}.o")).display().to_string();
    // This name of C23 also works in Debian 12, where the deep tests build the package.
    Cmd::new("cc").args(["-std=c2x", "-O2", "-c", &format!("packaging/{name}.c"), "-o", &object]).run()?;
    Ok(object)
}
