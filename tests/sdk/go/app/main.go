// Command app publishes numbered events, half singly and half in batches, and prints each number with its event ID.
//
// Usage: app ADDRESSES TENANT COUNT
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"

	"pushrail"
)

const batchSize = 10

func main() {
	ctx, tenant := context.Background(), os.Args[2]
	count := must(strconv.Atoi(os.Args[3]))
	client := must(pushrail.New(pushrail.Config{Servers: []string{os.Args[1]}}))
	// Alternate between the two methods, so that both are in use when the leader is killed.
	for n := 0; n < count; {
		for end := n + batchSize; n < end && n < count; n++ {
			fmt.Println(n, must(client.Publish(ctx, tenant, numbered(n))).Event)
		}
		var batch []pushrail.NewEvent
		for i := n; i < n+batchSize && i < count; i++ {
			batch = append(batch, numbered(i))
		}
		for _, result := range must(client.PublishBatch(ctx, tenant, batch)) {
			fmt.Println(n, result.Receipt.Event)
			n++
		}
	}
}

func numbered(n int) pushrail.NewEvent {
	return pushrail.NewEvent{Type: "sdk.test", Data: map[string]int{"n": n}}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}
