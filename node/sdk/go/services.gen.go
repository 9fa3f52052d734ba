// Code generated from the OpenAPI document by internal/generate. DO NOT EDIT.

package pushrail

import (
	"context"
)

// Services has a field for each service of the API.
type Services struct {
	APIKeys      APIKeysService
	Attempts     AttemptsService
	Changes      ChangesService
	Cluster      ClusterService
	DeadLetters  DeadLettersService
	Deliveries   DeliveriesService
	Destinations DestinationsService
	Emails       EmailsService
	EventTypes   EventTypesService
	Events       EventsService
	Issuer       IssuerService
	Kinds        KindsService
	Maintenance  MaintenanceService
	Nodes        NodesService
	Portal       PortalService
	Routes       RoutesService
	Stats        StatsService
	Tenants      TenantsService
}

func newServices(client *Client) Services {
	return Services{
		APIKeys:      APIKeysService{client},
		Attempts:     AttemptsService{client},
		Changes:      ChangesService{client},
		Cluster:      ClusterService{client},
		DeadLetters:  DeadLettersService{client},
		Deliveries:   DeliveriesService{client},
		Destinations: DestinationsService{client},
		Emails:       EmailsService{client},
		EventTypes:   EventTypesService{client},
		Events:       EventsService{client},
		Issuer:       IssuerService{client},
		Kinds:        KindsService{client},
		Maintenance:  MaintenanceService{client},
		Nodes:        NodesService{client},
		Portal:       PortalService{client},
		Routes:       RoutesService{client},
		Stats:        StatsService{client},
		Tenants:      TenantsService{client},
	}
}

// APIKeysService has the methods of Client.APIKeys.
type APIKeysService struct{ client *Client }

// List lists API keys, without their secrets. They are sorted by ID.
func (s APIKeysService) List(ctx context.Context, request ListAPIKeysRequest) List[ListAPIKeysResponse, APIKey] {
	return List[ListAPIKeysResponse, APIKey]{
		fetch: func(pageToken string) (*ListAPIKeysResponse, error) {
			request := request
			if pageToken != "" {
				request.PageToken = pageToken
			}
			request.Consistency = s.client.consistency(request.Consistency)
			return invoke[ListAPIKeysResponse](ctx, s.client, call{method: "GET", path: "/v1/api-keys", isRead: true}, request)
		},
		split: func(page *ListAPIKeysResponse) ([]APIKey, string) { return page.APIKeys, page.NextPageToken },
	}
}

// Create creates an API key. Its secret is returned only in this response. Fails with ALREADY_EXISTS if the ID
// is in use.
func (s APIKeysService) Create(ctx context.Context, request CreateAPIKeyRequest) (*CreateAPIKeyResponse, error) {
	return invoke[CreateAPIKeyResponse](ctx, s.client, call{method: "POST", path: "/v1/api-keys"}, request)
}

// Revoke revokes an API key. Once the call returns, no node accepts the key.
func (s APIKeysService) Revoke(ctx context.Context, request RevokeAPIKeyRequest) (*RevokeAPIKeyResponse, error) {
	return invoke[RevokeAPIKeyResponse](ctx, s.client, call{method: "DELETE", path: "/v1/api-keys/{api_key}"}, request)
}

// Get returns an API key, without its secret.
func (s APIKeysService) Get(ctx context.Context, request GetAPIKeyRequest) (*GetAPIKeyResponse, error) {
	request.Consistency = s.client.consistency(request.Consistency)
	return invoke[GetAPIKeyResponse](ctx, s.client, call{method: "GET", path: "/v1/api-keys/{api_key}", isRead: true}, request)
}

// ListDenied lists denied requests, newest first. There is one row for each key, node and minute. All requests
// without a valid key share one row per minute. Rows are kept for 90 days.
func (s APIKeysService) ListDenied(ctx context.Context, request ListDeniedRequest) List[ListDeniedResponse, DeniedRequests] {
	return List[ListDeniedResponse, DeniedRequests]{
		fetch: func(pageToken string) (*ListDeniedResponse, error) {
			request := request
			if pageToken != "" {
				request.PageToken = pageToken
			}
			request.Consistency = s.client.consistency(request.Consistency)
			return invoke[ListDeniedResponse](ctx, s.client, call{method: "GET", path: "/v1/denied-requests", isRead: true}, request)
		},
		split: func(page *ListDeniedResponse) ([]DeniedRequests, string) { return page.Denied, page.NextPageToken },
	}
}

