//! Reports the health of each service through `grpc.health.v1`. A service that needs a quorum is reported as not
//! serving while there is none, so that clients and load balancers use another node.

use std::time::Duration;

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
use tokio::time::MissedTickBehavior;
use tonic::server::NamedService;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;
use tracing::{info, warn};

use crate::grpc::{
    api_keys, attempts, changes, cluster, dead_letters, deliveries, destinations, emails, event_types,
    events, issuer, kinds, maintenance, nodes, portal, publisher, routes, stats, tenants,
};
use crate::readiness::NodeReadiness;

/// How often readiness is checked. This is much shorter than a lease, so the loss of a lease is reported promptly.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What a service needs to serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ServiceRequirement {
    /// The service needs a majority of the nodes, because it writes or calls the leader.
    Quorum,
    /// The service needs only this node's copy of the cluster's state.
    State,
    /// The service needs only this node, and works without a cluster.
    Node,
}

/// Each service's name in health checks, and what the service needs in order to serve. The empty name stands for the
/// whole node.
const SERVICES: [(&str, ServiceRequirement); 20] = [
    ("", ServiceRequirement::Quorum),
    (
        PublisherServer::<publisher::PublisherService>::NAME,
        ServiceRequirement::Quorum,
    ),
    (
        TenantsServer::<tenants::TenantsService>::NAME,
        ServiceRequirement::Quorum,
    ),
    (
        DestinationsServer::<destinations::DestinationsService>::NAME,
        ServiceRequirement::Quorum,
    ),
    (
        RoutesServer::<routes::RoutesService>::NAME,
        ServiceRequirement::Quorum,
    ),
    (
        DeadLettersServer::<dead_letters::DeadLettersService>::NAME,
        ServiceRequirement::Quorum,
    ),
    (
        EventTypesServer::<event_types::EventTypesService>::NAME,
        ServiceRequirement::Quorum,
    ),
    (
        PortalServer::<portal::PortalService>::NAME,
        ServiceRequirement::Quorum,
    ),
    (
        EmailsServer::<emails::EmailsService>::NAME,
        ServiceRequirement::Quorum,
    ),
    (
        IssuerServer::<issuer::IssuerService>::NAME,
        ServiceRequirement::Quorum,
    ),
    (
        EventsServer::<events::EventsService>::NAME,
        ServiceRequirement::State,
    ),
    (
        StatsServer::<stats::StatsService>::NAME,
        ServiceRequirement::State,
    ),
    (
        AttemptsServer::<attempts::AttemptsService>::NAME,
        ServiceRequirement::State,
    ),
    (
        DeliveriesServer::<deliveries::DeliveriesService>::NAME,
        ServiceRequirement::State,
    ),
    (
        ChangesServer::<changes::ChangesService>::NAME,
        ServiceRequirement::State,
    ),
    (KindsServer::<kinds::KindsService>::NAME, ServiceRequirement::Node),
    (
        ApiKeysServer::<api_keys::ApiKeysService>::NAME,
        ServiceRequirement::Quorum,
    ),
    (
        MaintenanceServer::<maintenance::MaintenanceService>::NAME,
        ServiceRequirement::Quorum,
    ),
    // The cluster service must be available before the cluster is formed, and while the cluster is unhealthy.
    (
        ClusterServer::<cluster::ClusterService>::NAME,
        ServiceRequirement::Node,
    ),
    (NodesServer::<nodes::NodesService>::NAME, ServiceRequirement::Node),
];

/// Which services a node can currently provide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ServingLevel {
    /// All services are available.
    All,
    /// Only the services that work from this node's own state, without a quorum, are available.
    NoQuorum,
    /// The node belongs to no cluster yet, so only the services that need no state are available.
    NoCluster,
    /// No service is available, and callers should use other nodes.
    Nothing,
}

