// This file tests signature verification with the example that Svix and Standard Webhooks publish.

package pushrail

import (
	"encoding/base64"
	"net/http"
	"testing"
	"time"
)

const (
	exampleSecret    = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	exampleSignature = "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="
)

var exampleBody, exampleTime = []byte(`{"test": 2432232314}`), time.Unix(1614265330, 0)

func exampleHeader(prefix string) http.Header {
	header := http.Header{}
	header.Set(prefix+"id", "msg_p5jXN8AQM9LWM0D4loKWxJek")
	header.Set(prefix+"timestamp", "1614265330")
	header.Set(prefix+"signature", "v1,b3RoZXI= "+exampleSignature)
	return header
}

func TestAnySecretAndAnySignatureCanMatch(t *testing.T) {
	verifier := Verifier{Secrets: []string{"whsec_b3RoZXI=", exampleSecret}, HeaderPrefix: "svix-"}

	webhook, err := verifier.verifyAt(exampleTime.Add(5*time.Minute), exampleBody, exampleHeader("svix-"))

	equal(t, err, nil)
	equal(t, webhook, Webhook{ID: "msg_p5jXN8AQM9LWM0D4loKWxJek", Timestamp: exampleTime})
}

func TestAPlainSecretIsTheKeyItself(t *testing.T) {
	key, _ := base64.StdEncoding.DecodeString(exampleSecret[len("whsec_"):])

	_, err := Verifier{Secrets: []string{"plain:" + string(key)}}.verifyAt(exampleTime, exampleBody, exampleHeader("webhook-"))

	equal(t, err, nil)
}

func TestAChangedOrStaleWebhookIsRejected(t *testing.T) {
	rejects := func(now time.Time, body []byte, header http.Header) {
		t.Helper()
		_, err := Verifier{Secrets: []string{exampleSecret}}.verifyAt(now, body, header)
		failed(t, err, ReasonSignatureInvalid, AcceptedNo)
	}

	rejects(exampleTime, []byte("{}"), exampleHeader("webhook-"))
	rejects(exampleTime.Add(301*time.Second), exampleBody, exampleHeader("webhook-"))
	rejects(exampleTime.Add(-301*time.Second), exampleBody, exampleHeader("webhook-"))
	rejects(exampleTime, exampleBody, nil)
	for _, change := range [][2]string{
		{"id", "other"}, {"timestamp", "1614265331"}, {"timestamp", "99999999999999999999"},
		{"signature", "v2" + exampleSignature[2:]}, {"signature", "v1,"},
	} {
		header := exampleHeader("webhook-")
		header.Set("webhook-"+change[0], change[1])
		rejects(exampleTime, exampleBody, header)
	}
}

func TestAnEmptyOrMalformedSecretIsAnError(t *testing.T) {
	for _, secret := range []string{"", "whsec_", "whsec_!", "plain:"} {
		_, err := VerifyWebhook(secret, exampleBody, exampleHeader("webhook-"))

		equal(t, failed(t, err, "FIELD_INVALID", AcceptedNo).Field, "secret")
	}
}
