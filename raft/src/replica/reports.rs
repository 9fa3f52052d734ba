//! What a node reports about itself to the leader and the other members.

use pushrail_model::ids::LogIndex;

use crate::replica::Replica;
use crate::status::health::{ClusterHealth, Fault, OutboundStatus};
use crate::status::{CertificateExpiry, PendingWork};

impl Replica {
    /// Returns the health of all members as this node sees it.
    pub fn cluster_health(&self) -> ClusterHealth {
        self.parts.health.cluster()
    }

    /// Returns the fault because of which this node has given up its work, if it has.
    pub fn withdrawal_reason(&self) -> Option<Fault> {
        self.parts.lease.local_status().withdrawn
    }

    /// Reports whether this node can connect to destinations. If it cannot and the others can, it withdraws.
    pub fn report_outbound_connectivity(&self, outbound: OutboundStatus) {
        self.parts.health.report_outbound(outbound);
    }

    /// Reports that the delivery loops will start no more attempts on a state older than `index`. Until the first such
    /// report, callers that wait for this node's fence keep waiting.
    pub fn report_fence(&self, index: LogIndex) {
        self.parts.lease.report_fence(index);
    }

    /// Reports the pending work of the delivery loops.
    pub fn report_pending_work(&self, work: PendingWork) {
        self.parts.lease.report_pending_work(work);
    }

    /// Reports when this node's TLS certificates expire, so that the cluster's status includes it.
    pub fn report_certificate_expiry(&self, certificates: CertificateExpiry) {
        self.parts.lease.report_certificate_expiry(certificates);
    }

    /// Reports for how many destinations this node cannot decrypt the credentials, so that the cluster's status
    /// includes it.
    pub fn report_undecryptable_credentials(&self, count: u64) {
        self.parts.lease.report_undecryptable_destinations(count);
    }

    /// Returns when this node's TLS certificates expire, as last reported.
    pub fn certificate_expiry(&self) -> CertificateExpiry {
        self.parts.lease.local_status().certificates
    }
}
