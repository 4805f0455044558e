package circlet

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Response is the result of [Client.Do].
type Response struct {
	Status int
	Header http.Header
	Body   []byte
}

// Do calls any route, given its percent-encoded path and query. Only a GET is repeated after it may have arrived.
// A key's 404 is no error.
func (c *Client) Do(ctx context.Context, method, path string, headers map[string]string, body []byte) (Response, error) {
	parsed, err := url.ParseRequestURI(path)
	if err != nil || !strings.HasPrefix(path, "/") || strings.ContainsAny(path, "# ") {
		return Response{}, invalid("The path must begin with a slash, and be percent-encoded.")
	}
	// Leaving out an empty If-Match would turn a guarded write into an unguarded one.
	if slices.Contains(slices.Collect(maps.Values(headers)), "") {
		return Response{}, invalid("A header must not be empty.")
	}
	wait, _ := strconv.ParseUint(parsed.Query().Get("wait"), 10, 8) // The coordinator refuses an invalid one.
	in, err := c.send(ctx, request{method: strings.ToUpper(method), target: path, headers: headers, body: body, waits: time.Duration(wait) * time.Second})
	return Response{in.status, in.header, in.body}, err
}
