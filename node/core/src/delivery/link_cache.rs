//! Caches each destination's link, the adapter's handle for sending to it, until the settings or credentials change.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use pushrail_adapters::adapter::DestinationClient;
use pushrail_adapters::net::OutboundNetwork;
use pushrail_adapters::registry;
use pushrail_adapters::settings::InvalidField;
use pushrail_machine::query::config;
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::destination::Destination;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::TenantId;
use pushrail_model::time::Timestamp;
use pushrail_raft::replica::Replica;

use crate::delivery::outbound::endpoints::EndpointTable;
use crate::delivery::sizing::SizeForecast;
use crate::issuer;
use crate::keyring::{Keyring, SealError};

/// The maximum number of cached links. After a cache miss, the destination's settings must be parsed again and a new
/// connection opened.
const LINKS_MAX: usize = 16_384;

/// The open links by destination.
pub(crate) struct DestinationClientCache {
    net: OutboundNetwork,
    pub(super) endpoints: EndpointTable,
    replica: Replica,
    pub(super) keyring: Arc<Keyring>,
    cached: Mutex<HashMap<QueueKey, CachedDestinationClient>>,
}

struct CachedDestinationClient {
    version: u64,
    /// When this entry becomes stale, which is when the first of the destination's previous credentials expires.
    until: Timestamp,
    opened: OpenDestinationClient,
}

/// An adapter's handle for sending to a destination, and the destination's tenant.
#[derive(Clone)]
pub(crate) struct OpenDestinationClient {
    pub(crate) link: Arc<dyn DestinationClient>,
    pub(crate) tenant: TenantId,
    pub(super) forecast: Arc<SizeForecast>,
}

/// The result of opening a destination's link.
pub(crate) enum OpenClientResult {
    Ready(OpenDestinationClient),
    /// The adapter in this version of Pushrail rejects the stored settings. The error is recorded with the attempt.
    Invalid(Vec<InvalidField>),
    /// This node cannot decrypt the credential. No attempt starts, and the due deliveries wait.
    Locked(SealError),
}

impl DestinationClientCache {
    pub(crate) fn new(
        net: OutboundNetwork,
        endpoints: EndpointTable,
        replica: Replica,
        keyring: Arc<Keyring>,
    ) -> Self {
        Self {
            net,
            endpoints,
            replica,
            keyring,
            cached: Mutex::new(HashMap::new()),
        }
    }

    /// Returns the adapter's handle for sending to a destination that was read from `view`. `now` is the time on the
    /// replicated state's clock.
    pub(crate) fn get_or_open(
        &self,
        view: &dyn StoreReader,
        queue: QueueKey,
        destination: &Destination,
        now: Timestamp,
    ) -> Result<OpenClientResult, StoreError> {
        if let Some(cached) = self.lock().get(&queue)
            && cached.version == destination.version
            && now < cached.until
        {
            return Ok(OpenClientResult::Ready(cached.opened.clone()));
        }
        // Look up the tenant, because its id is needed to decrypt the credential.
        let partition = queue.shard.partition();
        let Some(tenant) = config::tenant_by_number(view, partition, queue.tenant)? else {
            return Ok(OpenClientResult::Invalid(Vec::new()));
        };
        let (spec, previous) = match self
            .keyring
            .decrypt_destination_spec(&tenant.id, destination, now)
        {
            Ok(plain) => plain,
            Err(locked) => return Ok(OpenClientResult::Locked(locked)),
        };
        let net = issuer::network_with_tenant_identity(
            &self.net,
            &self.replica,
            &self.keyring,
            (partition, queue.tenant),
        );
        let net =
            net.with_connection_observer(self.endpoints.observer(self.replica.clone(), queue, destination));
        let link = match registry::open_with_previous_credentials(&spec, &previous, &net) {
            Ok(link) => link,
            Err(invalid) => return Ok(OpenClientResult::Invalid(invalid)),
        };
        let opened = OpenDestinationClient {
            link,
            tenant: tenant.id,
            forecast: Arc::new(SizeForecast::from_spec(&spec)),
        };
        let expiries = destination.previous.iter().map(|previous| previous.until);
        let cached = CachedDestinationClient {
            version: destination.version,
            until: expiries
                .filter(|until| *until > now)
                .min()
                .unwrap_or(Timestamp::MAX),
            opened: opened.clone(),
        };
        self.insert(queue, cached);
        Ok(OpenClientResult::Ready(opened))
    }

    fn insert(&self, queue: QueueKey, link: CachedDestinationClient) {
        let mut cached = self.lock();
        if cached.len() >= LINKS_MAX && !cached.contains_key(&queue) {
            // Evict an arbitrary link. Tracking which one is least used is not worth the cost.
            let evicted = cached.keys().next().copied();
            evicted.and_then(|evicted| cached.remove(&evicted));
        }
        cached.insert(queue, link);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<QueueKey, CachedDestinationClient>> {
        // Ignore a poisoned lock. Each entry is either complete or absent, so the map stays valid after a panic.
        self.cached.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
