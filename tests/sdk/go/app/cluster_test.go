// This file tests the installed SDK against the cluster in TEST_SERVERS.

package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"pushrail"
)

var ctx, servers = context.Background(), strings.Split(os.Getenv("TEST_SERVERS"), ",")

func newTenant(t *testing.T) (*pushrail.Client, string) {
	client := must(pushrail.New(pushrail.Config{Servers: servers}))
	must(client.Tenants.Create(ctx, pushrail.CreateTenantRequest{Tenant: t.Name()}))
	return client, t.Name()
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, want %+v", got, want)
	}
}

func failure(t *testing.T, err error) (found *pushrail.Error) {
	t.Helper()
	equal(t, errors.As(err, &found), true)
	return found
}

func TestADeliveredWebhookIsVerifiedAndExplained(t *testing.T) {
	client, tenant := newTenant(t)
	headers, bodies := make(chan http.Header, 10), make(chan []byte, 10)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		bodies <- must(io.ReadAll(r.Body))
		headers <- r.Header
	}))
	defer receiver.Close()
	created := must(client.Destinations.Create(ctx, pushrail.CreateDestinationRequest{
		Tenant: tenant, Destination: "hook", Kind: "webhook", Settings: map[string]any{"url": receiver.URL},
	}))
	must(client.Routes.Create(ctx, pushrail.CreateRouteRequest{Tenant: tenant, Destination: "hook", Pattern: "*"}))
	payload := []byte{0, 0xff, '<'}

	receipt := must(client.Publish(ctx, tenant, pushrail.NewEvent{Type: "file", Payload: payload, ContentType: "image/png"}))
	poll := pushrail.ListAttemptsRequest{
		Tenant: tenant, Order: pushrail.OrderOldestFirst, ByRecord: true, Wait: pushrail.Duration(10 * time.Second),
		Since: time.Now().Add(-time.Hour),
	}
	client.Attempts.List(ctx, poll).All()(func(attempt pushrail.Attempt, err error) bool {
		equal(t, must(attempt, err).Verdict.Name, "settle")
		return false
	})

	body := <-bodies
	equal(t, body, payload)
	equal(t, must(pushrail.VerifyWebhook(created.CredentialObject["secret"].(string), body, <-headers)).ID, receipt.Event)
	explained := must(client.Events.Explain(ctx, pushrail.ExplainEventRequest{Tenant: tenant, Event: receipt.Event}))
	equal(t, len(explained.Deliveries), 1)
	counts := must(client.DeadLetters.Count(ctx, pushrail.CountDeadLettersRequest{Tenant: tenant, Destination: "hook"}).Collect())
	equal(t, len(counts), 1)
}

// roundRobin sends each request to the next node, as a load balancer does.
type roundRobin struct{ requests int }

func (r *roundRobin) RoundTrip(request *http.Request) (*http.Response, error) {
	request = request.Clone(request.Context())
	request.URL.Host = strings.TrimPrefix(servers[r.requests%len(servers)], "https://")
	r.requests++
	return http.DefaultTransport.RoundTrip(request)
}

func TestAClientReadsItsOwnWritesOnAnyNode(t *testing.T) {
	_, tenant := newTenant(t)
	client := must(pushrail.New(pushrail.Config{Servers: servers, HTTPClient: &http.Client{Transport: &roundRobin{}}}))

	for n := 0; n < 30; n++ {
		receipt := must(client.Publish(ctx, tenant, numbered(n)))

		must(client.Events.Get(ctx, pushrail.GetEventRequest{Tenant: tenant, Event: receipt.Event}))
	}
}

func TestABatchIsSplitByCountAndSizeAndListedInPages(t *testing.T) {
	admin, tenant := newTenant(t)
	key := must(admin.APIKeys.Create(ctx, pushrail.CreateAPIKeyRequest{APIKey: "publisher", Role: pushrail.RolePublisher, Tenant: tenant}))
	publisher := must(pushrail.New(pushrail.Config{Servers: servers, APIKey: key.Secret}))
	events := make([]pushrail.NewEvent, 600)
	for n := range events {
		events[n] = pushrail.NewEvent{Type: "small", Data: n, Attributes: map[string]string{"size": "a & b"}}
		if n >= 570 {
			events[n] = pushrail.NewEvent{Type: "large", Payload: bytes.Repeat([]byte("1"), 250_000)}
		}
	}
	events[0].Type = "not a type"

	results, err := publisher.PublishBatch(ctx, tenant, events)

	equal(t, failure(t, err).Reason, "FIELD_INVALID")
	for _, result := range results[1:] {
		equal(t, result.Err, nil)
	}
	listed := must(admin.Events.List(ctx, pushrail.ListEventsRequest{
		Tenant: tenant, EventTypes: []string{"small", "large"}, Attributes: events[1].Attributes, PageSize: 100,
		Since: time.Now().Add(-time.Hour), Consistency: pushrail.AtLeast(results[599].Receipt.Token),
	}).Collect())
	equal(t, len(listed), 569)
}

