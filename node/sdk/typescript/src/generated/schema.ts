// Generated from the OpenAPI document by scripts/generate.mjs. Do not edit.

export interface paths {
    "/v1/api-keys": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Lists API keys, without their secrets
         * @description They are sorted by ID.
         */
        get: operations["ApiKeys_List"];
        put?: never;
        /**
         * Creates an API key
         * @description Its secret is returned only in this response. Fails with ALREADY_EXISTS if the ID is in use.
         */
        post: operations["ApiKeys_Create"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/api-keys/{api_key}": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /** Returns an API key, without its secret */
        get: operations["ApiKeys_Get"];
        put?: never;
        post?: never;
        /**
         * Revokes an API key
         * @description Once the call returns, no node accepts the key.
         */
        delete: operations["ApiKeys_Revoke"];
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/backups": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Starts a backup
         * @description The node that you call prepares files that contain every write that was acknowledged before the call. You can read the files only from that node. It keeps them until you call `FinishBackup`, or until they have not been read for a minute. A node serves up to four backups at once.
         */
        post: operations["Maintenance_StartBackup"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/backups/{backup}:finish": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Ends a backup, so that the node can delete its files
         * @description The call is safe to repeat.
         */
        post: operations["Maintenance_FinishBackup"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/backups/{backup}:read": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Reads a chunk of a backup file
         * @description Fails with NOT_FOUND, reason BACKUP_NOT_FOUND, if the backup has ended or was started on another node.
         */
        post: operations["Maintenance_ReadBackup"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/changes": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Lists entries of the change log
         * @description An entry is kept even after the object that it describes is deleted. Each call scans up to 10,000 changes, so a page can be short or empty even if more matches exist.
         */
        get: operations["Changes_List"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/cluster": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Returns the status of the cluster and its members
         * @description The information comes from the leader. If there is no leader, the node reports what it knows itself.
         */
        get: operations["Cluster_Status"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/cluster/members": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Adds a node to the cluster
         * @description The node must be running with an empty data directory and an ID that no member has ever had. The call returns once the change is accepted. The node then copies the data, and becomes a voter when it has caught up. `Status` shows its progress. Repeating the call has no effect. Fails with FAILED_PRECONDITION, reason MEMBERS_UNFIT, if the node is not reachable at its addresses or belongs to another cluster.
         */
        post: operations["Cluster_AddMember"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/cluster/members/{node}": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        post?: never;
        /**
         * Permanently removes a member
         * @description The member does not have to be running. Its shards move to other nodes first, and its ID can never be reused. Repeating the call has no effect. Fails with FAILED_PRECONDITION, reason QUORUM_AT_RISK, unless a majority of the remaining members is reachable.
         */
        delete: operations["Cluster_RemoveMember"];
        options?: never;
        head?: never;
        /**
         * Updates a member's addresses
         * @description Call it after you have started the member at its new addresses. Repeating the call has no effect.
         */
        patch: operations["Cluster_UpdateMember"];
        trace?: never;
    };
    "/v1/cluster/members/{node}:replace": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Replaces a member with a new node
         * @description This combines `AddMember` and `RemoveMember`, and keeps the old member until the new one has caught up.
         */
        post: operations["Cluster_ReplaceMember"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/cluster/restore": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /** Returns what a restored cluster would send if it were resumed */
        get: operations["Maintenance_PreviewResume"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/cluster/verification": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Returns the result of the latest comparison of the nodes' states
         * @description The responding node knows only the comparisons in which it has taken part since it started.
         */
        get: operations["Maintenance_GetVerification"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/cluster:init": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Forms a new cluster
         * @description All members must be running and reachable at the given addresses, and the node that you call must be one of them. Repeating the call with the same members has no effect. Repeating it with different members fails with FAILED_PRECONDITION, reason CLUSTER_EXISTS.
         */
        post: operations["Cluster_Init"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/cluster:raise-format": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Raises the cluster's data format to the newest format that all members support
         * @description This is the last step of an upgrade. Afterwards, Pushrail versions that do not support that format cannot use the data. Repeating the call has no effect. Fails with FAILED_PRECONDITION, reason MEMBERS_OUTDATED, if a member does not support a newer format or is unreachable.
         */
        post: operations["Cluster_RaiseFormat"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/cluster:resume": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Resumes a restored cluster
         * @description It then accepts and delivers events, and the API keys from the backup become valid. The call has no effect on a cluster that is not waiting to be resumed.
         */
        post: operations["Maintenance_Resume"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/cluster:verify": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Starts a comparison of the nodes' states, and abandons any comparison that is in progress
         * @description Each node computes a digest of its state at the same log index. If a majority of the nodes have the same digest, any node with a different digest stops. `GetVerification` returns the result.
         */
        post: operations["Maintenance_Verify"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/denied-requests": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Lists denied requests, newest first
         * @description There is one row for each key, node and minute. All requests without a valid key share one row per minute. Rows are kept for 90 days.
         */
        get: operations["ApiKeys_ListDenied"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/destinations": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Lists the destinations of one tenant or of all tenants
         * @description Credentials are not included.
         */
        get: operations["Destinations_List2"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/emails": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Lists the emails of the last 7 days, newest first
         * @description If you set `state`, a page can be short or empty even if more emails follow.
         */
        get: operations["Emails_List"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/event-types": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Lists the registered event types, sorted by name
         * @description If you set `tenant`, the list also includes the types of that tenant's newest 1,000 events. A page can contain fewer types than you requested, because schemas can be large.
         */
        get: operations["EventTypes_List"];
        put?: never;
        /**
         * Registers an event type
         * @description The catalogue can have up to 2,000 types.
         */
        post: operations["EventTypes_Create"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/event-types/{event_type}": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /** Returns a registered event type with its schema and example */
        get: operations["EventTypes_Get"];
        put?: never;
        post?: never;
        /**
         * Removes an event type from the catalogue
         * @description Routes and events of this type are not affected.
         */
        delete: operations["EventTypes_Delete"];
        options?: never;
        head?: never;
        /**
         * Updates a registered event type
         * @description Fails with ABORTED, reason VERSION_MOVED, if `version` is not the event type's current version.
         */
        patch: operations["EventTypes_Update"];
        trace?: never;
    };
    "/v1/event-types:import": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Registers or replaces the event types that a document describes
         * @description Other types are kept. Importing the same document again changes nothing, so the call is always safe to retry. Over HTTP, the request body is the document itself.
         */
        post: operations["EventTypes_Import"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/events/{event}": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Returns an event with its payload
         * @description The event's ID is enough, so the tenant is optional.
         */
        get: operations["Events_Get2"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/events/{event}:explain": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Returns an event's history
         * @description It shows when and on which node the event was accepted, what each route decided, each delivery with its attempts, and what happens next. The event's ID is enough, so the tenant is optional.
         */
        get: operations["Events_Explain2"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/events:publish": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Publishes a batch of up to 500 events and 4 MiB in total
         * @description The whole call fails if the batch exceeds these limits. The events can belong to different tenants. A batch is not atomic: each event has its own result.
         */
        post: operations["Publisher_PublishBatch"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/issuer": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /** Returns the issuer's URL and the state of its signing keys */
        get: operations["Issuer_Get"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/issuer:disable": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Turns the issuer off and deletes its keys
         * @description Keyless destinations can no longer authenticate. Tenants keep their subjects.
         */
        post: operations["Issuer_Disable"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/issuer:rotate": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Generates a new signing key
         * @description The key is published immediately, and signs after an overlap. The previous key stays published until its tokens have expired.
         */
        post: operations["Issuer_RotateKey"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/issuer:set": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Sets the issuer's public URL
         * @description If the issuer was off, this turns it on and generates a signing key. The nodes must have a key ring. If you change the URL, every customer has to update its cloud's trust settings.
         */
        post: operations["Issuer_Set"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/kinds": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /** Lists all destination types */
        get: operations["Kinds_List"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/kinds/{kind}": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /** Returns a destination type with its response rules */
        get: operations["Kinds_Get"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/kinds/{kind}:setup": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Returns the steps that prepare the receiving system, such as the SQL that creates a table and a database user
         * @description The steps use the names from the settings that you pass, correctly quoted. Nothing is stored or sent.
         */
        post: operations["Kinds_Setup"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/nodes/{node}:drain": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Takes the node out of service
         * @description The node hands over its shards and its leadership to other nodes, and does not take them back until it is resumed or restarted. It still serves API calls and replicates data, but its readiness check fails. The call returns immediately, and you can repeat it to check the progress. Fails with FAILED_PRECONDITION, reason LAST_NODE_IN_SERVICE, if no other node can take over.
         */
        post: operations["Nodes_Drain"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/nodes/{node}:resume": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Returns the node to service
         * @description It is assigned shards again, and can become the leader. Repeating the call has no effect. A node that has withdrawn because of a fault returns only if the fault has ended.
         */
        post: operations["Nodes_Resume"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/portal-settings": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /** Returns the portal's settings */
        get: operations["Portal_GetSettings"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        /**
         * Updates the portal's settings
         * @description The new settings also apply to sessions that have already started. Requires data format 3.
         */
        patch: operations["Portal_UpdateSettings"];
        trace?: never;
    };
    "/v1/stats": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Returns delivery statistics for a time range within the last 30 days
         * @description The resolution is one minute, and an attempt is counted in the minute in which it was recorded.
         */
        get: operations["Stats_Get"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Lists tenants, sorted by ID
         * @description If you set a filter, a page can be short or empty even if more tenants follow.
         */
        get: operations["Tenants_List"];
        put?: never;
        /**
         * Creates a tenant
         * @description Fails with ALREADY_EXISTS if another request has created a tenant with this ID, unless `if_not_exists` is true.
         */
        post: operations["Tenants_Create"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /** Returns a tenant */
        get: operations["Tenants_Get"];
        put?: never;
        post?: never;
        /**
         * Deletes a tenant
         * @description If the tenant still has destinations, routes or API keys, the call fails with FAILED_PRECONDITION, reason NOT_EMPTY, unless you set `cascade`. Once the tenant is deleted, you can reuse its ID, and the new tenant inherits nothing. The deleted tenant's events can no longer be read. Unless you set `erase_payloads`, they stay on disk until their retention period ends. The tenant's change log is kept.
         */
        delete: operations["Tenants_Delete"];
        options?: never;
        head?: never;
        /**
         * Updates a tenant
         * @description Fails with ABORTED, reason VERSION_MOVED, if `version` is not the tenant's current version.
         */
        patch: operations["Tenants_Update"];
        trace?: never;
    };
    "/v1/tenants/{tenant}/attempts": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Lists a tenant's attempts
         * @description You can filter by event, destination and time, or wait for new attempts. Searches for failed attempts, including searches by cause or status, use an index. Other searches scan a limited number of attempts per call, so a page can be short or empty even if more matches exist. `searched_to` in the response shows how far the search has reached.
         */
        get: operations["Attempts_List"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/contacts": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /** Returns a tenant's contacts */
        get: operations["Emails_GetContacts"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/contacts:set": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Replaces a tenant's contacts
         * @description They get emails only if the nodes have an SMTP server (`email.server`). Requires data format 4.
         */
        post: operations["Emails_SetContacts"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/dead-letters": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Lists the dead letters of a tenant or of one destination
         * @description They are grouped by destination, newest first by default. Each call scans a limited number of records, so a page can be short or empty although more matches exist. Continue until `next_page_token` is empty.
         */
        get: operations["DeadLetters_List"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/dead-letters/{delivery}": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Returns a dead letter with its history
         * @description The response includes the event without its payload, the attempts, and the node that delivers to the destination.
         */
        get: operations["DeadLetters_Get"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/dead-letters:discard": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Discards one or more dead letters
         * @description They are never attempted again, but their attempts are kept. The response contains one result for each delivery. If you repeat the call, it reports the same deliveries as discarded.
         */
        post: operations["DeadLetters_Discard"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/dead-letters:replay": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Replays one or more dead letters
         * @description Each is sent to the same destination with the same payload and event ID, and its retry count is reset. The response contains one result for each delivery.
         */
        post: operations["DeadLetters_Replay"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/deliveries": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Lists the deliveries of a tenant or of one destination
         * @description They are sorted by when their events were accepted. Each call scans a limited number of records, so a page can be short or empty although more matches exist. Continue until `next_page_token` is empty.
         */
        get: operations["Deliveries_List"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/deliveries:count": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Counts the deliveries that a replay of a time range would send
         * @description The counts are grouped into time intervals. Each call reads a limited number of deliveries. Repeat it until `next_page_token` is empty, and add up the counts for each interval.
         */
        get: operations["Deliveries_CountReplay"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/deliveries:replay": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Starts a job that replays the events of a time range
         * @description The job covers either one destination or all of the tenant's destinations. It can replay all deliveries or only the failed ones. To avoid delaying new events, the job waits while a destination's backlog exceeds one second of its throughput, or 256 deliveries.
         */
        post: operations["Deliveries_Replay"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/deliveries:retry": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Retries one or more deliveries immediately
         * @description The deliveries must be waiting for a retry. The response contains one result for each delivery.
         */
        post: operations["Deliveries_Retry"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/destinations": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Lists the destinations of one tenant or of all tenants
         * @description Credentials are not included.
         */
        get: operations["Destinations_List"];
        put?: never;
        /**
         * Creates a destination
         * @description Each field of its settings and credential is validated against the destination type.
         */
        post: operations["Destinations_Create"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/destinations/{destination}": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /** Returns a destination, without its credential */
        get: operations["Destinations_Get"];
        put?: never;
        post?: never;
        /**
         * Deletes a destination with its routes and its credential
         * @description Once the call returns, no node starts an attempt, although attempts in flight may finish. Its scheduled deliveries and dead letters are cancelled in the background. You can reuse the ID immediately, and the new destination inherits nothing from the deleted one.
         */
        delete: operations["Destinations_Delete"];
        options?: never;
        head?: never;
        /**
         * Updates a destination
         * @description Once the call returns, every new attempt on any node uses the new configuration. The destination type cannot be changed. To change the credential, use `RotateCredential`. Fails with ABORTED, reason VERSION_MOVED, if `version` is not the destination's current version.
         */
        patch: operations["Destinations_Update"];
        trace?: never;
    };
    "/v1/tenants/{tenant}/destinations/{destination}/backfill:count": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Counts the events that a backfill would send and skip
         * @description The call runs the routes' filters. Each call reads a limited number of events. Repeat it until `next_page_token` is empty, and add up the counts.
         */
        get: operations["Deliveries_CountBackfill"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/destinations/{destination}/dead-letter-causes": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Counts the dead letters of a tenant or of one destination by cause
         * @description The call reads stored counters, so it is fast however many dead letters there are.
         */
        get: operations["DeadLetters_ListCauses"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/destinations/{destination}/dead-letters:count": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Counts a destination's dead letters by the time at which they failed
         * @description Use the counts to see what a replay of all dead letters would send. Each call reads a limited number of dead letters. Repeat the call until `next_page_token` is empty, and add up the counts for each interval.
         */
        get: operations["DeadLetters_Count"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/destinations/{destination}/jobs": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Starts a job that replays or discards a destination's dead letters
         * @description The job covers the dead letters that exist when it starts. It limits its own rate, so that new events are still delivered.
         */
        post: operations["DeadLetters_StartJob"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/destinations/{destination}:backfill": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Starts a job that sends a destination the stored events that were never routed to it
         * @description The destination's current routes and filters select the events. The events keep their IDs and are sent oldest first. The job limits its rate in the same way as a replay. Requires data format 3.
         */
        post: operations["Deliveries_Backfill"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/destinations/{destination}:pause": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Pauses a destination
         * @description Once the call returns, no node starts an attempt until the destination is resumed, although attempts in flight may finish. Pausing a paused destination has no effect.
         */
        post: operations["Destinations_Pause"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/destinations/{destination}:recover": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Sends everything that a destination missed during an outage
         * @description The call starts one job, which retries the waiting deliveries immediately and replays the dead letters. A destination that was disabled is enabled again. Requires data format 3.
         */
        post: operations["Deliveries_Recover"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/destinations/{destination}:resume": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Resumes a paused or disabled destination
         * @description Resuming an active destination has no effect.
         */
        post: operations["Destinations_Resume"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/destinations/{destination}:retry": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Starts a job that immediately retries all of a destination's waiting deliveries
         * @description It begins with those whose retry is due first, and new events are still delivered while it runs. A delivery that fails again waits for its next retry.
         */
        post: operations["Deliveries_RetryAll"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/destinations/{destination}:rotate": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Replaces a destination's credential
         * @description Once the call returns, every new attempt on any node uses the new credential. The previous credential can stay valid for an overlap period, during which a webhook is signed with both the new and the previous secret. Up to three previous credentials can be valid at once.
         */
        post: operations["Destinations_RotateCredential"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/destinations/{destination}:test": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Sends a test event to a destination
         * @description The result shows the request that was sent, the receiver's response, and the outcome that a real attempt would have. The node that you call sends the event with the destination's credential, even if the destination is paused or disabled. A test is not a delivery, so it is not recorded, counted or retried. If it succeeds, earlier failures no longer affect the destination's health, unless a script caused them.
         */
        post: operations["Destinations_Test"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/destinations:preview": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Previews a transform
         * @description It runs the transform on a sample event and on the tenant's last 100 events. Nothing is saved or sent.
         */
        post: operations["Destinations_Preview"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/destinations:test": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Tests a destination before it is saved
         * @description The call validates the request as `Create` does, and sends a test event as `Test` does. Pushrail stores nothing, and reads no existing destination or credential. The receiver does keep the test event. For example, a database gets one row.
         */
        post: operations["Destinations_TestDraft"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/event-types": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Lists the registered event types, sorted by name
         * @description If you set `tenant`, the list also includes the types of that tenant's newest 1,000 events. A page can contain fewer types than you requested, because schemas can be large.
         */
        get: operations["EventTypes_List2"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/events": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Lists a tenant's events, or waits for new ones
         * @description Events are sorted by when they were accepted. Searches by attribute, by idempotency key and for unrouted events use an index. Other searches scan a limited number of events per call, so a page can be short or empty even if more matches exist. `searched_to` in the response shows how far the search has reached.
         */
        get: operations["Events_List"];
        put?: never;
        /**
         * Publishes the request body as an event
         * @description The body is the payload, byte for byte, and can have any Content-Type. CloudEvents are accepted in all modes of their HTTP binding, and do not need the `type` parameter.
         */
        post: operations["Publisher_PublishPayload"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/events/{event}": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Returns an event with its payload
         * @description The event's ID is enough, so the tenant is optional.
         */
        get: operations["Events_Get"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/events/{event}:explain": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Returns an event's history
         * @description It shows when and on which node the event was accepted, what each route decided, each delivery with its attempts, and what happens next. The event's ID is enough, so the tenant is optional.
         */
        get: operations["Events_Explain"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/events/{event}:expunge": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Erases an event's payload
         * @description The results of transforms and the receivers' responses are also erased, and the event's scheduled deliveries and dead letters are discarded. The change log records the erasure. Within 24 hours, the data is removed from the disks of all running members.
         */
        post: operations["Events_Expunge"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/events/{event}:replay": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Sends an event again, even if it was delivered
         * @description It is sent to one or all of its destinations with the same payload and event ID, and the retry count is reset. The response contains one result for each delivery.
         */
        post: operations["Events_Replay"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/events:batch": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Publishes a batch of events, one JSON object per line
         * @description A batch can have up to 500 events and 4 MiB. Each event needs `type`, and exactly one of `data` (any JSON), `text` and `base64`. The optional fields are `content_type`, `idempotency_key`, `attributes`, `ordering_key`, `time`, `deliver_at` and `expires_at`. If any line cannot be parsed, nothing is published. To make the whole batch safe to retry, send the `Idempotency-Key` header. Each event without an `idempotency_key` then gets one that consists of the header's value and the event's line number. The resulting keys must not exceed 256 bytes.
         */
        post: operations["Publisher_PublishLines"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/events:publish": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Publishes one event
         * @description To publish it exactly once, set an idempotency key and retry with the same key until you get a response. Fails with ALREADY_EXISTS, reason IDEMPOTENCY_KEY_CONFLICT, if the key was already used for a different event. Unless a majority of the nodes is available, the call fails with UNAVAILABLE within 5 seconds. The error's ErrorInfo metadata then contains `accepted`, which is `no` if the event was not accepted, or `unknown` if it may have been. If it is `unknown` and the request has no idempotency key, a retry could publish the event twice, so the error has no RetryInfo.
         */
        post: operations["Publisher_Publish"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/expunge": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /** Returns the progress of a tenant's latest erasure */
        get: operations["Tenants_GetExpunge"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/jobs": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /**
         * Lists a tenant's jobs, newest first
         * @description The list has all unfinished jobs and up to 100 that ended in the last 30 days. The newest job is always included, regardless of its age.
         */
        get: operations["DeadLetters_ListJobs"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/jobs/{job}": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /** Returns a job and its progress */
        get: operations["DeadLetters_GetJob"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/jobs/{job}:cancel": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Cancels a job
         * @description Work that it has already done is not undone. The call has no effect on a job that has ended.
         */
        post: operations["DeadLetters_CancelJob"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/jobs/{job}:pause": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Pauses a job until it is resumed
         * @description The call has no effect on a job that has ended.
         */
        post: operations["DeadLetters_PauseJob"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/jobs/{job}:resume": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Resumes a paused job from where it stopped
         * @description The call has no effect on a job that has ended.
         */
        post: operations["DeadLetters_ResumeJob"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/portal-links": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Creates a portal link, which gives a visitor access to one tenant's pages in the console without an API key
         * @description The link must be opened within 10 minutes. The link and its sessions stop working if the caller's key expires or is revoked. Pushrail does not store the link.
         */
        post: operations["ApiKeys_CreatePortalLink"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/routes": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /** Lists a tenant's routes, sorted by ID */
        get: operations["Routes_List"];
        put?: never;
        /**
         * Creates a route
         * @description It applies to events that are published after the call returns. A tenant can have up to 256 routes.
         */
        post: operations["Routes_Create"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/routes/{route}": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /** Returns a route */
        get: operations["Routes_Get"];
        put?: never;
        post?: never;
        /**
         * Deletes a route
         * @description Once the call returns, the route no longer matches newly published events. Deliveries that it has already created are still sent.
         */
        delete: operations["Routes_Delete"];
        options?: never;
        head?: never;
        /**
         * Updates a route
         * @description The change applies to events that are published after the call returns. Earlier events are not routed again. Fails with ABORTED, reason VERSION_MOVED, if `version` is not the route's current version.
         */
        patch: operations["Routes_Update"];
        trace?: never;
    };
    "/v1/tenants/{tenant}/routes:test": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Tests a route
         * @description It evaluates the route on a sample event and on the tenant's last 100 events. Nothing is saved.
         */
        post: operations["Routes_Test"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}/subject": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        /** Returns the issuer's URL and a tenant's subject, which are the two values that the tenant's cloud has to trust */
        get: operations["Issuer_GetSubject"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/tenants/{tenant}:expunge": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        /**
         * Starts erasing the payloads of all events that a tenant has published so far, including the events of deleted tenants that had the same ID
         * @description The effect on each event is the same as that of `Events.Expunge`.
         */
        post: operations["Tenants_Expunge"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
}
export type webhooks = Record<string, never>;
export interface components {
    schemas: {
        /** @description The caller who requested a change. */
        Actor: {
            /** @description The caller's IP address and port. */
            address: string;
            /** @description The ID of the node that received the call. */
            door_node: number;
            /** @description The caller's name. If the caller used an API key, this is the key's ID, followed by `/` and the name that the caller reported, if any. Otherwise, it is only the reported name, and can be empty. A caller reports its name in the request metadata `pushrail-actor`, or `pushrail-actor-bin` if the name is not ASCII. Pushrail does not verify the reported name. */
            name: string;
        };
        /** @description The request of `Cluster.AddMember`. */
        AddMemberRequest: {
            /** @description The new node's ID and addresses. */
            member?: components["schemas"]["MemberAddressesInput"];
        };
        /** @description The response of `Cluster.AddMember`. */
        AddMemberResponse: {
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description An API key, without its secret. */
        ApiKey: {
            /** @description Whether the key is valid for all tenants, including those that are created later. */
            all_tenants: boolean;
            /** @description The API key's ID. */
            api_key: string;
            /** @description When the key was created. */
            created: string | null;
            /** @description A description for your own use. */
            description: string;
            /** @description Whether the key has expired. */
            expired: boolean;
            /** @description When the key expires. Unset if it never expires. */
            expires: string | null;
            /** @description The key's role. */
            role: components["schemas"]["Role"] | null;
            /** @description The tenant that the key is limited to. Empty if it is valid for all tenants. */
            tenant: string;
        };
        /** @description One try to send a delivery, as recorded in the attempt log. */
        Attempt: {
            /** @description The attempt's ID (`att_…`). */
            attempt: string;
            /** @description The delivery's ID (`dlv_…`). */
            delivery: string;
            /** @description The destination's ID. */
            destination: string;
            /** @description The version that the destination had when the request was sent. Unset if nothing was sent, or if the attempt was made before the cluster used data format 3. */
            destination_version: number | null;
            /** @description The error message, up to 1 KiB. */
            detail: string;
            /** @description Whether the verdict was applied to the delivery. False if the attempt was recorded too late to affect it. */
            effective: boolean;
            /** @description The epoch of the destination's shard when the attempt was made. The epoch increases whenever the shard's ownership changes. */
            epoch: number;
            /** @description The event's ID (`evt_…`). */
            event: string;
            /** @description The start of the receiver's response: up to 16 KiB after a failure, and 1 KiB after a success. If an event's history contains many attempts, each excerpt there may be shortened to as little as 1 KiB. `Attempts.List` returns the full stored excerpt. */
            excerpt: {
                base64: string;
                text: string | null;
            };
            /** @description Whether the response was longer than `excerpt`. */
            excerpt_cut: boolean;
            /** @description Whether `excerpt` is encrypted because the event is private. Decrypt it with `age --decrypt`. The decrypted data starts with the error message. */
            excerpt_sealed: boolean;
            /** @description The batch request that contained the event. Unset if the event was sent alone. */
            exchange: components["schemas"]["Exchange"] | null;
            /** @description Why the attempt failed. Unset if it succeeded. */
            failure: components["schemas"]["Failure"] | null;
            /** @description When the retry that this attempt scheduled is due. */
            next_due: string | null;
            /** @description The ID of the node that made the attempt. */
            node: number;
            /** @description Whether this record describes no request, for example because the event expired, its retry window ended while it waited, or a script failed. `failure` gives the reason. */
            not_sent: boolean;
            /** @description The attempt's number within its run, starting at 1. */
            number: number;
            /** @description When the attempt was recorded. */
            recorded: string | null;
            /** @description Earlier batch requests that contained this event and were rejected because of another event, oldest first. They do not count as attempts of this delivery. */
            refusals: components["schemas"]["Refusal"][];
            /** @description The network address that the node connected to. */
            remote: string | null;
            /** @description Where the request was sent. Unset if `destination_version` is unset, or if the destination type has no `url` setting. */
            request: components["schemas"]["RequestHead"] | null;
            /** @description The delay that the receiver requested, for example with `Retry-After`. */
            retry_after: string | null;
            /** @description The run that the attempt belongs to. A delivery's first run is 1, and each replay starts the next. */
            run: number;
            /** @description The payload that the transform produced. A list of attempts includes it if `payloads` is set. An event's history includes it on the first attempt that sent it, for up to 1.25 MiB of such payloads in total. */
            sent_payload: {
                base64: string;
                text: string | null;
            } | null;
            /** @description The content type, URL, method and headers that the transform set, as JSON. Set together with `sent_payload`. */
            sent_request: {
                base64: string;
                text: string | null;
            } | null;
            /** @description The value of `sent_request` as a JSON object. It is null if that value is empty or encrypted. */
            sent_request_object: Record<string, unknown> | null;
            /** @description Whether `sent_payload` and `sent_request` are encrypted because the event is private. */
            sent_sealed: boolean;
            /** @description When the attempt started. */
            started: string | null;
            /** @description The status code of the response, such as an HTTP status from 100 to 599. Unset if there was no response. */
            status: number | null;
            /** @description How long the attempt took. */
            took: string | null;
            /** @description The ID of the attempt that ran the transform whose result this attempt sent. Empty if the event was sent as it was published. */
            transformed_by: string | null;
            /** @description What happened to the delivery as a result. */
            verdict: components["schemas"]["Verdict"] | null;
        };
        /**
         * @description The outcome of an attempt.
         *
         *     - `delivered`: The receiver accepted the event.
         *     - `failed`: The attempt failed.
         * @enum {string}
         */
        AttemptOutcome: "delivered" | "failed";
        /** @description The request of `Deliveries.Backfill`. */
        BackfillDeliveriesRequest: {
            /** @description The job's maximum rate in events per second, up to 2,500. Defaults to 100. */
            rate_limit?: number;
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original job. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
            /**
             * Format: date-time
             * @description Includes events that were accepted at or after this time. Required.
             */
            since?: string;
            /**
             * Format: date-time
             * @description Includes events that were accepted before this time. Defaults to now.
             */
            until?: string;
        };
        /** @description The response of `Deliveries.Backfill`. */
        BackfillDeliveriesResponse: {
            /** @description The current state of the job. */
            job: components["schemas"]["DeadLetterJob"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The number of events that a backfill skips, by reason. Each event is counted once. */
        BackfillSkipped: {
            /** @description Events that already have a delivery to the destination. Replay them to send them again. */
            already_routed: number;
            /** @description Events whose payloads were erased. */
            erased: number;
            /** @description Events that are past their expiry time or the tenant's retention period. */
            expired: number;
            /** @description Events that the routes' filters exclude. */
            filtered: number;
            /** @description Events whose type matches none of the destination's routes. */
            no_route: number;
            /** @description Private events, whose payloads only a recipient can decrypt. */
            private: number;
            /** @description Events that already have the maximum number of destinations. */
            too_many_destinations: number;
        };
        /** @description A file of a backup. */
        BackupFile: {
            /** @description The file's size in bytes. */
            bytes: number;
            /** @description Identifies the file across backups. Files with the same fingerprint have the same content, but it is not a checksum of the content. Set only for an incremental backup. */
            fingerprint: string;
            /** @description The file's name, without a directory. */
            name: string;
        };
        /** @description Describes the state in a backup. */
        BackupState: {
            /** @description The names of the encryption keys that a restore needs. */
            credential_keys: string[];
            /** @description The time of the last change in the backup. */
            data_time: string | null;
            /** @description The data format. */
            format: number;
            /** @description The index of that entry. */
            index: number;
            /** @description The term of the last log entry that the backup includes. */
            term: number;
        };
        /** @description The request of `DeadLetters.CancelJob`. */
        CancelDeadLetterJobRequest: {
            /**
             * @description An ID that identifies the request in the change log, up to 128 bytes. Generated if empty. The request is safe to retry with or without it.
             * @example order-17
             */
            request_id?: string;
        };
        /** @description The response of `DeadLetters.CancelJob`. */
        CancelDeadLetterJobResponse: {
            /** @description The current state of the job. */
            job: components["schemas"]["DeadLetterJob"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /**
         * @description The cause of a failure.
         *
         *     - `duplicate`: The receiver already had the event.
         *     - `network`: A DNS, TCP or TLS error occurred, or the connection was reset.
         *     - `timeout`: The receiver did not respond in time.
         *     - `throttle`: The receiver is limiting the request rate.
         *     - `server`: The receiver had an internal error.
         *     - `auth`: The receiver rejected the credential.
         *     - `missing`: The target, such as a URL, table or queue, does not exist.
         *     - `rejected`: The receiver rejected this event.
         *     - `too_large`: The event is too large for the destination.
         *     - `bystander`: The event failed because of another event in its batch.
         *     - `unknown`: The failure has none of the other causes.
         *     - `expired`: The event expired before it was sent.
         *     - `script`: A filter or transform failed, so nothing was sent.
         * @enum {string}
         */
        Cause: "duplicate" | "network" | "timeout" | "throttle" | "server" | "auth" | "missing" | "rejected" | "too_large" | "bystander" | "unknown" | "expired" | "script";
        /** @description An entry of the change log. */
        Change: {
            /** @description Who made the change, and from where. */
            actor: components["schemas"]["Actor"] | null;
            /** @description The ID of the affected API key, if any. */
            api_key: string | null;
            /** @description When the change was made. */
            at: string | null;
            /** @description The change's ID (`chg_…`). IDs sort in chronological order. */
            change: string;
            /** @description The IDs (`dlv_…`) of the affected deliveries, if they were selected individually. */
            deliveries: string[];
            /** @description The number of affected deliveries. */
            deliveries_touched: number;
            /** @description The ID of the affected destination. Empty if the change affected none or several. */
            destination: string;
            /** @description The ID of the event whose payload was erased, if any. */
            event: string | null;
            /** @description The name of the affected event type in the catalogue, if any. */
            event_type: string | null;
            /** @description The type of the change. */
            fact: components["schemas"]["ChangeFact"] | null;
            /** @description The fields that changed. */
            fields: components["schemas"]["FieldChange"][];
            /** @description The SHA-256 hash of `record`, in hexadecimal. Empty for changes that were made before the cluster used data format 2. */
            hash: string | null;
            /** @description The ID (`job_…`) of the affected job, if any. */
            job: string;
            /** @description The ID of the affected cluster member, or 0 if there is none. */
            node: number | null;
            /** @description The change's position in the hash chain of its tenant or of the cluster, starting at 1. The value is 0 for changes that were made before the cluster used data format 2, because they are not part of a chain. */
            number: number | null;
            /** @description The exact string that was hashed. It is a JSON object that contains the change, its `number`, and the hash of the preceding change as `previous`. Empty unless the request set `records`. */
            record: string | null;
            /** @description The value of `record` as a JSON object. It is null if that value is empty or encrypted. */
            record_object: Record<string, unknown> | null;
            /** @description A value that is shared by all changes from the same request. It is derived from the request ID. The request ID itself is not shown, because a caller who knows it could repeat the request and obtain the credential that the request returned. */
            request: string;
            /** @description The ID of the affected route, if any. */
            route: string;
            /** @description The tenant's ID. Empty for a change to the cluster. */
            tenant: string;
            /** @description The object's version after the change, or 0 if it has none. */
            version: number;
        };
        /**
         * @description The type of a change.
         *
         *     - `tenant_created`: A tenant was created.
         *     - `tenant_updated`: A tenant was updated.
         *     - `tenant_removed`: A tenant was deleted.
         *     - `destination_created`: A destination was created.
         *     - `destination_updated`: A destination was updated.
         *     - `destination_paused`: A destination was paused.
         *     - `destination_resumed`: A destination was resumed.
         *     - `destination_removed`: A destination was deleted.
         *     - `deliveries_cancelled`: All remaining deliveries of a deleted destination have been cancelled. The actor is the caller who deleted it.
         *     - `credential_rotated`: A destination's credential was rotated.
         *     - `route_created`: A route was created.
         *     - `route_updated`: A route was updated.
         *     - `route_removed`: A route was deleted, either directly or together with its destination.
         *     - `dead_letters_replayed`: Dead letters were replayed.
         *     - `dead_letters_discarded`: Dead letters were discarded.
         *     - `dead_letters_expired`: Dead letters reached the end of their retention period. The actor's name is `retention`, and its node is the leader. One change covers up to a few hundred dead letters of one destination.
         *     - `job_started`: A job was started.
         *     - `job_done`: A job finished processing its deliveries. The actor is the caller who started it.
         *     - `job_cancelled`: A job was cancelled. The actor is the caller who cancelled it or deleted its destination.
         *     - `destination_disabled`: A destination was disabled. If an HTTP 410 response caused this, the actor's name is `receiver`, and its node is the one that made the attempt.
         *     - `member_added`: A request to add a node to the cluster was accepted.
         *     - `member_moved`: A request to change a member's addresses was accepted.
         *     - `member_removed`: A request to permanently remove a member was accepted.
         *     - `api_key_created`: An API key was created.
         *     - `api_key_revoked`: An API key was revoked.
         *     - `deliveries_replayed`: Selected deliveries were replayed, regardless of their earlier outcome.
         *     - `deliveries_retried`: Selected deliveries that were waiting for a retry were made due immediately.
         *     - `job_paused`: A job was paused.
         *     - `job_resumed`: A paused job was resumed.
         *     - `deliveries_retransformed`: Selected deliveries were replayed with their destination's current transform.
         *     - `event_expunged`: The payload of an event was erased.
         *     - `expunge_started`: The erasure of all of a tenant's payloads started.
         *     - `expunge_done`: The erasure of all of a tenant's payloads finished.
         *     - `cluster_resumed`: A restored cluster was resumed.
         *     - `event_type_created`: An event type was registered.
         *     - `event_type_updated`: A registered event type was updated.
         *     - `event_type_removed`: An event type was removed from the catalogue.
         *     - `portal_updated`: The portal's settings were updated.
         *     - `tenant_removal_started`: The deletion of a tenant and all its data started. `CHANGE_FACT_TENANT_REMOVED` is recorded when the deletion finishes.
         *     - `issuer_updated`: The issuer's URL was set or changed, or the issuer was turned off.
         *     - `issuer_key_rotated`: The issuer's signing key was rotated.
         *     - `contacts_updated`: A tenant's contacts were replaced. The addresses are not recorded.
         * @enum {string}
         */
        ChangeFact: "tenant_created" | "tenant_updated" | "tenant_removed" | "destination_created" | "destination_updated" | "destination_paused" | "destination_resumed" | "destination_removed" | "deliveries_cancelled" | "credential_rotated" | "route_created" | "route_updated" | "route_removed" | "dead_letters_replayed" | "dead_letters_discarded" | "dead_letters_expired" | "job_started" | "job_done" | "job_cancelled" | "destination_disabled" | "member_added" | "member_moved" | "member_removed" | "api_key_created" | "api_key_revoked" | "deliveries_replayed" | "deliveries_retried" | "job_paused" | "job_resumed" | "deliveries_retransformed" | "event_expunged" | "expunge_started" | "expunge_done" | "cluster_resumed" | "event_type_created" | "event_type_updated" | "event_type_removed" | "portal_updated" | "tenant_removal_started" | "issuer_updated" | "issuer_key_rotated" | "contacts_updated";
        /** @description The response of `Cluster.Status`. */
        ClusterStatusResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The ID of the responding node. */
            answering_node: number;
            /** @description The consistency token of the responding node's state. */
            applied: string;
            /** @description Whether the cluster was restored from a backup and is waiting for `Maintenance.Resume`. */
            awaits_resume: boolean;
            /** @description If clock skew is blocking writes, a description of which nodes' clocks differ and by how much. Otherwise empty. */
            clocks_apart: string;
            /** @description The cluster's ID, as 32 hexadecimal digits. Empty until the cluster is formed. */
            cluster: string;
            /** @description The index of the last entry known to be committed. */
            committed_index: number;
            /** @description Whether the cluster is rejecting events because disk space is low. This happens when fewer than a majority of the nodes have more free space than their `disk.reserve` setting. */
            disk_reserve_reached: boolean;
            /** @description The cluster's data format. A newer format is not used until you call `RaiseFormat`. */
            format: number;
            /** @description The number of destinations that use keyless access although the issuer is off. They cannot authenticate. Always 0 while the issuer is on. */
            keyless_destinations_without_issuer: number;
            /** @description The leader's node ID. The value is 0 if there was no response from a leader that has the support of a majority. */
            leader_node: number;
            /** @description The number of destinations whose credentials the responding node cannot decrypt, because it lacks the encryption key. The node delivers nothing to these destinations. */
            locked_destinations: number;
            /** @description The number of the issuer's signing keys that the responding node cannot decrypt. While such a key is the active one, the node cannot deliver to keyless destinations. */
            locked_signing_keys: number;
            /** @description The size of the responding node's Raft log on disk, in bytes. */
            log_bytes: number;
            /** @description The number of entries in the responding node's Raft log. A node that needs older entries is sent a snapshot. */
            log_entries: number;
            /** @description The members, sorted by ID. */
            members: components["schemas"]["Member"][];
            /** @description The current time on the cluster's clock. */
            now: string | null;
            /** @description The number of shards without an owner, out of 1,024. */
            shards_unowned: number;
            /** @description The index of the last entry in the responding node's newest snapshot. The log can be purged up to this index. 0 if no snapshot has been needed yet. */
            snapshot_index: number;
            /** @description The current Raft term. */
            term: number;
            /** @description How far the cluster's clock is ahead of the median of a majority's wall clocks. Negative if it is behind. Unset if there is no leader. */
            time_ahead: string | null;
        };
        ConsistencyInput: components["schemas"]["ConsistencyInput_With_at_least"] | ("local" | "linearizable") | null;
        /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
        ConsistencyInput_With_at_least: {
            at_least: string;
        };
        /** @description The people who get emails about a tenant's destinations. */
        Contacts: {
            /** @description The email addresses. */
            addresses: string[];
            /** @description The tenant's ID. */
            tenant: string;
        };
        /** @description The progress of a snapshot transfer to a member. */
        Copying: {
            /** @description The number of bytes that the member has so far. */
            sent_bytes: number;
            /** @description The size of the snapshot in bytes. */
            total_bytes: number;
        };
        /** @description The response of `Deliveries.CountBackfill`. */
        CountBackfillResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The number of events for which a filter fails with an error. The backfill would create a dead letter for each of them, just as publishing does. */
            filter_failed: number;
            /** @description Pass this as `page_token` to continue counting. Empty if the count is complete. */
            next_page_token: string;
            /** @description The events that the backfill would skip. */
            skipped: components["schemas"]["BackfillSkipped"] | null;
            /** @description The number of events that the backfill would send. */
            to_send: number;
        };
        /** @description The response of `DeadLetters.Count`. */
        CountDeadLettersResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description Pass this as `page_token` to continue counting. Empty if the count is complete. */
            next_page_token: string;
            /** @description The intervals from the oldest dead letter until now. Empty if there are no dead letters. */
            parts: components["schemas"]["DeadLetterPart"][];
            /** @description The end of the last interval. */
            until: string | null;
        };
        /** @description The response of `Deliveries.CountReplay`. */
        CountReplayResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description Pass this as `page_token` to continue counting. Empty if the count is complete. */
            next_page_token: string;
            /** @description The counts for each interval. */
            parts: components["schemas"]["ReplayPart"][];
            /** @description The end of the last interval. */
            until: string | null;
        };
        /** @description The request of `ApiKeys.Create`. */
        CreateApiKeyRequest: {
            /** @description If true, a `publisher` or `reader` key is valid for all tenants. This requires cluster data format 3. Leaving `tenant` empty is not enough to create such a key. Keys with the role `backend`, `operator`, `admin`, `metrics` or `backup` are never limited to one tenant. */
            all_tenants?: boolean;
            /** @description The ID to assign: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`. Generated if empty. */
            api_key?: string;
            /** @description A description for your own use, up to 1,024 bytes. */
            description?: string;
            /** @description The key's role. */
            role?: components["schemas"]["Role"];
            /**
             * @description The tenant to limit the key to. Required for the role `tenant`, and for `publisher` and `reader` unless `all_tenants` is true. Not allowed for the other roles.
             * @example acme
             */
            tenant?: string;
            /**
             * @description How long the key is valid. By default, it is valid until it is revoked.
             * @example 1.5s
             * @example 30m
             */
            ttl?: string;
        };
        /** @description The response of `ApiKeys.Create`. */
        CreateApiKeyResponse: {
            /** @description The current state of the API key. */
            api_key: components["schemas"]["ApiKey"];
            /** @description The secret that callers send. Save it now, because it cannot be retrieved later. */
            secret: string;
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `Destinations.Create`. */
        CreateDestinationRequest: {
            /** @description The maximum number of concurrent requests, up to 256. Defaults to 16. A `snowflake` destination treats the value 16 as 2. */
            concurrency?: number;
            /** @description The destination's credential, as a JSON object of up to 16 KiB. Its fields depend on the destination type. If empty, Pushrail generates a credential where the type allows it, such as a webhook's signing secret. */
            credential?: Record<string, unknown>;
            /** @description A description for your own use, up to 1,024 bytes. */
            description?: string;
            /**
             * @description The ID to assign: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`. Generated if empty.
             * @example orders
             */
            destination?: string;
            /**
             * @description The destination is disabled automatically once all its attempts have failed for this long: 1 hour to 30 days. Zero means that it is never disabled for this reason. Defaults to 5 days.
             * @example 1.5s
             * @example 30m
             */
            disable_after?: string;
            /** @description If true, a dead letter blocks later events with the same ordering key until it is replayed, is discarded or expires. By default, later events are sent. */
            hold_behind_dead?: boolean;
            /** @description The destination type, such as `webhook`. `Kinds.List` returns all types. */
            kind?: string;
            /** @description Name-value pairs by which you can filter destinations. */
            labels?: {
                [key: string]: string;
            } | components["schemas"]["LabelsInput"];
            /** @description The maximum average number of events per second, up to 1,000,000. If 0, only the destination type's own limit applies, if it has one. */
            rate_limit?: number;
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
            /** @description The retry policy. Unset fields get their defaults. */
            retry?: components["schemas"]["RetryPolicyInput"];
            /**
             * @description The destination's settings, as a JSON object of up to 16 KiB. The fields depend on the destination type. A webhook requires `{"url": "https://…"}`.
             * @example {
             *       "url": "https://example.com/hook"
             *     }
             */
            settings?: Record<string, unknown>;
            /** @description The events that the destination receives. If set, a route is created in the same step, so that either both are created or neither is. Requires data format 3. If unset, the destination receives nothing until you create a route. */
            subscription?: components["schemas"]["SubscriptionInput"];
            /** @description JavaScript that changes what is sent for each event: an expression, or a function named `handler`. Up to 32 KiB. Empty means no transform. */
            transform?: string;
        };
        /** @description The response of `Destinations.Create`. */
        CreateDestinationResponse: {
            /** @description The credential, as a JSON object. Save it now, because it cannot be retrieved later. Empty if this is a retried request and the credential has since been rotated. */
            credential: string;
            /** @description The value of `credential` as a JSON object. It is null if that value is empty or encrypted. */
            credential_object: Record<string, unknown> | null;
            /** @description The current state of the destination. */
            destination: components["schemas"]["Destination"];
            /** @description The current state of the route that was created for `subscription`. Unset if the request had no subscription, or if this is a retried request and the route has since been deleted. */
            route: components["schemas"]["Route"] | null;
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `EventTypes.Create`. */
        CreateEventTypeRequest: {
            /** @description Whether tenants should stop subscribing to this type. */
            deprecated?: boolean;
            /** @description A plain-text description of when events of this type are sent. Up to 8 KiB. */
            description?: string;
            /**
             * @description The type's name: 1 to 16 dot-separated segments of A-Z, a-z, 0-9, `_` and `-`, up to 256 bytes in total.
             * @example order.paid
             */
            event_type?: string;
            /** @description An example of the payload, as JSON of up to 256 KiB without whitespace. Optional. Every tenant can read it, so do not use real data. */
            example?: unknown;
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
            /** @description The JSON Schema of the payload, up to 512 KiB without whitespace. Optional. */
            schema?: Record<string, unknown>;
        };
        /** @description The response of `EventTypes.Create`. */
        CreateEventTypeResponse: {
            /** @description The current state of the event type. */
            event_type: components["schemas"]["EventType"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `ApiKeys.CreatePortalLink`. */
        CreatePortalLinkRequest: {
            /** @description The URL at which browsers reach the nodes' HTTP port, such as `https://events.example.com`. If empty, the returned link is a path without a host. */
            base_url?: string;
            /** @description Up to 8 origins that may embed the portal, such as `https://app.example.com`. By default, it cannot be embedded. */
            embed_origins?: string[];
            /** @description If true, the portal shows no name, logo or navigation, so that your product can provide its own. */
            hide_navigation?: boolean;
            /** @description An `http` or `https` URL in your product, up to 500 characters. The portal sends the visitor there when the link or its session has expired. */
            return_url?: string;
            /** @description The link's role: `tenant` or `reader`. Required. */
            role?: components["schemas"]["Role"];
            /** @description The page that the link opens, as a path relative to the tenant's pages, such as `destinations` or `events/evt_…`. The path can include a query string and can be up to 300 characters long. Defaults to `live`. */
            start_page?: string;
            /** @description The theme of the link's sessions. Defaults to the theme in the portal's settings. */
            theme?: components["schemas"]["Theme"];
            /**
             * @description How long the link's sessions remain valid, measured from when the link is created. Up to 24 hours. Defaults to 1 hour.
             * @example 1.5s
             * @example 30m
             */
            ttl?: string;
        };
        /** @description The response of `ApiKeys.CreatePortalLink`. */
        CreatePortalLinkResponse: {
            /** @description When the link's sessions end. */
            expires: string | null;
            /** @description The page that the link opens. Empty if the node runs Pushrail 0.1.0, because that version ignores `theme`, `start_page`, `hide_navigation` and `return_url`. */
            start_page: string;
            /** @description The link to open in a browser. Treat it as a secret. */
            url: string;
        };
        /** @description The request of `Routes.Create`. */
        CreateRouteRequest: {
            /**
             * @description The ID of the destination that receives matching events. It must belong to the same tenant.
             * @example orders
             */
            destination?: string;
            /** @description If true, the route is created in the disabled state. Requires data format 3. */
            disabled?: boolean;
            /** @description A JavaScript expression that an event must satisfy, such as `data.total > 100`. Up to 32 KiB. Empty means no filter. A filter is rejected if it assigns a value to part of the event or refers to an undefined name. */
            filter?: string;
            /**
             * @description The event types to match, such as `order.paid` (exactly this type), `order.*` (one more segment) or `order.**` (zero or more segments). Separate several patterns with commas, or use `patterns`.
             * @example order.*
             */
            pattern?: string;
            /** @description The patterns of the event types to match. The limits of `Route.patterns` apply. If you also set `pattern`, it must equal the first entry of this list. More than one pattern requires data format 3. */
            patterns?: string[];
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
            /**
             * @description The ID to assign: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`. Generated if empty.
             * @example paid
             */
            route?: string;
        };
        /** @description The response of `Routes.Create`. */
        CreateRouteResponse: {
            /** @description The current state of the route. */
            route: components["schemas"]["Route"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `Tenants.Create`. */
        CreateTenantRequest: {
            /** @description A description for your own use, up to 1,024 bytes. */
            description?: string;
            /** @description The customer's human-readable name, up to 256 bytes. Requires data format 3. */
            display_name?: string;
            /** @description If true and a tenant with this ID exists, the call returns that tenant unchanged instead of failing with ALREADY_EXISTS. Requires `tenant`. If several requests run concurrently, exactly one creates the tenant. The call fails with ABORTED, reason TENANT_DELETING, while a tenant with this ID is being deleted. */
            if_not_exists?: boolean;
            /** @description Name-value pairs by which you can filter tenants. Requires data format 3. */
            labels?: {
                [key: string]: string;
            } | components["schemas"]["LabelsInput"];
            /** @description The tenant's limits on publishing. By default, there are none. */
            quota?: components["schemas"]["QuotaInput"];
            /** @description Up to 8 public keys (`age1…`) for the age encryption format. The payloads of new events are encrypted with these keys, which makes the events private. If the list is empty, new events are not private. */
            recipients?: string[];
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
            /** @description How long the tenant's data is kept. Unset fields get their defaults. */
            retention?: components["schemas"]["RetentionInput"];
            /**
             * @description The ID to assign: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`. Generated if empty.
             * @example acme
             */
            tenant?: string;
        };
        /** @description The response of `Tenants.Create`. */
        CreateTenantResponse: {
            /** @description True if `if_not_exists` was set and another request had already created the tenant. */
            existed: boolean;
            /** @description The current state of the tenant. */
            tenant: components["schemas"]["Tenant"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description A delivery that failed permanently or ran out of retries. */
        DeadLetter: {
            /** @description The number of attempts in the run that failed. */
            attempts_made: number;
            /** @description The cause of the last attempt's failure. If the retry window ended while the delivery waited at a failing destination, `cause` and `status` are those of the destination's last failure, from data format 4 on. */
            cause: components["schemas"]["Cause"] | null;
            /** @description The delivery's ID (`dlv_…`). */
            delivery: string;
            /** @description The destination's ID. */
            destination: string;
            /** @description The last attempt's error message, up to 1 KiB. */
            detail: string;
            /** @description When the delivery became a dead letter. It is kept for the tenant's retention period, which is 14 days by default. */
            died: string | null;
            /** @description The event's ID (`evt_…`). */
            event: string;
            /** @description The event's type. */
            event_type: string;
            /** @description Whether the run ended without any request for this event. Before data format 4, this was recorded only for failed scripts. */
            not_sent: boolean;
            /** @description Why the delivery became a dead letter. */
            reason: components["schemas"]["DeathReason"] | null;
            /** @description The run that failed. A delivery's first run is 1, and each replay starts the next. */
            run: number;
            /** @description The status code of the last attempt's response. Unset if there was no response. */
            status: number | null;
        };
        /** @description The number of a destination's dead letters that have one cause. */
        DeadLetterCause: {
            /** @description The cause of the failures. */
            cause: components["schemas"]["Cause"] | null;
            /** @description The number of dead letters, which is never 0. */
            dead: number;
            /** @description The destination's ID. */
            destination: string;
        };
        /** @description A background operation on many deliveries. A job replays or discards dead letters, replays a time range, retries waiting deliveries immediately, sends what a destination missed during an outage, or backfills a destination with stored events. */
        DeadLetterJob: {
            /** @description Who started the job. Empty if unknown. */
            actor: string;
            /** @description If set, the job covers only deliveries whose last attempt failed with this cause. */
            cause: components["schemas"]["Cause"] | null;
            /** @description The destination's ID. Empty if the job covers all of the tenant's destinations. */
            destination: string;
            /** @description When the job ended. Unset until then. */
            ended: string | null;
            /** @description Who cancelled the job. Empty if it was not cancelled, or if the caller is unknown. */
            ended_by: string;
            /** @description The patterns of the event types that the job covers, separated by commas. Empty if it covers all types. */
            event_type: string;
            /** @description For a replay of a time range, whether it includes only deliveries that failed permanently, and skips successful ones. */
            failed_only: boolean;
            /** @description The job's ID (`job_…`), which is unique within the tenant. */
            job: string;
            /** @description What the job does. */
            kind: components["schemas"]["DeadLetterJobKind"] | null;
            /** @description The results of the deliveries that the job sent. Unset for a job that discards dead letters, and for a job that started before the cluster used data format 3. */
            outcome: components["schemas"]["JobOutcome"] | null;
            /** @description The number of deliveries that the job skipped, because they did not match `cause` or `event_type`, or were not eligible to be sent again. */
            passed: number;
            /** @description For a replay to all of a tenant's destinations, the ID of the destination that the job is processing. Empty before the job reaches the first destination and after it finishes the last. */
            present_destination: string;
            /** @description For a replay of a time range, the number of deliveries that it skips because their events are private, counted when the job started. If `total` is unset, there may be more. Before data format 4, only the response that starts the job has this number. */
            private_skipped: number;
            /** @description The job's maximum rate in events per second. If 0, the job runs as fast as the destination allows. */
            rate_limit: number;
            /** @description For a replay of a time range or a backfill, the start of the time range. The job covers events that were accepted at or after this time. Unset for other jobs. */
            since: string | null;
            /** @description For a backfill, the events that it has skipped so far. The counts add up to `passed`. */
            skipped: components["schemas"]["BackfillSkipped"] | null;
            /** @description When the job started. The job does not include deliveries that became dead letters after this time. */
            started: string | null;
            /** @description The job's state. */
            state: components["schemas"]["DeadLetterJobState"] | null;
            /** @description The number of deliveries that the job has sent or discarded so far. The final number can be less than `total` if another request handled some of them first. */
            taken: number;
            /** @description The tenant's ID. */
            tenant: string;
            /** @description The number of deliveries that the job had to process when it started. Unset if there were too many to count, or if the cluster was still counting its dead letters by cause. */
            total: number | null;
            /** @description The end of the time range. The job covers events that were accepted before this time. If unset, the range ends at the time when the job started. */
            until: string | null;
        };
        /**
         * @description What a job does with its deliveries.
         *
         *     - `replay`: Replays them.
         *     - `discard`: Discards them.
         *     - `retry`: Immediately sends deliveries that are waiting for a retry. See `Deliveries.RetryAll`.
         *     - `recover`: Sends a destination's waiting deliveries and its dead letters. See `Deliveries.Recover`.
         *     - `backfill`: Sends stored events that were never routed to the destination. See `Deliveries.Backfill`.
         * @enum {string}
         */
        DeadLetterJobKind: "replay" | "discard" | "retry" | "recover" | "backfill";
        /**
         * @description The state of a job.
         *
         *     - `running`: The job is running.
         *     - `done`: The job has processed all its deliveries.
         *     - `cancelled`: A user cancelled the job, or its destination was deleted.
         *     - `paused`: A user paused the job. It can be resumed.
         * @enum {string}
         */
        DeadLetterJobState: "running" | "done" | "cancelled" | "paused";
        /** @description The number of dead letters in one time interval. */
        DeadLetterPart: {
            /** @description The number of deliveries that became dead letters in the interval. */
            dead: number;
            /** @description The start of the interval. It ends at the start of the next one, or at the response's `until`. */
            start: string | null;
        };
        /**
         * @description Why a delivery became a dead letter.
         *
         *     - `permanent`: The failure was permanent.
         *     - `attempts_exhausted`: The last retry that the retry policy allows failed.
         *     - `window_exhausted`: The retry window ended before the next attempt.
         * @enum {string}
         */
        DeathReason: "permanent" | "attempts_exhausted" | "window_exhausted";
        /**
         * @description Why a route did or did not send an event to its destination.
         *
         *     - `matched`: The route matched the event.
         *     - `already_chosen`: The route matched, but an earlier route had already selected the same destination. An event has only one delivery per destination.
         *     - `type_differs`: No pattern matched the event's type.
         *     - `filter_false`: The pattern matched, but the filter returned false.
         *     - `filter_failed`: The pattern matched, but the filter failed. The delivery becomes a dead letter unless another route to the same destination matched.
         *     - `route_disabled`: A pattern matched, but the route was disabled.
         * @enum {string}
         */
        DecisionReason: "matched" | "already_chosen" | "type_differs" | "filter_false" | "filter_failed" | "route_disabled";
        /** @description The response of `Destinations.Delete`. */
        DeleteDestinationResponse: {
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The response of `EventTypes.Delete`. */
        DeleteEventTypeResponse: {
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The response of `Routes.Delete`. */
        DeleteRouteResponse: {
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The response of `Tenants.Delete`. */
        DeleteTenantResponse: {
            /** @description Whether the node accepted `erase_payloads`. Nodes of earlier versions ignore that field, and leave this false. */
            erases_payloads: boolean;
            /** @description True if the deletion continues in the background, which happens only with `cascade`. It is complete when `Tenants.Get` no longer returns a tenant with `deleting` set. */
            running: boolean;
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description One event on its way to one destination. */
        Delivery: {
            /** @description When the event was accepted. Set only in lists of deliveries. */
            accepted: string | null;
            /** @description The number of attempts in the current run. */
            attempts_made: number;
            /** @description Why the delivery became a dead letter. It remains set after the dead letter expires. */
            death_reason: components["schemas"]["DeathReason"] | null;
            /** @description The delivery's ID (`dlv_…`). */
            delivery: string;
            /** @description The destination's ID. */
            destination: string;
            /** @description Who discarded the delivery. Empty if it was not discarded, or if the caller is unknown. */
            discarded_by: string | null;
            /** @description When the next attempt is due. Set only while the delivery is scheduled. */
            due: string | null;
            /** @description When the delivery succeeded, became a dead letter, expired, was discarded or was cancelled. */
            ended: string | null;
            /** @description The event's ID (`evt_…`). */
            event: string;
            /** @description The event's type. Set only in lists of deliveries. */
            event_type: string | null;
            /** @description Whether the delivery is cancelled because a replay with `refilter` found that no current route selects the event. */
            excluded: boolean;
            /** @description The number of retries that are allowed per run, according to the retry policy that was last applied to this delivery. The value is 0 until the first attempt fails. */
            retries_max: number;
            /** @description The number of the current run, which is a series of attempts. The first run is 1, and each replay starts the next. */
            run: number;
            /** @description The delivery's state. */
            state: components["schemas"]["DeliveryState"] | null;
        };
        /**
         * @description A limit of a node that makes due deliveries wait.
         *
         *     - `concurrency`: The attempts in flight that the setting `delivery.concurrency` allows.
         *     - `open_files`: The attempts in flight that the process's limit on open files allows.
         *     - `memory`: The memory for the payloads, transform results and requests of attempts.
         *     - `unrecorded`: The setting `delivery.unrecorded_max`.
         *     - `scripts`: The time of the processes that run transforms.
         *     - `connections`: The node's DNS lookups, its connections to databases and brokers, or its driver processes.
         *     - `cpu`: The machine's CPU.
         * @enum {string}
         */
        DeliveryLimit: "concurrency" | "open_files" | "memory" | "unrecorded" | "scripts" | "connections" | "cpu";
        /** @description The result of replaying or retrying one delivery. */
        DeliveryResult: {
            /** @description The delivery's ID (`dlv_…`). */
            delivery: string;
            /** @description The destination's ID. Empty if unknown. */
            destination: string;
            /** @description The result for this delivery. */
            outcome: components["schemas"]["DeliveryResult_Outcome"] | null;
        };
        /**
         * @description Whether the delivery is sent again and, if not, why.
         *
         *     - `started`: The delivery will be sent again.
         *     - `underway`: The delivery is already in progress: it is due, or is waiting for a retry.
         *     - `not_waiting`: The delivery is not waiting for a retry.
         *     - `discarded`: The delivery was discarded, and cannot be sent again.
         *     - `destination_removed`: The destination was deleted.
         *     - `payload_gone`: The event's payload is no longer stored.
         *     - `unknown`: The delivery was not found in this tenant.
         *     - `key_needed`: The event is private, and the cluster no longer has its key. Call `Events.Replay` with `event_key`.
         *     - `cancelled`: The transform cancelled the delivery. Set `retransform` to run the current transform.
         *     - `excluded`: An earlier replay with `refilter` excluded the event. Set `refilter` to run the current filters.
         * @enum {string}
         */
        DeliveryResult_Outcome: "started" | "underway" | "not_waiting" | "discarded" | "destination_removed" | "payload_gone" | "unknown" | "key_needed" | "cancelled" | "excluded";
        /**
         * @description The state of a delivery.
         *
         *     - `scheduled`: The delivery is waiting for its first attempt or for a retry.
         *     - `delivered`: The receiver accepted the event.
         *     - `dead`: The delivery failed permanently or ran out of retries, and is in the dead-letter queue.
         *     - `cancelled`: The destination was deleted before the event was delivered, its transform cancelled the delivery, or a replay with `refilter` excluded the event.
         *     - `discarded`: A user discarded the dead letter, or erased the event's payload. The delivery is never attempted again.
         *     - `expired`: The dead letter reached the end of its retention period.
         * @enum {string}
         */
        DeliveryState: "scheduled" | "delivered" | "dead" | "cancelled" | "discarded" | "expired";
        /** @description A summary of the requests that one node denied in one minute. */
        DeniedRequests: {
            /** @description The client address of the last request. */
            address: string;
            /** @description The ID of the API key that the requests used. Empty for requests without a valid key. */
            api_key: string;
            /** @description The number of denied requests. */
            count: number;
            /** @description The method of the last request, such as `pushrail.v1.Events/Get`. */
            method: string;
            /** @description The start of the minute. */
            minute: string | null;
            /** @description The node's ID. */
            node: number;
            /** @description Why the last request was denied. */
            why: string;
        };
        /** @description A system that receives a tenant's events. Its credential is never included. */
        Destination: {
            /** @description When the client certificate in the credential expires. For a chain, this is the earliest expiry of its certificates. Unset if the destination has no client certificate. */
            client_certificate_expires: string | null;
            /** @description The maximum number of concurrent requests: 1 to 256. */
            concurrency: number;
            /** @description The number of deliveries in each state. */
            counts: components["schemas"]["DestinationCounts"] | null;
            /** @description When the destination was created. */
            created: string | null;
            /** @description The ID of the key in the key ring that encrypts the credential. Empty if the credential is stored unencrypted. */
            credential_key: string | null;
            /** @description The time until which a previous credential remains valid after a rotation. Unset if no previous credential is valid. */
            credential_overlap_until: string | null;
            /** @description A description for your own use, up to 1,024 bytes. */
            description: string;
            /** @description The ID, which is unique within the tenant: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`. */
            destination: string;
            /** @description The destination is disabled automatically once all its attempts have failed for this long. Zero means that it is never disabled for this reason. */
            disable_after: string | null;
            /** @description Why the destination is disabled. Empty if it is not. */
            disabled_why: string | null;
            /** @description The destination's health. */
            health: components["schemas"]["Health"] | null;
            /** @description When the destination was paused or disabled. Unset if it is active. */
            held_since: string | null;
            /** @description Whether a dead letter blocks later events with the same ordering key until it is replayed, is discarded or expires. */
            hold_behind_dead: boolean;
            /** @description The destination type, such as `webhook`. `Kinds.List` returns all types. */
            kind: string;
            /** @description Name-value pairs by which you can filter destinations. */
            labels: {
                [key: string]: string;
            };
            /** @description The ID of the node that currently owns the shard, or 0 if there is none. */
            owner_node: number;
            /** @description Whether the destination is being probed, which means that it is sent only one event at a time, at intervals of up to 30 seconds. Probing starts after 20 consecutive requests have failed transiently over at least 5 seconds, and ends when a request succeeds. Only `Destinations.Get` sets this field. */
            probing: boolean;
            /** @description The maximum average number of events sent per second, or 0 for no limit. */
            rate_limit: number;
            /** @description Who deleted the destination. Set only in the history of an event that was routed to it. */
            removed_by: string | null;
            /** @description The retry policy, with defaults filled in. */
            retry: components["schemas"]["RetryPolicy"] | null;
            /** @description The destination's settings, as a JSON object of up to 16 KiB. The fields depend on the destination type. */
            settings: unknown;
            /** @description The destination's shard: 0 to 1023. The node that owns the shard sends the deliveries. */
            shard: number;
            /** @description Whether the destination is active, paused or disabled. */
            state: components["schemas"]["DestinationState"] | null;
            /** @description The tenant's ID. */
            tenant: string;
            /** @description JavaScript that changes what is sent for each event: an expression, or a function named `handler`. Up to 32 KiB. Empty means no transform. */
            transform: string | null;
            /** @description The version, which increases with each change. Versions never repeat, even if the destination is deleted and its ID is reused. */
            version: number;
        };
        /** @description The scheduled deliveries of one destination. */
        DestinationBacklog: {
            /** @description The number of scheduled deliveries. */
            deliveries: number;
            /** @description The destination's ID. */
            destination: string;
            /** @description The destination type. */
            kind: string;
            /** @description Whether the destination is paused or disabled. If so, resuming the cluster would not send anything to it. */
            paused: boolean;
            /** @description The tenant's ID. */
            tenant: string;
        };
        /** @description The number of a destination's deliveries in each state. */
        DestinationCounts: {
            /** @description Dead letters. */
            dead: number;
            /** @description Successful deliveries since the destination was created. */
            delivered: number;
            /** @description Deliveries that have been discarded since the destination was created. */
            discarded: number;
            /** @description Dead letters that have expired since the destination was created. */
            expired: number;
            /** @description Deliveries waiting for their first or next attempt. */
            scheduled: number;
        };
        /**
         * @description Whether events are being delivered to a destination.
         *
         *     - `active`: Deliveries start as they become due.
         *     - `paused`: A user paused the destination. Its deliveries wait until it is resumed.
         *     - `disabled`: The destination was disabled because the receiver responded with HTTP 410, or because every attempt failed for as long as `disable_after`. Its deliveries wait until it is resumed.
         *     - `removed`: The destination was deleted. This state appears only in the history of an event that was routed to it.
         * @enum {string}
         */
        DestinationState: "active" | "paused" | "disabled" | "removed";
        /** @description The request of `Issuer.Disable`. */
        DisableIssuerRequest: {
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
        };
        /** @description The response of `Issuer.Disable`. */
        DisableIssuerResponse: {
            /** @description The issuer after the change. */
            issuer: components["schemas"]["IssuerSettings"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `DeadLetters.Discard`. */
        DiscardDeadLettersRequest: {
            /** @description 1 to 256 delivery IDs (`dlv_…`). */
            deliveries?: string[];
            /**
             * @description An ID that identifies the request in the change log, up to 128 bytes. Generated if empty. The request is safe to retry with or without it.
             * @example order-17
             */
            request_id?: string;
        };
        /** @description The response of `DeadLetters.Discard`. */
        DiscardDeadLettersResponse: {
            /** @description One result for each delivery, in the order of the request. */
            results: components["schemas"]["DiscardResult"][];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The result of discarding one dead letter. */
        DiscardResult: {
            /** @description The delivery's ID. */
            delivery: string;
            /** @description The result for this delivery. */
            outcome: components["schemas"]["DiscardResult_Outcome"] | null;
        };
        /**
         * @description Whether the dead letter was discarded and, if not, why.
         *
         *     - `discarded`: The delivery was discarded, by this request or an earlier one.
         *     - `not_dead`: The delivery is not a dead letter, so it was not discarded.
         *     - `unknown`: The delivery was not found in this tenant.
         * @enum {string}
         */
        DiscardResult_Outcome: "discarded" | "not_dead" | "unknown";
        /** @description The request of `Nodes.Drain`. */
        DrainNodeRequest: Record<string, unknown>;
        /** @description The response of `Nodes.Drain`. */
        DrainNodeResponse: {
            /** @description Whether the handover is complete, so that the node is not the leader and owns no shards. */
            done: boolean;
            /** @description Whether the node is still the leader. */
            leader: boolean;
            /** @description The node's ID. */
            node: number;
            /** @description The number of shards that the node still owns, out of 1,024. */
            shards_owned: number;
            /** @description What the handover is waiting for. Empty once it is complete. */
            waits_for: string;
        };
        /** @description One message to one contact. */
        Email: {
            /** @description The contact's address. */
            address: string;
            /** @description The number of recorded attempts to send it. */
            attempts: number;
            /** @description When the email was queued. */
            created: string | null;
            /** @description The ID of the destination that the email is about. */
            destination: string;
            /** @description The email's ID, which is also the part of its `Message-ID` header before the `@`. */
            email: string;
            /** @description Why the last attempt failed, with the SMTP server's response. Empty if it succeeded. */
            error: string;
            /** @description When the email was sent, failed or was cancelled. */
            finished: string | null;
            /** @description When the next attempt is due. Set only while the email is pending. */
            next_attempt: string | null;
            /** @description Whether the email has been sent. */
            state: components["schemas"]["EmailState"] | null;
            /** @description The tenant's ID. */
            tenant: string;
            /** @description What the email reports. */
            topic: components["schemas"]["EmailTopic"] | null;
        };
        /**
         * @description Whether an email has been sent.
         *
         *     - `pending`: The email waits for its next attempt.
         *     - `sent`: The SMTP server accepted the email.
         *     - `failed`: The SMTP server rejected the email, or did not accept it within 24 hours.
         *     - `cancelled`: The email was not sent, because a later one contradicts it, its contact was removed, or its destination was paused or deleted.
         * @enum {string}
         */
        EmailState: "pending" | "sent" | "failed" | "cancelled";
        /**
         * @description What an email reports.
         *
         *     - `failing`: A destination is failing.
         *     - `disable_warning`: A destination is about to be disabled.
         *     - `recovered`: A destination has recovered.
         *     - `dead_letters_expiring`: A destination's dead letters are about to expire.
         *     - `disabled`: The destination has been disabled.
         * @enum {string}
         */
        EmailTopic: "failing" | "disable_warning" | "recovered" | "dead_letters_expiring" | "disabled";
        /** @description A stored event. */
        Event: {
            /** @description When the event was accepted. */
            accepted: string | null;
            /** @description The name-value pairs that the event was published with. */
            attributes: {
                [key: string]: string;
            };
            /** @description The payload's media type. */
            content_type: string;
            /** @description The earliest time at which the event is sent. */
            deliver_at: string | null;
            /** @description The ID of the node that received the event. */
            door_node: number;
            /** @description The event's ID (`evt_…`). IDs sort in the order in which the events were accepted. */
            event: string;
            /** @description The event type, such as `order.paid`. */
            event_type: string;
            /** @description The time after which no attempt starts, except in a replay. */
            expires_at: string | null;
            /** @description The idempotency key that the event was published with, if any. */
            idempotency_key: string | null;
            /** @description The ordering key, if any. Each destination receives events with the same key in the order in which they were accepted. */
            ordering_key: string | null;
            /** @description The payload, up to 1 MiB. It is exactly as it was published, unless `sealed` is true, in which case it is encrypted. Empty if the request did not ask for the payload. An empty payload is omitted in JSON. */
            payload?: {
                base64: string;
                text: string | null;
            };
            /** @description When the payload was erased, or deleted at the end of its retention period. Unset while it is stored. */
            payload_dropped: string | null;
            /** @description Whether the payload is encrypted for the tenant's `recipients`. Decrypt it with `age --decrypt`. */
            sealed: boolean;
            /** @description The tenant's ID. */
            tenant: string;
            /** @description When the event happened. If unset, use `accepted`. */
            time: string | null;
        };
        /** @description Why an event was rejected. */
        EventError: {
            /**
             * @description `no` if the write had no effect, or `unknown` if it may have taken effect.
             * @enum {string}
             */
            accepted?: "no" | "unknown";
            detail: string;
            /** @description A stable error code that programs can match on. */
            reason: string;
            violations?: {
                description: string;
                field: string;
            }[];
        };
        /**
         * @description The combined result of an event's deliveries. An event with several deliveries can be both waiting and failed.
         *
         *     - `delivered`: At least one delivery succeeded, and none is waiting or has failed.
         *     - `waiting`: At least one delivery is waiting for its first attempt or for a retry.
         *     - `failed`: At least one delivery is a dead letter, has expired or was discarded.
         *     - `unrouted`: No route matched the event.
         *     - `cancelled`: At least one delivery was cancelled by a transform, excluded by a replay's filters, or had its destination deleted.
         * @enum {string}
         */
        EventOutcome: "delivered" | "waiting" | "failed" | "unrouted" | "cancelled";
        /** @description An event type that tenants can subscribe to. */
        EventType: {
            /** @description When the type was registered. */
            created: string | null;
            /** @description Whether tenants should stop subscribing to this type. Its events are still delivered. */
            deprecated: boolean;
            /** @description A plain-text description of when events of this type are sent. */
            description: string;
            /** @description The type's name, such as `order.paid`. */
            event_type: string;
            /** @description An example of the payload, as JSON. Unset if the type has none, or if the request set `brief`. */
            example: unknown;
            /** @description Whether the type has an example, which `Destinations.Test` can send. */
            has_example: boolean;
            /** @description Whether the type has a schema. */
            has_schema: boolean;
            /** @description Whether the type is in the catalogue. If false, the type is listed only because it occurs in the tenant's recent events, and only its name is set. */
            registered: boolean;
            /** @description The JSON Schema of the payload. Unset if the type has none, or if the request set `brief`. */
            schema: unknown;
            /** @description The version, which increases with each change. 0 if the type is not registered. */
            version: number;
        };
        /** @description A request that contained several events. Destination types such as `clickhouse` send events in batches. */
        Exchange: {
            /** @description The total size of the events' payloads in bytes. */
            bytes: number;
            /** @description The number of events in the request. */
            events: number;
            /** @description The attempt ID (`att_…`) of the batch's first event. It is the same for all attempts that shared the request. */
            first_attempt: string;
        };
        /** @description The response of `Events.Explain`. */
        ExplainEventResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The result of each of the tenant's routes when the event was accepted, sorted by route ID. */
            decisions: components["schemas"]["RoutingDecision"][];
            /** @description The deliveries, in the order in which their destinations were selected. */
            deliveries: components["schemas"]["ExplainedDelivery"][];
            /** @description The event, without its payload. */
            event: components["schemas"]["Event"];
            /** @description The current time on the cluster's clock. Compare `due` times with this. */
            now: string | null;
            /** @description The size of the payload in bytes. */
            payload_bytes: number;
        };
        /** @description A delivery with its attempts and its next step. */
        ExplainedDelivery: {
            /** @description The attempts of all runs, oldest first. The list is limited to the latest 256 attempts, and to fewer if the response would otherwise contain more than 1,000 attempts for the event. If there are many attempts, the excerpt of each receiver's response is shortened to as little as 1 KiB. `Attempts.List` returns the full records. */
            attempts: components["schemas"]["Attempt"][];
            /** @description The current state of the delivery. */
            delivery: components["schemas"]["Delivery"] | null;
            /** @description The destination, without its credential. */
            destination: components["schemas"]["Destination"] | null;
            /** @description What happens next. */
            next: components["schemas"]["NextStep"] | null;
            /** @description The node that delivers to the destination. */
            owner: components["schemas"]["Owner"] | null;
        };
        ExplicitWaits: string[];
        ExplicitWaitsInput: string[];
        /** @description Exponential backoff. The first delay is `first`, and each later one is `factor` times as long, up to `cap`. */
        ExponentialWaits: {
            /** @description The longest delay, up to 7 days. Defaults to 6 hours. */
            cap: string | null;
            /** @description The factor by which each delay grows: 1 to 100. Defaults to 4 if 0. */
            factor: number;
            /** @description The delay before the first retry. Must be greater than zero and at most 7 days. Defaults to 5 seconds. */
            first: string | null;
            /** @description The number of retries, up to 50. Defaults to 10. */
            retries: number | null;
        };
        /** @description Exponential backoff. The first delay is `first`, and each later one is `factor` times as long, up to `cap`. */
        ExponentialWaitsInput: {
            /**
             * @description The longest delay, up to 7 days. Defaults to 6 hours.
             * @example 1.5s
             * @example 30m
             */
            cap?: string;
            /** @description The factor by which each delay grows: 1 to 100. Defaults to 4 if 0. */
            factor?: number;
            /**
             * @description The delay before the first retry. Must be greater than zero and at most 7 days. Defaults to 5 seconds.
             * @example 1.5s
             * @example 30m
             */
            first?: string;
            /** @description The number of retries, up to 50. Defaults to 10. */
            retries?: number;
        };
        /** @description The request of `Events.Expunge`. */
        ExpungeEventRequest: Record<string, unknown>;
        /** @description The response of `Events.Expunge`. */
        ExpungeEventResponse: {
            /** @description The number of scheduled deliveries and dead letters that were discarded. */
            discarded: number;
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `Tenants.Expunge`. */
        ExpungeTenantRequest: {
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect until another erasure of the tenant starts. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
        };
        /** @description The response of `Tenants.Expunge`. */
        ExpungeTenantResponse: {
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description A failure, as classified by the response rules of the destination type. */
        Failure: {
            /** @description The cause of the failure. */
            cause: components["schemas"]["Cause"] | null;
            /** @description Whether the failure is transient or permanent. */
            class: components["schemas"]["FailureClass"] | null;
            /** @description Whether the rule also disabled the destination, as it does for HTTP 410. */
            disables_destination: boolean;
            /** @description The explanation from the rule that matched. */
            why: string;
        };
        /**
         * @description Whether a retry can succeed.
         *
         *     - `transient`: A retry can succeed, so the delivery is retried.
         *     - `permanent`: A retry cannot succeed, so the delivery immediately becomes a dead letter.
         * @enum {string}
         */
        FailureClass: "transient" | "permanent";
        /** @description The value of one field before and after a change. A secret field is listed if it changed, but its values are omitted. */
        FieldChange: {
            /** @description The new value. Unset if the field was removed or is secret. */
            after: string | null;
            /** @description The previous value. Unset if the field had none or is secret. */
            before: string | null;
            /** @description The field's name, as it appears in the API's definition of the changed object. */
            field: string;
            /** @description Whether the field is secret. */
            secret: boolean;
        };
        /**
         * @description The type of a field's value. Numbers, booleans, sizes and durations are also accepted as strings, such as `"500"`, `"true"`, `"4MiB"` and `"2s"`.
         *
         *     - `text`: A string.
         *     - `secret`: A secret string, which is never shown.
         *     - `url`: An HTTP or HTTPS URL.
         *     - `server`: A server's URL, such as `postgres://host:5432/database`.
         *     - `number`: An integer.
         *     - `choice`: One of the strings in `choices`.
         *     - `flag`: `true` or `false`.
         *     - `duration`: A duration, such as `2s`.
         *     - `size`: A size, such as `4MiB`.
         *     - `map`: An object with arbitrary names and values.
         *     - `group`: An object whose members are described in `fields`.
         * @enum {string}
         */
        FieldType: "text" | "secret" | "url" | "server" | "number" | "choice" | "flag" | "duration" | "size" | "map" | "group";
        /** @description The request of `Maintenance.FinishBackup`. */
        FinishBackupRequest: {
            /** @description Whether you have stored and verified the backup. If true, the metric `pushrail_backup_timestamp_seconds` is updated. */
            stored?: boolean;
        };
        /** @description The response of `Maintenance.FinishBackup`. */
        FinishBackupResponse: Record<string, unknown>;
        /** @description The response of `ApiKeys.Get`. */
        GetApiKeyResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The current state of the API key. */
            api_key: components["schemas"]["ApiKey"];
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
        };
        /** @description The response of `Emails.GetContacts`. */
        GetContactsResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The tenant's contacts. */
            contacts: components["schemas"]["Contacts"];
        };
        /** @description The response of `DeadLetters.GetJob`. */
        GetDeadLetterJobResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The current state of the job. */
            job: components["schemas"]["DeadLetterJob"];
        };
        /** @description The response of `DeadLetters.Get`. */
        GetDeadLetterResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The dead letter. */
            dead_letter: components["schemas"]["DeadLetter"];
            /** @description The event, without its payload. */
            event: components["schemas"]["Event"];
            /** @description When the dead letter expires. */
            kept_until: string | null;
            /** @description The size of the payload in bytes. */
            payload_bytes: number;
            /** @description The delivery's history, with the attempts of all runs and the node that delivers to the destination. */
            story: components["schemas"]["ExplainedDelivery"] | null;
        };
        /** @description The response of `Destinations.Get`. */
        GetDestinationResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The current state of the destination. */
            destination: components["schemas"]["Destination"];
            /** @description The destination's response rules, in the order in which they are evaluated. These are the rules of its type, adjusted for the setting `retry_statuses`. */
            rules: components["schemas"]["KindRule"][];
        };
        /** @description The response of `Events.Get`. */
        GetEventResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The event, with its payload. */
            event: components["schemas"]["Event"];
        };
        /** @description The response of `EventTypes.Get`. */
        GetEventTypeResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The current state of the event type. */
            event_type: components["schemas"]["EventType"];
        };
        /** @description The response of `Tenants.GetExpunge`. */
        GetExpungeResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The number of events whose payloads have been erased. */
            events: number;
            /** @description Whether the erasure is still running. */
            running: boolean;
            /** @description When the erasure started. Unset if there has been none. */
            started: string | null;
        };
        /** @description The response of `Issuer.Get`. */
        GetIssuerResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The issuer. */
            issuer: components["schemas"]["IssuerSettings"];
        };
        /** @description The response of `Kinds.Get`. */
        GetKindResponse: {
            /** @description The destination type. */
            kind: components["schemas"]["Kind"];
        };
        /** @description The response of `Portal.GetSettings`. */
        GetPortalSettingsResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The logo's image. Empty if there is no logo, or if the request did not set `include_image`. */
            image: {
                base64: string;
                text: string | null;
            };
            /** @description The current settings. */
            settings: components["schemas"]["PortalSettings"];
        };
        /** @description The response of `Routes.Get`. */
        GetRouteResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The current state of the route. */
            route: components["schemas"]["Route"];
        };
        /** @description The response of `Stats.Get`. */
        GetStatsResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description Up to 10,000 rows, sorted by group and then by time. Rows without attempts are omitted. */
            rows: components["schemas"]["StatsRow"][];
            /** @description The totals for the whole time range. */
            total: components["schemas"]["StatsRow"] | null;
            /** @description The end of the time range. */
            until: string | null;
        };
        /** @description The response of `Issuer.GetSubject`. */
        GetSubjectResponse: {
            /** @description The `iss` claim of the tenant's tokens. */
            issuer: string;
            /** @description The `sub` claim of the tenant's tokens. It is random and never changes. A new tenant with the same ID gets another subject. */
            subject: string;
        };
        /** @description The response of `Tenants.Get`. */
        GetTenantResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The current state of the tenant. */
            tenant: components["schemas"]["Tenant"];
        };
        /** @description The response of `Maintenance.GetVerification`. */
        GetVerificationResponse: {
            /** @description The digest of each node that was a member at that index, sorted by node ID. */
            digests: components["schemas"]["MemberDigest"][];
            /** @description The log index at which the states are compared, or 0 if there has been no comparison. */
            index: number;
            /** @description The result so far. */
            outcome: components["schemas"]["VerificationOutcome"] | null;
        };
        /** @description A destination's health, and the numbers that it is based on. */
        Health: {
            /** @description When the first failure since the last success was recorded. Unset if there has been no such failure. */
            failing_since: string | null;
            /** @description The number of failed attempts since the last success. */
            failures: number;
            /** @description The cause of the last failed attempt. Unset if `failures` is 0. */
            last_cause: components["schemas"]["Cause"] | null;
            /** @description When a delivery last succeeded. Unset if none has succeeded since the cluster began to track this. */
            last_delivered: string | null;
            /** @description The status code of the last failed attempt. 0 if it had none, or if `failures` is 0. */
            last_status: number;
            /** @description An ordering key whose events have waited for an earlier event for 5 minutes. Empty if there is none. */
            ordering_key: string;
            /** @description How long the oldest due delivery has been waiting. Unset if none is due, or if the destination is paused or disabled. */
            overdue: string | null;
            /** @description The main reason why the destination is not healthy. */
            reason: components["schemas"]["HealthReason"] | null;
            /** @description The number of successful deliveries in the last 15 minutes. */
            recent_delivered: number;
            /** @description The number of failed attempts in the last 15 minutes. */
            recent_failed: number;
            /** @description The overall status. */
            status: components["schemas"]["HealthStatus"] | null;
            /** @description Why the destination is not healthy. Empty if it is healthy. */
            why: string;
        };
        /**
         * @description Why a destination is not healthy.
         *
         *     - `disabled`: The destination is disabled.
         *     - `failures`: The latest attempts all failed.
         *     - `auth_or_missing`: The credential was rejected, or the target was not found.
         *     - `rate`: Too many attempts failed in the last 15 minutes.
         *     - `expired`: The latest deliveries expired.
         *     - `blocked`: Events are waiting behind a dead letter with the same ordering key.
         *     - `ordering`: An event has waited for 5 minutes behind an earlier event with the same ordering key.
         *     - `overdue`: An attempt is 5 minutes overdue.
         *     - `retrying`: A delivery is still being retried after 5 minutes.
         *     - `paused`: The destination is paused, and a delivery has waited for an hour.
         * @enum {string}
         */
        HealthReason: "disabled" | "failures" | "auth_or_missing" | "rate" | "expired" | "blocked" | "ordering" | "overdue" | "retrying" | "paused";
        /**
         * @description A summary of a destination's health.
         *
         *     - `healthy`: Deliveries are succeeding.
         *     - `degraded`: Some deliveries are failing or late. At least one of these conditions is true: - There were 3 consecutive failures. - The last attempt failed, and no delivery has succeeded in the last 15 minutes. - The latest deliveries expired. - There were at least 20 attempts in the last 15 minutes, and more than 5% of them failed. - A delivery has waited for 5 minutes, or for an hour if the destination is paused. - Events are waiting behind a dead letter with the same ordering key.
         *     - `failing`: Most or all deliveries are failing. At least one of these conditions is true: - There were 10 consecutive failures. - There were at least 20 attempts in the last 15 minutes, and more than half of them failed. - The receiver rejected the credential. - The target, such as a URL, table or queue, was not found. - The destination is disabled.
         * @enum {string}
         */
        HealthStatus: "healthy" | "degraded" | "failing";
        /** @description The response of `EventTypes.Import`. */
        ImportEventTypesResponse: {
            /** @description One result for each event type in the document, sorted by name. */
            results: components["schemas"]["ImportedEventType"][];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /**
         * @description What an import does with one event type.
         *
         *     - `created`: The type was not in the catalogue, so the import registers it.
         *     - `updated`: The type was in the catalogue with a different definition, so the import replaces it.
         *     - `unchanged`: The type was already in the catalogue with the same content.
         *     - `skipped`: The document's entry is invalid, and is not imported.
         * @enum {string}
         */
        ImportOutcome: "created" | "updated" | "unchanged" | "skipped";
        /** @description The result of importing one event type. */
        ImportedEventType: {
            /** @description The type's name, as the document gives it. */
            event_type: string;
            /** @description What the import does with the type. */
            outcome: components["schemas"]["ImportOutcome"] | null;
            /** @description A warning about the type's name, for example that its schema gives it another one. Empty if there is none. */
            warning: string | null;
            /** @description Why the type is skipped. Empty for other outcomes. */
            why: string | null;
        };
        /** @description The request of `Cluster.Init`. */
        InitClusterRequest: {
            /** @description The initial members: 1 to 7. Use three or five in production. */
            members?: components["schemas"]["MemberAddressesInput"][];
        };
        /** @description The response of `Cluster.Init`. */
        InitClusterResponse: {
            /** @description The cluster's ID, as 32 hexadecimal digits. */
            cluster: string;
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description A description of a signing key. The API never returns the private key. */
        IssuerKey: {
            /** @description The ID of the key in the key ring that encrypts this key. */
            encrypted_with: string;
            /** @description The key's ID, which is the `kid` of its tokens. */
            key_id: string;
            /** @description When the key is withdrawn and deleted. Unset for the newest key. */
            published_until: string | null;
            /** @description When the key started to sign, or will start. */
            signs_from: string | null;
            /** @description Whether the key signs. */
            state: components["schemas"]["IssuerKeyState"] | null;
        };
        /**
         * @description The state of a published signing key.
         *
         *     - `pending`: The key does not sign yet.
         *     - `active`: The key signs all new tokens.
         *     - `retired`: The key no longer signs, but its tokens may still be valid.
         * @enum {string}
         */
        IssuerKeyState: "pending" | "active" | "retired";
        /** @description The issuer's URL and keys. */
        IssuerSettings: {
            /** @description The published keys, oldest first. */
            keys: components["schemas"]["IssuerKey"][];
            /** @description The public URL, exactly as in the `iss` claim of tokens. Empty if the issuer is off. */
            url: string | null;
        };
        /** @description The results of the deliveries that a job sent. The first five counts add up to the job's `taken` field. They can still change after the job has ended, until `retrying` and `pending` are both 0. */
        JobOutcome: {
            /** @description Deliveries that were excluded by a filter or a transform, were discarded, or belonged to a destination that was deleted. This also counts deliveries that a later job took over before they were attempted. */
            cancelled: number;
            /** @description Deliveries that arrived. */
            delivered: number;
            /** @description Deliveries that failed again and became dead letters, or that a later job took over after they failed again. */
            failed: number;
            /** @description Deliveries that the job has scheduled and that have not been attempted since. */
            pending: number;
            /** @description Deliveries that failed again and are waiting for a retry. */
            retrying: number;
            /** @description Further deliveries that were waiting when a recovery or retry job started. They are sent without the job, which does not know their results. This is 0 unless more than 1,024 deliveries were already due. It is not part of `taken`. */
            untracked: number;
        };
        /** @description A destination type. */
        Kind: {
            /** @description The maximum number of events in one request. */
            batch_events_max: number;
            /** @description The fields of the credential. */
            credential: components["schemas"]["KindField"][];
            /** @description A one-sentence description. */
            description: string;
            /** @description The type's family, such as `webhooks` or `queues`. */
            family: string;
            /** @description The type's name, such as `webhook`. */
            kind: string;
            /** @description How a receiver can recognize duplicate events. */
            repeats: string;
            /** @description The response rules, in the order in which they are evaluated. */
            rules: components["schemas"]["KindRule"][];
            /** @description The fields of the settings. */
            settings: components["schemas"]["KindField"][];
        };
        /** @description A field of a destination type's settings or credential. */
        KindField: {
            /** @description For a choice, the allowed values. */
            choices: string[];
            /** @description The default of an optional field. Empty if there is none. */
            default_value: string | null;
            /** @description What the field does. */
            description: string;
            /** @description An example of a valid value. */
            example: string;
            /** @description For a group, its fields. */
            fields: components["schemas"]["KindField"][];
            /** @description A description of the accepted values. */
            form: string;
            /** @description For a duration, the maximum. */
            longest: string | null;
            /** @description For a number or a size in bytes, the maximum. */
            max: number | null;
            /** @description For a number, the minimum. */
            min: number | null;
            /** @description The field's name in the JSON object. */
            name: string;
            /** @description Whether the field is required. A stored cloud key is required only while the cluster's issuer is off. */
            presence: components["schemas"]["Presence"] | null;
            /** @description The type of the value. Together with the limits, it lets a program render an input form. */
            type: components["schemas"]["FieldType"] | null;
            /** @description Whether the field is for keyless access while the cluster's issuer is off. A form should not offer such a field. */
            unavailable: boolean;
        };
        /** @description A rule that classifies responses. The first matching rule applies. */
        KindRule: {
            /** @description The cause of the failure. Unspecified for a success. */
            cause: components["schemas"]["Cause"] | null;
            /** @description How the rule classifies the response. */
            class: components["schemas"]["RuleClass"] | null;
            /** @description Whether the rule also disables the destination. */
            disables_destination: boolean;
            /** @description Whether the retry policy's minimum delay (`floor`) applies, unless the receiver requests a specific delay. */
            floors: boolean;
            /** @description What the rule matches: a status, a range of statuses, a provider's error code, or an I/O error. */
            on: string;
            /** @description An explanation of the rule. */
            why: string;
        };
        /** @description The labels of a tenant or destination. Up to 32 entries and 4 KiB in total. A name has 1 to 64 characters from A-Z, a-z, 0-9, `-`, `_` and `.`, and a value has up to 512 bytes. */
        LabelsInput: {
            /** @description The label values by name. */
            labels?: {
                [key: string]: string;
            };
        };
        /** @description The response of `ApiKeys.List`. */
        ListApiKeysResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The keys, sorted by ID. */
            api_keys: components["schemas"]["ApiKey"][];
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description Pass this as `page_token` to get the next page. Empty on the last page. */
            next_page_token: string;
        };
        /** @description The response of `Attempts.List`. */
        ListAttemptsResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The attempts, sorted by start time, or in recording order with `by_record`. */
            attempts: components["schemas"]["Attempt"][];
            /** @description Pass this as `page_token` to get the next page. Empty on the last page. */
            next_page_token: string;
            /** @description How far the search has reached, as the start time of an attempt. Unset if the search is complete. */
            searched_to: string | null;
            /** @description Always true. Nodes of versions before 0.3.0 leave it false, and ignore `payloads`. */
            supports_payloads: boolean;
        };
        /** @description The response of `Changes.List`. */
        ListChangesResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The changes, sorted by time. */
            changes: components["schemas"]["Change"][];
            /** @description Pass this as `page_token` to get the next page. Empty on the last page. */
            next_page_token: string;
        };
        /** @description The response of `DeadLetters.ListCauses`. */
        ListDeadLetterCausesResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The counts, grouped by destination. */
            causes: components["schemas"]["DeadLetterCause"][];
            /** @description Whether dead letters from before an upgrade are still being counted. If true, the counts are too low. */
            counting: boolean;
            /** @description Pass this as `page_token` to get the next page. Empty on the last page. */
            next_page_token: string;
        };
        /** @description The response of `DeadLetters.ListJobs`. */
        ListDeadLetterJobsResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The jobs, newest first. */
            jobs: components["schemas"]["DeadLetterJob"][];
        };
        /** @description The response of `DeadLetters.List`. */
        ListDeadLettersResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The dead letters, grouped by destination and sorted by `died`. */
            dead_letters: components["schemas"]["DeadLetter"][];
            /** @description Pass this as `page_token` to get the next page. Empty on the last page. */
            next_page_token: string;
        };
        /** @description The response of `Deliveries.List`. */
        ListDeliveriesResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The deliveries, sorted by when their events were accepted. */
            deliveries: components["schemas"]["Delivery"][];
            /** @description Pass this as `page_token` to get the next page. Empty on the last page. */
            next_page_token: string;
        };
        /** @description The response of `ApiKeys.ListDenied`. */
        ListDeniedResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The summaries of denied requests, newest first. */
            denied: components["schemas"]["DeniedRequests"][];
            /** @description Pass this as `page_token` to get the next page. Empty on the last page. */
            next_page_token: string;
        };
        /** @description The response of `Destinations.List`. */
        ListDestinationsResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The destinations. If the request names a tenant, they are sorted by ID. Otherwise, the order is unspecified. */
            destinations: components["schemas"]["Destination"][];
            /** @description Pass this as `page_token` to get the next page. Empty on the last page. */
            next_page_token: string;
        };
        /** @description The response of `Emails.List`. */
        ListEmailsResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The emails, newest first. */
            emails: components["schemas"]["Email"][];
            /** @description Pass this as `page_token` to get the next page. Empty on the last page. */
            next_page_token: string;
        };
        /** @description The response of `EventTypes.List`. */
        ListEventTypesResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The event types, sorted by name. */
            event_types: components["schemas"]["EventType"][];
            /** @description Pass this as `page_token` to get the next page. Empty on the last page. */
            next_page_token: string;
        };
        /** @description The response of `Events.List`. */
        ListEventsResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description The events, sorted by when they were accepted. Payloads are included only if the request set `payloads`. */
            events: components["schemas"]["Event"][];
            /** @description Suggested values for `query` that have matches and use an index instead of a scan. For example, the query `17` can suggest `order=17`. Set only on the first page, and only if that page is not full and the scan is not complete. */
            indexed_queries: string[];
            /** @description Pass this as `page_token` to get the next page. Empty on the last page. */
            next_page_token: string;
            /** @description How far the search has reached, as the time at which an event was accepted. Unset if the search is complete. */
            searched_to: string | null;
            /** @description Whether the node supports `query` and `outcome`. Nodes of earlier versions ignore both, and leave this false. */
            supports_query: boolean;
        };
        /** @description The response of `Kinds.List`. */
        ListKindsResponse: {
            /** @description The destination types, sorted by name. */
            kinds: components["schemas"]["Kind"][];
        };
        /** @description The response of `Routes.List`. */
        ListRoutesResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description Pass this as `page_token` to get the next page. Empty on the last page. */
            next_page_token: string;
            /** @description The routes, sorted by ID. */
            routes: components["schemas"]["Route"][];
        };
        /** @description The response of `Tenants.List`. */
        ListTenantsResponse: {
            /** @description An upper bound on the age of that state. Unset if unknown. */
            age: string | null;
            /** @description The consistency token of the state that this response was read from. */
            applied: string;
            /** @description Pass this as `page_token` to get the next page. Empty on the last page. */
            next_page_token: string;
            /** @description The tenants, sorted by ID. */
            tenants: components["schemas"]["Tenant"][];
        };
        /** @description The status of a member. */
        Member: {
            /** @description The member's ID and addresses. */
            addresses: components["schemas"]["MemberAddresses"] | null;
            /** @description When the certificate of the member's gRPC and HTTP ports expires. Unset if these ports do not use TLS, or if the member has not reported to the leader. The responding node always knows its own certificates. */
            api_certificate_expires: string | null;
            /** @description The index of the last log entry that the member has applied, as of its last report. */
            applied_index: number;
            /** @description How far the member's wall clock is ahead of the median of a majority's clocks. Negative if it is behind. Unset if the member has not reported to the leader, or if there is no leader. */
            clock_ahead: string | null;
            /** @description The abbreviated Git commit from which the member's binary was built, or `unknown` if it was built outside a Git checkout. Empty if `version` is empty. */
            commit: string;
            /** @description The snapshot that the leader is sending to the member, because the member needs entries that are no longer in the log. Unset if there is none. */
            copying: components["schemas"]["Copying"] | null;
            /** @description The member's successful deliveries per second, averaged over the last few seconds. Unset if the member has not reported to the leader, or if the member or the leader runs a version that does not report this rate. */
            deliveries_per_second: number | null;
            /** @description The member's limits that held deliveries back in the last few seconds, for all tenants or only for those that have used their share. Empty if the member or the leader runs a version older than 0.3.0. */
            delivery_limits: components["schemas"]["DeliveryLimit"][];
            /** @description The free space on the disk of the member's data directory, as of its last report. Unset if unknown. */
            disk_free_bytes: number | null;
            /** @description The member's `disk.reserve` setting in bytes. Unset if unknown. */
            disk_reserve_bytes: number | null;
            /** @description Whether `Nodes.Drain` has taken the member out of service. It is handing over its leadership and shards, or has already done so. */
            drained: boolean;
            /** @description The newest data format that the member supports, as of its last report. 0 if it has not reported to the leader, or if there is no leader. */
            format: number;
            /** @description The member's own measurements, which are available even without a leader. Unset if the responding node has not heard from the member in the last few seconds, or if either runs a version older than 0.3.0. */
            health: components["schemas"]["MemberHealth"] | null;
            /** @description Whether the member is joining the cluster. It becomes a voter once it has caught up. */
            joining: boolean;
            /** @description The number of committed log entries that the member has not applied yet. */
            lag_entries: number;
            /** @description The time since the member last reported to the leader. Unset if it never has, or if there is no leader. */
            last_seen: string | null;
            /** @description Whether the member is the leader. */
            leader: boolean;
            /** @description How much longer the member may start attempts without hearing from the leader. Unset if it has no lease. */
            lease_remaining: string | null;
            /** @description Whether the member has reported to the leader within its lease. Unset if there is no leader. */
            live: boolean | null;
            /** @description The number of destinations whose credentials the member cannot decrypt, as of its last report. */
            locked_destinations: number;
            /** @description How long the oldest due delivery has been waiting. Unset if none is due. */
            oldest_due_age: string | null;
            /** @description The earliest expiry of the certificates in the member's `tls.peer_ca_file`. Unset if it has none, or if it is unknown. */
            peer_ca_expires: string | null;
            /** @description When the member's certificate for connections between nodes expires. Unset if it has none, or if it is unknown. */
            peer_certificate_expires: string | null;
            /** @description The number of scheduled deliveries in the shards that the member owns. */
            queue_depth: number;
            /** @description Whether the member is being removed permanently. */
            removing: boolean;
            /** @description The number of shards that the member owns, out of 1,024. */
            shards_owned: number;
            /** @description The Pushrail version that the member runs, such as `0.2.0`. Empty if the member has not reported to the leader, or if the member or the leader runs a version older than 0.2.0. The responding node always knows its own version. */
            version: string;
        };
        /** @description A node's ID and addresses. */
        MemberAddresses: {
            /** @description The `host:port` of the node's gRPC API. */
            client: string;
            /** @description The `host:port` of the node's HTTP API, console, health checks and metrics. */
            http: string;
            /** @description The node's ID, which must be greater than 0 and is never reused. */
            node: number;
            /** @description The `host:port` at which other nodes reach the node. */
            peer: string;
        };
        /** @description A node's ID and addresses. */
        MemberAddressesInput: {
            /** @description The `host:port` of the node's gRPC API. */
            client?: string;
            /** @description The `host:port` of the node's HTTP API, console, health checks and metrics. */
            http?: string;
            /** @description The node's ID, which must be greater than 0 and is never reused. */
            node?: number;
            /** @description The `host:port` at which other nodes reach the node. */
            peer?: string;
        };
        /** @description The digest of a member's state. */
        MemberDigest: {
            /** @description Whether a majority of the members agree on a digest that differs from this one. */
            differs: boolean;
            /** @description The digest, as 32 hexadecimal digits. Unset if the member did not report one. */
            digest: string | null;
            /** @description The member's ID. */
            node: number;
        };
        /** @description What a member reports about itself. Each delay is the longest of the last few seconds, and includes unfinished work. */
        MemberHealth: {
            /** @description How long the member takes to apply one group of log entries. */
            apply_delay: string | null;
            /** @description What is wrong with the member now. A member keeps working despite a fault if the others are no better. */
            fault: components["schemas"]["NodeFault"] | null;
            /** @description How long after the leader has committed an entry the member applies it. */
            lag: string | null;
            /** @description The member's connections to the other members, sorted by ID. A connection is listed once its state is known. */
            links: components["schemas"]["PeerLink"][];
            /** @description The disk space, in bytes, that the member lacks for a snapshot that it needs. It cannot catch up until this is 0. */
            snapshot_missing_bytes: number;
            /** @description How long a sync of the member's Raft log takes. */
            sync_delay: string | null;
            /** @description The fault because of which the member has given up its shards and the leadership. It stays set for up to five minutes after the fault has ended. The member still votes. */
            withdrawn: components["schemas"]["NodeFault"] | null;
        };
        /** @description An event to publish. */
        NewEventInput: {
            /** @description Name-value pairs that describe the event. They are sent as message attributes or headers if the destination supports them, and remain visible after the payload is deleted. Up to 32 entries and 4 KiB in total. A name has 1 to 64 characters from A-Z, a-z, 0-9, `-`, `_` and `.`, and a value has up to 512 bytes. The attributes `source` and `subject` correspond to those of CloudEvents. */
            attributes?: {
                [key: string]: string;
            };
            /** @description The payload's media type, which is passed on unchanged. Up to 256 bytes of printable ASCII, without leading or trailing spaces. Defaults to `application/json`. */
            content_type?: string;
            /**
             * Format: date-time
             * @description The earliest time at which to send the event, up to 30 days in the future. By default, it is sent immediately.
             */
            deliver_at?: string;
            /**
             * @description The event type, such as `order.paid`, up to 256 bytes. It has 1 to 16 segments separated by dots, each made of A-Z, a-z, 0-9, `_` and `-`.
             * @example order.paid
             */
            event_type?: string;
            /**
             * Format: date-time
             * @description The time after which no attempt starts. A delivery that has not succeeded by then becomes a dead letter. A replay that starts after this time still sends the event.
             */
            expires_at?: string;
            /**
             * @description An optional key that makes the request safe to retry, up to 256 bytes. Each tenant has its own keys. They are remembered for 24 hours by default, and the tenant's retention settings can change this period to between 1 hour and 7 days.
             * @example order-17-paid
             */
            idempotency_key?: string;
            /**
             * @description An optional key that keeps related events in order, up to 128 bytes. Every destination receives events with the same key in the order in which they were accepted, even across retries and node failures. A duplicate can still arrive after later events. If a delivery becomes a dead letter, the next event is sent unless `hold_behind_dead` is true for the destination.
             * @example order-17
             */
            ordering_key?: string;
            /** @description The payload, which can contain any bytes and can be empty. The size limit is 256 KiB by default, and a node can be configured to accept up to 1 MiB. */
            payload?: string | {
                base64: string;
            };
            /**
             * @description The tenant's ID.
             * @example acme
             */
            tenant?: string;
            /**
             * Format: date-time
             * @description When the event happened. Defaults to when it is accepted.
             */
            time?: string;
        };
        NextStep: components["schemas"]["NextStep_With_waiting"] | components["schemas"]["NextStep_With_attempt"] | components["schemas"]["NextStep_With_held"] | components["schemas"]["NextStep_With_delivered"] | components["schemas"]["NextStep_With_dead"] | components["schemas"]["NextStep_With_expired"] | components["schemas"]["NextStep_With_discarded"] | components["schemas"]["NextStep_With_cancelled"] | null;
        /** @description The next attempt. */
        NextStep_Attempt: {
            /** @description When the attempt is due. If this is in the past, the attempt is in progress or waits for `waits_for`. */
            due: string | null;
            /** @description Why the responding node cannot decrypt the destination's credential. Empty if it can. The node that delivers to the destination normally has the same encryption keys. If this field is set, the attempt will therefore not start even when it is due. */
            locked: string;
            /** @description The number of retries per run that the destination's retry policy allows. */
            retries_max: number;
            /** @description The number of the retry, or 0 for the first attempt of a run. */
            retry: number;
            /** @description What the attempt waits for besides its due time. This is estimated from the recorded attempts. */
            waits_for: components["schemas"]["WaitReason"] | null;
            /** @description When that wait is expected to end. Other deliveries may then go first. Unset if the time is unknown. */
            waits_until: string | null;
        };
        /** @description The delivery was cancelled because its destination was deleted, its transform cancelled it, or a replay with `refilter` excluded the event. */
        NextStep_Cancelled: {
            /** @description When the delivery was cancelled. Unset if the cancellation is still pending. */
            at: string | null;
            /** @description Who deleted the destination. */
            by: string | null;
            /** @description Whether a replay with `refilter` found that none of the destination's current routes selects the event. */
            by_filter: boolean;
            /** @description Whether the transform cancelled the delivery. */
            by_transform: boolean;
            /** @description When the destination was deleted. */
            removed: string | null;
        };
        /** @description The delivery is a dead letter, and is not attempted again unless it is replayed. */
        NextStep_Dead: {
            /** @description When the delivery became a dead letter. */
            at: string | null;
            /** @description When the dead letter expires. */
            kept_until: string | null;
            /** @description Why the delivery became a dead letter. */
            reason: components["schemas"]["DeathReason"] | null;
        };
        /** @description The delivery succeeded. */
        NextStep_Delivered: {
            /** @description When the delivery succeeded. */
            at: string | null;
        };
        /** @description The delivery was discarded. */
        NextStep_Discarded: {
            /** @description When the delivery was discarded. */
            at: string | null;
            /** @description Who discarded the delivery. Empty if unknown. */
            by: string | null;
        };
        /** @description The dead letter reached the end of its retention period. */
        NextStep_Expired: {
            /** @description When the dead letter expired. */
            at: string | null;
            /** @description When the delivery became a dead letter. */
            died: string | null;
            /** @description Why the delivery became a dead letter. */
            reason: components["schemas"]["DeathReason"] | null;
        };
        /** @description The delivery is waiting until its destination is resumed. */
        NextStep_Held: {
            /** @description When the destination was paused or disabled. */
            since: string | null;
            /** @description Whether the destination is paused or disabled. */
            state: components["schemas"]["DestinationState"] | null;
            /** @description The attempt that follows once the destination is resumed. */
            then: components["schemas"]["NextStep_Attempt"] | null;
            /** @description Why the destination is disabled. */
            why: string | null;
        };
        /** @description The delivery is waiting for earlier events with the same ordering key. */
        NextStep_Waiting: {
            /** @description The ID of that event's delivery (`dlv_…`), if it is a dead letter. The destination's `hold_behind_dead` then holds this delivery until the dead letter is replayed, is discarded or expires. Empty otherwise. */
            dead_letter: string | null;
            /** @description When that dead letter expires. Unset if `dead_letter` is empty. */
            dead_letter_kept_until: string | null;
            /** @description The ID of the earliest event that the delivery is waiting for. */
            event: string;
            /** @description When that event's next attempt is due. Unset unless one is scheduled for a future time. */
            until: string | null;
        };
        /** @description An attempt is scheduled. */
        NextStep_With_attempt: {
            attempt: components["schemas"]["NextStep_Attempt"] | null;
        };
        /** @description The delivery was cancelled. */
        NextStep_With_cancelled: {
            cancelled: components["schemas"]["NextStep_Cancelled"] | null;
        };
        /** @description The delivery is a dead letter. */
        NextStep_With_dead: {
            dead: components["schemas"]["NextStep_Dead"] | null;
        };
        /** @description The delivery succeeded. */
        NextStep_With_delivered: {
            delivered: components["schemas"]["NextStep_Delivered"] | null;
        };
        /** @description The delivery was discarded. */
        NextStep_With_discarded: {
            discarded: components["schemas"]["NextStep_Discarded"] | null;
        };
        /** @description The dead letter has expired. */
        NextStep_With_expired: {
            expired: components["schemas"]["NextStep_Expired"] | null;
        };
        /** @description The destination is paused or disabled. */
        NextStep_With_held: {
            held: components["schemas"]["NextStep_Held"] | null;
        };
        /** @description The delivery is waiting for an earlier event. */
        NextStep_With_waiting: {
            waiting: components["schemas"]["NextStep_Waiting"] | null;
        };
        /**
         * @description A reason why a running node cannot do its work.
         *
         *     - `sync_stalled`: Syncs of the Raft log to the node's disk hang or take seconds.
         *     - `apply_stalled`: Applying log entries to the state on the node's disk hangs or takes seconds.
         *     - `lagging`: The node's state stays seconds behind the leader's log.
         *     - `outbound_network`: Nearly all of the node's new connections to destinations fail, for several tenants and hosts.
         * @enum {string}
         */
        NodeFault: "sync_stalled" | "apply_stalled" | "lagging" | "outbound_network";
        /**
         * @description The sort order of a list.
         *
         *     - `newest_first`: Newest first.
         *     - `oldest_first`: Oldest first.
         * @enum {string}
         */
        Order: "newest_first" | "oldest_first";
        /** @description The node that currently delivers to a destination. */
        Owner: {
            /** @description The shard's epoch, which increases whenever its ownership changes. */
            epoch: number;
            /** @description The ID of the node that the shard is moving to, or 0 if it is not moving. */
            moving_to: number;
            /** @description The ID of the node that owns the shard, or 0 if there is currently none. */
            node: number;
            /** @description The destination's shard: 0 to 1023. */
            shard: number;
        };
        /** @description The request of `DeadLetters.PauseJob`. */
        PauseDeadLetterJobRequest: {
            /**
             * @description An ID that identifies the request in the change log, up to 128 bytes. Generated if empty. The request is safe to retry with or without it.
             * @example order-17
             */
            request_id?: string;
        };
        /** @description The response of `DeadLetters.PauseJob`. */
        PauseDeadLetterJobResponse: {
            /** @description The current state of the job. */
            job: components["schemas"]["DeadLetterJob"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `Destinations.Pause`. */
        PauseDestinationRequest: {
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
        };
        /** @description The response of `Destinations.Pause`. */
        PauseDestinationResponse: {
            /** @description The current state of the destination. */
            destination: components["schemas"]["Destination"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description A member's connection to another member. */
        PeerLink: {
            /** @description The other member's ID. */
            node: number;
            /** @description The round-trip time. Unset if the other member has not responded for a few seconds. */
            round_trip: string | null;
        };
        /** @description A description of the portal's logo. */
        PortalLogo: {
            /** @description The image's media type, such as `image/png`. */
            content_type: string;
            /** @description A digest of the image, in hexadecimal. It changes when the image changes. */
            digest: string;
            /** @description The image's size in bytes. */
            size: number;
        };
        /** @description The portal's appearance and the features that it offers. Restrictions on features apply only to portal sessions, not to calls that use an API key. */
        PortalSettings: {
            /** @description The color of buttons and links, such as `#0a7d55`. Empty if the default applies. */
            accent: string | null;
            /** @description Whether customers can add and change filters. */
            filters: boolean;
            /** @description The destination types that customers can add, sorted by name. If empty, they can add all types. */
            kinds: string[];
            /** @description Your product's logo. Unset if there is none. */
            logo: components["schemas"]["PortalLogo"] | null;
            /** @description Your product's name, which the portal shows instead of Pushrail's. Empty if none is set. */
            name: string | null;
            /** @description The theme, unless a portal link specifies another one. */
            theme: components["schemas"]["Theme"] | null;
            /** @description Whether customers can add and change transforms. */
            transforms: boolean;
            /** @description The version of the settings. It is 1 for the defaults, and increases with every change. */
            version: number;
        };
        /**
         * @description Whether a field is required.
         *
         *     - `required`: The field is required.
         *     - `made`: If the field is omitted, Pushrail generates a value when the destination is created.
         *     - `default`: The field is optional. If it is omitted, `default_value` applies.
         * @enum {string}
         */
        Presence: "required" | "made" | "default";
        /** @description The response of `Maintenance.PreviewResume`. */
        PreviewResumeResponse: {
            /** @description The IDs of the API keys from the backup that would become valid again. */
            api_keys: string[];
            /** @description Whether the cluster is waiting to be resumed. If false, all other fields are empty. */
            awaits_resume: boolean;
            /** @description The time of the last change in the backup. */
            data_time: string | null;
            /** @description The number of dead letters. They would not be sent. */
            dead_letters: number;
            /** @description Whether some dead letters are past their retention period, and would expire immediately. */
            dead_letters_expire: boolean;
            /** @description The number of deliveries that would be sent if the cluster were resumed. Any whose events have expired are counted, but would not be sent. */
            deliveries: number;
            /** @description The number of deliveries that are waiting at paused or disabled destinations. */
            deliveries_paused: number;
            /** @description The destinations with the most scheduled deliveries, largest backlog first. Up to 1,000 are listed. */
            destinations: components["schemas"]["DestinationBacklog"][];
            /** @description The number of jobs that would continue and might send more events. At most 1,000 are counted. */
            running_jobs: number;
            /** @description The ID of the cluster that the backup was taken from. */
            source_cluster: string;
        };
        /** @description The request of `Destinations.Preview`. */
        PreviewTransformRequest: {
            /**
             * @description The ID of an existing destination. Its transform is used unless the request overrides it. If empty, the preview assumes a generic webhook.
             * @example orders
             */
            destination?: string;
            /** @description The event to test with. Defaults to the newest stored event or, if the destination has routes, to the newest one that they match. */
            sample?: components["schemas"]["SampleEventInput"];
            /** @description The transform to test: a JavaScript expression, or a function named `handler`. */
            transform?: string;
        };
        /** @description The response of `Destinations.Preview`. */
        PreviewTransformResponse: {
            /** @description The error message if the transform failed. */
            error: string | null;
            /** @description The ID of the stored event that was used. Empty if the request supplied the event, or if there was no event. */
            event: string | null;
            /** @description The results for the tenant's most recent events. */
            recent: components["schemas"]["RecentEvents"] | null;
            /** @description The HTTP request in which `result` would be sent, with the destination's settings applied. Set only for a webhook, and only if the transform does not cancel the delivery. */
            request: components["schemas"]["RequestHead"] | null;
            /** @description The transform's result. Unset if the transform failed, or if there was no event to test with. */
            result: components["schemas"]["TransformResult"] | null;
        };
        /** @description An error (RFC 9457). */
        Problem: {
            /**
             * @description `no` if the write had no effect, or `unknown` if it may have taken effect.
             * @enum {string}
             */
            accepted?: "no" | "unknown";
            detail: string;
            /** @description A stable error code that programs can match on. */
            reason: string;
            status: number;
            title: string;
            violations?: {
                description: string;
                field: string;
            }[];
        };
        /** @description The request of `Publisher.PublishBatch`. */
        PublishBatchRequest: {
            /** @description The events to publish: 1 to 500. */
            events?: components["schemas"]["NewEventInput"][];
        };
        /** @description The response of `Publisher.PublishBatch`. */
        PublishBatchResponse: {
            /** @description One result for each event, in the order of the request. */
            results: components["schemas"]["PublishResult"][];
        };
        /** @description The request of `Publisher.Publish`. */
        PublishRequest: {
            /** @description The event to publish. */
            event?: components["schemas"]["NewEventInput"];
        };
        /** @description The response of `Publisher.Publish`. */
        PublishResponse: {
            /** @description The acknowledgement that the event is stored. */
            receipt: components["schemas"]["Receipt"] | null;
        };
        PublishResult: components["schemas"]["PublishResult_With_accepted"] | components["schemas"]["PublishResult_With_error"] | null;
        /** @description The event was accepted. */
        PublishResult_With_accepted: {
            accepted: components["schemas"]["Receipt"] | null;
        };
        /** @description The event was rejected, or its outcome is unknown. The details are the same as in an error of `Publish`. */
        PublishResult_With_error: {
            error: components["schemas"]["EventError"] | null;
        };
        /** @description Limits on a tenant's publishing rate and backlog. A value of 0 means no limit. Events that exceed a quota are rejected with RESOURCE_EXHAUSTED, reason QUOTA_EXCEEDED. The error says how long to wait before retrying. */
        Quota: {
            /** @description The maximum average number of payload bytes per second. */
            bytes_per_second: number;
            /** @description The maximum number of scheduled deliveries. */
            deliveries_waiting: number;
            /** @description The maximum average number of events per second. */
            events_per_second: number;
        };
        /** @description Limits on a tenant's publishing rate and backlog. A value of 0 means no limit. Events that exceed a quota are rejected with RESOURCE_EXHAUSTED, reason QUOTA_EXCEEDED. The error says how long to wait before retrying. */
        QuotaInput: {
            /** @description The maximum average number of payload bytes per second. */
            bytes_per_second?: number;
            /** @description The maximum number of scheduled deliveries. */
            deliveries_waiting?: number;
            /** @description The maximum average number of events per second. */
            events_per_second?: number;
        };
        /** @description The request of `Cluster.RaiseFormat`. */
        RaiseFormatRequest: Record<string, unknown>;
        /** @description The response of `Cluster.RaiseFormat`. */
        RaiseFormatResponse: {
            /** @description The cluster's data format after the call. */
            format: number;
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `Maintenance.ReadBackup`. Each call reads 1 MiB, or the rest of the file if less than 1 MiB remains. */
        ReadBackupRequest: {
            /** @description The file's name. */
            file?: string;
            /** @description The checksum of this chunk in an earlier backup, if you have one. If it matches, the data is not sent again. */
            known_checksum?: string;
            /** @description The offset of the first byte to read. */
            offset?: number;
        };
        /** @description The response of `Maintenance.ReadBackup`. */
        ReadBackupResponse: {
            /** @description The chunk's XXH3-128 checksum, as 32 hexadecimal digits. */
            checksum: string;
            /** @description The chunk's data. Empty if its checksum equals `known_checksum`. */
            data: {
                base64: string;
                text: string | null;
            };
        };
        /** @description The acknowledgement of an accepted event. */
        Receipt: {
            /** @description The number of deliveries that were created for the event. For a duplicate, this is the number that were created for the original event. */
            deliveries: number;
            /** @description Whether an earlier request with the same idempotency key already published the event. */
            duplicate: boolean;
            /** @description The event's ID (`evt_…`). For a duplicate, this is the ID of the original event. */
            event: string;
            /** @description A consistency token. Pass it as `consistency.at_least` to read the event from any node. */
            token: string;
            /** @description Likely mistakes that did not prevent publishing, such as a payload that has a JSON content type but is not valid JSON. The messages are meant for people to read, and their wording can change. */
            warnings: string[];
        };
        /** @description The results of the preview for the tenant's 100 most recent events. Fewer events are used if their total size exceeds 8 MiB. */
        RecentEvents: {
            /** @description The script's error message for `failed_event`. */
            error: string | null;
            /** @description The number of events that were examined. */
            events: number;
            /** @description The number of events for which the script failed. Their deliveries would become dead letters. */
            failed: number;
            /** @description The ID of the newest event for which the script failed. */
            failed_event: string | null;
            /** @description The number of events that would be sent. */
            matched: number;
            /** @description The number of events that were skipped, because they are private or their payloads are no longer stored. */
            unreadable: number;
        };
        /** @description The request of `Deliveries.Recover`. */
        RecoverDeliveriesRequest: {
            /** @description The job's maximum rate in events per second, up to 2,500. If 0, the job runs as fast as the destination allows. */
            rate_limit?: number;
            /** @description Applies to deliveries that became dead letters because a route's filter failed. By default, a replay sends them without running the filter again. If true, each such delivery is first checked against the destination's current routes and filters. If they exclude the event, the delivery is cancelled. If a filter fails again, the delivery becomes a dead letter again. Requires data format 3. */
            refilter?: boolean;
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original job. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
            /** @description If true, a paused destination is resumed. Otherwise, the call fails for a paused destination, so that it does not undo a deliberate pause. */
            resume?: boolean;
            /** @description If true, the job runs the destination's current transform instead of resending the payload that was sent before. */
            retransform?: boolean;
        };
        /** @description The response of `Deliveries.Recover`. */
        RecoverDeliveriesResponse: {
            /** @description The current state of the job. */
            job: components["schemas"]["DeadLetterJob"];
            /** @description Whether the destination was paused or disabled, and this call resumed it. */
            resumed: boolean;
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description A batch request that was rejected because of one of its events. The other events were sent again. */
        Refusal: {
            /** @description The error message, up to 1 KiB. */
            detail: string;
            /** @description The number of events in the request. */
            events: number;
            /** @description The start of the response. */
            excerpt: {
                base64: string;
                text: string | null;
            };
            /** @description Whether the response was longer than `excerpt`. */
            excerpt_cut: boolean;
            /** @description Whether `excerpt` is encrypted because the event is private. Decrypt it with `age --decrypt`. The decrypted data starts with the error message. */
            excerpt_sealed: boolean;
            /** @description Why the request was rejected. */
            failure: components["schemas"]["Failure"] | null;
            /** @description The delivery ID of the batch's first event. That delivery's next attempt contains the response. */
            first_delivery: string;
            /** @description When the request started. */
            started: string | null;
            /** @description The status code of the response. Unset if there was none. */
            status: number | null;
            /** @description How long the request took. */
            took: string | null;
        };
        /** @description The response of `Cluster.RemoveMember`. */
        RemoveMemberResponse: {
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `Cluster.ReplaceMember`. */
        ReplaceMemberRequest: {
            /** @description The new node, which must have a new ID. */
            successor?: components["schemas"]["MemberAddressesInput"];
        };
        /** @description The response of `Cluster.ReplaceMember`. */
        ReplaceMemberResponse: {
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `DeadLetters.Replay`. */
        ReplayDeadLettersRequest: {
            /** @description 1 to 256 delivery IDs (`dlv_…`). */
            deliveries?: string[];
            /** @description Applies to deliveries that became dead letters because a route's filter failed. By default, a replay sends them without running the filter again. If true, each such delivery is first checked against the destination's current routes and filters. If they exclude the event, the delivery is cancelled. If a filter fails again, the delivery becomes a dead letter again. Requires data format 3. */
            refilter?: boolean;
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original response. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
            /** @description If true, the replay runs the destination's current transform instead of resending the payload that was sent before. */
            retransform?: boolean;
        };
        /** @description The response of `DeadLetters.Replay`. */
        ReplayDeadLettersResponse: {
            /** @description One result for each delivery, in the order of the request. */
            results: components["schemas"]["ReplayResult"][];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `Deliveries.Replay`. */
        ReplayDeliveriesRequest: {
            /**
             * @description The destination's ID. If empty, the job works through all destinations one at a time, and skips those that are paused or disabled when it reaches them.
             * @example orders
             */
            destination?: string;
            /**
             * @description Includes only events whose type matches this pattern, such as `order.*`, or one of several separated by commas. Requires data format 4. Over gRPC, nodes of versions before 0.3.0 ignore this field and include all types.
             * @example order.paid
             */
            event_type?: string;
            /** @description If true, only deliveries that failed permanently are included, and successful ones are skipped. */
            failed_only?: boolean;
            /** @description The job's maximum rate in events per second, up to 2,500. Defaults to 100. */
            rate_limit?: number;
            /** @description Applies to deliveries that became dead letters because a route's filter failed. By default, a replay sends them without running the filter again. If true, each such delivery is first checked against the destination's current routes and filters. If they exclude the event, the delivery is cancelled. If a filter fails again, the delivery becomes a dead letter again. Requires data format 3. */
            refilter?: boolean;
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original response. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
            /** @description If true, the replay runs the destination's current transform instead of resending the payload that was sent before. */
            retransform?: boolean;
            /**
             * Format: date-time
             * @description Includes events that were accepted at or after this time. Required.
             */
            since?: string;
            /**
             * Format: date-time
             * @description Includes events that were accepted before this time. Defaults to now.
             */
            until?: string;
        };
        /** @description The response of `Deliveries.Replay`. */
        ReplayDeliveriesResponse: {
            /** @description The current state of the job. */
            job: components["schemas"]["DeadLetterJob"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `Events.Replay`. */
        ReplayEventRequest: {
            /**
             * @description The ID of the destination to replay to. The event must have been routed to it originally. If empty, the event is replayed to all its destinations.
             * @example orders
             */
            destination?: string;
            /** @description For a private event, the 16-byte key that decrypts its payload. This is the file key of the age encryption format. To obtain it, unwrap it with the age identity (private key) of one of the tenant's `recipients`. */
            event_key?: string | {
                base64: string;
            };
            /** @description If true, a delivery whose filter failed is checked against the destination's current routes and filters before it is sent. If they exclude the event, the delivery is cancelled. If a filter fails again, it becomes a dead letter. By default, such a delivery is sent without a check. Requires data format 3. */
            refilter?: boolean;
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original response. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
            /** @description If true, the replay runs the destination's current transform instead of resending the payload that was sent before. */
            retransform?: boolean;
        };
        /** @description The response of `Events.Replay`. */
        ReplayEventResponse: {
            /** @description One result for each delivery, in the order of the event's destinations. Empty if no route matched the event. */
            results: components["schemas"]["DeliveryResult"][];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The number of deliveries in one time interval. */
        ReplayPart: {
            /** @description Dead letters. */
            dead: number;
            /** @description Successful deliveries. */
            delivered: number;
            /** @description Discarded deliveries. A replay skips them. */
            discarded: number;
            /** @description Dead letters that expired. */
            expired: number;
            /** @description Deliveries that the replay would skip because their events are private. To replay such an event, supply its key. */
            private_skipped: number;
            /** @description Deliveries that are due or are waiting for a retry. A replay skips them. */
            scheduled: number;
            /** @description The start of the interval. It ends at the start of the next one, or at the response's `until`. */
            start: string | null;
            /** @description Deliveries that the replay would send. */
            to_replay: number;
        };
        /** @description The result of replaying one dead letter. */
        ReplayResult: {
            /** @description The delivery's ID. */
            delivery: string;
            /** @description The result for this delivery. */
            outcome: components["schemas"]["ReplayResult_Outcome"] | null;
        };
        /**
         * @description Whether the dead letter is replayed and, if not, why.
         *
         *     - `started`: The delivery will be sent again.
         *     - `not_dead`: The delivery is not a dead letter, so it was not replayed.
         *     - `unknown`: The delivery was not found in this tenant.
         * @enum {string}
         */
        ReplayResult_Outcome: "started" | "not_dead" | "unknown";
        /** @description The URL, method and headers of a request, including the changes that a transform made. */
        RequestHead: {
            /** @description Why parts of the request are not shown. */
            gap: components["schemas"]["RequestHead_Gap"] | null;
            /** @description A webhook's headers, keyed by lowercase name. The timestamp, signatures, secret headers and `user-agent` are omitted. Set only in an event's history and in previews, and only if `gap` is unset. */
            headers: {
                [key: string]: string;
            };
            /** @description The HTTP method of a webhook. Empty for other destination types, or if a transform changed it and `gap` is set. */
            method: string | null;
            /** @description The URL. Empty if a transform changed it and `gap` is set. */
            url: string | null;
        };
        /**
         * @description Why parts of the request are not shown.
         *
         *     - `sealed`: A transform changed the request of a private event. Its changes are encrypted in `Attempt.sent_request`.
         *     - `erased`: A transform changed the request, and its changes were erased or deleted together with the payload.
         *     - `too_large`: The request was omitted because the API response would be too large. To see it, list the event's attempts with a smaller `page_size`.
         * @enum {string}
         */
        RequestHead_Gap: "sealed" | "erased" | "too_large";
        /** @description The request of `Maintenance.Resume`. */
        ResumeClusterRequest: Record<string, unknown>;
        /** @description The response of `Maintenance.Resume`. */
        ResumeClusterResponse: {
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `DeadLetters.ResumeJob`. */
        ResumeDeadLetterJobRequest: {
            /**
             * @description An ID that identifies the request in the change log, up to 128 bytes. Generated if empty. The request is safe to retry with or without it.
             * @example order-17
             */
            request_id?: string;
        };
        /** @description The response of `DeadLetters.ResumeJob`. */
        ResumeDeadLetterJobResponse: {
            /** @description The current state of the job. */
            job: components["schemas"]["DeadLetterJob"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `Destinations.Resume`. */
        ResumeDestinationRequest: {
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
        };
        /** @description The response of `Destinations.Resume`. */
        ResumeDestinationResponse: {
            /** @description The current state of the destination. */
            destination: components["schemas"]["Destination"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `Nodes.Resume`. */
        ResumeNodeRequest: Record<string, unknown>;
        /** @description The response of `Nodes.Resume`. */
        ResumeNodeResponse: {
            /** @description The node's ID. */
            node: number;
            /** @description If a fault still keeps the node out of service, a description of that fault. Otherwise empty. */
            withdrawn_reason: string;
        };
        /** @description How long a tenant's data is kept. When you create a tenant, unset fields get their defaults. */
        Retention: {
            /** @description How long an attempt is kept after it starts: 1 to 365 days. Defaults to 90 days. */
            attempts: string | null;
            /** @description How long a dead letter is kept before it expires: 1 to 90 days. Defaults to 14 days. */
            dead_letters: string | null;
            /** @description How long an event and its payload are kept after the event is accepted: 1 to 365 days. Defaults to 30 days. An event is kept longer while a scheduled delivery or a dead letter needs it. */
            events: string | null;
            /** @description How long an idempotency key is remembered after its first use: 1 hour to 7 days. Defaults to 24 hours. */
            idempotency_keys: string | null;
        };
        /** @description How long a tenant's data is kept. When you create a tenant, unset fields get their defaults. */
        RetentionInput: {
            /**
             * @description How long an attempt is kept after it starts: 1 to 365 days. Defaults to 90 days.
             * @example 1.5s
             * @example 30m
             */
            attempts?: string;
            /**
             * @description How long a dead letter is kept before it expires: 1 to 90 days. Defaults to 14 days.
             * @example 1.5s
             * @example 30m
             */
            dead_letters?: string;
            /**
             * @description How long an event and its payload are kept after the event is accepted: 1 to 365 days. Defaults to 30 days. An event is kept longer while a scheduled delivery or a dead letter needs it.
             * @example 1.5s
             * @example 30m
             */
            events?: string;
            /**
             * @description How long an idempotency key is remembered after its first use: 1 hour to 7 days. Defaults to 24 hours.
             * @example 1.5s
             * @example 30m
             */
            idempotency_keys?: string;
        };
        /** @description The request of `Deliveries.RetryAll`. */
        RetryAllDeliveriesRequest: {
            /** @description The job's maximum rate in events per second, up to 2,500. If 0, the job runs as fast as the destination allows. */
            rate_limit?: number;
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original response. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
        };
        /** @description The response of `Deliveries.RetryAll`. */
        RetryAllDeliveriesResponse: {
            /** @description The current state of the job. */
            job: components["schemas"]["DeadLetterJob"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `Deliveries.Retry`. */
        RetryDeliveriesRequest: {
            /** @description 1 to 256 delivery IDs (`dlv_…`). */
            deliveries?: string[];
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original response. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
        };
        /** @description The response of `Deliveries.Retry`. */
        RetryDeliveriesResponse: {
            /** @description One result for each delivery, in the order of the request. */
            results: components["schemas"]["DeliveryResult"][];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The delays between the retries of a delivery, and when to stop retrying. */
        RetryPolicy: {
            /** @description The minimum delay after a failure that indicates overload, such as a timeout or HTTP 429, 502 to 504 or 520 to 529. It does not apply if the receiver requests a specific delay. Up to 7 days. Defaults to 60 seconds. */
            floor: string | null;
            waits: components["schemas"]["RetryPolicy_With_exponential"] | components["schemas"]["RetryPolicy_With_explicit"] | null;
            /** @description How long a delivery can be retried, measured from when its first attempt is due. Must be greater than zero and at most 7 days. Defaults to 24 hours. No retry is scheduled after this window ends. Time during which the destination is paused or disabled does not count. If the receiver requests a delay that ends after the window, one last attempt is made shortly before the window ends. */
            window: string | null;
        };
        /** @description The delays between the retries of a delivery, and when to stop retrying. */
        RetryPolicyInput: {
            /**
             * @description The minimum delay after a failure that indicates overload, such as a timeout or HTTP 429, 502 to 504 or 520 to 529. It does not apply if the receiver requests a specific delay. Up to 7 days. Defaults to 60 seconds.
             * @example 1.5s
             * @example 30m
             */
            floor?: string;
            waits?: components["schemas"]["RetryPolicy_With_exponential"] | components["schemas"]["RetryPolicy_With_explicit"] | null;
            /**
             * @description How long a delivery can be retried, measured from when its first attempt is due. Must be greater than zero and at most 7 days. Defaults to 24 hours. No retry is scheduled after this window ends. Time during which the destination is paused or disabled does not count. If the receiver requests a delay that ends after the window, one last attempt is made shortly before the window ends.
             * @example 1.5s
             * @example 30m
             */
            window?: string;
        };
        /** @description A list with one delay for each retry, without jitter. */
        RetryPolicy_With_explicit: {
            explicit: components["schemas"]["ExplicitWaitsInput"];
        };
        /** @description Exponentially growing delays. Random jitter shortens each delay to between 50% and 100% of its value. */
        RetryPolicy_With_exponential: {
            exponential: components["schemas"]["ExponentialWaitsInput"];
        };
        /** @description The response of `ApiKeys.Revoke`. */
        RevokeApiKeyResponse: {
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /**
         * @description The permissions of an API key.
         *
         *     - `admin`: Full access to the cluster, its API keys and all tenants.
         *     - `operator`: Full access to all tenants.
         *     - `tenant`: Full access to one tenant's destinations, routes, events and deliveries.
         *     - `publisher`: Can only publish events, for one tenant or for all.
         *     - `reader`: Read-only access to one tenant or to all.
         *     - `backend`: A role for your product's backend. It can publish events, create tenants, set their contacts and create portal links, for all tenants. The key itself cannot read, change or delete anything else, but the portal links that it creates can. Requires cluster data format 3.
         *     - `metrics`: Can only read the nodes' metrics at `/metrics`. Requires cluster data format 3.
         *     - `backup`: Can only take backups. A backup contains the data of all tenants. Requires cluster data format 3.
         * @enum {string}
         */
        Role: "admin" | "operator" | "tenant" | "publisher" | "reader" | "backend" | "metrics" | "backup";
        /** @description The request of `Destinations.RotateCredential`. */
        RotateCredentialRequest: {
            /** @description The new credential, as a JSON object of up to 16 KiB. If you omit a field that Pushrail can generate, such as a signing secret, it gets a new value, unless you set `keep_secret`. Other omitted fields keep their values. */
            credential?: Record<string, unknown>;
            /** @description Whether to keep the signing secret instead of generating a new one, for example when you renew a client certificate. `credential` must then not contain `secret`, and the response does not contain it. Previous signing secrets expire as planned, unless `overlap` is zero. Needs data format 4. Ignored for destination types that have no signing secret. */
            keep_secret?: boolean;
            /**
             * @description How long the previous credential remains valid, up to 7 days. Defaults to 24 hours. Zero invalidates all previous credentials immediately.
             * @example 1.5s
             * @example 30m
             */
            overlap?: string;
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. For at least 24 hours, a retry with the same ID returns the same credential, or none if it has been rotated again since. If empty, an ID is generated and a retry rotates the credential again.
             * @example order-17
             */
            request_id?: string;
            /** @description The expected current version, or 0 to accept any version. */
            version?: number;
        };
        /** @description The response of `Destinations.RotateCredential`. */
        RotateCredentialResponse: {
            /** @description The new fields of the credential, as a JSON object. Save them now, because they cannot be retrieved later. Empty if this is a retried request and the credential has since been rotated again. */
            credential: string;
            /** @description The value of `credential` as a JSON object. It is null if that value is empty or encrypted. */
            credential_object: Record<string, unknown> | null;
            /** @description The current state of the destination. */
            destination: components["schemas"]["Destination"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `Issuer.RotateKey`. */
        RotateIssuerKeyRequest: {
            /**
             * @description How long the new key is published before it signs, up to 7 days. Defaults to 24 hours.
             * @example 1.5s
             * @example 30m
             */
            overlap?: string;
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
            /** @description If true, the new key signs immediately and all other keys are withdrawn. Use this if a key has leaked. Cannot be combined with `overlap`. */
            revoke?: boolean;
        };
        /** @description The response of `Issuer.RotateKey`. */
        RotateIssuerKeyResponse: {
            /** @description The issuer after the change. */
            issuer: components["schemas"]["IssuerSettings"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description A rule that sends a tenant's matching events to a destination. */
        Route: {
            /** @description When the route was created. */
            created: string | null;
            /** @description The ID of the destination that receives matching events. It must belong to the same tenant. */
            destination: string;
            /** @description Whether the route is disabled. The route never sends events that were published while it was disabled, even after it is enabled again. */
            disabled: boolean;
            /** @description A JavaScript expression that an event must satisfy, such as `data.total > 100`. Up to 32 KiB. Empty means no filter. */
            filter: string | null;
            /** @description The first of `patterns`. */
            pattern: string;
            /** @description The patterns of the event types to match. A pattern consists of segments separated by dots. `*` matches one segment, and `**` matches zero or more. An event that matches several patterns is delivered once. A route has 1 to 256 patterns, with a total size of up to 16 KiB. Up to 32 of the patterns may contain `*`. */
            patterns: string[];
            /** @description The ID, which is unique within the tenant: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`. */
            route: string;
            /** @description The tenant's ID. */
            tenant: string;
            /** @description The version, which increases with each change. Versions never repeat, even if the route is deleted and its ID is reused. */
            version: number;
            /** @description One message for each pattern that matches no known event type. Such a pattern often contains a typo. A type is known if it is in the catalogue of event types or occurs among the tenant's newest 1,000 events. Up to 10 messages. */
            warnings?: string[];
        };
        /** @description The result of evaluating one route when the event was accepted, or when a backfill selected it. */
        RoutingDecision: {
            /** @description The ID of the backfill job that evaluated the route. Empty if the route was evaluated when the event was accepted. */
            backfill_job: string | null;
            /** @description The ID of the route's destination at the time of the evaluation. */
            destination: string;
            /** @description The first 1,024 characters of the filter that the route had when it was evaluated. */
            filter: string | null;
            /** @description The error message if the filter failed. */
            filter_error: string | null;
            /** @description The route's pattern that matched the event's type. If none matched, the route's first pattern at the time of the evaluation. */
            pattern: string;
            /** @description The number of patterns that the route had when it was evaluated. */
            pattern_count: number;
            /** @description The first 5 of the patterns that the route had when it was evaluated. */
            patterns: string[];
            /** @description Whether the route matched and, if not, why. */
            reason: components["schemas"]["DecisionReason"] | null;
            /** @description The route's ID. */
            route: string;
        };
        /**
         * @description How a rule classifies a response.
         *
         *     - `delivered`: The delivery succeeded.
         *     - `transient`: The attempt failed, and the delivery is retried.
         *     - `permanent`: The attempt failed permanently, and the delivery immediately becomes a dead letter.
         * @enum {string}
         */
        RuleClass: "delivered" | "transient" | "permanent";
        /** @description The event to test with: either a stored event, or one that the request supplies. */
        SampleEventInput: {
            /** @description The event's attributes. */
            attributes?: {
                [key: string]: string;
            };
            /** @description The payload's media type. Defaults to `application/json`. */
            content_type?: string;
            /**
             * @description The ID (`evt_…`) of a stored event, which must not be private. If empty, the other fields define the event.
             * @example evt_00r001k39zm9jm9x0000000
             */
            event?: string;
            /**
             * @description The event type.
             * @example order.paid
             */
            event_type?: string;
            /** @description The payload. */
            payload?: string | {
                base64: string;
            };
        };
        /** @description The request of `Emails.SetContacts`. */
        SetContactsRequest: {
            /** @description Up to 5 different addresses such as `ops@example.com`, each of up to 254 ASCII characters and without a display name. An empty list removes all contacts. */
            addresses?: string[];
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
        };
        /** @description The response of `Emails.SetContacts`. */
        SetContactsResponse: {
            /** @description The contacts that this request set. */
            contacts: components["schemas"]["Contacts"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `Issuer.Set`. */
        SetIssuerRequest: {
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
            /** @description The URL at which clouds reach the nodes' HTTP port, such as `https://events.example.com`, up to 255 bytes. It must use `https` unless its host is a loopback address. It can have a path, but no query. A trailing slash is removed. */
            url?: string;
        };
        /** @description The response of `Issuer.Set`. */
        SetIssuerResponse: {
            /** @description The issuer after the change. */
            issuer: components["schemas"]["IssuerSettings"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `Kinds.Setup`. */
        SetupKindRequest: {
            /** @description The credential fields that you have chosen so far, as a JSON object of up to 16 KiB. The steps use only fields that contain a name, such as `user`. They never contain a secret, so you can omit passwords and keys. */
            credential?: Record<string, unknown>;
            /**
             * @description An event type, which replaces `{type}` in the name of a table or topic. Defaults to `order.paid`.
             * @example order.paid
             */
            event_type?: string;
            /**
             * @description The settings that you have chosen so far, as a JSON object of up to 16 KiB. If a setting is missing or invalid, the steps use an example value instead.
             * @example {
             *       "url": "https://example.com/hook"
             *     }
             */
            settings?: Record<string, unknown>;
            /** @description The tenant's ID, which replaces `{tenant}` in names. Defaults to `TENANT`. Steps for keyless access contain this tenant's subject if your API key can read the tenant, and a placeholder otherwise. */
            tenant_name?: string;
        };
        /** @description The response of `Kinds.Setup`. */
        SetupKindResponse: {
            /** @description The URL of the cluster's OpenID Connect issuer, which steps for keyless access contain. Empty if the issuer is off. */
            issuer: string | null;
            /** @description The steps, in order. */
            steps: components["schemas"]["SetupStep"][];
            /** @description The invalid fields, each with the reason why it is invalid. The steps do not use the values of these fields. */
            warnings: string[];
        };
        /** @description One step that prepares the receiving system. */
        SetupStep: {
            /** @description The statements, commands or policy to copy. Empty if the step has none. */
            code: string;
            /** @description The language of `code`: `sql`, `sh`, `json`, `js` or `text`. Empty if the step has no code. */
            language: string;
            /** @description What to do. Text between backticks is code. */
            text: string;
        };
        /** @description The request of `Maintenance.StartBackup`. */
        StartBackupRequest: {
            /** @description Whether to also return `state`, and the `fingerprint` of each file. An incremental backup needs them, because it does not read every file. */
            incremental?: boolean;
        };
        /** @description The response of `Maintenance.StartBackup`. */
        StartBackupResponse: {
            /** @description The backup's ID. */
            backup: string;
            /** @description The cluster's ID, as 32 hexadecimal digits. */
            cluster: string;
            /** @description The files to read. */
            files: components["schemas"]["BackupFile"][];
            /** @description The ID of the node that has the files. */
            node: number;
            /** @description The state that the files contain. Set only for an incremental backup. */
            state: components["schemas"]["BackupState"] | null;
        };
        /** @description The request of `DeadLetters.StartJob`. */
        StartDeadLetterJobRequest: {
            /** @description If set, the job covers only dead letters whose last attempt failed with this cause. */
            cause?: components["schemas"]["Cause"];
            /**
             * @description Includes only events whose type matches this pattern, such as `order.*`, or one of several separated by commas. Requires data format 4. Over gRPC, nodes of versions before 0.3.0 ignore this field and include all types.
             * @example order.paid
             */
            event_type?: string;
            /** @description Whether to replay or discard the dead letters. */
            kind?: components["schemas"]["DeadLetterJobKind"];
            /** @description The job's maximum rate in events per second, up to 2,500. If 0, the job runs as fast as the destination allows. */
            rate_limit?: number;
            /** @description Applies to deliveries that became dead letters because a route's filter failed. By default, a replay sends them without running the filter again. If true, each such delivery is first checked against the destination's current routes and filters. If they exclude the event, the delivery is cancelled. If a filter fails again, the delivery becomes a dead letter again. Requires data format 3. */
            refilter?: boolean;
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. For 30 days, a retry with the same ID returns the original response. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
            /** @description If true, the replay runs the destination's current transform instead of resending the payload that was sent before. */
            retransform?: boolean;
        };
        /** @description The response of `DeadLetters.StartJob`. */
        StartDeadLetterJobResponse: {
            /** @description The current state of the job. */
            job: components["schemas"]["DeadLetterJob"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /**
         * @description How statistics are grouped into rows.
         *
         *     - `tenant`: By tenant.
         *     - `destination`: By destination.
         *     - `kind`: By destination type, such as `webhook`.
         * @enum {string}
         */
        StatsGroup: "tenant" | "destination" | "kind";
        /** @description The statistics of one group in one interval. */
        StatsRow: {
            /** @description The start of the interval. */
            begins: string | null;
            /** @description The number of deliveries that became dead letters. */
            dead: number;
            /** @description The number of successful deliveries. */
            delivered: number;
            /** @description The destination's ID. Empty unless rows are grouped by destination. */
            destination: string;
            /** @description The number of failed attempts, whether or not they were retried. */
            failed_attempts: number;
            /** @description The destination type. Empty if rows are grouped by tenant. */
            kind: string;
            /** @description The mean duration of the attempts. Unset if there were none. */
            mean: string | null;
            /** @description The duration of the slowest attempt. Unset if there were none. */
            slowest: string | null;
            /** @description The tenant's ID. Empty unless rows are grouped by tenant or destination. */
            tenant: string;
        };
        /** @description The route that is created together with a destination. */
        SubscriptionInput: {
            /** @description A JavaScript expression that an event must satisfy, such as `data.total > 100`. Up to 32 KiB. Empty means no filter. */
            filter?: string;
            /** @description The event types to send, such as `order.paid`, `order.*`, or `**` for all events. Required. An entry may contain several patterns separated by commas. The limits of `Route.patterns` apply. */
            patterns?: string[];
            /**
             * @description The ID to assign to the route. Generated if empty.
             * @example paid
             */
            route?: string;
        };
        /** @description One of your customers. Each tenant's data is isolated from that of other tenants. */
        Tenant: {
            /** @description When the tenant was created. */
            created: string | null;
            /** @description Whether the tenant and all its data are being deleted. */
            deleting: boolean;
            /** @description A description for your own use, up to 1,024 bytes. */
            description: string;
            /** @description The number of destinations. A tenant can have up to 100,000. */
            destinations: number;
            /** @description The customer's human-readable name, such as `Acme Inc.` Up to 256 bytes. Empty if there is none. */
            display_name: string;
            /** @description Name-value pairs by which you can filter tenants. */
            labels: {
                [key: string]: string;
            };
            /** @description The tenant's limits on publishing. */
            quota: components["schemas"]["Quota"] | null;
            /** @description Up to 8 public keys (`age1…`) for the age encryption format. The payloads of new events are encrypted with these keys, which makes the events private. If the list is empty, new events are not private. */
            recipients: string[];
            /** @description How long the tenant's data is kept, with defaults filled in. */
            retention: components["schemas"]["Retention"] | null;
            /** @description The number of routes. A tenant can have up to 256. */
            routes: number;
            /** @description The tenant's ID: 1 to 128 characters from A-Z, a-z, 0-9, `-`, `_` and `.`. */
            tenant: string;
            /** @description The version, which increases with each change. Versions never repeat, even if the tenant is deleted and its ID is reused. */
            version: number;
        };
        /** @description The receiver's response to a test. */
        TestAnswer: {
            /** @description The start of the body: up to 16 KiB after a failure, and 1 KiB after a success. */
            excerpt: string;
            /** @description Whether the body was longer than `excerpt`. */
            excerpt_cut: boolean;
            /** @description The first 16 KiB of the headers. */
            headers: components["schemas"]["TestHeader"][];
            /** @description The protocol, such as `HTTP/1.1` or `HTTP/2`. */
            protocol: string;
            /** @description The status code. */
            status: number;
        };
        /** @description The request of `Destinations.Test`. */
        TestDestinationRequest: {
            /** @description The consistency with which the destination's settings are read. Defaults to `linearizable`. */
            consistency?: components["schemas"]["ConsistencyInput"];
            /**
             * @description The test event's type. Set it if the topic, table or other target depends on the type. Defaults to `pushrail.test`.
             * @example order.paid
             */
            event_type?: string;
            /** @description If true, the payload is the example that is registered for `event_type` in the catalogue of event types. The call fails if that type has no example. By default, the payload is a small object that identifies the test. */
            example?: boolean;
        };
        /** @description The response of `Destinations.Test`. */
        TestDestinationResponse: {
            /** @description The receiver's response. Unset if there was none. */
            answer: components["schemas"]["TestAnswer"] | null;
            /** @description The consistency token of the state that the settings were read from. */
            applied: string;
            /** @description The error message, up to 1 KiB. */
            detail: string;
            /** @description The test event's ID (`test_…`), as it was sent to the receiver. */
            event: string;
            /** @description Why a real attempt with this result would have failed. Unset if it would have succeeded. */
            failure: components["schemas"]["Failure"] | null;
            /** @description The ID of the node that sent the test event, which is the node that you called. */
            node: number;
            /** @description The network address that the node connected to. */
            remote: string;
            /** @description The request that was sent. */
            request: components["schemas"]["TestRequest"] | null;
            /** @description The delay that the receiver requested, for example with `Retry-After`. */
            retry_after: string | null;
            /** @description How long the test took. */
            took: string | null;
        };
        /** @description The request of `Destinations.TestDraft`. */
        TestDraftRequest: {
            /** @description The destination's credential, as a JSON object of up to 16 KiB. Its fields depend on the destination type. If you omit a webhook's signing secret, the request is signed with a random secret that is then discarded. */
            credential?: Record<string, unknown>;
            /**
             * @description The ID that you plan to give the destination. Optional. It is used only in the test event's payload.
             * @example orders
             */
            destination?: string;
            /**
             * @description The test event's type. Set it if the topic, table or other target depends on the type. Defaults to `pushrail.test`.
             * @example order.paid
             */
            event_type?: string;
            /** @description If true, the payload is the example that is registered for `event_type` in the catalogue of event types. */
            example?: boolean;
            /** @description The destination type, such as `webhook`. */
            kind?: string;
            /**
             * @description The destination's settings, as a JSON object of up to 16 KiB. The fields depend on the destination type.
             * @example {
             *       "url": "https://example.com/hook"
             *     }
             */
            settings?: Record<string, unknown>;
        };
        /** @description The response of `Destinations.TestDraft`. */
        TestDraftResponse: {
            /** @description The request, the receiver's response and the outcome. */
            result: components["schemas"]["TestDestinationResponse"] | null;
        };
        /** @description A header of a test's request or response. */
        TestHeader: {
            /** @description The header's name, in lowercase. */
            name: string;
            /** @description The header's value. Values from the credential are shown as `(hidden)`. */
            value: string;
        };
        /** @description The request that a test sent. */
        TestRequest: {
            /** @description The request's body. */
            body: string;
            /** @description The request's headers. They include the signature, but never the signing secret. */
            headers: components["schemas"]["TestHeader"][];
            /** @description The request's method. */
            method: string;
            /** @description The request's URL. */
            url: string;
        };
        /** @description The request of `Routes.Test`. */
        TestRouteRequest: {
            /** @description The filter to test, as a JavaScript expression. */
            filter?: string;
            /**
             * @description The event types to match. Separate several patterns with commas. If you set none of `pattern`, `patterns` and `route`, all types match.
             * @example order.*
             */
            pattern?: string;
            /** @description The patterns to test. The limits of `Route.patterns` apply. If you also set `pattern`, it must equal the first entry of this list. */
            patterns?: string[];
            /**
             * @description The ID of an existing route. If set, its patterns and filter are used unless the request overrides them.
             * @example paid
             */
            route?: string;
            /** @description The event to test with. Defaults to the newest stored event that matches a pattern. */
            sample?: components["schemas"]["SampleEventInput"];
        };
        /** @description The response of `Routes.Test`. */
        TestRouteResponse: {
            /** @description Whether the route in the request is disabled. If so, the results show what the route would do if it were enabled. */
            disabled: boolean;
            /** @description The error message if the filter failed. */
            error: string | null;
            /** @description The ID of the stored event that was used. Empty if the request supplied the event, or if there was no event. */
            event: string | null;
            /** @description Whether both a pattern and the filter match the event. Unset if there was no event to test with. */
            matches: boolean | null;
            /** @description The results for the tenant's most recent events. */
            recent: components["schemas"]["RecentEvents"] | null;
            /** @description Whether a pattern matches the event's type. */
            type_matches: boolean;
            /** @description One message for each pattern that matches no known event type, as in `Route.warnings`. */
            warnings?: string[];
        };
        /**
         * @description The color theme of the portal.
         *
         *     - `system`: Light or dark, according to the visitor's system setting.
         *     - `light`: Always light.
         *     - `dark`: Always dark.
         * @enum {string}
         */
        Theme: "system" | "light" | "dark";
        /** @description The result of a transform. */
        TransformResult: {
            /** @description Whether the transform cancelled the delivery, so that nothing would be sent. */
            cancel: boolean;
            /** @description The body's media type. */
            content_type: string;
            /** @description Headers that are sent in addition to the destination's. */
            headers: {
                [key: string]: string;
            };
            /** @description The HTTP method that the transform set. If empty, the destination's method is used. */
            method: string | null;
            /** @description The body that would be sent. */
            payload: {
                base64: string;
                text: string | null;
            };
            /** @description The URL that the transform set. If empty, the destination's URL is used. */
            url: string | null;
        };
        /** @description The request of `Destinations.Update`. Fields that you omit keep their values. */
        UpdateDestinationRequest: {
            /** @description The maximum number of concurrent requests, up to 256. 0 selects the default of 16. A `snowflake` destination treats the value 16 as 2. */
            concurrency?: number | null;
            /** @description A description for your own use, up to 1,024 bytes. */
            description?: string | null;
            /** @description The destination is disabled automatically once all its attempts have failed for this long: 1 hour to 30 days. Zero means that it is never disabled for this reason. */
            disable_after?: string | null;
            /** @description Whether a dead letter blocks later events with the same ordering key. */
            hold_behind_dead?: boolean | null;
            /** @description The new labels, which replace all existing ones. */
            labels?: {
                [key: string]: string;
            } | components["schemas"]["LabelsInput"] | null;
            /** @description The maximum average number of events per second, up to 1,000,000. If 0, only the destination type's own limit applies, if it has one. */
            rate_limit?: number | null;
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
            /** @description Changes to the retry policy. A field that you leave unset keeps its current value, and so does `factor` if you set it to 0. To switch from explicit to exponential delays, set all fields of `exponential`. */
            retry?: components["schemas"]["RetryPolicyInput"] | null;
            /** @description If true, the retry policy is reset to its defaults before `retry` is applied. */
            retry_reset?: boolean;
            /** @description The settings to change, as a JSON object. Each field of the object replaces the whole setting of that name. A null value resets the setting to its default. The resulting settings can be up to 16 KiB in size. */
            settings?: Record<string, unknown> | null;
            /** @description JavaScript that changes what is sent for each event: an expression, or a function named `handler`. Up to 32 KiB. Empty means no transform. */
            transform?: string | null;
            /** @description The expected current version, as returned by Get, List or the previous change. */
            version?: number;
        };
        /** @description The response of `Destinations.Update`. */
        UpdateDestinationResponse: {
            /** @description The current state of the destination. */
            destination: components["schemas"]["Destination"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `EventTypes.Update`. Fields that you omit keep their values. */
        UpdateEventTypeRequest: {
            /** @description Whether tenants should stop subscribing to this type. */
            deprecated?: boolean | null;
            /** @description A plain-text description of when events of this type are sent. Up to 8 KiB. */
            description?: string | null;
            /** @description An example of the payload, as JSON of up to 256 KiB without whitespace. An empty string removes the example. */
            example?: unknown | null;
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
            /** @description The JSON Schema of the payload, up to 512 KiB without whitespace. An empty string removes the schema. */
            schema?: Record<string, unknown> | null;
            /** @description The expected current version, as returned by Get, List or the previous change. */
            version?: number;
        };
        /** @description The response of `EventTypes.Update`. */
        UpdateEventTypeResponse: {
            /** @description The current state of the event type. */
            event_type: components["schemas"]["EventType"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `Cluster.UpdateMember`. */
        UpdateMemberRequest: {
            /** @description The member's ID and all its addresses. */
            member?: components["schemas"]["MemberAddressesInput"] | null;
        };
        /** @description The response of `Cluster.UpdateMember`. */
        UpdateMemberResponse: {
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `Portal.UpdateSettings`. Fields that you omit keep their values. */
        UpdatePortalSettingsRequest: {
            /** @description The color of buttons and links, as `#rrggbb` or `#rgb`. The portal lightens or darkens it where text would otherwise be hard to read. An empty string restores the default. */
            accent?: string | null;
            /** @description Whether customers can add and change filters. Existing filters keep working. */
            filters?: boolean | null;
            /** @description The destination types that customers can add. They replace the previous list. If empty, the list is unchanged. */
            kinds?: string[] | null;
            /** @description If true, customers can add all destination types. Cannot be combined with `kinds`. */
            kinds_reset?: boolean;
            /** @description Your product's logo: a PNG, JPEG, WebP or SVG image of up to 64 KiB. If empty, the logo is unchanged. */
            logo?: (string | {
                base64: string;
            }) | null;
            /** @description If true, the logo is removed. Cannot be combined with `logo`. */
            logo_reset?: boolean;
            /** @description Your product's name, up to 64 characters. An empty string removes the name. */
            name?: string | null;
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
            /** @description The theme. If unspecified, the theme is unchanged. */
            theme?: components["schemas"]["Theme"];
            /** @description Whether customers can add and change transforms. Existing transforms keep working. */
            transforms?: boolean | null;
            /** @description The expected current version, or 0 to accept any version. */
            version?: number;
        };
        /** @description The response of `Portal.UpdateSettings`. */
        UpdatePortalSettingsResponse: {
            /** @description The current settings. */
            settings: components["schemas"]["PortalSettings"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `Routes.Update`. Fields that you omit keep their values. */
        UpdateRouteRequest: {
            /** @description The ID of the destination that receives matching events. It must belong to the same tenant. */
            destination?: string | null;
            /** @description Set to true to disable the route, or to false to enable it. Disabling a route requires data format 3. */
            disabled?: boolean | null;
            /** @description A JavaScript expression that an event must satisfy, such as `data.total > 100`. Up to 32 KiB. Empty means no filter. If you change the filter, it is rejected if it assigns a value to part of the event or refers to an undefined name. */
            filter?: string | null;
            /** @description The event types to match, such as `order.paid` (exactly this type), `order.*` (one more segment) or `order.**` (zero or more segments). Separate several patterns with commas. The value replaces all of the route's patterns. However, if it equals the route's first pattern, all current patterns are kept. */
            pattern?: string | null;
            /** @description The route's new patterns, which replace the current ones. The limits of `Route.patterns` apply, and more than one pattern requires data format 3. If this list is empty or equals the current list, the patterns change only if you set `pattern`. If you change this list and also set `pattern`, then `pattern` must equal the first entry of either the new list or the current list. */
            patterns?: string[];
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
            /** @description The expected current version, as returned by Get, List or the previous change. */
            version?: number;
        };
        /** @description The response of `Routes.Update`. */
        UpdateRouteResponse: {
            /** @description The current state of the route. */
            route: components["schemas"]["Route"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        /** @description The request of `Tenants.Update`. Fields that you omit keep their values. */
        UpdateTenantRequest: {
            /** @description A description for your own use, up to 1,024 bytes. */
            description?: string | null;
            /** @description The customer's human-readable name, up to 256 bytes. An empty string removes it. Requires data format 3. */
            display_name?: string | null;
            /** @description The new labels, which replace all existing ones. Requires data format 3. */
            labels?: {
                [key: string]: string;
            } | components["schemas"]["LabelsInput"] | null;
            /** @description The new quota, which replaces all existing limits. */
            quota?: components["schemas"]["QuotaInput"] | null;
            /** @description Up to 8 public keys for the age encryption format. The payloads of new events are encrypted with these keys. They replace the previous list. If empty, the list is unchanged. */
            recipients?: string[] | null;
            /** @description If true, the list of `recipients` is cleared, so new events are no longer private. Existing private events remain encrypted. */
            recipients_reset?: boolean;
            /**
             * @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if other changes were made in between. If empty, an ID is generated and a retry counts as a new request.
             * @example order-17
             */
            request_id?: string;
            /** @description Changes to the retention periods. Unset fields keep their values. A new period also applies to existing data. If it is shorter, older data is deleted within an hour, and older idempotency keys are forgotten immediately. If it is longer, data that has not been deleted yet is kept for the new period. */
            retention?: components["schemas"]["RetentionInput"] | null;
            /** @description If true, all retention periods are reset to their defaults before `retention` is applied. If a later version of Pushrail changes a default, a period that was reset changes with it. */
            retention_reset?: boolean;
            /** @description The expected current version, as returned by Get, List or the previous change. */
            version?: number;
        };
        /** @description The response of `Tenants.Update`. */
        UpdateTenantResponse: {
            /** @description The current state of the tenant. */
            tenant: components["schemas"]["Tenant"];
            /** @description A consistency token. Pass it as `consistency.at_least` to read this change from any node. */
            token: string;
        };
        Verdict: components["schemas"]["Verdict_With_retry"] | components["schemas"]["Verdict_With_bury"] | "settle" | null;
        /** @description The delivery becomes a dead letter. */
        Verdict_Bury: {
            /** @description Why the delivery becomes a dead letter. */
            reason: components["schemas"]["DeathReason"] | null;
        };
        /** @description The delivery is retried. */
        Verdict_Retry: {
            /** @description The delay before the retry, measured from when this attempt was recorded. */
            after: string | null;
            /** @description The number of retries per run that the retry policy allowed at the time. */
            retries_max: number;
        };
        /** @description The delivery becomes a dead letter. */
        Verdict_With_bury: {
            bury: components["schemas"]["Verdict_Bury"] | null;
        };
        /** @description A retry is scheduled. */
        Verdict_With_retry: {
            retry: components["schemas"]["Verdict_Retry"] | null;
        };
        /**
         * @description The result of a comparison.
         *
         *     - `running`: Digests are still being computed.
         *     - `agreed`: All members have the same digest.
         *     - `incomplete`: The reported digests match, but at least one member did not report one.
         *     - `diverged`: A majority of the members have the same digest, but one member's digest differs. That member stops.
         *     - `no_majority`: The digests differ, and no majority of the members has the same digest. All nodes keep running.
         * @enum {string}
         */
        VerificationOutcome: "running" | "agreed" | "incomplete" | "diverged" | "no_majority";
        /** @description The request of `Maintenance.Verify`. */
        VerifyClusterRequest: Record<string, unknown>;
        /** @description The response of `Maintenance.Verify`. */
        VerifyClusterResponse: {
            /** @description The log index at which the states are compared. */
            index: number;
        };
        /**
         * @description What an attempt waits for besides its due time.
         *
         *     - `circuit_breaker`: The destination is failing, and receives only single events as probes.
         *     - `throttling`: The destination is slowed down, because it responded with 429 or a similar error.
         *     - `rate_limit`: The destination's rate limit.
         *     - `batch`: The batch is not full yet.
         *     - `concurrency`: Earlier deliveries use up the destination's concurrency.
         *     - `recovery`: A recovery has yet to replay earlier events with the same ordering key.
         * @enum {string}
         */
        WaitReason: "circuit_breaker" | "throttling" | "rate_limit" | "batch" | "concurrency" | "recovery";
    };
    responses: never;
    parameters: never;
    requestBodies: never;
    headers: never;
    pathItems: never;
}
export type $defs = Record<string, never>;
export interface operations {
    ApiKeys_List: {
        parameters: {
            query?: {
                /** @description If set, returns only keys that are limited to this tenant. */
                tenant?: string;
                /** @description The maximum number of keys to return, up to 1,000. Defaults to 50. */
                page_size?: number;
                /** @description The `next_page_token` of the previous response. Omit it for the first page. */
                page_token?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ListApiKeysResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    ApiKeys_Create: {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["CreateApiKeyRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["CreateApiKeyResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    ApiKeys_Get: {
        parameters: {
            query?: {
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                api_key: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["GetApiKeyResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    ApiKeys_Revoke: {
        parameters: {
            query?: never;
            header?: never;
            path: {
                api_key: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["RevokeApiKeyResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Maintenance_StartBackup: {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["StartBackupRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["StartBackupResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Maintenance_FinishBackup: {
        parameters: {
            query?: never;
            header?: never;
            path: {
                backup: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["FinishBackupRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["FinishBackupResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Maintenance_ReadBackup: {
        parameters: {
            query?: never;
            header?: never;
            path: {
                backup: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["ReadBackupRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ReadBackupResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Changes_List: {
        parameters: {
            query?: {
                /** @description Filters by tenant ID. If your API key is valid for all tenants, the list includes the changes of deleted tenants that had this ID. If this field is empty, the list covers all tenants. For operators, it then also includes changes to the cluster and its API keys. */
                tenant?: string;
                /** @description Filters by destination ID. */
                destination?: string;
                /** @description Filters by route ID. Cannot be combined with `destination`. */
                route?: string;
                /** @description Filters by the name of the actor who made the change. The name must match exactly. */
                actor?: string;
                /** @description Returns only changes that were made at or after this time. */
                since?: string;
                /** @description Returns only changes that were made before this time. */
                until?: string;
                /** @description The sort order. Defaults to newest first. */
                order?: components["schemas"]["Order"];
                /** @description The maximum number of changes to return, up to 1,000. Defaults to 50. */
                page_size?: number;
                /** @description The `next_page_token` of the previous response. Omit it for the first page. */
                page_token?: string;
                /** @description If true, each change includes its `record`, with which you can verify its hash. */
                records?: boolean;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ListChangesResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Cluster_Status: {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ClusterStatusResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Cluster_AddMember: {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["AddMemberRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["AddMemberResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Cluster_RemoveMember: {
        parameters: {
            query?: never;
            header?: never;
            path: {
                node: number;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["RemoveMemberResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Cluster_UpdateMember: {
        parameters: {
            query?: never;
            header?: never;
            path: {
                node: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["UpdateMemberRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["UpdateMemberResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Cluster_ReplaceMember: {
        parameters: {
            query?: never;
            header?: never;
            path: {
                node: number;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["ReplaceMemberRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ReplaceMemberResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Maintenance_PreviewResume: {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["PreviewResumeResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Maintenance_GetVerification: {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["GetVerificationResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Cluster_Init: {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["InitClusterRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["InitClusterResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Cluster_RaiseFormat: {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["RaiseFormatRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["RaiseFormatResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Maintenance_Resume: {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["ResumeClusterRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ResumeClusterResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Maintenance_Verify: {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["VerifyClusterRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["VerifyClusterResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    ApiKeys_ListDenied: {
        parameters: {
            query?: {
                /** @description The maximum number of rows to return, up to 1,000. Defaults to 50. */
                page_size?: number;
                /** @description The `next_page_token` of the previous response. Omit it for the first page. */
                page_token?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ListDeniedResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Destinations_List2: {
        parameters: {
            query?: {
                /** @description The tenant's ID. If empty, the destinations of all tenants are listed. */
                tenant?: string;
                /** @description Filters by destination type. */
                kind?: string;
                /** @description Returns only destinations that have all of these labels. */
                labels?: {
                    [key: string]: string;
                };
                /** @description Returns only destinations with one of these health statuses. If empty, any status matches. */
                health?: components["schemas"]["HealthStatus"][];
                /** @description The maximum number of destinations to return, up to 1,000. Defaults to 50. */
                page_size?: number;
                /** @description The `next_page_token` of the previous response. Omit it for the first page. */
                page_token?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ListDestinationsResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Emails_List: {
        parameters: {
            query?: {
                /** @description Returns only this tenant's emails. Defaults to all tenants. */
                tenant?: string;
                /** @description Returns only emails in this state. Defaults to all states. */
                state?: components["schemas"]["EmailState"];
                /** @description The maximum number of emails to return, up to 1,000. Defaults to 50. */
                page_size?: number;
                /** @description The `next_page_token` of the previous response. Omit it for the first page. */
                page_token?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ListEmailsResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    EventTypes_List: {
        parameters: {
            query?: {
                /** @description The ID of a tenant whose recent event types are listed too. If empty, only registered types are listed. */
                tenant?: string;
                /** @description If true, schemas and examples are omitted, which makes the call much cheaper. */
                brief?: boolean;
                /** @description The maximum number of event types to return, up to 1,000. Defaults to 50. */
                page_size?: number;
                /** @description The `next_page_token` of the previous response. Omit it for the first page. */
                page_token?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ListEventTypesResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    EventTypes_Create: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path?: never;
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["CreateEventTypeRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["CreateEventTypeResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    EventTypes_Get: {
        parameters: {
            query?: {
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                event_type: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["GetEventTypeResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    EventTypes_Delete: {
        parameters: {
            query?: {
                /** @description The expected current version, or 0 to accept any version. */
                version?: number;
                /** @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if the type has been registered again. If empty, an ID is generated and a retry counts as a new request. */
                request_id?: string;
            };
            header?: never;
            path: {
                event_type: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["DeleteEventTypeResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    EventTypes_Update: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                event_type: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["UpdateEventTypeRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["UpdateEventTypeResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    EventTypes_Import: {
        parameters: {
            query?: {
                /** @description If true, the response shows what would change, and nothing is saved. */
                dry_run?: boolean;
                /** @description If true, a webhook is named after the constant that its schema has in a field such as `type`, instead of after its key. A webhook keeps its key if it has no such constant, or shares it with another webhook. */
                names_from_schema?: boolean;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        /** @description A JSON or YAML document of up to 32 MiB. It is either an OpenAPI document with `webhooks` or `x-webhooks`, or a list of event types in the form that `List` returns. */
        requestBody: {
            content: {
                "application/json": Record<string, unknown>;
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ImportEventTypesResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Events_Get2: {
        parameters: {
            query?: {
                /** @description The tenant's ID. If empty, the event is looked up among all tenants that the API key may read. */
                tenant?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                event: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["GetEventResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Events_Explain2: {
        parameters: {
            query?: {
                /** @description The tenant's ID. If empty, the event is looked up among all tenants that the API key may read. */
                tenant?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                event: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ExplainEventResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Publisher_PublishBatch: {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["PublishBatchRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["PublishBatchResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Issuer_Get: {
        parameters: {
            query?: {
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["GetIssuerResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Issuer_Disable: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path?: never;
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["DisableIssuerRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["DisableIssuerResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Issuer_RotateKey: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path?: never;
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["RotateIssuerKeyRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["RotateIssuerKeyResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Issuer_Set: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path?: never;
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["SetIssuerRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["SetIssuerResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Kinds_List: {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ListKindsResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Kinds_Get: {
        parameters: {
            query?: never;
            header?: never;
            path: {
                kind: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["GetKindResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Kinds_Setup: {
        parameters: {
            query?: never;
            header?: never;
            path: {
                kind: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["SetupKindRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["SetupKindResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Nodes_Drain: {
        parameters: {
            query?: never;
            header?: never;
            path: {
                node: number;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["DrainNodeRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["DrainNodeResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Nodes_Resume: {
        parameters: {
            query?: never;
            header?: never;
            path: {
                node: number;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["ResumeNodeRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ResumeNodeResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Portal_GetSettings: {
        parameters: {
            query?: {
                /** @description If true, the response includes the logo's image. */
                include_image?: boolean;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["GetPortalSettingsResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Portal_UpdateSettings: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path?: never;
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["UpdatePortalSettingsRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["UpdatePortalSettingsResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Stats_Get: {
        parameters: {
            query?: {
                /** @description Filters by tenant ID. If empty, all tenants are included. */
                tenant?: string;
                /** @description Filters by destination ID. Requires `tenant`. */
                destination?: string;
                /** @description Filters by destination type. */
                kind?: string;
                /** @description The start of the time range, which is rounded down to the minute. Defaults to one hour before `until`. */
                since?: string;
                /** @description The end of the time range. Defaults to now. */
                until?: string;
                /** @description How to group the rows. */
                by?: components["schemas"]["StatsGroup"];
                /** @description The interval that each row covers, in whole minutes. By default, a row covers the whole time range. */
                every?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["GetStatsResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Tenants_List: {
        parameters: {
            query?: {
                /** @description Returns only tenants that have all of these labels. */
                labels?: {
                    [key: string]: string;
                };
                /** @description The maximum number of tenants to return, up to 1,000. Defaults to 50. */
                page_size?: number;
                /** @description The `next_page_token` of the previous response. Omit it for the first page. */
                page_token?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ListTenantsResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Tenants_Create: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path?: never;
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["CreateTenantRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["CreateTenantResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Tenants_Get: {
        parameters: {
            query?: {
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["GetTenantResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Tenants_Delete: {
        parameters: {
            query?: {
                /** @description The expected current version, or 0 to accept any version. */
                version?: number;
                /** @description If true, the tenant's API keys, routes, destinations, jobs, scheduled deliveries and dead letters are deleted or cancelled too. The tenant stops accepting events immediately. Requires data format 3. */
                cascade?: boolean;
                /** @description If true, the deletion also erases the tenant's stored payloads, as `Tenants.Expunge` does. Requires `cascade`. */
                erase_payloads?: boolean;
                /** @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if the deleted object's ID has been reused. If empty, an ID is generated and a retry counts as a new request. */
                request_id?: string;
            };
            header?: never;
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["DeleteTenantResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Tenants_Update: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["UpdateTenantRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["UpdateTenantResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Attempts_List: {
        parameters: {
            query?: {
                /** @description Filters by event ID (`evt_…`). If the event is past its retention period, all of the tenant's attempts are scanned, so narrow the time range if you can. */
                event?: string;
                /** @description Filters by destination ID. If no destination has this ID now, the filter selects the last deleted destination that had it. */
                destination?: string;
                /** @description Returns only attempts that started at or after this time. If `by_record` is true, the filter uses the time when the attempt was recorded instead. */
                since?: string;
                /** @description Returns only attempts that started before this time. If `by_record` is true, the filter uses the time when the attempt was recorded instead. */
                until?: string;
                /** @description The sort order. Defaults to newest first. */
                order?: components["schemas"]["Order"];
                /** @description Filters by outcome. */
                outcome?: components["schemas"]["AttemptOutcome"];
                /** @description Filters by the cause of the failure. */
                cause?: components["schemas"]["Cause"];
                /** @description Filters by the status code of the response. 0 matches any status. */
                status?: number;
                /** @description Filters by event type. Accepts a pattern such as `order.*`, or several separated by commas. */
                event_type?: string;
                /** @description The maximum number of attempts to return, up to 1,000. Defaults to 50. */
                page_size?: number;
                /** @description The `next_page_token` of the previous response. Omit it for the first page. */
                page_token?: string;
                /** @description If true, returns attempts in the order in which they were recorded, oldest first. In this order, you get each attempt exactly once, even if you request the pages from different nodes. A list that is sorted by start time can miss a slow attempt: attempts are recorded when they end, so it can be added to a page that you have already read. */
                by_record?: boolean;
                /** @description How long to wait for a new attempt if there is none to return, up to 30 seconds. By default, the call returns immediately. Requires `by_record` and data format 2, and cannot be combined with `until`. If `wait` is set, every response has a `next_page_token`. You can pass it to any node to continue without gaps or duplicates. If you set neither `since` nor `page_token`, the list contains only attempts that are recorded from now on. The call fails with UNAVAILABLE if the node falls behind the cluster while it waits. */
                wait?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
                /** @description If true, each attempt that sent the result of a transform includes `sent_payload` and `sent_request`, unless the event's payload has been deleted. Those of private events stay encrypted. */
                payloads?: boolean;
            };
            header?: never;
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ListAttemptsResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Emails_GetContacts: {
        parameters: {
            query?: {
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["GetContactsResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Emails_SetContacts: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["SetContactsRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["SetContactsResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    DeadLetters_List: {
        parameters: {
            query?: {
                /** @description Filters by destination ID. If empty, all destinations are listed, one after another. */
                destination?: string;
                /** @description Filters by the cause of the last attempt's failure. */
                cause?: components["schemas"]["Cause"];
                /** @description Filters by the status code of the last attempt's response. 0 matches any status. */
                status?: number;
                /** @description Filters by event type. Accepts a pattern such as `order.*`, or several separated by commas. */
                event_type?: string;
                /** @description Returns only deliveries that became dead letters at or after this time. */
                since?: string;
                /** @description Returns only deliveries that became dead letters before this time. */
                until?: string;
                /** @description The sort order within each destination. Defaults to newest first. */
                order?: components["schemas"]["Order"];
                /** @description The maximum number of dead letters to return, up to 1,000. Defaults to 50. */
                page_size?: number;
                /** @description The `next_page_token` of the previous response. Omit it for the first page. */
                page_token?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ListDeadLettersResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    DeadLetters_Get: {
        parameters: {
            query?: {
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                tenant: string;
                delivery: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["GetDeadLetterResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    DeadLetters_Discard: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["DiscardDeadLettersRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["DiscardDeadLettersResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    DeadLetters_Replay: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["ReplayDeadLettersRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ReplayDeadLettersResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Deliveries_List: {
        parameters: {
            query?: {
                /** @description Filters by destination ID. If no destination has this ID now, the filter selects the last deleted destination that had it. */
                destination?: string;
                /** @description Filters by state. */
                state?: components["schemas"]["DeliveryState"];
                /** @description Filters by event type. Accepts a pattern such as `order.*`, or several separated by commas. */
                event_type?: string;
                /** @description Returns only deliveries of events that were accepted at or after this time. */
                since?: string;
                /** @description Returns only deliveries of events that were accepted before this time. */
                until?: string;
                /** @description The sort order. Defaults to newest first. */
                order?: components["schemas"]["Order"];
                /** @description The maximum number of deliveries to return, up to 1,000. Defaults to 50. */
                page_size?: number;
                /** @description The `next_page_token` of the previous response. Omit it for the first page. */
                page_token?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ListDeliveriesResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Deliveries_CountReplay: {
        parameters: {
            query?: {
                /** @description The destination's ID. If empty, all destinations that are not paused or disabled are included. */
                destination?: string;
                /** @description Includes events that were accepted at or after this time. Required. */
                since?: string;
                /** @description Includes events that were accepted before this time. Defaults to now. */
                until?: string;
                /** @description If true, only deliveries that failed permanently are included, and successful ones are skipped. */
                failed_only?: boolean;
                /** @description The number of equal time intervals into which the counts are divided, up to 60. Defaults to 48. */
                parts?: number;
                /** @description Applies to deliveries that became dead letters because a route's filter failed. By default, a replay sends them without running the filter again. If true, each such delivery is first checked against the destination's current routes and filters. If they exclude the event, the delivery is cancelled. If a filter fails again, the delivery becomes a dead letter again. Requires data format 3. */
                refilter?: boolean;
                /** @description If true, the replay runs the destination's current transform instead of resending the payload that was sent before. */
                retransform?: boolean;
                /** @description Includes only events whose type matches this pattern, such as `order.*`, or one of several separated by commas. */
                event_type?: string;
                /** @description The `next_page_token` of the previous response. Omit it in the first call. */
                page_token?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["CountReplayResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Deliveries_Replay: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["ReplayDeliveriesRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ReplayDeliveriesResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Deliveries_Retry: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["RetryDeliveriesRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["RetryDeliveriesResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Destinations_List: {
        parameters: {
            query?: {
                /** @description Filters by destination type. */
                kind?: string;
                /** @description Returns only destinations that have all of these labels. */
                labels?: {
                    [key: string]: string;
                };
                /** @description Returns only destinations with one of these health statuses. If empty, any status matches. */
                health?: components["schemas"]["HealthStatus"][];
                /** @description The maximum number of destinations to return, up to 1,000. Defaults to 50. */
                page_size?: number;
                /** @description The `next_page_token` of the previous response. Omit it for the first page. */
                page_token?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ListDestinationsResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Destinations_Create: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["CreateDestinationRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["CreateDestinationResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Destinations_Get: {
        parameters: {
            query?: {
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                tenant: string;
                destination: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["GetDestinationResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Destinations_Delete: {
        parameters: {
            query?: {
                /** @description The expected current version, or 0 to accept any version. */
                version?: number;
                /** @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if the deleted object's ID has been reused. If empty, an ID is generated and a retry counts as a new request. */
                request_id?: string;
            };
            header?: never;
            path: {
                tenant: string;
                destination: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["DeleteDestinationResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Destinations_Update: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
                destination: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["UpdateDestinationRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["UpdateDestinationResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Deliveries_CountBackfill: {
        parameters: {
            query?: {
                /** @description Includes events that were accepted at or after this time. Required. */
                since?: string;
                /** @description Includes events that were accepted before this time. Defaults to now. */
                until?: string;
                /** @description The `next_page_token` of the previous response. Omit it in the first call. */
                page_token?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                tenant: string;
                destination: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["CountBackfillResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    DeadLetters_ListCauses: {
        parameters: {
            query?: {
                /** @description The maximum number of causes to return, up to 1,000. Defaults to 50. */
                page_size?: number;
                /** @description The `next_page_token` of the previous response. Omit it for the first page. */
                page_token?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                tenant: string;
                destination: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ListDeadLetterCausesResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    DeadLetters_Count: {
        parameters: {
            query?: {
                /** @description Filters by the cause of the last attempt's failure. */
                cause?: components["schemas"]["Cause"];
                /** @description The number of equal time intervals into which the counts are divided, up to 60. Defaults to 48. */
                parts?: number;
                /** @description Includes only events whose type matches this pattern, such as `order.*`, or one of several separated by commas. */
                event_type?: string;
                /** @description The `next_page_token` of the previous response. Omit it in the first call. */
                page_token?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                tenant: string;
                destination: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["CountDeadLettersResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    DeadLetters_StartJob: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
                destination: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["StartDeadLetterJobRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["StartDeadLetterJobResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Deliveries_Backfill: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
                destination: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["BackfillDeliveriesRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["BackfillDeliveriesResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Destinations_Pause: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
                destination: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["PauseDestinationRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["PauseDestinationResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Deliveries_Recover: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
                destination: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["RecoverDeliveriesRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["RecoverDeliveriesResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Destinations_Resume: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
                destination: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["ResumeDestinationRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ResumeDestinationResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Deliveries_RetryAll: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
                destination: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["RetryAllDeliveriesRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["RetryAllDeliveriesResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Destinations_RotateCredential: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
                destination: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["RotateCredentialRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["RotateCredentialResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Destinations_Test: {
        parameters: {
            query?: never;
            header?: never;
            path: {
                tenant: string;
                destination: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["TestDestinationRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["TestDestinationResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Destinations_Preview: {
        parameters: {
            query?: never;
            header?: never;
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["PreviewTransformRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["PreviewTransformResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Destinations_TestDraft: {
        parameters: {
            query?: never;
            header?: never;
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["TestDraftRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["TestDraftResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    EventTypes_List2: {
        parameters: {
            query?: {
                /** @description If true, schemas and examples are omitted, which makes the call much cheaper. */
                brief?: boolean;
                /** @description The maximum number of event types to return, up to 1,000. Defaults to 50. */
                page_size?: number;
                /** @description The `next_page_token` of the previous response. Omit it for the first page. */
                page_token?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ListEventTypesResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Events_List: {
        parameters: {
            query?: {
                /** @description Returns only events whose type matches one of these patterns, such as `order.*`. Up to 32 patterns, with the same syntax as in routes. If empty, any type matches. */
                event_types?: string[];
                /** @description Returns only events that were accepted after the event with this ID (`evt_…`). */
                after?: string;
                /** @description If true, the events include their payloads. */
                payloads?: boolean;
                /** @description Returns only events that were accepted at or after this time. */
                since?: string;
                /** @description Returns only events that were accepted before this time. */
                until?: string;
                /** @description The sort order. Defaults to newest first. */
                order?: components["schemas"]["Order"];
                /** @description How long to wait for a new event if there is none to return, up to 30 seconds. By default, the call returns immediately. Requires `order` to be oldest first, and cannot be combined with `until`. If `wait` is set, every response has a `next_page_token`. You can pass it to any node to continue without gaps or duplicates. The call fails with UNAVAILABLE if the node falls behind the cluster while it waits. */
                wait?: string;
                /** @description The maximum number of events to return, up to 1,000. Defaults to 50. A page is also limited to about 2 MiB. */
                page_size?: number;
                /** @description The `next_page_token` of the previous response. Omit it for the first page. */
                page_token?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
                /** @description Returns only events that have all of these attributes. */
                attributes?: {
                    [key: string]: string;
                };
                /** @description Filters by idempotency key. */
                idempotency_key?: string;
                /** @description If true, returns only events that no route matched. */
                unrouted?: boolean;
                /** @description A free-text search, such as the input of a search box. Up to 1,024 bytes. The ID of an event, a delivery or an attempt finds the corresponding event. `order=17` searches by attribute, and `key:order-17` searches by idempotency key. Any other text, such as `17`, `#17`, `ann@example.com` or `order.*`, is compared with each event's attribute values, idempotency key, ordering key and type. This comparison ignores the case of ASCII letters. It scans the events instead of using an index. */
                query?: string;
                /** @description Returns only events with this outcome. Cannot be combined with `wait`, because an event's outcome changes. */
                outcome?: components["schemas"]["EventOutcome"];
            };
            header?: never;
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ListEventsResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Publisher_PublishPayload: {
        parameters: {
            query?: {
                /** @description The event's type, such as order.paid. */
                type?: string;
                /** @description Events with the same key reach each destination in the order in which they were accepted. */
                ordering_key?: string;
                /** @description The time at which the event happened. The default is the time at which Pushrail accepts the event. */
                time?: string;
                /** @description The earliest time at which to send the event, up to 30 days in the future. */
                deliver_at?: string;
                /** @description The time after which no delivery attempt starts. A replay still sends the event after this time. */
                expires_at?: string;
                /** @description Name-value pairs that describe the event, such as `attribute[source]=shop`. The spelling `attributes[source]` is also accepted. */
                attribute?: {
                    [key: string]: string;
                };
            };
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody: {
            content: {
                /**
                 * @example {
                 *       "total": 12
                 *     }
                 */
                "application/json": unknown;
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["Receipt"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Events_Get: {
        parameters: {
            query?: {
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                tenant: string;
                event: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["GetEventResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Events_Explain: {
        parameters: {
            query?: {
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                tenant: string;
                event: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ExplainEventResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Events_Expunge: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
                event: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["ExpungeEventRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ExpungeEventResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Events_Replay: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
                event: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["ReplayEventRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ReplayEventResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Publisher_PublishLines: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody: {
            content: {
                /**
                 * @example {"data":{"total":12},"idempotency_key":"order-17","type":"order.paid"}
                 *     {"content_type":"text/plain","text":"hi","type":"order.note"}
                 */
                "application/x-ndjson": string;
            };
        };
        responses: {
            /** @description One result per event, in order */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    /**
                     * @example {"deliveries":1,"duplicate":false,"event":"evt_00r001k39zm9jm9x0000000","idempotency_key":"order-17","index":0,"line":1,"token":"tok_0000000000000001000000000000p","warnings":[]}
                     *     {"accepted":"no","error":"there is no tenant `acme`","idempotency_key":null,"index":1,"line":2,"reason":"TENANT_NOT_FOUND"}
                     */
                    "application/x-ndjson": string;
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Publisher_Publish: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["PublishRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["PublishResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Tenants_GetExpunge: {
        parameters: {
            query?: {
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["GetExpungeResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    DeadLetters_ListJobs: {
        parameters: {
            query?: {
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ListDeadLetterJobsResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    DeadLetters_GetJob: {
        parameters: {
            query?: {
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                tenant: string;
                job: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["GetDeadLetterJobResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    DeadLetters_CancelJob: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
                job: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["CancelDeadLetterJobRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["CancelDeadLetterJobResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    DeadLetters_PauseJob: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
                job: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["PauseDeadLetterJobRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["PauseDeadLetterJobResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    DeadLetters_ResumeJob: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
                job: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["ResumeDeadLetterJobRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ResumeDeadLetterJobResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    ApiKeys_CreatePortalLink: {
        parameters: {
            query?: never;
            header?: never;
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["CreatePortalLinkRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["CreatePortalLinkResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Routes_List: {
        parameters: {
            query?: {
                /** @description Returns only the routes to this destination. If empty, all routes are returned. */
                destination?: string;
                /** @description The maximum number of routes to return, up to 1,000. Defaults to 50. */
                page_size?: number;
                /** @description The `next_page_token` of the previous response. Omit it for the first page. */
                page_token?: string;
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ListRoutesResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Routes_Create: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["CreateRouteRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["CreateRouteResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Routes_Get: {
        parameters: {
            query?: {
                /** @description The read consistency. Defaults to `local`. */
                consistency?: "local" | "linearizable";
                /** @description A consistency token from an earlier write or read. The response reflects that state or a later one. The node waits up to 4 seconds to catch up. */
                "consistency.at_least"?: string;
            };
            header?: never;
            path: {
                tenant: string;
                route: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["GetRouteResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Routes_Delete: {
        parameters: {
            query?: {
                /** @description The expected current version, or 0 to accept any version. */
                version?: number;
                /** @description An ID that makes the request safe to retry, up to 128 bytes. A retry with the same ID has no further effect for at least 24 hours, even if the deleted object's ID has been reused. If empty, an ID is generated and a retry counts as a new request. */
                request_id?: string;
            };
            header?: never;
            path: {
                tenant: string;
                route: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["DeleteRouteResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Routes_Update: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
                route: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["UpdateRouteRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["UpdateRouteResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Routes_Test: {
        parameters: {
            query?: never;
            header?: never;
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["TestRouteRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["TestRouteResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Issuer_GetSubject: {
        parameters: {
            query?: never;
            header?: never;
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: never;
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["GetSubjectResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
    Tenants_Expunge: {
        parameters: {
            query?: never;
            header?: {
                /** @description Makes the request safe to retry. Send the same key with each retry. */
                "Idempotency-Key"?: string;
            };
            path: {
                tenant: string;
            };
            cookie?: never;
        };
        requestBody?: {
            content: {
                "application/json": components["schemas"]["ExpungeTenantRequest"];
            };
        };
        responses: {
            /** @description Success */
            200: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/json": components["schemas"]["ExpungeTenantResponse"];
                };
            };
            /** @description An error */
            default: {
                headers: {
                    [name: string]: unknown;
                };
                content: {
                    "application/problem+json": components["schemas"]["Problem"];
                };
            };
        };
    };
}
