// Package pushrail publishes events to a Pushrail cluster, calls the rest of its API, and verifies webhook signatures.
package pushrail

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Config configures a Client. Only Servers is required.
type Config struct {
	// Servers has the HTTP addresses of the nodes. An entry can be a comma-separated list. An address without a scheme
	// uses http://.
	Servers []string
	// APIKey defaults to the environment variable PUSHRAIL_API_KEY.
	APIKey string
	// Timeout limits a call, including all retries, if its context has no deadline. The default is 30 seconds.
	Timeout time.Duration
	// AttemptTimeout is how long to wait for one node before trying the next. The default is 6 seconds, because a node
	// responds within 5 seconds even if the cluster has no majority.
	AttemptTimeout time.Duration
	// HTTPClient sends the requests. Set it to trust a private certificate authority, for example.
	HTTPClient *http.Client
}

// Client calls a cluster. It is safe for concurrent use.
type Client struct {
	Services

	config  Config
	http    http.Client
	current atomic.Int32 // The index of the server that the next attempt uses.

	mutex sync.Mutex
	token string // The newest consistency token that a write returned.
}

// idleConnectionsMax is the number of connections kept open to each node. With Go's default of 2, concurrent callers
// would open a connection for almost every event.
const idleConnectionsMax = 100

// New creates a client. It connects at its first call.
func New(config Config) (*Client, error) {
	var servers []string
	for _, address := range strings.Split(strings.Join(config.Servers, ","), ",") {
		if address = strings.TrimSpace(address); address == "" {
			continue
		}
		server := address
		if !strings.Contains(server, "://") {
			server = "http://" + server
		}
		u, err := url.Parse(server)
		if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" || strings.ContainsAny(server, "?#") {
			return nil, invalid("Servers", "%q is not an address such as http://10.0.0.1:7402", address)
		}
		servers = append(servers, strings.TrimRight(server, "/"))
	}
	if config.Servers = servers; len(servers) == 0 {
		return nil, invalid("Servers", "at least one address is required")
	}
	if config.APIKey == "" {
		config.APIKey = os.Getenv("PUSHRAIL_API_KEY")
	}
	config.APIKey = strings.TrimSpace(config.APIKey)
	if strings.IndexFunc(config.APIKey, func(r rune) bool { return r < '!' || r > '~' }) >= 0 {
		return nil, invalid("APIKey", "must contain only printable ASCII characters")
	}
	if config.Timeout <= 0 {
		config.Timeout = 30 * time.Second
	}
	if config.AttemptTimeout <= 0 {
		config.AttemptTimeout = 6 * time.Second
	}

	client := &Client{config: config}
	client.Services = newServices(client)
	if config.HTTPClient != nil {
		client.http = *config.HTTPClient
	} else if standard, ok := http.DefaultTransport.(*http.Transport); ok {
		transport := standard.Clone()
		transport.MaxIdleConnsPerHost = idleConnectionsMax
		client.http.Transport = transport
	}
	// The API never redirects, and following a proxy's redirect would turn a POST into a GET.
	client.http.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return client, nil
}

// PortalLink creates a link to a tenant's portal. Role defaults to RoleTenant, and BaseURL to the first server.
func (c *Client) PortalLink(ctx context.Context, tenant string, link CreatePortalLinkRequest) (*CreatePortalLinkResponse, error) {
	link.Tenant = tenant
	if link.Role == "" {
		link.Role = RoleTenant
	}
	if link.BaseURL == "" {
		link.BaseURL = c.config.Servers[0]
	}
	return c.APIKeys.CreatePortalLink(ctx, link)
}

// consistency returns the requested level, or by default the level that includes all of this client's writes.
func (c *Client) consistency(requested Consistency) Consistency {
	if requested != "" {
		return requested
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	return AtLeast(c.token)
}

// remember keeps a write's token if it is the newest. Concurrent writes can return in any order.
func (c *Client) remember(token string) {
	// A token ends with the position in the cluster's log, in digits that sort as text.
	const positionDigits = 13
	position := func(token string) string {
		if !strings.HasPrefix(token, "tok_") || len(token) < positionDigits {
			return ""
		}
		return token[len(token)-positionDigits:]
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if position(token) > position(c.token) {
		c.token = token
	}
}

// newUUID returns a random UUID (version 4).
func newUUID() string {
	var id [16]byte
	if _, err := rand.Read(id[:]); err != nil {
		// Continuing would reuse an idempotency key, and so lose events.
		panic(fmt.Errorf("pushrail: the system's random number generator failed: %w", err))
	}
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}
