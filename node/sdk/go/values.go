// This file defines the values whose JSON form differs from Go's default.

package pushrail

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"time"
)

// Consistency selects how fresh a read must be. With the zero value, a client reads its own writes.
type Consistency string

const (
	// Local reads the node's own copy of the data, which can lag.
	Local Consistency = "local"
	// Linearizable reads every write that was acknowledged before the call.
	Linearizable Consistency = "linearizable"
)

// AtLeast reads the state that a token identifies, or a later one.
func AtLeast(token string) Consistency { return Consistency(token) }

func (c Consistency) isToken() bool { return c != Local && c != Linearizable }

// MarshalJSON implements json.Marshaler.
func (c Consistency) MarshalJSON() ([]byte, error) {
	if c.isToken() {
		return json.Marshal(map[string]string{"at_least": string(c)})
	}
	return json.Marshal(string(c))
}

// Duration is a time.Duration that is written in seconds, such as "1.5s". In a request, a field of this type with the
// value 0 is unset, so its default applies. To send zero, use ZeroDuration.
type Duration time.Duration

// ZeroDuration sends a duration of zero, as in `Overlap: pushrail.ZeroDuration`. It is a marker for requests, so do not
// calculate with it. A response has a plain 0 instead.
const ZeroDuration Duration = math.MinInt64 + 1 // Time.Sub returns MinInt64 itself when it overflows.

func (d Duration) length() time.Duration {
	if d == ZeroDuration {
		return 0
	}
	return time.Duration(d)
}

func (d Duration) String() string {
	sign, length := "", d.length()
	if length < 0 {
		sign, length = "-", -length
	}
	seconds := fmt.Sprintf("%s%d.%09d", sign, length/time.Second, length%time.Second)
	return strings.TrimSuffix(strings.TrimRight(seconds, "0"), ".") + "s"
}

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(text []byte) error {
	length, err := time.ParseDuration(string(text))
	*d = Duration(length)
	return err
}

// Bytes is binary data, such as a payload.
type Bytes []byte

type encodedBytes struct {
	Base64 []byte `json:"base64"`
}

// MarshalJSON implements json.Marshaler.
func (b Bytes) MarshalJSON() ([]byte, error) {
	if b == nil {
		return []byte("null"), nil
	}
	return json.Marshal(encodedBytes{b})
}

// UnmarshalJSON implements json.Unmarshaler.
func (b *Bytes) UnmarshalJSON(data []byte) error {
	var encoded encodedBytes
	err := json.Unmarshal(data, &encoded)
	*b = encoded.Base64
	return err
}

// Labels are the name-value pairs to set on a tenant or a destination.
type Labels map[string]string

// MarshalJSON implements json.Marshaler.
func (l Labels) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]map[string]string{"labels": l})
}

// Ptr returns a pointer to a value, for the optional fields of a request.
func Ptr[T any](value T) *T { return &value }

// marshalChoice writes a oneof as the name of a variant without data, or else as an object.
func marshalChoice(name string, object any) ([]byte, error) {
	if name != "" {
		return json.Marshal(name)
	}
	return json.Marshal(object)
}

func unmarshalChoice(data []byte, name *string, object any) error {
	if len(data) > 0 && data[0] == '"' {
		return json.Unmarshal(data, name)
	}
	return json.Unmarshal(data, object)
}
