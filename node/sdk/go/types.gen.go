// Code generated from the OpenAPI document by internal/generate. DO NOT EDIT.

package pushrail

import (
	"encoding/json"
	"time"
)

// An API key, without its secret.
type APIKey struct {
	// Whether the key is valid for all tenants, including those that are created later.
	AllTenants bool `json:"all_tenants"`
	// The API key's ID.
	APIKey string `json:"api_key"`
	// When the key was created.
	Created *time.Time `json:"created"`
	// A description for your own use.
	Description string `json:"description"`
	// Whether the key has expired.
	Expired bool `json:"expired"`
	// When the key expires. Unset if it never expires.
	Expires *time.Time `json:"expires"`
	// The key's role.
	Role Role `json:"role"`
	// The tenant that the key is limited to. Empty if it is valid for all tenants.
	Tenant string `json:"tenant"`
}

// The caller who requested a change.
type Actor struct {
	// The caller's IP address and port.
	Address string `json:"address"`
	// The ID of the node that received the call.
	DoorNode int64 `json:"door_node"`
	// The caller's name. If the caller used an API key, this is the key's ID, followed by `/` and the name that
	// the caller reported, if any. Otherwise, it is only the reported name, and can be empty. A caller reports its
	// name in the request metadata `pushrail-actor`, or `pushrail-actor-bin` if the name is not ASCII. Pushrail
	// does not verify the reported name.
	Name string `json:"name"`
}

// AddMemberRequest is the argument of Cluster.AddMember.
type AddMemberRequest struct {
	// The new node's ID and addresses.
	Member *MemberAddressesInput `json:"member,omitempty"`
}