func TestEventsOverTheQuotaAreRetried(t *testing.T) {
	client := must(pushrail.New(pushrail.Config{Servers: servers}))
	must(client.Tenants.Create(ctx, pushrail.CreateTenantRequest{Tenant: "slow", Quota: &pushrail.QuotaInput{EventsPerSecond: 3}}))

	for n := 0; n < 3; n++ {
		must(client.PublishBatch(ctx, "slow", []pushrail.NewEvent{numbered(n), numbered(n), numbered(n)}))
	}
	must(client.Publish(ctx, "slow", numbered(3)))

	equal(t, len(must(client.Events.List(ctx, pushrail.ListEventsRequest{Tenant: "slow"}).Collect())), 10)
}

func TestErrorsHaveAReasonAndAField(t *testing.T) {
	client, tenant := newTenant(t)
	event := pushrail.NewEvent{Type: "order.paid", Data: 1, IdempotencyKey: "order-1"}
	must(client.Publish(ctx, tenant, event))

	again := must(client.Publish(ctx, tenant, event))
	_, missing := client.Publish(ctx, "nobody", event)
	_, invalid := client.Publish(ctx, tenant, pushrail.NewEvent{Type: "not a type", Data: 1})

	equal(t, again.Duplicate, true)
	equal(t, failure(t, missing).Reason, "TENANT_NOT_FOUND")
	equal(t, failure(t, invalid).Field, "event.event_type")
	equal(t, failure(t, invalid).Accepted, pushrail.AcceptedNo)
}

func TestAnUpdateChangesOnlyTheFieldsThatAreSet(t *testing.T) {
	client, tenant := newTenant(t)
	labels := pushrail.Labels{"labels": "gold"}
	created := must(client.Destinations.Create(ctx, pushrail.CreateDestinationRequest{
		Tenant: tenant, Destination: "hook", Kind: "webhook", Settings: map[string]any{"url": servers[0]},
		Description: "orders", Labels: labels,
	}))

	updated := must(client.Destinations.Update(ctx, pushrail.UpdateDestinationRequest{
		Tenant: tenant, Destination: "hook", Version: created.Destination.Version, Description: pushrail.Ptr(""),
		Retry: &pushrail.RetryPolicyInput{Window: pushrail.Duration(time.Hour), Waits: &pushrail.RetryPolicyInputWaits{
			Explicit: &pushrail.ExplicitWaitsInput{pushrail.Duration(90 * time.Second)},
		}},
	})).Destination

	equal(t, updated.Description, "")
	equal(t, updated.Labels, labels)
	equal(t, *updated.Retry.Waits.Explicit, pushrail.ExplicitWaitsInput{pushrail.Duration(90 * time.Second)})
}

func TestZeroDurationIsSentAndAPlainZeroIsUnset(t *testing.T) {
	client, tenant := newTenant(t)
	signatures := make(chan int, 10)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		signatures <- len(strings.Fields(r.Header.Get("webhook-signature")))
	}))
	defer receiver.Close()
	secretsAfter := func(overlap pushrail.Duration) int {
		must(client.Destinations.RotateCredential(ctx, pushrail.RotateCredentialRequest{Tenant: tenant, Destination: "hook", Overlap: overlap}))
		must(client.Destinations.Test(ctx, pushrail.TestDestinationRequest{Tenant: tenant, Destination: "hook"}))
		return <-signatures
	}

	created := must(client.Destinations.Create(ctx, pushrail.CreateDestinationRequest{
		Tenant: tenant, Destination: "hook", Kind: "webhook", Settings: map[string]any{"url": receiver.URL},
		DisableAfter: pushrail.ZeroDuration, Retry: &pushrail.RetryPolicyInput{Floor: pushrail.ZeroDuration},
	})).Destination

	equal(t, []pushrail.Duration{*created.DisableAfter, *created.Retry.Floor}, []pushrail.Duration{0, 0})
	equal(t, []int{secretsAfter(0), secretsAfter(pushrail.ZeroDuration)}, []int{2, 1})
}

func TestAPortalLinkPointsToTheFirstServer(t *testing.T) {
	client, tenant := newTenant(t)

	link := must(client.PortalLink(ctx, tenant, pushrail.CreatePortalLinkRequest{TTL: pushrail.Duration(time.Hour)}))

	equal(t, strings.HasPrefix(link.URL, servers[0]+"/"), true)
}

func TestTheResponsesOfOtherServicesAreDecoded(t *testing.T) {
	client, tenant := newTenant(t)

	must(client.EventTypes.Import(ctx, pushrail.ImportEventTypesRequest{
		Document: []byte(`{"openapi": "3.1.0", "webhooks": {"order.paid": {"post": {"description": "An order was paid."}}}}`),
	}))

	equal(t, len(must(client.EventTypes.List(ctx, pushrail.ListEventTypesRequest{}).Collect())), 1)
	equal(t, len(must(client.Cluster.Status(ctx, pushrail.ClusterStatusRequest{})).Members), 3)
	equal(t, len(must(client.Kinds.List(ctx, pushrail.ListKindsRequest{}).Collect())) > 0, true)
	equal(t, len(must(client.Changes.List(ctx, pushrail.ListChangesRequest{Tenant: &tenant}).Collect())), 1)
	must(client.Stats.Get(ctx, pushrail.GetStatsRequest{Tenant: &tenant}))
	must(client.Tenants.Delete(ctx, pushrail.DeleteTenantRequest{Tenant: tenant}))
}
