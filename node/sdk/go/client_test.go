// This file tests the configuration, lists and consistency tokens.

package pushrail

import (
	"testing"
	"time"
)

func TestAnInvalidConfigurationNamesItsField(t *testing.T) {
	for _, servers := range [][]string{nil, {""}, {"ftp://a:1"}, {"a:b"}, {"http://"}, {"a:1?b"}} {
		_, err := New(Config{Servers: servers})

		equal(t, failed(t, err, "FIELD_INVALID", AcceptedNo).Field, "Servers")
	}
	_, err := New(Config{Servers: []string{"a:1"}, APIKey: "two\nlines"})
	equal(t, failed(t, err, "FIELD_INVALID", AcceptedNo).Field, "APIKey")
}

func TestAnIDCannotChangeThePath(t *testing.T) {
	n := node(t, reply("{}"))
	client := connect(t, Config{}, n)

	_, escaped := client.Destinations.Get(background, GetDestinationRequest{Tenant: "a/b?", Destination: "c:pause"})
	_, empty := client.Destinations.List(background, ListDestinationsRequest{}).Collect()

	equal(t, escaped, nil)
	equal(t, n.requests()[0].url.String(), "/v1/tenants/a%2Fb%3F/destinations/c%3Apause")
	equal(t, failed(t, empty, "FIELD_INVALID", AcceptedNo).Field, "tenant")
}

func TestAnEmptyTenantDoesNotSelectAllTenants(t *testing.T) {
	n := node(t, reply("{}"))
	client := connect(t, Config{}, n)

	_, empty := client.Changes.List(background, ListChangesRequest{Tenant: Ptr("")}).Collect()
	_, named := client.Changes.List(background, ListChangesRequest{Tenant: Ptr("acme")}).Collect()

	equal(t, failed(t, empty, "FIELD_INVALID", AcceptedNo).Field, "tenant")
	equal(t, named, nil)
	equal(t, n.requests()[0].url.String(), "/v1/changes?tenant=acme")
}

func TestAKeyThatIsNotUTF8IsRejectedInsteadOfChanged(t *testing.T) {
	for field, event := range map[string]NewEvent{
		"idempotency_key": {Type: "a", Data: 1, IdempotencyKey: "\xff"},
		"ordering_key":    {Type: "a", Data: 1, OrderingKey: "\xff"},
		"attributes":      {Type: "a", Data: 1, Attributes: map[string]string{"a": "\xff"}},
	} {
		_, _, err := event.encode("acme")

		equal(t, err != nil && err.Field == field, true)
	}
}

func TestAListContinuesPastEmptyPagesAndEndsAtAnError(t *testing.T) {
	n := node(t,
		reply(`{"tenants": [], "next_page_token": "2"}`),
		reply(`{"tenants": [{"tenant": "acme"}], "next_page_token": "3"}`),
		fail(400, "PAGE_TOKEN_INVALID", "", ""))

	tenants, err := connect(t, Config{}, n).Tenants.List(background, ListTenantsRequest{}).Collect()

	equal(t, tenants, []Tenant{{Tenant: "acme"}})
	failed(t, err, "PAGE_TOKEN_INVALID", AcceptedNo)
	equal(t, n.requests()[2].url.RawQuery, "page_token=3")
}

func TestAListStopsFetchingWhenTheLoopEnds(t *testing.T) {
	n := node(t, reply(`{"tenants": [{}, {}], "next_page_token": "more"}`))
	seen := 0

	connect(t, Config{}, n).Tenants.List(background, ListTenantsRequest{}).All()(func(Tenant, error) bool {
		seen++
		return seen < 3
	})

	equal(t, []int{seen, len(n.requests())}, []int{3, 2})
}

func TestReadsSendTheNewestTokenUnlessTheyChooseALevel(t *testing.T) {
	// The older token has the higher Raft term, which precedes the position.
	const newer, older = "tok_0000000000000001000000000000y", "tok_0000000000000002000000000000p"
	n := node(t, reply(`{"token": "`+newer+`"}`), reply(`{"receipt": {"token": "`+older+`"}}`), reply("{}"))
	client := connect(t, Config{}, n)

	client.Tenants.Create(background, CreateTenantRequest{})
	client.Publish(background, "acme", paid)
	client.Tenants.Get(background, GetTenantRequest{Tenant: "acme"})
	client.Tenants.Get(background, GetTenantRequest{Tenant: "acme", Consistency: Local})

	equal(t, n.requests()[2].url.RawQuery, "consistency.at_least="+newer)
	equal(t, n.requests()[3].url.RawQuery, "consistency=local")
}

func TestDurationsAreWrittenInSeconds(t *testing.T) {
	for length, text := range map[time.Duration]string{0: "0s", time.Hour: "3600s", -1500 * time.Millisecond: "-1.5s"} {
		equal(t, Duration(length).String(), text)
	}
}
