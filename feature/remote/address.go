package remote

import (
	"cmp"
	"context"
	"encoding/xml"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/ostraka/ostraka/internal/errs"
)

// The values of Config.Addressing. If it is empty, only AWS, Google and Alibaba get virtual-hosted URLs.
const (
	pathStyle    = "path"
	virtualStyle = "virtual"
)

// parseEndpoint returns the URL of a remote, without a default port, which some stores do not sign.
func (c *Config) parseEndpoint() (*url.URL, error) {
	u, err := url.Parse(c.URL)
	switch {
	case err != nil || u.Hostname() == "":
		return nil, errs.E(op, errs.Invalid, "the URL of the remote is invalid")
	case c.Addressing != "" && c.Addressing != pathStyle && c.Addressing != virtualStyle:
		return nil, errs.E(op, errs.Invalid, "the addressing style must be auto, path or virtual")
	case c.Addressing == virtualStyle && net.ParseIP(u.Hostname()) != nil:
		return nil, errs.E(op, errs.Invalid, "virtual-hosted addressing requires a URL with a host name instead of an IP address")
	}
	u.Host = strings.TrimSuffix(u.Host, map[string]string{"http": ":80", "https": ":443"}[u.Scheme])
	return u, nil
}

// parseProxy parses a proxy in the syntax of HTTPS_PROXY. Its error never quotes the password.
func parseProxy(text string) (*url.URL, error) {
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	if err != nil || !slices.Contains([]string{"http", "https", "socks5", "socks5h"}, u.Scheme) || u.Hostname() == "" ||
		strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "" {
		return nil, errs.E(op, errs.Invalid, "a proxy must have the form http://[USER:PASSWORD@]HOST[:PORT], with the scheme http, https or socks5; "+
			"percent-encode special characters in the password")
	}
	return &url.URL{Scheme: u.Scheme, User: u.User, Host: u.Host}, nil
}

// fixedRegion returns the region that the settings or the URL of the remote specify, or "".
func (c *Client) fixedRegion() string { return cmp.Or(c.Region, s3utils.GetRegionFromURL(*c.endpoint)) }

// serviceRegion returns the region for requests that do not concern a bucket.
func (c *Client) serviceRegion() string {
	learned, _ := c.learnedRegion.Load().(string)
	return cmp.Or(c.fixedRegion(), learned, defaultRegion)
}

// bucketURL returns the URL of a bucket in a region. It ends with a slash.
func (c *Client) bucketURL(name, region string) string {
	u := *c.endpoint
	if s3utils.IsAmazonEndpoint(u) && !s3utils.IsAmazonFIPSEndpoint(u) && !s3utils.IsAmazonPrivateLinkEndpoint(u) && region != s3utils.GetRegionFromURL(u) {
		if u.Host = "s3.dualstack." + region + ".amazonaws.com"; strings.HasPrefix(region, "cn-") {
			u.Host += ".cn"
		}
	}
	isHostName := name == strings.ToLower(name) && !strings.ContainsAny(name, "_:")
	if c.Addressing == virtualStyle || c.Addressing == "" && isHostName && s3utils.IsVirtualHostSupported(*c.endpoint, name) {
		return u.Scheme + "://" + name + "." + u.Host + "/"
	}
	return u.Scheme + "://" + u.Host + "/" + name + "/"
}

func (b *Bucket) setRegion(region string) {
	b.Region, b.url = region, b.client.bucketURL(b.Name, region)
}

// inRegion calls first, which sends the first request for the bucket. If the bucket turns out to be in
// another region and the remote's region is not fixed, it calls first again for that region.
func (b *Bucket) inRegion(ctx context.Context, first func() error) error {
	if s3utils.CheckValidBucketName(b.Name) != nil { // The name becomes part of a URL.
		return errs.E(op, errs.Invalid, "the bucket name is invalid")
	}
	b.setRegion(b.client.serviceRegion())
	err := first()
	if responseOf(err).Status == 0 || !errs.Is(err, errs.Invalid) || b.client.fixedRegion() != "" {
		return err
	}
	region := responseOf(err).Region
	if region == "" {
		document, _ := b.Document(ctx, "location", "LocationConstraint") // The first error is the one to report.
		if xml.Unmarshal(document, &region) != nil || region == "" || !validRegion.MatchString(region) {
			return err
		}
	}
	b.setRegion(region)
	return first()
}

// otherRegion returns the region that an error response names instead of the request's, or "".
func otherRegion(req *http.Request, e *ResponseError) string {
	region := cmp.Or(e.Header.Get("X-Amz-Bucket-Region"), e.Region)
	if e.Status/100 != 3 && e.Status != http.StatusBadRequest || !validRegion.MatchString(region) ||
		strings.Contains(req.Header.Get("Authorization"), "/"+region+"/s3/") {
		return ""
	}
	return region
}
