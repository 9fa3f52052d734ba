// This file defines the SDK's error type.

package pushrail

import (
	"fmt"
	"time"
)

// The reasons that the client adds to those of the API.
const (
	// ReasonUnreachable means that no node responded.
	ReasonUnreachable = "UNREACHABLE"
	// ReasonCancelled means that the call's context was cancelled.
	ReasonCancelled = "CANCELLED"
	// ReasonUnexpectedResponse means that the response did not come from the API.
	ReasonUnexpectedResponse = "UNEXPECTED_RESPONSE"
	// ReasonSignatureInvalid means that VerifyWebhook rejected a webhook.
	ReasonSignatureInvalid = "SIGNATURE_INVALID"
)

// Accepted tells whether a failed call took effect.
type Accepted string

const (
	// AcceptedNo means that the call had no effect.
	AcceptedNo Accepted = "no"
	// AcceptedUnknown means that the call may have taken effect.
	AcceptedUnknown Accepted = "unknown"
)

// Error is the type of every error that this package returns.
type Error struct {
	// Reason is a stable code that programs can match on, such as TENANT_NOT_FOUND.
	Reason string
	// Message is a description for people.
	Message string
	// Field is the first invalid field, if there is one.
	Field string
	// Violations lists all invalid fields.
	Violations []Violation
	// Accepted tells whether any attempt of the call may have taken effect.
	Accepted Accepted
	// Status is the HTTP status. It is 0 if there was no response, and for an event that failed within a batch.
	Status int
	// RetryAfter is the delay that the node requested.
	RetryAfter time.Duration
	// IdempotencyKey is the idempotency key or request ID that was sent. Use it to repeat the call safely.
	IdempotencyKey string

	cause        error
	isTransient  bool // Whether a later attempt, or another node, may succeed.
	isTLSMistake bool // Whether this node will fail until it or the client is reconfigured.
}

// Violation describes an invalid field.
type Violation struct {
	Field       string `json:"field"`
	Description string `json:"description"`
}

func (e *Error) Error() string {
	text := "pushrail: " + e.Reason + ": " + e.Message
	if e.Accepted == AcceptedUnknown {
		text += " (the call may have taken effect)"
	}
	return text
}

// Unwrap returns the underlying error, such as a network error or context.DeadlineExceeded.
func (e *Error) Unwrap() error { return e.cause }

// problem is an error as the API sends it.
type problem struct {
	Reason     string      `json:"reason"`
	Detail     string      `json:"detail"`
	Violations []Violation `json:"violations"`
	Accepted   Accepted    `json:"accepted"`
}

// toError converts the problem. If the node did not say whether it accepted the call, the result has the value assumed.
func (p problem) toError(assumed Accepted) *Error {
	err := &Error{Reason: p.Reason, Message: p.Detail, Violations: p.Violations, Accepted: p.Accepted}
	if err.Accepted == "" {
		err.Accepted = assumed
	}
	if len(p.Violations) > 0 {
		err.Field = p.Violations[0].Field
	}
	return err
}

// invalid returns the error for an argument that the client rejects without sending it.
func invalid(field, format string, arguments ...any) *Error {
	why := fmt.Sprintf(format, arguments...)
	return problem{Reason: "FIELD_INVALID", Detail: field + ": " + why, Violations: []Violation{{field, why}}}.toError(AcceptedNo)
}

// after combines the error of an attempt with that of the call's earlier attempts, which can be nil.
func (e *Error) after(earlier *Error) *Error {
	combined := *e
	if earlier == nil {
		return &combined
	}
	// An earlier response, such as NO_QUORUM, explains more than a failed connection does.
	if e.Reason == ReasonUnreachable && earlier.Reason != ReasonUnreachable && !e.isTLSMistake {
		combined.Reason, combined.Message, combined.Status = earlier.Reason, earlier.Message, earlier.Status
	}
	if earlier.Accepted == AcceptedUnknown {
		combined.Accepted = AcceptedUnknown
	}
	return &combined
}
