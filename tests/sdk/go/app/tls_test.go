// This file tests the TLS mistakes in TEST_TLS_CASES.

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"pushrail"
)

func TestATLSMistakeFailsACallOnceEveryNodeHasShownIt(t *testing.T) {
	var cases struct {
		Failures  []struct{ Servers, Reason, Accepted, Message string }
		Failovers []string
	}
	equal(t, json.Unmarshal([]byte(os.Getenv("TEST_TLS_CASES")), &cases), nil)
	connect := func(servers string) *pushrail.Client {
		return must(pushrail.New(pushrail.Config{Servers: []string{servers}, Timeout: time.Minute}))
	}

	for _, want := range cases.Failures {
		start := time.Now()
		_, single := connect(want.Servers).Publish(ctx, "acme", numbered(1))
		_, batch := connect(want.Servers).PublishBatch(ctx, "acme", []pushrail.NewEvent{numbered(1)})

		equal(t, time.Since(start) < 50*time.Second, true)
		for _, got := range []*pushrail.Error{failure(t, single), failure(t, batch)} {
			if got.Reason != want.Reason || string(got.Accepted) != want.Accepted || !must(regexp.MatchString(want.Message, got.Message)) {
				t.Errorf("got %v, want %+v", got, want)
			}
		}
	}
	for n, servers := range cases.Failovers {
		must(connect(servers).APIKeys.Create(ctx, pushrail.CreateAPIKeyRequest{APIKey: fmt.Sprint("tls-", n), Role: pushrail.RoleAdmin}))
	}
}
