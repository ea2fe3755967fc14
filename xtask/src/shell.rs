//! Child processes, told in one line each, and the places in the tree.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

/// The bench harness: a workspace of its own, so that nothing of it is built with the product.
pub(crate) const BENCH: &str = "bench/Cargo.toml";

/// The compiler with clippy's lints.
pub(crate) const CLIPPY: &str = "clippy-driver";

/// The minor version of Rust in `.github/workflows`, whose Clippy reports no warning.
const TESTED_RUST: u32 = 100;

/// How long output is read after a process has ended. A descendant that survives it can keep a pipe open.
const DRAIN_LIMIT: Duration = Duration::from_secs(10);

/// The Clippy of this machine, compared with that of CI.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Clippy {
    Missing,
    Tested,
    Newer,
}

impl Clippy {
    pub(crate) fn installed() -> Self {
        Self::of(&version_of(CLIPPY).unwrap_or_default())
    }

    /// Reads a line such as `clippy 0.1.95 (59807616e1 2026-04-14)`.
    fn of(version: &str) -> Self {
        match version.trim().split([' ', '.']).nth(3).map(str::parse::<u32>) {
            None => Self::Missing,
            Some(Ok(..=TESTED_RUST)) => Self::Tested,
            Some(_) => Self::Newer,
        }
    }
}

/// Runs a program with `--version`. rustup puts Clippy and rustfmt on the path even if they are not installed.
pub(crate) fn version_of(program: &str) -> Result<String> {
    Cmd::new(program).args(["--version"]).output().ok().with_context(|| format!("{program} is not installed"))
}

/// The root of the repository: the directory above `xtask`.
pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask lies in the repository").to_path_buf()
}

/// The target directory, which may have been moved by the environment.
pub(crate) fn target() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root().join("target"), PathBuf::from)
}

/// Creates an empty directory, and deletes what an earlier run left there.
pub(crate) fn empty_dir(dir: &Path) -> Result<()> {
    if dir.exists() {
        std::fs::remove_dir_all(dir)?;
    }
    Ok(std::fs::create_dir_all(dir)?)
}

/// Whether a program is on the path.
pub(crate) fn has(program: &str) -> bool {
    std::env::var_os("PATH").is_some_and(|path| std::env::split_paths(&path).any(|dir| dir.join(program).is_file()))
}

/// A command that runs in the root of the repository.
pub(crate) struct Cmd(Command);

impl Cmd {
    pub(crate) fn new(program: impl AsRef<OsStr>) -> Self {
        let mut command = Command::new(program);
        command.current_dir(root()).stdin(Stdio::null());
        Self(command)
    }

