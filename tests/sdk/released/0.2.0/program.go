// An application written for version 0.2.0 of the SDK. Do not edit it: later versions must run it unchanged.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"time"

	"pushrail"
)

const tenant, hook = "acme", "hook"

type webhook struct {
	body   []byte
	header http.Header
}

var (
	ctx      = context.Background()
	servers  = strings.Split(os.Getenv("TEST_SERVERS"), ",")
	webhooks = make(chan webhook, 100)
)

func main() {
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		webhooks <- webhook{must(io.ReadAll(request.Body)), request.Header}
	}))
	client := must(pushrail.New(pushrail.Config{Servers: servers, Timeout: time.Minute, AttemptTimeout: 10 * time.Second}))
	deliver(client, configure(client, receiver.URL))
	publishBatch(client)
	operate(client)
	fmt.Println("the program for 0.2.0 passed")
}

func configure(client *pushrail.Client, url string) (secret string) {
	stored := must(client.Tenants.Create(ctx, pushrail.CreateTenantRequest{
		Tenant: tenant, Labels: pushrail.Labels{"plan": "pro"}, Quota: &pushrail.QuotaInput{EventsPerSecond: 1000},
	})).Tenant
	equal(must(client.Tenants.Create(ctx, pushrail.CreateTenantRequest{Tenant: tenant, IfNotExists: true})).Existed, true)
	must(client.Tenants.Update(ctx, pushrail.UpdateTenantRequest{
		Tenant: tenant, Version: stored.Version, DisplayName: pushrail.Ptr("Acme"),
	}))
	read := must(client.Tenants.Get(ctx, pushrail.GetTenantRequest{Tenant: tenant, Consistency: pushrail.Linearizable}))
	equal(read.Tenant.DisplayName, "Acme")
	must(client.EventTypes.Create(ctx, pushrail.CreateEventTypeRequest{EventType: "order.paid"}))
	must(client.EventTypes.Import(ctx, pushrail.ImportEventTypesRequest{
		Document: []byte(`{"event_types": [{"event_type": "order.sent"}]}`),
	}))
	equal(len(must(client.EventTypes.List(ctx, pushrail.ListEventTypesRequest{}).Collect())), 2)
	created := must(client.Destinations.Create(ctx, pushrail.CreateDestinationRequest{
		Tenant: tenant, Destination: hook, Kind: "webhook", Settings: map[string]any{"url": url},
		Retry: &pushrail.RetryPolicyInput{Window: pushrail.Duration(time.Hour), Waits: &pushrail.RetryPolicyInputWaits{
			Explicit: &pushrail.ExplicitWaitsInput{pushrail.Duration(5 * time.Second)},
		}},
	}))
	must(client.Routes.Create(ctx, pushrail.CreateRouteRequest{
		Tenant: tenant, Route: "orders", Destination: hook, Patterns: []string{"order.*"},
	}))
	equal(must(client.Routes.List(ctx, pushrail.ListRoutesRequest{Tenant: tenant}).Collect())[0].Route, "orders")
	return created.CredentialObject["secret"].(string)
}

func deliver(client *pushrail.Client, secret string) {
	event := pushrail.NewEvent{
		Type: "order.paid", Data: map[string]int{"order": 17}, IdempotencyKey: "order-17", OrderingKey: "17",
		Attributes: map[string]string{"region": "eu"}, Time: time.Now(), ExpiresAt: time.Now().Add(time.Hour),
	}
	var receipt *pushrail.Receipt = must(client.Publish(ctx, tenant, event))
	equal(must(client.Publish(ctx, tenant, event)).Duplicate, true)
	received := <-webhooks
	equal(must(pushrail.VerifyWebhook(secret, received.body, received.header)).ID, receipt.Event)
	verifier := pushrail.Verifier{Secrets: []string{secret}, Tolerance: 2 * time.Minute, HeaderPrefix: "webhook-"}
	equal(failure(verifier.Verify([]byte("changed"), received.header)).Reason, "SIGNATURE_INVALID")
	client.Attempts.List(ctx, pushrail.ListAttemptsRequest{
		Tenant: tenant, Order: pushrail.OrderOldestFirst, ByRecord: true, Wait: pushrail.Duration(10 * time.Second),
		Since: time.Now().Add(-time.Hour),
	}).All()(func(attempt pushrail.Attempt, err error) bool {
		equal(must(attempt, err).Event, receipt.Event)
		return false
	})
	explained := must(client.Events.Explain(ctx, pushrail.ExplainEventRequest{Tenant: tenant, Event: receipt.Event}))
	equal(len(explained.Deliveries), 1)
	equal(len(must(client.Events.List(ctx, pushrail.ListEventsRequest{
		Tenant: tenant, Attributes: event.Attributes, Consistency: pushrail.AtLeast(receipt.Token),
	}).Collect())), 1)
	must(client.Events.Replay(ctx, pushrail.ReplayEventRequest{Tenant: tenant, Event: receipt.Event, Destination: hook}))
	equal(string((<-webhooks).body), `{"order":17}`)
}

