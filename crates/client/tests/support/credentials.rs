//! AlterUserScramCredentials as in Apache Kafka, which accepts only one change for a user in a request.

use ottla_protocol::ErrorCode;
use ottla_protocol::frame::RequestHead;
use ottla_protocol::message::Message;
use ottla_protocol::messages::alter_user_scram_credentials_request::AlterUserScramCredentialsRequest;
use ottla_protocol::messages::alter_user_scram_credentials_response::{
    AlterUserScramCredentialsResponse, AlterUserScramCredentialsResult,
};
use ottla_protocol::reader::Reader;

use super::Peer;
use super::mock::Mock;

impl Mock {
    pub(super) async fn alter_credentials(&self, peer: &Peer, head: &RequestHead<'_>, body: &[u8]) {
        let request = AlterUserScramCredentialsRequest::decode(&mut Reader::new(body), 0).expect("valid");
        let set = request.upsertions.iter().map(|change| format!("set {}", change.mechanism));
        let removed = request.deletions.iter().map(|change| format!("remove {}", change.mechanism));
        let changes: Vec<String> = set.chain(removed).collect();
        let code = self.with(|s| {
            s.credential_changes.push(changes.clone());
            match changes.len() {
                1 => (!s.credential_results.is_empty()).then(|| s.credential_results.remove(0)),
                _ => Some(ErrorCode::DuplicateResource),
            }
        });
        let result = code.map(|code| AlterUserScramCredentialsResult { error_code: code.code(), ..Default::default() });
        let response = AlterUserScramCredentialsResponse { results: Vec::from_iter(result), ..Default::default() };
        peer.answer(head, 0, &response).await;
    }
}
