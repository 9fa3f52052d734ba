//! `InitCluster` sets the cluster's id, hash key and initial data format. It takes effect only once.

use pushrail_model::response::{Rejection, Response};

use crate::codec::proto::command::Command as Kind;
use crate::codec::wire::WireFieldPair;
use crate::codec::{DecodeError, proto};
use crate::command::raise_format::check_supported;
use crate::context::ApplyContext;
use crate::format;
use crate::keys::ClusterKey;
use crate::store::StoreError;
use crate::tables;
use crate::tables::cluster::ClusterRow;
use pushrail_model::format::FORMAT_V1;

/// Sets the cluster's id, hash key and initial data format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitCluster {
    /// The cluster's random 128-bit id, which keeps a node from communicating with the nodes of another cluster.
    pub cluster: u128,
    /// The seed that nodes use to hash idempotency keys and event contents.
    pub hash_key: u64,
    /// The initial data format: the newest that all founding members support.
    pub format: u32,
}

impl InitCluster {
    /// Encodes the command. For data format 1, it uses the message that nodes of the first release understand.
    pub(super) fn to_proto_command(&self) -> Kind {
        let (cluster_high, cluster_low) = self.cluster.split();
        let cluster = proto::InitCluster {
            cluster_high,
            cluster_low,
            hash_key: self.hash_key,
        };
        if self.format == FORMAT_V1 {
            return Kind::InitCluster(cluster);
        }
        Kind::FoundCluster(proto::FoundCluster {
            cluster: Some(cluster),
            format: self.format,
        })
    }

    pub(super) fn from_format_v1(message: &proto::InitCluster) -> Self {
        Self {
            cluster: WireFieldPair::join(message.cluster_high, message.cluster_low),
            hash_key: message.hash_key,
            format: FORMAT_V1,
        }
    }

    pub(super) fn from_later_format(message: &proto::FoundCluster) -> Result<Self, DecodeError> {
        let cluster = message.cluster.as_ref();
        let cluster = cluster.ok_or(DecodeError::Missing { field: "cluster" })?;
        Ok(Self {
            format: check_supported(message.format)?,
            ..Self::from_format_v1(cluster)
        })
    }
}

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &InitCluster,
) -> Result<Response, StoreError> {
    let requested = ClusterRow {
        cluster: command.cluster,
        hash_key: command.hash_key,
        created: context.now,
    };
    match tables::get(context.txn, &ClusterKey {})? {
        None => {
            tables::put(context.txn, &ClusterKey {}, &requested);
            format::raise(context, command.format)?;
            Ok(Response::Done)
        }
        Some(row) if (row.cluster, row.hash_key) == (requested.cluster, requested.hash_key) => {
            Ok(Response::Done)
        }
        Some(_) => Ok(Response::Rejected(Rejection::AlreadyInitialised)),
    }
}