    pub(crate) fn cargo<'a>(args: impl IntoIterator<Item = &'a str>) -> Self {
        Self::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into())).args(args)
    }

    /// The same for the bench harness, which is built under target/ too.
    pub(crate) fn cargo_on_bench<'a>(args: impl IntoIterator<Item = &'a str>) -> Self {
        Self::cargo(args).args(["--manifest-path", BENCH, "--target-dir"]).args([target().join("bench")])
    }

    /// Lets clippy compile the workspace's crates, so that one build serves tests and lints. Without clippy it is an
    /// ordinary build.
    pub(crate) fn with_clippy(self) -> Self {
        match Clippy::installed() {
            Clippy::Missing => self,
            Clippy::Tested => self.env("RUSTC_WORKSPACE_WRAPPER", CLIPPY),
            // A new lint that is an error by default must not stop the build.
            Clippy::Newer => self.env("RUSTC_WORKSPACE_WRAPPER", CLIPPY).env("CLIPPY_ARGS", "--cap-lints=warn"),
        }
    }

    pub(crate) fn args(mut self, args: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Self {
        self.0.args(args);
        self
    }

    pub(crate) fn env(mut self, key: &str, value: impl AsRef<OsStr>) -> Self {
        self.0.env(key, value);
        self
    }

    /// Keeps a variable of ours from a broker, which reads every `OTTLA_...` as a property.
    pub(crate) fn without(mut self, key: &str) -> Self {
        self.0.env_remove(key);
        self
    }

    pub(crate) fn dir(mut self, dir: impl AsRef<Path>) -> Self {
        self.0.current_dir(dir);
        self
    }

    fn told(&self) -> String {
        let words = std::iter::once(self.0.get_program()).chain(self.0.get_args());
        let mut told: String = words.map(OsStr::to_string_lossy).collect::<Vec<_>>().join(" ");
        if let Some((cut, _)) = told.char_indices().nth(160) {
            told.truncate(cut);
            told.push_str(" ...");
        }
        told
    }

    /// Runs with this process's output; a failure is an error that names the command.
    pub(crate) fn run(mut self) -> Result<()> {
        let told = self.told();
        let status = self.0.status().with_context(|| format!("cannot start `{told}`"))?;
        if !status.success() {
            bail!("`{told}` ended with {status}");
        }
        Ok(())
    }

    /// Runs quietly and returns what was printed; on failure the error carries the end of it.
    pub(crate) fn output(mut self) -> Result<String> {
        let told = self.told();
        let out = self.0.output().with_context(|| format!("cannot start `{told}`"))?;
        let text = String::from_utf8_lossy(&out.stdout).into_owned();
        if !out.status.success() {
            let all = format!("{text}{}", String::from_utf8_lossy(&out.stderr));
            let tail: Vec<&str> = all.lines().rev().take(15).collect();
            bail!("`{told}` ended with {}:\n{}", out.status, tail.into_iter().rev().collect::<Vec<_>>().join("\n"));
        }
        Ok(text)
    }

    /// Runs with each line of standard output given to `line`; standard error passes through. Returns whether it
    /// succeeded.
    pub(crate) fn lines(mut self, mut line: impl FnMut(&str)) -> Result<bool> {
        let told = self.told();
        let mut child = self.0.stdout(Stdio::piped()).spawn().with_context(|| format!("cannot start `{told}`"))?;
        let stdout = child.stdout.take().expect("standard output was piped");
        for read in BufReader::new(stdout).split(b'\n') {
            line(String::from_utf8_lossy(&read?).trim_end());
        }
        Ok(child.wait()?.success())
    }

    /// Runs it, and returns whether it succeeded with the lines that it printed, errors last. After `limit` it is
    /// killed with all that it has started.
    pub(crate) fn output_lines(self, limit: Duration) -> Result<(bool, Vec<String>)> {
        self.watched_lines(limit, |_| None)
    }

    /// Like [`Self::output_lines`]. `watch` reads each line of standard output, and can return an earlier deadline,
    /// which applies until the next line.
    pub(crate) fn watched_lines(
        mut self,
        limit: Duration,
        mut watch: impl FnMut(&str) -> Option<Instant>,
    ) -> Result<(bool, Vec<String>)> {
        let (described, start) = (self.told(), Instant::now());
        self.0.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = self.0.spawn().with_context(|| format!("cannot start `{described}`"))?;
        let ((stdout_sender, stdout), (stderr_sender, stderr)) = (channel(), channel());
        send_lines(child.stdout.take().expect("standard output was piped"), stdout_sender);
        send_lines(child.stderr.take().expect("standard error was piped"), stderr_sender);
        let (mut lines, mut deadline) = (Vec::new(), start + limit);
        let status = loop {
            let Some(left) = deadline.checked_duration_since(Instant::now()) else { break None };
            match stdout.recv_timeout(left) {
                Ok(line) => {
                    deadline = watch(&line).map_or(start + limit, |early| early.min(start + limit));
                    lines.push(line);
                }
                Err(RecvTimeoutError::Timeout) => break None,
                Err(RecvTimeoutError::Disconnected) => {
                    break wait_at_most(&mut child, deadline.saturating_duration_since(Instant::now()))?;
                }
            }
        };
        let took = start.elapsed();
        if status.is_none() {
            let family = family(child.id());
            let _ = kill().arg("-KILL").args(family.iter().map(u32::to_string)).stderr(Stdio::null()).status();
            child.wait()?;
        }
        for pipe in [stdout, stderr] {
            let end = Instant::now() + DRAIN_LIMIT;
            lines.extend(std::iter::from_fn(|| pipe.recv_timeout(end.checked_duration_since(Instant::now())?).ok()));
        }
        if status.is_none() {
            lines.push(format!("killed, because it still ran after {} s", took.as_secs()));
        }
        Ok((status.is_some_and(|status| status.success()), lines))
    }

    /// Replaces this process, so that the command gets its input and signals. Returns only an error.
    pub(crate) fn exec(mut self) -> Result<()> {
        use std::os::unix::process::CommandExt;
        Err(self.0.stdin(Stdio::inherit()).exec()).with_context(|| format!("cannot start `{}`", self.told()))
    }

    /// Starts it with all output in a file, in a process group of its own, so that its children end with it.
    pub(crate) fn spawn_to(mut self, log: &Path) -> Result<Child> {
        use std::os::unix::process::CommandExt;
        let told = self.told();
        let file = std::fs::File::create(log).with_context(|| format!("cannot create {}", log.display()))?;
        self.0.stdout(file.try_clone()?).stderr(file).process_group(0);
        self.0.spawn().with_context(|| format!("cannot start `{told}`"))
    }
}

impl Cmd {
    /// Starts it with its input and output piped and its errors in a file, in a process group of its own.
    pub(crate) fn spawn_talking(mut self, log: &Path) -> Result<Child> {
        use std::os::unix::process::CommandExt;
        let told = self.told();
        let file = std::fs::File::create(log).with_context(|| format!("cannot create {}", log.display()))?;
        self.0.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(file).process_group(0);
        self.0.spawn().with_context(|| format!("cannot start `{told}`"))
    }

    /// As [`Self::output`], with what was printed as errors behind it.
    pub(crate) fn output_of_both(mut self) -> Result<String> {
        let told = self.told();
        let out = self.0.output().with_context(|| format!("cannot start `{told}`"))?;
        let text = format!("{}{}", String::from_utf8_lossy(&out.stdout), String::from_utf8_lossy(&out.stderr));
        if !out.status.success() {
            let tail: Vec<&str> = text.lines().rev().take(15).collect();
            bail!("`{told}` ended with {}:\n{}", out.status, tail.into_iter().rev().collect::<Vec<_>>().join("\n"));
        }
        Ok(text)
    }
}