// CreatePortalLink creates a portal link, which gives a visitor access to one tenant's pages in the console
// without an API key. The link must be opened within 10 minutes. The link and its sessions stop working if the
// caller's key expires or is revoked. Pushrail does not store the link.
func (s APIKeysService) CreatePortalLink(ctx context.Context, request CreatePortalLinkRequest) (*CreatePortalLinkResponse, error) {
	return invoke[CreatePortalLinkResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/portal-links", isRead: true}, request)
}

// AttemptsService has the methods of Client.Attempts.
type AttemptsService struct{ client *Client }

// List lists a tenant's attempts. You can filter by event, destination and time, or wait for new attempts.
// Searches for failed attempts, including searches by cause or status, use an index. Other searches scan a
// limited number of attempts per call, so a page can be short or empty even if more matches exist.
// `searched_to` in the response shows how far the search has reached.
func (s AttemptsService) List(ctx context.Context, request ListAttemptsRequest) List[ListAttemptsResponse, Attempt] {
	return List[ListAttemptsResponse, Attempt]{
		fetch: func(pageToken string) (*ListAttemptsResponse, error) {
			request := request
			if pageToken != "" {
				request.PageToken = pageToken
			}
			request.Consistency = s.client.consistency(request.Consistency)
			return invoke[ListAttemptsResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/attempts", isRead: true, wait: request.Wait}, request)
		},
		split: func(page *ListAttemptsResponse) ([]Attempt, string) { return page.Attempts, page.NextPageToken },
	}
}

// ChangesService has the methods of Client.Changes.
type ChangesService struct{ client *Client }

// List lists entries of the change log. An entry is kept even after the object that it describes is deleted.
// Each call scans up to 10,000 changes, so a page can be short or empty even if more matches exist.
func (s ChangesService) List(ctx context.Context, request ListChangesRequest) List[ListChangesResponse, Change] {
	return List[ListChangesResponse, Change]{
		fetch: func(pageToken string) (*ListChangesResponse, error) {
			request := request
			if pageToken != "" {
				request.PageToken = pageToken
			}
			request.Consistency = s.client.consistency(request.Consistency)
			return invoke[ListChangesResponse](ctx, s.client, call{method: "GET", path: "/v1/changes", isRead: true}, request)
		},
		split: func(page *ListChangesResponse) ([]Change, string) { return page.Changes, page.NextPageToken },
	}
}

// ClusterService has the methods of Client.Cluster.
type ClusterService struct{ client *Client }

// Status returns the status of the cluster and its members. The information comes from the leader. If there is
// no leader, the node reports what it knows itself.
func (s ClusterService) Status(ctx context.Context, request ClusterStatusRequest) (*ClusterStatusResponse, error) {
	return invoke[ClusterStatusResponse](ctx, s.client, call{method: "GET", path: "/v1/cluster", isRead: true}, request)
}

// AddMember adds a node to the cluster. The node must be running with an empty data directory and an ID that
// no member has ever had. The call returns once the change is accepted. The node then copies the data, and
// becomes a voter when it has caught up. `Status` shows its progress. Repeating the call has no effect. Fails
// with FAILED_PRECONDITION, reason MEMBERS_UNFIT, if the node is not reachable at its addresses or belongs to
// another cluster.
func (s ClusterService) AddMember(ctx context.Context, request AddMemberRequest) (*AddMemberResponse, error) {
	return invoke[AddMemberResponse](ctx, s.client, call{method: "POST", path: "/v1/cluster/members"}, request)
}

// RemoveMember permanently removes a member. The member does not have to be running. Its shards move to other
// nodes first, and its ID can never be reused. Repeating the call has no effect. Fails with
// FAILED_PRECONDITION, reason QUORUM_AT_RISK, unless a majority of the remaining members is reachable.
func (s ClusterService) RemoveMember(ctx context.Context, request RemoveMemberRequest) (*RemoveMemberResponse, error) {
	return invoke[RemoveMemberResponse](ctx, s.client, call{method: "DELETE", path: "/v1/cluster/members/{node}"}, request)
}

// UpdateMember updates a member's addresses. Call it after you have started the member at its new addresses.
// Repeating the call has no effect.
func (s ClusterService) UpdateMember(ctx context.Context, request UpdateMemberRequest) (*UpdateMemberResponse, error) {
	return invoke[UpdateMemberResponse](ctx, s.client, call{method: "PATCH", path: "/v1/cluster/members/{node}"}, request)
}

// ReplaceMember replaces a member with a new node. This combines `AddMember` and `RemoveMember`, and keeps the
// old member until the new one has caught up.
func (s ClusterService) ReplaceMember(ctx context.Context, request ReplaceMemberRequest) (*ReplaceMemberResponse, error) {
	return invoke[ReplaceMemberResponse](ctx, s.client, call{method: "POST", path: "/v1/cluster/members/{node}:replace"}, request)
}

// Init forms a new cluster. All members must be running and reachable at the given addresses, and the node
// that you call must be one of them. Repeating the call with the same members has no effect. Repeating it with
// different members fails with FAILED_PRECONDITION, reason CLUSTER_EXISTS.
func (s ClusterService) Init(ctx context.Context, request InitClusterRequest) (*InitClusterResponse, error) {
	return invoke[InitClusterResponse](ctx, s.client, call{method: "POST", path: "/v1/cluster:init"}, request)
}

// RaiseFormat raises the cluster's data format to the newest format that all members support. This is the last
// step of an upgrade. Afterwards, Pushrail versions that do not support that format cannot use the data.
// Repeating the call has no effect. Fails with FAILED_PRECONDITION, reason MEMBERS_OUTDATED, if a member does
// not support a newer format or is unreachable.
func (s ClusterService) RaiseFormat(ctx context.Context, request RaiseFormatRequest) (*RaiseFormatResponse, error) {
	return invoke[RaiseFormatResponse](ctx, s.client, call{method: "POST", path: "/v1/cluster:raise-format"}, request)
}

// DeadLettersService has the methods of Client.DeadLetters.
type DeadLettersService struct{ client *Client }

// List lists the dead letters of a tenant or of one destination. They are grouped by destination, newest first
// by default. Each call scans a limited number of records, so a page can be short or empty although more
// matches exist. Continue until `next_page_token` is empty.
func (s DeadLettersService) List(ctx context.Context, request ListDeadLettersRequest) List[ListDeadLettersResponse, DeadLetter] {
	return List[ListDeadLettersResponse, DeadLetter]{
		fetch: func(pageToken string) (*ListDeadLettersResponse, error) {
			request := request
			if pageToken != "" {
				request.PageToken = pageToken
			}
			request.Consistency = s.client.consistency(request.Consistency)
			return invoke[ListDeadLettersResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/dead-letters", isRead: true}, request)
		},
		split: func(page *ListDeadLettersResponse) ([]DeadLetter, string) {
			return page.DeadLetters, page.NextPageToken
		},
	}
}

// Get returns a dead letter with its history. The response includes the event without its payload, the
// attempts, and the node that delivers to the destination.
func (s DeadLettersService) Get(ctx context.Context, request GetDeadLetterRequest) (*GetDeadLetterResponse, error) {
	request.Consistency = s.client.consistency(request.Consistency)
	return invoke[GetDeadLetterResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/dead-letters/{delivery}", isRead: true}, request)
}

// Discard discards one or more dead letters. They are never attempted again, but their attempts are kept. The
// response contains one result for each delivery. If you repeat the call, it reports the same deliveries as
// discarded.
func (s DeadLettersService) Discard(ctx context.Context, request DiscardDeadLettersRequest) (*DiscardDeadLettersResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[DiscardDeadLettersResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/dead-letters:discard", key: request.RequestID}, request)
}

// Replay replays one or more dead letters. Each is sent to the same destination with the same payload and
// event ID, and its retry count is reset. The response contains one result for each delivery.
func (s DeadLettersService) Replay(ctx context.Context, request ReplayDeadLettersRequest) (*ReplayDeadLettersResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[ReplayDeadLettersResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/dead-letters:replay", key: request.RequestID}, request)
}

// ListCauses counts the dead letters of a tenant or of one destination by cause. The call reads stored
// counters, so it is fast however many dead letters there are.
func (s DeadLettersService) ListCauses(ctx context.Context, request ListDeadLetterCausesRequest) List[ListDeadLetterCausesResponse, DeadLetterCause] {
	return List[ListDeadLetterCausesResponse, DeadLetterCause]{
		fetch: func(pageToken string) (*ListDeadLetterCausesResponse, error) {
			request := request
			if pageToken != "" {
				request.PageToken = pageToken
			}
			request.Consistency = s.client.consistency(request.Consistency)
			return invoke[ListDeadLetterCausesResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/destinations/{destination}/dead-letter-causes", isRead: true}, request)
		},
		split: func(page *ListDeadLetterCausesResponse) ([]DeadLetterCause, string) {
			return page.Causes, page.NextPageToken
		},
	}
}

// Count counts a destination's dead letters by the time at which they failed. Use the counts to see what a
// replay of all dead letters would send. Each call reads a limited number of dead letters. Repeat the call
// until `next_page_token` is empty, and add up the counts for each interval.
func (s DeadLettersService) Count(ctx context.Context, request CountDeadLettersRequest) List[CountDeadLettersResponse, CountDeadLettersResponse] {
	return List[CountDeadLettersResponse, CountDeadLettersResponse]{
		fetch: func(pageToken string) (*CountDeadLettersResponse, error) {
			request := request
			if pageToken != "" {
				request.PageToken = pageToken
			}
			request.Consistency = s.client.consistency(request.Consistency)
			return invoke[CountDeadLettersResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/destinations/{destination}/dead-letters:count", isRead: true}, request)
		},
		split: func(page *CountDeadLettersResponse) ([]CountDeadLettersResponse, string) {
			return []CountDeadLettersResponse{*page}, page.NextPageToken
		},
	}
}

// StartJob starts a job that replays or discards a destination's dead letters. The job covers the dead letters
// that exist when it starts. It limits its own rate, so that new events are still delivered.
func (s DeadLettersService) StartJob(ctx context.Context, request StartDeadLetterJobRequest) (*StartDeadLetterJobResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[StartDeadLetterJobResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/destinations/{destination}/jobs", key: request.RequestID}, request)
}

// ListJobs lists a tenant's jobs, newest first. The list has all unfinished jobs and up to 100 that ended in
// the last 30 days. The newest job is always included, regardless of its age.
func (s DeadLettersService) ListJobs(ctx context.Context, request ListDeadLetterJobsRequest) List[ListDeadLetterJobsResponse, DeadLetterJob] {
	return List[ListDeadLetterJobsResponse, DeadLetterJob]{
		fetch: func(pageToken string) (*ListDeadLetterJobsResponse, error) {
			request.Consistency = s.client.consistency(request.Consistency)
			return invoke[ListDeadLetterJobsResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/jobs", isRead: true}, request)
		},
		split: func(page *ListDeadLetterJobsResponse) ([]DeadLetterJob, string) { return page.Jobs, "" },
	}
}

// GetJob returns a job and its progress.
func (s DeadLettersService) GetJob(ctx context.Context, request GetDeadLetterJobRequest) (*GetDeadLetterJobResponse, error) {
	request.Consistency = s.client.consistency(request.Consistency)
	return invoke[GetDeadLetterJobResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/jobs/{job}", isRead: true}, request)
}

// CancelJob cancels a job. Work that it has already done is not undone. The call has no effect on a job that
// has ended.
func (s DeadLettersService) CancelJob(ctx context.Context, request CancelDeadLetterJobRequest) (*CancelDeadLetterJobResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[CancelDeadLetterJobResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/jobs/{job}:cancel", key: request.RequestID}, request)
}

// PauseJob pauses a job until it is resumed. The call has no effect on a job that has ended.
func (s DeadLettersService) PauseJob(ctx context.Context, request PauseDeadLetterJobRequest) (*PauseDeadLetterJobResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[PauseDeadLetterJobResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/jobs/{job}:pause", key: request.RequestID}, request)
}

// ResumeJob resumes a paused job from where it stopped. The call has no effect on a job that has ended.
func (s DeadLettersService) ResumeJob(ctx context.Context, request ResumeDeadLetterJobRequest) (*ResumeDeadLetterJobResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[ResumeDeadLetterJobResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/jobs/{job}:resume", key: request.RequestID}, request)
}

// DeliveriesService has the methods of Client.Deliveries.
type DeliveriesService struct{ client *Client }

// List lists the deliveries of a tenant or of one destination. They are sorted by when their events were
// accepted. Each call scans a limited number of records, so a page can be short or empty although more matches
// exist. Continue until `next_page_token` is empty.
func (s DeliveriesService) List(ctx context.Context, request ListDeliveriesRequest) List[ListDeliveriesResponse, Delivery] {
	return List[ListDeliveriesResponse, Delivery]{
		fetch: func(pageToken string) (*ListDeliveriesResponse, error) {
			request := request
			if pageToken != "" {
				request.PageToken = pageToken
			}
			request.Consistency = s.client.consistency(request.Consistency)
			return invoke[ListDeliveriesResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/deliveries", isRead: true}, request)
		},
		split: func(page *ListDeliveriesResponse) ([]Delivery, string) { return page.Deliveries, page.NextPageToken },
	}
}

// CountReplay counts the deliveries that a replay of a time range would send. The counts are grouped into time
// intervals. Each call reads a limited number of deliveries. Repeat it until `next_page_token` is empty, and
// add up the counts for each interval.
func (s DeliveriesService) CountReplay(ctx context.Context, request CountReplayRequest) List[CountReplayResponse, CountReplayResponse] {
	return List[CountReplayResponse, CountReplayResponse]{
		fetch: func(pageToken string) (*CountReplayResponse, error) {
			request := request
			if pageToken != "" {
				request.PageToken = pageToken
			}
			request.Consistency = s.client.consistency(request.Consistency)
			return invoke[CountReplayResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/deliveries:count", isRead: true}, request)
		},
		split: func(page *CountReplayResponse) ([]CountReplayResponse, string) {
			return []CountReplayResponse{*page}, page.NextPageToken
		},
	}
}

// Replay starts a job that replays the events of a time range. The job covers either one destination or all of
// the tenant's destinations. It can replay all deliveries or only the failed ones. To avoid delaying new
// events, the job waits while a destination's backlog exceeds one second of its throughput, or 256 deliveries.
func (s DeliveriesService) Replay(ctx context.Context, request ReplayDeliveriesRequest) (*ReplayDeliveriesResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[ReplayDeliveriesResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/deliveries:replay", key: request.RequestID}, request)
}

// Retry retries one or more deliveries immediately. The deliveries must be waiting for a retry. The response
// contains one result for each delivery.
func (s DeliveriesService) Retry(ctx context.Context, request RetryDeliveriesRequest) (*RetryDeliveriesResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[RetryDeliveriesResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/deliveries:retry", key: request.RequestID}, request)
}

// CountBackfill counts the events that a backfill would send and skip. The call runs the routes' filters. Each
// call reads a limited number of events. Repeat it until `next_page_token` is empty, and add up the counts.
func (s DeliveriesService) CountBackfill(ctx context.Context, request CountBackfillRequest) List[CountBackfillResponse, CountBackfillResponse] {
	return List[CountBackfillResponse, CountBackfillResponse]{
		fetch: func(pageToken string) (*CountBackfillResponse, error) {
			request := request
			if pageToken != "" {
				request.PageToken = pageToken
			}
			request.Consistency = s.client.consistency(request.Consistency)
			return invoke[CountBackfillResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/destinations/{destination}/backfill:count", isRead: true}, request)
		},
		split: func(page *CountBackfillResponse) ([]CountBackfillResponse, string) {
			return []CountBackfillResponse{*page}, page.NextPageToken
		},
	}
}

// Backfill starts a job that sends a destination the stored events that were never routed to it. The
// destination's current routes and filters select the events. The events keep their IDs and are sent oldest
// first. The job limits its rate in the same way as a replay. Requires data format 3.
func (s DeliveriesService) Backfill(ctx context.Context, request BackfillDeliveriesRequest) (*BackfillDeliveriesResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[BackfillDeliveriesResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/destinations/{destination}:backfill", key: request.RequestID}, request)
}

// Recover sends everything that a destination missed during an outage. The call starts one job, which retries
// the waiting deliveries immediately and replays the dead letters. A destination that was disabled is enabled
// again. Requires data format 3.
func (s DeliveriesService) Recover(ctx context.Context, request RecoverDeliveriesRequest) (*RecoverDeliveriesResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[RecoverDeliveriesResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/destinations/{destination}:recover", key: request.RequestID}, request)
}

// RetryAll starts a job that immediately retries all of a destination's waiting deliveries. It begins with
// those whose retry is due first, and new events are still delivered while it runs. A delivery that fails
// again waits for its next retry.
func (s DeliveriesService) RetryAll(ctx context.Context, request RetryAllDeliveriesRequest) (*RetryAllDeliveriesResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[RetryAllDeliveriesResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/destinations/{destination}:retry", key: request.RequestID}, request)
}

// DestinationsService has the methods of Client.Destinations.
type DestinationsService struct{ client *Client }

// ListWithoutTenant lists the destinations of one tenant or of all tenants. Credentials are not included.
func (s DestinationsService) ListWithoutTenant(ctx context.Context, request ListDestinationsWithoutTenantRequest) List[ListDestinationsResponse, Destination] {
	return List[ListDestinationsResponse, Destination]{
		fetch: func(pageToken string) (*ListDestinationsResponse, error) {
			request := request
			if pageToken != "" {
				request.PageToken = pageToken
			}
			request.Consistency = s.client.consistency(request.Consistency)
			return invoke[ListDestinationsResponse](ctx, s.client, call{method: "GET", path: "/v1/destinations", isRead: true}, request)
		},
		split: func(page *ListDestinationsResponse) ([]Destination, string) {
			return page.Destinations, page.NextPageToken
		},
	}
}

// List lists the destinations of one tenant or of all tenants. Credentials are not included.
func (s DestinationsService) List(ctx context.Context, request ListDestinationsRequest) List[ListDestinationsResponse, Destination] {
	return List[ListDestinationsResponse, Destination]{
		fetch: func(pageToken string) (*ListDestinationsResponse, error) {
			request := request
			if pageToken != "" {
				request.PageToken = pageToken
			}
			request.Consistency = s.client.consistency(request.Consistency)
			return invoke[ListDestinationsResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/destinations", isRead: true}, request)
		},
		split: func(page *ListDestinationsResponse) ([]Destination, string) {
			return page.Destinations, page.NextPageToken
		},
	}
}

// Create creates a destination. Each field of its settings and credential is validated against the destination
// type.
func (s DestinationsService) Create(ctx context.Context, request CreateDestinationRequest) (*CreateDestinationResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[CreateDestinationResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/destinations", key: request.RequestID}, request)
}

// Delete deletes a destination with its routes and its credential. Once the call returns, no node starts an
// attempt, although attempts in flight may finish. Its scheduled deliveries and dead letters are cancelled in
// the background. You can reuse the ID immediately, and the new destination inherits nothing from the deleted
// one.
func (s DestinationsService) Delete(ctx context.Context, request DeleteDestinationRequest) (*DeleteDestinationResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[DeleteDestinationResponse](ctx, s.client, call{method: "DELETE", path: "/v1/tenants/{tenant}/destinations/{destination}", key: request.RequestID}, request)
}

// Get returns a destination, without its credential.
func (s DestinationsService) Get(ctx context.Context, request GetDestinationRequest) (*GetDestinationResponse, error) {
	request.Consistency = s.client.consistency(request.Consistency)
	return invoke[GetDestinationResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/destinations/{destination}", isRead: true}, request)
}

// Update updates a destination. Once the call returns, every new attempt on any node uses the new
// configuration. The destination type cannot be changed. To change the credential, use `RotateCredential`.
// Fails with ABORTED, reason VERSION_MOVED, if `version` is not the destination's current version.
func (s DestinationsService) Update(ctx context.Context, request UpdateDestinationRequest) (*UpdateDestinationResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[UpdateDestinationResponse](ctx, s.client, call{method: "PATCH", path: "/v1/tenants/{tenant}/destinations/{destination}", key: request.RequestID}, request)
}

// Pause pauses a destination. Once the call returns, no node starts an attempt until the destination is
// resumed, although attempts in flight may finish. Pausing a paused destination has no effect.
func (s DestinationsService) Pause(ctx context.Context, request PauseDestinationRequest) (*PauseDestinationResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[PauseDestinationResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/destinations/{destination}:pause", key: request.RequestID}, request)
}

// Resume resumes a paused or disabled destination. Resuming an active destination has no effect.
func (s DestinationsService) Resume(ctx context.Context, request ResumeDestinationRequest) (*ResumeDestinationResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[ResumeDestinationResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/destinations/{destination}:resume", key: request.RequestID}, request)
}

// RotateCredential replaces a destination's credential. Once the call returns, every new attempt on any node
// uses the new credential. The previous credential can stay valid for an overlap period, during which a
// webhook is signed with both the new and the previous secret. Up to three previous credentials can be valid
// at once.
func (s DestinationsService) RotateCredential(ctx context.Context, request RotateCredentialRequest) (*RotateCredentialResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[RotateCredentialResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/destinations/{destination}:rotate", key: request.RequestID}, request)
}

// Test sends a test event to a destination. The result shows the request that was sent, the receiver's
// response, and the outcome that a real attempt would have. The node that you call sends the event with the
// destination's credential, even if the destination is paused or disabled. A test is not a delivery, so it is
// not recorded, counted or retried. If it succeeds, earlier failures no longer affect the destination's
// health, unless a script caused them.
func (s DestinationsService) Test(ctx context.Context, request TestDestinationRequest) (*TestDestinationResponse, error) {
	return invoke[TestDestinationResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/destinations/{destination}:test"}, request)
}

// Preview previews a transform. It runs the transform on a sample event and on the tenant's last 100 events.
// Nothing is saved or sent.
func (s DestinationsService) Preview(ctx context.Context, request PreviewTransformRequest) (*PreviewTransformResponse, error) {
	return invoke[PreviewTransformResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/destinations:preview", isRead: true}, request)
}

// TestDraft tests a destination before it is saved. The call validates the request as `Create` does, and sends
// a test event as `Test` does. Pushrail stores nothing, and reads no existing destination or credential. The
// receiver does keep the test event. For example, a database gets one row.
func (s DestinationsService) TestDraft(ctx context.Context, request TestDraftRequest) (*TestDraftResponse, error) {
	return invoke[TestDraftResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/destinations:test"}, request)
}

// EmailsService has the methods of Client.Emails.
type EmailsService struct{ client *Client }

// List lists the emails of the last 7 days, newest first. If you set `state`, a page can be short or empty
// even if more emails follow.
func (s EmailsService) List(ctx context.Context, request ListEmailsRequest) List[ListEmailsResponse, Email] {
	return List[ListEmailsResponse, Email]{
		fetch: func(pageToken string) (*ListEmailsResponse, error) {
			request := request
			if pageToken != "" {
				request.PageToken = pageToken
			}
			request.Consistency = s.client.consistency(request.Consistency)
			return invoke[ListEmailsResponse](ctx, s.client, call{method: "GET", path: "/v1/emails", isRead: true}, request)
		},
		split: func(page *ListEmailsResponse) ([]Email, string) { return page.Emails, page.NextPageToken },
	}
}

// GetContacts returns a tenant's contacts.
func (s EmailsService) GetContacts(ctx context.Context, request GetContactsRequest) (*GetContactsResponse, error) {
	request.Consistency = s.client.consistency(request.Consistency)
	return invoke[GetContactsResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/contacts", isRead: true}, request)
}

// SetContacts replaces a tenant's contacts. They get emails only if the nodes have an SMTP server
// (`email.server`). Requires data format 4.
func (s EmailsService) SetContacts(ctx context.Context, request SetContactsRequest) (*SetContactsResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[SetContactsResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/contacts:set", key: request.RequestID}, request)
}

// EventTypesService has the methods of Client.EventTypes.
type EventTypesService struct{ client *Client }

// List lists the registered event types, sorted by name. If you set `tenant`, the list also includes the types
// of that tenant's newest 1,000 events. A page can contain fewer types than you requested, because schemas can
// be large.
func (s EventTypesService) List(ctx context.Context, request ListEventTypesRequest) List[ListEventTypesResponse, EventType] {
	return List[ListEventTypesResponse, EventType]{
		fetch: func(pageToken string) (*ListEventTypesResponse, error) {
			request := request
			if pageToken != "" {
				request.PageToken = pageToken
			}
			request.Consistency = s.client.consistency(request.Consistency)
			return invoke[ListEventTypesResponse](ctx, s.client, call{method: "GET", path: "/v1/event-types", isRead: true}, request)
		},
		split: func(page *ListEventTypesResponse) ([]EventType, string) { return page.EventTypes, page.NextPageToken },
	}
}

// Create registers an event type. The catalogue can have up to 2,000 types.
func (s EventTypesService) Create(ctx context.Context, request CreateEventTypeRequest) (*CreateEventTypeResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[CreateEventTypeResponse](ctx, s.client, call{method: "POST", path: "/v1/event-types", key: request.RequestID}, request)
}

// Delete removes an event type from the catalogue. Routes and events of this type are not affected.
func (s EventTypesService) Delete(ctx context.Context, request DeleteEventTypeRequest) (*DeleteEventTypeResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[DeleteEventTypeResponse](ctx, s.client, call{method: "DELETE", path: "/v1/event-types/{event_type}", key: request.RequestID}, request)
}

// Get returns a registered event type with its schema and example.
func (s EventTypesService) Get(ctx context.Context, request GetEventTypeRequest) (*GetEventTypeResponse, error) {
	request.Consistency = s.client.consistency(request.Consistency)
	return invoke[GetEventTypeResponse](ctx, s.client, call{method: "GET", path: "/v1/event-types/{event_type}", isRead: true}, request)
}

// Update updates a registered event type. Fails with ABORTED, reason VERSION_MOVED, if `version` is not the
// event type's current version.
func (s EventTypesService) Update(ctx context.Context, request UpdateEventTypeRequest) (*UpdateEventTypeResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[UpdateEventTypeResponse](ctx, s.client, call{method: "PATCH", path: "/v1/event-types/{event_type}", key: request.RequestID}, request)
}

// Import registers or replaces the event types that a document describes. Other types are kept. Importing the
// same document again changes nothing, so the call is always safe to retry. Over HTTP, the request body is the
// document itself.
func (s EventTypesService) Import(ctx context.Context, request ImportEventTypesRequest) (*ImportEventTypesResponse, error) {
	return invoke[ImportEventTypesResponse](ctx, s.client, call{method: "POST", path: "/v1/event-types:import"}, request)
}

// ListForTenant lists the registered event types, sorted by name. If you set `tenant`, the list also includes
// the types of that tenant's newest 1,000 events. A page can contain fewer types than you requested, because
// schemas can be large.
func (s EventTypesService) ListForTenant(ctx context.Context, request ListEventTypesForTenantRequest) List[ListEventTypesResponse, EventType] {
	return List[ListEventTypesResponse, EventType]{
		fetch: func(pageToken string) (*ListEventTypesResponse, error) {
			request := request
			if pageToken != "" {
				request.PageToken = pageToken
			}
			request.Consistency = s.client.consistency(request.Consistency)
			return invoke[ListEventTypesResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/event-types", isRead: true}, request)
		},
		split: func(page *ListEventTypesResponse) ([]EventType, string) { return page.EventTypes, page.NextPageToken },
	}
}

// EventsService has the methods of Client.Events.
type EventsService struct{ client *Client }

// GetWithoutTenant returns an event with its payload. The event's ID is enough, so the tenant is optional.
func (s EventsService) GetWithoutTenant(ctx context.Context, request GetEventWithoutTenantRequest) (*GetEventResponse, error) {
	request.Consistency = s.client.consistency(request.Consistency)
	return invoke[GetEventResponse](ctx, s.client, call{method: "GET", path: "/v1/events/{event}", isRead: true}, request)
}

// ExplainWithoutTenant returns an event's history. It shows when and on which node the event was accepted,
// what each route decided, each delivery with its attempts, and what happens next. The event's ID is enough,
// so the tenant is optional.
func (s EventsService) ExplainWithoutTenant(ctx context.Context, request ExplainEventWithoutTenantRequest) (*ExplainEventResponse, error) {
	request.Consistency = s.client.consistency(request.Consistency)
	return invoke[ExplainEventResponse](ctx, s.client, call{method: "GET", path: "/v1/events/{event}:explain", isRead: true}, request)
}

// List lists a tenant's events, or waits for new ones. Events are sorted by when they were accepted. Searches
// by attribute, by idempotency key and for unrouted events use an index. Other searches scan a limited number
// of events per call, so a page can be short or empty even if more matches exist. `searched_to` in the
// response shows how far the search has reached.
func (s EventsService) List(ctx context.Context, request ListEventsRequest) List[ListEventsResponse, Event] {
	return List[ListEventsResponse, Event]{
		fetch: func(pageToken string) (*ListEventsResponse, error) {
			request := request
			if pageToken != "" {
				request.PageToken = pageToken
			}
			request.Consistency = s.client.consistency(request.Consistency)
			return invoke[ListEventsResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/events", isRead: true, wait: request.Wait}, request)
		},
		split: func(page *ListEventsResponse) ([]Event, string) { return page.Events, page.NextPageToken },
	}
}

// Get returns an event with its payload. The event's ID is enough, so the tenant is optional.
func (s EventsService) Get(ctx context.Context, request GetEventRequest) (*GetEventResponse, error) {
	request.Consistency = s.client.consistency(request.Consistency)
	return invoke[GetEventResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/events/{event}", isRead: true}, request)
}

// Explain returns an event's history. It shows when and on which node the event was accepted, what each route
// decided, each delivery with its attempts, and what happens next. The event's ID is enough, so the tenant is
// optional.
func (s EventsService) Explain(ctx context.Context, request ExplainEventRequest) (*ExplainEventResponse, error) {
	request.Consistency = s.client.consistency(request.Consistency)
	return invoke[ExplainEventResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/events/{event}:explain", isRead: true}, request)
}

// Expunge erases an event's payload. The results of transforms and the receivers' responses are also erased,
// and the event's scheduled deliveries and dead letters are discarded. The change log records the erasure.
// Within 24 hours, the data is removed from the disks of all running members.
func (s EventsService) Expunge(ctx context.Context, request ExpungeEventRequest) (*ExpungeEventResponse, error) {
	return invoke[ExpungeEventResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/events/{event}:expunge"}, request)
}

// Replay sends an event again, even if it was delivered. It is sent to one or all of its destinations with the
// same payload and event ID, and the retry count is reset. The response contains one result for each delivery.
func (s EventsService) Replay(ctx context.Context, request ReplayEventRequest) (*ReplayEventResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[ReplayEventResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/events/{event}:replay", key: request.RequestID}, request)
}

// IssuerService has the methods of Client.Issuer.
type IssuerService struct{ client *Client }

// Get returns the issuer's URL and the state of its signing keys.
func (s IssuerService) Get(ctx context.Context, request GetIssuerRequest) (*GetIssuerResponse, error) {
	request.Consistency = s.client.consistency(request.Consistency)
	return invoke[GetIssuerResponse](ctx, s.client, call{method: "GET", path: "/v1/issuer", isRead: true}, request)
}

// Disable turns the issuer off and deletes its keys. Keyless destinations can no longer authenticate. Tenants
// keep their subjects.
func (s IssuerService) Disable(ctx context.Context, request DisableIssuerRequest) (*DisableIssuerResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[DisableIssuerResponse](ctx, s.client, call{method: "POST", path: "/v1/issuer:disable", key: request.RequestID}, request)
}

// RotateKey generates a new signing key. The key is published immediately, and signs after an overlap. The
// previous key stays published until its tokens have expired.
func (s IssuerService) RotateKey(ctx context.Context, request RotateIssuerKeyRequest) (*RotateIssuerKeyResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[RotateIssuerKeyResponse](ctx, s.client, call{method: "POST", path: "/v1/issuer:rotate", key: request.RequestID}, request)
}

// Set sets the issuer's public URL. If the issuer was off, this turns it on and generates a signing key. The
// nodes must have a key ring. If you change the URL, every customer has to update its cloud's trust settings.
func (s IssuerService) Set(ctx context.Context, request SetIssuerRequest) (*SetIssuerResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[SetIssuerResponse](ctx, s.client, call{method: "POST", path: "/v1/issuer:set", key: request.RequestID}, request)
}

// GetSubject returns the issuer's URL and a tenant's subject, which are the two values that the tenant's cloud
// has to trust.
func (s IssuerService) GetSubject(ctx context.Context, request GetSubjectRequest) (*GetSubjectResponse, error) {
	return invoke[GetSubjectResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/subject", isRead: true}, request)
}

// KindsService has the methods of Client.Kinds.
type KindsService struct{ client *Client }

// List lists all destination types.
func (s KindsService) List(ctx context.Context, request ListKindsRequest) List[ListKindsResponse, Kind] {
	return List[ListKindsResponse, Kind]{
		fetch: func(pageToken string) (*ListKindsResponse, error) {
			return invoke[ListKindsResponse](ctx, s.client, call{method: "GET", path: "/v1/kinds", isRead: true}, request)
		},
		split: func(page *ListKindsResponse) ([]Kind, string) { return page.Kinds, "" },
	}
}

// Get returns a destination type with its response rules.
func (s KindsService) Get(ctx context.Context, request GetKindRequest) (*GetKindResponse, error) {
	return invoke[GetKindResponse](ctx, s.client, call{method: "GET", path: "/v1/kinds/{kind}", isRead: true}, request)
}

// Setup returns the steps that prepare the receiving system, such as the SQL that creates a table and a
// database user. The steps use the names from the settings that you pass, correctly quoted. Nothing is stored
// or sent.
func (s KindsService) Setup(ctx context.Context, request SetupKindRequest) (*SetupKindResponse, error) {
	return invoke[SetupKindResponse](ctx, s.client, call{method: "POST", path: "/v1/kinds/{kind}:setup", isRead: true}, request)
}

// MaintenanceService has the methods of Client.Maintenance.
type MaintenanceService struct{ client *Client }

// StartBackup starts a backup. The node that you call prepares files that contain every write that was
// acknowledged before the call. You can read the files only from that node. It keeps them until you call
// `FinishBackup`, or until they have not been read for a minute. A node serves up to four backups at once.
func (s MaintenanceService) StartBackup(ctx context.Context, request StartBackupRequest) (*StartBackupResponse, error) {
	return invoke[StartBackupResponse](ctx, s.client, call{method: "POST", path: "/v1/backups"}, request)
}

// FinishBackup ends a backup, so that the node can delete its files. The call is safe to repeat.
func (s MaintenanceService) FinishBackup(ctx context.Context, request FinishBackupRequest) (*FinishBackupResponse, error) {
	return invoke[FinishBackupResponse](ctx, s.client, call{method: "POST", path: "/v1/backups/{backup}:finish"}, request)
}

// ReadBackup reads a chunk of a backup file. Fails with NOT_FOUND, reason BACKUP_NOT_FOUND, if the backup has
// ended or was started on another node.
func (s MaintenanceService) ReadBackup(ctx context.Context, request ReadBackupRequest) (*ReadBackupResponse, error) {
	return invoke[ReadBackupResponse](ctx, s.client, call{method: "POST", path: "/v1/backups/{backup}:read"}, request)
}

// PreviewResume returns what a restored cluster would send if it were resumed.
func (s MaintenanceService) PreviewResume(ctx context.Context, request PreviewResumeRequest) (*PreviewResumeResponse, error) {
	return invoke[PreviewResumeResponse](ctx, s.client, call{method: "GET", path: "/v1/cluster/restore", isRead: true}, request)
}

// GetVerification returns the result of the latest comparison of the nodes' states. The responding node knows
// only the comparisons in which it has taken part since it started.
func (s MaintenanceService) GetVerification(ctx context.Context, request GetVerificationRequest) (*GetVerificationResponse, error) {
	return invoke[GetVerificationResponse](ctx, s.client, call{method: "GET", path: "/v1/cluster/verification", isRead: true}, request)
}

// Resume resumes a restored cluster. It then accepts and delivers events, and the API keys from the backup
// become valid. The call has no effect on a cluster that is not waiting to be resumed.
func (s MaintenanceService) Resume(ctx context.Context, request ResumeClusterRequest) (*ResumeClusterResponse, error) {
	return invoke[ResumeClusterResponse](ctx, s.client, call{method: "POST", path: "/v1/cluster:resume"}, request)
}

// Verify starts a comparison of the nodes' states, and abandons any comparison that is in progress. Each node
// computes a digest of its state at the same log index. If a majority of the nodes have the same digest, any
// node with a different digest stops. `GetVerification` returns the result.
func (s MaintenanceService) Verify(ctx context.Context, request VerifyClusterRequest) (*VerifyClusterResponse, error) {
	return invoke[VerifyClusterResponse](ctx, s.client, call{method: "POST", path: "/v1/cluster:verify"}, request)
}

// NodesService has the methods of Client.Nodes.
type NodesService struct{ client *Client }

// Drain takes the node out of service. The node hands over its shards and its leadership to other nodes, and
// does not take them back until it is resumed or restarted. It still serves API calls and replicates data, but
// its readiness check fails. The call returns immediately, and you can repeat it to check the progress. Fails
// with FAILED_PRECONDITION, reason LAST_NODE_IN_SERVICE, if no other node can take over.
func (s NodesService) Drain(ctx context.Context, request DrainNodeRequest) (*DrainNodeResponse, error) {
	return invoke[DrainNodeResponse](ctx, s.client, call{method: "POST", path: "/v1/nodes/{node}:drain"}, request)
}

// Resume returns the node to service. It is assigned shards again, and can become the leader. Repeating the
// call has no effect. A node that has withdrawn because of a fault returns only if the fault has ended.
func (s NodesService) Resume(ctx context.Context, request ResumeNodeRequest) (*ResumeNodeResponse, error) {
	return invoke[ResumeNodeResponse](ctx, s.client, call{method: "POST", path: "/v1/nodes/{node}:resume"}, request)
}

// PortalService has the methods of Client.Portal.
type PortalService struct{ client *Client }

// GetSettings returns the portal's settings.
func (s PortalService) GetSettings(ctx context.Context, request GetPortalSettingsRequest) (*GetPortalSettingsResponse, error) {
	request.Consistency = s.client.consistency(request.Consistency)
	return invoke[GetPortalSettingsResponse](ctx, s.client, call{method: "GET", path: "/v1/portal-settings", isRead: true}, request)
}

// UpdateSettings updates the portal's settings. The new settings also apply to sessions that have already
// started. Requires data format 3.
func (s PortalService) UpdateSettings(ctx context.Context, request UpdatePortalSettingsRequest) (*UpdatePortalSettingsResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[UpdatePortalSettingsResponse](ctx, s.client, call{method: "PATCH", path: "/v1/portal-settings", key: request.RequestID}, request)
}

// RoutesService has the methods of Client.Routes.
type RoutesService struct{ client *Client }

// List lists a tenant's routes, sorted by ID.
func (s RoutesService) List(ctx context.Context, request ListRoutesRequest) List[ListRoutesResponse, Route] {
	return List[ListRoutesResponse, Route]{
		fetch: func(pageToken string) (*ListRoutesResponse, error) {
			request := request
			if pageToken != "" {
				request.PageToken = pageToken
			}
			request.Consistency = s.client.consistency(request.Consistency)
			return invoke[ListRoutesResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/routes", isRead: true}, request)
		},
		split: func(page *ListRoutesResponse) ([]Route, string) { return page.Routes, page.NextPageToken },
	}
}

// Create creates a route. It applies to events that are published after the call returns. A tenant can have up
// to 256 routes.
func (s RoutesService) Create(ctx context.Context, request CreateRouteRequest) (*CreateRouteResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[CreateRouteResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/routes", key: request.RequestID}, request)
}

// Delete deletes a route. Once the call returns, the route no longer matches newly published events.
// Deliveries that it has already created are still sent.
func (s RoutesService) Delete(ctx context.Context, request DeleteRouteRequest) (*DeleteRouteResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[DeleteRouteResponse](ctx, s.client, call{method: "DELETE", path: "/v1/tenants/{tenant}/routes/{route}", key: request.RequestID}, request)
}

// Get returns a route.
func (s RoutesService) Get(ctx context.Context, request GetRouteRequest) (*GetRouteResponse, error) {
	request.Consistency = s.client.consistency(request.Consistency)
	return invoke[GetRouteResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/routes/{route}", isRead: true}, request)
}

// Update updates a route. The change applies to events that are published after the call returns. Earlier
// events are not routed again. Fails with ABORTED, reason VERSION_MOVED, if `version` is not the route's
// current version.
func (s RoutesService) Update(ctx context.Context, request UpdateRouteRequest) (*UpdateRouteResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[UpdateRouteResponse](ctx, s.client, call{method: "PATCH", path: "/v1/tenants/{tenant}/routes/{route}", key: request.RequestID}, request)
}

// Test tests a route. It evaluates the route on a sample event and on the tenant's last 100 events. Nothing is
// saved.
func (s RoutesService) Test(ctx context.Context, request TestRouteRequest) (*TestRouteResponse, error) {
	return invoke[TestRouteResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}/routes:test", isRead: true}, request)
}

// StatsService has the methods of Client.Stats.
type StatsService struct{ client *Client }

// Get returns delivery statistics for a time range within the last 30 days. The resolution is one minute, and
// an attempt is counted in the minute in which it was recorded.
func (s StatsService) Get(ctx context.Context, request GetStatsRequest) (*GetStatsResponse, error) {
	request.Consistency = s.client.consistency(request.Consistency)
	return invoke[GetStatsResponse](ctx, s.client, call{method: "GET", path: "/v1/stats", isRead: true}, request)
}

// TenantsService has the methods of Client.Tenants.
type TenantsService struct{ client *Client }

// List lists tenants, sorted by ID. If you set a filter, a page can be short or empty even if more tenants
// follow.
func (s TenantsService) List(ctx context.Context, request ListTenantsRequest) List[ListTenantsResponse, Tenant] {
	return List[ListTenantsResponse, Tenant]{
		fetch: func(pageToken string) (*ListTenantsResponse, error) {
			request := request
			if pageToken != "" {
				request.PageToken = pageToken
			}
			request.Consistency = s.client.consistency(request.Consistency)
			return invoke[ListTenantsResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants", isRead: true}, request)
		},
		split: func(page *ListTenantsResponse) ([]Tenant, string) { return page.Tenants, page.NextPageToken },
	}
}

// Create creates a tenant. Fails with ALREADY_EXISTS if another request has created a tenant with this ID,
// unless `if_not_exists` is true.
func (s TenantsService) Create(ctx context.Context, request CreateTenantRequest) (*CreateTenantResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[CreateTenantResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants", key: request.RequestID}, request)
}

// Delete deletes a tenant. If the tenant still has destinations, routes or API keys, the call fails with
// FAILED_PRECONDITION, reason NOT_EMPTY, unless you set `cascade`. Once the tenant is deleted, you can reuse
// its ID, and the new tenant inherits nothing. The deleted tenant's events can no longer be read. Unless you
// set `erase_payloads`, they stay on disk until their retention period ends. The tenant's change log is kept.
func (s TenantsService) Delete(ctx context.Context, request DeleteTenantRequest) (*DeleteTenantResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[DeleteTenantResponse](ctx, s.client, call{method: "DELETE", path: "/v1/tenants/{tenant}", key: request.RequestID}, request)
}

// Get returns a tenant.
func (s TenantsService) Get(ctx context.Context, request GetTenantRequest) (*GetTenantResponse, error) {
	request.Consistency = s.client.consistency(request.Consistency)
	return invoke[GetTenantResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}", isRead: true}, request)
}

// Update updates a tenant. Fails with ABORTED, reason VERSION_MOVED, if `version` is not the tenant's current
// version.
func (s TenantsService) Update(ctx context.Context, request UpdateTenantRequest) (*UpdateTenantResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[UpdateTenantResponse](ctx, s.client, call{method: "PATCH", path: "/v1/tenants/{tenant}", key: request.RequestID}, request)
}

// GetExpunge returns the progress of a tenant's latest erasure.
func (s TenantsService) GetExpunge(ctx context.Context, request GetExpungeRequest) (*GetExpungeResponse, error) {
	request.Consistency = s.client.consistency(request.Consistency)
	return invoke[GetExpungeResponse](ctx, s.client, call{method: "GET", path: "/v1/tenants/{tenant}/expunge", isRead: true}, request)
}

// Expunge starts erasing the payloads of all events that a tenant has published so far, including the events
// of deleted tenants that had the same ID. The effect on each event is the same as that of `Events.Expunge`.
func (s TenantsService) Expunge(ctx context.Context, request ExpungeTenantRequest) (*ExpungeTenantResponse, error) {
	if request.RequestID == "" {
		request.RequestID = newUUID()
	}
	return invoke[ExpungeTenantResponse](ctx, s.client, call{method: "POST", path: "/v1/tenants/{tenant}:expunge", key: request.RequestID}, request)
}
