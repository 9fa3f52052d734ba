//! Records which events the cluster must have, and compares that with what a node stores.

use std::collections::{BTreeMap, HashMap};

use harness::api_client::{ApiClient, linearizable};
use harness::eventually::eventually;
use pushrail_api::v1;

use crate::TIMEOUT;
use crate::nodes::retry;
use crate::workload::{Workload, payload};

/// The acknowledged events that have not expired, by id.
#[derive(Default)]
pub(crate) struct Ledger(BTreeMap<String, Entry>);

struct Entry {
    day: u32,
    number: usize,
    is_erased: bool,
}

impl Ledger {
    pub(crate) fn add(&mut self, day: u32, events: HashMap<String, usize>) {
        for (id, number) in events {
            self.0.insert(
                id,
                Entry {
                    day,
                    number,
                    is_erased: false,
                },
            );
        }
    }

    /// Erases one event of this day.
    pub(crate) async fn erase_one(&mut self, api: &ApiClient, workload: &Workload, day: u32) {
        let mut public = self
            .0
            .iter_mut()
            .filter(|(_, entry)| !workload.is_private(entry.number));
        let (id, entry) = public
            .find(|(_, entry)| entry.day == day && !entry.is_erased)
            .unwrap();
        entry.is_erased = true;
        let request = v1::ExpungeEventRequest {
            tenant: workload.endpoint(entry.number).tenant.clone(),
            event: id.clone(),
        };
        retry("erase an event", async || {
            api.events().expunge(request.clone()).await
        })
        .await;
    }

    /// Waits until retention has deleted the events up to this day, and checks that it has kept the next ones.
    pub(crate) async fn expire(&mut self, api: &ApiClient, workload: &Workload, day: u32) {
        self.0.retain(|_, entry| entry.day > day);
        for endpoint in &workload.endpoints {
            let mut entries = self.0.iter();
            let (oldest, _) = entries
                .find(|(_, entry)| workload.endpoint(entry.number).tenant == endpoint.tenant)
                .unwrap();
            eventually(
                &format!("{oldest} is its tenant's oldest event"),
                TIMEOUT,
                || async {
                    let page = list_events(api, &endpoint.tenant, 1, "").await;
                    let first = page.events.first().map(|event| &event.event);
                    (first == Some(oldest)).then_some(()).ok_or(format!("{first:?}"))
                },
            )
            .await;
        }
    }

    /// Checks that a node stores exactly the ledger's events, and returns their number.
    pub(crate) async fn assert_stored(&self, api: &ApiClient, workload: &Workload) -> usize {
        let mut missing: BTreeMap<_, _> = self.0.iter().collect();
        for endpoint in &workload.endpoints {
            let mut token = String::new();
            loop {
                let page = list_events(api, &endpoint.tenant, 1000, &token).await;
                for event in page.events {
                    let entry = missing.remove(&event.event);
                    let is_expected = entry.is_some_and(|entry| {
                        if entry.is_erased {
                            event.payload.is_empty()
                        } else if workload.is_private(entry.number) {
                            event.sealed && !event.payload.is_empty()
                        } else {
                            event.payload == payload(entry.number)
                        }
                    });
                    assert!(is_expected, "node {} stores {event:?}", api.node());
                }
                token = page.next_page_token;
                if token.is_empty() {
                    break;
                }
            }
        }
        assert_eq!(
            missing.keys().next(),
            None,
            "node {} lacks {} events",
            api.node(),
            missing.len()
        );
        self.0.len()
    }
}

async fn list_events(api: &ApiClient, tenant: &str, page_size: u32, token: &str) -> v1::ListEventsResponse {
    let request = v1::ListEventsRequest {
        tenant: tenant.to_owned(),
        payloads: true,
        order: v1::Order::OldestFirst.into(),
        page_size,
        page_token: token.to_owned(),
        consistency: Some(linearizable()),
        ..Default::default()
    };
    retry("list events", async || api.events().list(request.clone()).await)
        .await
        .into_inner()
}
