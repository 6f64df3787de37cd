package feature

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/internal/errs"
)

// Condition is the state that a document must be in for a write to proceed. The zero Condition
// allows any state.
type Condition struct {
	isSet    bool
	revision uint64 // 0 if the document must not exist
}

// AtRevision returns the condition that a document has the given revision. Revision 0 means that it
// does not exist.
func AtRevision(revision uint64) Condition { return Condition{isSet: true, revision: revision} }

// ConditionOf parses the header `If-None-Match: *` or `If-Match: "REVISION"` of an admin request.
// These are headers because a node of release 0.8.0 rejects a body with an unknown field.
func ConditionOf(r *http.Request) (Condition, error) {
	match := strings.Join(r.Header.Values("If-Match"), ",")
	noneMatch := strings.Join(r.Header.Values("If-None-Match"), ",")
	revision, err := strconv.ParseUint(strings.Trim(match, `"`), 10, 64)
	switch {
	case match == "" && noneMatch == "":
		return Condition{}, nil
	case match == "" && noneMatch == "*":
		return AtRevision(0), nil
	case noneMatch == "" && err == nil && revision > 0:
		return AtRevision(revision), nil
	}
	return Condition{}, errs.E("feature.ConditionOf", errs.Invalid, `the condition must be either If-None-Match: * or If-Match: "REVISION"`)
}

// Check returns an error unless a document with the given revision meets the condition. The
// argument subject names the document in the message, such as "remote dr".
func (c Condition) Check(subject string, revision uint64) error {
	if c.isSet && c.revision != revision {
		return c.unmet(subject)
	}
	return nil
}

func (c Condition) unmet(subject string) error {
	const op = "feature.Condition"
	if c.revision == 0 {
		return errs.E(op, errs.Exists, "the "+subject+" already exists: choose another name")
	}
	return errs.E(op, errs.Precondition, "another client has changed or removed the "+subject+": check it, and try again")
}

// SetIf stores a document if the current one meets the condition. Otherwise the error is of kind
// Exists if the document must not exist, and of kind Precondition if it must have a revision.
func SetIf[T any](ctx context.Context, c *docstore.Collection[T], s docstore.Store, key string, v *T, condition Condition) error {
	if !condition.isSet {
		return c.Set(ctx, s, key, v)
	}
	_, err := c.Put(ctx, s, key, condition.revision, v)
	if errs.Is(err, errs.Stale) {
		return condition.unmet(c.Noun + " " + key)
	}
	return err
}
