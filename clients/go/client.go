// Package circlet is the Go client of the Circlet key-value store. Its manual is docs/reference/go.md.
package circlet

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode"
)

const (
	attemptTime = 7 * time.Second // A coordinator gives up after five.
	callTime    = 15 * time.Second
	callTimeMax = 5 * time.Minute // A retry must arrive while its receipt lasts.
	requestsMax = 64
)

// Config says how to reach a cluster. Empty fields come from the environment, as for the command line.
type Config struct {
	URLs      []string                              // Default: CIRCLET_URL, or else http://127.0.0.1:8080.
	Token     string                                // Default: CIRCLET_TOKEN_FILE, or else CIRCLET_TOKEN.
	TokenFunc func(context.Context) (string, error) // Replaces Token, and runs before each attempt.
	CAFile    string                                // Default: the system's authorities and NODE_EXTRA_CA_CERTS.

	// Traceparent returns the W3C header that continues the context's trace in the cluster, or "".
	Traceparent func(context.Context) string
	// Transport replaces the client's own, and CAFile with it. It sees keys, values and the token, and must not follow redirects.
	Transport http.RoundTripper
}

// Client uses one coordinator until that fails, and then the next. Goroutines may share it.
type Client struct {
	config    Config
	urls      []string
	current   atomic.Uint32
	transport http.RoundTripper // An http.Client would follow redirects, and put keys into its errors.
	gates     gates
	room      waitingRoom
	turns     turns
	lastToken atomic.Value // From CIRCLET_TOKEN_FILE.
	warnedIn  atomic.Int64 // The minute of the last warning.
}

// New returns a client. It sends no request.
func New(config Config) (*Client, error) {
	if len(config.URLs) == 0 {
		config.URLs = strings.Split(cmp.Or(os.Getenv("CIRCLET_URL"), "http://127.0.0.1:8080"), ",")
	}
	c := &Client{config: config, transport: config.Transport, gates: gates{inUse: map[slot]*gate{}}}
	c.room.lines = map[string]*line{}
	for _, given := range config.URLs {
		parsed, err := url.Parse(strings.TrimSpace(given))
		if err != nil || parsed.Host == "" || (parsed.Scheme != "http" && parsed.Scheme != "https") {
			return nil, invalid("A URL must begin with http:// or https://.")
		}
		c.urls = append(c.urls, strings.TrimRight(parsed.String(), "/"))
	}
	c.current.Store(rand.Uint32())
	if config.Transport != nil {
		if config.CAFile != "" {
			return nil, invalid("CAFile does not apply to a Transport of your own. Put the authorities in its tls.Config.")
		}
		return c, nil
	}
	roots, err := authorities(config.CAFile)
	if err != nil {
		return nil, &Error{Code: "invalid_parameter", Detail: err.Error(), cause: err}
	}
	c.transport = &http.Transport{
		TLSClientConfig:     &tls.Config{RootCAs: roots},
		TLSHandshakeTimeout: attemptTime,
		MaxIdleConnsPerHost: requestsMax,
		IdleConnTimeout:     30 * time.Second,
	}
	return c, nil
}

// Close closes idle connections. Watches end with their contexts, and locks with Unlock.
func (c *Client) Close() {
	if pool, ok := c.transport.(interface{ CloseIdleConnections() }); ok {
		pool.CloseIdleConnections()
	}
}

func authorities(file string) (roots *x509.CertPool, err error) {
	roots = x509.NewCertPool()
	if file == "" {
		if file = os.Getenv("NODE_EXTRA_CA_CERTS"); file == "" {
			return nil, nil
		}
		if roots, err = x509.SystemCertPool(); err != nil {
			return nil, err
		}
	}
	pem, err := os.ReadFile(file)
	if err == nil && !roots.AppendCertsFromPEM(pem) {
		err = fmt.Errorf("%s holds no certificate", file)
	}
	return roots, err
}

func (c *Client) token(ctx context.Context) (string, error) {
	if c.config.TokenFunc != nil {
		return c.config.TokenFunc(ctx)
	}
	if file := os.Getenv("CIRCLET_TOKEN_FILE"); file != "" && c.config.Token == "" {
		return c.tokenIn(file)
	}
	return cmp.Or(c.config.Token, os.Getenv("CIRCLET_TOKEN")), nil
}