func publishBatch(client *pushrail.Client) {
	key := must(client.APIKeys.Create(ctx, pushrail.CreateAPIKeyRequest{
		APIKey: "shop", Role: pushrail.RolePublisher, Tenant: tenant,
	}))
	publisher := must(pushrail.New(pushrail.Config{Servers: servers, APIKey: key.Secret, HTTPClient: &http.Client{}}))
	invalid := pushrail.NewEvent{Type: "a b", Data: 1, IdempotencyKey: "bad"}
	file := pushrail.NewEvent{Type: "file", Payload: []byte{0, 255}, ContentType: "image/png"}
	results, err := publisher.PublishBatch(ctx, tenant, []pushrail.NewEvent{file, invalid})
	equal(failure(results, err).Reason, "FIELD_INVALID")
	equal(results[0].Receipt.Event != "" && results[0].IdempotencyKey != "" && results[1].Err != nil, true)
	must(client.APIKeys.Revoke(ctx, pushrail.RevokeAPIKeyRequest{APIKey: "shop"}))
	count := 0
	pages := client.Events.List(ctx, pushrail.ListEventsRequest{Tenant: tenant, PageSize: 1}).Pages()
	pages(func(page *pushrail.ListEventsResponse, err error) bool {
		count += len(must(page, err).Events)
		return true
	})
	equal(count, 2)

	rejected := failure(client.Publish(ctx, tenant, invalid))
	equal(rejected.Field, "event.event_type")
	equal(rejected.Accepted, pushrail.AcceptedNo)
	equal(rejected.Status, 400)
	equal(rejected.IdempotencyKey, "bad")
	equal(rejected.Message != "" && len(rejected.Violations) == 1 && rejected.RetryAfter == 0, true)
	cancelled, cancel := context.WithCancel(ctx)
	cancel()
	equal(errors.Is(failure(client.Publish(cancelled, tenant, file)), context.Canceled), true)
}

func operate(client *pushrail.Client) {
	must(client.Destinations.Pause(ctx, pushrail.PauseDestinationRequest{Tenant: tenant, Destination: hook}))
	waiting := must(client.Publish(ctx, tenant, pushrail.NewEvent{Type: "order.sent", Data: 1}))
	must(client.Events.GetWithoutTenant(ctx, pushrail.GetEventWithoutTenantRequest{Event: waiting.Event}))
	equal(len(must(client.Deliveries.List(ctx, pushrail.ListDeliveriesRequest{Tenant: tenant}).Collect())) > 0, true)
	resumed := must(client.Destinations.Resume(ctx, pushrail.ResumeDestinationRequest{Tenant: tenant, Destination: hook}))
	must(client.Destinations.RotateCredential(ctx, pushrail.RotateCredentialRequest{
		Tenant: tenant, Destination: hook, Version: resumed.Destination.Version,
	}))
	tested := must(client.Destinations.Test(ctx, pushrail.TestDestinationRequest{Tenant: tenant, Destination: hook}))
	equal(tested.Failure == nil, true)
	job := must(client.Deliveries.Recover(ctx, pushrail.RecoverDeliveriesRequest{Tenant: tenant, Destination: hook})).Job
	must(client.DeadLetters.GetJob(ctx, pushrail.GetDeadLetterJobRequest{Tenant: tenant, Job: job.Job}))
	equal(len(must(client.DeadLetters.List(ctx, pushrail.ListDeadLettersRequest{Tenant: tenant}).Collect())), 0)
	must(client.DeadLetters.Count(ctx, pushrail.CountDeadLettersRequest{Tenant: tenant, Destination: hook}).Collect())
	must(client.Changes.List(ctx, pushrail.ListChangesRequest{Tenant: pushrail.Ptr(tenant)}).Collect())
	equal(len(must(client.Kinds.List(ctx, pushrail.ListKindsRequest{}).Collect())) > 0, true)
	equal(len(must(client.Cluster.Status(ctx, pushrail.ClusterStatusRequest{})).Members), 3)
	must(client.Stats.Get(ctx, pushrail.GetStatsRequest{Tenant: pushrail.Ptr(tenant)}))
	must(client.Portal.GetSettings(ctx, pushrail.GetPortalSettingsRequest{}))
	must(client.Issuer.Get(ctx, pushrail.GetIssuerRequest{}))
	link := must(client.PortalLink(ctx, tenant, pushrail.CreatePortalLinkRequest{
		BaseURL: "https://events.example.com", EmbedOrigins: []string{"https://example.com"},
	}))
	equal(strings.HasPrefix(link.URL, "https://events.example.com/"), true)
	must(client.Routes.Delete(ctx, pushrail.DeleteRouteRequest{Tenant: tenant, Route: "orders"}))
	must(client.Tenants.Delete(ctx, pushrail.DeleteTenantRequest{Tenant: tenant, Cascade: true}))
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func failure[T any](_ T, err error) (found *pushrail.Error) {
	equal(errors.As(err, &found), true)
	return found
}

func equal[T comparable](got, want T) {
	if got != want {
		panic(fmt.Sprintf("got %v, want %v", got, want))
	}
}
