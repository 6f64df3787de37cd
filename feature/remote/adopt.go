package remote

import (
	"context"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
)

// Adopt stores a remote that another store has used. Unlike Set, it does not contact the remote, and
// the secret key may be missing. It fails with errs.Precondition if the name belongs to another URL,
// and never replaces a remote with one that has no secret key.
func (r *Remotes) Adopt(ctx context.Context, q *adminapi.RemoteRequest) error {
	next, plain, err := parseRequest(q)
	if err != nil {
		return err
	}
	current, _, _ := collection.Get(r.env.Control.State(), q.Name) // A damaged document is replaced.
	if current != nil {
		if err := r.CheckURL(q.Name, next.URL); err != nil {
			return err
		}
		if q.SecretKey == "" {
			return nil
		}
		next.Created = current.Created
	}
	return r.store(ctx, q.Name, next, plain, feature.Condition{})
}

// CheckAdoption returns an error if the settings in q are invalid. It does not contact the remote.
func CheckAdoption(q *adminapi.RemoteRequest) error {
	next, plain, err := parseRequest(q)
	if err != nil {
		return err
	}
	config := next.config(plain)
	_, err = config.parseEndpoint()
	return err
}

// CheckURL returns an error of kind Precondition if a remote exists with another URL than the given one.
func (r *Remotes) CheckURL(name, url string) error {
	current, _, _ := collection.Get(r.env.Control.State(), name)
	if current != nil && current.URL != url {
		return errs.E(op, errs.Precondition, "the remote "+name+" has another URL than "+url)
	}
	return nil
}

// HasSecretKey reports whether a remote exists and has a readable secret key.
func (r *Remotes) HasSecretKey(name string) bool {
	config, err := r.config(name)
	return err == nil && config.Credentials.Secret != ""
}
