//! Writes and parses the headers of every message between nodes. They identify the sending node and its process, the
//! recipient, and the cluster.

use pushrail_model::ids::{BootId, NodeId};
use tonic::Status;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};

use crate::peer::duplicates::NodeIncarnation;

const CLUSTER_HEADER: &str = "pushrail-cluster";
const SOURCE_HEADER: &str = "pushrail-source";
const TARGET_HEADER: &str = "pushrail-target";
const BOOT_HEADER: &str = "pushrail-boot";
const RUN_HEADER: &str = "pushrail-run";

/// The headers of one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MessageHeaders {
    /// The sender.
    pub(crate) source: NodeId,
    /// The intended recipient.
    pub(crate) target: NodeId,
    /// The sender's cluster ID, if it knows it.
    pub(crate) cluster: Option<u128>,
    /// Identifies the sender's process.
    pub(crate) start: NodeIncarnation,
}

impl MessageHeaders {
    /// Writes the headers to a request's metadata.
    pub(crate) fn write(&self, metadata: &mut MetadataMap) {
        insert_header(metadata, SOURCE_HEADER, &self.source.to_string());
        insert_header(metadata, TARGET_HEADER, &self.target.to_string());
        if let Some(cluster) = self.cluster {
            insert_header(metadata, CLUSTER_HEADER, &format!("{cluster:032x}"));
        }
        insert_header(metadata, BOOT_HEADER, &self.start.boot.to_string());
        insert_header(metadata, RUN_HEADER, &format!("{:032x}", self.start.run));
    }

    /// Parses the headers from a request's metadata.
    pub(crate) fn read(metadata: &MetadataMap) -> Result<Self, Status> {
        let run = parse_hex_header(metadata, RUN_HEADER)?.ok_or_else(|| {
            Status::invalid_argument(format!(
                "`{RUN_HEADER}` is missing; this header distinguishes a node from a copy of that node"
            ))
        })?;
        let start = NodeIncarnation {
            boot: BootId(parse_number_header(metadata, BOOT_HEADER)?),
            run,
        };
        Ok(Self {
            source: NodeId(parse_number_header(metadata, SOURCE_HEADER)?),
            target: NodeId(parse_number_header(metadata, TARGET_HEADER)?),
            cluster: parse_hex_header(metadata, CLUSTER_HEADER)?,
            start,
        })
    }
}

fn insert_header(metadata: &mut MetadataMap, name: &'static str, value: &str) {
    let value = AsciiMetadataValue::try_from(value).expect("digits and hex digits are ASCII");
    metadata.insert(name, value);
}

fn parse_number_header(metadata: &MetadataMap, name: &'static str) -> Result<u64, Status> {
    metadata
        .get(name)
        .and_then(|value| value.to_str().ok()?.parse().ok())
        .ok_or_else(|| Status::invalid_argument(format!("`{name}` is missing or not a whole number")))
}

fn parse_hex_header(metadata: &MetadataMap, name: &'static str) -> Result<Option<u128>, Status> {
    let Some(value) = metadata.get(name) else {
        return Ok(None);
    };
    u128::from_str_radix(value.to_str().unwrap_or_default(), 16)
        .map(Some)
        .map_err(|_| Status::invalid_argument(format!("`{name}` is not 32 hex digits")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_round_trip() {
        let all = MessageHeaders {
            source: NodeId(1),
            target: NodeId(2),
            cluster: Some(7),
            start: NodeIncarnation {
                boot: BootId(5),
                run: u128::MAX,
            },
        };
        let without_cluster = MessageHeaders { cluster: None, ..all };
        for headers in [all, without_cluster] {
            let mut metadata = MetadataMap::new();
            headers.write(&mut metadata);

            assert_eq!(MessageHeaders::read(&metadata).unwrap(), headers);
        }
    }

    #[test]
    fn rejects_missing_or_malformed_headers() {
        assert!(MessageHeaders::read(&MetadataMap::new()).is_err());
        let mut metadata = MetadataMap::new();
        for (name, value) in [(SOURCE_HEADER, "1"), (TARGET_HEADER, "2"), (BOOT_HEADER, "3")] {
            insert_header(&mut metadata, name, value);
        }
        assert!(
            MessageHeaders::read(&metadata).is_err(),
            "whose start is not told may be a copy"
        );
        insert_header(&mut metadata, RUN_HEADER, "4");
        assert!(MessageHeaders::read(&metadata).is_ok());
        insert_header(&mut metadata, CLUSTER_HEADER, "not hex");
        assert!(MessageHeaders::read(&metadata).is_err());
    }
}
