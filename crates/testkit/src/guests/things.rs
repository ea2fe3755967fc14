//! The list of things that guests do.

use std::pin::Pin;
use std::time::Duration;

use super::host::Guest;
use super::{http, kafka, sql};

/// Ends with an error if the node answers what it must not.
pub(super) type Doing = Pin<Box<dyn Future<Output = Result<(), String>>>>;

/// What a guest does to a node.
#[derive(Debug, Clone, Copy)]
pub struct Thing {
    /// Its name.
    pub name: &'static str,
    /// The most connections, requests or objects that it opens at a time.
    pub opens: usize,
    /// How long it goes on, in a run of all things.
    pub limit: Duration,
    pub(super) does: fn(Guest, usize) -> Doing,
}

macro_rules! things {
    ($($module:ident $name:ident $opens:literal, $ms:literal ms;)*) => {
        &[$(Thing {
            name: stringify!($name),
            opens: $opens,
            limit: Duration::from_millis($ms),
            does: |guest, opens| Box::pin($module::$name(guest, opens)),
        }),*]
    };
}

/// All things, in the order in which a run does them.
pub const THINGS: &[Thing] = things! {
    // Of any client of a Kafka listener. A node with 1,024 file descriptors has places for 320 of them.
    kafka silent_connections 1_400, 3_000 ms;
    kafka connections_with_one_request 400, 12_000 ms;
    kafka half_sent_requests 300, 1_000 ms;
    kafka unread_responses 100, 1_000 ms;
    kafka parked_fetches 300, 1_000 ms;
    kafka client_ids 5_000, 1_000 ms;
    kafka groups 1_000, 1_000 ms;
    kafka transactional_ids 1_000, 1_000 ms;
    kafka topics 50, 1_500 ms;
    kafka expanding_batch 1, 1_500 ms;
    kafka costly_patterns 2, 500 ms;
    // Of the HTTP servers.
    http idle_connections 600, 1_000 ms;
    http standing_bodies 96, 1_000 ms;
    http reset_streams 2_000, 1_000 ms;
    http strange_hosts 4, 300 ms;
    http wrong_passwords 32, 500 ms;
    http connectors 4, 300 ms;
    http modes_of_the_registry 2, 500 ms;
    http patterns_of_schemas_and_consumers 1, 1_500 ms;
    http large_schemas 60, 1_500 ms;
    http rest_consumers 512, 1_500 ms;
    // Of the SQL server.
    sql stream_threads 16, 1_500 ms;
    sql large_value 1, 1_500 ms;
    sql foreign_login 1, 300 ms;
    sql statements_without_a_registry 16, 1_500 ms;
    sql groups_with_many_keys 1, 1_500 ms;
    sql unread_results 8, 1_000 ms;
    sql unread_websockets 64, 3_000 ms;
    sql abandoned_work 4, 1_000 ms;
    sql wide_decimal 2, 500 ms;
    sql growing_values 1, 4_000 ms;
    sql unread_large_rows 16, 2_000 ms;
    sql large_rows_at_once 14, 2_000 ms;
};

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_run_takes_a_minute_and_no_thing_opens_too_much() {
        let names: BTreeSet<&str> = THINGS.iter().map(|thing| thing.name).collect();
        assert_eq!(names.len(), THINGS.len());
        assert!(THINGS.iter().map(|thing| thing.limit).sum::<Duration>() < Duration::from_secs(60));
        assert!(THINGS.iter().all(|thing| thing.name == "client_ids" || thing.opens <= 2_000));
    }
}
