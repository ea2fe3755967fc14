//! `check` looks and never writes; `fix` and `docs` write.

use anyhow::{Result, bail};

use crate::count::Count;
use crate::licences;
use crate::prepare::{self, programs::promtool_path};
use crate::shell::{BENCH, Cmd, has, root, target, timed, version_of};
use crate::tidy;

/// The Python files that have type annotations. Add every new file.
const TYPED_PYTHON: &[&str] = &[
    "bench/commands.py",
    "bench/connect.py",
    "bench/connect_bench",
    "bench/delayed.py",
    "bench/event_time.py",
    "bench/hardware",
    "bench/link.py",
    "bench/queues.py",
    "bench/rust_client.py",
    "bench/scaling.py",
    "bench/serving.py",
    "bench/sql_scan.py",
    "bench/views",
    "compat/certificates",
    "compat/containers/compose_tests.py",
    "compat/containers/engine.py",
    "compat/containers/image_tests.py",
    "compat/containers/module_tests.py",
    "compat/containers/suite.py",
    "compat/dashboards",
    "compat/launcher",
    "compat/fixtures",
    "compat/hosted/harness.py",
    "compat/hosted/mocks.py",
    "compat/hosted/services.py",
    "compat/operators",
    "compat/pipelines",
    "compat/postgres",
    "compat/python/evolution",
    "compat/python/pull_queries",
    "compat/queries",
    "compat/kubernetes",
    "compat/link",
    "compat/python/retry_worker.py",
    "compat/python/calm_consumer.py",
    "compat/python/calm_producers.py",
    "compat/python/delay.py",
    "compat/python/typed_records.py",
    "compat/python/verbs.py",
    "compat/suites",
    "packaging/pytest",
];

/// fmt, clippy, tidy, doc and licences; fails after all of them have had their say.
pub(crate) fn check() -> Result<()> {
    let mut count = Count::default();
    steps(&mut count);
    count.report_skips();
    println!("check: {count}");
    if count.failed > 0 {
        bail!("{} of the checks failed; `cargo xtask fix` repairs what can be repaired", count.failed);
    }
    Ok(())
}

/// One check, counted as one test.
fn step(count: &mut Count, name: &str, needs: &[&str], action: &dyn Fn() -> Result<()>) {
    if let Some(lacking) = needs.iter().find(|program| !has(program)) {
        count.not_run(&format!("{name}: {lacking} is not installed"));
        return;
    }
    match timed(name, action) {
        Ok(()) => count.passed += 1,
        Err(e) => {
            count.failed += 1;
            println!("{name} FAILED: {e:#}");
        }
    }
}

/// The check of the quick suite that needs no build; `tidy` is a test of this package.
pub(crate) fn format(count: &mut Count) {
    if count.or_skip("check: fmt", version_of("rustfmt")).is_none() {
        return;
    }
    step(count, "check: fmt", &[], &|| {
        Cmd::cargo(["fmt", "--all", "--check"]).run()?;
        [BENCH, "bench/rust-client/Cargo.toml"]
            .into_iter()
            .try_for_each(|manifest| Cmd::cargo(["fmt", "--manifest-path", manifest, "--check"]).run())
    });
}

/// Runs ruff and mypy on [`TYPED_PYTHON`], and installs them first if necessary.
pub(crate) fn python(count: &mut Count) {
    let name = "check: ruff and mypy";
    let Some(python) = count.or_skip(name, prepare::python_linters(&root())) else { return };
    step(count, name, &[], &|| {
        for tool in ["ruff format --check --config", "ruff check --config", "mypy --config-file"] {
            let tool = Cmd::new(&python).args(["-m"]).args(tool.split(' ')).args(["compat/python/pyproject.toml"]);
            let tool = tool.env("RUFF_NO_CACHE", "true").env("MYPY_CACHE_DIR", target().join("compat/mypy"));
            tool.args(TYPED_PYTHON).run()?;
        }
        Ok(())
    });
}