// The response of `Cluster.AddMember`.
type AddMemberResponse struct {
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// One try to send a delivery, as recorded in the attempt log.
type Attempt struct {
	// The attempt's ID (`att_…`).
	Attempt string `json:"attempt"`
	// The delivery's ID (`dlv_…`).
	Delivery string `json:"delivery"`
	// The destination's ID.
	Destination string `json:"destination"`
	// The version that the destination had when the request was sent. Unset if nothing was sent, or if the attempt
	// was made before the cluster used data format 3.
	DestinationVersion *int64 `json:"destination_version"`
	// The error message, up to 1 KiB.
	Detail string `json:"detail"`
	// Whether the verdict was applied to the delivery. False if the attempt was recorded too late to affect it.
	Effective bool `json:"effective"`
	// The epoch of the destination's shard when the attempt was made. The epoch increases whenever the shard's
	// ownership changes.
	Epoch int64 `json:"epoch"`
	// The event's ID (`evt_…`).
	Event string `json:"event"`
	// The start of the receiver's response: up to 16 KiB after a failure, and 1 KiB after a success. If an event's
	// history contains many attempts, each excerpt there may be shortened to as little as 1 KiB. `Attempts.List`
	// returns the full stored excerpt.
	Excerpt Bytes `json:"excerpt"`
	// Whether the response was longer than `excerpt`.
	ExcerptCut bool `json:"excerpt_cut"`
	// Whether `excerpt` is encrypted because the event is private. Decrypt it with `age --decrypt`. The decrypted
	// data starts with the error message.
	ExcerptSealed bool `json:"excerpt_sealed"`
	// The batch request that contained the event. Unset if the event was sent alone.
	Exchange *Exchange `json:"exchange"`
	// Why the attempt failed. Unset if it succeeded.
	Failure *Failure `json:"failure"`
	// When the retry that this attempt scheduled is due.
	NextDue *time.Time `json:"next_due"`
	// The ID of the node that made the attempt.
	Node int64 `json:"node"`
	// Whether this record describes no request, for example because the event expired, its retry window ended
	// while it waited, or a script failed. `failure` gives the reason.
	NotSent bool `json:"not_sent"`
	// The attempt's number within its run, starting at 1.
	Number int64 `json:"number"`
	// When the attempt was recorded.
	Recorded *time.Time `json:"recorded"`
	// Earlier batch requests that contained this event and were rejected because of another event, oldest first.
	// They do not count as attempts of this delivery.
	Refusals []Refusal `json:"refusals"`
	// The network address that the node connected to.
	Remote *string `json:"remote"`
	// Where the request was sent. Unset if `destination_version` is unset, or if the destination type has no `url`
	// setting.
	Request *RequestHead `json:"request"`
	// The delay that the receiver requested, for example with `Retry-After`.
	RetryAfter *Duration `json:"retry_after"`
	// The run that the attempt belongs to. A delivery's first run is 1, and each replay starts the next.
	Run int64 `json:"run"`
	// The payload that the transform produced. A list of attempts includes it if `payloads` is set. An event's
	// history includes it on the first attempt that sent it, for up to 1.25 MiB of such payloads in total.
	SentPayload Bytes `json:"sent_payload"`
	// The content type, URL, method and headers that the transform set, as JSON. Set together with `sent_payload`.
	SentRequest Bytes `json:"sent_request"`
	// The value of `sent_request` as a JSON object. It is null if that value is empty or encrypted.
	SentRequestObject map[string]any `json:"sent_request_object"`
	// Whether `sent_payload` and `sent_request` are encrypted because the event is private.
	SentSealed bool `json:"sent_sealed"`
	// When the attempt started.
	Started *time.Time `json:"started"`
	// The status code of the response, such as an HTTP status from 100 to 599. Unset if there was no response.
	Status *int64 `json:"status"`
	// How long the attempt took.
	Took *Duration `json:"took"`
	// The ID of the attempt that ran the transform whose result this attempt sent. Empty if the event was sent as
	// it was published.
	TransformedBy *string `json:"transformed_by"`
	// What happened to the delivery as a result.
	Verdict *Verdict `json:"verdict"`
}

// The outcome of an attempt.
//
// - `delivered`: The receiver accepted the event.
// - `failed`: The attempt failed.
type AttemptOutcome string

// The values of AttemptOutcome.
const (
	AttemptOutcomeDelivered AttemptOutcome = "delivered"
	AttemptOutcomeFailed    AttemptOutcome = "failed"
)

// BackfillDeliveriesRequest is the argument of Deliveries.Backfill.
type BackfillDeliveriesRequest struct {
	Tenant      string `path:"tenant" json:"-"`
	Destination string `path:"destination" json:"-"`
	// The job's maximum rate in events per second, up to 2,500. Defaults to 100.
	RateLimit int64 `json:"rate_limit,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns
	// the original job. If empty, an ID is generated and a retry counts as a new request.
	RequestID string `json:"request_id,omitempty"`
	// Includes events that were accepted at or after this time. Required.
	Since *time.Time `json:"since,omitempty"`
	// Includes events that were accepted before this time. Defaults to now.
	Until *time.Time `json:"until,omitempty"`
}

// The response of `Deliveries.Backfill`.
type BackfillDeliveriesResponse struct {
	// The current state of the job.
	Job *DeadLetterJob `json:"job"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// The number of events that a backfill skips, by reason. Each event is counted once.
type BackfillSkipped struct {
	// Events that already have a delivery to the destination. Replay them to send them again.
	AlreadyRouted int64 `json:"already_routed"`
	// Events whose payloads were erased.
	Erased int64 `json:"erased"`
	// Events that are past their expiry time or the tenant's retention period.
	Expired int64 `json:"expired"`
	// Events that the routes' filters exclude.
	Filtered int64 `json:"filtered"`
	// Events whose type matches none of the destination's routes.
	NoRoute int64 `json:"no_route"`
	// Private events, whose payloads only a recipient can decrypt.
	Private int64 `json:"private"`
	// Events that already have the maximum number of destinations.
	TooManyDestinations int64 `json:"too_many_destinations"`
}

// A file of a backup.
type BackupFile struct {
	// The file's size in bytes.
	Bytes int64 `json:"bytes"`
	// Identifies the file across backups. Files with the same fingerprint have the same content, but it is not a
	// checksum of the content. Set only for an incremental backup.
	Fingerprint string `json:"fingerprint"`
	// The file's name, without a directory.
	Name string `json:"name"`
}

// Describes the state in a backup.
type BackupState struct {
	// The names of the encryption keys that a restore needs.
	CredentialKeys []string `json:"credential_keys"`
	// The time of the last change in the backup.
	DataTime *time.Time `json:"data_time"`
	// The data format.
	Format int64 `json:"format"`
	// The index of that entry.
	Index int64 `json:"index"`
	// The term of the last log entry that the backup includes.
	Term int64 `json:"term"`
}

// CancelDeadLetterJobRequest is the argument of DeadLetters.CancelJob.
type CancelDeadLetterJobRequest struct {
	Tenant string `path:"tenant" json:"-"`
	Job    string `path:"job" json:"-"`
	// An ID that identifies the request in the change log, up to 128 bytes. Generated if empty. The request is
	// safe to retry with or without it.
	RequestID string `json:"request_id,omitempty"`
}

// The response of `DeadLetters.CancelJob`.
type CancelDeadLetterJobResponse struct {
	// The current state of the job.
	Job *DeadLetterJob `json:"job"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// The cause of a failure.
//
// - `duplicate`: The receiver already had the event.
// - `network`: A DNS, TCP or TLS error occurred, or the connection was reset.
// - `timeout`: The receiver did not respond in time.
// - `throttle`: The receiver is limiting the request rate.
// - `server`: The receiver had an internal error.
// - `auth`: The receiver rejected the credential.
// - `missing`: The target, such as a URL, table or queue, does not exist.
// - `rejected`: The receiver rejected this event.
// - `too_large`: The event is too large for the destination.
// - `bystander`: The event failed because of another event in its batch.
// - `unknown`: The failure has none of the other causes.
// - `expired`: The event expired before it was sent.
// - `script`: A filter or transform failed, so nothing was sent.
type Cause string

// The values of Cause.
const (
	CauseDuplicate Cause = "duplicate"
	CauseNetwork   Cause = "network"
	CauseTimeout   Cause = "timeout"
	CauseThrottle  Cause = "throttle"
	CauseServer    Cause = "server"
	CauseAuth      Cause = "auth"
	CauseMissing   Cause = "missing"
	CauseRejected  Cause = "rejected"
	CauseTooLarge  Cause = "too_large"
	CauseBystander Cause = "bystander"
	CauseUnknown   Cause = "unknown"
	CauseExpired   Cause = "expired"
	CauseScript    Cause = "script"
)

// An entry of the change log.
type Change struct {
	// Who made the change, and from where.
	Actor *Actor `json:"actor"`
	// The ID of the affected API key, if any.
	APIKey *string `json:"api_key"`
	// When the change was made.
	At *time.Time `json:"at"`
	// The change's ID (`chg_…`). IDs sort in chronological order.
	Change string `json:"change"`
	// The IDs (`dlv_…`) of the affected deliveries, if they were selected individually.
	Deliveries []string `json:"deliveries"`
	// The number of affected deliveries.
	DeliveriesTouched int64 `json:"deliveries_touched"`
	// The ID of the affected destination. Empty if the change affected none or several.
	Destination string `json:"destination"`
	// The ID of the event whose payload was erased, if any.
	Event *string `json:"event"`
	// The name of the affected event type in the catalogue, if any.
	EventType *string `json:"event_type"`
	// The type of the change.
	Fact ChangeFact `json:"fact"`
	// The fields that changed.
	Fields []FieldChange `json:"fields"`
	// The SHA-256 hash of `record`, in hexadecimal. Empty for changes that were made before the cluster used data
	// format 2.
	Hash *string `json:"hash"`
	// The ID (`job_…`) of the affected job, if any.
	Job string `json:"job"`
	// The ID of the affected cluster member, or 0 if there is none.
	Node *int64 `json:"node"`
	// The change's position in the hash chain of its tenant or of the cluster, starting at 1. The value is 0 for
	// changes that were made before the cluster used data format 2, because they are not part of a chain.
	Number *int64 `json:"number"`
	// The exact string that was hashed. It is a JSON object that contains the change, its `number`, and the hash
	// of the preceding change as `previous`. Empty unless the request set `records`.
	Record *string `json:"record"`
	// The value of `record` as a JSON object. It is null if that value is empty or encrypted.
	RecordObject map[string]any `json:"record_object"`
	// A value that is shared by all changes from the same request. It is derived from the request ID. The request
	// ID itself is not shown, because a caller who knows it could repeat the request and obtain the credential
	// that the request returned.
	Request string `json:"request"`
	// The ID of the affected route, if any.
	Route string `json:"route"`
	// The tenant's ID. Empty for a change to the cluster.
	Tenant string `json:"tenant"`
	// The object's version after the change, or 0 if it has none.
	Version int64 `json:"version"`
}

// The type of a change.
//
// - `tenant_created`: A tenant was created.
// - `tenant_updated`: A tenant was updated.
// - `tenant_removed`: A tenant was deleted.
// - `destination_created`: A destination was created.
// - `destination_updated`: A destination was updated.
// - `destination_paused`: A destination was paused.
// - `destination_resumed`: A destination was resumed.
// - `destination_removed`: A destination was deleted.
// - `deliveries_cancelled`: All remaining deliveries of a deleted destination have been cancelled. The actor
// is the caller who deleted it.
// - `credential_rotated`: A destination's credential was rotated.
// - `route_created`: A route was created.
// - `route_updated`: A route was updated.
// - `route_removed`: A route was deleted, either directly or together with its destination.
// - `dead_letters_replayed`: Dead letters were replayed.
// - `dead_letters_discarded`: Dead letters were discarded.
// - `dead_letters_expired`: Dead letters reached the end of their retention period. The actor's name is
// `retention`, and its node is the leader. One change covers up to a few hundred dead letters of one
// destination.
// - `job_started`: A job was started.
// - `job_done`: A job finished processing its deliveries. The actor is the caller who started it.
// - `job_cancelled`: A job was cancelled. The actor is the caller who cancelled it or deleted its destination.
// - `destination_disabled`: A destination was disabled. If an HTTP 410 response caused this, the actor's name
// is `receiver`, and its node is the one that made the attempt.
// - `member_added`: A request to add a node to the cluster was accepted.
// - `member_moved`: A request to change a member's addresses was accepted.
// - `member_removed`: A request to permanently remove a member was accepted.
// - `api_key_created`: An API key was created.
// - `api_key_revoked`: An API key was revoked.
// - `deliveries_replayed`: Selected deliveries were replayed, regardless of their earlier outcome.
// - `deliveries_retried`: Selected deliveries that were waiting for a retry were made due immediately.
// - `job_paused`: A job was paused.
// - `job_resumed`: A paused job was resumed.
// - `deliveries_retransformed`: Selected deliveries were replayed with their destination's current transform.
// - `event_expunged`: The payload of an event was erased.
// - `expunge_started`: The erasure of all of a tenant's payloads started.
// - `expunge_done`: The erasure of all of a tenant's payloads finished.
// - `cluster_resumed`: A restored cluster was resumed.
// - `event_type_created`: An event type was registered.
// - `event_type_updated`: A registered event type was updated.
// - `event_type_removed`: An event type was removed from the catalogue.
// - `portal_updated`: The portal's settings were updated.
// - `tenant_removal_started`: The deletion of a tenant and all its data started. `CHANGE_FACT_TENANT_REMOVED`
// is recorded when the deletion finishes.
// - `issuer_updated`: The issuer's URL was set or changed, or the issuer was turned off.
// - `issuer_key_rotated`: The issuer's signing key was rotated.
// - `contacts_updated`: A tenant's contacts were replaced. The addresses are not recorded.
type ChangeFact string

// The values of ChangeFact.
const (
	ChangeFactTenantCreated           ChangeFact = "tenant_created"
	ChangeFactTenantUpdated           ChangeFact = "tenant_updated"
	ChangeFactTenantRemoved           ChangeFact = "tenant_removed"
	ChangeFactDestinationCreated      ChangeFact = "destination_created"
	ChangeFactDestinationUpdated      ChangeFact = "destination_updated"
	ChangeFactDestinationPaused       ChangeFact = "destination_paused"
	ChangeFactDestinationResumed      ChangeFact = "destination_resumed"
	ChangeFactDestinationRemoved      ChangeFact = "destination_removed"
	ChangeFactDeliveriesCancelled     ChangeFact = "deliveries_cancelled"
	ChangeFactCredentialRotated       ChangeFact = "credential_rotated"
	ChangeFactRouteCreated            ChangeFact = "route_created"
	ChangeFactRouteUpdated            ChangeFact = "route_updated"
	ChangeFactRouteRemoved            ChangeFact = "route_removed"
	ChangeFactDeadLettersReplayed     ChangeFact = "dead_letters_replayed"
	ChangeFactDeadLettersDiscarded    ChangeFact = "dead_letters_discarded"
	ChangeFactDeadLettersExpired      ChangeFact = "dead_letters_expired"
	ChangeFactJobStarted              ChangeFact = "job_started"
	ChangeFactJobDone                 ChangeFact = "job_done"
	ChangeFactJobCancelled            ChangeFact = "job_cancelled"
	ChangeFactDestinationDisabled     ChangeFact = "destination_disabled"
	ChangeFactMemberAdded             ChangeFact = "member_added"
	ChangeFactMemberMoved             ChangeFact = "member_moved"
	ChangeFactMemberRemoved           ChangeFact = "member_removed"
	ChangeFactAPIKeyCreated           ChangeFact = "api_key_created"
	ChangeFactAPIKeyRevoked           ChangeFact = "api_key_revoked"
	ChangeFactDeliveriesReplayed      ChangeFact = "deliveries_replayed"
	ChangeFactDeliveriesRetried       ChangeFact = "deliveries_retried"
	ChangeFactJobPaused               ChangeFact = "job_paused"
	ChangeFactJobResumed              ChangeFact = "job_resumed"
	ChangeFactDeliveriesRetransformed ChangeFact = "deliveries_retransformed"
	ChangeFactEventExpunged           ChangeFact = "event_expunged"
	ChangeFactExpungeStarted          ChangeFact = "expunge_started"
	ChangeFactExpungeDone             ChangeFact = "expunge_done"
	ChangeFactClusterResumed          ChangeFact = "cluster_resumed"
	ChangeFactEventTypeCreated        ChangeFact = "event_type_created"
	ChangeFactEventTypeUpdated        ChangeFact = "event_type_updated"
	ChangeFactEventTypeRemoved        ChangeFact = "event_type_removed"
	ChangeFactPortalUpdated           ChangeFact = "portal_updated"
	ChangeFactTenantRemovalStarted    ChangeFact = "tenant_removal_started"
	ChangeFactIssuerUpdated           ChangeFact = "issuer_updated"
	ChangeFactIssuerKeyRotated        ChangeFact = "issuer_key_rotated"
	ChangeFactContactsUpdated         ChangeFact = "contacts_updated"
)

// ClusterStatusRequest is the argument of Cluster.Status.
type ClusterStatusRequest struct {
}

// The response of `Cluster.Status`.
type ClusterStatusResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The ID of the responding node.
	AnsweringNode int64 `json:"answering_node"`
	// The consistency token of the responding node's state.
	Applied string `json:"applied"`
	// Whether the cluster was restored from a backup and is waiting for `Maintenance.Resume`.
	AwaitsResume bool `json:"awaits_resume"`
	// If clock skew is blocking writes, a description of which nodes' clocks differ and by how much. Otherwise
	// empty.
	ClocksApart string `json:"clocks_apart"`
	// The cluster's ID, as 32 hexadecimal digits. Empty until the cluster is formed.
	Cluster string `json:"cluster"`
	// The index of the last entry known to be committed.
	CommittedIndex int64 `json:"committed_index"`
	// Whether the cluster is rejecting events because disk space is low. This happens when fewer than a majority
	// of the nodes have more free space than their `disk.reserve` setting.
	DiskReserveReached bool `json:"disk_reserve_reached"`
	// The cluster's data format. A newer format is not used until you call `RaiseFormat`.
	Format int64 `json:"format"`
	// The number of destinations that use keyless access although the issuer is off. They cannot authenticate.
	// Always 0 while the issuer is on.
	KeylessDestinationsWithoutIssuer int64 `json:"keyless_destinations_without_issuer"`
	// The leader's node ID. The value is 0 if there was no response from a leader that has the support of a
	// majority.
	LeaderNode int64 `json:"leader_node"`
	// The number of destinations whose credentials the responding node cannot decrypt, because it lacks the
	// encryption key. The node delivers nothing to these destinations.
	LockedDestinations int64 `json:"locked_destinations"`
	// The number of the issuer's signing keys that the responding node cannot decrypt. While such a key is the
	// active one, the node cannot deliver to keyless destinations.
	LockedSigningKeys int64 `json:"locked_signing_keys"`
	// The size of the responding node's Raft log on disk, in bytes.
	LogBytes int64 `json:"log_bytes"`
	// The number of entries in the responding node's Raft log. A node that needs older entries is sent a snapshot.
	LogEntries int64 `json:"log_entries"`
	// The members, sorted by ID.
	Members []Member `json:"members"`
	// The current time on the cluster's clock.
	Now *time.Time `json:"now"`
	// The number of shards without an owner, out of 1,024.
	ShardsUnowned int64 `json:"shards_unowned"`
	// The index of the last entry in the responding node's newest snapshot. The log can be purged up to this
	// index. 0 if no snapshot has been needed yet.
	SnapshotIndex int64 `json:"snapshot_index"`
	// The current Raft term.
	Term int64 `json:"term"`
	// How far the cluster's clock is ahead of the median of a majority's wall clocks. Negative if it is behind.
	// Unset if there is no leader.
	TimeAhead *Duration `json:"time_ahead"`
}

// The people who get emails about a tenant's destinations.
type Contacts struct {
	// The email addresses.
	Addresses []string `json:"addresses"`
	// The tenant's ID.
	Tenant string `json:"tenant"`
}

// The progress of a snapshot transfer to a member.
type Copying struct {
	// The number of bytes that the member has so far.
	SentBytes int64 `json:"sent_bytes"`
	// The size of the snapshot in bytes.
	TotalBytes int64 `json:"total_bytes"`
}

// CountBackfillRequest is the argument of Deliveries.CountBackfill.
type CountBackfillRequest struct {
	Tenant      string `path:"tenant" json:"-"`
	Destination string `path:"destination" json:"-"`
	// Includes events that were accepted at or after this time. Required.
	Since time.Time `query:"since" json:"-"`
	// Includes events that were accepted before this time. Defaults to now.
	Until time.Time `query:"until" json:"-"`
	// The `next_page_token` of the previous response. Omit it in the first call.
	PageToken string `query:"page_token" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `Deliveries.CountBackfill`.
type CountBackfillResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The number of events for which a filter fails with an error. The backfill would create a dead letter for
	// each of them, just as publishing does.
	FilterFailed int64 `json:"filter_failed"`
	// Pass this as `page_token` to continue counting. Empty if the count is complete.
	NextPageToken string `json:"next_page_token"`
	// The events that the backfill would skip.
	Skipped *BackfillSkipped `json:"skipped"`
	// The number of events that the backfill would send.
	ToSend int64 `json:"to_send"`
}

// CountDeadLettersRequest is the argument of DeadLetters.Count.
type CountDeadLettersRequest struct {
	Tenant      string `path:"tenant" json:"-"`
	Destination string `path:"destination" json:"-"`
	// Filters by the cause of the last attempt's failure.
	Cause Cause `query:"cause" json:"-"`
	// The number of equal time intervals into which the counts are divided, up to 60. Defaults to 48.
	Parts int64 `query:"parts" json:"-"`
	// Includes only events whose type matches this pattern, such as `order.*`, or one of several separated by
	// commas.
	EventType string `query:"event_type" json:"-"`
	// The `next_page_token` of the previous response. Omit it in the first call.
	PageToken string `query:"page_token" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `DeadLetters.Count`.
type CountDeadLettersResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// Pass this as `page_token` to continue counting. Empty if the count is complete.
	NextPageToken string `json:"next_page_token"`
	// The intervals from the oldest dead letter until now. Empty if there are no dead letters.
	Parts []DeadLetterPart `json:"parts"`
	// The end of the last interval.
	Until *time.Time `json:"until"`
}

// CountReplayRequest is the argument of Deliveries.CountReplay.
type CountReplayRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// The destination's ID. If empty, all destinations that are not paused or disabled are included.
	Destination string `query:"destination" json:"-"`
	// Includes events that were accepted at or after this time. Required.
	Since time.Time `query:"since" json:"-"`
	// Includes events that were accepted before this time. Defaults to now.
	Until time.Time `query:"until" json:"-"`
	// If true, only deliveries that failed permanently are included, and successful ones are skipped.
	FailedOnly bool `query:"failed_only" json:"-"`
	// The number of equal time intervals into which the counts are divided, up to 60. Defaults to 48.
	Parts int64 `query:"parts" json:"-"`
	// Applies to deliveries that became dead letters because a route's filter failed. By default, a replay sends
	// them without running the filter again. If true, each such delivery is first checked against the
	// destination's current routes and filters. If they exclude the event, the delivery is cancelled. If a filter
	// fails again, the delivery becomes a dead letter again. Requires data format 3.
	Refilter bool `query:"refilter" json:"-"`
	// If true, the replay runs the destination's current transform instead of resending the payload that was sent
	// before.
	Retransform bool `query:"retransform" json:"-"`
	// Includes only events whose type matches this pattern, such as `order.*`, or one of several separated by
	// commas.
	EventType string `query:"event_type" json:"-"`
	// The `next_page_token` of the previous response. Omit it in the first call.
	PageToken string `query:"page_token" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `Deliveries.CountReplay`.
type CountReplayResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// Pass this as `page_token` to continue counting. Empty if the count is complete.
	NextPageToken string `json:"next_page_token"`
	// The counts for each interval.
	Parts []ReplayPart `json:"parts"`
	// The end of the last interval.
	Until *time.Time `json:"until"`
}

// CreateAPIKeyRequest is the argument of APIKeys.Create.
type CreateAPIKeyRequest struct {
	// If true, a `publisher` or `reader` key is valid for all tenants. This requires cluster data format 3.
	// Leaving `tenant` empty is not enough to create such a key. Keys with the role `backend`, `operator`,
	// `admin`, `metrics` or `backup` are never limited to one tenant.
	AllTenants bool `json:"all_tenants,omitempty"`
	// The ID to assign: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`. Generated if empty.
	APIKey string `json:"api_key,omitempty"`
	// A description for your own use, up to 1,024 bytes.
	Description string `json:"description,omitempty"`
	// The key's role.
	Role Role `json:"role,omitempty"`
	// The tenant to limit the key to. Required for the role `tenant`, and for `publisher` and `reader` unless
	// `all_tenants` is true. Not allowed for the other roles.
	Tenant string `json:"tenant,omitempty"`
	// How long the key is valid. By default, it is valid until it is revoked. A plain 0 leaves the field unset,
	// unlike ZeroDuration.
	TTL Duration `json:"ttl,omitempty"`
}

// The response of `ApiKeys.Create`.
type CreateAPIKeyResponse struct {
	// The current state of the API key.
	APIKey *APIKey `json:"api_key"`
	// The secret that callers send. Save it now, because it cannot be retrieved later.
	Secret string `json:"secret"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// CreateDestinationRequest is the argument of Destinations.Create.
type CreateDestinationRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// The maximum number of concurrent requests, up to 256. Defaults to 16. A `snowflake` destination treats the
	// value 16 as 2.
	Concurrency int64 `json:"concurrency,omitempty"`
	// The destination's credential, as a JSON object of up to 16 KiB. Its fields depend on the destination type.
	// If empty, Pushrail generates a credential where the type allows it, such as a webhook's signing secret.
	Credential map[string]any `json:"credential,omitempty"`
	// A description for your own use, up to 1,024 bytes.
	Description string `json:"description,omitempty"`
	// The ID to assign: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`. Generated if empty.
	Destination string `json:"destination,omitempty"`
	// The destination is disabled automatically once all its attempts have failed for this long: 1 hour to 30
	// days. ZeroDuration means that it is never disabled for this reason. Defaults to 5 days. A plain 0 leaves the
	// field unset, unlike ZeroDuration.
	DisableAfter Duration `json:"disable_after,omitempty"`
	// If true, a dead letter blocks later events with the same ordering key until it is replayed, is discarded or
	// expires. By default, later events are sent.
	HoldBehindDead bool `json:"hold_behind_dead,omitempty"`
	// The destination type, such as `webhook`. `Kinds.List` returns all types.
	Kind string `json:"kind,omitempty"`
	// Name-value pairs by which you can filter destinations.
	Labels Labels `json:"labels,omitempty"`
	// The maximum average number of events per second, up to 1,000,000. If 0, only the destination type's own
	// limit applies, if it has one.
	RateLimit int64 `json:"rate_limit,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry
	// counts as a new request.
	RequestID string `json:"request_id,omitempty"`
	// The retry policy. Unset fields get their defaults.
	Retry *RetryPolicyInput `json:"retry,omitempty"`
	// The destination's settings, as a JSON object of up to 16 KiB. The fields depend on the destination type. A
	// webhook requires `{"url": "https://…"}`.
	Settings map[string]any `json:"settings,omitempty"`
	// The events that the destination receives. If set, a route is created in the same step, so that either both
	// are created or neither is. Requires data format 3. If unset, the destination receives nothing until you
	// create a route.
	Subscription *SubscriptionInput `json:"subscription,omitempty"`
	// JavaScript that changes what is sent for each event: an expression, or a function named `handler`. Up to 32
	// KiB. Empty means no transform.
	Transform string `json:"transform,omitempty"`
}

// The response of `Destinations.Create`.
type CreateDestinationResponse struct {
	// The credential, as a JSON object. Save it now, because it cannot be retrieved later. Empty if this is a
	// retried request and the credential has since been rotated.
	Credential string `json:"credential"`
	// The value of `credential` as a JSON object. It is null if that value is empty or encrypted.
	CredentialObject map[string]any `json:"credential_object"`
	// The current state of the destination.
	Destination *Destination `json:"destination"`
	// The current state of the route that was created for `subscription`. Unset if the request had no
	// subscription, or if this is a retried request and the route has since been deleted.
	Route *Route `json:"route"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// CreateEventTypeRequest is the argument of EventTypes.Create.
type CreateEventTypeRequest struct {
	// Whether tenants should stop subscribing to this type.
	Deprecated bool `json:"deprecated,omitempty"`
	// A plain-text description of when events of this type are sent. Up to 8 KiB.
	Description string `json:"description,omitempty"`
	// The type's name: 1 to 16 dot-separated segments of A-Z, a-z, 0-9, `_` and `-`, up to 256 bytes in total.
	EventType string `json:"event_type,omitempty"`
	// An example of the payload, as JSON of up to 256 KiB without whitespace. Optional. Every tenant can read it,
	// so do not use real data.
	Example json.RawMessage `json:"example,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry
	// counts as a new request.
	RequestID string `json:"request_id,omitempty"`
	// The JSON Schema of the payload, up to 512 KiB without whitespace. Optional.
	Schema map[string]any `json:"schema,omitempty"`
}

// The response of `EventTypes.Create`.
type CreateEventTypeResponse struct {
	// The current state of the event type.
	EventType *EventType `json:"event_type"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// CreatePortalLinkRequest is the argument of APIKeys.CreatePortalLink.
type CreatePortalLinkRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// The URL at which browsers reach the nodes' HTTP port, such as `https://events.example.com`. If empty, the
	// returned link is a path without a host.
	BaseURL string `json:"base_url,omitempty"`
	// Up to 8 origins that may embed the portal, such as `https://app.example.com`. By default, it cannot be
	// embedded.
	EmbedOrigins []string `json:"embed_origins,omitempty"`
	// If true, the portal shows no name, logo or navigation, so that your product can provide its own.
	HideNavigation bool `json:"hide_navigation,omitempty"`
	// An `http` or `https` URL in your product, up to 500 characters. The portal sends the visitor there when the
	// link or its session has expired.
	ReturnURL string `json:"return_url,omitempty"`
	// The link's role: `tenant` or `reader`. Required.
	Role Role `json:"role,omitempty"`
	// The page that the link opens, as a path relative to the tenant's pages, such as `destinations` or
	// `events/evt_…`. The path can include a query string and can be up to 300 characters long. Defaults to
	// `live`.
	StartPage string `json:"start_page,omitempty"`
	// The theme of the link's sessions. Defaults to the theme in the portal's settings.
	Theme Theme `json:"theme,omitempty"`
	// How long the link's sessions remain valid, measured from when the link is created. Up to 24 hours. Defaults
	// to 1 hour. A plain 0 leaves the field unset, unlike ZeroDuration.
	TTL Duration `json:"ttl,omitempty"`
}

// The response of `ApiKeys.CreatePortalLink`.
type CreatePortalLinkResponse struct {
	// When the link's sessions end.
	Expires *time.Time `json:"expires"`
	// The page that the link opens. Empty if the node runs Pushrail 0.1.0, because that version ignores `theme`,
	// `start_page`, `hide_navigation` and `return_url`.
	StartPage string `json:"start_page"`
	// The link to open in a browser. Treat it as a secret.
	URL string `json:"url"`
}

// CreateRouteRequest is the argument of Routes.Create.
type CreateRouteRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// The ID of the destination that receives matching events. It must belong to the same tenant.
	Destination string `json:"destination,omitempty"`
	// If true, the route is created in the disabled state. Requires data format 3.
	Disabled bool `json:"disabled,omitempty"`
	// A JavaScript expression that an event must satisfy, such as `data.total > 100`. Up to 32 KiB. Empty means no
	// filter. A filter is rejected if it assigns a value to part of the event or refers to an undefined name.
	Filter string `json:"filter,omitempty"`
	// The event types to match, such as `order.paid` (exactly this type), `order.*` (one more segment) or
	// `order.**` (zero or more segments). Separate several patterns with commas, or use `patterns`.
	Pattern string `json:"pattern,omitempty"`
	// The patterns of the event types to match. The limits of `Route.patterns` apply. If you also set `pattern`,
	// it must equal the first entry of this list. More than one pattern requires data format 3.
	Patterns []string `json:"patterns,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry
	// counts as a new request.
	RequestID string `json:"request_id,omitempty"`
	// The ID to assign: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`. Generated if empty.
	Route string `json:"route,omitempty"`
}

// The response of `Routes.Create`.
type CreateRouteResponse struct {
	// The current state of the route.
	Route *Route `json:"route"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// CreateTenantRequest is the argument of Tenants.Create.
type CreateTenantRequest struct {
	// A description for your own use, up to 1,024 bytes.
	Description string `json:"description,omitempty"`
	// The customer's human-readable name, up to 256 bytes. Requires data format 3.
	DisplayName string `json:"display_name,omitempty"`
	// If true and a tenant with this ID exists, the call returns that tenant unchanged instead of failing with
	// ALREADY_EXISTS. Requires `tenant`. If several requests run concurrently, exactly one creates the tenant. The
	// call fails with ABORTED, reason TENANT_DELETING, while a tenant with this ID is being deleted.
	IfNotExists bool `json:"if_not_exists,omitempty"`
	// Name-value pairs by which you can filter tenants. Requires data format 3.
	Labels Labels `json:"labels,omitempty"`
	// The tenant's limits on publishing. By default, there are none.
	Quota *QuotaInput `json:"quota,omitempty"`
	// Up to 8 public keys (`age1…`) for the age encryption format. The payloads of new events are encrypted with
	// these keys, which makes the events private. If the list is empty, new events are not private.
	Recipients []string `json:"recipients,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry
	// counts as a new request.
	RequestID string `json:"request_id,omitempty"`
	// How long the tenant's data is kept. Unset fields get their defaults.
	Retention *RetentionInput `json:"retention,omitempty"`
	// The ID to assign: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`. Generated if empty.
	Tenant string `json:"tenant,omitempty"`
}

// The response of `Tenants.Create`.
type CreateTenantResponse struct {
	// True if `if_not_exists` was set and another request had already created the tenant.
	Existed bool `json:"existed"`
	// The current state of the tenant.
	Tenant *Tenant `json:"tenant"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// A delivery that failed permanently or ran out of retries.
type DeadLetter struct {
	// The number of attempts in the run that failed.
	AttemptsMade int64 `json:"attempts_made"`
	// The cause of the last attempt's failure. If the retry window ended while the delivery waited at a failing
	// destination, `cause` and `status` are those of the destination's last failure, from data format 4 on.
	Cause Cause `json:"cause"`
	// The delivery's ID (`dlv_…`).
	Delivery string `json:"delivery"`
	// The destination's ID.
	Destination string `json:"destination"`
	// The last attempt's error message, up to 1 KiB.
	Detail string `json:"detail"`
	// When the delivery became a dead letter. It is kept for the tenant's retention period, which is 14 days by
	// default.
	Died *time.Time `json:"died"`
	// The event's ID (`evt_…`).
	Event string `json:"event"`
	// The event's type.
	EventType string `json:"event_type"`
	// Whether the run ended without any request for this event. Before data format 4, this was recorded only for
	// failed scripts.
	NotSent bool `json:"not_sent"`
	// Why the delivery became a dead letter.
	Reason DeathReason `json:"reason"`
	// The run that failed. A delivery's first run is 1, and each replay starts the next.
	Run int64 `json:"run"`
	// The status code of the last attempt's response. Unset if there was no response.
	Status *int64 `json:"status"`
}

// The number of a destination's dead letters that have one cause.
type DeadLetterCause struct {
	// The cause of the failures.
	Cause Cause `json:"cause"`
	// The number of dead letters, which is never 0.
	Dead int64 `json:"dead"`
	// The destination's ID.
	Destination string `json:"destination"`
}

// A background operation on many deliveries. A job replays or discards dead letters, replays a time range,
// retries waiting deliveries immediately, sends what a destination missed during an outage, or backfills a
// destination with stored events.
type DeadLetterJob struct {
	// Who started the job. Empty if unknown.
	Actor string `json:"actor"`
	// If set, the job covers only deliveries whose last attempt failed with this cause.
	Cause Cause `json:"cause"`
	// The destination's ID. Empty if the job covers all of the tenant's destinations.
	Destination string `json:"destination"`
	// When the job ended. Unset until then.
	Ended *time.Time `json:"ended"`
	// Who cancelled the job. Empty if it was not cancelled, or if the caller is unknown.
	EndedBy string `json:"ended_by"`
	// The patterns of the event types that the job covers, separated by commas. Empty if it covers all types.
	EventType string `json:"event_type"`
	// For a replay of a time range, whether it includes only deliveries that failed permanently, and skips
	// successful ones.
	FailedOnly bool `json:"failed_only"`
	// The job's ID (`job_…`), which is unique within the tenant.
	Job string `json:"job"`
	// What the job does.
	Kind DeadLetterJobKind `json:"kind"`
	// The results of the deliveries that the job sent. Unset for a job that discards dead letters, and for a job
	// that started before the cluster used data format 3.
	Outcome *JobOutcome `json:"outcome"`
	// The number of deliveries that the job skipped, because they did not match `cause` or `event_type`, or were
	// not eligible to be sent again.
	Passed int64 `json:"passed"`
	// For a replay to all of a tenant's destinations, the ID of the destination that the job is processing. Empty
	// before the job reaches the first destination and after it finishes the last.
	PresentDestination string `json:"present_destination"`
	// For a replay of a time range, the number of deliveries that it skips because their events are private,
	// counted when the job started. If `total` is unset, there may be more. Before data format 4, only the
	// response that starts the job has this number.
	PrivateSkipped int64 `json:"private_skipped"`
	// The job's maximum rate in events per second. If 0, the job runs as fast as the destination allows.
	RateLimit int64 `json:"rate_limit"`
	// For a replay of a time range or a backfill, the start of the time range. The job covers events that were
	// accepted at or after this time. Unset for other jobs.
	Since *time.Time `json:"since"`
	// For a backfill, the events that it has skipped so far. The counts add up to `passed`.
	Skipped *BackfillSkipped `json:"skipped"`
	// When the job started. The job does not include deliveries that became dead letters after this time.
	Started *time.Time `json:"started"`
	// The job's state.
	State DeadLetterJobState `json:"state"`
	// The number of deliveries that the job has sent or discarded so far. The final number can be less than
	// `total` if another request handled some of them first.
	Taken int64 `json:"taken"`
	// The tenant's ID.
	Tenant string `json:"tenant"`
	// The number of deliveries that the job had to process when it started. Unset if there were too many to count,
	// or if the cluster was still counting its dead letters by cause.
	Total *int64 `json:"total"`
	// The end of the time range. The job covers events that were accepted before this time. If unset, the range
	// ends at the time when the job started.
	Until *time.Time `json:"until"`
}

// What a job does with its deliveries.
//
// - `replay`: Replays them.
// - `discard`: Discards them.
// - `retry`: Immediately sends deliveries that are waiting for a retry. See `Deliveries.RetryAll`.
// - `recover`: Sends a destination's waiting deliveries and its dead letters. See `Deliveries.Recover`.
// - `backfill`: Sends stored events that were never routed to the destination. See `Deliveries.Backfill`.
type DeadLetterJobKind string

// The values of DeadLetterJobKind.
const (
	DeadLetterJobKindReplay   DeadLetterJobKind = "replay"
	DeadLetterJobKindDiscard  DeadLetterJobKind = "discard"
	DeadLetterJobKindRetry    DeadLetterJobKind = "retry"
	DeadLetterJobKindRecover  DeadLetterJobKind = "recover"
	DeadLetterJobKindBackfill DeadLetterJobKind = "backfill"
)

// The state of a job.
//
// - `running`: The job is running.
// - `done`: The job has processed all its deliveries.
// - `cancelled`: A user cancelled the job, or its destination was deleted.
// - `paused`: A user paused the job. It can be resumed.
type DeadLetterJobState string

// The values of DeadLetterJobState.
const (
	DeadLetterJobStateRunning   DeadLetterJobState = "running"
	DeadLetterJobStateDone      DeadLetterJobState = "done"
	DeadLetterJobStateCancelled DeadLetterJobState = "cancelled"
	DeadLetterJobStatePaused    DeadLetterJobState = "paused"
)

// The number of dead letters in one time interval.
type DeadLetterPart struct {
	// The number of deliveries that became dead letters in the interval.
	Dead int64 `json:"dead"`
	// The start of the interval. It ends at the start of the next one, or at the response's `until`.
	Start *time.Time `json:"start"`
}

// Why a delivery became a dead letter.
//
// - `permanent`: The failure was permanent.
// - `attempts_exhausted`: The last retry that the retry policy allows failed.
// - `window_exhausted`: The retry window ended before the next attempt.
type DeathReason string

// The values of DeathReason.
const (
	DeathReasonPermanent         DeathReason = "permanent"
	DeathReasonAttemptsExhausted DeathReason = "attempts_exhausted"
	DeathReasonWindowExhausted   DeathReason = "window_exhausted"
)

// Why a route did or did not send an event to its destination.
//
// - `matched`: The route matched the event.
// - `already_chosen`: The route matched, but an earlier route had already selected the same destination. An
// event has only one delivery per destination.
// - `type_differs`: No pattern matched the event's type.
// - `filter_false`: The pattern matched, but the filter returned false.
// - `filter_failed`: The pattern matched, but the filter failed. The delivery becomes a dead letter unless
// another route to the same destination matched.
// - `route_disabled`: A pattern matched, but the route was disabled.
type DecisionReason string

// The values of DecisionReason.
const (
	DecisionReasonMatched       DecisionReason = "matched"
	DecisionReasonAlreadyChosen DecisionReason = "already_chosen"
	DecisionReasonTypeDiffers   DecisionReason = "type_differs"
	DecisionReasonFilterFalse   DecisionReason = "filter_false"
	DecisionReasonFilterFailed  DecisionReason = "filter_failed"
	DecisionReasonRouteDisabled DecisionReason = "route_disabled"
)

// DeleteDestinationRequest is the argument of Destinations.Delete.
type DeleteDestinationRequest struct {
	Tenant      string `path:"tenant" json:"-"`
	Destination string `path:"destination" json:"-"`
	// The expected current version, or 0 to accept any version.
	Version int64 `query:"version" json:"-"`
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// for at least 24 hours, even if the deleted object's ID has been reused. If empty, an ID is generated and a
	// retry counts as a new request.
	RequestID string `query:"request_id" json:"-"`
}

// The response of `Destinations.Delete`.
type DeleteDestinationResponse struct {
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// DeleteEventTypeRequest is the argument of EventTypes.Delete.
type DeleteEventTypeRequest struct {
	EventType string `path:"event_type" json:"-"`
	// The expected current version, or 0 to accept any version.
	Version int64 `query:"version" json:"-"`
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// for at least 24 hours, even if the type has been registered again. If empty, an ID is generated and a retry
	// counts as a new request.
	RequestID string `query:"request_id" json:"-"`
}

// The response of `EventTypes.Delete`.
type DeleteEventTypeResponse struct {
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// DeleteRouteRequest is the argument of Routes.Delete.
type DeleteRouteRequest struct {
	Tenant string `path:"tenant" json:"-"`
	Route  string `path:"route" json:"-"`
	// The expected current version, or 0 to accept any version.
	Version int64 `query:"version" json:"-"`
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// for at least 24 hours, even if the deleted object's ID has been reused. If empty, an ID is generated and a
	// retry counts as a new request.
	RequestID string `query:"request_id" json:"-"`
}

// The response of `Routes.Delete`.
type DeleteRouteResponse struct {
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// DeleteTenantRequest is the argument of Tenants.Delete.
type DeleteTenantRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// The expected current version, or 0 to accept any version.
	Version int64 `query:"version" json:"-"`
	// If true, the tenant's API keys, routes, destinations, jobs, scheduled deliveries and dead letters are
	// deleted or cancelled too. The tenant stops accepting events immediately. Requires data format 3.
	Cascade bool `query:"cascade" json:"-"`
	// If true, the deletion also erases the tenant's stored payloads, as `Tenants.Expunge` does. Requires
	// `cascade`.
	ErasePayloads bool `query:"erase_payloads" json:"-"`
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// for at least 24 hours, even if the deleted object's ID has been reused. If empty, an ID is generated and a
	// retry counts as a new request.
	RequestID string `query:"request_id" json:"-"`
}

// The response of `Tenants.Delete`.
type DeleteTenantResponse struct {
	// Whether the node accepted `erase_payloads`. Nodes of earlier versions ignore that field, and leave this
	// false.
	ErasesPayloads bool `json:"erases_payloads"`
	// True if the deletion continues in the background, which happens only with `cascade`. It is complete when
	// `Tenants.Get` no longer returns a tenant with `deleting` set.
	Running bool `json:"running"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// One event on its way to one destination.
type Delivery struct {
	// When the event was accepted. Set only in lists of deliveries.
	Accepted *time.Time `json:"accepted"`
	// The number of attempts in the current run.
	AttemptsMade int64 `json:"attempts_made"`
	// Why the delivery became a dead letter. It remains set after the dead letter expires.
	DeathReason DeathReason `json:"death_reason"`
	// The delivery's ID (`dlv_…`).
	Delivery string `json:"delivery"`
	// The destination's ID.
	Destination string `json:"destination"`
	// Who discarded the delivery. Empty if it was not discarded, or if the caller is unknown.
	DiscardedBy *string `json:"discarded_by"`
	// When the next attempt is due. Set only while the delivery is scheduled.
	Due *time.Time `json:"due"`
	// When the delivery succeeded, became a dead letter, expired, was discarded or was cancelled.
	Ended *time.Time `json:"ended"`
	// The event's ID (`evt_…`).
	Event string `json:"event"`
	// The event's type. Set only in lists of deliveries.
	EventType *string `json:"event_type"`
	// Whether the delivery is cancelled because a replay with `refilter` found that no current route selects the
	// event.
	Excluded bool `json:"excluded"`
	// The number of retries that are allowed per run, according to the retry policy that was last applied to this
	// delivery. The value is 0 until the first attempt fails.
	RetriesMax int64 `json:"retries_max"`
	// The number of the current run, which is a series of attempts. The first run is 1, and each replay starts the
	// next.
	Run int64 `json:"run"`
	// The delivery's state.
	State DeliveryState `json:"state"`
}

// A limit of a node that makes due deliveries wait.
//
// - `concurrency`: The attempts in flight that the setting `delivery.concurrency` allows.
// - `open_files`: The attempts in flight that the process's limit on open files allows.
// - `memory`: The memory for the payloads, transform results and requests of attempts.
// - `unrecorded`: The setting `delivery.unrecorded_max`.
// - `scripts`: The time of the processes that run transforms.
// - `connections`: The node's DNS lookups, its connections to databases and brokers, or its driver processes.
// - `cpu`: The machine's CPU.
type DeliveryLimit string

// The values of DeliveryLimit.
const (
	DeliveryLimitConcurrency DeliveryLimit = "concurrency"
	DeliveryLimitOpenFiles   DeliveryLimit = "open_files"
	DeliveryLimitMemory      DeliveryLimit = "memory"
	DeliveryLimitUnrecorded  DeliveryLimit = "unrecorded"
	DeliveryLimitScripts     DeliveryLimit = "scripts"
	DeliveryLimitConnections DeliveryLimit = "connections"
	DeliveryLimitCpu         DeliveryLimit = "cpu"
)

// The result of replaying or retrying one delivery.
type DeliveryResult struct {
	// The delivery's ID (`dlv_…`).
	Delivery string `json:"delivery"`
	// The destination's ID. Empty if unknown.
	Destination string `json:"destination"`
	// The result for this delivery.
	Outcome DeliveryResultOutcome `json:"outcome"`
}

// Whether the delivery is sent again and, if not, why.
//
// - `started`: The delivery will be sent again.
// - `underway`: The delivery is already in progress: it is due, or is waiting for a retry.
// - `not_waiting`: The delivery is not waiting for a retry.
// - `discarded`: The delivery was discarded, and cannot be sent again.
// - `destination_removed`: The destination was deleted.
// - `payload_gone`: The event's payload is no longer stored.
// - `unknown`: The delivery was not found in this tenant.
// - `key_needed`: The event is private, and the cluster no longer has its key. Call `Events.Replay` with
// `event_key`.
// - `cancelled`: The transform cancelled the delivery. Set `retransform` to run the current transform.
// - `excluded`: An earlier replay with `refilter` excluded the event. Set `refilter` to run the current
// filters.
type DeliveryResultOutcome string

// The values of DeliveryResultOutcome.
const (
	DeliveryResultOutcomeStarted            DeliveryResultOutcome = "started"
	DeliveryResultOutcomeUnderway           DeliveryResultOutcome = "underway"
	DeliveryResultOutcomeNotWaiting         DeliveryResultOutcome = "not_waiting"
	DeliveryResultOutcomeDiscarded          DeliveryResultOutcome = "discarded"
	DeliveryResultOutcomeDestinationRemoved DeliveryResultOutcome = "destination_removed"
	DeliveryResultOutcomePayloadGone        DeliveryResultOutcome = "payload_gone"
	DeliveryResultOutcomeUnknown            DeliveryResultOutcome = "unknown"
	DeliveryResultOutcomeKeyNeeded          DeliveryResultOutcome = "key_needed"
	DeliveryResultOutcomeCancelled          DeliveryResultOutcome = "cancelled"
	DeliveryResultOutcomeExcluded           DeliveryResultOutcome = "excluded"
)

// The state of a delivery.
//
// - `scheduled`: The delivery is waiting for its first attempt or for a retry.
// - `delivered`: The receiver accepted the event.
// - `dead`: The delivery failed permanently or ran out of retries, and is in the dead-letter queue.
// - `cancelled`: The destination was deleted before the event was delivered, its transform cancelled the
// delivery, or a replay with `refilter` excluded the event.
// - `discarded`: A user discarded the dead letter, or erased the event's payload. The delivery is never
// attempted again.
// - `expired`: The dead letter reached the end of its retention period.
type DeliveryState string

// The values of DeliveryState.
const (
	DeliveryStateScheduled DeliveryState = "scheduled"
	DeliveryStateDelivered DeliveryState = "delivered"
	DeliveryStateDead      DeliveryState = "dead"
	DeliveryStateCancelled DeliveryState = "cancelled"
	DeliveryStateDiscarded DeliveryState = "discarded"
	DeliveryStateExpired   DeliveryState = "expired"
)

// A summary of the requests that one node denied in one minute.
type DeniedRequests struct {
	// The client address of the last request.
	Address string `json:"address"`
	// The ID of the API key that the requests used. Empty for requests without a valid key.
	APIKey string `json:"api_key"`
	// The number of denied requests.
	Count int64 `json:"count"`
	// The method of the last request, such as `pushrail.v1.Events/Get`.
	Method string `json:"method"`
	// The start of the minute.
	Minute *time.Time `json:"minute"`
	// The node's ID.
	Node int64 `json:"node"`
	// Why the last request was denied.
	Why string `json:"why"`
}

// A system that receives a tenant's events. Its credential is never included.
type Destination struct {
	// When the client certificate in the credential expires. For a chain, this is the earliest expiry of its
	// certificates. Unset if the destination has no client certificate.
	ClientCertificateExpires *time.Time `json:"client_certificate_expires"`
	// The maximum number of concurrent requests: 1 to 256.
	Concurrency int64 `json:"concurrency"`
	// The number of deliveries in each state.
	Counts *DestinationCounts `json:"counts"`
	// When the destination was created.
	Created *time.Time `json:"created"`
	// The ID of the key in the key ring that encrypts the credential. Empty if the credential is stored
	// unencrypted.
	CredentialKey *string `json:"credential_key"`
	// The time until which a previous credential remains valid after a rotation. Unset if no previous credential
	// is valid.
	CredentialOverlapUntil *time.Time `json:"credential_overlap_until"`
	// A description for your own use, up to 1,024 bytes.
	Description string `json:"description"`
	// The ID, which is unique within the tenant: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`.
	Destination string `json:"destination"`
	// The destination is disabled automatically once all its attempts have failed for this long. Zero means that
	// it is never disabled for this reason.
	DisableAfter *Duration `json:"disable_after"`
	// Why the destination is disabled. Empty if it is not.
	DisabledWhy *string `json:"disabled_why"`
	// The destination's health.
	Health *Health `json:"health"`
	// When the destination was paused or disabled. Unset if it is active.
	HeldSince *time.Time `json:"held_since"`
	// Whether a dead letter blocks later events with the same ordering key until it is replayed, is discarded or
	// expires.
	HoldBehindDead bool `json:"hold_behind_dead"`
	// The destination type, such as `webhook`. `Kinds.List` returns all types.
	Kind string `json:"kind"`
	// Name-value pairs by which you can filter destinations.
	Labels map[string]string `json:"labels"`
	// The ID of the node that currently owns the shard, or 0 if there is none.
	OwnerNode int64 `json:"owner_node"`
	// Whether the destination is being probed, which means that it is sent only one event at a time, at intervals
	// of up to 30 seconds. Probing starts after 20 consecutive requests have failed transiently over at least 5
	// seconds, and ends when a request succeeds. Only `Destinations.Get` sets this field.
	Probing bool `json:"probing"`
	// The maximum average number of events sent per second, or 0 for no limit.
	RateLimit int64 `json:"rate_limit"`
	// Who deleted the destination. Set only in the history of an event that was routed to it.
	RemovedBy *string `json:"removed_by"`
	// The retry policy, with defaults filled in.
	Retry *RetryPolicy `json:"retry"`
	// The destination's settings, as a JSON object of up to 16 KiB. The fields depend on the destination type.
	Settings json.RawMessage `json:"settings"`
	// The destination's shard: 0 to 1023. The node that owns the shard sends the deliveries.
	Shard int64 `json:"shard"`
	// Whether the destination is active, paused or disabled.
	State DestinationState `json:"state"`
	// The tenant's ID.
	Tenant string `json:"tenant"`
	// JavaScript that changes what is sent for each event: an expression, or a function named `handler`. Up to 32
	// KiB. Empty means no transform.
	Transform *string `json:"transform"`
	// The version, which increases with each change. Versions never repeat, even if the destination is deleted and
	// its ID is reused.
	Version int64 `json:"version"`
}

// The scheduled deliveries of one destination.
type DestinationBacklog struct {
	// The number of scheduled deliveries.
	Deliveries int64 `json:"deliveries"`
	// The destination's ID.
	Destination string `json:"destination"`
	// The destination type.
	Kind string `json:"kind"`
	// Whether the destination is paused or disabled. If so, resuming the cluster would not send anything to it.
	Paused bool `json:"paused"`
	// The tenant's ID.
	Tenant string `json:"tenant"`
}

// The number of a destination's deliveries in each state.
type DestinationCounts struct {
	// Dead letters.
	Dead int64 `json:"dead"`
	// Successful deliveries since the destination was created.
	Delivered int64 `json:"delivered"`
	// Deliveries that have been discarded since the destination was created.
	Discarded int64 `json:"discarded"`
	// Dead letters that have expired since the destination was created.
	Expired int64 `json:"expired"`
	// Deliveries waiting for their first or next attempt.
	Scheduled int64 `json:"scheduled"`
}

// Whether events are being delivered to a destination.
//
// - `active`: Deliveries start as they become due.
// - `paused`: A user paused the destination. Its deliveries wait until it is resumed.
// - `disabled`: The destination was disabled because the receiver responded with HTTP 410, or because every
// attempt failed for as long as `disable_after`. Its deliveries wait until it is resumed.
// - `removed`: The destination was deleted. This state appears only in the history of an event that was routed
// to it.
type DestinationState string

// The values of DestinationState.
const (
	DestinationStateActive   DestinationState = "active"
	DestinationStatePaused   DestinationState = "paused"
	DestinationStateDisabled DestinationState = "disabled"
	DestinationStateRemoved  DestinationState = "removed"
)

// DisableIssuerRequest is the argument of Issuer.Disable.
type DisableIssuerRequest struct {
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// for at least 24 hours. If empty, an ID is generated and a retry counts as a new request.
	RequestID string `json:"request_id,omitempty"`
}

// The response of `Issuer.Disable`.
type DisableIssuerResponse struct {
	// The issuer after the change.
	Issuer *IssuerSettings `json:"issuer"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// DiscardDeadLettersRequest is the argument of DeadLetters.Discard.
type DiscardDeadLettersRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// 1 to 256 delivery IDs (`dlv_…`).
	Deliveries []string `json:"deliveries,omitempty"`
	// An ID that identifies the request in the change log, up to 128 bytes. Generated if empty. The request is
	// safe to retry with or without it.
	RequestID string `json:"request_id,omitempty"`
}

// The response of `DeadLetters.Discard`.
type DiscardDeadLettersResponse struct {
	// One result for each delivery, in the order of the request.
	Results []DiscardResult `json:"results"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// The result of discarding one dead letter.
type DiscardResult struct {
	// The delivery's ID.
	Delivery string `json:"delivery"`
	// The result for this delivery.
	Outcome DiscardResultOutcome `json:"outcome"`
}

// Whether the dead letter was discarded and, if not, why.
//
// - `discarded`: The delivery was discarded, by this request or an earlier one.
// - `not_dead`: The delivery is not a dead letter, so it was not discarded.
// - `unknown`: The delivery was not found in this tenant.
type DiscardResultOutcome string

// The values of DiscardResultOutcome.
const (
	DiscardResultOutcomeDiscarded DiscardResultOutcome = "discarded"
	DiscardResultOutcomeNotDead   DiscardResultOutcome = "not_dead"
	DiscardResultOutcomeUnknown   DiscardResultOutcome = "unknown"
)

// DrainNodeRequest is the argument of Nodes.Drain.
type DrainNodeRequest struct {
	Node int64 `path:"node" json:"-"`
}

// The response of `Nodes.Drain`.
type DrainNodeResponse struct {
	// Whether the handover is complete, so that the node is not the leader and owns no shards.
	Done bool `json:"done"`
	// Whether the node is still the leader.
	Leader bool `json:"leader"`
	// The node's ID.
	Node int64 `json:"node"`
	// The number of shards that the node still owns, out of 1,024.
	ShardsOwned int64 `json:"shards_owned"`
	// What the handover is waiting for. Empty once it is complete.
	WaitsFor string `json:"waits_for"`
}

// One message to one contact.
type Email struct {
	// The contact's address.
	Address string `json:"address"`
	// The number of recorded attempts to send it.
	Attempts int64 `json:"attempts"`
	// When the email was queued.
	Created *time.Time `json:"created"`
	// The ID of the destination that the email is about.
	Destination string `json:"destination"`
	// The email's ID, which is also the part of its `Message-ID` header before the `@`.
	Email string `json:"email"`
	// Why the last attempt failed, with the SMTP server's response. Empty if it succeeded.
	Error string `json:"error"`
	// When the email was sent, failed or was cancelled.
	Finished *time.Time `json:"finished"`
	// When the next attempt is due. Set only while the email is pending.
	NextAttempt *time.Time `json:"next_attempt"`
	// Whether the email has been sent.
	State EmailState `json:"state"`
	// The tenant's ID.
	Tenant string `json:"tenant"`
	// What the email reports.
	Topic EmailTopic `json:"topic"`
}

// Whether an email has been sent.
//
// - `pending`: The email waits for its next attempt.
// - `sent`: The SMTP server accepted the email.
// - `failed`: The SMTP server rejected the email, or did not accept it within 24 hours.
// - `cancelled`: The email was not sent, because a later one contradicts it, its contact was removed, or its
// destination was paused or deleted.
type EmailState string

// The values of EmailState.
const (
	EmailStatePending   EmailState = "pending"
	EmailStateSent      EmailState = "sent"
	EmailStateFailed    EmailState = "failed"
	EmailStateCancelled EmailState = "cancelled"
)

// What an email reports.
//
// - `failing`: A destination is failing.
// - `disable_warning`: A destination is about to be disabled.
// - `recovered`: A destination has recovered.
// - `dead_letters_expiring`: A destination's dead letters are about to expire.
// - `disabled`: The destination has been disabled.
type EmailTopic string

// The values of EmailTopic.
const (
	EmailTopicFailing             EmailTopic = "failing"
	EmailTopicDisableWarning      EmailTopic = "disable_warning"
	EmailTopicRecovered           EmailTopic = "recovered"
	EmailTopicDeadLettersExpiring EmailTopic = "dead_letters_expiring"
	EmailTopicDisabled            EmailTopic = "disabled"
)

// A stored event.
type Event struct {
	// When the event was accepted.
	Accepted *time.Time `json:"accepted"`
	// The name-value pairs that the event was published with.
	Attributes map[string]string `json:"attributes"`
	// The payload's media type.
	ContentType string `json:"content_type"`
	// The earliest time at which the event is sent.
	DeliverAt *time.Time `json:"deliver_at"`
	// The ID of the node that received the event.
	DoorNode int64 `json:"door_node"`
	// The event's ID (`evt_…`). IDs sort in the order in which the events were accepted.
	Event string `json:"event"`
	// The event type, such as `order.paid`.
	EventType string `json:"event_type"`
	// The time after which no attempt starts, except in a replay.
	ExpiresAt *time.Time `json:"expires_at"`
	// The idempotency key that the event was published with, if any.
	IdempotencyKey *string `json:"idempotency_key"`
	// The ordering key, if any. Each destination receives events with the same key in the order in which they were
	// accepted.
	OrderingKey *string `json:"ordering_key"`
	// The payload, up to 1 MiB. It is exactly as it was published, unless `sealed` is true, in which case it is
	// encrypted. Empty if the request did not ask for the payload. An empty payload is omitted in JSON.
	Payload Bytes `json:"payload,omitempty"`
	// When the payload was erased, or deleted at the end of its retention period. Unset while it is stored.
	PayloadDropped *time.Time `json:"payload_dropped"`
	// Whether the payload is encrypted for the tenant's `recipients`. Decrypt it with `age --decrypt`.
	Sealed bool `json:"sealed"`
	// The tenant's ID.
	Tenant string `json:"tenant"`
	// When the event happened. If unset, use `accepted`.
	Time *time.Time `json:"time"`
}

// The combined result of an event's deliveries. An event with several deliveries can be both waiting and
// failed.
//
// - `delivered`: At least one delivery succeeded, and none is waiting or has failed.
// - `waiting`: At least one delivery is waiting for its first attempt or for a retry.
// - `failed`: At least one delivery is a dead letter, has expired or was discarded.
// - `unrouted`: No route matched the event.
// - `cancelled`: At least one delivery was cancelled by a transform, excluded by a replay's filters, or had
// its destination deleted.
type EventOutcome string

// The values of EventOutcome.
const (
	EventOutcomeDelivered EventOutcome = "delivered"
	EventOutcomeWaiting   EventOutcome = "waiting"
	EventOutcomeFailed    EventOutcome = "failed"
	EventOutcomeUnrouted  EventOutcome = "unrouted"
	EventOutcomeCancelled EventOutcome = "cancelled"
)

// An event type that tenants can subscribe to.
type EventType struct {
	// When the type was registered.
	Created *time.Time `json:"created"`
	// Whether tenants should stop subscribing to this type. Its events are still delivered.
	Deprecated bool `json:"deprecated"`
	// A plain-text description of when events of this type are sent.
	Description string `json:"description"`
	// The type's name, such as `order.paid`.
	EventType string `json:"event_type"`
	// An example of the payload, as JSON. Unset if the type has none, or if the request set `brief`.
	Example json.RawMessage `json:"example"`
	// Whether the type has an example, which `Destinations.Test` can send.
	HasExample bool `json:"has_example"`
	// Whether the type has a schema.
	HasSchema bool `json:"has_schema"`
	// Whether the type is in the catalogue. If false, the type is listed only because it occurs in the tenant's
	// recent events, and only its name is set.
	Registered bool `json:"registered"`
	// The JSON Schema of the payload. Unset if the type has none, or if the request set `brief`.
	Schema json.RawMessage `json:"schema"`
	// The version, which increases with each change. 0 if the type is not registered.
	Version int64 `json:"version"`
}

// A request that contained several events. Destination types such as `clickhouse` send events in batches.
type Exchange struct {
	// The total size of the events' payloads in bytes.
	Bytes int64 `json:"bytes"`
	// The number of events in the request.
	Events int64 `json:"events"`
	// The attempt ID (`att_…`) of the batch's first event. It is the same for all attempts that shared the
	// request.
	FirstAttempt string `json:"first_attempt"`
}

// ExplainEventRequest is the argument of Events.Explain.
type ExplainEventRequest struct {
	Tenant string `path:"tenant" json:"-"`
	Event  string `path:"event" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `Events.Explain`.
type ExplainEventResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The result of each of the tenant's routes when the event was accepted, sorted by route ID.
	Decisions []RoutingDecision `json:"decisions"`
	// The deliveries, in the order in which their destinations were selected.
	Deliveries []ExplainedDelivery `json:"deliveries"`
	// The event, without its payload.
	Event *Event `json:"event"`
	// The current time on the cluster's clock. Compare `due` times with this.
	Now *time.Time `json:"now"`
	// The size of the payload in bytes.
	PayloadBytes int64 `json:"payload_bytes"`
}

// ExplainEventWithoutTenantRequest is the argument of Events.ExplainWithoutTenant.
type ExplainEventWithoutTenantRequest struct {
	Event string `path:"event" json:"-"`
	// The tenant's ID. If empty, the event is looked up among all tenants that the API key may read.
	Tenant string `query:"tenant" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// A delivery with its attempts and its next step.
type ExplainedDelivery struct {
	// The attempts of all runs, oldest first. The list is limited to the latest 256 attempts, and to fewer if the
	// response would otherwise contain more than 1,000 attempts for the event. If there are many attempts, the
	// excerpt of each receiver's response is shortened to as little as 1 KiB. `Attempts.List` returns the full
	// records.
	Attempts []Attempt `json:"attempts"`
	// The current state of the delivery.
	Delivery *Delivery `json:"delivery"`
	// The destination, without its credential.
	Destination *Destination `json:"destination"`
	// What happens next.
	Next *NextStep `json:"next"`
	// The node that delivers to the destination.
	Owner *Owner `json:"owner"`
}

type ExplicitWaitsInput []Duration

// Exponential backoff. The first delay is `first`, and each later one is `factor` times as long, up to `cap`.
type ExponentialWaitsInput struct {
	// The longest delay, up to 7 days. Defaults to 6 hours. A plain 0 leaves the field unset, unlike ZeroDuration.
	Cap Duration `json:"cap,omitempty"`
	// The factor by which each delay grows: 1 to 100. Defaults to 4 if 0.
	Factor int64 `json:"factor,omitempty"`
	// The delay before the first retry. Must be greater than zero and at most 7 days. Defaults to 5 seconds. A
	// plain 0 leaves the field unset, unlike ZeroDuration.
	First Duration `json:"first,omitempty"`
	// The number of retries, up to 50. Defaults to 10.
	Retries *int64 `json:"retries,omitempty"`
}

// ExpungeEventRequest is the argument of Events.Expunge.
type ExpungeEventRequest struct {
	Tenant string `path:"tenant" json:"-"`
	Event  string `path:"event" json:"-"`
}

// The response of `Events.Expunge`.
type ExpungeEventResponse struct {
	// The number of scheduled deliveries and dead letters that were discarded.
	Discarded int64 `json:"discarded"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// ExpungeTenantRequest is the argument of Tenants.Expunge.
type ExpungeTenantRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// until another erasure of the tenant starts. If empty, an ID is generated and a retry counts as a new
	// request.
	RequestID string `json:"request_id,omitempty"`
}

// The response of `Tenants.Expunge`.
type ExpungeTenantResponse struct {
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// A failure, as classified by the response rules of the destination type.
type Failure struct {
	// The cause of the failure.
	Cause Cause `json:"cause"`
	// Whether the failure is transient or permanent.
	Class FailureClass `json:"class"`
	// Whether the rule also disabled the destination, as it does for HTTP 410.
	DisablesDestination bool `json:"disables_destination"`
	// The explanation from the rule that matched.
	Why string `json:"why"`
}

// Whether a retry can succeed.
//
// - `transient`: A retry can succeed, so the delivery is retried.
// - `permanent`: A retry cannot succeed, so the delivery immediately becomes a dead letter.
type FailureClass string

// The values of FailureClass.
const (
	FailureClassTransient FailureClass = "transient"
	FailureClassPermanent FailureClass = "permanent"
)

// The value of one field before and after a change. A secret field is listed if it changed, but its values are
// omitted.
type FieldChange struct {
	// The new value. Unset if the field was removed or is secret.
	After *string `json:"after"`
	// The previous value. Unset if the field had none or is secret.
	Before *string `json:"before"`
	// The field's name, as it appears in the API's definition of the changed object.
	Field string `json:"field"`
	// Whether the field is secret.
	Secret bool `json:"secret"`
}

// The type of a field's value. Numbers, booleans, sizes and durations are also accepted as strings, such as
// `"500"`, `"true"`, `"4MiB"` and `"2s"`.
//
// - `text`: A string.
// - `secret`: A secret string, which is never shown.
// - `url`: An HTTP or HTTPS URL.
// - `server`: A server's URL, such as `postgres://host:5432/database`.
// - `number`: An integer.
// - `choice`: One of the strings in `choices`.
// - `flag`: `true` or `false`.
// - `duration`: A duration, such as `2s`.
// - `size`: A size, such as `4MiB`.
// - `map`: An object with arbitrary names and values.
// - `group`: An object whose members are described in `fields`.
type FieldType string

// The values of FieldType.
const (
	FieldTypeText     FieldType = "text"
	FieldTypeSecret   FieldType = "secret"
	FieldTypeURL      FieldType = "url"
	FieldTypeServer   FieldType = "server"
	FieldTypeNumber   FieldType = "number"
	FieldTypeChoice   FieldType = "choice"
	FieldTypeFlag     FieldType = "flag"
	FieldTypeDuration FieldType = "duration"
	FieldTypeSize     FieldType = "size"
	FieldTypeMap      FieldType = "map"
	FieldTypeGroup    FieldType = "group"
)

// FinishBackupRequest is the argument of Maintenance.FinishBackup.
type FinishBackupRequest struct {
	Backup string `path:"backup" json:"-"`
	// Whether you have stored and verified the backup. If true, the metric `pushrail_backup_timestamp_seconds` is
	// updated.
	Stored bool `json:"stored,omitempty"`
}

// The response of `Maintenance.FinishBackup`.
type FinishBackupResponse struct {
}

// GetAPIKeyRequest is the argument of APIKeys.Get.
type GetAPIKeyRequest struct {
	APIKey string `path:"api_key" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `ApiKeys.Get`.
type GetAPIKeyResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The current state of the API key.
	APIKey *APIKey `json:"api_key"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
}

// GetContactsRequest is the argument of Emails.GetContacts.
type GetContactsRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `Emails.GetContacts`.
type GetContactsResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The tenant's contacts.
	Contacts *Contacts `json:"contacts"`
}

// GetDeadLetterJobRequest is the argument of DeadLetters.GetJob.
type GetDeadLetterJobRequest struct {
	Tenant string `path:"tenant" json:"-"`
	Job    string `path:"job" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `DeadLetters.GetJob`.
type GetDeadLetterJobResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The current state of the job.
	Job *DeadLetterJob `json:"job"`
}

// GetDeadLetterRequest is the argument of DeadLetters.Get.
type GetDeadLetterRequest struct {
	Tenant   string `path:"tenant" json:"-"`
	Delivery string `path:"delivery" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `DeadLetters.Get`.
type GetDeadLetterResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The dead letter.
	DeadLetter *DeadLetter `json:"dead_letter"`
	// The event, without its payload.
	Event *Event `json:"event"`
	// When the dead letter expires.
	KeptUntil *time.Time `json:"kept_until"`
	// The size of the payload in bytes.
	PayloadBytes int64 `json:"payload_bytes"`
	// The delivery's history, with the attempts of all runs and the node that delivers to the destination.
	Story *ExplainedDelivery `json:"story"`
}

// GetDestinationRequest is the argument of Destinations.Get.
type GetDestinationRequest struct {
	Tenant      string `path:"tenant" json:"-"`
	Destination string `path:"destination" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `Destinations.Get`.
type GetDestinationResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The current state of the destination.
	Destination *Destination `json:"destination"`
	// The destination's response rules, in the order in which they are evaluated. These are the rules of its type,
	// adjusted for the setting `retry_statuses`.
	Rules []KindRule `json:"rules"`
}

// GetEventRequest is the argument of Events.Get.
type GetEventRequest struct {
	Tenant string `path:"tenant" json:"-"`
	Event  string `path:"event" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `Events.Get`.
type GetEventResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The event, with its payload.
	Event *Event `json:"event"`
}

// GetEventTypeRequest is the argument of EventTypes.Get.
type GetEventTypeRequest struct {
	EventType string `path:"event_type" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `EventTypes.Get`.
type GetEventTypeResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The current state of the event type.
	EventType *EventType `json:"event_type"`
}

// GetEventWithoutTenantRequest is the argument of Events.GetWithoutTenant.
type GetEventWithoutTenantRequest struct {
	Event string `path:"event" json:"-"`
	// The tenant's ID. If empty, the event is looked up among all tenants that the API key may read.
	Tenant string `query:"tenant" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// GetExpungeRequest is the argument of Tenants.GetExpunge.
type GetExpungeRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `Tenants.GetExpunge`.
type GetExpungeResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The number of events whose payloads have been erased.
	Events int64 `json:"events"`
	// Whether the erasure is still running.
	Running bool `json:"running"`
	// When the erasure started. Unset if there has been none.
	Started *time.Time `json:"started"`
}

// GetIssuerRequest is the argument of Issuer.Get.
type GetIssuerRequest struct {
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `Issuer.Get`.
type GetIssuerResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The issuer.
	Issuer *IssuerSettings `json:"issuer"`
}

// GetKindRequest is the argument of Kinds.Get.
type GetKindRequest struct {
	Kind string `path:"kind" json:"-"`
}

// The response of `Kinds.Get`.
type GetKindResponse struct {
	// The destination type.
	Kind *Kind `json:"kind"`
}

// GetPortalSettingsRequest is the argument of Portal.GetSettings.
type GetPortalSettingsRequest struct {
	// If true, the response includes the logo's image.
	IncludeImage bool `query:"include_image" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `Portal.GetSettings`.
type GetPortalSettingsResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The logo's image. Empty if there is no logo, or if the request did not set `include_image`.
	Image Bytes `json:"image"`
	// The current settings.
	Settings *PortalSettings `json:"settings"`
}

// GetRouteRequest is the argument of Routes.Get.
type GetRouteRequest struct {
	Tenant string `path:"tenant" json:"-"`
	Route  string `path:"route" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `Routes.Get`.
type GetRouteResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The current state of the route.
	Route *Route `json:"route"`
}

// GetStatsRequest is the argument of Stats.Get.
type GetStatsRequest struct {
	// Filters by tenant ID. If nil, all tenants are included.
	Tenant *string `query:"tenant" json:"-"`
	// Filters by destination ID. Requires `tenant`.
	Destination string `query:"destination" json:"-"`
	// Filters by destination type.
	Kind string `query:"kind" json:"-"`
	// The start of the time range, which is rounded down to the minute. Defaults to one hour before `until`.
	Since time.Time `query:"since" json:"-"`
	// The end of the time range. Defaults to now.
	Until time.Time `query:"until" json:"-"`
	// How to group the rows.
	By StatsGroup `query:"by" json:"-"`
	// The interval that each row covers, in whole minutes. By default, a row covers the whole time range.
	Every Duration `query:"every" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `Stats.Get`.
type GetStatsResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// Up to 10,000 rows, sorted by group and then by time. Rows without attempts are omitted.
	Rows []StatsRow `json:"rows"`
	// The totals for the whole time range.
	Total *StatsRow `json:"total"`
	// The end of the time range.
	Until *time.Time `json:"until"`
}

// GetSubjectRequest is the argument of Issuer.GetSubject.
type GetSubjectRequest struct {
	Tenant string `path:"tenant" json:"-"`
}

// The response of `Issuer.GetSubject`.
type GetSubjectResponse struct {
	// The `iss` claim of the tenant's tokens.
	Issuer string `json:"issuer"`
	// The `sub` claim of the tenant's tokens. It is random and never changes. A new tenant with the same ID gets
	// another subject.
	Subject string `json:"subject"`
}

// GetTenantRequest is the argument of Tenants.Get.
type GetTenantRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `Tenants.Get`.
type GetTenantResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The current state of the tenant.
	Tenant *Tenant `json:"tenant"`
}

// GetVerificationRequest is the argument of Maintenance.GetVerification.
type GetVerificationRequest struct {
}

// The response of `Maintenance.GetVerification`.
type GetVerificationResponse struct {
	// The digest of each node that was a member at that index, sorted by node ID.
	Digests []MemberDigest `json:"digests"`
	// The log index at which the states are compared, or 0 if there has been no comparison.
	Index int64 `json:"index"`
	// The result so far.
	Outcome VerificationOutcome `json:"outcome"`
}

// A destination's health, and the numbers that it is based on.
type Health struct {
	// When the first failure since the last success was recorded. Unset if there has been no such failure.
	FailingSince *time.Time `json:"failing_since"`
	// The number of failed attempts since the last success.
	Failures int64 `json:"failures"`
	// The cause of the last failed attempt. Unset if `failures` is 0.
	LastCause Cause `json:"last_cause"`
	// When a delivery last succeeded. Unset if none has succeeded since the cluster began to track this.
	LastDelivered *time.Time `json:"last_delivered"`
	// The status code of the last failed attempt. 0 if it had none, or if `failures` is 0.
	LastStatus int64 `json:"last_status"`
	// An ordering key whose events have waited for an earlier event for 5 minutes. Empty if there is none.
	OrderingKey string `json:"ordering_key"`
	// How long the oldest due delivery has been waiting. Unset if none is due, or if the destination is paused or
	// disabled.
	Overdue *Duration `json:"overdue"`
	// The main reason why the destination is not healthy.
	Reason HealthReason `json:"reason"`
	// The number of successful deliveries in the last 15 minutes.
	RecentDelivered int64 `json:"recent_delivered"`
	// The number of failed attempts in the last 15 minutes.
	RecentFailed int64 `json:"recent_failed"`
	// The overall status.
	Status HealthStatus `json:"status"`
	// Why the destination is not healthy. Empty if it is healthy.
	Why string `json:"why"`
}

// Why a destination is not healthy.
//
// - `disabled`: The destination is disabled.
// - `failures`: The latest attempts all failed.
// - `auth_or_missing`: The credential was rejected, or the target was not found.
// - `rate`: Too many attempts failed in the last 15 minutes.
// - `expired`: The latest deliveries expired.
// - `blocked`: Events are waiting behind a dead letter with the same ordering key.
// - `ordering`: An event has waited for 5 minutes behind an earlier event with the same ordering key.
// - `overdue`: An attempt is 5 minutes overdue.
// - `retrying`: A delivery is still being retried after 5 minutes.
// - `paused`: The destination is paused, and a delivery has waited for an hour.
type HealthReason string

// The values of HealthReason.
const (
	HealthReasonDisabled      HealthReason = "disabled"
	HealthReasonFailures      HealthReason = "failures"
	HealthReasonAuthOrMissing HealthReason = "auth_or_missing"
	HealthReasonRate          HealthReason = "rate"
	HealthReasonExpired       HealthReason = "expired"
	HealthReasonBlocked       HealthReason = "blocked"
	HealthReasonOrdering      HealthReason = "ordering"
	HealthReasonOverdue       HealthReason = "overdue"
	HealthReasonRetrying      HealthReason = "retrying"
	HealthReasonPaused        HealthReason = "paused"
)

// A summary of a destination's health.
//
// - `healthy`: Deliveries are succeeding.
// - `degraded`: Some deliveries are failing or late. At least one of these conditions is true: - There were 3
// consecutive failures. - The last attempt failed, and no delivery has succeeded in the last 15 minutes. - The
// latest deliveries expired. - There were at least 20 attempts in the last 15 minutes, and more than 5% of
// them failed. - A delivery has waited for 5 minutes, or for an hour if the destination is paused. - Events
// are waiting behind a dead letter with the same ordering key.
// - `failing`: Most or all deliveries are failing. At least one of these conditions is true: - There were 10
// consecutive failures. - There were at least 20 attempts in the last 15 minutes, and more than half of them
// failed. - The receiver rejected the credential. - The target, such as a URL, table or queue, was not found.
// - The destination is disabled.
type HealthStatus string

// The values of HealthStatus.
const (
	HealthStatusHealthy  HealthStatus = "healthy"
	HealthStatusDegraded HealthStatus = "degraded"
	HealthStatusFailing  HealthStatus = "failing"
)

// ImportEventTypesRequest is the argument of EventTypes.Import.
type ImportEventTypesRequest struct {
	// If true, the response shows what would change, and nothing is saved.
	DryRun bool `query:"dry_run" json:"-"`
	// If true, a webhook is named after the constant that its schema has in a field such as `type`, instead of
	// after its key. A webhook keeps its key if it has no such constant, or shares it with another webhook.
	NamesFromSchema bool `query:"names_from_schema" json:"-"`
	// A JSON or YAML document of up to 32 MiB. It is either an OpenAPI document with `webhooks` or `x-webhooks`,
	// or a list of event types in the form that `List` returns.
	Document []byte `body:"raw" json:"-"`
}

// The response of `EventTypes.Import`.
type ImportEventTypesResponse struct {
	// One result for each event type in the document, sorted by name.
	Results []ImportedEventType `json:"results"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// What an import does with one event type.
//
// - `created`: The type was not in the catalogue, so the import registers it.
// - `updated`: The type was in the catalogue with a different definition, so the import replaces it.
// - `unchanged`: The type was already in the catalogue with the same content.
// - `skipped`: The document's entry is invalid, and is not imported.
type ImportOutcome string

// The values of ImportOutcome.
const (
	ImportOutcomeCreated   ImportOutcome = "created"
	ImportOutcomeUpdated   ImportOutcome = "updated"
	ImportOutcomeUnchanged ImportOutcome = "unchanged"
	ImportOutcomeSkipped   ImportOutcome = "skipped"
)

// The result of importing one event type.
type ImportedEventType struct {
	// The type's name, as the document gives it.
	EventType string `json:"event_type"`
	// What the import does with the type.
	Outcome ImportOutcome `json:"outcome"`
	// A warning about the type's name, for example that its schema gives it another one. Empty if there is none.
	Warning *string `json:"warning"`
	// Why the type is skipped. Empty for other outcomes.
	Why *string `json:"why"`
}

// InitClusterRequest is the argument of Cluster.Init.
type InitClusterRequest struct {
	// The initial members: 1 to 7. Use three or five in production.
	Members []MemberAddressesInput `json:"members,omitempty"`
}

// The response of `Cluster.Init`.
type InitClusterResponse struct {
	// The cluster's ID, as 32 hexadecimal digits.
	Cluster string `json:"cluster"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// A description of a signing key. The API never returns the private key.
type IssuerKey struct {
	// The ID of the key in the key ring that encrypts this key.
	EncryptedWith string `json:"encrypted_with"`
	// The key's ID, which is the `kid` of its tokens.
	KeyID string `json:"key_id"`
	// When the key is withdrawn and deleted. Unset for the newest key.
	PublishedUntil *time.Time `json:"published_until"`
	// When the key started to sign, or will start.
	SignsFrom *time.Time `json:"signs_from"`
	// Whether the key signs.
	State IssuerKeyState `json:"state"`
}

// The state of a published signing key.
//
// - `pending`: The key does not sign yet.
// - `active`: The key signs all new tokens.
// - `retired`: The key no longer signs, but its tokens may still be valid.
type IssuerKeyState string

// The values of IssuerKeyState.
const (
	IssuerKeyStatePending IssuerKeyState = "pending"
	IssuerKeyStateActive  IssuerKeyState = "active"
	IssuerKeyStateRetired IssuerKeyState = "retired"
)

// The issuer's URL and keys.
type IssuerSettings struct {
	// The published keys, oldest first.
	Keys []IssuerKey `json:"keys"`
	// The public URL, exactly as in the `iss` claim of tokens. Empty if the issuer is off.
	URL *string `json:"url"`
}

// The results of the deliveries that a job sent. The first five counts add up to the job's `taken` field. They
// can still change after the job has ended, until `retrying` and `pending` are both 0.
type JobOutcome struct {
	// Deliveries that were excluded by a filter or a transform, were discarded, or belonged to a destination that
	// was deleted. This also counts deliveries that a later job took over before they were attempted.
	Cancelled int64 `json:"cancelled"`
	// Deliveries that arrived.
	Delivered int64 `json:"delivered"`
	// Deliveries that failed again and became dead letters, or that a later job took over after they failed again.
	Failed int64 `json:"failed"`
	// Deliveries that the job has scheduled and that have not been attempted since.
	Pending int64 `json:"pending"`
	// Deliveries that failed again and are waiting for a retry.
	Retrying int64 `json:"retrying"`
	// Further deliveries that were waiting when a recovery or retry job started. They are sent without the job,
	// which does not know their results. This is 0 unless more than 1,024 deliveries were already due. It is not
	// part of `taken`.
	Untracked int64 `json:"untracked"`
}

// A destination type.
type Kind struct {
	// The maximum number of events in one request.
	BatchEventsMax int64 `json:"batch_events_max"`
	// The fields of the credential.
	Credential []KindField `json:"credential"`
	// A one-sentence description.
	Description string `json:"description"`
	// The type's family, such as `webhooks` or `queues`.
	Family string `json:"family"`
	// The type's name, such as `webhook`.
	Kind string `json:"kind"`
	// How a receiver can recognize duplicate events.
	Repeats string `json:"repeats"`
	// The response rules, in the order in which they are evaluated.
	Rules []KindRule `json:"rules"`
	// The fields of the settings.
	Settings []KindField `json:"settings"`
}

// A field of a destination type's settings or credential.
type KindField struct {
	// For a choice, the allowed values.
	Choices []string `json:"choices"`
	// The default of an optional field. Empty if there is none.
	DefaultValue *string `json:"default_value"`
	// What the field does.
	Description string `json:"description"`
	// An example of a valid value.
	Example string `json:"example"`
	// For a group, its fields.
	Fields []KindField `json:"fields"`
	// A description of the accepted values.
	Form string `json:"form"`
	// For a duration, the maximum.
	Longest *Duration `json:"longest"`
	// For a number or a size in bytes, the maximum.
	Max *int64 `json:"max"`
	// For a number, the minimum.
	Min *int64 `json:"min"`
	// The field's name in the JSON object.
	Name string `json:"name"`
	// Whether the field is required. A stored cloud key is required only while the cluster's issuer is off.
	Presence Presence `json:"presence"`
	// The type of the value. Together with the limits, it lets a program render an input form.
	Type FieldType `json:"type"`
	// Whether the field is for keyless access while the cluster's issuer is off. A form should not offer such a
	// field.
	Unavailable bool `json:"unavailable"`
}

// A rule that classifies responses. The first matching rule applies.
type KindRule struct {
	// The cause of the failure. Unspecified for a success.
	Cause Cause `json:"cause"`
	// How the rule classifies the response.
	Class RuleClass `json:"class"`
	// Whether the rule also disables the destination.
	DisablesDestination bool `json:"disables_destination"`
	// Whether the retry policy's minimum delay (`floor`) applies, unless the receiver requests a specific delay.
	Floors bool `json:"floors"`
	// What the rule matches: a status, a range of statuses, a provider's error code, or an I/O error.
	On string `json:"on"`
	// An explanation of the rule.
	Why string `json:"why"`
}

// ListAPIKeysRequest is the argument of APIKeys.List.
type ListAPIKeysRequest struct {
	// If set, returns only keys that are limited to this tenant.
	Tenant *string `query:"tenant" json:"-"`
	// The maximum number of keys to return, up to 1,000. Defaults to 50.
	PageSize int64 `query:"page_size" json:"-"`
	// The `next_page_token` of the previous response. Omit it for the first page.
	PageToken string `query:"page_token" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `ApiKeys.List`.
type ListAPIKeysResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The keys, sorted by ID.
	APIKeys []APIKey `json:"api_keys"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// Pass this as `page_token` to get the next page. Empty on the last page.
	NextPageToken string `json:"next_page_token"`
}

// ListAttemptsRequest is the argument of Attempts.List.
type ListAttemptsRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// Filters by event ID (`evt_…`). If the event is past its retention period, all of the tenant's attempts are
	// scanned, so narrow the time range if you can.
	Event string `query:"event" json:"-"`
	// Filters by destination ID. If no destination has this ID now, the filter selects the last deleted
	// destination that had it.
	Destination string `query:"destination" json:"-"`
	// Returns only attempts that started at or after this time. If `by_record` is true, the filter uses the time
	// when the attempt was recorded instead.
	Since time.Time `query:"since" json:"-"`
	// Returns only attempts that started before this time. If `by_record` is true, the filter uses the time when
	// the attempt was recorded instead.
	Until time.Time `query:"until" json:"-"`
	// The sort order. Defaults to newest first.
	Order Order `query:"order" json:"-"`
	// Filters by outcome.
	Outcome AttemptOutcome `query:"outcome" json:"-"`
	// Filters by the cause of the failure.
	Cause Cause `query:"cause" json:"-"`
	// Filters by the status code of the response. 0 matches any status.
	Status int64 `query:"status" json:"-"`
	// Filters by event type. Accepts a pattern such as `order.*`, or several separated by commas.
	EventType string `query:"event_type" json:"-"`
	// The maximum number of attempts to return, up to 1,000. Defaults to 50.
	PageSize int64 `query:"page_size" json:"-"`
	// The `next_page_token` of the previous response. Omit it for the first page.
	PageToken string `query:"page_token" json:"-"`
	// If true, returns attempts in the order in which they were recorded, oldest first. In this order, you get
	// each attempt exactly once, even if you request the pages from different nodes. A list that is sorted by
	// start time can miss a slow attempt: attempts are recorded when they end, so it can be added to a page that
	// you have already read.
	ByRecord bool `query:"by_record" json:"-"`
	// How long to wait for a new attempt if there is none to return, up to 30 seconds. By default, the call
	// returns immediately. Requires `by_record` and data format 2, and cannot be combined with `until`. If `wait`
	// is set, every response has a `next_page_token`. You can pass it to any node to continue without gaps or
	// duplicates. If you set neither `since` nor `page_token`, the list contains only attempts that are recorded
	// from now on. The call fails with UNAVAILABLE if the node falls behind the cluster while it waits.
	Wait Duration `query:"wait" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
	// If true, each attempt that sent the result of a transform includes `sent_payload` and `sent_request`, unless
	// the event's payload has been deleted. Those of private events stay encrypted.
	Payloads bool `query:"payloads" json:"-"`
}

// The response of `Attempts.List`.
type ListAttemptsResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The attempts, sorted by start time, or in recording order with `by_record`.
	Attempts []Attempt `json:"attempts"`
	// Pass this as `page_token` to get the next page. Empty on the last page.
	NextPageToken string `json:"next_page_token"`
	// How far the search has reached, as the start time of an attempt. Unset if the search is complete.
	SearchedTo *time.Time `json:"searched_to"`
	// Always true. Nodes of versions before 0.3.0 leave it false, and ignore `payloads`.
	SupportsPayloads bool `json:"supports_payloads"`
}

// ListChangesRequest is the argument of Changes.List.
type ListChangesRequest struct {
	// Filters by tenant ID. If your API key is valid for all tenants, the list includes the changes of deleted
	// tenants that had this ID. If this field is empty, the list covers all tenants. For operators, it then also
	// includes changes to the cluster and its API keys.
	Tenant *string `query:"tenant" json:"-"`
	// Filters by destination ID.
	Destination string `query:"destination" json:"-"`
	// Filters by route ID. Cannot be combined with `destination`.
	Route string `query:"route" json:"-"`
	// Filters by the name of the actor who made the change. The name must match exactly.
	Actor string `query:"actor" json:"-"`
	// Returns only changes that were made at or after this time.
	Since time.Time `query:"since" json:"-"`
	// Returns only changes that were made before this time.
	Until time.Time `query:"until" json:"-"`
	// The sort order. Defaults to newest first.
	Order Order `query:"order" json:"-"`
	// The maximum number of changes to return, up to 1,000. Defaults to 50.
	PageSize int64 `query:"page_size" json:"-"`
	// The `next_page_token` of the previous response. Omit it for the first page.
	PageToken string `query:"page_token" json:"-"`
	// If true, each change includes its `record`, with which you can verify its hash.
	Records bool `query:"records" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `Changes.List`.
type ListChangesResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The changes, sorted by time.
	Changes []Change `json:"changes"`
	// Pass this as `page_token` to get the next page. Empty on the last page.
	NextPageToken string `json:"next_page_token"`
}

// ListDeadLetterCausesRequest is the argument of DeadLetters.ListCauses.
type ListDeadLetterCausesRequest struct {
	Tenant      string `path:"tenant" json:"-"`
	Destination string `path:"destination" json:"-"`
	// The maximum number of causes to return, up to 1,000. Defaults to 50.
	PageSize int64 `query:"page_size" json:"-"`
	// The `next_page_token` of the previous response. Omit it for the first page.
	PageToken string `query:"page_token" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `DeadLetters.ListCauses`.
type ListDeadLetterCausesResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The counts, grouped by destination.
	Causes []DeadLetterCause `json:"causes"`
	// Whether dead letters from before an upgrade are still being counted. If true, the counts are too low.
	Counting bool `json:"counting"`
	// Pass this as `page_token` to get the next page. Empty on the last page.
	NextPageToken string `json:"next_page_token"`
}

// ListDeadLetterJobsRequest is the argument of DeadLetters.ListJobs.
type ListDeadLetterJobsRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `DeadLetters.ListJobs`.
type ListDeadLetterJobsResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The jobs, newest first.
	Jobs []DeadLetterJob `json:"jobs"`
}

// ListDeadLettersRequest is the argument of DeadLetters.List.
type ListDeadLettersRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// Filters by destination ID. If empty, all destinations are listed, one after another.
	Destination string `query:"destination" json:"-"`
	// Filters by the cause of the last attempt's failure.
	Cause Cause `query:"cause" json:"-"`
	// Filters by the status code of the last attempt's response. 0 matches any status.
	Status int64 `query:"status" json:"-"`
	// Filters by event type. Accepts a pattern such as `order.*`, or several separated by commas.
	EventType string `query:"event_type" json:"-"`
	// Returns only deliveries that became dead letters at or after this time.
	Since time.Time `query:"since" json:"-"`
	// Returns only deliveries that became dead letters before this time.
	Until time.Time `query:"until" json:"-"`
	// The sort order within each destination. Defaults to newest first.
	Order Order `query:"order" json:"-"`
	// The maximum number of dead letters to return, up to 1,000. Defaults to 50.
	PageSize int64 `query:"page_size" json:"-"`
	// The `next_page_token` of the previous response. Omit it for the first page.
	PageToken string `query:"page_token" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `DeadLetters.List`.
type ListDeadLettersResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The dead letters, grouped by destination and sorted by `died`.
	DeadLetters []DeadLetter `json:"dead_letters"`
	// Pass this as `page_token` to get the next page. Empty on the last page.
	NextPageToken string `json:"next_page_token"`
}

// ListDeliveriesRequest is the argument of Deliveries.List.
type ListDeliveriesRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// Filters by destination ID. If no destination has this ID now, the filter selects the last deleted
	// destination that had it.
	Destination string `query:"destination" json:"-"`
	// Filters by state.
	State DeliveryState `query:"state" json:"-"`
	// Filters by event type. Accepts a pattern such as `order.*`, or several separated by commas.
	EventType string `query:"event_type" json:"-"`
	// Returns only deliveries of events that were accepted at or after this time.
	Since time.Time `query:"since" json:"-"`
	// Returns only deliveries of events that were accepted before this time.
	Until time.Time `query:"until" json:"-"`
	// The sort order. Defaults to newest first.
	Order Order `query:"order" json:"-"`
	// The maximum number of deliveries to return, up to 1,000. Defaults to 50.
	PageSize int64 `query:"page_size" json:"-"`
	// The `next_page_token` of the previous response. Omit it for the first page.
	PageToken string `query:"page_token" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `Deliveries.List`.
type ListDeliveriesResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The deliveries, sorted by when their events were accepted.
	Deliveries []Delivery `json:"deliveries"`
	// Pass this as `page_token` to get the next page. Empty on the last page.
	NextPageToken string `json:"next_page_token"`
}

// ListDeniedRequest is the argument of APIKeys.ListDenied.
type ListDeniedRequest struct {
	// The maximum number of rows to return, up to 1,000. Defaults to 50.
	PageSize int64 `query:"page_size" json:"-"`
	// The `next_page_token` of the previous response. Omit it for the first page.
	PageToken string `query:"page_token" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `ApiKeys.ListDenied`.
type ListDeniedResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The summaries of denied requests, newest first.
	Denied []DeniedRequests `json:"denied"`
	// Pass this as `page_token` to get the next page. Empty on the last page.
	NextPageToken string `json:"next_page_token"`
}

// ListDestinationsRequest is the argument of Destinations.List.
type ListDestinationsRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// Filters by destination type.
	Kind string `query:"kind" json:"-"`
	// Returns only destinations that have all of these labels.
	Labels map[string]string `query:"labels" json:"-"`
	// Returns only destinations with one of these health statuses. If empty, any status matches.
	Health []HealthStatus `query:"health" json:"-"`
	// The maximum number of destinations to return, up to 1,000. Defaults to 50.
	PageSize int64 `query:"page_size" json:"-"`
	// The `next_page_token` of the previous response. Omit it for the first page.
	PageToken string `query:"page_token" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `Destinations.List`.
type ListDestinationsResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The destinations. If the request names a tenant, they are sorted by ID. Otherwise, the order is unspecified.
	Destinations []Destination `json:"destinations"`
	// Pass this as `page_token` to get the next page. Empty on the last page.
	NextPageToken string `json:"next_page_token"`
}

// ListDestinationsWithoutTenantRequest is the argument of Destinations.ListWithoutTenant.
type ListDestinationsWithoutTenantRequest struct {
	// The tenant's ID. If empty, the destinations of all tenants are listed.
	Tenant string `query:"tenant" json:"-"`
	// Filters by destination type.
	Kind string `query:"kind" json:"-"`
	// Returns only destinations that have all of these labels.
	Labels map[string]string `query:"labels" json:"-"`
	// Returns only destinations with one of these health statuses. If empty, any status matches.
	Health []HealthStatus `query:"health" json:"-"`
	// The maximum number of destinations to return, up to 1,000. Defaults to 50.
	PageSize int64 `query:"page_size" json:"-"`
	// The `next_page_token` of the previous response. Omit it for the first page.
	PageToken string `query:"page_token" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// ListEmailsRequest is the argument of Emails.List.
type ListEmailsRequest struct {
	// Returns only this tenant's emails. Defaults to all tenants.
	Tenant *string `query:"tenant" json:"-"`
	// Returns only emails in this state. Defaults to all states.
	State EmailState `query:"state" json:"-"`
	// The maximum number of emails to return, up to 1,000. Defaults to 50.
	PageSize int64 `query:"page_size" json:"-"`
	// The `next_page_token` of the previous response. Omit it for the first page.
	PageToken string `query:"page_token" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `Emails.List`.
type ListEmailsResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The emails, newest first.
	Emails []Email `json:"emails"`
	// Pass this as `page_token` to get the next page. Empty on the last page.
	NextPageToken string `json:"next_page_token"`
}

// ListEventTypesForTenantRequest is the argument of EventTypes.ListForTenant.
type ListEventTypesForTenantRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// If true, schemas and examples are omitted, which makes the call much cheaper.
	Brief bool `query:"brief" json:"-"`
	// The maximum number of event types to return, up to 1,000. Defaults to 50.
	PageSize int64 `query:"page_size" json:"-"`
	// The `next_page_token` of the previous response. Omit it for the first page.
	PageToken string `query:"page_token" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// ListEventTypesRequest is the argument of EventTypes.List.
type ListEventTypesRequest struct {
	// The ID of a tenant whose recent event types are listed too. If nil, only registered types are listed.
	Tenant *string `query:"tenant" json:"-"`
	// If true, schemas and examples are omitted, which makes the call much cheaper.
	Brief bool `query:"brief" json:"-"`
	// The maximum number of event types to return, up to 1,000. Defaults to 50.
	PageSize int64 `query:"page_size" json:"-"`
	// The `next_page_token` of the previous response. Omit it for the first page.
	PageToken string `query:"page_token" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `EventTypes.List`.
type ListEventTypesResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The event types, sorted by name.
	EventTypes []EventType `json:"event_types"`
	// Pass this as `page_token` to get the next page. Empty on the last page.
	NextPageToken string `json:"next_page_token"`
}

// ListEventsRequest is the argument of Events.List.
type ListEventsRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// Returns only events whose type matches one of these patterns, such as `order.*`. Up to 32 patterns, with the
	// same syntax as in routes. If empty, any type matches.
	EventTypes []string `query:"event_types" json:"-"`
	// Returns only events that were accepted after the event with this ID (`evt_…`).
	After string `query:"after" json:"-"`
	// If true, the events include their payloads.
	Payloads bool `query:"payloads" json:"-"`
	// Returns only events that were accepted at or after this time.
	Since time.Time `query:"since" json:"-"`
	// Returns only events that were accepted before this time.
	Until time.Time `query:"until" json:"-"`
	// The sort order. Defaults to newest first.
	Order Order `query:"order" json:"-"`
	// How long to wait for a new event if there is none to return, up to 30 seconds. By default, the call returns
	// immediately. Requires `order` to be oldest first, and cannot be combined with `until`. If `wait` is set,
	// every response has a `next_page_token`. You can pass it to any node to continue without gaps or duplicates.
	// The call fails with UNAVAILABLE if the node falls behind the cluster while it waits.
	Wait Duration `query:"wait" json:"-"`
	// The maximum number of events to return, up to 1,000. Defaults to 50. A page is also limited to about 2 MiB.
	PageSize int64 `query:"page_size" json:"-"`
	// The `next_page_token` of the previous response. Omit it for the first page.
	PageToken string `query:"page_token" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
	// Returns only events that have all of these attributes.
	Attributes map[string]string `query:"attributes" json:"-"`
	// Filters by idempotency key.
	IdempotencyKey string `query:"idempotency_key" json:"-"`
	// If true, returns only events that no route matched.
	Unrouted bool `query:"unrouted" json:"-"`
	// A free-text search, such as the input of a search box. Up to 1,024 bytes. The ID of an event, a delivery or
	// an attempt finds the corresponding event. `order=17` searches by attribute, and `key:order-17` searches by
	// idempotency key. Any other text, such as `17`, `#17`, `ann@example.com` or `order.*`, is compared with each
	// event's attribute values, idempotency key, ordering key and type. This comparison ignores the case of ASCII
	// letters. It scans the events instead of using an index.
	Query string `query:"query" json:"-"`
	// Returns only events with this outcome. Cannot be combined with `wait`, because an event's outcome changes.
	Outcome EventOutcome `query:"outcome" json:"-"`
}

// The response of `Events.List`.
type ListEventsResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// The events, sorted by when they were accepted. Payloads are included only if the request set `payloads`.
	Events []Event `json:"events"`
	// Suggested values for `query` that have matches and use an index instead of a scan. For example, the query
	// `17` can suggest `order=17`. Set only on the first page, and only if that page is not full and the scan is
	// not complete.
	IndexedQueries []string `json:"indexed_queries"`
	// Pass this as `page_token` to get the next page. Empty on the last page.
	NextPageToken string `json:"next_page_token"`
	// How far the search has reached, as the time at which an event was accepted. Unset if the search is complete.
	SearchedTo *time.Time `json:"searched_to"`
	// Whether the node supports `query` and `outcome`. Nodes of earlier versions ignore both, and leave this
	// false.
	SupportsQuery bool `json:"supports_query"`
}

