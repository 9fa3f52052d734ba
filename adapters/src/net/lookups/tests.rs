//! Tests how hanging lookups affect other lookups, using a resolver that blocks until the test releases it.

use std::net::Ipv4Addr;

use futures::FutureExt;
use tokio::sync::RwLock;

use super::*;

const NEVER: Duration = Duration::from_secs(3600);

/// Returns a resolver for which only names that start with `good` exist. The others hang while the gate is locked.
fn gated_resolver(slow_after: Duration) -> (LimitedDnsResolver, Arc<RwLock<()>>) {
    let gate = Arc::new(RwLock::new(()));
    let shared = Arc::clone(&gate);
    let resolve = move |name: &str| {
        if name.starts_with("good") {
            return Ok([Ipv4Addr::LOCALHOST.into()].into());
        }
        drop(shared.blocking_read());
        Err(ResolveError::Unresolved("no response".into()))
    };
    (LimitedDnsResolver::new(resolve, slow_after), gate)
}

fn for_tenant(lookups: &LimitedDnsResolver, number: u16) -> LimitedDnsResolver {
    LimitedDnsResolver {
        tenant: Some((Partition::default(), TenantNo(number.into()))),
        ..lookups.clone()
    }
}

/// Starts a lookup if the share allows it, and abandons it.
fn try_start(lookups: &LimitedDnsResolver, name: &str) -> bool {
    lookups.join_or_start_lookup(name).unwrap().is_some()
}

#[tokio::test]
async fn dead_zone_delays_only_its_own_tenant() {
    let (lookups, gate) = gated_resolver(NEVER);
    let [careless, other] = [1, 2].map(|number| for_tenant(&lookups, number));
    let closed = gate.write().await;

    let started = (0..40)
        .filter(|n| try_start(&careless, &format!("{n}.dead.co.test")))
        .count();

    assert_eq!(started, 16);
    assert!(try_start(&careless, "0.dead.co.test"), "joining needs no share");
    assert!(other.resolve("good.co.test", Duration::ZERO).await.is_ok());
    assert!(careless.resolve("good.example", Duration::ZERO).await.is_ok());
    let busy = careless.resolve("good.co.test", Duration::ZERO).await;
    assert!(matches!(busy, Err(ResolveError::Busy(Shortage::Lookups))));
    let mut waiting = Box::pin(careless.resolve("good.co.test", NEVER));
    assert!((&mut waiting).now_or_never().is_none());
    drop(closed);
    assert!(waiting.await.is_ok());
}

#[tokio::test]
async fn many_tenants_with_dead_zones_leave_room() {
    let (lookups, gate) = gated_resolver(NEVER);
    let _closed = gate.write().await;

    for tenant in 1..=25 {
        let careless = for_tenant(&lookups, tenant);
        let started = (0..40)
            .filter(|n| try_start(&careless, &format!("dead-{tenant}-{n}.test")))
            .count();
        assert!((1..=29).contains(&started));
    }

    assert!(
        for_tenant(&lookups, 0)
            .resolve("good.test", Duration::ZERO)
            .await
            .is_ok()
    );
}

#[tokio::test]
async fn slow_names_leave_room_and_keep_failing() {
    // With a threshold of zero, every name counts as slow after its first lookup.
    let (lookups, gate) = gated_resolver(Duration::ZERO);
    for n in 0..200 {
        lookups.resolve(&format!("{n}.test"), NEVER).await.unwrap_err();
    }
    let _closed = gate.write().await;

    let started = (0..200)
        .filter(|n| try_start(&for_tenant(&lookups, *n), &format!("{n}.test")))
        .count();

    assert_eq!(started, LOOKUPS_MAX / 2);
    assert!(lookups.resolve("good.test", Duration::ZERO).await.is_ok());
    let repeated = lookups.resolve("199.test", Duration::ZERO).await;
    assert!(matches!(repeated, Err(ResolveError::Unresolved(_))));
}

#[test]
fn slow_name_list_expires_and_is_bounded() {
    let mut state = LookupState::default();
    let now = Instant::now();

    for n in 0..SLOW_NAMES_MAX + 10 {
        state.record_slow_lookup(&format!("{n}.test"), None, now + Duration::from_micros(n as u64));
    }

    assert_eq!(state.slow_names.len(), SLOW_NAMES_MAX);
    assert!(state.slow_lookup("9.test", now).is_none());
    assert!(state.slow_lookup("10.test", now).is_some());
    assert!(state.slow_lookup("10.test", now + 2 * SLOW_NAME_TTL).is_none());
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