/// The read-only checks, each counted as one test.
fn steps(count: &mut Count) {
    step(count, "check: clippy", &["cargo-clippy"], &|| {
        Cmd::cargo(["clippy", "--quiet", "--workspace", "--all-targets", "--", "-D", "warnings"]).run()
    });
    beside_lints(count);
}

/// The checks without the lints of the workspace, which the build of the tests runs as well.
pub(crate) fn beside_lints(count: &mut Count) {
    format(count);
    python(count);
    let mut step = |name: &str, needs: &[&str], action: &dyn Fn() -> Result<()>| step(count, name, needs, action);
    step("check: clippy of bench", &["cargo-clippy"], &|| {
        Cmd::cargo_on_bench(["clippy", "--quiet", "--all-targets"]).args(["--", "-D", "warnings"]).run()
    });
    step("check: streams without a C compiler", &["cargo-clippy"], &without_c);
    step("check: connect and serde without default features", &["cargo-clippy"], &|| {
        ["ottla-connect-worker", "ottla-serde"].into_iter().try_for_each(|package| {
            Cmd::cargo(["clippy", "--quiet", "--package", package, "--no-default-features", "--", "-D", "warnings"])
                .run()
        })
    });
    step("check: the binary without optional features", &["cargo-clippy"], &|| {
        ["", "connect", "rest-proxy", "sql"].into_iter().try_for_each(|feature| {
            Cmd::cargo(["clippy", "--quiet", "--no-default-features", "--features", feature, "--", "-D", "warnings"])
                .run()
        })
    });
    step("check: tidy", &[], &tidy::report);
    step("check: doc", &[], &|| {
        Cmd::cargo(["doc", "--quiet", "--workspace", "--no-deps", "--document-private-items"])
            .env("RUSTDOCFLAGS", "-D warnings")
            .run()
    });
    step("check: licences", &[], &licences::check);
    let prepared = promtool_path();
    let promtool = if prepared.exists() { prepared.display().to_string() } else { "promtool".to_owned() };
    step("check: alert rules", &[&promtool], &|| {
        Cmd::new(&promtool).args(["test", "rules", "monitoring/alerts_test.yml"]).run()
    });
    step("check: bans", &["cargo-deny"], &|| Cmd::cargo(["deny", "check", "licenses", "bans"]).run());
}

/// Lints an application of streams without the features that need a C compiler.
fn without_c() -> Result<()> {
    for features in ["", "zstd-rust"] {
        let package = ["--package", "ottla-streams", "--no-default-features", "--features", features];
        let tree = Cmd::cargo(["tree", "--edges", "normal,build", "--prefix", "none"]).args(package).output()?;
        if let Some(compiler) = tree.lines().find(|line| line.starts_with("cc ") || line.starts_with("cmake ")) {
            bail!("a dependency needs {compiler}");
        }
        Cmd::cargo(["clippy", "--quiet"]).args(package).args(["--", "-D", "warnings"]).run()?;
    }
    Ok(())
}

/// Lets clippy repair what it can, and formats.
pub(crate) fn fix() -> Result<()> {
    Cmd::cargo(["clippy", "--fix", "--allow-dirty", "--allow-staged", "--workspace", "--all-targets"]).run()?;
    fmt()
}

/// Formats code and Markdown, without a build.
pub(crate) fn fmt() -> Result<()> {
    Cmd::cargo(["fmt", "--all"]).run()?;
    Cmd::cargo(["fmt", "--manifest-path", BENCH]).run()?;
    crate::tidy::fix()
}

/// Writes the generated pages: each comes from a table that the program itself runs by, through the test that compares
/// them.
pub(crate) fn docs() -> Result<()> {
    // The features and the compiler of the other tests, so that nothing is built twice.
    let tests = ["test", "--quiet", "--workspace", "--lib", "--test", "metadata", "--test", "broker", "--bin", "ottla"];
    let names = ["document::", "document_tests::", "listener_tests::", "api_support::", "tidy::diagnostics::"];
    Cmd::cargo(tests).with_clippy().args(["--bin", "xtask", "--"]).args(names).env("OTTLA_WRITE_DOCS", "1").run()
}
