//! Forwards requests to the controller, with their origin.

use ottla_metadata::controller_channel::{ChannelError, RequestOrigin};
use ottla_protocol::message::Message;
use ottla_protocol::writer::Writer;

use super::{CloseReason, HandlerResult, RequestContext};
use crate::forward::ForwardError;
use crate::security::Authentication;

impl RequestContext {
    /// The origin of this request, for the controller.
    #[must_use]
    pub fn request_origin(&self) -> RequestOrigin {
        RequestOrigin {
            principal: self.connection.principal.to_string(),
            is_token: self.connection.authentication == Authentication::DelegationToken,
            client_id: self.client_id().map(str::to_owned),
            client_address: Some(self.connection.peer.ip()),
            listener: self.connection.listener.name.to_string(),
        }
    }

    /// Sends a request to the controller at the version of this one, and returns the response body. Both count into the
    /// memory budget until this request completes.
    ///
    /// # Errors
    /// [`ForwardError`].
    pub async fn ask_controller<'m, M: Message<'m>>(&self, request: &M) -> Result<Vec<u8>, ForwardError> {
        let mut w = Writer::new();
        request.encode(&mut w, self.version)?;
        Ok(self.send_to_controller(w.into_bytes()).await?)
    }

    /// Sends an encoded request to the controller, with the principal and the groups of the client.
    pub(crate) async fn forward(&self, api_key: i16, version: i16, body: Vec<u8>) -> Result<Vec<u8>, ChannelError> {
        let groups = self.connection.with_groups(|groups| match groups {
            [] => String::new(),
            _ => groups.iter().map(|group| &*group.name).collect::<serde_json::Value>().to_string(),
        });
        self.server
            .controller
            .request_with_groups(self.request_origin(), groups.as_bytes(), api_key, version, body)
            .await
    }

    async fn send_to_controller(&self, body: Vec<u8>) -> Result<Vec<u8>, ChannelError> {
        self.permit.add(body.len());
        let response = self.forward(self.api as i16, self.version, body).await?;
        self.permit.add(response.len());
        Ok(response)
    }

    /// Forwards the request unchanged, and returns the response of the controller.
    ///
    /// # Errors
    /// If the controller cannot decode the request or cannot be reached. The connection closes, and the client retries.
    pub async fn forward_to_controller(&self) -> Result<HandlerResult, CloseReason> {
        let response = self.send_to_controller(self.body().to_vec()).await;
        response.map(|body| self.answer_raw(&body)).map_err(|e| CloseReason::Controller(e.to_string()))
    }
}
