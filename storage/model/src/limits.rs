//! All limits of the system, with their reasons.

use crate::time::Span;

/// Maximum bytes in the id of a tenant, destination or route, so that it is readable in URLs, log lines and keys.
pub const NAME_BYTES_MAX: usize = 128;
/// Maximum bytes in an event type.
pub const EVENT_TYPE_BYTES_MAX: usize = 256;
/// Maximum segments in an event type or pattern, which bounds the time that matching takes.
pub const EVENT_TYPE_SEGMENTS_MAX: usize = 16;
/// Maximum bytes in a content type, which is sent as an HTTP header.
pub const CONTENT_TYPE_BYTES_MAX: usize = 256;
/// Maximum bytes in an idempotency key.
pub const IDEMPOTENCY_KEY_BYTES_MAX: usize = 256;
/// Maximum bytes in a request id.
pub const REQUEST_ID_BYTES_MAX: usize = 128;
/// The default for the maximum payload size, which a node's configuration can change.
pub const PAYLOAD_BYTES_DEFAULT: usize = 256 * 1024;
/// The highest configurable payload size. An entry with one event must stay far below the size that peers accept.
pub const PAYLOAD_BYTES_HARD_MAX: usize = 1024 * 1024;
/// Maximum events in one `PublishBatch` call.
pub const PUBLISH_BATCH_EVENTS_MAX: usize = 500;
/// Maximum bytes in one `PublishBatch` call.
pub const PUBLISH_BATCH_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Maximum values in a JSON document other than a payload. Each takes up to 350 bytes of memory, and a full batch has
/// 22,000.
pub const JSON_VALUES_MAX: usize = 50_000;
/// Maximum members of a CloudEvent, or of the attributes in a line of JSON. A valid event has far fewer.
pub const JSON_MEMBERS_MAX: usize = 256;
/// Maximum query parameters in a request. A valid request has far fewer.
pub const QUERY_PARAMETERS_MAX: usize = 512;
/// Maximum parts in the name of a query parameter, such as `retry.window`. Each part nests one level, and the API uses
/// far fewer.
pub const QUERY_NAME_PARTS_MAX: usize = 16;
/// Maximum events in one command, so that applying an entry stays fast.
pub const COMMAND_EVENTS_MAX: usize = 512;
/// Maximum deliveries that a command with several events may create, since each writes several rows. A single event may
/// create one delivery per route.
pub const COMMAND_DELIVERIES_MAX: usize = 2048;
/// Maximum attempts in one command.
pub const COMMAND_ATTEMPTS_MAX: usize = 256;
/// Maximum deliveries that one command may replay.
pub const COMMAND_REPLAYS_MAX: usize = 256;
/// Maximum dead letters that one command may discard.
pub const COMMAND_DISCARDS_MAX: usize = 256;
/// Maximum deliveries that one step of a job changes, so that applying an entry stays fast.
pub const JOB_STEP_TAKEN_MAX: usize = 256;
/// Maximum deliveries that one step of a job reads. It is higher because skipping a delivery needs no write.
pub const JOB_STEP_READ_MAX: usize = 1024;
/// Maximum concurrent jobs per tenant. Each job proposes a command every 100 ms.
pub const JOBS_RUNNING_MAX: usize = 16;
/// Maximum stored jobs per tenant. At the limit, a new job replaces the oldest finished one.
pub const JOBS_KEPT_MAX: usize = 100;
/// Maximum destinations that one step of a tenant-wide job examines. Each costs a read and a seek.
pub const JOB_STEP_DESTINATIONS_MAX: usize = 128;
/// Maximum rate of a job in events per second. One step every 100 ms cannot process more.
pub const JOB_RATE_MAX: u32 = 2500;
/// The default rate of a time-range replay in events per second. Most receivers can handle it beside live traffic.
pub const REPLAY_RATE_DEFAULT: u32 = 100;
/// Maximum deliveries that one call counts, which takes a few hundred milliseconds.
pub const COUNT_READS_MAX: usize = 100_000;
/// Maximum intervals that a time range is split into when deliveries are counted, so that they fit on a screen.
pub const COUNT_PARTS_MAX: u32 = 60;
/// Maximum bytes in an actor's name.
pub const ACTOR_BYTES_MAX: usize = 256;
/// Maximum destinations whose credentials one command may re-encrypt. Even with their previous credentials, they stay
/// far below the size limit of an entry.
pub const COMMAND_REWRAPS_MAX: usize = 16;
/// Maximum deliveries that one step of a destination's removal cancels.
pub const COMMAND_CANCELS_MAX: usize = 256;
/// Maximum previous credentials that are valid at the same time. Each adds a signature to every request.
pub const PREVIOUS_CREDENTIALS_MAX: usize = 3;
/// The default time for which a credential stays valid after it is rotated.
pub const CREDENTIAL_OVERLAP_DEFAULT: Span = Span::DAY;
/// The maximum time for which a credential stays valid after it is rotated.
pub const CREDENTIAL_OVERLAP_MAX: Span = Span(7 * Span::DAY.0);
/// Maximum change log rows that one page examines. A selective filter then gives short pages instead of slow ones.
pub const CHANGES_LOOKED_AT_MAX: usize = 10_000;
/// The target size of an entry in bytes when batches are combined.
pub const ENTRY_BYTES_WANTED: usize = 1024 * 1024;
/// Maximum bytes in an entry.
pub const ENTRY_BYTES_MAX: usize = 2 * 1024 * 1024;
/// The target weight of an entry, in deliveries, when commands and batches are combined: two of the heaviest commands.
/// With only the size limit, small events with many routes could create 100,000 deliveries in one entry.
pub const ENTRY_WEIGHT_WANTED: usize = 2 * COMMAND_DELIVERIES_MAX;
/// Maximum bytes in a message between peers. It is far above the size of an entry, so every entry can be replicated.
pub const PEER_MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Maximum unacknowledged batches per node, which bounds the rows that are stored to detect repeated batches.
pub const SESSION_BATCHES_OPEN_MAX: u64 = 64;
/// Maximum attributes of an event, or labels of a destination.
pub const TEXTS_MAX: usize = 32;
/// Maximum bytes in the name of an attribute or label.
pub const TEXT_NAME_BYTES_MAX: usize = 64;
/// Maximum bytes in the value of an attribute or label.
pub const TEXT_BYTES_MAX: usize = 512;
/// Maximum total bytes of all attributes or labels, with their names. Attributes are sent as headers and outlive the
/// payload.
pub const TEXTS_BYTES_MAX: usize = 4 * 1024;
/// Maximum bytes in an ordering key, chosen to fit what message queues accept.
pub const ORDERING_KEY_BYTES_MAX: usize = 128;
/// How far in the future an event's delivery can be scheduled.
pub const DELIVER_AHEAD_MAX: Span = Span(30 * Span::DAY.0);
/// Maximum API keys. Removing a tenant scans all of them.
pub const API_KEYS_MAX: usize = 10_000;
/// How long records of denied requests are kept.
pub const DENIED_KEPT: Span = Span(90 * Span::DAY.0);
/// Maximum API keys whose denied requests one command records.
pub const COMMAND_DENIED_MAX: usize = 256;
/// Maximum routes per tenant. Every event stores the decision of every route.
pub const ROUTES_PER_TENANT_MAX: usize = 256;
/// Maximum destinations per tenant.
pub const DESTINATIONS_PER_TENANT_MAX: u32 = 100_000;
/// Maximum bytes in a destination's settings.
pub const SETTINGS_BYTES_MAX: usize = 16 * 1024;
/// Maximum bytes in a destination's credential.
pub const CREDENTIAL_BYTES_MAX: usize = 16 * 1024;
/// Maximum bytes in a description.
pub const DESCRIPTION_BYTES_MAX: usize = 1024;
/// Maximum bytes of the response that are stored with a failed attempt.
pub const EXCERPT_FAILED_BYTES_MAX: usize = 16 * 1024;
/// Maximum bytes of the response that are stored with a successful attempt.
pub const EXCERPT_DELIVERED_BYTES_MAX: usize = 1024;
/// Maximum bytes in an attempt's error message.
pub const DETAIL_BYTES_MAX: usize = 1024;
/// Maximum attempts, over all runs, that a delivery's row refers to. Older ones remain in the attempt log.
pub const ATTEMPT_MARKS_MAX: usize = 256;
/// Maximum retries in a retry policy.
pub const RETRIES_MAX: u32 = 50;
/// The maximum delay and the maximum window of a retry policy.
pub const RETRY_WINDOW_MAX: Span = Span(7 * Span::DAY.0);
/// The default number of concurrent attempts per destination.
pub const DESTINATION_CONCURRENCY_DEFAULT: u32 = 16;
/// Maximum concurrent attempts per destination.
pub const DESTINATION_CONCURRENCY_MAX: u32 = 256;
/// The highest rate limit that a destination can have, in events per second. It exceeds what a cluster can send.
pub const DESTINATION_RATE_MAX: u32 = 1_000_000;
/// The default time that a destination may fail before it is disabled. It is longer than a holiday weekend.
pub const DISABLE_AFTER: Span = Span(5 * Span::DAY.0);
/// The minimum time that a destination may fail before it is disabled. Retries handle shorter outages.
pub const DISABLE_AFTER_MIN: Span = Span::HOUR;
/// The maximum time that a destination may fail before it is disabled. Per-minute counters are kept for this long.
pub const DISABLE_AFTER_MAX: Span = Span(30 * Span::DAY.0);
/// The default retention of idempotency keys. This value must never change: a key's expiry row is stored under the hour
/// in which this default would end, regardless of the tenant's setting.
pub const IDEMPOTENCY_WINDOW: Span = Span::DAY;
/// The minimum retention of idempotency keys. Callers retry within minutes.
pub const IDEMPOTENCY_WINDOW_MIN: Span = Span::HOUR;
/// The maximum retention of idempotency keys.
pub const IDEMPOTENCY_WINDOW_MAX: Span = Span(7 * Span::DAY.0);
/// The minimum time for which a request that changed settings is remembered. Callers retry within minutes, or within a
/// day if they work off a night's backlog. The rows are deleted by the hour in which this window ends.
pub const REQUEST_WINDOW: Span = Span::DAY;
/// The minimum retention of everything except idempotency keys, because rows are deleted by the day.
pub const RETENTION_MIN: Span = Span::DAY;
/// The default retention of attempts.
pub const ATTEMPT_RETENTION: Span = Span(90 * Span::DAY.0);
/// The maximum retention of attempts.
pub const ATTEMPT_RETENTION_MAX: Span = Span(365 * Span::DAY.0);
/// The retention of per-minute attempt counters, which is the same for all tenants.
pub const MINUTES_KEPT: Span = Span(30 * Span::DAY.0);
/// The default retention of events and their payloads. An event is kept longer while a delivery needs it.
pub const EVENT_RETENTION: Span = Span(30 * Span::DAY.0);
/// The maximum retention of events.
pub const EVENT_RETENTION_MAX: Span = Span(365 * Span::DAY.0);
/// The default retention of dead letters. This value must never change: a dead letter's expiry row is stored under the
/// day on which this default would end, regardless of the tenant's setting.
pub const DEAD_LETTER_RETENTION: Span = Span(14 * Span::DAY.0);
/// The maximum retention of dead letters.
pub const DEAD_LETTER_RETENTION_MAX: Span = Span(90 * Span::DAY.0);
/// How long replay results and finished jobs are kept, so that a repeated request finds them. Callers retry within
/// minutes, and a month also covers requests that were stuck in a queue or in a stopped script.
pub const REQUESTS_KEPT: Span = Span(30 * Span::DAY.0);
/// Maximum replay results and finished jobs that one command may delete. Each costs a read and a deletion.
pub const UPKEEP_REQUESTS_MAX: usize = 256;
/// Maximum tenants whose time bucket one command may delete. Each costs one or two seeks and a few range deletions.
pub const UPKEEP_TENANTS_MAX: usize = 128;
/// Maximum rows that one maintenance step may change individually, which takes the apply thread a few milliseconds.
pub const UPKEEP_ROWS_MAX: usize = 1024;
/// Maximum dead letters that one command may expire. Each changes about five rows.
pub const UPKEEP_LETTERS_MAX: usize = 256;
/// Maximum events that one command may delete.
pub const UPKEEP_EVENTS_MAX: usize = 512;
/// Maximum destinations of the events that one command deletes. Each costs a seek.
pub const UPKEEP_DESTINATIONS_MAX: usize = 256;
/// Maximum events kept past their retention that one command may check again. Each involves a few rows.
pub const UPKEEP_RETAINED_MAX: usize = 128;
/// Maximum total bytes of the events in one maintenance command, unless it has only one. To delete a payload but keep
/// the event, the apply thread must read the whole event.
pub const UPKEEP_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The minimum number of adjacent rows that are deleted as a range. A range deletion slows reads more than a few single
/// deletions do.
pub const RANGE_ROWS_MIN: usize = 32;
/// The default number of rows in a page.
pub const PAGE_DEFAULT: usize = 50;
/// Maximum rows that one list call reads, however few match its filter. The call may return a short page, and the next
/// call continues from there.
pub const LIST_READS_MAX: usize = 1024;
/// Maximum rows in a page.
pub const PAGE_MAX: usize = 1000;
/// Maximum event type patterns in a list's filter. Each is matched against every event that is read.
pub const LIST_PATTERNS_MAX: usize = 32;
/// How long a list call may wait for the next event. Clients and proxies treat a longer silence as a lost connection.
pub const LIST_WAIT_MAX: Span = Span::from_secs(30);
/// Maximum recipients of a tenant's private payloads. Each costs a key exchange for every event.
pub const RECIPIENTS_MAX: usize = 8;
/// Maximum keys of private events that one command re-encrypts.
pub const COMMAND_KEYS_MAX: usize = 512;
/// The number of a tenant's newest events that a filter or transform is previewed on.
pub const PREVIEW_EVENTS: usize = 100;
/// The largest gRPC request: a full batch plus framing, so that a slightly larger batch gets a reason instead of a
/// broken stream.
pub const REQUEST_BYTES_MAX: usize = PUBLISH_BATCH_BYTES_MAX + 1024 * 1024;
/// Consecutive failed requests after which a destination only gets single probes.
pub const FAILURES_MAX: u32 = 20;
/// How long those failures must last. A destination that rejects only some events accepts another within this time.
pub const FAILING_FOR: Span = Span::from_secs(5);
