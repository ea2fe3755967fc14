//! An admin client whose cluster changes.

use ottla_client::admin::ScramMechanism::{Sha256, Sha512};
use ottla_client::admin::{NewTopic, Secret};
use ottla_client::cluster::{Lane, Topics};
use ottla_client::{Admin, Cluster, ErrorCode};
use ottla_protocol::api::ApiKey;

use crate::consumer::{config, run};

#[test]
fn groups_of_a_broker_that_joined_later_are_listed() {
    run(2, |mock| async move {
        mock.with(|s| s.listed = [1].into());
        let admin = Admin::connect(&config(&mock, &[]).client).await.expect("it connects");
        mock.with(|s| s.listed = [1, 2].into());
        let groups = admin.list_groups().await.expect("both answer");
        assert_eq!(groups.iter().map(|g| &*g.id).collect::<Vec<_>>(), ["group-of-1", "group-of-2"]);
    });
}

/// The mock describes its only topic in place of `__consumer_offsets`.
#[test]
fn groups_are_listed_again_if_a_coordinator_moves_meanwhile() {
    for (elections, requests, is_complete) in [(0, 1, true), (2, 3, true), (3, 3, false)] {
        run(1, |mock| async move {
            mock.with(|s| s.elections_during_lists = elections);
            let admin = Admin::connect(&config(&mock, &[]).client).await.expect("it connects");
            assert_eq!(admin.list_groups().await.is_ok(), is_complete);
            assert_eq!(mock.with(|s| s.count(ApiKey::ListGroups)), requests);
        });
    }
}

/// Clusters with ZooKeeper have one broker that changes topics.
#[test]
fn a_change_follows_the_controller() {
    run(2, |mock| async move {
        let admin = Admin::connect(&config(&mock, &[]).client).await.expect("it connects");
        mock.with(|s| s.controller = 2);
        let topic = NewTopic { name: "new".to_owned(), ..NewTopic::default() };
        let created = admin.create_topics(&[topic], false).await.expect("an outcome");
        created["new"].as_ref().expect("the controller creates it");
    });
}

#[test]
fn a_client_returns_to_the_bootstrap_servers_when_a_broker_demands_it() {
    run(2, |mock| async move {
        mock.with(|s| s.listed = [2].into());
        let cluster = Cluster::connect(&config(&mock, &[]).client).await.expect("it connects");
        cluster.broker(Lane::General, 2).await.expect("it connects");
        mock.with(|s| s.rebootstrap = [2].into());
        cluster.refresh(Topics::Used, false).await.expect("the bootstrap server answers");
    });
}

#[test]
fn credentials_change_one_by_one_in_apache_kafka_and_an_error_says_how_many_did() {
    for (results, expected) in [
        (vec![ErrorCode::None; 2], None),
        (vec![ErrorCode::None, ErrorCode::ResourceNotFound], Some("RESOURCE_NOT_FOUND")),
        (vec![ErrorCode::None], Some("0 results for credentials, not 1")),
    ] {
        run(1, |mock| async move {
            mock.with(|s| s.credential_results = results);
            let admin = Admin::connect(&config(&mock, &[]).client).await.expect("it connects");
            let set = [(Sha512, 4096, Secret::from("a")), (Sha512, 4096, Secret::from("b"))];
            let outcome = admin.alter_credentials("u", &set, &[Sha256, Sha512, Sha256]).await;
            let sent = mock.with(|s| s.credential_changes.clone());
            assert_eq!(sent, [vec!["set 2", "remove 1"], vec!["set 2"], vec!["remove 1"]]);
            let error = outcome.err().map(|error| error.to_string());
            assert_eq!(error.is_some(), expected.is_some(), "{error:?}");
            if let Some((error, cause)) = error.zip(expected) {
                assert!(error.contains("after 1 of 2 credentials were changed") && error.contains(cause), "{error}");
            }
        });
    }
}
