//! ControllerRegistration (70): controllers register their endpoints and supported features (KIP-919).
//! UnregisterController (94) removes a registration.

use ottla_metadata::MetadataImage;
use ottla_metadata::records::{
    ControllerEndpoint, ControllerFeature, RegisterControllerRecord, UnregisterControllerRecord,
};
use ottla_protocol::error_code::ErrorCode;
use ottla_protocol::ids::Uuid;
use ottla_protocol::messages::controller_registration_request::ControllerRegistrationRequest;
use ottla_protocol::messages::controller_registration_response::ControllerRegistrationResponse;
use ottla_protocol::messages::unregister_controller_request::UnregisterControllerRequest;
use ottla_protocol::messages::unregister_controller_response::UnregisterControllerResponse;
use ottla_protocol::writer::EncodeError;

use crate::decision::{Decision, Refusal, View};
use crate::extensions;
use crate::features::{self, CONTROLLER_REGISTRATION_SINCE, CONTROLLER_UNREGISTRATION_SINCE};
use crate::options::ControllerOptions;

/// Registers a controller.
pub(crate) fn register(
    view: &View<'_>,
    request: &ControllerRegistrationRequest<'_>,
    version: i16,
) -> Result<Decision, EncodeError> {
    if view.image.features.metadata_version() < CONTROLLER_REGISTRATION_SINCE {
        let response = ControllerRegistrationResponse {
            error_code: ErrorCode::UnsupportedVersion as i16,
            error_message: Some("The current MetadataVersion is too old to support controller registrations."),
            ..Default::default()
        };
        return Decision::new(vec![], &response, version);
    }
    let endpoint = |l: &ottla_protocol::messages::controller_registration_request::Listener<'_>| ControllerEndpoint {
        name: l.name.to_owned(),
        host: l.host.to_owned(),
        port: l.port,
        security_protocol: l.security_protocol,
    };
    let feature = |f: &ottla_protocol::messages::controller_registration_request::Feature<'_>| ControllerFeature {
        name: f.name.to_owned(),
        min_supported_version: f.min_supported_version,
        max_supported_version: f.max_supported_version,
    };
    let own = request.features.iter().find(|feature| feature.name == features::OTTLA_VERSION);
    extensions::warn_of_other_node(view, request.controller_id, own.map_or(0, |own| own.max_supported_version));
    let record = RegisterControllerRecord {
        controller_id: request.controller_id,
        incarnation_id: request.incarnation_id,
        zk_migration_ready: request.zk_migration_ready,
        end_points: request.listeners.iter().map(endpoint).collect(),
        features: request.features.iter().map(feature).collect(),
    };
    Decision::new(vec![record.into()], &ControllerRegistrationResponse::default(), version)
}

/// Removes the registration of a controller that has left the cluster.
pub(crate) fn unregister(
    view: &View<'_>,
    request: &UnregisterControllerRequest,
    version: i16,
) -> Result<Decision, EncodeError> {
    let id = request.controller_id;
    let refusal = if id == view.options.node_id {
        Some(Refusal::new(ErrorCode::InvalidRequest, "Controller cannot unregister itself while it is active."))
    } else if view.image.features.metadata_version() < CONTROLLER_UNREGISTRATION_SINCE {
        let message = "The current MetadataVersion is too old to support controller unregistration.";
        Some(Refusal::new(ErrorCode::UnsupportedVersion, message))
    } else if !view.image.cluster.controllers.contains_key(&id) {
        let message = format!("Controller ID {id} is not currently registered.");
        Some(Refusal::new(ErrorCode::ControllerIdNotRegistered, message))
    } else {
        None
    };
    let response = UnregisterControllerResponse {
        error_code: refusal.as_ref().map_or(ErrorCode::None, |r| r.error) as i16,
        error_message: refusal.as_ref().map(|r| r.message.as_str()),
        ..Default::default()
    };
    let records =
        if refusal.is_none() { vec![UnregisterControllerRecord { controller_id: id }.into()] } else { vec![] };
    Decision::new(records, &response, version)
}

/// Whether the last registration of a controller is from Apache Kafka.
pub(crate) fn replaces_kafka(image: &MetadataImage, node_id: i32) -> bool {
    image.cluster.controllers.get(&node_id).is_some_and(|last| !last.incarnation_id.is_custom())
}

/// The registration record of the active controller itself. It appends one after each start of its process.
pub(crate) fn own_registration(options: &ControllerOptions, incarnation_id: Uuid) -> RegisterControllerRecord {
    let endpoint = |l: &crate::options::ControllerListener| ControllerEndpoint {
        name: l.endpoint.listener.clone(),
        host: l.endpoint.host.clone(),
        port: l.endpoint.port,
        security_protocol: l.security_protocol,
    };
    let feature = |(name, min, max): (&'static str, i16, i16)| ControllerFeature {
        name: name.to_owned(),
        min_supported_version: min,
        max_supported_version: max,
    };
    RegisterControllerRecord {
        controller_id: options.node_id,
        incarnation_id,
        zk_migration_ready: false,
        end_points: options.listeners.iter().map(endpoint).collect(),
        features: features::registered().map(feature).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Cluster, decode};

    #[test]
    fn a_registration_is_removed_unless_it_is_that_of_the_active_controller() {
        let mut cluster = Cluster::new(1);
        let known = RegisterControllerRecord { controller_id: 7, ..Default::default() };
        cluster.apply(&[known.into()]);
        let mut remove = |controller_id| {
            let request = UnregisterControllerRequest { controller_id, ..Default::default() };
            let (body, records) = cluster.run(|view| unregister(view, &request, 0));
            let response: UnregisterControllerResponse<'_> = decode(&body, 0);
            (response.error_code, records.len())
        };
        assert_eq!(remove(0), (ErrorCode::InvalidRequest as i16, 0), "itself");
        assert_eq!(remove(7), (0, 1));
        assert_eq!(remove(7), (ErrorCode::ControllerIdNotRegistered as i16, 0));
    }
}
