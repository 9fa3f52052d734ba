// This file publishes events, singly and in batches.

package pushrail

import (
	"context"
	"encoding/json"
	"net/http"
	"time"
	"unicode/utf8"
)

// NewEvent is an event to publish. Type is required, and so is either Data or Payload.
type NewEvent struct {
	// Type is the event type, such as order.paid.
	Type string
	// Data is the payload as a value, which is encoded with encoding/json. That turns a []byte into a base64 string, and
	// puts a string in quotes. If you already have JSON, use Payload.
	Data any
	// Payload is the payload as bytes, which are sent unchanged.
	Payload []byte
	// ContentType is the payload's media type. The default is application/json.
	ContentType string
	// IdempotencyKey defaults to a random UUID, which covers the client's own retries. Set it if your application may
	// publish the event again.
	IdempotencyKey string
	// Attributes are short strings to search and filter by.
	Attributes map[string]string
	// OrderingKey keeps the events that share it in order.
	OrderingKey string
	// Time is when the event happened. The default is when it is accepted.
	Time time.Time
	// DeliverAt delays the first delivery attempt.
	DeliverAt time.Time
	// ExpiresAt is the time after which no delivery attempt starts.
	ExpiresAt time.Time
}

// BatchResult is the result for one event of a batch. Either Receipt or Err is set.
type BatchResult struct {
	Receipt *Receipt
	// Err is nil or an *Error.
	Err error
	// IdempotencyKey is the event's key, which the client generates if the event has none.
	IdempotencyKey string
}

// The limits of one batch request.
const (
	batchEventsMax = 500
	batchBytesMax  = 4 << 20
)

// transientReasons has the reasons for which an event of a batch is retried, with the minimum delay. The API reports
// neither a status nor Retry-After for these events.
var transientReasons = map[string]time.Duration{
	"API_KEYS_UNCONFIRMED": 0, "CLUSTER_NOT_FORMED": 0, "NODE_BUSY": 0, "NODE_STOPPING": 0, "NO_QUORUM": 0,
	"ROUTING_UNSETTLED": 0, "STATE_BEHIND": 0, "DISK_RESERVE": time.Second, "QUOTA_EXCEEDED": time.Second,
}

// Publish publishes one event. It returns when a majority of the nodes has the event on disk.
func (c *Client) Publish(ctx context.Context, tenant string, event NewEvent) (*Receipt, error) {
	encoded, key, failure := event.encode(tenant)
	if failure != nil {
		return nil, failure
	}
	request := struct {
		Tenant string          `path:"tenant" json:"-"`
		Event  json.RawMessage `json:"event"`
	}{tenant, encoded}
	call := call{method: http.MethodPost, path: "/v1/tenants/{tenant}/events:publish", key: key}
	response, err := invoke[publishResponse](ctx, c, call, request)
	if err != nil {
		return nil, err
	}
	if response.Receipt == nil {
		return nil, finish(ctx, unexpected("the response has no receipt"), key)
	}
	c.remember(response.Receipt.Token)
	return response.Receipt, nil
}

// PublishBatch publishes any number of events, in requests of up to 500 events and 4 MiB. A batch is not atomic: there
// is always one result for each event, in order. The error is that of the first event that failed.
func (c *Client) PublishBatch(ctx context.Context, tenant string, events []NewEvent) ([]BatchResult, error) {
	results := make([]BatchResult, len(events))
	var chunk []*pendingEvent
	var outage *Error // The error of the request that ran out of time or nodes. No further request is sent after it.
	size := 0
	flush := func() {
		if outage == nil {
			outage = c.publishChunk(ctx, chunk)
		} else {
			for _, event := range chunk {
				unsent := *outage
				unsent.Accepted, unsent.IdempotencyKey = AcceptedNo, event.result.IdempotencyKey
				event.result.Err = &unsent
			}
		}
		chunk, size = nil, 0
	}
	for i, event := range events {
		encoded, key, failure := event.encode(tenant)
		results[i].IdempotencyKey = key
		if failure != nil {
			results[i].Err = failure
			continue
		}
		if len(chunk) == batchEventsMax || size+len(encoded) > batchBytesMax {
			flush()
		}
		chunk, size = append(chunk, &pendingEvent{encoded: encoded, result: &results[i]}), size+len(encoded)
	}
	flush()
	for _, result := range results {
		if result.Err != nil {
			return results, result.Err
		}
	}
	return results, nil
}

type pendingEvent struct {
	encoded json.RawMessage
	failure *Error // The combined error of all attempts so far.
	result  *BatchResult
}

