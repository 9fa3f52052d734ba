//! All limits of the system, with their reasons.

use crate::time::Span;

/// Maximum bytes in the id of a tenant, destination or route. The limit keeps ids readable in URLs, log lines and keys.
pub const NAME_BYTES_MAX: usize = 128;
/// Maximum bytes in an event type.
pub const EVENT_TYPE_BYTES_MAX: usize = 256;
/// Maximum segments in an event type or pattern, which bounds the time that matching takes.
pub const EVENT_TYPE_SEGMENTS_MAX: usize = 16;
/// Maximum event types in the catalogue. Forms list all of them; the largest public catalogues have a few hundred.
pub const EVENT_TYPES_MAX: usize = 2000;
/// Maximum bytes in the description of an event type. Descriptions in OpenAPI documents can have several paragraphs.
pub const EVENT_TYPE_DESCRIPTION_BYTES_MAX: usize = 8 * 1024;
/// Maximum bytes in the schema of an event type. The schema and the example must fit in one log entry together.
pub const EVENT_TYPE_SCHEMA_BYTES_MAX: usize = 512 * 1024;
/// Maximum bytes in the example of an event type. This equals the default size limit of a payload.
pub const EVENT_TYPE_EXAMPLE_BYTES_MAX: usize = PAYLOAD_BYTES_DEFAULT;
/// Maximum bytes in a document from which event types are imported. Large OpenAPI documents have several MB.
pub const IMPORT_BYTES_MAX: usize = 32 * 1024 * 1024;
/// How many of a tenant's newest events are read to find event types to offer in addition to those in the catalogue.
pub const RECENT_TYPES_EVENTS: usize = 1000;
/// Maximum total stored bytes of the events that are read to find their types. The limit is needed because the store
/// loads each event's whole row.
pub const RECENT_TYPES_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Maximum bytes in a content type, which is sent as an HTTP header.
pub const CONTENT_TYPE_BYTES_MAX: usize = 256;
/// Maximum bytes in an idempotency key.
pub const IDEMPOTENCY_KEY_BYTES_MAX: usize = 256;
/// Maximum bytes in a request id.
pub const REQUEST_ID_BYTES_MAX: usize = 128;
/// The default for the maximum payload size, which a node's configuration can change.
pub const PAYLOAD_BYTES_DEFAULT: usize = 256 * 1024;
/// The upper bound for the configured maximum payload size. A log entry with a payload of this size must stay far
/// smaller than the largest message that other nodes accept.
pub const PAYLOAD_BYTES_HARD_MAX: usize = 1024 * 1024;
/// Maximum events in one `PublishBatch` call.
pub const PUBLISH_BATCH_EVENTS_MAX: usize = 500;
/// Maximum bytes in one `PublishBatch` call.
pub const PUBLISH_BATCH_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Maximum values in a JSON document other than a payload. Each parsed value takes up to 350 bytes of memory. For
/// comparison, a full batch of events has 22,000 values.
pub const JSON_VALUES_MAX: usize = 50_000;
/// Maximum JSON members in a CloudEvent, or in the attributes of an event that is given as a line of JSON. A valid
/// event has far fewer members.
pub const JSON_MEMBERS_MAX: usize = 256;
/// Maximum query parameters in a request. A valid request has far fewer.
pub const QUERY_PARAMETERS_MAX: usize = 512;
/// Maximum dot-separated parts in the name of a query parameter, such as `retry.window`. Each part adds one level of
/// nesting, and the API needs far fewer levels.
pub const QUERY_NAME_PARTS_MAX: usize = 16;
/// Maximum events in one command, so that applying an entry stays fast.
pub const COMMAND_EVENTS_MAX: usize = 512;
/// Maximum deliveries that a command with several events may create, because each delivery writes several rows. A
/// command with a single event may create one delivery per route.
pub const COMMAND_DELIVERIES_MAX: usize = 2048;
/// Maximum attempts in one command.
pub const COMMAND_ATTEMPTS_MAX: usize = 256;
/// Maximum deliveries that one command may replay.
pub const COMMAND_REPLAYS_MAX: usize = 256;
/// Maximum dead letters that one command may discard.
pub const COMMAND_DISCARDS_MAX: usize = 256;
/// Maximum deliveries that one step of a job changes, so that applying an entry stays fast.
pub const JOB_STEP_TAKEN_MAX: usize = 256;
/// Maximum deliveries that one step of a job reads. A step may read more deliveries than it changes, because skipping a
/// delivery needs no write.
pub const JOB_STEP_READ_MAX: usize = 1024;
/// A recovery does not reschedule deliveries that are due within this time, because they could be attempted before its
/// first step.
pub const RECOVERY_DUE_WITHIN: Span = Span::from_secs(2);
/// Maximum destinations of one event, including those that backfills add. Retention must be able to delete the event in
/// one command.
pub const EVENT_DESTINATIONS_MAX: usize = UPKEEP_DESTINATIONS_MAX;
/// Maximum concurrent jobs per tenant. Each job proposes a command every 100 ms.
pub const JOBS_RUNNING_MAX: usize = 16;
/// Maximum stored jobs per tenant. At the limit, a new job replaces the oldest finished job.
pub const JOBS_KEPT_MAX: usize = 100;
/// Maximum destinations that one step of a tenant-wide job examines. Each destination costs a read and a seek.
pub const JOB_STEP_DESTINATIONS_MAX: usize = 128;
/// Maximum rate of a job in events per second. A job takes one bounded step every 100 ms, so it cannot go faster.
pub const JOB_RATE_MAX: u32 = 2500;
/// The default rate of a time-range replay in events per second. Most receivers can handle this rate in addition to
/// live traffic.
pub const REPLAY_RATE_DEFAULT: u32 = 100;
/// Maximum deliveries that one API call counts. Counting this many takes a few hundred milliseconds.
pub const COUNT_READS_MAX: usize = 100_000;
/// Maximum intervals that a time range is split into when deliveries are counted. The limit lets the counts fit on a
/// screen.
pub const COUNT_PARTS_MAX: u32 = 60;
/// Maximum bytes in the name of an actor, the caller who requested a change.
pub const ACTOR_BYTES_MAX: usize = 256;
/// Maximum destinations whose credentials one command may re-encrypt. The limit keeps the command far below the size
/// limit of a log entry, even if the destinations also have previous credentials.
pub const COMMAND_REWRAPS_MAX: usize = 16;
/// Maximum deliveries that one step of a destination's removal cancels.
pub const COMMAND_CANCELS_MAX: usize = 256;
/// Maximum API keys that one step of a tenant's removal revokes.
pub const REMOVAL_STEP_KEYS_MAX: usize = 256;
/// Maximum destinations that one step of a tenant's removal removes. The change log stores up to 50 KiB for each.
pub const REMOVAL_STEP_DESTINATIONS_MAX: u32 = 32;
/// Maximum previous credentials of a destination that are valid at the same time. Each of them adds a signature to
/// every request.
pub const PREVIOUS_CREDENTIALS_MAX: usize = 3;
/// How long before a client certificate expires its tenant is warned. Two weeks leave time to get a new certificate
/// from a security team.
pub const CERTIFICATE_WARNING: Span = Span(14 * Span::DAY.0);
/// The default time for which a credential stays valid after it is rotated.
pub const CREDENTIAL_OVERLAP_DEFAULT: Span = Span::DAY;
/// The maximum time for which a credential stays valid after it is rotated.
pub const CREDENTIAL_OVERLAP_MAX: Span = Span(7 * Span::DAY.0);
/// Maximum change log rows that are examined for one page of results. If a filter matches few rows, the call returns a
/// short page instead of taking a long time.
pub const CHANGES_SCANNED_MAX: usize = 10_000;
/// The target size of a log entry in bytes, when several batches of commands are combined into one entry.
pub const ENTRY_BYTES_TARGET: usize = 1024 * 1024;
/// Maximum bytes in a log entry.
pub const ENTRY_BYTES_MAX: usize = 2 * 1024 * 1024;
/// The target amount of work in a log entry that combines several commands or batches, measured in deliveries. The
/// target equals two commands of the maximum size. If entries were limited only in bytes, small events with many routes
/// could create 100,000 deliveries in one entry.
pub const ENTRY_WEIGHT_TARGET: usize = 2 * COMMAND_DELIVERIES_MAX;
/// Maximum bytes in a message between peers. It is far above the size of an entry, so every entry can be replicated.
pub const PEER_MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Maximum batches of commands that one node may have proposed without yet acknowledging their responses. The state
/// stores rows for these batches to detect repeats, and this limit bounds the number of those rows.
pub const SESSION_BATCHES_OPEN_MAX: u64 = 64;
/// Maximum attributes of an event, or labels of a tenant or destination.
pub const TEXTS_MAX: usize = 32;
/// Maximum bytes in the name of an attribute or label.
pub const TEXT_NAME_BYTES_MAX: usize = 64;
/// Maximum bytes in the value of an attribute or label.
pub const TEXT_BYTES_MAX: usize = 512;
/// Maximum total bytes of an event's attributes or a destination's labels, including their names. The limit is low
/// because attributes are sent as headers, and are kept after the payload is deleted.
pub const TEXTS_BYTES_MAX: usize = 4 * 1024;
/// Maximum bytes in an ordering key, chosen to fit what message queues accept.
pub const ORDERING_KEY_BYTES_MAX: usize = 128;
/// How far in the future an event's delivery can be scheduled.
pub const DELIVER_AHEAD_MAX: Span = Span(30 * Span::DAY.0);
/// Maximum API keys in a cluster. The number is limited because removing a tenant scans all keys.
pub const API_KEYS_MAX: usize = 10_000;
/// How long records of denied requests are kept.
pub const DENIAL_RETENTION: Span = Span(90 * Span::DAY.0);
/// Maximum API keys whose denied requests one command records.
pub const COMMAND_DENIED_MAX: usize = 256;
/// Maximum routes per tenant. The number is limited because every event stores the decision of every route.
pub const ROUTES_PER_TENANT_MAX: usize = 256;
/// Maximum patterns in a route. Every published event is compared with all of them.
pub const ROUTE_PATTERNS_MAX: usize = 256;
/// Maximum patterns with a wildcard in a route. They cost far more to match than exact names.
pub const ROUTE_WILDCARDS_MAX: usize = 32;
/// Maximum total bytes of a route's patterns, which nodes cache and the change log stores.
pub const ROUTE_PATTERNS_BYTES_MAX: usize = 16 * 1024;
/// Maximum destinations per tenant.
pub const DESTINATIONS_PER_TENANT_MAX: u32 = 100_000;
/// Maximum bytes in a destination's settings.
pub const SETTINGS_BYTES_MAX: usize = 16 * 1024;
/// Maximum bytes in a destination's credential.
pub const CREDENTIAL_BYTES_MAX: usize = 16 * 1024;
/// Maximum bytes in a description.
pub const DESCRIPTION_BYTES_MAX: usize = 1024;
/// Maximum bytes in a tenant's display name.
pub const DISPLAY_NAME_BYTES_MAX: usize = 256;
/// Maximum bytes of the response that are stored with a failed attempt.
pub const EXCERPT_FAILED_BYTES_MAX: usize = 16 * 1024;
/// Maximum bytes of the response that are stored with a successful attempt.
pub const EXCERPT_DELIVERED_BYTES_MAX: usize = 1024;
/// Maximum bytes in an attempt's error message.
pub const DETAIL_BYTES_MAX: usize = 1024;
/// Maximum attempts that a delivery's row lists, counting all runs. Older attempts are no longer listed in the row, but
/// remain in the attempt log.
pub const ATTEMPT_MARKS_MAX: usize = 256;
/// Maximum retries in a retry policy.
pub const RETRIES_MAX: u32 = 50;
/// The maximum delay and the maximum window of a retry policy.
pub const RETRY_WINDOW_MAX: Span = Span(7 * Span::DAY.0);
/// The default number of concurrent attempts per destination.
pub const DESTINATION_CONCURRENCY_DEFAULT: u32 = 16;
/// Maximum concurrent attempts per destination.
pub const DESTINATION_CONCURRENCY_MAX: u32 = 256;
/// The highest rate limit that a destination can have, in events per second. This is more than a cluster can send.
pub const DESTINATION_RATE_MAX: u32 = 1_000_000;
/// The default time that a destination may fail before it is disabled. The value is chosen so that an outage over a
/// holiday weekend does not disable the destination.
pub const DISABLE_AFTER: Span = Span(5 * Span::DAY.0);
/// The lowest allowed setting for how long a destination may fail before it is disabled. Retries handle shorter
/// outages.
pub const DISABLE_AFTER_MIN: Span = Span::HOUR;
/// The highest allowed setting for how long a destination may fail before it is disabled. It equals the retention of
/// the per-minute attempt counters.
pub const DISABLE_AFTER_MAX: Span = Span(30 * Span::DAY.0);
/// The default retention of idempotency keys.
///
/// This value must never change, because storage keys are computed from it. Each idempotency key has a row that
/// schedules its expiry. That row is stored under the hour in which the default retention would end, even if the tenant
/// has a different setting.
pub const IDEMPOTENCY_WINDOW: Span = Span::DAY;
/// The minimum retention of idempotency keys. An hour is enough because callers usually retry within minutes.
pub const IDEMPOTENCY_WINDOW_MIN: Span = Span::HOUR;
/// The maximum retention of idempotency keys.
pub const IDEMPOTENCY_WINDOW_MAX: Span = Span(7 * Span::DAY.0);
/// The minimum time for which the id of a request to change settings is stored, so that a repeat can be detected.
/// Callers retry within minutes, or within a day if they are processing an overnight backlog. All requests whose time
/// runs out in the same hour are deleted together.
pub const REQUEST_WINDOW: Span = Span::DAY;
/// The minimum retention of all data except idempotency keys. It is one day because expired rows are deleted a whole
/// day at a time.
pub const RETENTION_MIN: Span = Span::DAY;
/// The default retention of attempts.
pub const ATTEMPT_RETENTION: Span = Span(90 * Span::DAY.0);
/// The maximum retention of attempts.
pub const ATTEMPT_RETENTION_MAX: Span = Span(365 * Span::DAY.0);
/// The retention of per-minute attempt counters, which is the same for all tenants.
pub const MINUTE_COUNTS_RETENTION: Span = Span(30 * Span::DAY.0);
/// The default retention of events and their payloads. An event is kept longer while a delivery needs it.
pub const EVENT_RETENTION: Span = Span(30 * Span::DAY.0);
/// The maximum retention of events.
pub const EVENT_RETENTION_MAX: Span = Span(365 * Span::DAY.0);
/// The default retention of dead letters.
///
/// This value must never change, because storage keys are computed from it. Each dead letter has a row that schedules
/// its expiry. That row is stored under the day on which the default retention would end, even if the tenant has a
/// different setting.
pub const DEAD_LETTER_RETENTION: Span = Span(14 * Span::DAY.0);
/// The maximum retention of dead letters.
pub const DEAD_LETTER_RETENTION_MAX: Span = Span(90 * Span::DAY.0);
/// How long replay results and finished jobs are kept, so that a repeated request finds them. Callers retry within
/// minutes, and a month also covers requests that were stuck in a queue or in a stopped script.
pub const REQUEST_RETENTION: Span = Span(30 * Span::DAY.0);
/// Maximum replay results and finished jobs that one command may delete. Each costs a read and a deletion.
pub const UPKEEP_REQUESTS_MAX: usize = 256;
/// Maximum tenants whose expired rows one command may delete for one day or hour. Each tenant costs one or two seeks
/// and a few range deletions.
pub const UPKEEP_TENANTS_MAX: usize = 128;
/// Maximum rows that one maintenance step may change individually. Changing this many takes the apply thread a few
/// milliseconds.
pub const UPKEEP_ROWS_MAX: usize = 1024;
/// Maximum dead letters that one command may expire. Expiring a dead letter changes about five rows.
pub const UPKEEP_DEAD_LETTERS_MAX: usize = 256;
/// Maximum events that one command may delete.
pub const UPKEEP_EVENTS_MAX: usize = 512;
/// Maximum distinct destinations across all events that one command deletes. Each destination costs a seek.
pub const UPKEEP_DESTINATIONS_MAX: usize = 256;
/// Maximum retained events that one command may check again. A retained event has expired, but was kept because a
/// delivery still needed it. Each check involves a few rows.
pub const UPKEEP_RETAINED_MAX: usize = 128;
/// Maximum total bytes of the events in one maintenance command, unless the command has only one event. The size
/// matters because the apply thread must read a whole event in order to delete only its payload.
pub const UPKEEP_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The minimum number of adjacent rows for which a range deletion is used. Fewer rows are deleted one by one, because a
/// range deletion slows reads more than a few single deletions do.
pub const RANGE_ROWS_MIN: usize = 32;
/// The default number of rows in a page.
pub const PAGE_DEFAULT: usize = 50;
/// Maximum rows that one list call reads, even if few of them match its filter. At the limit, the call returns a short
/// page, and the next call continues where it stopped.
pub const LIST_READS_MAX: usize = 1024;
/// Maximum rows in a page.
pub const PAGE_MAX: usize = 1000;
/// Maximum event type patterns in a list's filter. Each is matched against every event that is read.
pub const LIST_PATTERNS_MAX: usize = 32;
/// Maximum bytes in a search query. This is enough for the longest attribute value together with its name.
pub const SEARCH_QUERY_BYTES_MAX: usize = 1024;
/// Maximum tenants that are probed to find an event by its id alone. Only the tenants of the event's partition are
/// probed, so this is enough for a cluster with a million tenants.
pub const SEARCH_TENANTS_MAX: usize = 20_000;
/// How long a list call may wait for the next event. Clients and proxies treat a longer silence as a lost connection.
pub const LIST_WAIT_MAX: Span = Span::from_secs(30);
/// Maximum public keys (recipients) that a tenant's private payloads are encrypted for. Each recipient costs a key
/// exchange for every event.
pub const RECIPIENTS_MAX: usize = 8;
/// Maximum payload keys of private events that one command re-encrypts.
pub const COMMAND_KEYS_MAX: usize = 512;
/// The number of a tenant's newest events that a filter or transform is previewed on.
pub const PREVIEW_EVENTS: usize = 100;
/// Maximum bytes in a gRPC request: a full batch plus room for framing. The extra room lets a slightly oversized batch
/// get an explanatory error instead of a broken stream.
pub const REQUEST_BYTES_MAX: usize = PUBLISH_BATCH_BYTES_MAX + 1024 * 1024;
/// The number of consecutive failed requests after which a destination receives only probes. A probe is a request with
/// a single event.
pub const FAILURES_MAX: u32 = 20;
/// How long a destination's consecutive failures must last before it receives only probes (requests with a single
/// event). A destination that rejects only some events is likely to accept another event within this time, so it is not
/// slowed down.
pub const FAILING_FOR: Span = Span::from_secs(5);
