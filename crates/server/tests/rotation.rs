//! Replaces every secret and certificate that `ottla security init` creates.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_client::{ClientConfig, Producer, ProducerConfig, ProducerRecord};
use ottla_env::task::{self, Runtime};
use ottla_env::{fs, time};

use crate::guides::{client, is_healthy};
use crate::machines::{Machines, blocks};
use crate::support::eventually;

const ADMIN: &str = "--command-config ./secured/admin.properties";

fn edit(file: String, change: impl FnOnce(&str) -> String) {
    fs::write_atomically(&file, change(&fs::read_to_string(&file).unwrap())).unwrap();
}

fn log_in_as(file: String, user: &str) {
    edit(file, |text| {
        let (before, rest) = text.split_once("username=").unwrap();
        format!("{before}username=\"{user}\" password=\"new-{user}\";{}", rest.split_once(';').unwrap().1)
    });
}

/// Returns the warnings.
fn set_password(machines: &Machines, user: &str) -> String {
    fs::write_atomically(machines.path('a', "password"), format!("new-{user}")).unwrap();
    let ran = machines.command('a', &format!("ottla user add {user} --password-file ./secured/password {ADMIN}"));
    assert_eq!(ran.code, Some(0), "{}", ran.stderr);
    ran.stderr
}

async fn doctor_reports(machines: &Machines, text: &str) {
    eventually(text, async || machines.command('a', &format!("ottla doctor {ADMIN}")).stdout.contains(text)).await;
}

async fn rolling_restart(machines: &mut Machines, change: impl Fn(&Machines, char)) {
    for machine in 'a'..='c' {
        machines.run(&format!("systemctl stop ottla # on {machine}")).await;
        change(machines, machine);
        machines.start(machine).await;
        is_healthy(&client(machines), 3).await;
    }
}

/// Returns the acknowledged values, one per line.
async fn write_until(client: ClientConfig, is_done: Arc<AtomicBool>) -> String {
    let producer = Producer::connect(ProducerConfig { client, ..ProducerConfig::default() }).await.unwrap();
    let mut written = String::new();
    while !is_done.load(Ordering::Relaxed) {
        let value = written.len().to_string();
        producer.send(ProducerRecord::new("t", value.as_bytes())).await.unwrap().wait().await.unwrap();
        written.extend([&value, "\n"]);
        time::sleep(Duration::from_millis(20)).await;
    }
    written
}

#[test]
fn all_secrets_are_replaced_under_traffic() {
    Runtime::new(2).unwrap().block_on(async {
        let mut machines = Machines::new("secured").await;
        machines.run("ottla security init ./secured --host a.example.com\nsystemctl start ottla").await;
        let [join, controllers, replicate] = blocks("security.md", "Add nodes to a secured cluster");
        machines.run(&(join.clone() + &join.replace("b.example", "c.example"))).await;
        ('a'..='c').for_each(|machine| machines.configure(machine, &controllers));
        is_healthy(&client(&machines), 3).await;
        machines.run(&format!("{replicate}ottla topic create t -p 1 {ADMIN}\nottla acl add app write t {ADMIN}")).await;
        assert_eq!(set_password(&machines, "app") + &set_password(&machines, "ottla-node-b"), "");

        machines.run("ottla security init ./secured/new --host a.example.com").await;
        let read = |machines: &Machines, name: &str| fs::read_to_string(machines.path('a', name)).unwrap();
        let authority = read(&machines, "new/ca.pem");
        ('a'..='c').for_each(|machine| edit(machines.path(machine, "ca.pem"), |old| format!("{old}{authority}")));
        let (mut app, is_done) = (client(&machines), Arc::new(AtomicBool::new(false)));
        let module = "org.apache.kafka.common.security.scram.ScramLoginModule";
        app.set("sasl.jaas.config", &format!("{module} required username=\"app\" password=\"new-app\";")).unwrap();
        let writer = task::spawn("writer", write_until(app, Arc::clone(&is_done)));

        assert_eq!(set_password(&machines, "admin"), "");
        log_in_as(machines.path('a', "admin.properties"), "admin");
        rolling_restart(&mut machines, |all, one| log_in_as(all.path(one, "server.properties"), "ottla-node-b")).await;
        let removed = machines.command('a', &format!("ottla user remove ottla-node-a {ADMIN}"));
        assert_eq!(removed.code, Some(0), "{}", removed.stderr);
        rolling_restart(&mut machines, |all, one| {
            assert_eq!(all.command('a', "ottla security issue ./secured/new node --replace").code, Some(0));
            edit(all.path(one, "node.pem"), |_| read(all, "new/node.pem"));
        })
        .await;
        rolling_restart(&mut machines, |all, one| edit(all.path(one, "ca.pem"), |_| authority.clone())).await;

        is_done.store(true, Ordering::Relaxed);
        let written = writer.await.unwrap();
        assert!(!written.is_empty());
        assert_eq!(machines.command('a', &format!("ottla consume t --from-beginning --exit {ADMIN}")).stdout, written);
    });
}

#[test]
fn an_account_that_brokers_share_with_a_person_is_reported() {
    Runtime::new(2).unwrap().block_on(async {
        let mut machines = Machines::new("secured").await;
        machines.run("ottla security init ./secured --host a.example.com").await;
        log_in_as(machines.path('a', "server.properties"), "admin");
        machines.start('a').await;
        doctor_reports(&machines, "the broker's password for admin is no longer valid").await;
        assert!(set_password(&machines, "admin").contains("the brokers log in as admin"));
        log_in_as(machines.path('a', "admin.properties"), "admin");
        doctor_reports(&machines, "the broker logs in with your account, admin").await;

        // Once the login has a dynamic value, a change of the file alone has no effect.
        let property = "listener.name.clients.scram-sha-512.sasl.jaas.config";
        assert!(!set_password(&machines, "admin").contains(property));
        let file = fs::read_to_string(machines.path('a', "server.properties")).unwrap();
        let login = file.lines().find(|line| line.starts_with(property)).unwrap();
        fs::write_atomically(machines.path('a', "login"), login).unwrap();
        let alter = "--alter --entity-type brokers --entity-name 1 --add-config-file ./secured/login";
        machines.run(&format!("ottla kafka-configs --bootstrap-server a.example.com:9092 {alter} {ADMIN}")).await;
        doctor_reports(&machines, property).await;
        assert!(set_password(&machines, "admin").contains(property));
        assert!(machines.command('a', &format!("ottla user remove admin {ADMIN}")).stderr.contains("super.users"));
    });
}
