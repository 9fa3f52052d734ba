//! Decides how many of a batch's events fit in its request. The delivery loop reserves memory for their expected sizes.
//! Their real sizes are known only after decoding and transforming them, so the attempt may end the batch earlier.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use pushrail_adapters::footprint::RequestFootprint;
use pushrail_machine::query::due::DueDelivery;
use pushrail_model::destination::DestinationSpec;
use pushrail_model::limits::PAYLOAD_BYTES_HARD_MAX;
use pushrail_model::payload::TransformResult;

use crate::delivery::budget::Reservation;

/// The memory for a request's task, connection and response. The budget has room for about 4,900 small requests.
pub(super) const REQUEST_BYTES: usize = 64 * 1024;
/// The memory for the fixed fields of a delivery, its event, its destination and its attempt.
const DELIVERY_BYTES: usize = 2 * 1024;
/// A result is copied into a command and a log entry when it is recorded.
const RESULT_COPIES: usize = 3;
/// The most events that are transformed at a time. Each needs memory for the largest possible result.
const TRANSFORMS_MAX: usize = 16;

/// Predicts the sizes of one destination's events. It remembers if the last batch was much larger than its payloads, so
/// that the next batch does not read thousands of events to send ten.
#[derive(Debug, Default)]
pub(crate) struct SizeForecast {
    footprint: RequestFootprint,
    /// The average memory for sending an event of the last batch, or 0 if it was typical.
    event_bytes: AtomicUsize,
    /// How many such events fit in a request, or 0 if no batch has exceeded a size limit.
    events_max: AtomicUsize,
}

impl SizeForecast {
    pub(super) fn from_spec(spec: &DestinationSpec) -> Self {
        Self {
            footprint: RequestFootprint::from_spec(spec),
            ..Self::default()
        }
    }

    /// Returns the number of events that are worth collecting for a batch.
    pub(super) fn events_max(&self) -> usize {
        match self.events_max.load(Relaxed) {
            0 => usize::MAX,
            events => events,
        }
    }

    /// Returns the expected memory for sending a delivery, in addition to [`loaded_bytes`].
    pub(super) fn sending_bytes(&self, due: &DueDelivery) -> usize {
        self.typical_bytes(due).max(self.event_bytes.load(Relaxed))
    }

    fn typical_bytes(&self, due: &DueDelivery) -> usize {
        // A replay's filters read the payload even if a smaller result is sent.
        let body = body_bytes(due).max(due.event.new.payload.plain_bytes as usize);
        body + self
            .footprint
            .memory_bytes(self.footprint.typical_encoded_bytes(body))
    }
}

/// Returns the memory that a delivery needs for the result of a transform, until its size is known.
pub(super) fn transform_bytes(due: &DueDelivery) -> usize {
    let is_transformed_now = due.transformed.is_none() && !due.destination.spec.transform.is_empty();
    usize::from(is_transformed_now) * PAYLOAD_BYTES_HARD_MAX
}

/// Adds up the real sizes of a batch's events, in order, and reserves their memory.
pub(super) struct BatchSizer<'a> {
    forecast: &'a SizeForecast,
    memory: &'a mut Reservation,
    body_bytes_max: usize,
    /// The memory that the batch uses even if it sends nothing.
    loaded_bytes: usize,
    added: BatchSizes,
    /// Like `added`, but includes the event that did not fit.
    measured: BatchSizes,
}

#[derive(Clone, Copy, Default)]
struct BatchSizes {
    events: usize,
    body_bytes: usize,
    encoded_bytes: usize,
    memory_bytes: usize,
    typical_bytes: usize,
}

impl<'a> BatchSizer<'a> {
    pub(super) fn new(
        forecast: &'a SizeForecast,
        memory: &'a mut Reservation,
        batch: &[DueDelivery],
        body_bytes_max: usize,
    ) -> Self {
        Self {
            forecast,
            memory,
            body_bytes_max,
            loaded_bytes: REQUEST_BYTES + batch.iter().map(loaded_bytes).sum::<usize>(),
            added: BatchSizes::default(),
            measured: BatchSizes::default(),
        }
    }

    /// Reserves the expected memory of the batch's first event, so that no work is spent on a request that cannot go.
    pub(super) async fn reserve_first(&mut self, first: &DueDelivery) -> bool {
        self.reserve(self.forecast.sending_bytes(first)).await
    }