// ListKindsRequest is the argument of Kinds.List.
type ListKindsRequest struct {
}

// The response of `Kinds.List`.
type ListKindsResponse struct {
	// The destination types, sorted by name.
	Kinds []Kind `json:"kinds"`
}

// ListRoutesRequest is the argument of Routes.List.
type ListRoutesRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// Returns only the routes to this destination. If empty, all routes are returned.
	Destination string `query:"destination" json:"-"`
	// The maximum number of routes to return, up to 1,000. Defaults to 50.
	PageSize int64 `query:"page_size" json:"-"`
	// The `next_page_token` of the previous response. Omit it for the first page.
	PageToken string `query:"page_token" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `Routes.List`.
type ListRoutesResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// Pass this as `page_token` to get the next page. Empty on the last page.
	NextPageToken string `json:"next_page_token"`
	// The routes, sorted by ID.
	Routes []Route `json:"routes"`
}

// ListTenantsRequest is the argument of Tenants.List.
type ListTenantsRequest struct {
	// Returns only tenants that have all of these labels.
	Labels map[string]string `query:"labels" json:"-"`
	// The maximum number of tenants to return, up to 1,000. Defaults to 50.
	PageSize int64 `query:"page_size" json:"-"`
	// The `next_page_token` of the previous response. Omit it for the first page.
	PageToken string `query:"page_token" json:"-"`
	// The read consistency. By default, the client reads its own writes.
	Consistency Consistency `query:"consistency" json:"-"`
}

// The response of `Tenants.List`.
type ListTenantsResponse struct {
	// An upper bound on the age of that state. Unset if unknown.
	Age *Duration `json:"age"`
	// The consistency token of the state that this response was read from.
	Applied string `json:"applied"`
	// Pass this as `page_token` to get the next page. Empty on the last page.
	NextPageToken string `json:"next_page_token"`
	// The tenants, sorted by ID.
	Tenants []Tenant `json:"tenants"`
}

// The status of a member.
type Member struct {
	// The member's ID and addresses.
	Addresses *MemberAddresses `json:"addresses"`
	// When the certificate of the member's gRPC and HTTP ports expires. Unset if these ports do not use TLS, or if
	// the member has not reported to the leader. The responding node always knows its own certificates.
	APICertificateExpires *time.Time `json:"api_certificate_expires"`
	// The index of the last log entry that the member has applied, as of its last report.
	AppliedIndex int64 `json:"applied_index"`
	// How far the member's wall clock is ahead of the median of a majority's clocks. Negative if it is behind.
	// Unset if the member has not reported to the leader, or if there is no leader.
	ClockAhead *Duration `json:"clock_ahead"`
	// The abbreviated Git commit from which the member's binary was built, or `unknown` if it was built outside a
	// Git checkout. Empty if `version` is empty.
	Commit string `json:"commit"`
	// The snapshot that the leader is sending to the member, because the member needs entries that are no longer
	// in the log. Unset if there is none.
	Copying *Copying `json:"copying"`
	// The member's successful deliveries per second, averaged over the last few seconds. Unset if the member has
	// not reported to the leader, or if the member or the leader runs a version that does not report this rate.
	DeliveriesPerSecond *int64 `json:"deliveries_per_second"`
	// The member's limits that held deliveries back in the last few seconds, for all tenants or only for those
	// that have used their share. Empty if the member or the leader runs a version older than 0.3.0.
	DeliveryLimits []DeliveryLimit `json:"delivery_limits"`
	// The free space on the disk of the member's data directory, as of its last report. Unset if unknown.
	DiskFreeBytes *int64 `json:"disk_free_bytes"`
	// The member's `disk.reserve` setting in bytes. Unset if unknown.
	DiskReserveBytes *int64 `json:"disk_reserve_bytes"`
	// Whether `Nodes.Drain` has taken the member out of service. It is handing over its leadership and shards, or
	// has already done so.
	Drained bool `json:"drained"`
	// The newest data format that the member supports, as of its last report. 0 if it has not reported to the
	// leader, or if there is no leader.
	Format int64 `json:"format"`
	// The member's own measurements, which are available even without a leader. Unset if the responding node has
	// not heard from the member in the last few seconds, or if either runs a version older than 0.3.0.
	Health *MemberHealth `json:"health"`
	// Whether the member is joining the cluster. It becomes a voter once it has caught up.
	Joining bool `json:"joining"`
	// The number of committed log entries that the member has not applied yet.
	LagEntries int64 `json:"lag_entries"`
	// The time since the member last reported to the leader. Unset if it never has, or if there is no leader.
	LastSeen *Duration `json:"last_seen"`
	// Whether the member is the leader.
	Leader bool `json:"leader"`
	// How much longer the member may start attempts without hearing from the leader. Unset if it has no lease.
	LeaseRemaining *Duration `json:"lease_remaining"`
	// Whether the member has reported to the leader within its lease. Unset if there is no leader.
	Live *bool `json:"live"`
	// The number of destinations whose credentials the member cannot decrypt, as of its last report.
	LockedDestinations int64 `json:"locked_destinations"`
	// How long the oldest due delivery has been waiting. Unset if none is due.
	OldestDueAge *Duration `json:"oldest_due_age"`
	// The earliest expiry of the certificates in the member's `tls.peer_ca_file`. Unset if it has none, or if it
	// is unknown.
	PeerCaExpires *time.Time `json:"peer_ca_expires"`
	// When the member's certificate for connections between nodes expires. Unset if it has none, or if it is
	// unknown.
	PeerCertificateExpires *time.Time `json:"peer_certificate_expires"`
	// The number of scheduled deliveries in the shards that the member owns.
	QueueDepth int64 `json:"queue_depth"`
	// Whether the member is being removed permanently.
	Removing bool `json:"removing"`
	// The number of shards that the member owns, out of 1,024.
	ShardsOwned int64 `json:"shards_owned"`
	// The Pushrail version that the member runs, such as `0.2.0`. Empty if the member has not reported to the
	// leader, or if the member or the leader runs a version older than 0.2.0. The responding node always knows its
	// own version.
	Version string `json:"version"`
}

// A node's ID and addresses.
type MemberAddresses struct {
	// The `host:port` of the node's gRPC API.
	Client string `json:"client"`
	// The `host:port` of the node's HTTP API, console, health checks and metrics.
	HTTP string `json:"http"`
	// The node's ID, which must be greater than 0 and is never reused.
	Node int64 `json:"node"`
	// The `host:port` at which other nodes reach the node.
	Peer string `json:"peer"`
}

// A node's ID and addresses.
type MemberAddressesInput struct {
	// The `host:port` of the node's gRPC API.
	Client string `json:"client,omitempty"`
	// The `host:port` of the node's HTTP API, console, health checks and metrics.
	HTTP string `json:"http,omitempty"`
	// The node's ID, which must be greater than 0 and is never reused.
	Node int64 `json:"node,omitempty"`
	// The `host:port` at which other nodes reach the node.
	Peer string `json:"peer,omitempty"`
}

// The digest of a member's state.
type MemberDigest struct {
	// Whether a majority of the members agree on a digest that differs from this one.
	Differs bool `json:"differs"`
	// The digest, as 32 hexadecimal digits. Unset if the member did not report one.
	Digest *string `json:"digest"`
	// The member's ID.
	Node int64 `json:"node"`
}

// What a member reports about itself. Each delay is the longest of the last few seconds, and includes
// unfinished work.
type MemberHealth struct {
	// How long the member takes to apply one group of log entries.
	ApplyDelay *Duration `json:"apply_delay"`
	// What is wrong with the member now. A member keeps working despite a fault if the others are no better.
	Fault NodeFault `json:"fault"`
	// How long after the leader has committed an entry the member applies it.
	Lag *Duration `json:"lag"`
	// The member's connections to the other members, sorted by ID. A connection is listed once its state is known.
	Links []PeerLink `json:"links"`
	// The disk space, in bytes, that the member lacks for a snapshot that it needs. It cannot catch up until this
	// is 0.
	SnapshotMissingBytes int64 `json:"snapshot_missing_bytes"`
	// How long a sync of the member's Raft log takes.
	SyncDelay *Duration `json:"sync_delay"`
	// The fault because of which the member has given up its shards and the leadership. It stays set for up to
	// five minutes after the fault has ended. The member still votes.
	Withdrawn NodeFault `json:"withdrawn"`
}

// NextStep has at most one field set.
type NextStep struct {
	// The delivery is waiting for an earlier event.
	Waiting *NextStepWaiting `json:"waiting,omitempty"`
	// An attempt is scheduled.
	Attempt *NextStepAttempt `json:"attempt,omitempty"`
	// The destination is paused or disabled.
	Held *NextStepHeld `json:"held,omitempty"`
	// The delivery succeeded.
	Delivered *NextStepDelivered `json:"delivered,omitempty"`
	// The delivery is a dead letter.
	Dead *NextStepDead `json:"dead,omitempty"`
	// The dead letter has expired.
	Expired *NextStepExpired `json:"expired,omitempty"`
	// The delivery was discarded.
	Discarded *NextStepDiscarded `json:"discarded,omitempty"`
	// The delivery was cancelled.
	Cancelled *NextStepCancelled `json:"cancelled,omitempty"`
}

// The next attempt.
type NextStepAttempt struct {
	// When the attempt is due. If this is in the past, the attempt is in progress or waits for `waits_for`.
	Due *time.Time `json:"due"`
	// Why the responding node cannot decrypt the destination's credential. Empty if it can. The node that delivers
	// to the destination normally has the same encryption keys. If this field is set, the attempt will therefore
	// not start even when it is due.
	Locked string `json:"locked"`
	// The number of retries per run that the destination's retry policy allows.
	RetriesMax int64 `json:"retries_max"`
	// The number of the retry, or 0 for the first attempt of a run.
	Retry int64 `json:"retry"`
	// What the attempt waits for besides its due time. This is estimated from the recorded attempts.
	WaitsFor WaitReason `json:"waits_for"`
	// When that wait is expected to end. Other deliveries may then go first. Unset if the time is unknown.
	WaitsUntil *time.Time `json:"waits_until"`
}

// The delivery was cancelled because its destination was deleted, its transform cancelled it, or a replay with
// `refilter` excluded the event.
type NextStepCancelled struct {
	// When the delivery was cancelled. Unset if the cancellation is still pending.
	At *time.Time `json:"at"`
	// Who deleted the destination.
	By *string `json:"by"`
	// Whether a replay with `refilter` found that none of the destination's current routes selects the event.
	ByFilter bool `json:"by_filter"`
	// Whether the transform cancelled the delivery.
	ByTransform bool `json:"by_transform"`
	// When the destination was deleted.
	Removed *time.Time `json:"removed"`
}

// The delivery is a dead letter, and is not attempted again unless it is replayed.
type NextStepDead struct {
	// When the delivery became a dead letter.
	At *time.Time `json:"at"`
	// When the dead letter expires.
	KeptUntil *time.Time `json:"kept_until"`
	// Why the delivery became a dead letter.
	Reason DeathReason `json:"reason"`
}

// The delivery succeeded.
type NextStepDelivered struct {
	// When the delivery succeeded.
	At *time.Time `json:"at"`
}

// The delivery was discarded.
type NextStepDiscarded struct {
	// When the delivery was discarded.
	At *time.Time `json:"at"`
	// Who discarded the delivery. Empty if unknown.
	By *string `json:"by"`
}

// The dead letter reached the end of its retention period.
type NextStepExpired struct {
	// When the dead letter expired.
	At *time.Time `json:"at"`
	// When the delivery became a dead letter.
	Died *time.Time `json:"died"`
	// Why the delivery became a dead letter.
	Reason DeathReason `json:"reason"`
}

// The delivery is waiting until its destination is resumed.
type NextStepHeld struct {
	// When the destination was paused or disabled.
	Since *time.Time `json:"since"`
	// Whether the destination is paused or disabled.
	State DestinationState `json:"state"`
	// The attempt that follows once the destination is resumed.
	Then *NextStepAttempt `json:"then"`
	// Why the destination is disabled.
	Why *string `json:"why"`
}

// The delivery is waiting for earlier events with the same ordering key.
type NextStepWaiting struct {
	// The ID of that event's delivery (`dlv_…`), if it is a dead letter. The destination's `hold_behind_dead`
	// then holds this delivery until the dead letter is replayed, is discarded or expires. Empty otherwise.
	DeadLetter *string `json:"dead_letter"`
	// When that dead letter expires. Unset if `dead_letter` is empty.
	DeadLetterKeptUntil *time.Time `json:"dead_letter_kept_until"`
	// The ID of the earliest event that the delivery is waiting for.
	Event string `json:"event"`
	// When that event's next attempt is due. Unset unless one is scheduled for a future time.
	Until *time.Time `json:"until"`
}

// A reason why a running node cannot do its work.
//
// - `sync_stalled`: Syncs of the Raft log to the node's disk hang or take seconds.
// - `apply_stalled`: Applying log entries to the state on the node's disk hangs or takes seconds.
// - `lagging`: The node's state stays seconds behind the leader's log.
// - `outbound_network`: Nearly all of the node's new connections to destinations fail, for several tenants and
// hosts.
type NodeFault string

// The values of NodeFault.
const (
	NodeFaultSyncStalled     NodeFault = "sync_stalled"
	NodeFaultApplyStalled    NodeFault = "apply_stalled"
	NodeFaultLagging         NodeFault = "lagging"
	NodeFaultOutboundNetwork NodeFault = "outbound_network"
)

// The sort order of a list.
//
// - `newest_first`: Newest first.
// - `oldest_first`: Oldest first.
type Order string

// The values of Order.
const (
	OrderNewestFirst Order = "newest_first"
	OrderOldestFirst Order = "oldest_first"
)

// The node that currently delivers to a destination.
type Owner struct {
	// The shard's epoch, which increases whenever its ownership changes.
	Epoch int64 `json:"epoch"`
	// The ID of the node that the shard is moving to, or 0 if it is not moving.
	MovingTo int64 `json:"moving_to"`
	// The ID of the node that owns the shard, or 0 if there is currently none.
	Node int64 `json:"node"`
	// The destination's shard: 0 to 1023.
	Shard int64 `json:"shard"`
}

// PauseDeadLetterJobRequest is the argument of DeadLetters.PauseJob.
type PauseDeadLetterJobRequest struct {
	Tenant string `path:"tenant" json:"-"`
	Job    string `path:"job" json:"-"`
	// An ID that identifies the request in the change log, up to 128 bytes. Generated if empty. The request is
	// safe to retry with or without it.
	RequestID string `json:"request_id,omitempty"`
}

// The response of `DeadLetters.PauseJob`.
type PauseDeadLetterJobResponse struct {
	// The current state of the job.
	Job *DeadLetterJob `json:"job"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// PauseDestinationRequest is the argument of Destinations.Pause.
