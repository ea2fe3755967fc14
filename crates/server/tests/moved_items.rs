//! Released public items whose code is in another crate. `cargo semver-checks` cannot follow them there.
#![allow(deprecated, clippy::unwrap_used)]

use ottla_broker::network::memory::{HalfReadFrame, Memory, MemoryPermit};
use ottla_env::task;
use ottla_http::{
    Call, HttpBody, HttpClient, InvalidServer, Method, NoResponse, ReceivedBody, Socks5, SslConfig,
    basic_authorization, path_segment,
};

#[test]
fn the_memory_budget_of_the_broker_keeps_its_interface() {
    let memory = Memory::new(10);
    let (frame, permit): (HalfReadFrame, MemoryPermit) = (memory.half_read_frame(), memory.permit(1).empty());
    permit.add(2);
    task::wait(memory.reserve(&permit, 3));
    task::wait(memory.grow(&permit, 10, Some(&frame)));
    permit.shrink_to(12);
    assert_eq!((memory.used(), permit.bytes(), memory.is_scarce()), (12, 12, true));
}

#[test]
fn the_http_client_keeps_its_interface() {
    let _: fn(&ReceivedBody) -> _ = HttpBody::size_hint;
    let _ = (HttpClient::send, HttpClient::request, HttpClient::open, NoResponse::Exchange, InvalidServer::Ssl);
    let _ = Call { method: Method::GET, path: &path_segment("a"), body: None, media_type: "text/plain" };
    let client = HttpClient::with_ssl("http://host/api", Some(&basic_authorization("a:b")), &SslConfig::default());
    let proxy = Socks5 { host: "proxy".to_owned(), port: 1080, login: None };
    assert_eq!(client.unwrap().with_largest_answer(1).through(proxy).base(), "/api");
    assert!(HttpClient::with_tls("http://host", None, || SslConfig::default().client()).is_ok());
    assert!(matches!(HttpClient::new("host", None), Err(InvalidServer::Address(_))));
}

#[test]
fn administrative_items_keep_their_paths_and_error_types() {
    use ottla_broker::remote_log::status::{CopyFailure, RemoteLogStatus, TAG};
    use ottla_console::redrive::{Clients, Counted, Redrive, Redriven, Tally};
    use ottla_console::{Fault, acls, offsets, report};

    let _ = async |clients: &Clients| -> Result<Redriven, Fault> { Redrive::default().count(clients).await };
    let _: fn(&Tally) -> Vec<Counted> = Tally::rows;
    let _ = (report::cluster, TAG, RemoteLogStatus { size_bytes: 0, failure: None::<CopyFailure> });
    let _ = ottla_broker::security::ruling::Ruling::NoAcl;
    let fault = Fault::from(offsets::NoPlan::NoOffsets("g".to_owned()));
    assert_eq!(fault.to_string(), "group g has no committed offsets; specify a topic");
    assert_eq!(acls::principal("ada"), "User:ada");
    assert_eq!(ottla_tools::date_time::timestamp("1970-01-02"), Ok(86_400_000));
    assert_eq!(ottla_admin::date_time::Utc(1).to_string(), "1970-01-01T00:00:00.001Z");
}

#[test]
fn the_actions_of_the_console_keep_their_paths() {
    use ottla_console::actions::{self, ACTIONS, Action, Effect, Need, Server, Work};
    use ottla_console::parameters::{self, Arguments, Kind, Parameter, may, must};
    use ottla_console::{Fault, Neighbour, Scope, Servers};

    let _ = (Scope::new, Scope::with_records, Scope::read_only, Fault::code, Neighbour::within, Action::call);
    let _ = Servers { schema_registry: None, connect: None, sql: Neighbour::new("http://host").ok() };
    let _: [Parameter; 2] = [may("a", Kind::Flag, ""), must("b", Kind::Text, "")];
    let action: &Action = actions::find("describe_topic").unwrap();
    let _: &[Need] = action.needs;
    let _: fn(std::sync::Arc<Scope>, Arguments) -> Work = action.run.unwrap();
    assert_eq!((action.effect, action.server), (Effect::Reads, Server::Kafka));
    assert_eq!(actions::all().count(), ACTIONS.concat().len());
    assert_eq!(parameters::schema(action.parameters)["required"][0], "topic");
    let arguments = Arguments::read(action.parameters, &serde_json::json!({ "topic": "t" })).unwrap();
    assert_eq!(actions::command(action.command, &arguments), ["ottla", "topic", "describe", "t"]);
}
