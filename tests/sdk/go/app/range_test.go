//go:build go1.23

// This file tests the `range` syntax of newer Go versions.

package main

import (
	"testing"

	"pushrail"
)

func TestAListWorksWithRange(t *testing.T) {
	client, tenant := newTenant(t)
	receipt := must(client.Publish(ctx, tenant, numbered(1)))

	var seen []string
	for event, err := range client.Events.List(ctx, pushrail.ListEventsRequest{Tenant: tenant}).All() {
		seen = append(seen, must(event, err).Event)
	}

	equal(t, seen, []string{receipt.Event})
}
