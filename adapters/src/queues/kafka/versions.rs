//! Chooses the version of each request from a broker's `ApiVersions` response.
//!
//! Pushrail implements no version with the "flexible" encoding, because Kafka 1.0 to 4.x all accept one without it.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;

use crate::queues::kafka::compression::Compression;
use crate::queues::kafka::wire::ResponseReader;

/// A kind of request, with the versions that Pushrail implements.
pub(super) struct KafkaApi {
    pub(super) key: i16,
    name: &'static str,
    versions: RangeInclusive<i16>,
}

const fn define_api(key: i16, name: &'static str, versions: RangeInclusive<i16>) -> KafkaApi {
    KafkaApi { key, name, versions }
}

pub(super) const PRODUCE: KafkaApi = define_api(0, "Produce", 3..=7);
pub(super) const METADATA: KafkaApi = define_api(3, "Metadata", 4..=7);
pub(super) const SASL_HANDSHAKE: KafkaApi = define_api(17, "SaslHandshake", 1..=1);
/// Every broker accepts version 0, so this request needs no negotiation.
pub(super) const API_VERSIONS: KafkaApi = define_api(18, "ApiVersions", 0..=0);
pub(super) const SASL_AUTHENTICATE: KafkaApi = define_api(36, "SaslAuthenticate", 0..=1);

/// The first version of `Produce` that may contain zstd (KIP-110).
const PRODUCE_WITH_ZSTD: i16 = 7;

/// The versions that a broker supports, by the key of the request.
#[derive(Debug)]
pub(super) struct SupportedVersions(BTreeMap<i16, RangeInclusive<i16>>);

impl Default for SupportedVersions {
    /// Returns what is known before the broker has been asked.
    fn default() -> Self {
        Self(BTreeMap::from([(API_VERSIONS.key, API_VERSIONS.versions)]))
    }
}

impl SupportedVersions {
    /// Parses an `ApiVersions` response into its error code and its versions. Keeps only the requests that Pushrail
    /// sends.
    pub(super) fn parse_response(response: &mut ResponseReader<'_>) -> io::Result<(i16, Self)> {
        let used = [PRODUCE, METADATA, SASL_HANDSHAKE, SASL_AUTHENTICATE].map(|api| api.key);
        let error = response.read_i16()?;
        let mut versions = BTreeMap::new();
        response.read_list(|response| {
            let key = response.read_i16()?;
            let min = response.read_i16()?;
            let max = response.read_i16()?;
            if used.contains(&key) {
                versions.insert(key, min..=max);
            }
            Ok(())
        })?;
        Ok((error, Self(versions)))
    }

    /// Returns the highest version of a request that both sides support.
    pub(super) fn highest_common_version(&self, api: &KafkaApi) -> Result<i16, String> {
        let name = api.name;
        let Some(offered) = self.0.get(&api.key) else {
            return Err(format!(
                "the broker does not support {name} requests; Pushrail supports Kafka 1.0 to 4.x"
            ));
        };
        let highest = *offered.end().min(api.versions.end());
        if offered.contains(&highest) && api.versions.contains(&highest) {
            Ok(highest)
        } else {
            Err(format!(
                "the broker supports {name} versions {} to {}, but Pushrail needs one from {} to {} (Kafka 1.0 to 4.x)",
                offered.start(),
                offered.end(),
                api.versions.start(),
                api.versions.end(),
            ))
        }
    }

    /// Checks that the broker accepts records with this compression.
    pub(super) fn check_compression_support(&self, compression: Compression) -> Result<(), String> {
        let version = self.highest_common_version(&PRODUCE)?;
        if compression == Compression::Zstd && version < PRODUCE_WITH_ZSTD {
            Err(format!(
                "zstd needs Kafka 2.1 or later (Produce version {PRODUCE_WITH_ZSTD}), but the broker supports up to \
                 version {version}; choose another `compression`"
            ))
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chooses_highest_common_version() {
        for (min, max, expected) in [
            (0, 2, None),
            (0, 3, Some(3)),
            (0, 5, Some(5)),
            (3, 13, Some(7)),
            (7, 13, Some(7)),
            (8, 13, None),
            (6, 4, None),
        ] {
            let versions = SupportedVersions(BTreeMap::from([(PRODUCE.key, min..=max)]));

            assert_eq!(
                versions.highest_common_version(&PRODUCE).ok(),
                expected,
                "{min} to {max}"
            );
            assert!(versions.highest_common_version(&METADATA).is_err());
        }
    }
}
