// This file converts a request struct to a path, a query string and a body.

package pushrail

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"time"
)

// call describes a request, which can be sent several times.
type call struct {
	method string
	path   string // The path template, and after encode the path with its query string.
	body   []byte

	isRead  bool     // Whether the call changes nothing.
	key     string   // The idempotency key or request ID.
	isBatch bool     // Whether the body has events that each have their own key.
	wait    Duration // How long the node may hold a long poll.
}

// isRepeatable returns whether the call is safe to send again after an attempt that may have taken effect.
func (c call) isRepeatable() bool { return c.isRead || c.key != "" || c.isBatch }

// encode fills in the path and the body, according to the struct tags of the request.
func (c *call) encode(request any) *Error {
	query := url.Values{}
	fields := reflect.ValueOf(request)
	hasJSONBody := c.method != http.MethodGet && c.method != http.MethodDelete
	for i := 0; i < fields.NumField(); i++ {
		tag, field := fields.Type().Field(i).Tag, fields.Field(i)
		if name := tag.Get("path"); name != "" {
			text := fmt.Sprint(field.Interface())
			if text == "" {
				return invalid(name, "is required")
			}
			// An unescaped colon would select another method, as in `orders:pause`.
			c.path = strings.Replace(c.path, "{"+name+"}", strings.ReplaceAll(url.PathEscape(text), ":", "%3A"), 1)
		} else if name := tag.Get("query"); name != "" && !field.IsZero() {
			if field = reflect.Indirect(field); field.IsZero() {
				return invalid(name, "must not be empty; leave it nil to omit it")
			}
			addParameter(query, name, field)
		} else if tag.Get("body") != "" {
			c.body, hasJSONBody = field.Bytes(), false
		}
	}
	if len(query) > 0 {
		c.path += "?" + query.Encode()
	}
	if hasJSONBody {
		var err error
		if c.body, err = json.Marshal(request); err != nil {
			return invalid("request", "%v", err)
		}
	}
	return nil
}

func addParameter(query url.Values, name string, field reflect.Value) {
	switch value := field.Interface().(type) {
	case time.Time:
		query.Add(name, value.UTC().Format(time.RFC3339Nano))
	case Consistency:
		if value.isToken() {
			name += ".at_least"
		}
		query.Add(name, string(value))
	case map[string]string:
		for key, text := range value {
			query.Add(name+"["+key+"]", text)
		}
	default:
		if field.Kind() != reflect.Slice {
			query.Add(name, fmt.Sprint(value))
			return
		}
		for i := 0; i < field.Len(); i++ {
			addParameter(query, name, field.Index(i))
		}
	}
}