// tokenIn returns the last token while the file is empty, as `COMMAND > FILE` leaves it for a moment.
func (c *Client) tokenIn(file string) (string, error) {
	content, err := os.ReadFile(file)
	if unreadable, ok := errors.AsType[*os.PathError](err); ok {
		unreadable.Path = "$CIRCLET_TOKEN_FILE" // It may hold the token itself by mistake.
	}
	if token := strings.TrimSpace(string(content)); token != "" {
		c.lastToken.Store(token)
	}
	token, _ := c.lastToken.Load().(string)
	return token, err
}

// fields are query parameters or headers. Empty ones are left out.
type fields = map[string]string

type request struct {
	method, route  string
	names          []string // The bucket, and the key if there is one.
	query, headers fields
	body           []byte
	waits          time.Duration     // How long the coordinator may hold its response.
	isFinal        func(*Error) bool // Selects transient errors that the caller wants without a retry.
	target         string            // The path and query of Do, in place of route, names and query.
	onlyReads      bool              // It changes nothing, although it is no GET.
	holdsReplace   bool              // It is a batch with a put that replaces all present values.
	invalid        error             // Why the request must not be sent.
}

func (r request) path() string {
	var path strings.Builder
	path.WriteString("/v1/" + r.route)
	for _, name := range r.names {
		path.WriteString("/" + url.PathEscape(name))
	}
	return cmp.Or(r.target, path.String())
}

// withJSON gives the request a body with one member.
func (r request) withJSON(name string, value any) request {
	contentType, body, err := encode(map[string]any{name: value})
	r.headers, r.body, r.invalid = with(r.headers, fields{"Content-Type": contentType}), body, cmp.Or(err, r.invalid)
	return r
}

type response struct {
	sent   time.Time
	status int
	header http.Header
	body   []byte
}

// attempt sends a request once. A transient error, also from read, moves the client to the next URL.
func (c *Client) attempt(ctx context.Context, r request, read func(*http.Response) error) (err error) {
	for _, name := range r.names {
		if name == "" || name == "." || name == ".." {
			return &Error{Code: "invalid_key", Detail: `A key or bucket name must not be "", "." or "..".`}
		}
	}
	current := c.current.Load()
	defer func() {
		if details(err).Transient {
			c.current.CompareAndSwap(current, current+1)
		}
	}()
	var dialed, connected atomic.Bool
	var sends atomic.Int32
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn:      func(string) { dialed.Store(true) },
		GotConn:      func(httptrace.GotConnInfo) { connected.Store(true) },
		WroteHeaders: func() { sends.Add(1) },
	})
	out, err := http.NewRequestWithContext(traced, r.method, c.urls[current%uint32(len(c.urls))]+r.path(), bytes.NewReader(r.body))
	if err != nil {
		return err
	}
	query := url.Values{}
	for name, value := range r.query {
		if value != "" {
			query.Set(name, value)
		}
	}
	out.URL.RawQuery += strings.ReplaceAll(query.Encode(), "+", "%20")
	for name, value := range r.headers {
		if value != "" {
			// Under the canonical name Idempotency-Key, net/http would repeat a write unseen and hide its outcome.
			out.Header[strings.ToLower(name)] = []string{value}
		}
	}
	out.Header.Set("Accept", "application/json")
	if c.config.Traceparent != nil {
		if parent := c.config.Traceparent(ctx); parent != "" {
			out.Header.Set("Traceparent", parent)
		}
	}
	token, err := c.token(ctx)
	if err != nil {
		return transient("token_failed", err)
	}
	token = strings.TrimSpace(token)
	if strings.ContainsFunc(token, unicode.IsControl) {
		return transient("token_failed", errors.New("a token must be one line of text"))
	}
	if token != "" {
		out.Header.Set("Authorization", "Bearer "+token)
	}
	in, err := c.transport.RoundTrip(out)
	if err == nil {
		defer in.Body.Close()
		err = read(in)
		// The file may be empty for a moment when the process starts.
		if in.StatusCode == http.StatusUnauthorized && token == "" && c.config.TokenFunc == nil && os.Getenv("CIRCLET_TOKEN_FILE") != "" {
			return transient("token_failed", errors.New("CIRCLET_TOKEN_FILE names an empty file"))
		}
	}
	isForeign := c.config.Transport != nil
	if err == nil || in != nil && details(err).Code != "" && ctx.Err() == nil {
		// If the caller's transport has repeated the request, this refusal says nothing about its first try.
		if isForeign && sends.Load() > 1 {
			details(err).OutcomeUnknown = true
		}
		return err
	}
	if withKey, ok := errors.AsType[*url.Error](err); ok {
		err = withKey.Err
	}
	failure := transient("unreachable", fmt.Errorf("%s: %w", out.URL.Host, err))
	// A transport that reports nothing to the trace may have sent the request.
	if connected.Load() || isForeign && !dialed.Load() {
		failure.Code, failure.OutcomeUnknown = "no_response", true
		// When a machine vanishes, all connections to it stay open and silent. A cancellation is no sign of that.
		if !errors.Is(context.Cause(ctx), context.Canceled) {
			c.Close()
		}
	}
	return failure
}