type PauseDestinationRequest struct {
	Tenant      string `path:"tenant" json:"-"`
	Destination string `path:"destination" json:"-"`
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry
	// counts as a new request.
	RequestID string `json:"request_id,omitempty"`
}

// The response of `Destinations.Pause`.
type PauseDestinationResponse struct {
	// The current state of the destination.
	Destination *Destination `json:"destination"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// A member's connection to another member.
type PeerLink struct {
	// The other member's ID.
	Node int64 `json:"node"`
	// The round-trip time. Unset if the other member has not responded for a few seconds.
	RoundTrip *Duration `json:"round_trip"`
}

// A description of the portal's logo.
type PortalLogo struct {
	// The image's media type, such as `image/png`.
	ContentType string `json:"content_type"`
	// A digest of the image, in hexadecimal. It changes when the image changes.
	Digest string `json:"digest"`
	// The image's size in bytes.
	Size int64 `json:"size"`
}

// The portal's appearance and the features that it offers. Restrictions on features apply only to portal
// sessions, not to calls that use an API key.
type PortalSettings struct {
	// The color of buttons and links, such as `#0a7d55`. Empty if the default applies.
	Accent *string `json:"accent"`
	// Whether customers can add and change filters.
	Filters bool `json:"filters"`
	// The destination types that customers can add, sorted by name. If empty, they can add all types.
	Kinds []string `json:"kinds"`
	// Your product's logo. Unset if there is none.
	Logo *PortalLogo `json:"logo"`
	// Your product's name, which the portal shows instead of Pushrail's. Empty if none is set.
	Name *string `json:"name"`
	// The theme, unless a portal link specifies another one.
	Theme Theme `json:"theme"`
	// Whether customers can add and change transforms.
	Transforms bool `json:"transforms"`
	// The version of the settings. It is 1 for the defaults, and increases with every change.
	Version int64 `json:"version"`
}

