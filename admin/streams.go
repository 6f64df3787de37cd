package admin

import (
	"net/http"
	"reflect"

	"github.com/ostraka/ostraka/auth"
)

// StoreResource returns the resource of all admin: actions. owner is as in Config.
func StoreResource(owner string) auth.Resource { return auth.Resource{ARN: storeARN, Owner: owner} }

// GetAs is like Get, but also passes the caller's identity to do.
func GetAs[A any](path string, action auth.Action, do func(*http.Request, *auth.Identity) (A, error), query ...string) Route {
	return signedGet(path, action, func(r *http.Request, signed *auth.Request) (A, error) {
		return do(r, &signed.Identity)
	}, query)
}

// StreamFunc writes a successful response that consists of lines of JSON.
type StreamFunc func(http.ResponseWriter)

// Stream returns a read-only route whose response is a sequence of JSON lines of type A.
func Stream[A any](path string, action auth.Action, do func(*http.Request, *auth.Identity) (StreamFunc, error), query ...string) Route {
	x := GetAs(path, action, do, query...)
	x.Response, x.Streams = reflect.TypeFor[A](), true
	return x
}
