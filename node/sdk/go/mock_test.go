// This file has a scripted node for the unit tests.

package pushrail

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"sync"
	"testing"
	"time"
)

var (
	background = context.Background()
	paid       = NewEvent{Type: "order.paid", Data: 17}
	published  = reply(`{"receipt": {"event": "evt_1"}}`)
)

type received struct {
	url  *url.URL
	body string
	at   time.Time
}

type mockNode struct {
	*httptest.Server
	mutex    sync.Mutex
	received []received
}

// node starts a server that uses one handler for each request, and repeats the last one.
func node(t *testing.T, script ...http.HandlerFunc) *mockNode {
	n := &mockNode{}
	n.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		n.mutex.Lock()
		n.received = append(n.received, received{r.URL, string(body), time.Now()})
		handler := script[0]
		if len(script) > 1 {
			script = script[1:]
		}
		n.mutex.Unlock()
		handler(w, r)
	}))
	t.Cleanup(n.Close)
	return n
}

func (n *mockNode) requests() []received {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	return n.received
}

func reply(body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) }
}

func fail(status int, reason string, accepted Accepted, retryAfter string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if retryAfter != "" {
			w.Header().Set("Retry-After", retryAfter)
		}
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"reason": %q, "accepted": %q}`, reason, accepted)
	}
}

func disconnect(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func hang(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func connect(t *testing.T, config Config, nodes ...*mockNode) *Client {
	t.Helper()
	for _, n := range nodes {
		config.Servers = append(config.Servers, n.URL)
	}
	client, err := New(config)
	equal(t, err, nil)
	return client
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, want %+v", got, want)
	}
}

func failed(t *testing.T, err error, reason string, accepted Accepted) *Error {
	t.Helper()
	var failure *Error
	if !errors.As(err, &failure) || failure.Reason != reason || failure.Accepted != accepted {
		t.Fatalf("got %#v, want %s with accepted=%s", err, reason, accepted)
	}
	return failure
}
