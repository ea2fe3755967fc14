//! Over HTTP, nobody can do or see more than a Kafka client with the same credentials.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod listeners;
mod logins;

use std::process::Command;

/// Two addresses of the node. Connections to the second one come from [`REMOTE`].
const PRIVATE: &str = "10.0.0.1";
const PUBLIC: &str = "192.0.2.1";
const REMOTE: &str = "198.51.100.7";

/// Runs the current test again in a network namespace that has these addresses. Returns true in that run.
fn is_in_namespace() -> bool {
    if std::env::var_os("OTTLA_TEST_NAMESPACE").is_some() {
        return true;
    }
    let script = format!(
        r#"ip link set lo up && for a in {PRIVATE} {PUBLIC} {REMOTE}; do ip address add $a/32 dev lo; done &&
           ip route replace table local local {PUBLIC} dev lo src {REMOTE} && exec "$@""#
    );
    let run = |words: &[&str]| {
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--net", "sh", "-c", &script, "sh"]).args(words);
        command.env("OTTLA_TEST_NAMESPACE", "1").output()
    };
    if run(&["true"]).is_ok_and(|output| output.status.success()) {
        let (program, test) = (std::env::current_exe().unwrap(), std::thread::current());
        let output = run(&[program.to_str().unwrap(), "--exact", test.name().unwrap()]).unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(printed.contains("ok. 1 passed"), "{printed}{}", String::from_utf8_lossy(&output.stderr));
    } else {
        println!("NOT RUN: the tests with several addresses need unshare, ip and user namespaces");
    }
    false
}
