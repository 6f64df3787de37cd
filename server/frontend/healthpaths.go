package frontend

import (
	"net/http"
	"strings"

	"github.com/ostraka/ostraka/admin"
)

// These are the paths of the health checks.
const (
	LivePath  = "/-/live"
	ReadyPath = "/-/ready"
)

// healthPaths maps the MinIO health check paths, which existing load balancers and charts use, to
// their equivalents.
var healthPaths = map[string]string{
	"/minio/health/live": LivePath, "/minio/health/ready": ReadyPath,
	"/minio/health/cluster": admin.ClusterWritePath, "/minio/health/cluster/read": admin.ClusterReadPath,
}

// healthCheck recognizes health checks that do not use this server's own paths, and returns the
// equivalent path under /-/. These are the MinIO paths, and HEAD / and OPTIONS /,
// which load balancers send by default. For any other request it returns "". A request that is
// signed, is a browser preflight, or addresses a bucket is always treated as an S3 request.
func healthCheck(r *http.Request, hostBucket func(host string) string) string {
	if strings.HasPrefix(r.Header.Get("Authorization"), "AWS") || strings.Contains(r.URL.RawQuery, "Signature=") || hostBucket(r.Host) != "" {
		return ""
	}
	switch r.Method {
	case http.MethodGet:
		return healthPaths[r.URL.Path]
	case http.MethodHead:
		if r.URL.Path == "/" {
			return ReadyPath
		}
		return healthPaths[r.URL.Path]
	case http.MethodOptions:
		if (r.URL.Path == "/" || r.URL.Path == "*") && r.Header.Get("Origin") == "" {
			return ReadyPath
		}
	}
	return ""
}

// isClusterCheck reports whether path is one of the health checks of the whole cluster.
func isClusterCheck(path string) bool {
	return path == admin.ClusterWritePath || path == admin.ClusterReadPath
}

// withPath returns a copy of r that requests the given path.
func withPath(r *http.Request, path string) *http.Request {
	inner, u := *r, *r.URL
	u.Path, u.RawPath, u.RawQuery = path, "", ""
	if isClusterCheck(path) {
		u.RawQuery = r.URL.RawQuery
	}
	inner.URL = &u
	if r.Method == http.MethodOptions {
		inner.Method = http.MethodGet
	}
	return &inner
}
