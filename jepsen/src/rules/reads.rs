//! Checks that reads are as fresh as their consistency level requires.

use crate::history::{Level, Read, Saw, What};
use crate::judge::{Evidence, Finding, Violation};
use crate::rules::Rule;

/// The rule that a read sees the writes that were acknowledged before it began.
pub(super) struct Reads;

impl Rule for Reads {
    fn promise(&self) -> &'static str {
        "A read sees the writes that were acknowledged before it began, if its consistency level requires that"
    }

    fn check(&self, evidence: &Evidence<'_>) -> Finding {
        let reads = &evidence.history.reads;
        let answered = reads.iter().filter(|read| !matches!(read.saw, Saw::Nothing(_)));
        let violations = reads.iter().filter_map(|read| {
            let why = stale(evidence, read)?;
            let event = match &read.saw {
                Saw::Event { event, .. } => Some(event.clone()),
                Saw::Destination { .. } | Saw::Nothing(_) => None,
            };
            Some(Violation {
                text: format!("node {} {why}", read.node),
                event,
                at: Some(read.began),
            })
        });
        Finding {
            violations: violations.collect(),
            ..Finding::of(answered.count(), "read")
        }
    }
}

fn stale(evidence: &Evidence<'_>, read: &Read) -> Option<String> {
    match &read.saw {
        Saw::Nothing(_) => None,
        Saw::Event {
            event, found: None, ..
        } => (read.level != Level::Local).then(|| {
            format!(
                "did not find {event}, which had been acknowledged (consistency level {:?})",
                read.level
            )
        }),
        Saw::Event {
            event,
            published,
            found: Some(found),
        } => (found != published).then(|| format!("returned {event} with a different payload")),
        Saw::Destination { destination, paused } => {
            let expected = is_paused(evidence, read, destination)?;
            let words = |paused| if paused { "paused" } else { "active" };
            (expected != *paused).then(|| {
                format!(
                    "reported {}/{destination} as {}, but it was already {}",
                    read.tenant,
                    words(*paused),
                    words(expected)
                )
            })
        }
    }
}

/// Whether the destination was paused for the whole read, or `None` if its state during the read is uncertain.
fn is_paused(evidence: &Evidence<'_>, read: &Read, destination: &str) -> Option<bool> {
    let orders = evidence.history.orders.iter().filter(|order| {
        let here = order.tenant == read.tenant && order.destination == destination;
        here && matches!(order.what, What::Pause | What::Resume) && order.began < read.ended
    });
    let last = orders.max_by_key(|order| order.began)?;
    (last.acknowledged && last.ended <= read.began).then_some(last.what == What::Pause)
}

#[cfg(test)]
mod tests {
    use crate::history::{Level, Order, Read, Saw, What};
    use crate::rules::sound_history::{History, breaks};

    fn read(history: &mut History, level: Level, saw: Saw) {
        history.reads.push(Read {
            began: 5_000_000,
            ended: 5_001_000,
            node: 2,
            level,
            tenant: "acme".to_owned(),
            saw,
        });
    }

    fn event(found: Option<&str>) -> Saw {
        Saw::Event {
            event: "evt_1".to_owned(),
            published: "body-1".to_owned(),
            found: found.map(str::to_owned),
        }
    }

    #[test]
    fn a_read_that_misses_what_it_should_see_is_found() {
        for level in [Level::AtLeast, Level::Linearizable] {
            let found = breaks(&super::Reads, |history| read(history, level, event(None)));
            assert!(found[0].contains("did not find evt_1"), "{found:?}");
        }
        let local = breaks(&super::Reads, |history| read(history, Level::Local, event(None)));
        assert_eq!(local, [""; 0]);
    }

    #[test]
    fn a_read_of_another_payload_is_found() {
        let found = breaks(&super::Reads, |history| {
            read(history, Level::Local, event(Some("body-2")))
        });

        assert!(found[0].contains("different payload"), "{found:?}");
    }

    #[test]
    fn a_pause_that_a_read_does_not_see_is_found() {
        let found = breaks(&super::Reads, |history| {
            history.orders.push(Order {
                began: 4_000_000,
                ended: 4_500_000,
                tenant: "acme".to_owned(),
                destination: "orders".to_owned(),
                what: What::Pause,
                acknowledged: true,
                deliveries: Vec::new(),
                secret: None,
            });
            let saw = Saw::Destination {
                destination: "orders".to_owned(),
                paused: false,
            };
            read(history, Level::Linearizable, saw);
        });

        assert!(found[0].contains("as active"), "{found:?}");
    }
}