// Whether a field is required.
//
// - `required`: The field is required.
// - `made`: If the field is omitted, Pushrail generates a value when the destination is created.
// - `default`: The field is optional. If it is omitted, `default_value` applies.
type Presence string

// The values of Presence.
const (
	PresenceRequired Presence = "required"
	PresenceMade     Presence = "made"
	PresenceDefault  Presence = "default"
)

// PreviewResumeRequest is the argument of Maintenance.PreviewResume.
type PreviewResumeRequest struct {
}

// The response of `Maintenance.PreviewResume`.
type PreviewResumeResponse struct {
	// The IDs of the API keys from the backup that would become valid again.
	APIKeys []string `json:"api_keys"`
	// Whether the cluster is waiting to be resumed. If false, all other fields are empty.
	AwaitsResume bool `json:"awaits_resume"`
	// The time of the last change in the backup.
	DataTime *time.Time `json:"data_time"`
	// The number of dead letters. They would not be sent.
	DeadLetters int64 `json:"dead_letters"`
	// Whether some dead letters are past their retention period, and would expire immediately.
	DeadLettersExpire bool `json:"dead_letters_expire"`
	// The number of deliveries that would be sent if the cluster were resumed. Any whose events have expired are
	// counted, but would not be sent.
	Deliveries int64 `json:"deliveries"`
	// The number of deliveries that are waiting at paused or disabled destinations.
	DeliveriesPaused int64 `json:"deliveries_paused"`
	// The destinations with the most scheduled deliveries, largest backlog first. Up to 1,000 are listed.
	Destinations []DestinationBacklog `json:"destinations"`
	// The number of jobs that would continue and might send more events. At most 1,000 are counted.
	RunningJobs int64 `json:"running_jobs"`
	// The ID of the cluster that the backup was taken from.
	SourceCluster string `json:"source_cluster"`
}