impl ServingLevel {
    fn from_readiness(readiness: &NodeReadiness) -> (Self, Option<String>) {
        if let Some(reason) = readiness.unavailable_reason() {
            return (Self::Nothing, Some(reason));
        }
        match readiness.no_quorum_reason() {
            Some(reason) if readiness.has_no_cluster() => (Self::NoCluster, Some(reason)),
            Some(reason) => (Self::NoQuorum, Some(reason)),
            None => (Self::All, None),
        }
    }

    fn status_for(self, requirement: ServiceRequirement) -> ServingStatus {
        match (self, requirement) {
            (Self::All, _)
            | (Self::NoQuorum, ServiceRequirement::State | ServiceRequirement::Node)
            | (Self::NoCluster, ServiceRequirement::Node) => ServingStatus::Serving,
            (Self::NoQuorum, ServiceRequirement::Quorum)
            | (Self::NoCluster, ServiceRequirement::Quorum | ServiceRequirement::State)
            | (Self::Nothing, _) => ServingStatus::NotServing,
        }
    }
}

/// Reports the health of the node's services.
#[derive(Clone, Debug)]
pub(crate) struct GrpcHealth {
    reporter: HealthReporter,
}

impl GrpcHealth {
    /// Creates the health reporter. Until `track_readiness` runs, only the services that work without a cluster are
    /// reported as serving.
    pub(super) async fn new(reporter: HealthReporter) -> Self {
        let this = Self { reporter };
        this.report(ServingLevel::NoCluster).await;
        this
    }

    /// Keeps the reported health in line with the node's readiness, until the future is dropped.
    pub(crate) async fn track_readiness(self, readiness: NodeReadiness) {
        let mut tick = tokio::time::interval(POLL_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut reported = ServingLevel::NoCluster;
        loop {
            tick.tick().await;
            let (level, reason) = ServingLevel::from_readiness(&readiness);
            // Report only changes, so that clients that watch the health get no redundant updates.
            if level == reported {
                continue;
            }
            match reason {
                None => info!("all gRPC services are available on this node"),
                Some(reason) if level == ServingLevel::Nothing => {
                    info!(why = %reason, "all gRPC services are unavailable on this node")
                }
                Some(reason) => {
                    warn!(why = %reason, "gRPC services that need a quorum are unavailable on this node")
                }
            }
            self.report(level).await;
            reported = level;
        }
    }

    /// Reports all services as not serving, because the node is stopping.
    pub(crate) async fn report_stopping(&self) {
        self.report(ServingLevel::Nothing).await;
    }

    async fn report(&self, level: ServingLevel) {
        for (name, requirement) in SERVICES {
            self.reporter
                .set_service_status(name, level.status_for(requirement))
                .await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn health_covers_every_api_service() {
        let contract = pushrail_api::FILE_DESCRIPTOR_SET;
        let contract = <prost_types::FileDescriptorSet as prost::Message>::decode(contract).unwrap();
        let mut names: Vec<String> = Vec::new();
        for file in contract.file {
            let package = file.package().to_owned();
            let services = file.service.iter();
            names.extend(services.map(|service| format!("{package}.{}", service.name())));
        }
        names.push(String::new());
        names.sort();

        let mut known: Vec<&str> = SERVICES.iter().map(|(name, _)| *name).collect();
        known.sort_unstable();
        assert_eq!(known, names);
    }

    #[test]
    fn isolated_node_serves_local_services() {
        assert_eq!(
            ServingLevel::All.status_for(ServiceRequirement::Quorum),
            ServingStatus::Serving
        );
        assert_eq!(
            ServingLevel::NoQuorum.status_for(ServiceRequirement::Quorum),
            ServingStatus::NotServing
        );
        assert_eq!(
            ServingLevel::NoQuorum.status_for(ServiceRequirement::State),
            ServingStatus::Serving
        );
        assert_eq!(
            ServingLevel::NoCluster.status_for(ServiceRequirement::State),
            ServingStatus::NotServing
        );
        assert_eq!(
            ServingLevel::NoCluster.status_for(ServiceRequirement::Node),
            ServingStatus::Serving
        );
        assert_eq!(
            ServingLevel::Nothing.status_for(ServiceRequirement::Node),
            ServingStatus::NotServing
        );
    }
}
