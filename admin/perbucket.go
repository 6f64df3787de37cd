package admin

import (
	"net/http"
	"reflect"

	"github.com/ostraka/ostraka/auth"
)

// ActionPerBucket is the Action of the routes that GetPerBucket and PostPerBucket return. It is not a
// policy action. The Handler only requires a valid signature for such a route.
const ActionPerBucket auth.Action = "per-bucket"

// GetPerBucket is like Get for a route that any account can use on its own buckets. do must authorize
// the caller.
func GetPerBucket[A any](path string, do func(*http.Request, *auth.Request) (A, error), query ...string) Route {
	return signedGet(path, ActionPerBucket, do, query)
}

// PostPerBucket is like Post for a route that any account can use on its own buckets. do must authorize
// the caller.
func PostPerBucket[Q, A any](path string, do func(*http.Request, *auth.Request, *Q) (A, error)) Route {
	return Route{
		Method: http.MethodPost, Path: path, Action: ActionPerBucket, Request: reflect.TypeFor[Q](), Response: reflect.TypeFor[A](),
		handle: func(r *http.Request, signed *auth.Request) (any, error) {
			q, err := decodeBody[Q](r, signed, maxBody)
			if err != nil {
				return nil, err
			}
			return do(r, signed, q)
		},
	}
}