// PreviewTransformRequest is the argument of Destinations.Preview.
type PreviewTransformRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// The ID of an existing destination. Its transform is used unless the request overrides it. If empty, the
	// preview assumes a generic webhook.
	Destination string `json:"destination,omitempty"`
	// The event to test with. Defaults to the newest stored event or, if the destination has routes, to the newest
	// one that they match.
	Sample *SampleEventInput `json:"sample,omitempty"`
	// The transform to test: a JavaScript expression, or a function named `handler`.
	Transform *string `json:"transform,omitempty"`
}

// The response of `Destinations.Preview`.
type PreviewTransformResponse struct {
	// The error message if the transform failed.
	Error *string `json:"error"`
	// The ID of the stored event that was used. Empty if the request supplied the event, or if there was no event.
	Event *string `json:"event"`
	// The results for the tenant's most recent events.
	Recent *RecentEvents `json:"recent"`
	// The HTTP request in which `result` would be sent, with the destination's settings applied. Set only for a
	// webhook, and only if the transform does not cancel the delivery.
	Request *RequestHead `json:"request"`
	// The transform's result. Unset if the transform failed, or if there was no event to test with.
	Result *TransformResult `json:"result"`
}

// Limits on a tenant's publishing rate and backlog. A value of 0 means no limit. Events that exceed a quota
// are rejected with RESOURCE_EXHAUSTED, reason QUOTA_EXCEEDED. The error says how long to wait before
// retrying.
type Quota struct {
	// The maximum average number of payload bytes per second.
	BytesPerSecond int64 `json:"bytes_per_second"`
	// The maximum number of scheduled deliveries.
	DeliveriesWaiting int64 `json:"deliveries_waiting"`
	// The maximum average number of events per second.
	EventsPerSecond int64 `json:"events_per_second"`
}

// Limits on a tenant's publishing rate and backlog. A value of 0 means no limit. Events that exceed a quota
// are rejected with RESOURCE_EXHAUSTED, reason QUOTA_EXCEEDED. The error says how long to wait before
// retrying.
type QuotaInput struct {
	// The maximum average number of payload bytes per second.
	BytesPerSecond int64 `json:"bytes_per_second,omitempty"`
	// The maximum number of scheduled deliveries.
	DeliveriesWaiting int64 `json:"deliveries_waiting,omitempty"`
	// The maximum average number of events per second.
	EventsPerSecond int64 `json:"events_per_second,omitempty"`
}

// RaiseFormatRequest is the argument of Cluster.RaiseFormat.
type RaiseFormatRequest struct {
}

// The response of `Cluster.RaiseFormat`.
type RaiseFormatResponse struct {
	// The cluster's data format after the call.
	Format int64 `json:"format"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// ReadBackupRequest is the argument of Maintenance.ReadBackup.
type ReadBackupRequest struct {
	Backup string `path:"backup" json:"-"`
	// The file's name.
	File string `json:"file,omitempty"`
	// The checksum of this chunk in an earlier backup, if you have one. If it matches, the data is not sent again.
	KnownChecksum string `json:"known_checksum,omitempty"`
	// The offset of the first byte to read.
	Offset int64 `json:"offset,omitempty"`
}

// The response of `Maintenance.ReadBackup`.
type ReadBackupResponse struct {
	// The chunk's XXH3-128 checksum, as 32 hexadecimal digits.
	Checksum string `json:"checksum"`
	// The chunk's data. Empty if its checksum equals `known_checksum`.
	Data Bytes `json:"data"`
}

// The acknowledgement of an accepted event.
type Receipt struct {
	// The number of deliveries that were created for the event. For a duplicate, this is the number that were
	// created for the original event.
	Deliveries int64 `json:"deliveries"`
	// Whether an earlier request with the same idempotency key already published the event.
	Duplicate bool `json:"duplicate"`
	// The event's ID (`evt_…`). For a duplicate, this is the ID of the original event.
	Event string `json:"event"`
	// A consistency token. Pass it as `consistency.at_least` to read the event from any node.
	Token string `json:"token"`
	// Likely mistakes that did not prevent publishing, such as a payload that has a JSON content type but is not
	// valid JSON. The messages are meant for people to read, and their wording can change.
	Warnings []string `json:"warnings"`
}

// The results of the preview for the tenant's 100 most recent events. Fewer events are used if their total
// size exceeds 8 MiB.
type RecentEvents struct {
	// The script's error message for `failed_event`.
	Error *string `json:"error"`
	// The number of events that were examined.
	Events int64 `json:"events"`
	// The number of events for which the script failed. Their deliveries would become dead letters.
	Failed int64 `json:"failed"`
	// The ID of the newest event for which the script failed.
	FailedEvent *string `json:"failed_event"`
	// The number of events that would be sent.
	Matched int64 `json:"matched"`
	// The number of events that were skipped, because they are private or their payloads are no longer stored.
	Unreadable int64 `json:"unreadable"`
}

// RecoverDeliveriesRequest is the argument of Deliveries.Recover.
type RecoverDeliveriesRequest struct {
	Tenant      string `path:"tenant" json:"-"`
	Destination string `path:"destination" json:"-"`
	// The job's maximum rate in events per second, up to 2,500. If 0, the job runs as fast as the destination
	// allows.
	RateLimit int64 `json:"rate_limit,omitempty"`
	// Applies to deliveries that became dead letters because a route's filter failed. By default, a replay sends
	// them without running the filter again. If true, each such delivery is first checked against the
	// destination's current routes and filters. If they exclude the event, the delivery is cancelled. If a filter
	// fails again, the delivery becomes a dead letter again. Requires data format 3.
	Refilter bool `json:"refilter,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns
	// the original job. If empty, an ID is generated and a retry counts as a new request.
	RequestID string `json:"request_id,omitempty"`
	// If true, a paused destination is resumed. Otherwise, the call fails for a paused destination, so that it
	// does not undo a deliberate pause.
	Resume bool `json:"resume,omitempty"`
	// If true, the job runs the destination's current transform instead of resending the payload that was sent
	// before.
	Retransform bool `json:"retransform,omitempty"`
}

// The response of `Deliveries.Recover`.
type RecoverDeliveriesResponse struct {
	// The current state of the job.
	Job *DeadLetterJob `json:"job"`
	// Whether the destination was paused or disabled, and this call resumed it.
	Resumed bool `json:"resumed"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// A batch request that was rejected because of one of its events. The other events were sent again.
type Refusal struct {
	// The error message, up to 1 KiB.
	Detail string `json:"detail"`
	// The number of events in the request.
	Events int64 `json:"events"`
	// The start of the response.
	Excerpt Bytes `json:"excerpt"`
	// Whether the response was longer than `excerpt`.
	ExcerptCut bool `json:"excerpt_cut"`
	// Whether `excerpt` is encrypted because the event is private. Decrypt it with `age --decrypt`. The decrypted
	// data starts with the error message.
	ExcerptSealed bool `json:"excerpt_sealed"`
	// Why the request was rejected.
	Failure *Failure `json:"failure"`
	// The delivery ID of the batch's first event. That delivery's next attempt contains the response.
	FirstDelivery string `json:"first_delivery"`
	// When the request started.
	Started *time.Time `json:"started"`
	// The status code of the response. Unset if there was none.
	Status *int64 `json:"status"`
	// How long the request took.
	Took *Duration `json:"took"`
}

// RemoveMemberRequest is the argument of Cluster.RemoveMember.
type RemoveMemberRequest struct {
	Node int64 `path:"node" json:"-"`
}

// The response of `Cluster.RemoveMember`.
type RemoveMemberResponse struct {
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// ReplaceMemberRequest is the argument of Cluster.ReplaceMember.
type ReplaceMemberRequest struct {
	Node int64 `path:"node" json:"-"`
	// The new node, which must have a new ID.
	Successor *MemberAddressesInput `json:"successor,omitempty"`
}

// The response of `Cluster.ReplaceMember`.
type ReplaceMemberResponse struct {
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// ReplayDeadLettersRequest is the argument of DeadLetters.Replay.
type ReplayDeadLettersRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// 1 to 256 delivery IDs (`dlv_…`).
	Deliveries []string `json:"deliveries,omitempty"`
	// Applies to deliveries that became dead letters because a route's filter failed. By default, a replay sends
	// them without running the filter again. If true, each such delivery is first checked against the
	// destination's current routes and filters. If they exclude the event, the delivery is cancelled. If a filter
	// fails again, the delivery becomes a dead letter again. Requires data format 3.
	Refilter bool `json:"refilter,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns
	// the original response. If empty, an ID is generated and a retry counts as a new request.
	RequestID string `json:"request_id,omitempty"`
	// If true, the replay runs the destination's current transform instead of resending the payload that was sent
	// before.
	Retransform bool `json:"retransform,omitempty"`
}

// The response of `DeadLetters.Replay`.
type ReplayDeadLettersResponse struct {
	// One result for each delivery, in the order of the request.
	Results []ReplayResult `json:"results"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// ReplayDeliveriesRequest is the argument of Deliveries.Replay.
type ReplayDeliveriesRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// The destination's ID. If empty, the job works through all destinations one at a time, and skips those that
	// are paused or disabled when it reaches them.
	Destination string `json:"destination,omitempty"`
	// Includes only events whose type matches this pattern, such as `order.*`, or one of several separated by
	// commas. Requires data format 4. Over gRPC, nodes of versions before 0.3.0 ignore this field and include all
	// types.
	EventType string `json:"event_type,omitempty"`
	// If true, only deliveries that failed permanently are included, and successful ones are skipped.
	FailedOnly bool `json:"failed_only,omitempty"`
	// The job's maximum rate in events per second, up to 2,500. Defaults to 100.
	RateLimit int64 `json:"rate_limit,omitempty"`
	// Applies to deliveries that became dead letters because a route's filter failed. By default, a replay sends
	// them without running the filter again. If true, each such delivery is first checked against the
	// destination's current routes and filters. If they exclude the event, the delivery is cancelled. If a filter
	// fails again, the delivery becomes a dead letter again. Requires data format 3.
	Refilter bool `json:"refilter,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns
	// the original response. If empty, an ID is generated and a retry counts as a new request.
	RequestID string `json:"request_id,omitempty"`
	// If true, the replay runs the destination's current transform instead of resending the payload that was sent
	// before.
	Retransform bool `json:"retransform,omitempty"`
	// Includes events that were accepted at or after this time. Required.
	Since *time.Time `json:"since,omitempty"`
	// Includes events that were accepted before this time. Defaults to now.
	Until *time.Time `json:"until,omitempty"`
}

// The response of `Deliveries.Replay`.
type ReplayDeliveriesResponse struct {
	// The current state of the job.
	Job *DeadLetterJob `json:"job"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// ReplayEventRequest is the argument of Events.Replay.
type ReplayEventRequest struct {
	Tenant string `path:"tenant" json:"-"`
	Event  string `path:"event" json:"-"`
	// The ID of the destination to replay to. The event must have been routed to it originally. If empty, the
	// event is replayed to all its destinations.
	Destination string `json:"destination,omitempty"`
	// For a private event, the 16-byte key that decrypts its payload. This is the file key of the age encryption
	// format. To obtain it, unwrap it with the age identity (private key) of one of the tenant's `recipients`.
	EventKey Bytes `json:"event_key,omitempty"`
	// If true, a delivery whose filter failed is checked against the destination's current routes and filters
	// before it is sent. If they exclude the event, the delivery is cancelled. If a filter fails again, it becomes
	// a dead letter. By default, such a delivery is sent without a check. Requires data format 3.
	Refilter bool `json:"refilter,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns
	// the original response. If empty, an ID is generated and a retry counts as a new request.
	RequestID string `json:"request_id,omitempty"`
	// If true, the replay runs the destination's current transform instead of resending the payload that was sent
	// before.
	Retransform bool `json:"retransform,omitempty"`
}

