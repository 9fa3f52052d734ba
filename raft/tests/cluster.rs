//! Tests a cluster of replicas in one process, with real disks and real gRPC over loopback.

#![allow(clippy::unwrap_used, reason = "a test may fail loudly")]

#[path = "cluster/bootstrap.rs"]
mod bootstrap;
#[path = "cluster/faults.rs"]
mod faults;
#[path = "cluster/leases.rs"]
mod leases;
#[path = "cluster/partition.rs"]
mod partition;
#[path = "cluster/proposals.rs"]
mod proposals;
#[path = "cluster/reads.rs"]
mod reads;
#[path = "cluster/test_cluster.rs"]
mod test_cluster;
#[path = "cluster/time.rs"]
mod time;
