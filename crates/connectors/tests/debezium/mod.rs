//! Changes of tables become records.

/// Declares two tests that call a function, one with MariaDB and one with MySQL.
macro_rules! with_both {
    ($test:ident, $mariadb:ident, $mysql:ident) => {
        #[test]
        #[ignore = "deep: starts MariaDB"]
        fn $mariadb() {
            $test(Make::MariaDb);
        }

        #[test]
        #[ignore = "deep: starts MySQL"]
        fn $mysql() {
            $test(Make::Mysql);
        }
    };
}

mod altered;
mod columns;
mod defaults;
mod mysql;
mod mysql_log;
mod mysql_values;
mod postgres;
mod postgres_log;
mod read_only;
mod signals;
mod stream;
pub(crate) mod warnings;

use ottla_connect_api::config::Config;
use ottla_connect_worker::runtime::{Mode, Worker};

use crate::support::{Node, config};
use crate::systems::mysql::Mysql;
use crate::systems::with_access;

/// Starts a worker that captures tables of MariaDB or MySQL. Its records are JSON without schemas.
async fn capture(node: &Node, mysql: &Mysql, tables: &str) -> Worker {
    let own = [
        ("name", "changes"),
        ("topic.prefix", "server"),
        ("table.include.list", tables),
        ("snapshot.altered.tables", "false"),
        ("schema.history.internal.kafka.topic", "history"),
        ("key.converter", "org.apache.kafka.connect.json.JsonConverter"),
        ("key.converter.schemas.enable", "false"),
        ("value.converter", "org.apache.kafka.connect.json.JsonConverter"),
        ("value.converter.schemas.enable", "false"),
    ];
    let connector = Config(config(&with_access(&own, &mysql.debezium())));
    let offsets = node.path("connect.offsets");
    node.worker(Mode::Standalone(vec![connector]), &[("offset.storage.file.filename", offsets.as_str())]).await
}
