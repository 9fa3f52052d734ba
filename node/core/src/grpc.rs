//! The gRPC services and their message conversions, with one file per service. The services share request and error
//! handling (`rpc`), pagination (`page`), list filters (`filter`) and the conversions between model types and API
//! messages (`crate::convert`).

pub(crate) mod health;

mod address_check;
mod api_keys;
mod attempts;
mod caller;
mod changes;
pub(crate) mod cluster;
mod dead_letters;
mod deadline;
mod deliveries;
mod destination_test;
mod destinations;
mod emails;
mod event_types;
mod events;
mod filter;
mod format;
#[cfg(test)]
mod fuzz;
mod issuer;
mod kinds;
mod maintenance;
mod membership;
mod nodes;
mod page;
mod portal;
mod portal_link;
mod publisher;
mod request_heads;
mod routes;
mod rpc;
mod stats;
mod tenants;
#[cfg(test)]
mod test_state;

use pushrail_api::v1::MemberAddresses;
use pushrail_api::v1::api_keys_server::ApiKeysServer;
use pushrail_api::v1::attempts_server::AttemptsServer;
use pushrail_api::v1::changes_server::ChangesServer;
use pushrail_api::v1::cluster_server::ClusterServer;
use pushrail_api::v1::dead_letters_server::DeadLettersServer;
use pushrail_api::v1::deliveries_server::DeliveriesServer;
use pushrail_api::v1::destinations_server::DestinationsServer;
use pushrail_api::v1::emails_server::EmailsServer;
use pushrail_api::v1::event_types_server::EventTypesServer;
use pushrail_api::v1::events_server::EventsServer;
use pushrail_api::v1::issuer_server::IssuerServer;
use pushrail_api::v1::kinds_server::KindsServer;
use pushrail_api::v1::maintenance_server::MaintenanceServer;
use pushrail_api::v1::nodes_server::NodesServer;
use pushrail_api::v1::portal_server::PortalServer;
use pushrail_api::v1::publisher_server::PublisherServer;
use pushrail_api::v1::routes_server::RoutesServer;
use pushrail_api::v1::stats_server::StatsServer;
use pushrail_api::v1::tenants_server::TenantsServer;
use pushrail_model::ids::NodeId;
use pushrail_model::limits::REQUEST_BYTES_MAX;
use pushrail_raft::types::NodeAddresses;
use tonic::Status;
use tonic::service::Routes;

use crate::admission::{self, AdmissionControl, OPEN_REQUEST_BYTES_MAX};
use crate::grpc::health::GrpcHealth;
use crate::operations::ApiOperations;
use crate::operations::status;

/// Validates a member's id and addresses in the same way as the API. Errors report `field` as the invalid field.
pub fn parse_member(field: &str, member: MemberAddresses) -> Result<(NodeId, NodeAddresses), Status> {
    cluster::member_fields::validate_member(field, Some(member)).map_err(status::from_read_error)
}

/// Builds all services of `pushrail.v1`, gRPC health and gRPC reflection.
pub(crate) async fn build_router(
    operations: &ApiOperations,
    admission: AdmissionControl,
) -> (Routes, GrpcHealth) {
    let (reporter, health) = tonic_health::server::health_reporter();
    let health_handle = GrpcHealth::new(reporter).await;
    let reflection_builder = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(pushrail_api::FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let reflection = reflection_builder().build_v1();
    let reflection = reflection.expect("the descriptor sets are built in, so they are valid");
    // Older tools support only the `v1alpha` version of reflection.
    let reflection_v1alpha = reflection_builder().build_v1alpha();
    let reflection_v1alpha = reflection_v1alpha.expect("the descriptor sets are built in, so they are valid");
    let routes = Routes::new(health)
        .add_service(reflection.max_decoding_message_size(OPEN_REQUEST_BYTES_MAX))
        .add_service(reflection_v1alpha.max_decoding_message_size(OPEN_REQUEST_BYTES_MAX))
        .add_service(
            PublisherServer::new(publisher::PublisherService::new(operations))
                .max_decoding_message_size(REQUEST_BYTES_MAX),
        )
        .add_service(TenantsServer::new(tenants::TenantsService::new(operations)))
        .add_service(DestinationsServer::new(destinations::DestinationsService::new(
            operations,
        )))
        .add_service(RoutesServer::new(routes::RoutesService::new(operations)))
        .add_service(
            EventTypesServer::new(event_types::EventTypesService::new(operations))
                .max_decoding_message_size(admission::DOCUMENT_REQUEST_BYTES_MAX),
        )
        .add_service(EventsServer::new(events::EventsService::new(operations)))
        .add_service(AttemptsServer::new(attempts::AttemptsService::new(operations)))
        .add_service(DeadLettersServer::new(dead_letters::DeadLettersService::new(
            operations,
        )))
        .add_service(DeliveriesServer::new(deliveries::DeliveriesService::new(
            operations,
        )))
        .add_service(ChangesServer::new(changes::ChangesService::new(operations)))
        .add_service(StatsServer::new(stats::StatsService::new(operations)))
        .add_service(KindsServer::new(kinds::KindsService::new(operations)))
        .add_service(EmailsServer::new(emails::EmailsService::new(operations)))
        .add_service(IssuerServer::new(issuer::IssuerService::new(operations)))
        .add_service(ClusterServer::new(cluster::ClusterService::new(operations)))
        .add_service(MaintenanceServer::new(maintenance::MaintenanceService::new(
            operations,
        )))
        .add_service(PortalServer::new(portal::PortalService::new(operations)))
        .add_service(NodesServer::new(nodes::NodesService::new(operations)))
        .add_service(ApiKeysServer::new(api_keys::ApiKeysService::new(
            operations,
            &admission.guard,
        )));
    let admission_layer = axum::middleware::from_fn_with_state(admission, admission::grpc_middleware);
    (
        Routes::from(routes.into_axum_router().layer(admission_layer)),
        health_handle,
    )
}

/// Declares a service that wraps `ApiOperations`.
macro_rules! service {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        pub(super) struct $name {
            operations: $crate::operations::ApiOperations,
        }

        impl $name {
            /// Creates the service.
            pub(super) fn new(operations: &$crate::operations::ApiOperations) -> Self {
                Self { operations: operations.clone() }
            }
        }
    };
}
use service;
