//! Looks up the SRV and TXT records of a service with the name servers in `/etc/resolv.conf`.

use std::collections::BTreeSet;
use std::time::Duration;

use hickory_resolver::TokioResolver;
use hickory_resolver::proto::rr::{Name, RData};
use tokio::time::timeout;

use crate::adapter::SendFault;
use crate::net::SendError;

/// The most records of one type that are used.
const RECORDS_MAX: usize = 100;

/// A service in the DNS.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct DnsService {
    /// The service's name, such as `mongodb`.
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    /// The service's domain. The TXT records are at this name, and the SRV records are at `_name._tcp.domain`.
    #[prost(string, tag = "2")]
    pub(crate) domain: String,
}

/// The records of a service.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ServiceRecords {
    /// The SRV targets as `host:port`, in lower case and sorted.
    #[prost(string, repeated, tag = "1")]
    pub(crate) servers: Vec<String>,
    /// The TXT records, each with its strings joined.
    #[prost(string, repeated, tag = "2")]
    pub(crate) texts: Vec<String>,
}

/// Looks up a service's SRV and TXT records. It is not an error if there are no TXT records.
pub(crate) async fn look_up_srv_and_txt(
    service: &DnsService,
    time_limit: Duration,
) -> Result<ServiceRecords, SendError> {
    let name = format!("_{}._tcp.{}", service.name, service.domain);
    let found = timeout(time_limit, query_records(&name, &service.domain)).await;
    let found = found.unwrap_or_else(|_| Err(format!("no response within {time_limit:?}").into()));
    found.map_err(|error| SendError {
        fault: SendFault::Dns,
        detail: format!("{name}: {error}"),
    })
}

async fn query_records(
    service: &str,
    domain: &str,
) -> Result<ServiceRecords, Box<dyn std::error::Error + Send + Sync>> {
    let resolver = TokioResolver::builder_tokio()?.build()?;
    let servers = resolver.srv_lookup(Name::from_str_relaxed(service)?).await?;
    let servers = servers.answers().iter().filter_map(|record| {
        let RData::SRV(server) = &record.data else {
            return None;
        };
        let host = server.target.to_lowercase().to_ascii();
        Some(format!("{}:{}", host.trim_end_matches('.'), server.port))
    });
    let texts = match resolver.txt_lookup(Name::from_str_relaxed(domain)?).await {
        Ok(texts) => texts.answers().to_vec(),
        Err(error) if error.is_no_records_found() => Vec::new(),
        Err(error) => return Err(error.into()),
    };
    let texts = texts.iter().filter_map(|record| {
        let RData::TXT(text) = &record.data else {
            return None;
        };
        Some(String::from_utf8_lossy(&text.txt_data.concat()).into_owned())
    });
    // Sort the servers so that results can be compared, because name servers rotate the order of their records.
    let servers: BTreeSet<String> = servers.collect();
    Ok(ServiceRecords {
        servers: servers.into_iter().take(RECORDS_MAX).collect(),
        texts: texts.take(RECORDS_MAX).collect(),
    })
}