// read fails unless a coordinator reports success, siblings or a missing value. A proxy can send any status.
func (r *response) read(in *http.Response) (err error) {
	r.status, r.header = in.StatusCode, in.Header
	if r.body, err = io.ReadAll(in.Body); err != nil {
		return err
	}
	if (r.status <= http.StatusMultipleChoices || r.status == http.StatusNotModified) && r.header.Get("Circlet-Trace-Id") != "" {
		return nil
	}
	if problem := problemError(r.status, r.body); !problem.Is(ErrNotFound) {
		return problem
	}
	return nil
}

// send retries a request that is safe to repeat, until the deadline.
func (c *Client) send(ctx context.Context, r request) (response, error) {
	if r.invalid != nil {
		return response{}, r.invalid
	}
	ctx, cancel := bounded(ctx)
	defer cancel()
	end, _ := ctx.Deadline()
	unknown, replaces := false, r.query["replace"] != "" || r.holdsReplace
	isRead := r.method == "GET" || r.onlyReads
	isRepeatable := isRead || r.target == ""
	var last error
	for failures := 0; ; failures++ {
		limit, pause := attemptTime, backoff(failures)
		// A hung coordinator gets little time while others are untried.
		if untried := len(c.urls) - 1 - failures; untried > 0 {
			limit, pause = min(time.Second, time.Until(end)/time.Duration(untried+1)), 0
		}
		// Two attempts at a replace can both store their value, and a late touch changes a later value.
		if !isRepeatable || replaces || strings.HasPrefix(r.route, "touch/") {
			limit = attemptTime
		}
		in := response{sent: time.Now()}
		attempt, stop := context.WithTimeout(ctx, r.waits+limit)
		err := c.attempt(attempt, r, in.read)
		stop()
		if err == nil {
			return in, nil
		}
		failure := details(err)
		// The refusal of a retry says nothing about earlier attempts, unless the key has recorded it.
		unknown = (unknown || failure.OutcomeUnknown) && in.header.Get("Circlet-Final") != "true" && !isRead
		// An attempt that the context cuts short does not tell why the call has failed.
		if last == nil || !failure.Transient || ctx.Err() == nil {
			last = err
		}
		failure = details(last)
		failure.OutcomeUnknown = unknown
		if unknown && (replaces || r.route == "atomic" || r.route == "transaction") {
			r.headers = with(r.headers, fields{"Circlet-Retry": "true"})
		}
		if asked, err := strconv.Atoi(in.header.Get("Retry-After")); err == nil && pause > 0 {
			pause += time.Duration(min(asked, 10)) * time.Second
		}
		if !failure.Transient || unknown && !isRepeatable || r.isFinal != nil && r.isFinal(failure) || !sleep(ctx, pause) {
			failure.cause = errors.Join(failure.cause, ctx.Err())
			return in, last
		}
	}
}

func with(some, more fields) fields {
	all := fields{}
	maps.Copy(all, some)
	maps.Copy(all, more)
	return all
}

func bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return context.WithTimeout(ctx, callTimeMax)
	}
	return context.WithTimeout(ctx, callTime)
}

func backoff(failures int) time.Duration {
	half := min(time.Second, 50*time.Millisecond<<min(failures, 5))
	return half + rand.N(half)
}

// sleep reports whether the context is still alive afterwards.
func sleep(ctx context.Context, pause time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(pause):
	}
	return ctx.Err() == nil
}
