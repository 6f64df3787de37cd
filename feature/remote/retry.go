package remote

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

const (
	maxAttempts = 4 // per request, while the remote responds to other requests

	minThrottleTimeout = 2 * time.Minute  // how long a request may be throttled, if OutageTimeout is shorter
	reportThrottling   = 10 * time.Second // how long a request is throttled before OnOutage is called
	maxRetryAfter      = 30 * time.Second

	// minRate is the lowest rate of paced requests, per second. It keeps a few throttled keys from
	// stopping the requests for all others.
	minRate = 5
)

// ErrOffline means that the remote has not accepted any request for Client.OutageTimeout.
var ErrOffline = errors.New("the remote is offline")

func offline(cause error) error {
	return &errs.Error{Op: op, Kind: errs.Unavailable, Msg: errs.Public(cause), Err: ErrOffline}
}

// asksToSlowDown reports whether the remote is throttling. MinIO also responds with SlowDown for an
// object that it cannot read.
func (e *ResponseError) asksToSlowDown() bool {
	return e.Status == http.StatusTooManyRequests || e.Status == http.StatusServiceUnavailable && e.head ||
		slices.Contains([]string{"SlowDown", "TooManyRequests", "RequestLimitExceeded"}, e.Code) && !strings.Contains(e.Message, "unreadable")
}

// IsThrottled reports whether the remote has rejected a request because of the request rate.
func IsThrottled(err error) bool { return responseOf(err).asksToSlowDown() }

// rejectsCredentials reports whether the credentials may have expired or been replaced.
func (e *ResponseError) rejectsCredentials() bool {
	return slices.Contains([]string{"ExpiredToken", "TokenRefreshRequired", "InvalidToken", "InvalidTokenId",
		"InvalidAccessKeyId", "SignatureDoesNotMatch"}, e.Code)
}

// Retry calls f until it succeeds, fails permanently, or has failed maxAttempts times. Between
// attempts it waits for the remote to be online, so an outage does not use up the attempts, and an
// unreadable object does not look like an outage. If OutageTimeout is set, it also waits for throttling
// to end, and for rejected credentials to be renewed.
func (c *Client) Retry(ctx context.Context, f func() error) error {
	var throttledSince time.Time
	throttles := 0
	for attempt := 1; ; {
		used := c.CurrentCredentials()
		err := f()
		if err == nil {
			if throttles > 0 && time.Since(throttledSince) > reportThrottling {
				c.reportOutage(nil)
			}
			return nil
		}
		switch e := responseOf(err); {
		case ctx.Err() != nil:
			return errs.Wrap(op, ctx.Err())
		case errors.Is(err, ErrOffline) || attempt == maxAttempts && (c.OutageTimeout == 0 || !e.asksToSlowDown()):
			return err
		case e.asksToSlowDown():
			if throttles++; throttles == 1 {
				throttledSince = time.Now()
			}
			if c.OutageTimeout == 0 {
				attempt++
			}
			if err := c.backOff(ctx, err, throttles, throttledSince); err != nil {
				return err
			}
			continue
		case c.OutageTimeout > 0 && (e.rejectsCredentials() || e.head && (e.Status == http.StatusBadRequest || e.Status == http.StatusForbidden)):
			if err := c.awaitOnline(ctx); err != nil {
				return err
			}
			if c.CurrentCredentials() == used { // The remote accepts them for other requests.
				return err
			}
		case !errs.Is(err, errs.Unavailable) && !e.page: // A page counts only if the remote itself is online.
			return err
		default:
			retry.Sleep(ctx, retry.Jitter(retry.Backoff{First: 100 * time.Millisecond, Max: time.Second}.Delay(attempt-1)))
			if err := c.awaitOnline(ctx); err != nil {
				return err
			}
		}
		attempt++
	}
}

func (c *Client) reportOutage(cause error) {
	if c.OnOutage != nil {
		c.OnOutage(cause)
	}
}

// backOff waits after a request has been throttled for the nth time. It fails if the request has been
// throttled for too long.
func (c *Client) backOff(ctx context.Context, cause error, n int, since time.Time) error {
	switch waited := time.Since(since); {
	case waited <= reportThrottling:
	case waited <= max(c.OutageTimeout, minThrottleTimeout):
		c.reportOutage(cause)
	case c.acceptedSince(since):
		c.reportOutage(nil)
		return cause
	default:
		return offline(cause)
	}
	delay := retry.Jitter(retry.Backoff{First: 100 * time.Millisecond, Max: 2 * time.Second}.Delay(n - 1))
	if seconds, err := strconv.ParseUint(responseOf(cause).Header.Get("Retry-After"), 10, 16); err == nil && c.OutageTimeout > 0 {
		delay += min(time.Duration(seconds)*time.Second, maxRetryAfter)
	}
	if !retry.Sleep(ctx, delay) {
		return errs.Wrap(op, ctx.Err())
	}
	return nil
}

// awaitOnline returns once the remote responds, or fails with ErrOffline after OutageTimeout.
func (c *Client) awaitOnline(ctx context.Context) error {
	deadline := time.Now().Add(c.OutageTimeout)
	for n := 0; ; n++ {
		_, err := c.ping(ctx)
		e := responseOf(err)
		rejected := c.OutageTimeout > 0 && e.rejectsCredentials()
		if rejected {
			err = errs.E(op, errs.Denied, strings.TrimSuffix(e.Error(), ".")+"; renew its credentials with `ostraka admin remote set`")
		}
		switch {
		case ctx.Err() != nil:
			return errs.Wrap(op, ctx.Err())
		case !rejected && (!errs.Is(err, errs.Unavailable) || e.asksToSlowDown()):
			if n > 0 {
				c.reportOutage(nil)
			}
			return nil
		case !time.Now().Before(deadline):
			return offline(err)
		}
		c.reportOutage(err)
		retry.Sleep(ctx, retry.Jitter(retry.Backoff{First: 250 * time.Millisecond, Max: 3 * time.Second}.Delay(n)))
	}
}

// acceptedSince reports whether the remote has answered a request without throttling it after t.
func (c *Client) acceptedSince(t time.Time) bool {
	last := c.lastAccepted.Load()
	return last != nil && last.After(t)
}