    /// Reserves memory for transforming the next events, and returns their number, which is 0 if the batch must end.
    pub(super) async fn reserve_transforms(&mut self, rest: &[DueDelivery]) -> usize {
        // Results that do not fit are discarded, so transform only as many events as are likely to fit.
        let likely = self.events_within_limits().saturating_sub(self.added.events);
        let mut bytes = 0;
        let mut count = 0;
        for due in rest.iter().take(likely.clamp(1, TRANSFORMS_MAX)) {
            bytes += body_bytes(due) + PAYLOAD_BYTES_HARD_MAX;
            let fits = match count {
                0 => self.reserve(bytes).await,
                _ => self.memory.try_grow_to(self.used_bytes() + bytes),
            };
            if !fits {
                break;
            }
            count += 1;
        }
        count
    }

    /// Adds an event with the body to send and the result to record. Returns `false` if the batch must end before it.
    pub(super) async fn try_add(
        &mut self,
        due: &DueDelivery,
        body: &[u8],
        result: Option<&TransformResult>,
    ) -> bool {
        let footprint = &self.forecast.footprint;
        let encoded_bytes = footprint.encoded_bytes(body, &due.event.new.details);
        let memory_bytes =
            body.len() + footprint.memory_bytes(encoded_bytes) + result.map_or(0, recording_bytes);
        self.measured = BatchSizes {
            events: self.added.events + 1,
            body_bytes: self.added.body_bytes + body.len(),
            encoded_bytes: self.added.encoded_bytes + encoded_bytes,
            memory_bytes: self.added.memory_bytes + memory_bytes,
            typical_bytes: self.added.typical_bytes + self.forecast.typical_bytes(due),
        };
        let fits = (self.added.events == 0 || !self.exceeds_limits()) && self.reserve(memory_bytes).await;
        if fits {
            self.added = self.measured;
        }
        fits
    }

    /// Releases the memory that the batch does not need, and updates the forecast. Returns the request's size.
    pub(super) fn finish(self) -> usize {
        let Self {
            forecast, measured, ..
        } = self;
        if let Some(average) = measured.memory_bytes.checked_div(measured.events) {
            let is_typical = measured.memory_bytes <= 2 * measured.typical_bytes;
            forecast
                .event_bytes
                .store(if is_typical { 0 } else { average }, Relaxed);
            let has_grown = self.exceeds_limits() && (measured.events > 1 || !is_typical);
            if has_grown || forecast.events_max.load(Relaxed) > 0 {
                forecast
                    .events_max
                    .store(self.events_within_limits().max(1), Relaxed);
            }
        }
        let used_bytes = self.used_bytes();
        self.memory.shrink_to(used_bytes);
        self.added.encoded_bytes
    }

    /// Reserves `bytes` more than the batch uses. A batch that has an event to send never waits.
    async fn reserve(&mut self, bytes: usize) -> bool {
        let total = self.used_bytes() + bytes;
        match self.added.events {
            0 => self.memory.wait_for(total).await,
            _ => self.memory.try_grow_to(total),
        }
    }

    fn used_bytes(&self) -> usize {
        self.loaded_bytes + self.added.memory_bytes
    }

    fn exceeds_limits(&self) -> bool {
        self.measured.body_bytes > self.body_bytes_max
            || self.measured.encoded_bytes > self.forecast.footprint.encoded_bytes_max()
    }

    /// Returns how many events of the average size so far fit in a request.
    fn events_within_limits(&self) -> usize {
        let BatchSizes {
            events,
            body_bytes,
            encoded_bytes,
            ..
        } = self.measured;
        if events == 0 {
            return self.forecast.events_max();
        }
        let count = |limit: usize, bytes: usize| limit / bytes.div_ceil(events).max(1);
        count(self.body_bytes_max, body_bytes)
            .min(count(self.forecast.footprint.encoded_bytes_max(), encoded_bytes))
    }
}

/// Returns the size of a delivery's stored transform result, or else of its payload.
pub(super) fn body_bytes(due: &DueDelivery) -> usize {
    let stored = due.transformed.as_ref();
    stored
        .map_or(&due.event.new.payload, |stored| &stored.body)
        .plain_bytes as usize
}

/// Returns the memory of a delivery that has been read from the store. Each has its own copy of the destination.
pub(super) fn loaded_bytes(due: &DueDelivery) -> usize {
    let (event, spec) = (&due.event.new, &due.destination.spec);
    let attributes = event.details.attributes.iter();
    DELIVERY_BYTES
        + event.payload.bytes.len()
        + size_of_val(event.decisions.as_slice())
        + attributes
            .map(|(name, value)| name.len() + value.len())
            .sum::<usize>()
        + due.transformed.as_ref().map_or(0, stored_bytes)
        + spec.settings.len()
        + spec.credential.len()
        + spec.transform.len()
}

/// Returns the memory that a new transform result needs until it is recorded.
pub(super) fn recording_bytes(result: &TransformResult) -> usize {
    RESULT_COPIES * stored_bytes(result)
}

fn stored_bytes(result: &TransformResult) -> usize {
    result.body.bytes.len() + result.request.bytes.len()
}
