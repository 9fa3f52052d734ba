// This file verifies webhook signatures according to Standard Webhooks.

package pushrail

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Webhook identifies a verified webhook.
type Webhook struct {
	// ID is the same for every delivery of an event. Use it to detect duplicates.
	ID string
	// Timestamp is when the request was signed.
	Timestamp time.Time
}

// Verifier verifies webhooks with several secrets or with custom options.
type Verifier struct {
	// Secrets has the signing secrets, which start with whsec_. A signature with any of them is valid.
	Secrets []string
	// Tolerance is how far the timestamp may differ from the clock. The default is five minutes.
	Tolerance time.Duration
	// HeaderPrefix defaults to "webhook-".
	HeaderPrefix string
}

// VerifyWebhook checks a webhook's signature and timestamp. Pass the raw body, before it is parsed.
func VerifyWebhook(secret string, body []byte, header http.Header) (Webhook, error) {
	return Verifier{Secrets: []string{secret}}.Verify(body, header)
}

// Verify checks a webhook's signature and timestamp. It rejects a webhook with ReasonSignatureInvalid, and a malformed
// secret with the reason FIELD_INVALID.
func (v Verifier) Verify(body []byte, header http.Header) (Webhook, error) {
	return v.verifyAt(time.Now(), body, header)
}

func (v Verifier) verifyAt(now time.Time, body []byte, header http.Header) (Webhook, error) {
	if v.Tolerance <= 0 {
		v.Tolerance = 5 * time.Minute
	}
	if v.HeaderPrefix == "" {
		v.HeaderPrefix = "webhook-"
	}
	var keys [][]byte
	for _, secret := range v.Secrets {
		encoded := strings.TrimRight(strings.TrimPrefix(strings.TrimSpace(secret), "whsec_"), "=")
		key, err := base64.RawStdEncoding.DecodeString(encoded)
		if strings.HasPrefix(secret, "plain:") {
			key, err = []byte(strings.TrimPrefix(secret, "plain:")), nil
		}
		// An empty key, as from an unset environment variable, would let anyone sign webhooks.
		if err != nil || len(key) == 0 {
			return Webhook{}, invalid("secret", "must be whsec_ followed by base64, or plain: followed by a string")
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return Webhook{}, invalid("secret", "at least one secret is required")
	}

	for _, name := range []string{"id", "timestamp", "signature"} {
		if header.Get(v.HeaderPrefix+name) == "" {
			return rejected("the header %s%s is missing", v.HeaderPrefix, name)
		}
	}
	id, timestamp := header.Get(v.HeaderPrefix+"id"), header.Get(v.HeaderPrefix+"timestamp")
	seconds, err := strconv.ParseUint(timestamp, 10, 40)
	signed := time.Unix(int64(seconds), 0)
	if err != nil || now.Sub(signed).Abs() > v.Tolerance {
		return rejected("the timestamp %.40q is not within %v of the current time", timestamp, v.Tolerance)
	}
	signatures := strings.Fields(strings.Join(header.Values(v.HeaderPrefix+"signature"), " "))
	for _, key := range keys {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(id + "." + timestamp + "."))
		mac.Write(body)
		expected := []byte("v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil)))
		for _, signature := range signatures {
			if hmac.Equal([]byte(signature), expected) {
				return Webhook{ID: id, Timestamp: signed}, nil
			}
		}
	}
	return rejected("no signature matches the body and the secret")
}

func rejected(format string, arguments ...any) (Webhook, error) {
	return Webhook{}, &Error{Reason: ReasonSignatureInvalid, Message: fmt.Sprintf(format, arguments...), Accepted: AcceptedNo}
}
