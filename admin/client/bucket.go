package client

import (
	"context"
	"encoding/xml"
	"net/http"
	"net/url"
	"strconv"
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
	if resp.StatusCode == http.StatusNotFound && parseS3Error(body).Code == "NoSuchBucket" {
		return nil, errs.E(op, errs.NotFound, "the bucket "+strconv.Quote(bucket)+" does not exist")
	}
	if resp.StatusCode != http.StatusOK {
		return nil, c.failure(resp, body)
	}
	return body, nil
}

// BucketExists reports whether a bucket exists. It needs s3:GetBucketLocation, and returns an error if
// the response does not tell.
func (c *Client) BucketExists(ctx context.Context, bucket string) (bool, error) {
	req, err := c.signBucketRequest(ctx, bucket, url.Values{"location": {""}})
	if err != nil {
		return false, err
	}
	resp, body, err := c.send(req, DefaultTimeout)
	if err != nil {
		return false, err
	}
	if resp.StatusCode == http.StatusOK {
		return true, nil
	}
	if code := parseS3Error(body).Code; code == "NoSuchBucket" || code == "InvalidBucketName" {
		return false, nil
	}
	return false, c.failure(resp, body)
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

// s3Error is an S3 error document.
type s3Error struct{ Code, Message string }

// parseS3Error returns the zero value if body is not an S3 error document.
func parseS3Error(body []byte) s3Error {
	var e s3Error
	if xml.Unmarshal(body, &e) != nil {
		return s3Error{}
	}
	return e
}
