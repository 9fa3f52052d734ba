//! Tests how hanging lookups affect other lookups, using a resolver that blocks until the test releases it.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Condvar;

use futures::FutureExt;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::*;

/// Mock name servers that do not respond for some names until the test releases them.
#[derive(Clone, Default)]
struct MockNameServers(Arc<(Mutex<MockServerState>, Condvar)>);

#[derive(Default)]
struct MockServerState {
    silent: bool,
    queried_names: Vec<String>,
}

/// Releases the name servers when dropped, even if the test fails, because the runtime waits for its blocked threads.
struct HangGuard(MockNameServers);

impl Drop for HangGuard {
    fn drop(&mut self) {
        self.0.0.0.lock().unwrap().silent = false;
        self.0.0.1.notify_all();
    }
}

impl MockNameServers {
    fn start_hanging(&self) -> HangGuard {
        self.0.0.lock().unwrap().silent = true;
        HangGuard(self.clone())
    }

    fn queried_names(&self) -> Vec<String> {
        self.0.0.lock().unwrap().queried_names.clone()
    }

    async fn wait_for_queries(&self, number: usize) {
        while self.queried_names().len() < number {
            tokio::task::yield_now().await;
        }
    }

    fn new_lookups(&self, slow_after: Duration) -> LimitedDnsResolver {
        let servers = self.clone();
        let resolve = move |name: &str| {
            let (state, changed) = &*servers.0;
            let mut state = state.lock().unwrap();
            state.queried_names.push(name.to_owned());
            while state.silent && !name.starts_with("good") {
                state = changed.wait(state).unwrap();
            }
            Ok([Ipv4Addr::LOCALHOST.into()].into())
        };
        LimitedDnsResolver::new(resolve, slow_after)
    }
}

fn spawn_lookups(
    lookups: &LimitedDnsResolver,
    names: impl IntoIterator<Item = String>,
) -> Vec<JoinHandle<LookupResult>> {
    let look_up = |name: String| {
        let lookups = lookups.clone();
        tokio::spawn(async move { lookups.resolve(&name).await })
    };
    names.into_iter().map(look_up).collect()
}

async fn can_resolve(lookups: &LimitedDnsResolver, name: &str) -> bool {
    let found = timeout(Duration::from_secs(5), lookups.resolve(name)).await;
    found.is_ok_and(|found| found.is_ok())
}

const NEVER: Duration = Duration::MAX;

#[tokio::test]
async fn concurrent_lookups_share_and_clean_up() {
    let lookups = LimitedDnsResolver::with_system_resolver();

    let both = futures::join!(lookups.resolve("localhost"), lookups.resolve("localhost"));

    assert!(both.0.is_ok_and(|found| found.iter().all(IpAddr::is_loopback)));
    assert!(both.1.is_ok());
    assert_eq!(lookups.0.lock_state().in_flight.len(), 0);
    assert_eq!(lookups.0.fast.available_permits(), FAST_LOOKUPS_MAX);
}

#[tokio::test]
async fn late_callers_join_running_lookup() {
    let servers = MockNameServers::default();
    let lookups = servers.new_lookups(NEVER);
    let silent = servers.start_hanging();
    let first = spawn_lookups(&lookups, ["a.example".to_owned()]);
    servers.wait_for_queries(1).await;
    first[0].abort();

    let second = spawn_lookups(&lookups, ["a.example".to_owned()]);
    tokio::task::yield_now().await;
    drop(silent);

    assert!(second.into_iter().next().unwrap().await.unwrap().is_ok());
    assert_eq!(servers.queried_names(), ["a.example"]);
}

#[tokio::test]
async fn drops_queued_lookup_without_waiters() {
    let servers = MockNameServers::default();
    let lookups = servers.new_lookups(NEVER);
    let silent = servers.start_hanging();
    let saturating = spawn_lookups(
        &lookups,
        (0..FAST_LOOKUPS_MAX).map(|n| format!("zone-{n}.example")),
    );
    servers.wait_for_queries(FAST_LOOKUPS_MAX).await;

    let mut waits = Box::pin(lookups.resolve("forsaken.example"));
    assert!((&mut waits).now_or_never().is_none());
    tokio::task::yield_now().await;
    drop(waits);
    while lookups.0.lock_state().in_flight.contains_key("forsaken.example") {
        tokio::task::yield_now().await;
    }
    drop(silent);
    futures::future::join_all(saturating).await;

    assert!(can_resolve(&lookups, "later.example").await);
    assert!(!servers.queried_names().contains(&"forsaken.example".to_owned()));
}

#[tokio::test]
async fn one_zone_cannot_take_all_permits() {
    let servers = MockNameServers::default();
    let lookups = servers.new_lookups(NEVER);
    let silent = servers.start_hanging();
    let dead = spawn_lookups(&lookups, (0..200).map(|n| format!("hooks-{n}.dead.example")));
    servers.wait_for_queries(ZONE_LOOKUPS_MAX).await;

    assert!(can_resolve(&lookups, "good.living.example").await);

    assert_eq!(servers.queried_names().len(), ZONE_LOOKUPS_MAX + 1);
    drop(silent);
    futures::future::join_all(dead).await;
    assert!(can_resolve(&lookups, "good.living.example").await);
    assert_eq!(lookups.0.lock_state().zones.len(), 1, "only the last one's");
}

#[tokio::test]
async fn slow_names_cannot_take_all_permits() {
    let servers = MockNameServers::default();
    // With a threshold of zero, every name counts as slow after its first lookup.
    let lookups = servers.new_lookups(Duration::ZERO);
    let names = || (0..200).map(|n| format!("hooks.dead-{n}.example"));
    futures::future::join_all(spawn_lookups(&lookups, names())).await;
    let silent = servers.start_hanging();
    let dead = spawn_lookups(&lookups, names());
    servers.wait_for_queries(200 + SLOW_LOOKUPS_MAX).await;

    assert!(can_resolve(&lookups, "good.example").await);

    let again: BTreeSet<String> = servers.queried_names().split_off(200).into_iter().collect();
    assert_eq!(again.len(), SLOW_LOOKUPS_MAX + 1);
    drop(silent);
    futures::future::join_all(dead).await;
}

#[test]
fn slow_name_list_expires_and_is_bounded() {
    let mut state = LookupState::default();
    let now = Instant::now();

    state.record_lookup_speed("slow.example", true, now);
    assert!(state.is_slow("slow.example", now));
    assert!(!state.is_slow("slow.example", now + SLOW_NAME_TTL));
    state.record_lookup_speed("slow.example", false, now);
    assert!(!state.is_slow("slow.example", now));
    for n in 0..SLOW_NAMES_MAX + 10 {
        state.record_lookup_speed(
            &format!("{n}.example"),
            true,
            now + Duration::from_micros(n as u64),
        );
    }

    assert_eq!(state.slow_names.len(), SLOW_NAMES_MAX);
    assert!(!state.slow_names.contains_key("9.example"));
    assert!(state.slow_names.contains_key("10.example"));
}

#[test]
fn zone_is_last_two_labels() {
    for (host, zone) in [
        ("a.b.example.com", "example.com"),
        ("a.b.example.com.", "example.com"),
        ("example.com", "example.com"),
        ("localhost", "localhost"),
        ("", ""),
    ] {
        assert_eq!(dns_zone(host), zone);
    }
}
