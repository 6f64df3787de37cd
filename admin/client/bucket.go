package client

import (
	"context"
	"encoding/xml"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
)

// GetBucket sends an S3 GET request for a bucket, such as a search, and returns the response's XML.
func (c *Client) GetBucket(ctx context.Context, bucket string, query url.Values) ([]byte, error) {
	req, err := c.signBucketRequest(ctx, bucket, query)
	if err != nil {
		return nil, err
	}
	resp, body, err := c.send(req, DefaultTimeout)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, s3Failure(resp, body)
	}
	return body, nil
}

// signBucketRequest returns a signed S3 GET request for a bucket.
func (c *Client) signBucketRequest(ctx context.Context, bucket string, query url.Values) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(c.Endpoint, "/")+"/"+url.PathEscape(bucket), http.NoBody)
	if err != nil {
		return nil, errs.As(op, errs.Invalid, err)
	}
	req.URL.RawQuery = strings.ReplaceAll(query.Encode(), "+", "%20")
	if err := auth.SignRequest(req, c.Credentials, c.Region, "s3", "", time.Now()); err != nil {
		return nil, errs.Wrap(op, err)
	}
	return req, nil
}

// s3Failure is like failure, but also accepts an S3 error document.
func s3Failure(resp *http.Response, body []byte) error {
	err := failure(resp, body)
	var s3Error struct{ Message string }
	if xml.Unmarshal(body, &s3Error) == nil && s3Error.Message != "" {
		return errs.E(op, errs.KindOf(err), s3Error.Message)
	}
	return err
}