// publishChunk sends events that fit into one request, retries those that fail transiently, and sets all results.
// If it runs out of time or nodes, it returns the error of an event that it would have retried.
func (c *Client) publishChunk(ctx context.Context, chunk []*pendingEvent) (outage *Error) {
	ctx, cancel := c.withTimeout(ctx, 0)
	defer cancel()
	var mistakes tlsMistakes
	for pending, retries := chunk, 0; len(pending) > 0; retries++ {
		var again []*pendingEvent
		var delay time.Duration
		for i, err := range c.attemptBatch(ctx, pending, &mistakes) {
			if err == nil {
				continue
			}
			pending[i].failure = err.after(pending[i].failure)
			if err.isTransient {
				again = append(again, pending[i])
				if err.RetryAfter > delay {
					delay = err.RetryAfter
				}
			}
		}
		if pending = again; len(pending) > 0 && (mistakes.coverAll(c) || !backOff(ctx, retries, delay)) {
			outage = pending[0].failure
			break
		}
	}
	for _, event := range chunk {
		if event.result.Receipt == nil {
			event.result.Err = finish(ctx, event.failure, event.result.IdempotencyKey)
		}
	}
	return outage
}

// attemptBatch sends one request, stores the receipts, and returns an error or nil for each event.
func (c *Client) attemptBatch(ctx context.Context, events []*pendingEvent, mistakes *tlsMistakes) []*Error {
	body := []byte(`{"events":[`)
	for i, event := range events {
		if i > 0 {
			body = append(body, ',')
		}
		body = append(body, event.encoded...)
	}
	call := call{method: http.MethodPost, path: "/v1/events:publish", body: append(body, "]}"...), isBatch: true}
	var response publishBatchResponse
	server := mistakes.nextServer(c)
	err := c.attempt(ctx, server, call, &response)
	if err != nil {
		mistakes.record(server, err)
	} else if len(response.Results) != len(events) {
		err = unexpected("the response has %d results for %d events", len(response.Results), len(events))
	}
	failures := make([]*Error, len(events))
	for i, event := range events {
		if err != nil {
			failures[i] = err
		} else if result := response.Results[i]; result.Accepted != nil {
			event.result.Receipt = result.Accepted
			c.remember(result.Accepted.Token)
		} else if result.Error == nil {
			failures[i] = unexpected("the result has neither a receipt nor an error")
		} else if delay, isTransient := transientReasons[result.Error.Reason]; isTransient {
			failures[i] = result.Error.toError(AcceptedUnknown)
			failures[i].isTransient, failures[i].RetryAfter = true, delay
			if delay == 0 {
				c.failOver(server)
			}
		} else {
			failures[i] = result.Error.toError(AcceptedNo)
		}
	}
	return failures
}

// encode returns the event as the API expects it, and its idempotency key.
func (e NewEvent) encode(tenant string) (json.RawMessage, string, *Error) {
	if e.IdempotencyKey == "" {
		e.IdempotencyKey = newUUID()
	}
	if e.ContentType == "" {
		e.ContentType = "application/json"
	}
	if (e.Data == nil) == (e.Payload == nil) {
		return nil, e.IdempotencyKey, invalid("data", "set either Data or Payload")
	}
	if field := e.invalidText(); field != "" {
		return nil, e.IdempotencyKey, invalid(field, "must be valid UTF-8; encode binary values as hex or base64")
	}
	var err error
	if e.Data != nil {
		if e.Payload, err = json.Marshal(e.Data); err != nil {
			return nil, e.IdempotencyKey, invalid("data", "%v", err)
		}
	}
	optional := func(moment time.Time) *time.Time {
		if moment.IsZero() {
			return nil
		}
		return Ptr(moment.UTC())
	}
	encoded, err := json.Marshal(newEventInput{
		Tenant: tenant, EventType: e.Type, Payload: e.Payload, ContentType: e.ContentType,
		IdempotencyKey: e.IdempotencyKey, Attributes: e.Attributes, OrderingKey: e.OrderingKey,
		Time: optional(e.Time), DeliverAt: optional(e.DeliverAt), ExpiresAt: optional(e.ExpiresAt),
	})
	if err != nil {
		return nil, e.IdempotencyKey, invalid("event", "%v", err)
	}
	return encoded, e.IdempotencyKey, nil
}

// invalidText returns the name of a field that is not valid UTF-8, or "". encoding/json replaces invalid bytes, so two
// different idempotency keys could become equal, and the second event would be dropped as a duplicate.
func (e NewEvent) invalidText() string {
	if !utf8.ValidString(e.IdempotencyKey) {
		return "idempotency_key"
	}
	if !utf8.ValidString(e.OrderingKey) {
		return "ordering_key"
	}
	for name, value := range e.Attributes {
		if !utf8.ValidString(name) || !utf8.ValidString(value) {
			return "attributes"
		}
	}
	return ""
}
