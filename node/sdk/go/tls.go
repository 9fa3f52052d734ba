// This file recognizes the TLS failures that last until the client or the node is reconfigured.

package pushrail

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/url"
	"regexp"
)

// rejectedHandshake matches messages, because crypto/tls has no types for these errors. A reset, a timeout and a
// server's internal error are transient, so they do not match.
var rejectedHandshake = regexp.MustCompile(`x509: |tls: .*(certificate|handshake failure|protocol version|unrecognized name)`)

// tlsRequiredPage matches the responses of nginx, Apache and Go to a plain request on a TLS port.
var tlsRequiredPage = regexp.MustCompile(`HTTP request was sent to HTTPS port|plain HTTP to an SSL-enabled|HTTP request to an HTTPS server`)

// tlsMistake returns the error for a request that the node has not read because of a TLS mistake, or else nil.
func tlsMistake(server string, cause error, isConnected bool) *Error {
	var request *url.Error
	if !errors.As(cause, &request) {
		return nil
	}
	text := request.Err.Error()
	switch {
	case errors.As(cause, &x509.UnknownAuthorityError{}):
		text += "; to trust a private certificate authority, set Config.HTTPClient"
	case !isConnected && (errors.As(cause, &tls.RecordHeaderError{}) || text == "http: server gave HTTP response to HTTPS client"):
		text += "; if this port does not use TLS, use http://"
	case !rejectedHandshake.MatchString(text):
		return nil
	}
	err := unreachable(server, cause, AcceptedNo)
	err.Message, err.isTLSMistake = "TLS with "+server+" failed: "+text, true
	return err
}

// tlsMistakes has the servers on which a call has met a TLS mistake. The call does not try them again.
type tlsMistakes struct {
	servers map[int32]bool
	last    string // The message of the last mistake.
}

// record notes a failed attempt. If a server is down, it adds the last mistake to the error, which would hide it.
func (m *tlsMistakes) record(server int32, err *Error) {
	if err.isTLSMistake {
		if m.servers == nil {
			m.servers = map[int32]bool{}
		}
		m.servers[server], m.last = true, err.Message
	} else if err.Reason == ReasonUnreachable && m.last != "" {
		err.Message += "; " + m.last
	}
}

func (m *tlsMistakes) coverAll(c *Client) bool { return len(m.servers) == len(c.config.Servers) }

// nextServer returns the server for the next attempt. It must not be called once the mistakes cover all servers.
func (m *tlsMistakes) nextServer(c *Client) int32 {
	server := c.current.Load()
	for ; m.servers[server]; server = (server + 1) % int32(len(c.config.Servers)) {
		c.failOver(server)
	}
	return server
}
