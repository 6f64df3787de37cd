package iceberg

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// failure is an error in the form of the REST specification.
type failure struct {
	Message string `json:"message"`
	Type    string `json:"type"`
	Code    int    `json:"code"`
}

// Error implements error.
func (f *failure) Error() string { return f.Message }

func fail(code int, typ, format string, args ...any) error {
	return &failure{fmt.Sprintf(format, args...), typ, code}
}

func badRequest(format string, args ...any) error {
	return fail(http.StatusBadRequest, "BadRequestException", format, args...)
}

func unauthorized(message string) error {
	return fail(http.StatusUnauthorized, "NotAuthorizedException", "%s", message)
}

// tooManyRequests rejects a request before it has changed anything.
func tooManyRequests(message string) error {
	return fail(http.StatusTooManyRequests, "TooManyRequestsException", "%s", message)
}

func (k kind) title() string { return strings.ToUpper(string(k[:1])) + string(k[1:]) }

func notFound(k kind, levels []string) error {
	return fail(http.StatusNotFound, "NoSuch"+k.title()+"Exception", "%s does not exist: %s", k.title(), strings.Join(levels, "."))
}

func alreadyExists(k kind, levels []string) error {
	return fail(http.StatusConflict, "AlreadyExistsException", "%s already exists: %s", k.title(), strings.Join(levels, "."))
}

// nameTaken rejects a new table or view of the kind wanted. Like the other conflicts, it has the wording
// that Iceberg's compatibility kit matches.
func nameTaken(existing, wanted kind, levels []string) error {
	if existing == wanted {
		return alreadyExists(existing, levels)
	}
	return fail(http.StatusConflict, "AlreadyExistsException", "%s with same name already exists: %s", existing.title(), strings.Join(levels, "."))
}

func isCorrupt(err error) bool { return errs.Is(err, errs.Corrupt) }

// explain converts an error into a response. commit is true for a request that commits to a table or
// view. Its clients delete the commit's files after a 4xx status, so any doubt results in 500.
func explain(err error, commit bool) *failure {
	var f *failure
	switch kind, message := errs.KindOf(err), errs.Public(err); {
	case kind == errs.Unknown && commit:
		return &failure{message, "CommitStateUnknownException", http.StatusInternalServerError}
	case kind == errs.Unknown:
		return &failure{message, "InternalServerError", http.StatusInternalServerError}
	case errors.As(err, &f):
		return f
	case kind == errs.Denied, errors.Is(err, object.ErrQuotaExceeded), errors.Is(err, object.ErrAccountQuota):
		return &failure{message, "ForbiddenException", http.StatusForbidden}
	case kind == errs.Invalid:
		return &failure{message, "BadRequestException", http.StatusBadRequest}
	case errors.Is(err, object.ErrNoSuchBucket):
		return &failure{message, "NoSuchWarehouseException", http.StatusNotFound}
	case kind == errs.Conflict && commit:
		return &failure{message, "CommitFailedException", http.StatusConflict}
	case commit:
		return &failure{message, "CommitStateUnknownException", http.StatusInternalServerError}
	case kind == errs.Internal, kind == errs.Corrupt:
		return &failure{message, "InternalServerError", http.StatusInternalServerError}
	default:
		return &failure{message, "ServiceUnavailableException", http.StatusServiceUnavailable}
	}
}
