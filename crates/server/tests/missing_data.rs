//! A configured node whose data is missing does not start, and new data is private.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;
use std::process::{Command, Stdio};

use ottla_env::fs;
use ottla_env::task::Runtime;
use ottla_testkit::fixture::CLUSTER_ID;
use ottla_testkit::process::{ProcessError, Program, Server};

use crate::support::{NO_PROFILES, binary, names, ottla, with_node};

/// Undoes the automatic formatting of test servers.
const DEFAULT: (&str, &str) = ("OTTLA_AUTO_FORMAT_ENABLE", "");
const DYNAMIC: (&str, &str) = ("controller.quorum.bootstrap.servers", "127.0.0.1:{controller_port}");

async fn node(properties: &[(&str, &str)], variables: &[(&str, &str)]) -> Server {
    let server = Server::new(Program::Ottla(binary()), properties).await.unwrap();
    server.with_environment(&[&[DEFAULT], variables].concat())
}

/// Starts a node that must exit, and returns its last line.
async fn refusal(server: &mut Server) -> String {
    match server.start().await {
        Err(ProcessError::Ended { status, log }) if status.code() == Some(1) => log.lines().last().unwrap().to_owned(),
        other => panic!("the node must not start: {other:?}"),
    }
}

/// Runs the format command in a message, in a shell.
fn follow(message: &str) {
    let arguments = message.split('`').find_map(|part| part.strip_prefix("ottla storage format")).unwrap();
    let mut shell = Command::new("sh");
    let output = shell.arg("-c").arg(format!("\"$0\" storage format {arguments}")).arg(binary()).output().unwrap();
    assert!(output.status.success(), "{message}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Starts and stops a node, and returns the ID of its cluster.
async fn serve(server: &mut Server) -> String {
    server.start().await.unwrap();
    server.ready().await;
    let id = server.clients().admin().await.describe_cluster().await.unwrap().cluster_id;
    server.stop().await.unwrap();
    id
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

fn mode(path: &Path) -> u32 {
    path.metadata().unwrap().mode() & 0o7777
}

#[test]
fn a_node_exits_until_the_printed_command_has_formatted_each_directory() {
    Runtime::new(2).unwrap().block_on(async {
        for quorum in [&[][..], &[DYNAMIC]] {
            let disks = tempfile::tempdir().unwrap();
            let [first, second] = ["a", "b"].map(|name| disks.path().join(name));
            let dirs = format!("{},{}", first.display(), second.display());
            let mut server = node(&[quorum, &[("log.dirs", &dirs)]].concat(), &[]).await;
            let mut clusters = Vec::new();
            for lost in [&[][..], &[&second], &[&first, &second]] {
                lost.iter().for_each(|dir| fs::remove_dir_all(dir).unwrap());
                let before = names(disks.path(), "");
                let message = refusal(&mut server).await;
                assert_eq!(names(disks.path(), ""), before, "nothing is written");
                follow(&message);
                clusters.push(serve(&mut server).await);
            }
            assert!(clusters[0] == clusters[1] && clusters[1] != clusters[2], "{clusters:?}");
        }
    });
}

#[test]
fn formatting_at_startup_is_an_explicit_choice() {
    let [on, off] = ["true", "false"].map(|value| ("ottla.auto.format.enable", value));
    Runtime::new(2).unwrap().block_on(async {
        serve(&mut node(&[on], &[]).await).await;
        assert_eq!(serve(&mut node(&[], &[("CLUSTER_ID", CLUSTER_ID)]).await).await, CLUSTER_ID);
        let mut server = node(&[off], &[("CLUSTER_ID", CLUSTER_ID)]).await;
        follow(&refusal(&mut server).await);
        assert_eq!(serve(&mut server).await, CLUSTER_ID);
        assert!(!server.log().contains("unknown property"), "{}", server.log());
        assert!(refusal(&mut node(&[(on.0, "no")], &[]).await).await.contains("expected true or false"));
    });
}

#[test]
fn the_cluster_id_of_a_container_does_not_replace_one_of_several_disks() {
    let (first, second) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let dirs = format!("{},{}", text(first.path()), text(&second.path().join("data")));
    Runtime::new(2).unwrap().block_on(async {
        let mut server = node(&[("log.dirs", &dirs)], &[("CLUSTER_ID", CLUSTER_ID)]).await;
        serve(&mut server).await;
        fs::remove_dir_all(second.path().join("data")).unwrap();
        assert!(refusal(&mut server).await.contains("--ignore-formatted"));
    });
}

/// `ottla storage format` would format the directory in the file.
#[test]
fn no_format_command_is_printed_for_a_directory_that_the_file_does_not_name() {
    let data = tempfile::tempdir().unwrap();
    Runtime::new(2).unwrap().block_on(async {
        let message = refusal(&mut node(&[], &[("KAFKA_LOG_DIRS", &text(data.path()))]).await).await;
        assert!(message.contains("ottla.auto.format.enable=true") && !message.contains("storage format"), "{message}");
    });
}

#[test]
fn the_package_formats_only_at_the_first_start_after_its_first_installation() {
    let root = tempfile::tempdir().unwrap();
    fs::create_dir_all(root.path().join("etc")).unwrap();
    fs::write_atomically(root.path().join("etc/passwd"), "ottla:\nottla-sql:\n").unwrap();
    let configure = |previous_version: &str| {
        let mut script = Command::new("sh");
        script.args(["-c", include_str!("../../../packaging/debian/postinst"), "postinst", "configure"]);
        assert!(script.arg(previous_version).env("DPKG_ROOT", root.path()).status().unwrap().success());
    };
    let mut unit = include_str!("../../../packaging/ottla.service").lines();
    let (name, path) = unit.find_map(|line| line.strip_prefix("Environment=")?.split_once('=')).unwrap();
    Runtime::new(2).unwrap().block_on(async {
        let mut server = node(&[], &[(name, &(text(root.path()) + path))]).await;
        configure("");
        assert_eq!(serve(&mut server).await, serve(&mut server).await);
        assert!(!server.log().contains(name), "{}", server.log());
        fs::remove_dir_all(server.data()).unwrap();
        configure("0.5.0");
        assert!(refusal(&mut server).await.contains("is not formatted"));
    });
}

#[test]
fn a_development_cluster_does_not_replace_its_kept_data() {
    let dir = tempfile::tempdir().unwrap();
    let run = || {
        let mut command = Command::new(binary());
        command.envs(NO_PROFILES).args(["dev", "--json", "--nodes", "1", "--data"]).arg(dir.path());
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let mut events = std::io::BufRead::lines(std::io::BufReader::new(child.stdout.take().unwrap()));
        let first = events.next().unwrap().unwrap();
        (child.wait().unwrap().success(), first)
    };
    for _ in 0..2 {
        let (succeeded, event) = run();
        assert!(succeeded, "{event}");
    }
    fs::remove_dir_all(dir.path().join("node-1/data")).unwrap();
    let (succeeded, event) = run();
    assert!(!succeeded && event.contains("is not formatted"), "{event}");
}

#[test]
fn new_directories_are_private_and_existing_ones_keep_their_mode() {
    let root = tempfile::tempdir().unwrap();
    let path = |name: &str| root.path().join(name);
    fs::create_dir_all(path("existing")).unwrap();
    std::fs::set_permissions(path("existing"), std::fs::Permissions::from_mode(0o750)).unwrap();
    let dirs = format!("{},{}", text(&path("parent/log")), text(&path("existing")));
    let (metadata, audit) = (text(&path("metadata")), text(&path("audit")));
    with_node(&[("log.dirs", &dirs), ("metadata.log.dir", &metadata), ("ottla.audit.log.dir", &audit)], |node| {
        let (backup, secured) = (text(&path("backup")), text(&path("secured")));
        async move {
            node.create("t", &[]).await;
            let broker = node.server.address().to_string();
            for words in [&["backup", "run", &backup, "-b", &broker][..], &["security", "init", &secured]] {
                let ran = ottla(words);
                assert_eq!(ran.code, Some(0), "{}", ran.stderr);
            }
        }
    });
    for name in ["parent/log", "metadata", "audit", "backup", "secured/data"] {
        assert_eq!(mode(&path(name)), 0o700, "{name}");
    }
    fs::create_dir_all(path("usual")).unwrap();
    assert_eq!((mode(&path("existing")), mode(&path("parent"))), (0o750, mode(&path("usual"))));
}