// The response of `Events.Replay`.
type ReplayEventResponse struct {
	// One result for each delivery, in the order of the event's destinations. Empty if no route matched the event.
	Results []DeliveryResult `json:"results"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// The number of deliveries in one time interval.
type ReplayPart struct {
	// Dead letters.
	Dead int64 `json:"dead"`
	// Successful deliveries.
	Delivered int64 `json:"delivered"`
	// Discarded deliveries. A replay skips them.
	Discarded int64 `json:"discarded"`
	// Dead letters that expired.
	Expired int64 `json:"expired"`
	// Deliveries that the replay would skip because their events are private. To replay such an event, supply its
	// key.
	PrivateSkipped int64 `json:"private_skipped"`
	// Deliveries that are due or are waiting for a retry. A replay skips them.
	Scheduled int64 `json:"scheduled"`
	// The start of the interval. It ends at the start of the next one, or at the response's `until`.
	Start *time.Time `json:"start"`
	// Deliveries that the replay would send.
	ToReplay int64 `json:"to_replay"`
}

// The result of replaying one dead letter.
type ReplayResult struct {
	// The delivery's ID.
	Delivery string `json:"delivery"`
	// The result for this delivery.
	Outcome ReplayResultOutcome `json:"outcome"`
}

// Whether the dead letter is replayed and, if not, why.
//
// - `started`: The delivery will be sent again.
// - `not_dead`: The delivery is not a dead letter, so it was not replayed.
// - `unknown`: The delivery was not found in this tenant.
type ReplayResultOutcome string

// The values of ReplayResultOutcome.
const (
	ReplayResultOutcomeStarted ReplayResultOutcome = "started"
	ReplayResultOutcomeNotDead ReplayResultOutcome = "not_dead"
	ReplayResultOutcomeUnknown ReplayResultOutcome = "unknown"
)

// The URL, method and headers of a request, including the changes that a transform made.
type RequestHead struct {
	// Why parts of the request are not shown.
	Gap RequestHeadGap `json:"gap"`
	// A webhook's headers, keyed by lowercase name. The timestamp, signatures, secret headers and `user-agent` are
	// omitted. Set only in an event's history and in previews, and only if `gap` is unset.
	Headers map[string]string `json:"headers"`
	// The HTTP method of a webhook. Empty for other destination types, or if a transform changed it and `gap` is
	// set.
	Method *string `json:"method"`
	// The URL. Empty if a transform changed it and `gap` is set.
	URL *string `json:"url"`
}

// Why parts of the request are not shown.
//
// - `sealed`: A transform changed the request of a private event. Its changes are encrypted in
// `Attempt.sent_request`.
// - `erased`: A transform changed the request, and its changes were erased or deleted together with the
// payload.
// - `too_large`: The request was omitted because the API response would be too large. To see it, list the
// event's attempts with a smaller `page_size`.
type RequestHeadGap string

// The values of RequestHeadGap.
const (
	RequestHeadGapSealed   RequestHeadGap = "sealed"
	RequestHeadGapErased   RequestHeadGap = "erased"
	RequestHeadGapTooLarge RequestHeadGap = "too_large"
)

// ResumeClusterRequest is the argument of Maintenance.Resume.
type ResumeClusterRequest struct {
}

// The response of `Maintenance.Resume`.
type ResumeClusterResponse struct {
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// ResumeDeadLetterJobRequest is the argument of DeadLetters.ResumeJob.
type ResumeDeadLetterJobRequest struct {
	Tenant string `path:"tenant" json:"-"`
	Job    string `path:"job" json:"-"`
	// An ID that identifies the request in the change log, up to 128 bytes. Generated if empty. The request is
	// safe to retry with or without it.
	RequestID string `json:"request_id,omitempty"`
}

// The response of `DeadLetters.ResumeJob`.
type ResumeDeadLetterJobResponse struct {
	// The current state of the job.
	Job *DeadLetterJob `json:"job"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// ResumeDestinationRequest is the argument of Destinations.Resume.
type ResumeDestinationRequest struct {
	Tenant      string `path:"tenant" json:"-"`
	Destination string `path:"destination" json:"-"`
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry
	// counts as a new request.
	RequestID string `json:"request_id,omitempty"`
}

// The response of `Destinations.Resume`.
type ResumeDestinationResponse struct {
	// The current state of the destination.
	Destination *Destination `json:"destination"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// ResumeNodeRequest is the argument of Nodes.Resume.
type ResumeNodeRequest struct {
	Node int64 `path:"node" json:"-"`
}

// The response of `Nodes.Resume`.
type ResumeNodeResponse struct {
	// The node's ID.
	Node int64 `json:"node"`
	// If a fault still keeps the node out of service, a description of that fault. Otherwise empty.
	WithdrawnReason string `json:"withdrawn_reason"`
}

// How long a tenant's data is kept. When you create a tenant, unset fields get their defaults.
type Retention struct {
	// How long an attempt is kept after it starts: 1 to 365 days. Defaults to 90 days.
	Attempts *Duration `json:"attempts"`
	// How long a dead letter is kept before it expires: 1 to 90 days. Defaults to 14 days.
	DeadLetters *Duration `json:"dead_letters"`
	// How long an event and its payload are kept after the event is accepted: 1 to 365 days. Defaults to 30 days.
	// An event is kept longer while a scheduled delivery or a dead letter needs it.
	Events *Duration `json:"events"`
	// How long an idempotency key is remembered after its first use: 1 hour to 7 days. Defaults to 24 hours.
	IdempotencyKeys *Duration `json:"idempotency_keys"`
}

// How long a tenant's data is kept. When you create a tenant, unset fields get their defaults.
type RetentionInput struct {
	// How long an attempt is kept after it starts: 1 to 365 days. Defaults to 90 days. A plain 0 leaves the field
	// unset, unlike ZeroDuration.
	Attempts Duration `json:"attempts,omitempty"`
	// How long a dead letter is kept before it expires: 1 to 90 days. Defaults to 14 days. A plain 0 leaves the
	// field unset, unlike ZeroDuration.
	DeadLetters Duration `json:"dead_letters,omitempty"`
	// How long an event and its payload are kept after the event is accepted: 1 to 365 days. Defaults to 30 days.
	// An event is kept longer while a scheduled delivery or a dead letter needs it. A plain 0 leaves the field
	// unset, unlike ZeroDuration.
	Events Duration `json:"events,omitempty"`
	// How long an idempotency key is remembered after its first use: 1 hour to 7 days. Defaults to 24 hours. A
	// plain 0 leaves the field unset, unlike ZeroDuration.
	IdempotencyKeys Duration `json:"idempotency_keys,omitempty"`
}

// RetryAllDeliveriesRequest is the argument of Deliveries.RetryAll.
type RetryAllDeliveriesRequest struct {
	Tenant      string `path:"tenant" json:"-"`
	Destination string `path:"destination" json:"-"`
	// The job's maximum rate in events per second, up to 2,500. If 0, the job runs as fast as the destination
	// allows.
	RateLimit int64 `json:"rate_limit,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns
	// the original response. If empty, an ID is generated and a retry counts as a new request.
	RequestID string `json:"request_id,omitempty"`
}

// The response of `Deliveries.RetryAll`.
type RetryAllDeliveriesResponse struct {
	// The current state of the job.
	Job *DeadLetterJob `json:"job"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// RetryDeliveriesRequest is the argument of Deliveries.Retry.
type RetryDeliveriesRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// 1 to 256 delivery IDs (`dlv_…`).
	Deliveries []string `json:"deliveries,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns
	// the original response. If empty, an ID is generated and a retry counts as a new request.
	RequestID string `json:"request_id,omitempty"`
}

// The response of `Deliveries.Retry`.
type RetryDeliveriesResponse struct {
	// One result for each delivery, in the order of the request.
	Results []DeliveryResult `json:"results"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// The delays between the retries of a delivery, and when to stop retrying.
type RetryPolicy struct {
	// The minimum delay after a failure that indicates overload, such as a timeout or HTTP 429, 502 to 504 or 520
	// to 529. It does not apply if the receiver requests a specific delay. Up to 7 days. Defaults to 60 seconds.
	Floor *Duration         `json:"floor"`
	Waits *RetryPolicyWaits `json:"waits"`
	// How long a delivery can be retried, measured from when its first attempt is due. Must be greater than zero
	// and at most 7 days. Defaults to 24 hours. No retry is scheduled after this window ends. Time during which
	// the destination is paused or disabled does not count. If the receiver requests a delay that ends after the
	// window, one last attempt is made shortly before the window ends.
	Window *Duration `json:"window"`
}

// The delays between the retries of a delivery, and when to stop retrying.
type RetryPolicyInput struct {
	// The minimum delay after a failure that indicates overload, such as a timeout or HTTP 429, 502 to 504 or 520
	// to 529. It does not apply if the receiver requests a specific delay. Up to 7 days. Defaults to 60 seconds. A
	// plain 0 leaves the field unset, unlike ZeroDuration.
	Floor Duration               `json:"floor,omitempty"`
	Waits *RetryPolicyInputWaits `json:"waits,omitempty"`
	// How long a delivery can be retried, measured from when its first attempt is due. Must be greater than zero
	// and at most 7 days. Defaults to 24 hours. No retry is scheduled after this window ends. Time during which
	// the destination is paused or disabled does not count. If the receiver requests a delay that ends after the
	// window, one last attempt is made shortly before the window ends. A plain 0 leaves the field unset, unlike
	// ZeroDuration.
	Window Duration `json:"window,omitempty"`
}

// RetryPolicyInputWaits has at most one field set.
type RetryPolicyInputWaits struct {
	// Exponentially growing delays. Random jitter shortens each delay to between 50% and 100% of its value.
	Exponential *ExponentialWaitsInput `json:"exponential,omitempty"`
	// A list with one delay for each retry, without jitter.
	Explicit *ExplicitWaitsInput `json:"explicit,omitempty"`
}

// RetryPolicyWaits has at most one field set.
type RetryPolicyWaits struct {
	// Exponentially growing delays. Random jitter shortens each delay to between 50% and 100% of its value.
	Exponential *ExponentialWaitsInput `json:"exponential,omitempty"`
	// A list with one delay for each retry, without jitter.
	Explicit *ExplicitWaitsInput `json:"explicit,omitempty"`
}

// RevokeAPIKeyRequest is the argument of APIKeys.Revoke.
type RevokeAPIKeyRequest struct {
	APIKey string `path:"api_key" json:"-"`
}

// The response of `ApiKeys.Revoke`.
type RevokeAPIKeyResponse struct {
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// The permissions of an API key.
//
// - `admin`: Full access to the cluster, its API keys and all tenants.
// - `operator`: Full access to all tenants.
// - `tenant`: Full access to one tenant's destinations, routes, events and deliveries.
// - `publisher`: Can only publish events, for one tenant or for all.
// - `reader`: Read-only access to one tenant or to all.
// - `backend`: A role for your product's backend. It can publish events, create tenants, set their contacts
// and create portal links, for all tenants. The key itself cannot read, change or delete anything else, but
// the portal links that it creates can. Requires cluster data format 3.
// - `metrics`: Can only read the nodes' metrics at `/metrics`. Requires cluster data format 3.
// - `backup`: Can only take backups. A backup contains the data of all tenants. Requires cluster data format
// 3.
type Role string

// The values of Role.
const (
	RoleAdmin     Role = "admin"
	RoleOperator  Role = "operator"
	RoleTenant    Role = "tenant"
	RolePublisher Role = "publisher"
	RoleReader    Role = "reader"
	RoleBackend   Role = "backend"
	RoleMetrics   Role = "metrics"
	RoleBackup    Role = "backup"
)

// RotateCredentialRequest is the argument of Destinations.RotateCredential.
type RotateCredentialRequest struct {
	Tenant      string `path:"tenant" json:"-"`
	Destination string `path:"destination" json:"-"`
	// The new credential, as a JSON object of up to 16 KiB. If you omit a field that Pushrail can generate, such
	// as a signing secret, it gets a new value, unless you set `keep_secret`. Other omitted fields keep their
	// values.
	Credential map[string]any `json:"credential,omitempty"`
	// Whether to keep the signing secret instead of generating a new one, for example when you renew a client
	// certificate. `credential` must then not contain `secret`, and the response does not contain it. Previous
	// signing secrets expire as planned, unless `overlap` is zero. Needs data format 4. Ignored for destination
	// types that have no signing secret.
	KeepSecret bool `json:"keep_secret,omitempty"`
	// How long the previous credential remains valid, up to 7 days. Defaults to 24 hours. ZeroDuration invalidates
	// all previous credentials immediately. A plain 0 leaves the field unset, unlike ZeroDuration.
	Overlap Duration `json:"overlap,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. For at least 24 hours, a retry with the same ID
	// returns the same credential, or none if it has been rotated again since. If empty, an ID is generated and a
	// retry rotates the credential again.
	RequestID string `json:"request_id,omitempty"`
	// The expected current version, or 0 to accept any version.
	Version int64 `json:"version,omitempty"`
}

// The response of `Destinations.RotateCredential`.
type RotateCredentialResponse struct {
	// The new fields of the credential, as a JSON object. Save them now, because they cannot be retrieved later.
	// Empty if this is a retried request and the credential has since been rotated again.
	Credential string `json:"credential"`
	// The value of `credential` as a JSON object. It is null if that value is empty or encrypted.
	CredentialObject map[string]any `json:"credential_object"`
	// The current state of the destination.
	Destination *Destination `json:"destination"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// RotateIssuerKeyRequest is the argument of Issuer.RotateKey.
type RotateIssuerKeyRequest struct {
	// How long the new key is published before it signs, up to 7 days. Defaults to 24 hours. A plain 0 leaves the
	// field unset, unlike ZeroDuration.
	Overlap Duration `json:"overlap,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// for at least 24 hours. If empty, an ID is generated and a retry counts as a new request.
	RequestID string `json:"request_id,omitempty"`
	// If true, the new key signs immediately and all other keys are withdrawn. Use this if a key has leaked.
	// Cannot be combined with `overlap`.
	Revoke bool `json:"revoke,omitempty"`
}

// The response of `Issuer.RotateKey`.
type RotateIssuerKeyResponse struct {
	// The issuer after the change.
	Issuer *IssuerSettings `json:"issuer"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// A rule that sends a tenant's matching events to a destination.
type Route struct {
	// When the route was created.
	Created *time.Time `json:"created"`
	// The ID of the destination that receives matching events. It must belong to the same tenant.
	Destination string `json:"destination"`
	// Whether the route is disabled. The route never sends events that were published while it was disabled, even
	// after it is enabled again.
	Disabled bool `json:"disabled"`
	// A JavaScript expression that an event must satisfy, such as `data.total > 100`. Up to 32 KiB. Empty means no
	// filter.
	Filter *string `json:"filter"`
	// The first of `patterns`.
	Pattern string `json:"pattern"`
	// The patterns of the event types to match. A pattern consists of segments separated by dots. `*` matches one
	// segment, and `**` matches zero or more. An event that matches several patterns is delivered once. A route
	// has 1 to 256 patterns, with a total size of up to 16 KiB. Up to 32 of the patterns may contain `*`.
	Patterns []string `json:"patterns"`
	// The ID, which is unique within the tenant: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`.
	Route string `json:"route"`
	// The tenant's ID.
	Tenant string `json:"tenant"`
	// The version, which increases with each change. Versions never repeat, even if the route is deleted and its
	// ID is reused.
	Version int64 `json:"version"`
	// One message for each pattern that matches no known event type. Such a pattern often contains a typo. A type
	// is known if it is in the catalogue of event types or occurs among the tenant's newest 1,000 events. Up to 10
	// messages.
	Warnings []string `json:"warnings,omitempty"`
}

// The result of evaluating one route when the event was accepted, or when a backfill selected it.
type RoutingDecision struct {
	// The ID of the backfill job that evaluated the route. Empty if the route was evaluated when the event was
	// accepted.
	BackfillJob *string `json:"backfill_job"`
	// The ID of the route's destination at the time of the evaluation.
	Destination string `json:"destination"`
	// The first 1,024 characters of the filter that the route had when it was evaluated.
	Filter *string `json:"filter"`
	// The error message if the filter failed.
	FilterError *string `json:"filter_error"`
	// The route's pattern that matched the event's type. If none matched, the route's first pattern at the time of
	// the evaluation.
	Pattern string `json:"pattern"`
	// The number of patterns that the route had when it was evaluated.
	PatternCount int64 `json:"pattern_count"`
	// The first 5 of the patterns that the route had when it was evaluated.
	Patterns []string `json:"patterns"`
	// Whether the route matched and, if not, why.
	Reason DecisionReason `json:"reason"`
	// The route's ID.
	Route string `json:"route"`
}

// How a rule classifies a response.
//
// - `delivered`: The delivery succeeded.
// - `transient`: The attempt failed, and the delivery is retried.
// - `permanent`: The attempt failed permanently, and the delivery immediately becomes a dead letter.
type RuleClass string

// The values of RuleClass.
const (
	RuleClassDelivered RuleClass = "delivered"
	RuleClassTransient RuleClass = "transient"
	RuleClassPermanent RuleClass = "permanent"
)

// The event to test with: either a stored event, or one that the request supplies.
type SampleEventInput struct {
	// The event's attributes.
	Attributes map[string]string `json:"attributes,omitempty"`
	// The payload's media type. Defaults to `application/json`.
	ContentType string `json:"content_type,omitempty"`
	// The ID (`evt_…`) of a stored event, which must not be private. If empty, the other fields define the
	// event.
	Event string `json:"event,omitempty"`
	// The event type.
	EventType string `json:"event_type,omitempty"`
	// The payload.
	Payload Bytes `json:"payload,omitempty"`
}

// SetContactsRequest is the argument of Emails.SetContacts.
type SetContactsRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// Up to 5 different addresses such as `ops@example.com`, each of up to 254 ASCII characters and without a
	// display name. An empty list removes all contacts.
	Addresses []string `json:"addresses,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry
	// counts as a new request.
	RequestID string `json:"request_id,omitempty"`
}

// The response of `Emails.SetContacts`.
type SetContactsResponse struct {
	// The contacts that this request set.
	Contacts *Contacts `json:"contacts"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// SetIssuerRequest is the argument of Issuer.Set.
type SetIssuerRequest struct {
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// for at least 24 hours. If empty, an ID is generated and a retry counts as a new request.
	RequestID string `json:"request_id,omitempty"`
	// The URL at which clouds reach the nodes' HTTP port, such as `https://events.example.com`, up to 255 bytes.
	// It must use `https` unless its host is a loopback address. It can have a path, but no query. A trailing
	// slash is removed.
	URL string `json:"url,omitempty"`
}

// The response of `Issuer.Set`.
type SetIssuerResponse struct {
	// The issuer after the change.
	Issuer *IssuerSettings `json:"issuer"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// SetupKindRequest is the argument of Kinds.Setup.
type SetupKindRequest struct {
	Kind string `path:"kind" json:"-"`
	// The credential fields that you have chosen so far, as a JSON object of up to 16 KiB. The steps use only
	// fields that contain a name, such as `user`. They never contain a secret, so you can omit passwords and keys.
	Credential map[string]any `json:"credential,omitempty"`
	// An event type, which replaces `{type}` in the name of a table or topic. Defaults to `order.paid`.
	EventType string `json:"event_type,omitempty"`
	// The settings that you have chosen so far, as a JSON object of up to 16 KiB. If a setting is missing or
	// invalid, the steps use an example value instead.
	Settings map[string]any `json:"settings,omitempty"`
	// The tenant's ID, which replaces `{tenant}` in names. Defaults to `TENANT`. Steps for keyless access contain
	// this tenant's subject if your API key can read the tenant, and a placeholder otherwise.
	TenantName string `json:"tenant_name,omitempty"`
}

// The response of `Kinds.Setup`.
type SetupKindResponse struct {
	// The URL of the cluster's OpenID Connect issuer, which steps for keyless access contain. Empty if the issuer
	// is off.
	Issuer *string `json:"issuer"`
	// The steps, in order.
	Steps []SetupStep `json:"steps"`
	// The invalid fields, each with the reason why it is invalid. The steps do not use the values of these fields.
	Warnings []string `json:"warnings"`
}

// One step that prepares the receiving system.
type SetupStep struct {
	// The statements, commands or policy to copy. Empty if the step has none.
	Code string `json:"code"`
	// The language of `code`: `sql`, `sh`, `json`, `js` or `text`. Empty if the step has no code.
	Language string `json:"language"`
	// What to do. Text between backticks is code.
	Text string `json:"text"`
}

// StartBackupRequest is the argument of Maintenance.StartBackup.
type StartBackupRequest struct {
	// Whether to also return `state`, and the `fingerprint` of each file. An incremental backup needs them,
	// because it does not read every file.
	Incremental bool `json:"incremental,omitempty"`
}

// The response of `Maintenance.StartBackup`.
type StartBackupResponse struct {
	// The backup's ID.
	Backup string `json:"backup"`
	// The cluster's ID, as 32 hexadecimal digits.
	Cluster string `json:"cluster"`
	// The files to read.
	Files []BackupFile `json:"files"`
	// The ID of the node that has the files.
	Node int64 `json:"node"`
	// The state that the files contain. Set only for an incremental backup.
	State *BackupState `json:"state"`
}

// StartDeadLetterJobRequest is the argument of DeadLetters.StartJob.
type StartDeadLetterJobRequest struct {
	Tenant      string `path:"tenant" json:"-"`
	Destination string `path:"destination" json:"-"`
	// If set, the job covers only dead letters whose last attempt failed with this cause.
	Cause Cause `json:"cause,omitempty"`
	// Includes only events whose type matches this pattern, such as `order.*`, or one of several separated by
	// commas. Requires data format 4. Over gRPC, nodes of versions before 0.3.0 ignore this field and include all
	// types.
	EventType string `json:"event_type,omitempty"`
	// Whether to replay or discard the dead letters.
	Kind DeadLetterJobKind `json:"kind,omitempty"`
	// The job's maximum rate in events per second, up to 2,500. If 0, the job runs as fast as the destination
	// allows.
	RateLimit int64 `json:"rate_limit,omitempty"`
	// Applies to deliveries that became dead letters because a route's filter failed. By default, a replay sends
	// them without running the filter again. If true, each such delivery is first checked against the
	// destination's current routes and filters. If they exclude the event, the delivery is cancelled. If a filter
	// fails again, the delivery becomes a dead letter again. Requires data format 3.
	Refilter bool `json:"refilter,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns
	// the original response. If empty, an ID is generated and a retry counts as a new request.
	RequestID string `json:"request_id,omitempty"`
	// If true, the replay runs the destination's current transform instead of resending the payload that was sent
	// before.
	Retransform bool `json:"retransform,omitempty"`
}

// The response of `DeadLetters.StartJob`.
type StartDeadLetterJobResponse struct {
	// The current state of the job.
	Job *DeadLetterJob `json:"job"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// How statistics are grouped into rows.
//
// - `tenant`: By tenant.
// - `destination`: By destination.
// - `kind`: By destination type, such as `webhook`.
type StatsGroup string

// The values of StatsGroup.
const (
	StatsGroupTenant      StatsGroup = "tenant"
	StatsGroupDestination StatsGroup = "destination"
	StatsGroupKind        StatsGroup = "kind"
)

// The statistics of one group in one interval.
type StatsRow struct {
	// The start of the interval.
	Begins *time.Time `json:"begins"`
	// The number of deliveries that became dead letters.
	Dead int64 `json:"dead"`
	// The number of successful deliveries.
	Delivered int64 `json:"delivered"`
	// The destination's ID. Empty unless rows are grouped by destination.
	Destination string `json:"destination"`
	// The number of failed attempts, whether or not they were retried.
	FailedAttempts int64 `json:"failed_attempts"`
	// The destination type. Empty if rows are grouped by tenant.
	Kind string `json:"kind"`
	// The mean duration of the attempts. Unset if there were none.
	Mean *Duration `json:"mean"`
	// The duration of the slowest attempt. Unset if there were none.
	Slowest *Duration `json:"slowest"`
	// The tenant's ID. Empty unless rows are grouped by tenant or destination.
	Tenant string `json:"tenant"`
}

// The route that is created together with a destination.
type SubscriptionInput struct {
	// A JavaScript expression that an event must satisfy, such as `data.total > 100`. Up to 32 KiB. Empty means no
	// filter.
	Filter string `json:"filter,omitempty"`
	// The event types to send, such as `order.paid`, `order.*`, or `**` for all events. Required. An entry may
	// contain several patterns separated by commas. The limits of `Route.patterns` apply.
	Patterns []string `json:"patterns,omitempty"`
	// The ID to assign to the route. Generated if empty.
	Route string `json:"route,omitempty"`
}

// One of your customers. Each tenant's data is isolated from that of other tenants.
type Tenant struct {
	// When the tenant was created.
	Created *time.Time `json:"created"`
	// Whether the tenant and all its data are being deleted.
	Deleting bool `json:"deleting"`
	// A description for your own use, up to 1,024 bytes.
	Description string `json:"description"`
	// The number of destinations. A tenant can have up to 100,000.
	Destinations int64 `json:"destinations"`
	// The customer's human-readable name, such as `Acme Inc.` Up to 256 bytes. Empty if there is none.
	DisplayName string `json:"display_name"`
	// Name-value pairs by which you can filter tenants.
	Labels map[string]string `json:"labels"`
	// The tenant's limits on publishing.
	Quota *Quota `json:"quota"`
	// Up to 8 public keys (`age1…`) for the age encryption format. The payloads of new events are encrypted with
	// these keys, which makes the events private. If the list is empty, new events are not private.
	Recipients []string `json:"recipients"`
	// How long the tenant's data is kept, with defaults filled in.
	Retention *Retention `json:"retention"`
	// The number of routes. A tenant can have up to 256.
	Routes int64 `json:"routes"`
	// The tenant's ID: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`.
	Tenant string `json:"tenant"`
	// The version, which increases with each change. Versions never repeat, even if the tenant is deleted and its
	// ID is reused.
	Version int64 `json:"version"`
}

// The receiver's response to a test.
type TestAnswer struct {
	// The start of the body: up to 16 KiB after a failure, and 1 KiB after a success.
	Excerpt string `json:"excerpt"`
	// Whether the body was longer than `excerpt`.
	ExcerptCut bool `json:"excerpt_cut"`
	// The first 16 KiB of the headers.
	Headers []TestHeader `json:"headers"`
	// The protocol, such as `HTTP/1.1` or `HTTP/2`.
	Protocol string `json:"protocol"`
	// The status code.
	Status int64 `json:"status"`
}

// TestDestinationRequest is the argument of Destinations.Test.
type TestDestinationRequest struct {
	Tenant      string `path:"tenant" json:"-"`
	Destination string `path:"destination" json:"-"`
	// The consistency with which the destination's settings are read. Defaults to `linearizable`.
	Consistency Consistency `json:"consistency,omitempty"`
	// The test event's type. Set it if the topic, table or other target depends on the type. Defaults to
	// `pushrail.test`.
	EventType string `json:"event_type,omitempty"`
	// If true, the payload is the example that is registered for `event_type` in the catalogue of event types. The
	// call fails if that type has no example. By default, the payload is a small object that identifies the test.
	Example bool `json:"example,omitempty"`
}

// The response of `Destinations.Test`.
type TestDestinationResponse struct {
	// The receiver's response. Unset if there was none.
	Answer *TestAnswer `json:"answer"`
	// The consistency token of the state that the settings were read from.
	Applied string `json:"applied"`
	// The error message, up to 1 KiB.
	Detail string `json:"detail"`
	// The test event's ID (`test_…`), as it was sent to the receiver.
	Event string `json:"event"`
	// Why a real attempt with this result would have failed. Unset if it would have succeeded.
	Failure *Failure `json:"failure"`
	// The ID of the node that sent the test event, which is the node that you called.
	Node int64 `json:"node"`
	// The network address that the node connected to.
	Remote string `json:"remote"`
	// The request that was sent.
	Request *TestRequest `json:"request"`
	// The delay that the receiver requested, for example with `Retry-After`.
	RetryAfter *Duration `json:"retry_after"`
	// How long the test took.
	Took *Duration `json:"took"`
}

// TestDraftRequest is the argument of Destinations.TestDraft.
type TestDraftRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// The destination's credential, as a JSON object of up to 16 KiB. Its fields depend on the destination type.
	// If you omit a webhook's signing secret, the request is signed with a random secret that is then discarded.
	Credential map[string]any `json:"credential,omitempty"`
	// The ID that you plan to give the destination. Optional. It is used only in the test event's payload.
	Destination string `json:"destination,omitempty"`
	// The test event's type. Set it if the topic, table or other target depends on the type. Defaults to
	// `pushrail.test`.
	EventType string `json:"event_type,omitempty"`
	// If true, the payload is the example that is registered for `event_type` in the catalogue of event types.
	Example bool `json:"example,omitempty"`
	// The destination type, such as `webhook`.
	Kind string `json:"kind,omitempty"`
	// The destination's settings, as a JSON object of up to 16 KiB. The fields depend on the destination type.
	Settings map[string]any `json:"settings,omitempty"`
}

