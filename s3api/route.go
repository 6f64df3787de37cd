package s3api

import (
	"mime"
	"net"
	"net/http"
	"strings"

	"github.com/gorilla/mux"
)

// route is the resource that a request's URL refers to. bucket and key are still escaped, and are
// never cleaned.
type route struct {
	level  level
	bucket string
	// object key; at levelTags, the resource's ARN, or "" for any other S3 Control operation
	key   string
	other http.Handler // if set, handles the request instead of S3
}

// route parses the URL of r, checking the host first.
func (h *Handler) route(r *http.Request) route {
	path, ok := strings.CutPrefix(r.URL.EscapedPath(), "/")
	if !ok {
		return route{level: levelService} // such as OPTIONS *
	}
	if bucket := h.hostWebsite(r.Host); bucket != "" {
		return route{level: levelWebsite, bucket: bucket, key: path}
	}
	switch first, _, _ := strings.Cut(path, "/"); first {
	case "", "-", "v20180820": // Only these paths can belong to other handlers.
		var m mux.RouteMatch
		if h.nonS3Router.Match(r, &m) {
			return route{other: m.Handler}
		}
	}
	if _, control := r.Header["X-Amz-Account-Id"]; control && strings.HasPrefix(path, "v20180820/") {
		if arn, ok := strings.CutPrefix(path, "v20180820/tags/"); ok {
			return route{level: levelTags, key: arn}
		}
		return route{level: levelTags}
	}
	if bucket := h.hostBucket(r.Host); bucket != "" {
		if path == "" {
			return route{level: levelBucket, bucket: bucket}
		}
		return route{level: levelObject, bucket: bucket, key: path}
	}
	bucket, key, _ := strings.Cut(path, "/")
	switch {
	case key != "":
		return route{level: levelObject, bucket: bucket, key: key}
	case bucket != "":
		return route{level: levelBucket, bucket: bucket}
	}
	return route{level: levelService}
}

// nonS3Routes returns the routes of the non-S3 handlers: IAM, STS and the operator endpoints. S3
// routes are parsed by hand, because regular expressions would noticeably slow down small requests.
func (h *Handler) nonS3Routes() *mux.Router {
	r := mux.NewRouter().UseEncodedPath().SkipClean(true)
	noBucket := r.MatcherFunc(func(r *http.Request, _ *mux.RouteMatch) bool { return h.hostBucket(r.Host) == "" }).Subrouter()
	noBucket.PathPrefix("/-/").Handler(h.Next)
	noBucket.Path("/-").Handler(h.Next)
	if h.Query != nil {
		r.Path("/v20180820/configuration/publicAccessBlock").Headers("X-Amz-Account-Id", "").Handler(h.Query)
		noBucket.Path("/").MatcherFunc(isQueryRequest).Handler(h.Query)
	}
	return r
}

// isQueryRequest matches IAM and STS requests: a form in the body or, as in a presigned
// GetCallerIdentity, in the query. No S3 request has either shape.
func isQueryRequest(r *http.Request, _ *mux.RouteMatch) bool {
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); r.Method == http.MethodPost && kind == "application/x-www-form-urlencoded" {
		return true
	}
	return (r.Method == http.MethodGet || r.Method == http.MethodPost) && strings.Contains("&"+r.URL.RawQuery, "&Action=") && strings.Contains("&"+r.URL.RawQuery, "&Version=")
}

// HostBucket returns the function that a handler with these domains uses to get the bucket from a
// Host header. It returns "" for path-style requests. Use it as auth.Config.HostBucket.
func HostBucket(domains []string) func(host string) string { return HostBucketExcept(domains, nil) }

// hostName is the name in a Host header, without the port, in lower case.
func hostName(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// HostBucketExcept is like HostBucket, but also treats requests to the host names in own
// (Config.OwnHosts) as path-style.
func HostBucketExcept(domains, own []string) func(host string) string {
	itself := map[string]bool{}
	for _, h := range own {
		itself[hostName(h)] = true
	}
	var suffixes []string // lower case, with a leading dot
	for _, d := range domains {
		if d = strings.ToLower(strings.Trim(d, ".")); d != "" {
			suffixes = append(suffixes, "."+d)
		}
	}
	if len(suffixes) == 0 {
		return func(string) string { return "" }
	}
	return func(host string) string {
		host = hostName(host)
		if itself[host] {
			return ""
		}
		best := ""
		for _, d := range suffixes {
			if host == d[1:] {
				return ""
			}
			if strings.HasSuffix(host, d) && len(d) > len(best) {
				best = d
			}
		}
		if best == "" {
			return ""
		}
		return strings.TrimSuffix(host, best)
	}
}
