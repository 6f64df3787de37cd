package client

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

const (
	maxLine = 1 << 20 // bytes
	// idleTimeout is how long a stream may be silent. Servers send a keepalive every ten seconds.
	idleTimeout = time.Minute
)

// Stream sends r to a route that responds with lines of JSON, such as trace, and calls line for
// each one. The argument is valid until line returns. Stream returns nil if the server ends the
// response, and otherwise the first error of line, ctx or the connection.
func (c *Client) Stream(ctx context.Context, r Request, line func([]byte) error) error {
	req, err := c.sign(ctx, r)
	if err != nil {
		return err
	}
	return c.readLines(req, line)
}

// Listen is like Stream for the S3 operation ListenBucketNotification. It calls line with nil once
// the server has accepted the request.
func (c *Client) Listen(ctx context.Context, bucket string, query url.Values, line func([]byte) error) error {
	req, err := c.signBucketRequest(ctx, bucket, query)
	if err != nil {
		return err
	}
	return c.readLines(req, line)
}

func (c *Client) readLines(req *http.Request, line func([]byte) error) error {
	ctx, cancel := context.WithCancelCause(req.Context())
	defer cancel(nil)
	idle := time.AfterFunc(idleTimeout, func() { cancel(errs.E(op, errs.Unavailable, "the server has stopped responding")) })
	defer idle.Stop()
	resp, err := (&http.Client{Transport: c.Transport}).Do(req.WithContext(ctx))
	if err != nil {
		return c.unreachable(req, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK || isPage(resp) {
		body, _ := io.ReadAll(io.LimitReader(resp.Body, maxLine)) // The status is enough for an error.
		return cmp.Or(wrongEndpoint(req, resp, body), c.failure(resp, body))
	}
	if resp.Header.Get("Content-Type") == "text/event-stream" {
		if err := line(nil); err != nil {
			return err
		}
	}
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		idle.Stop() // The caller may block, for example on a pager.
		if err := line(lines.Bytes()); err != nil {
			return err
		}
		idle.Reset(idleTimeout)
	}
	if ctx.Err() != nil {
		return errs.Wrap(op, context.Cause(ctx))
	}
	if err := lines.Err(); err != nil {
		return &errs.Error{Op: op, Kind: errs.Unavailable, Msg: "the server's response was interrupted", Err: err}
	}
	return nil
}
