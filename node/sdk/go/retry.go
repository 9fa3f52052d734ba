// This file sends calls, with retries and failover.
//
// Invariant: a call is sent again only if it is a read, has a key, or certainly had no effect.

package pushrail

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"sync/atomic"
	"time"
)

const (
	firstDelay = 50 * time.Millisecond
	delayMax   = 2 * time.Second
	// responseBytesMax is far above the API's largest response, and protects against a server that is not a node.
	responseBytesMax = 64 << 20
)

// invoke sends a request until it succeeds, fails permanently, or runs out of time.
func invoke[Response any](ctx context.Context, c *Client, call call, request any) (*Response, error) {
	if err := call.encode(request); err != nil {
		return nil, err
	}
	ctx, cancel := c.withTimeout(ctx, call.wait)
	defer cancel()
	var failure *Error
	var mistakes tlsMistakes
	for retries := 0; ; retries++ {
		response := new(Response)
		server := mistakes.nextServer(c)
		err := c.attempt(ctx, server, call, response)
		if err == nil {
			return response, nil
		}
		mistakes.record(server, err)
		failure = err.after(failure)
		isSafe := call.isRepeatable() || err.Accepted == AcceptedNo
		if !err.isTransient || !isSafe || mistakes.coverAll(c) || !backOff(ctx, retries, err.RetryAfter) {
			return nil, finish(ctx, failure, call.key)
		}
	}
}

func (c *Client) withTimeout(ctx context.Context, wait Duration) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, c.config.Timeout+wait.length())
}

// backOff waits before a retry. It returns false if the context ends first, or would.
func backOff(ctx context.Context, retries int, atLeast time.Duration) bool {
	delay := firstDelay
	for ; retries > 0 && delay < delayMax; retries-- {
		delay *= 2
	}
	if delay > delayMax {
		delay = delayMax
	}
	// Before Go 1.20, the global generator has the same seed in every process.
	jitter := rand.New(rand.NewSource(time.Now().UnixNano())).Int63n(int64(delay / 2))
	if delay -= time.Duration(jitter); delay < atLeast {
		delay = atLeast
	}
	if deadline, _ := ctx.Deadline(); time.Until(deadline) <= delay {
		return false
	}
	timer := time.NewTimer(delay)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// finish completes the error of a call that will not be retried.
func finish(ctx context.Context, err *Error, key string) *Error {
	err.IdempotencyKey = key
	if err.isTransient && errors.Is(ctx.Err(), context.Canceled) {
		err.Reason, err.Message, err.cause = ReasonCancelled, "the call was cancelled", ctx.Err()
	}
	return err
}

// failOver moves to the next server, unless a concurrent call has already left the one that failed.
func (c *Client) failOver(failed int32) {
	c.current.CompareAndSwap(failed, (failed+1)%int32(len(c.config.Servers)))
}

// attempt sends a call to one server, and decodes the response.
func (c *Client) attempt(ctx context.Context, server int32, call call, into any) *Error {
	response, body, err := c.exchange(ctx, c.config.Servers[server], call)
	if err == nil {
		err = decode(response, body, into)
	}
	if err == nil {
		var written struct{ Token string }
		if !call.isRead && json.Unmarshal(body, &written) == nil {
			c.remember(written.Token)
		}
		return nil
	}
	if call.isRead {
		err.Accepted = AcceptedNo
	}
	isServerAtFault := err.Status == 0 || err.Status >= 500 || err.Reason == ReasonUnexpectedResponse
	if isServerAtFault && !errors.Is(ctx.Err(), context.Canceled) {
		c.failOver(server)
	}
	return err
}

// exchange sends one HTTP request, and reads the whole response.
func (c *Client) exchange(ctx context.Context, server string, call call) (*http.Response, []byte, *Error) {
	if err := ctx.Err(); err != nil {
		return nil, nil, unreachable(server, err, AcceptedNo)
	}
	attemptCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	limit := c.config.AttemptTimeout + call.wait.length()
	timer := time.AfterFunc(limit, cancel)
	defer timer.Stop()
	// A custom transport may not call these hooks, so a request counts as unsent only if GetConn was called.
	var isConnecting, isConnected atomic.Bool
	attemptCtx = httptrace.WithClientTrace(attemptCtx, &httptrace.ClientTrace{
		GetConn: func(string) { isConnecting.Store(true) },
		GotConn: func(httptrace.GotConnInfo) {
			isConnected.Store(true)
			if !call.isRepeatable() {
				// The call can no longer move to another node, so this node gets all the remaining time.
				timer.Stop()
			}
		},
	})

	request, err := http.NewRequestWithContext(attemptCtx, call.method, server+call.path, bytes.NewReader(call.body))
	if err != nil {
		return nil, nil, invalid("request", "%v", err)
	}
	request.Header.Set("User-Agent", "pushrail-go")
	if call.body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	if c.config.APIKey != "" {
		request.Header.Set("Authorization", "Bearer "+c.config.APIKey)
	}
	response, err := c.http.Do(request)
	if err == nil {
		defer response.Body.Close()
		var body []byte
		if body, err = io.ReadAll(io.LimitReader(response.Body, responseBytesMax)); err == nil {
			return response, body, nil
		}
	}
	if mistake := tlsMistake(server, err, isConnected.Load()); mistake != nil {
		return nil, nil, mistake
	}
	if ctx.Err() != nil {
		err = ctx.Err()
	} else if attemptCtx.Err() != nil {
		err = fmt.Errorf("waited %v: %w", limit, context.DeadlineExceeded)
	}
	if isConnecting.Load() && !isConnected.Load() {
		return nil, nil, unreachable(server, err, AcceptedNo)
	}
	return nil, nil, unreachable(server, err, AcceptedUnknown)
}

func unreachable(server string, cause error, accepted Accepted) *Error {
	message := fmt.Sprintf("no response from %s: %v", server, cause)
	return &Error{Reason: ReasonUnreachable, Message: message, Accepted: accepted, cause: cause, isTransient: true}
}

// decode parses a successful response, or returns the error that the response describes.
func decode(response *http.Response, body []byte, into any) *Error {
	status := response.StatusCode
	var err *Error
	var reported problem
	if status == http.StatusOK {
		cause := json.Unmarshal(body, into)
		if cause == nil {
			return nil
		}
		err = unexpected("the response cannot be parsed: %v", cause)
	} else if json.Unmarshal(body, &reported) != nil || reported.Reason == "" {
		err = unexpected("the server responded with status %d and the body %.200q", status, body)
		if status == http.StatusBadRequest && tlsRequiredPage.Match(body) {
			err = &Error{Reason: "TLS_REQUIRED", Message: "this port requires TLS; use https://", Accepted: AcceptedNo}
		}
	} else if status < 500 {
		err = reported.toError(AcceptedNo)
	} else {
		err = reported.toError(AcceptedUnknown)
	}
	header := response.Header.Get("Retry-After")
	if seconds, failure := strconv.ParseUint(header, 10, 32); failure == nil {
		err.RetryAfter = time.Duration(seconds) * time.Second
	} else if date, failure := http.ParseTime(header); failure == nil && time.Until(date) > 0 {
		err.RetryAfter = time.Until(date)
	}
	err.Status, err.isTLSMistake = status, err.Reason == "TLS_REQUIRED"
	err.isTransient = err.isTLSMistake || status == 408 || status >= 502 && status <= 504 || status == 429 && header != ""
	return err
}

func unexpected(format string, arguments ...any) *Error {
	return &Error{Reason: ReasonUnexpectedResponse, Message: fmt.Sprintf(format, arguments...), Accepted: AcceptedUnknown}
}
