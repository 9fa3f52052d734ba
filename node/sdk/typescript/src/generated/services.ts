// Generated from the OpenAPI document by scripts/generate.mjs. Do not edit.

import { type List, list, pages } from "../pages.js";
import type { CallOptions, Transport } from "../transport.js";
import type { Input, Output, Versioned } from "../types.js";

/** The services of the API. */
export class Services {
  readonly #transport: Transport;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  get apiKeys() {
    const transport = this.#transport;
    return {
      /**
       * Lists API keys, without their secrets
       *
       * They are sorted by ID.
       */
      list: (request: Input<"ApiKeys_List"> = {}, options?: CallOptions): List<Output<"ApiKeys_List">, Output<"ApiKeys_List">["api_keys"][number]> =>
        list(pages<Output<"ApiKeys_List">>(transport, {"method":"GET","paths":["/v1/api-keys"],"consistency":true}, request, options), (page) => page.api_keys),
      /**
       * Creates an API key
       *
       * Its secret is returned only in this response. Fails with ALREADY_EXISTS if the ID is in use.
       */
      create: (request: Input<"ApiKeys_Create"> = {}, options?: CallOptions): Promise<Output<"ApiKeys_Create">> =>
        transport.call({"method":"POST","paths":["/v1/api-keys"],"body":"fields"}, request, options),
      /**
       * Revokes an API key
       *
       * Once the call returns, no node accepts the key.
       */
      revoke: (request: Input<"ApiKeys_Revoke">, options?: CallOptions): Promise<Output<"ApiKeys_Revoke">> =>
        transport.call({"method":"DELETE","paths":["/v1/api-keys/{api_key}"]}, request, options),
      /**
       * Returns an API key, without its secret
       */
      get: (request: Input<"ApiKeys_Get">, options?: CallOptions): Promise<Output<"ApiKeys_Get">> =>
        transport.call({"method":"GET","paths":["/v1/api-keys/{api_key}"],"consistency":true}, request, options),
      /**
       * Lists denied requests, newest first
       *
       * There is one row for each key, node and minute. All requests without a valid key share one row per minute. Rows are kept for 90 days.
       */
      listDenied: (request: Input<"ApiKeys_ListDenied"> = {}, options?: CallOptions): List<Output<"ApiKeys_ListDenied">, Output<"ApiKeys_ListDenied">["denied"][number]> =>
        list(pages<Output<"ApiKeys_ListDenied">>(transport, {"method":"GET","paths":["/v1/denied-requests"],"consistency":true}, request, options), (page) => page.denied),
      /**
       * Creates a portal link, which gives a visitor access to one tenant's pages in the console without an API key
       *
       * The link must be opened within 10 minutes. The link and its sessions stop working if the caller's key expires or is revoked. Pushrail does not store the link.
       */
      createPortalLink: (request: Input<"ApiKeys_CreatePortalLink">, options?: CallOptions): Promise<Output<"ApiKeys_CreatePortalLink">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/portal-links"],"body":"fields"}, request, options),
    };
  }

  get attempts() {
    const transport = this.#transport;
    return {
      /**
       * Lists a tenant's attempts
       *
       * You can filter by event, destination and time, or wait for new attempts. Searches for failed attempts, including searches by cause or status, use an index. Other searches scan a limited number of attempts per call, so a page can be short or empty even if more matches exist. `searched_to` in the response shows how far the search has reached.
       */
      list: (request: Input<"Attempts_List">, options?: CallOptions): List<Output<"Attempts_List">, Output<"Attempts_List">["attempts"][number]> =>
        list(pages<Output<"Attempts_List">>(transport, {"method":"GET","paths":["/v1/tenants/{tenant}/attempts"],"consistency":true}, request, options), (page) => page.attempts),
    };
  }

  get changes() {
    const transport = this.#transport;
    return {
      /**
       * Lists entries of the change log
       *
       * An entry is kept even after the object that it describes is deleted. Each call scans up to 10,000 changes, so a page can be short or empty even if more matches exist.
       */
      list: (request: Input<"Changes_List"> = {}, options?: CallOptions): List<Output<"Changes_List">, Output<"Changes_List">["changes"][number]> =>
        list(pages<Output<"Changes_List">>(transport, {"method":"GET","paths":["/v1/changes"],"consistency":true}, request, options), (page) => page.changes),
    };
  }

  get cluster() {
    const transport = this.#transport;
    return {
      /**
       * Returns the status of the cluster and its members
       *
       * The information comes from the leader. If there is no leader, the node reports what it knows itself.
       */
      status: (request: Input<"Cluster_Status"> = {}, options?: CallOptions): Promise<Output<"Cluster_Status">> =>
        transport.call({"method":"GET","paths":["/v1/cluster"]}, request, options),
      /**
       * Adds a node to the cluster
       *
       * The node must be running with an empty data directory and an ID that no member has ever had. The call returns once the change is accepted. The node then copies the data, and becomes a voter when it has caught up. `Status` shows its progress. Repeating the call has no effect. Fails with FAILED_PRECONDITION, reason MEMBERS_UNFIT, if the node is not reachable at its addresses or belongs to another cluster.
       */
      addMember: (request: Input<"Cluster_AddMember"> = {}, options?: CallOptions): Promise<Output<"Cluster_AddMember">> =>
        transport.call({"method":"POST","paths":["/v1/cluster/members"],"body":"fields"}, request, options),
      /**
       * Permanently removes a member
       *
       * The member does not have to be running. Its shards move to other nodes first, and its ID can never be reused. Repeating the call has no effect. Fails with FAILED_PRECONDITION, reason QUORUM_AT_RISK, unless a majority of the remaining members is reachable.
       */
      removeMember: (request: Input<"Cluster_RemoveMember">, options?: CallOptions): Promise<Output<"Cluster_RemoveMember">> =>
        transport.call({"method":"DELETE","paths":["/v1/cluster/members/{node}"]}, request, options),
      /**
       * Updates a member's addresses
       *
       * Call it after you have started the member at its new addresses. Repeating the call has no effect.
       */
      updateMember: (request: Input<"Cluster_UpdateMember">, options?: CallOptions): Promise<Output<"Cluster_UpdateMember">> =>
        transport.call({"method":"PATCH","paths":["/v1/cluster/members/{node}"],"body":"fields"}, request, options),
      /**
       * Replaces a member with a new node
       *
       * This combines `AddMember` and `RemoveMember`, and keeps the old member until the new one has caught up.
       */
      replaceMember: (request: Input<"Cluster_ReplaceMember">, options?: CallOptions): Promise<Output<"Cluster_ReplaceMember">> =>
        transport.call({"method":"POST","paths":["/v1/cluster/members/{node}:replace"],"body":"fields"}, request, options),
      /**
       * Forms a new cluster
       *
       * All members must be running and reachable at the given addresses, and the node that you call must be one of them. Repeating the call with the same members has no effect. Repeating it with different members fails with FAILED_PRECONDITION, reason CLUSTER_EXISTS.
       */
      init: (request: Input<"Cluster_Init"> = {}, options?: CallOptions): Promise<Output<"Cluster_Init">> =>
        transport.call({"method":"POST","paths":["/v1/cluster:init"],"body":"fields"}, request, options),
      /**
       * Raises the cluster's data format to the newest format that all members support
       *
       * This is the last step of an upgrade. Afterwards, Pushrail versions that do not support that format cannot use the data. Repeating the call has no effect. Fails with FAILED_PRECONDITION, reason MEMBERS_OUTDATED, if a member does not support a newer format or is unreachable.
       */
      raiseFormat: (request: Input<"Cluster_RaiseFormat"> = {}, options?: CallOptions): Promise<Output<"Cluster_RaiseFormat">> =>
        transport.call({"method":"POST","paths":["/v1/cluster:raise-format"],"body":"fields"}, request, options),
    };
  }

  get deadLetters() {
    const transport = this.#transport;
    return {
      /**
       * Lists the dead letters of a tenant or of one destination
       *
       * They are grouped by destination, newest first by default. Each call scans a limited number of records, so a page can be short or empty although more matches exist. Continue until `next_page_token` is empty.
       */
      list: (request: Input<"DeadLetters_List">, options?: CallOptions): List<Output<"DeadLetters_List">, Output<"DeadLetters_List">["dead_letters"][number]> =>
        list(pages<Output<"DeadLetters_List">>(transport, {"method":"GET","paths":["/v1/tenants/{tenant}/dead-letters"],"consistency":true}, request, options), (page) => page.dead_letters),
      /**
       * Returns a dead letter with its history
       *
       * The response includes the event without its payload, the attempts, and the node that delivers to the destination.
       */
      get: (request: Input<"DeadLetters_Get">, options?: CallOptions): Promise<Output<"DeadLetters_Get">> =>
        transport.call({"method":"GET","paths":["/v1/tenants/{tenant}/dead-letters/{delivery}"],"consistency":true}, request, options),
      /**
       * Discards one or more dead letters
       *
       * They are never attempted again, but their attempts are kept. The response contains one result for each delivery. If you repeat the call, it reports the same deliveries as discarded.
       */
      discard: (request: Input<"DeadLetters_Discard">, options?: CallOptions): Promise<Output<"DeadLetters_Discard">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/dead-letters:discard"],"body":"fields","requestId":true}, request, options),
      /**
       * Replays one or more dead letters
       *
       * Each is sent to the same destination with the same payload and event ID, and its retry count is reset. The response contains one result for each delivery.
       */
      replay: (request: Input<"DeadLetters_Replay">, options?: CallOptions): Promise<Output<"DeadLetters_Replay">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/dead-letters:replay"],"body":"fields","requestId":true}, request, options),
      /**
       * Counts the dead letters of a tenant or of one destination by cause
       *
       * The call reads stored counters, so it is fast however many dead letters there are.
       */
      listCauses: (request: Input<"DeadLetters_ListCauses">, options?: CallOptions): List<Output<"DeadLetters_ListCauses">, Output<"DeadLetters_ListCauses">["causes"][number]> =>
        list(pages<Output<"DeadLetters_ListCauses">>(transport, {"method":"GET","paths":["/v1/tenants/{tenant}/destinations/{destination}/dead-letter-causes"],"consistency":true}, request, options), (page) => page.causes),
      /**
       * Counts a destination's dead letters by the time at which they failed
       *
       * Use the counts to see what a replay of all dead letters would send. Each call reads a limited number of dead letters. Repeat the call until `next_page_token` is empty, and add up the counts for each interval.
       */
      count: (request: Input<"DeadLetters_Count">, options?: CallOptions): AsyncIterable<Output<"DeadLetters_Count">> =>
        pages<Output<"DeadLetters_Count">>(transport, {"method":"GET","paths":["/v1/tenants/{tenant}/destinations/{destination}/dead-letters:count"],"consistency":true}, request, options),
      /**
       * Starts a job that replays or discards a destination's dead letters
       *
       * The job covers the dead letters that exist when it starts. It limits its own rate, so that new events are still delivered.
       */
      startJob: (request: Input<"DeadLetters_StartJob">, options?: CallOptions): Promise<Output<"DeadLetters_StartJob">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/destinations/{destination}/jobs"],"body":"fields","requestId":true}, request, options),
      /**
       * Lists a tenant's jobs, newest first
       *
       * The list has all unfinished jobs and up to 100 that ended in the last 30 days. The newest job is always included, regardless of its age.
       */
      listJobs: (request: Input<"DeadLetters_ListJobs">, options?: CallOptions): Promise<Output<"DeadLetters_ListJobs">> =>
        transport.call({"method":"GET","paths":["/v1/tenants/{tenant}/jobs"],"consistency":true}, request, options),
      /**
       * Returns a job and its progress
       */
      getJob: (request: Input<"DeadLetters_GetJob">, options?: CallOptions): Promise<Output<"DeadLetters_GetJob">> =>
        transport.call({"method":"GET","paths":["/v1/tenants/{tenant}/jobs/{job}"],"consistency":true}, request, options),
      /**
       * Cancels a job
       *
       * Work that it has already done is not undone. The call has no effect on a job that has ended.
       */
      cancelJob: (request: Input<"DeadLetters_CancelJob">, options?: CallOptions): Promise<Output<"DeadLetters_CancelJob">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/jobs/{job}:cancel"],"body":"fields","requestId":true}, request, options),
      /**
       * Pauses a job until it is resumed
       *
       * The call has no effect on a job that has ended.
       */
      pauseJob: (request: Input<"DeadLetters_PauseJob">, options?: CallOptions): Promise<Output<"DeadLetters_PauseJob">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/jobs/{job}:pause"],"body":"fields","requestId":true}, request, options),
      /**
       * Resumes a paused job from where it stopped
       *
       * The call has no effect on a job that has ended.
       */
      resumeJob: (request: Input<"DeadLetters_ResumeJob">, options?: CallOptions): Promise<Output<"DeadLetters_ResumeJob">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/jobs/{job}:resume"],"body":"fields","requestId":true}, request, options),
    };
  }

  get deliveries() {
    const transport = this.#transport;
    return {
      /**
       * Lists the deliveries of a tenant or of one destination
       *
       * They are sorted by when their events were accepted. Each call scans a limited number of records, so a page can be short or empty although more matches exist. Continue until `next_page_token` is empty.
       */
      list: (request: Input<"Deliveries_List">, options?: CallOptions): List<Output<"Deliveries_List">, Output<"Deliveries_List">["deliveries"][number]> =>
        list(pages<Output<"Deliveries_List">>(transport, {"method":"GET","paths":["/v1/tenants/{tenant}/deliveries"],"consistency":true}, request, options), (page) => page.deliveries),
      /**
       * Counts the deliveries that a replay of a time range would send
       *
       * The counts are grouped into time intervals. Each call reads a limited number of deliveries. Repeat it until `next_page_token` is empty, and add up the counts for each interval.
       */
      countReplay: (request: Input<"Deliveries_CountReplay">, options?: CallOptions): AsyncIterable<Output<"Deliveries_CountReplay">> =>
        pages<Output<"Deliveries_CountReplay">>(transport, {"method":"GET","paths":["/v1/tenants/{tenant}/deliveries:count"],"consistency":true}, request, options),
      /**
       * Starts a job that replays the events of a time range
       *
       * The job covers either one destination or all of the tenant's destinations. It can replay all deliveries or only the failed ones. To avoid delaying new events, the job waits while a destination's backlog exceeds one second of its throughput, or 256 deliveries.
       */
      replay: (request: Input<"Deliveries_Replay">, options?: CallOptions): Promise<Output<"Deliveries_Replay">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/deliveries:replay"],"body":"fields","requestId":true}, request, options),
      /**
       * Retries one or more deliveries immediately
       *
       * The deliveries must be waiting for a retry. The response contains one result for each delivery.
       */
      retry: (request: Input<"Deliveries_Retry">, options?: CallOptions): Promise<Output<"Deliveries_Retry">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/deliveries:retry"],"body":"fields","requestId":true}, request, options),
      /**
       * Counts the events that a backfill would send and skip
       *
       * The call runs the routes' filters. Each call reads a limited number of events. Repeat it until `next_page_token` is empty, and add up the counts.
       */
      countBackfill: (request: Input<"Deliveries_CountBackfill">, options?: CallOptions): AsyncIterable<Output<"Deliveries_CountBackfill">> =>
        pages<Output<"Deliveries_CountBackfill">>(transport, {"method":"GET","paths":["/v1/tenants/{tenant}/destinations/{destination}/backfill:count"],"consistency":true}, request, options),
      /**
       * Starts a job that sends a destination the stored events that were never routed to it
       *
       * The destination's current routes and filters select the events. The events keep their IDs and are sent oldest first. The job limits its rate in the same way as a replay. Requires data format 3.
       */
      backfill: (request: Input<"Deliveries_Backfill">, options?: CallOptions): Promise<Output<"Deliveries_Backfill">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/destinations/{destination}:backfill"],"body":"fields","requestId":true}, request, options),
      /**
       * Sends everything that a destination missed during an outage
       *
       * The call starts one job, which retries the waiting deliveries immediately and replays the dead letters. A destination that was disabled is enabled again. Requires data format 3.
       */
      recover: (request: Input<"Deliveries_Recover">, options?: CallOptions): Promise<Output<"Deliveries_Recover">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/destinations/{destination}:recover"],"body":"fields","requestId":true}, request, options),
      /**
       * Starts a job that immediately retries all of a destination's waiting deliveries
       *
       * It begins with those whose retry is due first, and new events are still delivered while it runs. A delivery that fails again waits for its next retry.
       */
      retryAll: (request: Input<"Deliveries_RetryAll">, options?: CallOptions): Promise<Output<"Deliveries_RetryAll">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/destinations/{destination}:retry"],"body":"fields","requestId":true}, request, options),
    };
  }

  get destinations() {
    const transport = this.#transport;
    return {
      /**
       * Lists the destinations of one tenant or of all tenants
       *
       * Credentials are not included.
       */
      list: (request: Input<"Destinations_List"> | Input<"Destinations_List2"> = {}, options?: CallOptions): List<Output<"Destinations_List">, Output<"Destinations_List">["destinations"][number]> =>
        list(pages<Output<"Destinations_List">>(transport, {"method":"GET","paths":["/v1/tenants/{tenant}/destinations","/v1/destinations"],"consistency":true}, request, options), (page) => page.destinations),
      /**
       * Creates a destination
       *
       * Each field of its settings and credential is validated against the destination type.
       */
      create: (request: Input<"Destinations_Create">, options?: CallOptions): Promise<Output<"Destinations_Create">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/destinations"],"body":"fields","requestId":true}, request, options),
      /**
       * Deletes a destination with its routes and its credential
       *
       * Once the call returns, no node starts an attempt, although attempts in flight may finish. Its scheduled deliveries and dead letters are cancelled in the background. You can reuse the ID immediately, and the new destination inherits nothing from the deleted one.
       */
      delete: (request: Input<"Destinations_Delete">, options?: CallOptions): Promise<Output<"Destinations_Delete">> =>
        transport.call({"method":"DELETE","paths":["/v1/tenants/{tenant}/destinations/{destination}"],"requestId":true}, request, options),
      /**
       * Returns a destination, without its credential
       */
      get: (request: Input<"Destinations_Get">, options?: CallOptions): Promise<Output<"Destinations_Get">> =>
        transport.call({"method":"GET","paths":["/v1/tenants/{tenant}/destinations/{destination}"],"consistency":true}, request, options),
      /**
       * Updates a destination
       *
       * Once the call returns, every new attempt on any node uses the new configuration. The destination type cannot be changed. To change the credential, use `RotateCredential`. Fails with ABORTED, reason VERSION_MOVED, if `version` is not the destination's current version.
       */
      update: <Given extends keyof Input<"Destinations_Update">>(request: Versioned<Input<"Destinations_Update">, Given>, options?: CallOptions): Promise<Output<"Destinations_Update">> =>
        transport.call({"method":"PATCH","paths":["/v1/tenants/{tenant}/destinations/{destination}"],"body":"fields","requestId":true}, request, options),
      /**
       * Pauses a destination
       *
       * Once the call returns, no node starts an attempt until the destination is resumed, although attempts in flight may finish. Pausing a paused destination has no effect.
       */
      pause: (request: Input<"Destinations_Pause">, options?: CallOptions): Promise<Output<"Destinations_Pause">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/destinations/{destination}:pause"],"body":"fields","requestId":true}, request, options),
      /**
       * Resumes a paused or disabled destination
       *
       * Resuming an active destination has no effect.
       */
      resume: (request: Input<"Destinations_Resume">, options?: CallOptions): Promise<Output<"Destinations_Resume">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/destinations/{destination}:resume"],"body":"fields","requestId":true}, request, options),
      /**
       * Replaces a destination's credential
       *
       * Once the call returns, every new attempt on any node uses the new credential. The previous credential can stay valid for an overlap period, during which a webhook is signed with both the new and the previous secret. Up to three previous credentials can be valid at once.
       */
      rotateCredential: (request: Input<"Destinations_RotateCredential">, options?: CallOptions): Promise<Output<"Destinations_RotateCredential">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/destinations/{destination}:rotate"],"body":"fields","requestId":true}, request, options),
      /**
       * Sends a test event to a destination
       *
       * The result shows the request that was sent, the receiver's response, and the outcome that a real attempt would have. The node that you call sends the event with the destination's credential, even if the destination is paused or disabled. A test is not a delivery, so it is not recorded, counted or retried. If it succeeds, earlier failures no longer affect the destination's health, unless a script caused them.
       */
      test: (request: Input<"Destinations_Test">, options?: CallOptions): Promise<Output<"Destinations_Test">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/destinations/{destination}:test"],"body":"fields"}, request, options),
      /**
       * Previews a transform
       *
       * It runs the transform on a sample event and on the tenant's last 100 events. Nothing is saved or sent.
       */
      preview: (request: Input<"Destinations_Preview">, options?: CallOptions): Promise<Output<"Destinations_Preview">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/destinations:preview"],"body":"fields"}, request, options),
      /**
       * Tests a destination before it is saved
       *
       * The call validates the request as `Create` does, and sends a test event as `Test` does. Pushrail stores nothing, and reads no existing destination or credential. The receiver does keep the test event. For example, a database gets one row.
       */
      testDraft: (request: Input<"Destinations_TestDraft">, options?: CallOptions): Promise<Output<"Destinations_TestDraft">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/destinations:test"],"body":"fields"}, request, options),
    };
  }

  get emails() {
    const transport = this.#transport;
    return {
      /**
       * Lists the emails of the last 7 days, newest first
       *
       * If you set `state`, a page can be short or empty even if more emails follow.
       */
      list: (request: Input<"Emails_List"> = {}, options?: CallOptions): List<Output<"Emails_List">, Output<"Emails_List">["emails"][number]> =>
        list(pages<Output<"Emails_List">>(transport, {"method":"GET","paths":["/v1/emails"],"consistency":true}, request, options), (page) => page.emails),
      /**
       * Returns a tenant's contacts
       */
      getContacts: (request: Input<"Emails_GetContacts">, options?: CallOptions): Promise<Output<"Emails_GetContacts">> =>
        transport.call({"method":"GET","paths":["/v1/tenants/{tenant}/contacts"],"consistency":true}, request, options),
      /**
       * Replaces a tenant's contacts
       *
       * They get emails only if the nodes have an SMTP server (`email.server`). Requires data format 4.
       */
      setContacts: (request: Input<"Emails_SetContacts">, options?: CallOptions): Promise<Output<"Emails_SetContacts">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/contacts:set"],"body":"fields","requestId":true}, request, options),
    };
  }

  get eventTypes() {
    const transport = this.#transport;
    return {
      /**
       * Lists the registered event types, sorted by name
       *
       * If you set `tenant`, the list also includes the types of that tenant's newest 1,000 events. A page can contain fewer types than you requested, because schemas can be large.
       */
      list: (request: Input<"EventTypes_List2"> | Input<"EventTypes_List"> = {}, options?: CallOptions): List<Output<"EventTypes_List2">, Output<"EventTypes_List2">["event_types"][number]> =>
        list(pages<Output<"EventTypes_List2">>(transport, {"method":"GET","paths":["/v1/tenants/{tenant}/event-types","/v1/event-types"],"consistency":true}, request, options), (page) => page.event_types),
      /**
       * Registers an event type
       *
       * The catalogue can have up to 2,000 types.
       */
      create: (request: Input<"EventTypes_Create"> = {}, options?: CallOptions): Promise<Output<"EventTypes_Create">> =>
        transport.call({"method":"POST","paths":["/v1/event-types"],"body":"fields","requestId":true}, request, options),
      /**
       * Removes an event type from the catalogue
       *
       * Routes and events of this type are not affected.
       */
      delete: (request: Input<"EventTypes_Delete">, options?: CallOptions): Promise<Output<"EventTypes_Delete">> =>
        transport.call({"method":"DELETE","paths":["/v1/event-types/{event_type}"],"requestId":true}, request, options),
      /**
       * Returns a registered event type with its schema and example
       */
      get: (request: Input<"EventTypes_Get">, options?: CallOptions): Promise<Output<"EventTypes_Get">> =>
        transport.call({"method":"GET","paths":["/v1/event-types/{event_type}"],"consistency":true}, request, options),
      /**
       * Updates a registered event type
       *
       * Fails with ABORTED, reason VERSION_MOVED, if `version` is not the event type's current version.
       */
      update: <Given extends keyof Input<"EventTypes_Update">>(request: Versioned<Input<"EventTypes_Update">, Given>, options?: CallOptions): Promise<Output<"EventTypes_Update">> =>
        transport.call({"method":"PATCH","paths":["/v1/event-types/{event_type}"],"body":"fields","requestId":true}, request, options),
      /**
       * Registers or replaces the event types that a document describes
       *
       * Other types are kept. Importing the same document again changes nothing, so the call is always safe to retry. Over HTTP, the request body is the document itself.
       */
      import: (request: Input<"EventTypes_Import"> & { document: object | string }, options?: CallOptions): Promise<Output<"EventTypes_Import">> =>
        transport.call({"method":"POST","paths":["/v1/event-types:import"],"body":"document"}, request, options),
    };
  }

  get events() {
    const transport = this.#transport;
    return {
      /**
       * Returns an event with its payload
       *
       * The event's ID is enough, so the tenant is optional.
       */
      get: (request: Input<"Events_Get"> | Input<"Events_Get2">, options?: CallOptions): Promise<Output<"Events_Get">> =>
        transport.call({"method":"GET","paths":["/v1/tenants/{tenant}/events/{event}","/v1/events/{event}"],"consistency":true}, request, options),
      /**
       * Returns an event's history
       *
       * It shows when and on which node the event was accepted, what each route decided, each delivery with its attempts, and what happens next. The event's ID is enough, so the tenant is optional.
       */
      explain: (request: Input<"Events_Explain"> | Input<"Events_Explain2">, options?: CallOptions): Promise<Output<"Events_Explain">> =>
        transport.call({"method":"GET","paths":["/v1/tenants/{tenant}/events/{event}:explain","/v1/events/{event}:explain"],"consistency":true}, request, options),
      /**
       * Lists a tenant's events, or waits for new ones
       *
       * Events are sorted by when they were accepted. Searches by attribute, by idempotency key and for unrouted events use an index. Other searches scan a limited number of events per call, so a page can be short or empty even if more matches exist. `searched_to` in the response shows how far the search has reached.
       */
      list: (request: Input<"Events_List">, options?: CallOptions): List<Output<"Events_List">, Output<"Events_List">["events"][number]> =>
        list(pages<Output<"Events_List">>(transport, {"method":"GET","paths":["/v1/tenants/{tenant}/events"],"consistency":true}, request, options), (page) => page.events),
      /**
       * Erases an event's payload
       *
       * The results of transforms and the receivers' responses are also erased, and the event's scheduled deliveries and dead letters are discarded. The change log records the erasure. Within 24 hours, the data is removed from the disks of all running members.
       */
      expunge: (request: Input<"Events_Expunge">, options?: CallOptions): Promise<Output<"Events_Expunge">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/events/{event}:expunge"],"body":"fields"}, request, options),
      /**
       * Sends an event again, even if it was delivered
       *
       * It is sent to one or all of its destinations with the same payload and event ID, and the retry count is reset. The response contains one result for each delivery.
       */
      replay: (request: Input<"Events_Replay">, options?: CallOptions): Promise<Output<"Events_Replay">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/events/{event}:replay"],"body":"fields","requestId":true}, request, options),
    };
  }

  get issuer() {
    const transport = this.#transport;
    return {
      /**
       * Returns the issuer's URL and the state of its signing keys
       */
      get: (request: Input<"Issuer_Get"> = {}, options?: CallOptions): Promise<Output<"Issuer_Get">> =>
        transport.call({"method":"GET","paths":["/v1/issuer"],"consistency":true}, request, options),
      /**
       * Turns the issuer off and deletes its keys
       *
       * Keyless destinations can no longer authenticate. Tenants keep their subjects.
       */
      disable: (request: Input<"Issuer_Disable"> = {}, options?: CallOptions): Promise<Output<"Issuer_Disable">> =>
        transport.call({"method":"POST","paths":["/v1/issuer:disable"],"body":"fields","requestId":true}, request, options),
      /**
       * Generates a new signing key
       *
       * The key is published immediately, and signs after an overlap. The previous key stays published until its tokens have expired.
       */
      rotateKey: (request: Input<"Issuer_RotateKey"> = {}, options?: CallOptions): Promise<Output<"Issuer_RotateKey">> =>
        transport.call({"method":"POST","paths":["/v1/issuer:rotate"],"body":"fields","requestId":true}, request, options),
      /**
       * Sets the issuer's public URL
       *
       * If the issuer was off, this turns it on and generates a signing key. The nodes must have a key ring. If you change the URL, every customer has to update its cloud's trust settings.
       */
      set: (request: Input<"Issuer_Set"> = {}, options?: CallOptions): Promise<Output<"Issuer_Set">> =>
        transport.call({"method":"POST","paths":["/v1/issuer:set"],"body":"fields","requestId":true}, request, options),
      /**
       * Returns the issuer's URL and a tenant's subject, which are the two values that the tenant's cloud has to trust
       */
      getSubject: (request: Input<"Issuer_GetSubject">, options?: CallOptions): Promise<Output<"Issuer_GetSubject">> =>
        transport.call({"method":"GET","paths":["/v1/tenants/{tenant}/subject"]}, request, options),
    };
  }

  get kinds() {
    const transport = this.#transport;
    return {
      /**
       * Lists all destination types
       */
      list: (request: Input<"Kinds_List"> = {}, options?: CallOptions): Promise<Output<"Kinds_List">> =>
        transport.call({"method":"GET","paths":["/v1/kinds"]}, request, options),
      /**
       * Returns a destination type with its response rules
       */
      get: (request: Input<"Kinds_Get">, options?: CallOptions): Promise<Output<"Kinds_Get">> =>
        transport.call({"method":"GET","paths":["/v1/kinds/{kind}"]}, request, options),
      /**
       * Returns the steps that prepare the receiving system, such as the SQL that creates a table and a database user
       *
       * The steps use the names from the settings that you pass, correctly quoted. Nothing is stored or sent.
       */
      setup: (request: Input<"Kinds_Setup">, options?: CallOptions): Promise<Output<"Kinds_Setup">> =>
        transport.call({"method":"POST","paths":["/v1/kinds/{kind}:setup"],"body":"fields"}, request, options),
    };
  }

  get maintenance() {
    const transport = this.#transport;
    return {
      /**
       * Starts a backup
       *
       * The node that you call prepares files that contain every write that was acknowledged before the call. You can read the files only from that node. It keeps them until you call `FinishBackup`, or until they have not been read for a minute. A node serves up to four backups at once.
       */
      startBackup: (request: Input<"Maintenance_StartBackup"> = {}, options?: CallOptions): Promise<Output<"Maintenance_StartBackup">> =>
        transport.call({"method":"POST","paths":["/v1/backups"],"body":"fields"}, request, options),
      /**
       * Ends a backup, so that the node can delete its files
       *
       * The call is safe to repeat.
       */
      finishBackup: (request: Input<"Maintenance_FinishBackup">, options?: CallOptions): Promise<Output<"Maintenance_FinishBackup">> =>
        transport.call({"method":"POST","paths":["/v1/backups/{backup}:finish"],"body":"fields"}, request, options),
      /**
       * Reads a chunk of a backup file
       *
       * Fails with NOT_FOUND, reason BACKUP_NOT_FOUND, if the backup has ended or was started on another node.
       */
      readBackup: (request: Input<"Maintenance_ReadBackup">, options?: CallOptions): Promise<Output<"Maintenance_ReadBackup">> =>
        transport.call({"method":"POST","paths":["/v1/backups/{backup}:read"],"body":"fields"}, request, options),
      /**
       * Returns what a restored cluster would send if it were resumed
       */
      previewResume: (request: Input<"Maintenance_PreviewResume"> = {}, options?: CallOptions): Promise<Output<"Maintenance_PreviewResume">> =>
        transport.call({"method":"GET","paths":["/v1/cluster/restore"]}, request, options),
      /**
       * Returns the result of the latest comparison of the nodes' states
       *
       * The responding node knows only the comparisons in which it has taken part since it started.
       */
      getVerification: (request: Input<"Maintenance_GetVerification"> = {}, options?: CallOptions): Promise<Output<"Maintenance_GetVerification">> =>
        transport.call({"method":"GET","paths":["/v1/cluster/verification"]}, request, options),
      /**
       * Resumes a restored cluster
       *
       * It then accepts and delivers events, and the API keys from the backup become valid. The call has no effect on a cluster that is not waiting to be resumed.
       */
      resume: (request: Input<"Maintenance_Resume"> = {}, options?: CallOptions): Promise<Output<"Maintenance_Resume">> =>
        transport.call({"method":"POST","paths":["/v1/cluster:resume"],"body":"fields"}, request, options),
      /**
       * Starts a comparison of the nodes' states, and abandons any comparison that is in progress
       *
       * Each node computes a digest of its state at the same log index. If a majority of the nodes have the same digest, any node with a different digest stops. `GetVerification` returns the result.
       */
      verify: (request: Input<"Maintenance_Verify"> = {}, options?: CallOptions): Promise<Output<"Maintenance_Verify">> =>
        transport.call({"method":"POST","paths":["/v1/cluster:verify"],"body":"fields"}, request, options),
    };
  }

  get nodes() {
    const transport = this.#transport;
    return {
      /**
       * Takes the node out of service
       *
       * The node hands over its shards and its leadership to other nodes, and does not take them back until it is resumed or restarted. It still serves API calls and replicates data, but its readiness check fails. The call returns immediately, and you can repeat it to check the progress. Fails with FAILED_PRECONDITION, reason LAST_NODE_IN_SERVICE, if no other node can take over.
       */
      drain: (request: Input<"Nodes_Drain">, options?: CallOptions): Promise<Output<"Nodes_Drain">> =>
        transport.call({"method":"POST","paths":["/v1/nodes/{node}:drain"],"body":"fields"}, request, options),
      /**
       * Returns the node to service
       *
       * It is assigned shards again, and can become the leader. Repeating the call has no effect. A node that has withdrawn because of a fault returns only if the fault has ended.
       */
      resume: (request: Input<"Nodes_Resume">, options?: CallOptions): Promise<Output<"Nodes_Resume">> =>
        transport.call({"method":"POST","paths":["/v1/nodes/{node}:resume"],"body":"fields"}, request, options),
    };
  }

  get portal() {
    const transport = this.#transport;
    return {
      /**
       * Returns the portal's settings
       */
      getSettings: (request: Input<"Portal_GetSettings"> = {}, options?: CallOptions): Promise<Output<"Portal_GetSettings">> =>
        transport.call({"method":"GET","paths":["/v1/portal-settings"],"consistency":true}, request, options),
      /**
       * Updates the portal's settings
       *
       * The new settings also apply to sessions that have already started. Requires data format 3.
       */
      updateSettings: (request: Input<"Portal_UpdateSettings"> = {}, options?: CallOptions): Promise<Output<"Portal_UpdateSettings">> =>
        transport.call({"method":"PATCH","paths":["/v1/portal-settings"],"body":"fields","requestId":true}, request, options),
    };
  }

  get routes() {
    const transport = this.#transport;
    return {
      /**
       * Lists a tenant's routes, sorted by ID
       */
      list: (request: Input<"Routes_List">, options?: CallOptions): List<Output<"Routes_List">, Output<"Routes_List">["routes"][number]> =>
        list(pages<Output<"Routes_List">>(transport, {"method":"GET","paths":["/v1/tenants/{tenant}/routes"],"consistency":true}, request, options), (page) => page.routes),
      /**
       * Creates a route
       *
       * It applies to events that are published after the call returns. A tenant can have up to 256 routes.
       */
      create: (request: Input<"Routes_Create">, options?: CallOptions): Promise<Output<"Routes_Create">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/routes"],"body":"fields","requestId":true}, request, options),
      /**
       * Deletes a route
       *
       * Once the call returns, the route no longer matches newly published events. Deliveries that it has already created are still sent.
       */
      delete: (request: Input<"Routes_Delete">, options?: CallOptions): Promise<Output<"Routes_Delete">> =>
        transport.call({"method":"DELETE","paths":["/v1/tenants/{tenant}/routes/{route}"],"requestId":true}, request, options),
      /**
       * Returns a route
       */
      get: (request: Input<"Routes_Get">, options?: CallOptions): Promise<Output<"Routes_Get">> =>
        transport.call({"method":"GET","paths":["/v1/tenants/{tenant}/routes/{route}"],"consistency":true}, request, options),
      /**
       * Updates a route
       *
       * The change applies to events that are published after the call returns. Earlier events are not routed again. Fails with ABORTED, reason VERSION_MOVED, if `version` is not the route's current version.
       */
      update: <Given extends keyof Input<"Routes_Update">>(request: Versioned<Input<"Routes_Update">, Given>, options?: CallOptions): Promise<Output<"Routes_Update">> =>
        transport.call({"method":"PATCH","paths":["/v1/tenants/{tenant}/routes/{route}"],"body":"fields","requestId":true}, request, options),
      /**
       * Tests a route
       *
       * It evaluates the route on a sample event and on the tenant's last 100 events. Nothing is saved.
       */
      test: (request: Input<"Routes_Test">, options?: CallOptions): Promise<Output<"Routes_Test">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}/routes:test"],"body":"fields"}, request, options),
    };
  }

  get stats() {
    const transport = this.#transport;
    return {
      /**
       * Returns delivery statistics for a time range within the last 30 days
       *
       * The resolution is one minute, and an attempt is counted in the minute in which it was recorded.
       */
      get: (request: Input<"Stats_Get"> = {}, options?: CallOptions): Promise<Output<"Stats_Get">> =>
        transport.call({"method":"GET","paths":["/v1/stats"],"consistency":true}, request, options),
    };
  }

  get tenants() {
    const transport = this.#transport;
    return {
      /**
       * Lists tenants, sorted by ID
       *
       * If you set a filter, a page can be short or empty even if more tenants follow.
       */
      list: (request: Input<"Tenants_List"> = {}, options?: CallOptions): List<Output<"Tenants_List">, Output<"Tenants_List">["tenants"][number]> =>
        list(pages<Output<"Tenants_List">>(transport, {"method":"GET","paths":["/v1/tenants"],"consistency":true}, request, options), (page) => page.tenants),
      /**
       * Creates a tenant
       *
       * Fails with ALREADY_EXISTS if another request has created a tenant with this ID, unless `if_not_exists` is true.
       */
      create: (request: Input<"Tenants_Create"> = {}, options?: CallOptions): Promise<Output<"Tenants_Create">> =>
        transport.call({"method":"POST","paths":["/v1/tenants"],"body":"fields","requestId":true}, request, options),
      /**
       * Deletes a tenant
       *
       * If the tenant still has destinations, routes or API keys, the call fails with FAILED_PRECONDITION, reason NOT_EMPTY, unless you set `cascade`. Once the tenant is deleted, you can reuse its ID, and the new tenant inherits nothing. The deleted tenant's events can no longer be read. Unless you set `erase_payloads`, they stay on disk until their retention period ends. The tenant's change log is kept.
       */
      delete: (request: Input<"Tenants_Delete">, options?: CallOptions): Promise<Output<"Tenants_Delete">> =>
        transport.call({"method":"DELETE","paths":["/v1/tenants/{tenant}"],"requestId":true}, request, options),
      /**
       * Returns a tenant
       */
      get: (request: Input<"Tenants_Get">, options?: CallOptions): Promise<Output<"Tenants_Get">> =>
        transport.call({"method":"GET","paths":["/v1/tenants/{tenant}"],"consistency":true}, request, options),
      /**
       * Updates a tenant
       *
       * Fails with ABORTED, reason VERSION_MOVED, if `version` is not the tenant's current version.
       */
      update: <Given extends keyof Input<"Tenants_Update">>(request: Versioned<Input<"Tenants_Update">, Given>, options?: CallOptions): Promise<Output<"Tenants_Update">> =>
        transport.call({"method":"PATCH","paths":["/v1/tenants/{tenant}"],"body":"fields","requestId":true}, request, options),
      /**
       * Returns the progress of a tenant's latest erasure
       */
      getExpunge: (request: Input<"Tenants_GetExpunge">, options?: CallOptions): Promise<Output<"Tenants_GetExpunge">> =>
        transport.call({"method":"GET","paths":["/v1/tenants/{tenant}/expunge"],"consistency":true}, request, options),
      /**
       * Starts erasing the payloads of all events that a tenant has published so far, including the events of deleted tenants that had the same ID
       *
       * The effect on each event is the same as that of `Events.Expunge`.
       */
      expunge: (request: Input<"Tenants_Expunge">, options?: CallOptions): Promise<Output<"Tenants_Expunge">> =>
        transport.call({"method":"POST","paths":["/v1/tenants/{tenant}:expunge"],"body":"fields","requestId":true}, request, options),
    };
  }
}