// The response of `Destinations.TestDraft`.
type TestDraftResponse struct {
	// The request, the receiver's response and the outcome.
	Result *TestDestinationResponse `json:"result"`
}

// A header of a test's request or response.
type TestHeader struct {
	// The header's name, in lowercase.
	Name string `json:"name"`
	// The header's value. Values from the credential are shown as `(hidden)`.
	Value string `json:"value"`
}

// The request that a test sent.
type TestRequest struct {
	// The request's body.
	Body string `json:"body"`
	// The request's headers. They include the signature, but never the signing secret.
	Headers []TestHeader `json:"headers"`
	// The request's method.
	Method string `json:"method"`
	// The request's URL.
	URL string `json:"url"`
}

// TestRouteRequest is the argument of Routes.Test.
type TestRouteRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// The filter to test, as a JavaScript expression.
	Filter *string `json:"filter,omitempty"`
	// The event types to match. Separate several patterns with commas. If you set none of `pattern`, `patterns`
	// and `route`, all types match.
	Pattern *string `json:"pattern,omitempty"`
	// The patterns to test. The limits of `Route.patterns` apply. If you also set `pattern`, it must equal the
	// first entry of this list.
	Patterns []string `json:"patterns,omitempty"`
	// The ID of an existing route. If set, its patterns and filter are used unless the request overrides them.
	Route string `json:"route,omitempty"`
	// The event to test with. Defaults to the newest stored event that matches a pattern.
	Sample *SampleEventInput `json:"sample,omitempty"`
}

// The response of `Routes.Test`.
type TestRouteResponse struct {
	// Whether the route in the request is disabled. If so, the results show what the route would do if it were
	// enabled.
	Disabled bool `json:"disabled"`
	// The error message if the filter failed.
	Error *string `json:"error"`
	// The ID of the stored event that was used. Empty if the request supplied the event, or if there was no event.
	Event *string `json:"event"`
	// Whether both a pattern and the filter match the event. Unset if there was no event to test with.
	Matches *bool `json:"matches"`
	// The results for the tenant's most recent events.
	Recent *RecentEvents `json:"recent"`
	// Whether a pattern matches the event's type.
	TypeMatches bool `json:"type_matches"`
	// One message for each pattern that matches no known event type, as in `Route.warnings`.
	Warnings []string `json:"warnings,omitempty"`
}

// The color theme of the portal.
//
// - `system`: Light or dark, according to the visitor's system setting.
// - `light`: Always light.
// - `dark`: Always dark.
type Theme string

// The values of Theme.
const (
	ThemeSystem Theme = "system"
	ThemeLight  Theme = "light"
	ThemeDark   Theme = "dark"
)

// The result of a transform.
type TransformResult struct {
	// Whether the transform cancelled the delivery, so that nothing would be sent.
	Cancel bool `json:"cancel"`
	// The body's media type.
	ContentType string `json:"content_type"`
	// Headers that are sent in addition to the destination's.
	Headers map[string]string `json:"headers"`
	// The HTTP method that the transform set. If empty, the destination's method is used.
	Method *string `json:"method"`
	// The body that would be sent.
	Payload Bytes `json:"payload"`
	// The URL that the transform set. If empty, the destination's URL is used.
	URL *string `json:"url"`
}

// UpdateDestinationRequest is the argument of Destinations.Update.
type UpdateDestinationRequest struct {
	Tenant      string `path:"tenant" json:"-"`
	Destination string `path:"destination" json:"-"`
	// The maximum number of concurrent requests, up to 256. 0 selects the default of 16. A `snowflake` destination
	// treats the value 16 as 2.
	Concurrency *int64 `json:"concurrency,omitempty"`
	// A description for your own use, up to 1,024 bytes.
	Description *string `json:"description,omitempty"`
	// The destination is disabled automatically once all its attempts have failed for this long: 1 hour to 30
	// days. Zero means that it is never disabled for this reason.
	DisableAfter *Duration `json:"disable_after,omitempty"`
	// Whether a dead letter blocks later events with the same ordering key.
	HoldBehindDead *bool `json:"hold_behind_dead,omitempty"`
	// The new labels, which replace all existing ones.
	Labels *Labels `json:"labels,omitempty"`
	// The maximum average number of events per second, up to 1,000,000. If 0, only the destination type's own
	// limit applies, if it has one.
	RateLimit *int64 `json:"rate_limit,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry
	// counts as a new request.
	RequestID string `json:"request_id,omitempty"`
	// Changes to the retry policy. A field that you leave unset keeps its current value, and so does `factor` if
	// you set it to 0. To switch from explicit to exponential delays, set all fields of `exponential`.
	Retry *RetryPolicyInput `json:"retry,omitempty"`
	// If true, the retry policy is reset to its defaults before `retry` is applied.
	RetryReset bool `json:"retry_reset,omitempty"`
	// The settings to change, as a JSON object. Each field of the object replaces the whole setting of that name.
	// A null value resets the setting to its default. The resulting settings can be up to 16 KiB in size.
	Settings *map[string]any `json:"settings,omitempty"`
	// JavaScript that changes what is sent for each event: an expression, or a function named `handler`. Up to 32
	// KiB. Empty means no transform.
	Transform *string `json:"transform,omitempty"`
	// The expected current version, as returned by Get, List or the previous change.
	Version int64 `json:"version,omitempty"`
}

// The response of `Destinations.Update`.
type UpdateDestinationResponse struct {
	// The current state of the destination.
	Destination *Destination `json:"destination"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// UpdateEventTypeRequest is the argument of EventTypes.Update.
type UpdateEventTypeRequest struct {
	EventType string `path:"event_type" json:"-"`
	// Whether tenants should stop subscribing to this type.
	Deprecated *bool `json:"deprecated,omitempty"`
	// A plain-text description of when events of this type are sent. Up to 8 KiB.
	Description *string `json:"description,omitempty"`
	// An example of the payload, as JSON of up to 256 KiB without whitespace. json.RawMessage("null") removes the
	// example.
	Example json.RawMessage `json:"example,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry
	// counts as a new request.
	RequestID string `json:"request_id,omitempty"`
	// The JSON Schema of the payload, up to 512 KiB without whitespace. A pointer to a nil map removes the schema.
	Schema *map[string]any `json:"schema,omitempty"`
	// The expected current version, as returned by Get, List or the previous change.
	Version int64 `json:"version,omitempty"`
}

// The response of `EventTypes.Update`.
type UpdateEventTypeResponse struct {
	// The current state of the event type.
	EventType *EventType `json:"event_type"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// UpdateMemberRequest is the argument of Cluster.UpdateMember.
type UpdateMemberRequest struct {
	Node string `path:"node" json:"-"`
	// The member's ID and all its addresses.
	Member *MemberAddressesInput `json:"member,omitempty"`
}

// The response of `Cluster.UpdateMember`.
type UpdateMemberResponse struct {
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// UpdatePortalSettingsRequest is the argument of Portal.UpdateSettings.
type UpdatePortalSettingsRequest struct {
	// The color of buttons and links, as `#rrggbb` or `#rgb`. The portal lightens or darkens it where text would
	// otherwise be hard to read. An empty string restores the default.
	Accent *string `json:"accent,omitempty"`
	// Whether customers can add and change filters. Existing filters keep working.
	Filters *bool `json:"filters,omitempty"`
	// The destination types that customers can add. They replace the previous list. If empty, the list is
	// unchanged.
	Kinds *[]string `json:"kinds,omitempty"`
	// If true, customers can add all destination types. Cannot be combined with `kinds`.
	KindsReset bool `json:"kinds_reset,omitempty"`
	// Your product's logo: a PNG, JPEG, WebP or SVG image of up to 64 KiB. If empty, the logo is unchanged.
	Logo *Bytes `json:"logo,omitempty"`
	// If true, the logo is removed. Cannot be combined with `logo`.
	LogoReset bool `json:"logo_reset,omitempty"`
	// Your product's name, up to 64 characters. An empty string removes the name.
	Name *string `json:"name,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry
	// counts as a new request.
	RequestID string `json:"request_id,omitempty"`
	// The theme. If unspecified, the theme is unchanged.
	Theme Theme `json:"theme,omitempty"`
	// Whether customers can add and change transforms. Existing transforms keep working.
	Transforms *bool `json:"transforms,omitempty"`
	// The expected current version, or 0 to accept any version.
	Version int64 `json:"version,omitempty"`
}

// The response of `Portal.UpdateSettings`.
type UpdatePortalSettingsResponse struct {
	// The current settings.
	Settings *PortalSettings `json:"settings"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// UpdateRouteRequest is the argument of Routes.Update.
type UpdateRouteRequest struct {
	Tenant string `path:"tenant" json:"-"`
	Route  string `path:"route" json:"-"`
	// The ID of the destination that receives matching events. It must belong to the same tenant.
	Destination *string `json:"destination,omitempty"`
	// Set to true to disable the route, or to false to enable it. Disabling a route requires data format 3.
	Disabled *bool `json:"disabled,omitempty"`
	// A JavaScript expression that an event must satisfy, such as `data.total > 100`. Up to 32 KiB. Empty means no
	// filter. If you change the filter, it is rejected if it assigns a value to part of the event or refers to an
	// undefined name.
	Filter *string `json:"filter,omitempty"`
	// The event types to match, such as `order.paid` (exactly this type), `order.*` (one more segment) or
	// `order.**` (zero or more segments). Separate several patterns with commas. The value replaces all of the
	// route's patterns. However, if it equals the route's first pattern, all current patterns are kept.
	Pattern *string `json:"pattern,omitempty"`
	// The route's new patterns, which replace the current ones. The limits of `Route.patterns` apply, and more
	// than one pattern requires data format 3. If this list is empty or equals the current list, the patterns
	// change only if you set `pattern`. If you change this list and also set `pattern`, then `pattern` must equal
	// the first entry of either the new list or the current list.
	Patterns []string `json:"patterns,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry
	// counts as a new request.
	RequestID string `json:"request_id,omitempty"`
	// The expected current version, as returned by Get, List or the previous change.
	Version int64 `json:"version,omitempty"`
}

// The response of `Routes.Update`.
type UpdateRouteResponse struct {
	// The current state of the route.
	Route *Route `json:"route"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// UpdateTenantRequest is the argument of Tenants.Update.
type UpdateTenantRequest struct {
	Tenant string `path:"tenant" json:"-"`
	// A description for your own use, up to 1,024 bytes.
	Description *string `json:"description,omitempty"`
	// The customer's human-readable name, up to 256 bytes. An empty string removes it. Requires data format 3.
	DisplayName *string `json:"display_name,omitempty"`
	// The new labels, which replace all existing ones. Requires data format 3.
	Labels *Labels `json:"labels,omitempty"`
	// The new quota, which replaces all existing limits.
	Quota *QuotaInput `json:"quota,omitempty"`
	// Up to 8 public keys for the age encryption format. The payloads of new events are encrypted with these keys.
	// They replace the previous list. If empty, the list is unchanged.
	Recipients *[]string `json:"recipients,omitempty"`
	// If true, the list of `recipients` is cleared, so new events are no longer private. Existing private events
	// remain encrypted.
	RecipientsReset bool `json:"recipients_reset,omitempty"`
	// An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect
	// for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry
	// counts as a new request.
	RequestID string `json:"request_id,omitempty"`
	// Changes to the retention periods. Unset fields keep their values. A new period also applies to existing
	// data. If it is shorter, older data is deleted within an hour, and older idempotency keys are forgotten
	// immediately. If it is longer, data that has not been deleted yet is kept for the new period.
	Retention *RetentionInput `json:"retention,omitempty"`
	// If true, all retention periods are reset to their defaults before `retention` is applied. If a later version
	// of Pushrail changes a default, a period that was reset changes with it.
	RetentionReset bool `json:"retention_reset,omitempty"`
	// The expected current version, as returned by Get, List or the previous change.
	Version int64 `json:"version,omitempty"`
}

// The response of `Tenants.Update`.
type UpdateTenantResponse struct {
	// The current state of the tenant.
	Tenant *Tenant `json:"tenant"`
	// A consistency token. Pass it as `consistency.at_least` to read this change from any node.
	Token string `json:"token"`
}

// Verdict has at most one field set.
type Verdict struct {
	// A retry is scheduled.
	Retry *VerdictRetry `json:"retry,omitempty"`
	// The delivery becomes a dead letter.
	Bury *VerdictBury `json:"bury,omitempty"`
	// The name of a variant that has no data:
	// - `settle`: The delivery succeeded.
	Name string `json:"-"`
}

// MarshalJSON implements json.Marshaler.
func (c Verdict) MarshalJSON() ([]byte, error) {
	type plain Verdict
	return marshalChoice(c.Name, plain(c))
}

// UnmarshalJSON implements json.Unmarshaler.
func (c *Verdict) UnmarshalJSON(data []byte) error {
	type plain Verdict
	return unmarshalChoice(data, &c.Name, (*plain)(c))
}

// The delivery becomes a dead letter.
type VerdictBury struct {
	// Why the delivery becomes a dead letter.
	Reason DeathReason `json:"reason"`
}

// The delivery is retried.
type VerdictRetry struct {
	// The delay before the retry, measured from when this attempt was recorded.
	After *Duration `json:"after"`
	// The number of retries per run that the retry policy allowed at the time.
	RetriesMax int64 `json:"retries_max"`
}

// The result of a comparison.
//
// - `running`: Digests are still being computed.
// - `agreed`: All members have the same digest.
// - `incomplete`: The reported digests match, but at least one member did not report one.
// - `diverged`: A majority of the members have the same digest, but one member's digest differs. That member
// stops.
// - `no_majority`: The digests differ, and no majority of the members has the same digest. All nodes keep
// running.
type VerificationOutcome string

// The values of VerificationOutcome.
const (
	VerificationOutcomeRunning    VerificationOutcome = "running"
	VerificationOutcomeAgreed     VerificationOutcome = "agreed"
	VerificationOutcomeIncomplete VerificationOutcome = "incomplete"
	VerificationOutcomeDiverged   VerificationOutcome = "diverged"
	VerificationOutcomeNoMajority VerificationOutcome = "no_majority"
)

// VerifyClusterRequest is the argument of Maintenance.Verify.
type VerifyClusterRequest struct {
}

// The response of `Maintenance.Verify`.
type VerifyClusterResponse struct {
	// The log index at which the states are compared.
	Index int64 `json:"index"`
}

// What an attempt waits for besides its due time.
//
// - `circuit_breaker`: The destination is failing, and receives only single events as probes.
// - `throttling`: The destination is slowed down, because it responded with 429 or a similar error.
// - `rate_limit`: The destination's rate limit.
// - `batch`: The batch is not full yet.
// - `concurrency`: Earlier deliveries use up the destination's concurrency.
// - `recovery`: A recovery has yet to replay earlier events with the same ordering key.
type WaitReason string

// The values of WaitReason.
const (
	WaitReasonCircuitBreaker WaitReason = "circuit_breaker"
	WaitReasonThrottling     WaitReason = "throttling"
	WaitReasonRateLimit      WaitReason = "rate_limit"
	WaitReasonBatch          WaitReason = "batch"
	WaitReasonConcurrency    WaitReason = "concurrency"
	WaitReasonRecovery       WaitReason = "recovery"
)

// An event to publish.
type newEventInput struct {
	// Name-value pairs that describe the event. They are sent as message attributes or headers if the destination
	// supports them, and remain visible after the payload is deleted. Up to 32 entries and 4 KiB in total. A name
	// has 1 to 64 characters from A-Z, a-z, 0-9, `-`, `_` and `.`, and a value has up to 512 bytes. The attributes
	// `source` and `subject` correspond to those of CloudEvents.
	Attributes map[string]string `json:"attributes,omitempty"`
	// The payload's media type, which is passed on unchanged. Up to 256 bytes of printable ASCII, without leading
	// or trailing spaces. Defaults to `application/json`.
	ContentType string `json:"content_type,omitempty"`
	// The earliest time at which to send the event, up to 30 days in the future. By default, it is sent
	// immediately.
	DeliverAt *time.Time `json:"deliver_at,omitempty"`
	// The event type, such as `order.paid`, up to 256 bytes. It has 1 to 16 segments separated by dots, each made
	// of A-Z, a-z, 0-9, `_` and `-`.
	EventType string `json:"event_type,omitempty"`
	// The time after which no attempt starts. A delivery that has not succeeded by then becomes a dead letter. A
	// replay that starts after this time still sends the event.
	ExpiresAt *time.Time `json:"expires_at,omitempty"`
	// An optional key that makes the request safe to retry, up to 256 bytes. Each tenant has its own keys. They
	// are remembered for 24 hours by default, and the tenant's retention settings can change this period to
	// between 1 hour and 7 days.
	IdempotencyKey string `json:"idempotency_key,omitempty"`
	// An optional key that keeps related events in order, up to 128 bytes. Every destination receives events with
	// the same key in the order in which they were accepted, even across retries and node failures. A duplicate
	// can still arrive after later events. If a delivery becomes a dead letter, the next event is sent unless
	// `hold_behind_dead` is true for the destination.
	OrderingKey string `json:"ordering_key,omitempty"`
	// The payload, which can contain any bytes and can be empty. The size limit is 256 KiB by default, and a node
	// can be configured to accept up to 1 MiB.
	Payload Bytes `json:"payload,omitempty"`
	// The tenant's ID.
	Tenant string `json:"tenant,omitempty"`
	// When the event happened. Defaults to when it is accepted.
	Time *time.Time `json:"time,omitempty"`
}

// The response of `Publisher.PublishBatch`.
type publishBatchResponse struct {
	// One result for each event, in the order of the request.
	Results []publishResult `json:"results"`
}

// The response of `Publisher.Publish`.
type publishResponse struct {
	// The acknowledgement that the event is stored.
	Receipt *Receipt `json:"receipt"`
}

// publishResult has at most one field set.
type publishResult struct {
	// The event was accepted.
	Accepted *Receipt `json:"accepted,omitempty"`
	// The event was rejected, or its outcome is unknown. The details are the same as in an error of `Publish`.
	Error *problem `json:"error,omitempty"`
}
