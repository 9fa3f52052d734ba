// This file tests retries, failover and errors.

package pushrail

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestAnEventMovesToTheNextNodeWithTheSameKey(t *testing.T) {
	for name, failure := range map[string]http.HandlerFunc{
		"lost connection": disconnect,
		"timeout":         hang,
		"no quorum":       fail(503, "NO_QUORUM", AcceptedUnknown, ""),
		"proxy":           func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "<html>", 502) },
	} {
		t.Run(name, func(t *testing.T) {
			bad, good := node(t, failure), node(t, published)
			client := connect(t, Config{AttemptTimeout: time.Second}, bad, good)

			_, first := client.Publish(background, "acme", paid)
			_, second := client.Publish(background, "acme", paid)

			equal(t, []error{first, second}, []error{nil, nil})
			equal(t, len(bad.requests()), 1)
			equal(t, good.requests()[0].body, bad.requests()[0].body)
			equal(t, good.requests()[1].body == good.requests()[0].body, false)
		})
	}
}

func TestAChangeIsRetriedWithTheSameRequestID(t *testing.T) {
	n := node(t, disconnect, fail(409, "VERSION_MOVED", AcceptedNo, ""))

	_, err := connect(t, Config{}, n).Tenants.Delete(background, DeleteTenantRequest{Tenant: "acme"})

	key := failed(t, err, "VERSION_MOVED", AcceptedUnknown).IdempotencyKey
	equal(t, len(key), 36)
	equal(t, n.requests()[0].url.RawQuery, "request_id="+key)
	equal(t, n.requests()[1].url.RawQuery, "request_id="+key)
}

func TestAWriteWithoutAKeyIsNotRetriedIfItMayHaveTakenEffect(t *testing.T) {
	for reason, failure := range map[string]http.HandlerFunc{
		ReasonUnreachable: disconnect,
		"NO_QUORUM":       fail(503, "NO_QUORUM", AcceptedUnknown, ""),
		"STATE_BEHIND":    fail(503, "STATE_BEHIND", "", ""),
	} {
		n := node(t, failure, reply("{}"))

		_, err := connect(t, Config{}, n).APIKeys.Create(background, CreateAPIKeyRequest{})

		failed(t, err, reason, AcceptedUnknown)
		equal(t, len(n.requests()), 1)
	}
}

func TestAWriteWithoutAKeyIsRetriedIfItHadNoEffect(t *testing.T) {
	up, down := node(t, fail(503, "NODE_BUSY", AcceptedNo, ""), reply("{}")), node(t, disconnect)
	down.Close()

	_, err := connect(t, Config{}, down, up).APIKeys.Create(background, CreateAPIKeyRequest{})

	equal(t, err, nil)
	equal(t, len(up.requests()), 2)
}

func TestPermanentErrorsAreNotRetried(t *testing.T) {
	for _, status := range []int{400, 401, 404, 409, 429} {
		n := node(t, fail(status, "REASON", "", ""))

		_, err := connect(t, Config{}, n).Publish(background, "acme", paid)

		equal(t, failed(t, err, "REASON", AcceptedNo).Status, status)
		equal(t, len(n.requests()), 1)
	}
}

func TestRetryAfterIsHonouredUnlessItExceedsTheTimeout(t *testing.T) {
	n := node(t, fail(429, "QUOTA_EXCEEDED", AcceptedNo, "1"), fail(429, "QUOTA_EXCEEDED", AcceptedNo, "3600"))

	_, err := connect(t, Config{}, n).Publish(background, "acme", paid)

	equal(t, failed(t, err, "QUOTA_EXCEEDED", AcceptedNo).RetryAfter, time.Hour)
	equal(t, n.requests()[1].at.Sub(n.requests()[0].at) >= time.Second, true)
}

func TestTheContextEndsACall(t *testing.T) {
	ctx, cancel := context.WithCancel(background)
	n := node(t, func(w http.ResponseWriter, r *http.Request) { cancel(); hang(w, r) })
	client := connect(t, Config{Timeout: time.Second}, n)

	_, during := client.Publish(ctx, "acme", paid)
	_, before := client.Publish(ctx, "acme", paid)
	_, late := client.Tenants.Get(background, GetTenantRequest{Tenant: "acme"})

	equal(t, errors.Is(failed(t, during, ReasonCancelled, AcceptedUnknown), context.Canceled), true)
	failed(t, before, ReasonCancelled, AcceptedNo)
	equal(t, errors.Is(failed(t, late, ReasonUnreachable, AcceptedNo), context.DeadlineExceeded), true)
}

func TestAResponseFromAnotherServerIsNotASuccess(t *testing.T) {
	redirect := func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/login", 302) }
	for _, response := range []http.HandlerFunc{reply("<html>"), reply("{}"), redirect} {
		client := connect(t, Config{}, node(t, response))

		_, single := client.Publish(background, "acme", paid)
		_, batch := client.PublishBatch(background, "acme", []NewEvent{paid})

		failed(t, single, ReasonUnexpectedResponse, AcceptedUnknown)
		failed(t, batch, ReasonUnexpectedResponse, AcceptedUnknown)
	}
}

func TestABatchRetriesOnlyTheEventsThatFailedTransiently(t *testing.T) {
	first := node(t, reply(`{"results": [{"accepted": {"event": "evt_a"}},
		{"error": {"reason": "NO_QUORUM", "accepted": "unknown"}}, {"error": {"reason": "FIELD_INVALID"}}]}`))
	second := node(t, reply(`{"results": [{"accepted": {"event": "evt_b"}}]}`))
	unencodable := NewEvent{Type: "order.paid", Data: make(chan int)}

	results, err := connect(t, Config{}, first, second).PublishBatch(background, "acme", []NewEvent{paid, paid, paid, unencodable})

	equal(t, []string{results[0].Receipt.Event, results[1].Receipt.Event}, []string{"evt_a", "evt_b"})
	equal(t, results[1].Err, nil)
	equal(t, failed(t, err, "FIELD_INVALID", AcceptedNo).IdempotencyKey, results[2].IdempotencyKey)
	equal(t, failed(t, results[3].Err, "FIELD_INVALID", AcceptedNo).Field, "data")
	equal(t, strings.Count(second.requests()[0].body, "idempotency_key"), 1)
	equal(t, strings.Contains(second.requests()[0].body, results[1].IdempotencyKey), true)
}

func TestABatchSendsNothingMoreAfterARequestRunsOutOfTime(t *testing.T) {
	n := node(t, fail(503, "NO_QUORUM", AcceptedUnknown, "3600"))
	events := make([]NewEvent, 501)
	for i := range events {
		events[i] = paid
	}

	results, _ := connect(t, Config{}, n).PublishBatch(background, "acme", events)

	failed(t, results[499].Err, "NO_QUORUM", AcceptedUnknown)
	equal(t, failed(t, results[500].Err, "NO_QUORUM", AcceptedNo).IdempotencyKey, results[500].IdempotencyKey)
	equal(t, len(n.requests()), 1)
}
