package client

import (
	"context"
	"encoding/xml"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
)

// CallIAM sends a request to the IAM API, such as CreateUser, and returns the response's XML.
func (c *Client) CallIAM(ctx context.Context, action string, parameters url.Values) ([]byte, error) {
	form := url.Values{"Action": {action}, "Version": {"2010-05-08"}}
	maps.Copy(form, parameters)
	encoded := form.Encode()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.TrimSuffix(c.Endpoint, "/")+"/", strings.NewReader(encoded))
	if err != nil {
		return nil, errs.As(op, errs.Invalid, err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if err := auth.SignRequest(req, c.Credentials, c.Region, "iam", auth.HashPayload([]byte(encoded)), time.Now()); err != nil {
		return nil, errs.Wrap(op, err)
	}

	resp, body, err := c.send(req, DefaultTimeout)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusOK {
		return body, nil
	}
	var response struct{ Error s3Error }
	if xml.Unmarshal(body, &response) != nil || response.Error.Message == "" {
		return nil, c.failure(resp, body)
	}
	return nil, c.describeFailure(resp.StatusCode, response.Error.Code, response.Error.Message)
}
