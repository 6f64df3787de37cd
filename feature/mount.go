package feature

import (
	"net/http"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/s3api"
)

// Mount is an HTTP API that a feature serves on the S3 address.
type Mount struct {
	// Path is the first segment of the API's paths, such as /_iceberg. It must not be a valid bucket
	// name. Under a bucket's host name, these paths remain object keys.
	Path string
	// Handler creates the API's handler, which must authenticate and authorize its requests, and check
	// Module.Requires.
	Handler func(Front) http.Handler
}

// Front holds the parts of the request path that a Mount can use.
type Front struct {
	Verifier *auth.Verifier
	Secrets  auth.SessionKeySource // not usable on a gateway
	// Observer adds requests to the metrics, the trace and the server's access log.
	Observer s3api.Observer
	// Forward is set only on a gateway. It sends a request with its complete body to the same Mount on a
	// node, and returns a function that writes the response. After an error, the node may have served the
	// request.
	Forward func(r *http.Request, body []byte) (respond func(http.ResponseWriter), err error)
}