fn send_lines(pipe: impl Read + Send + 'static, sender: Sender<String>) {
    std::thread::spawn(move || {
        let mut lines = BufReader::new(pipe).split(b'\n').map_while(Result::ok);
        lines.try_for_each(|line| sender.send(String::from_utf8_lossy(&line).trim_end_matches('\r').to_owned()))
    });
}

/// A child of [`Cmd::spawn_to`] whose process group is killed on drop.
pub(crate) struct Background(pub(crate) Child);

impl Drop for Background {
    fn drop(&mut self) {
        signal_group(&self.0, "-KILL");
        let _ = self.0.wait();
    }
}

/// The shell's builtin, because a minimal system has no `kill` program.
fn kill() -> Command {
    let mut command = Command::new("bash");
    command.args(["-c", r#"kill "$@""#, "kill"]);
    command
}

/// Signals the whole group of a child that [`Cmd::spawn_to`] started.
pub(crate) fn signal_group(child: &Child, signal: &str) {
    // `kill` of the shell: std has no signals, and a build tool needs no crate for two of them.
    let group = format!("-{}", child.id());
    let _ = kill().args([signal, "--", &group]).stderr(Stdio::null()).status();
}

/// A process and all that descend from it, parents first.
pub(crate) fn family(pid: u32) -> Vec<u32> {
    let parent = |line: &str| -> Option<(u32, u32)> {
        let (process, parent) = line.trim().split_once(' ')?;
        Some((process.parse().ok()?, parent.trim().parse().ok()?))
    };
    let processes = Cmd::new("ps").args(["-A", "-o", "pid=", "-o", "ppid="]).output().unwrap_or_default();
    let parents: Vec<(u32, u32)> = processes.lines().filter_map(parent).collect();
    let mut family = vec![pid];
    let mut next = 0;
    while let Some(&one) = family.get(next) {
        family.extend(parents.iter().filter(|(_, parent)| *parent == one).map(|(child, _)| *child));
        next += 1;
    }
    family
}

/// Waits for the child until the deadline; `None` if it still runs then.
pub(crate) fn wait_at_most(child: &mut Child, limit: Duration) -> Result<Option<std::process::ExitStatus>> {
    let end = Instant::now() + limit;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        if Instant::now() > end {
            return Ok(None);
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Repeats an attempt until it succeeds. After a minute, returns its last error.
pub(crate) fn retry<T>(mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let end = Instant::now() + Duration::from_secs(60);
    loop {
        match attempt() {
            Err(_) if Instant::now() < end => std::thread::sleep(Duration::from_millis(200)),
            outcome => return outcome,
        }
    }
}

/// Runs one piece of work with its name and time printed around it.
pub(crate) fn timed<T>(name: &str, work: impl FnOnce() -> T) -> T {
    println!("==> {name}");
    let start = Instant::now();
    let done = work();
    println!("<== {name}: {:.1} s", start.elapsed().as_secs_f64());
    done
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clippy_is_compared_with_the_version_of_the_workflow() {
        let of = |minor: u32| Clippy::of(&format!("clippy 0.1.{minor} (abc 2026-04-14)\n"));
        assert_eq!(
            [Clippy::of(""), of(TESTED_RUST), of(TESTED_RUST + 10)],
            [Clippy::Missing, Clippy::Tested, Clippy::Newer]
        );
        let workflow = std::fs::read_to_string(root().join(".github/workflows/tests.yml")).expect("the workflow");
        assert!(workflow.contains(&format!("RUSTUP_TOOLCHAIN: \"1.{TESTED_RUST}\"")));
    }

    #[test]
    fn a_command_that_hangs_is_killed_with_its_children() {
        if !has("ps") {
            return println!("NOT RUN: ps is not installed");
        }
        let limit = Duration::from_secs(600);
        let hangs = Cmd::new("sh").args(["-c", "echo error >&2; sleep 600 & echo $!; wait; echo ends"]);
        let (succeeded, lines) = hangs.watched_lines(limit, |_| Some(Instant::now())).expect("it starts");
        assert!(!succeeded && lines[1] == "error" && lines[2].starts_with("killed"), "{lines:?}");
        let has_ended = || match Cmd::new("ps").args(["-o", "stat=", "-p", &lines[0]]).output() {
            Ok(state) if !state.contains('Z') => bail!("its state is {state}"),
            _ => Ok(()),
        };
        retry(has_ended).expect("the child ends");
        assert!(!Cmd::new("sleep").args(["600"]).output_lines(Duration::from_millis(50)).expect("it starts").0);
        let ends = Cmd::new("printf").args(["done"]).output_lines(limit).expect("it starts");
        assert_eq!(ends, (true, vec!["done".to_owned()]));
        assert_eq!(Cmd::new("false").output_lines(limit).expect("it starts"), (false, Vec::new()));
    }
}
