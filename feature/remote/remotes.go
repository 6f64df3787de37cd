// Package remote stores the addresses and credentials of other S3 stores, and reads from them.
//
// Only an operator can define a remote, so a bucket owner cannot make the server connect to an
// arbitrary address. Remotes are control plane documents in a secret collection, whose values never
// reach gateways. Their secret keys are encrypted with the master keys.
//
// A Client writes only through Bucket.Do. It does not decide what to copy or delete.
package remote

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
)

// collection holds the remotes by name.
var collection = &docstore.Collection[storedRemote]{
	Name: cluster.SecretCollection + "remote", Noun: "remote", Restore: docstore.Portable,
	Conflict: func(live, saved *storedRemote) string {
		if live.URL != saved.URL { // Imports and replication rules rely on the store behind the name.
			return "the remote now has a different URL than in the backup; to change the URL, run `ostraka admin remote set`"
		}
		return ""
	},
	Secret: &docstore.Secret[storedRemote]{
		Field: func(r *storedRemote) *[]byte { return &r.Secrets },
		Context: func(name string, _ *storedRemote) crypt.Context {
			return crypt.Context{"purpose": "remote", "name": name}
		},
	},
}

// storedRemote is the stored form of a remote.
type storedRemote struct {
	URL       string    `json:"url"`
	Region    string    `json:"region,omitempty"`
	AccessKey string    `json:"access_key"`
	Secrets   []byte    `json:"secrets"` // the encrypted JSON of secrets
	CA        string    `json:"ca,omitempty"`
	Created   time.Time `json:"created"`

	Proxy      string `json:"proxy,omitempty"` // without the user name and password
	Addressing string `json:"addressing,omitempty"`
}

type secrets struct {
	SecretKey    string `json:"secret_key"`
	SessionToken string `json:"session_token,omitempty"`
	Proxy        string `json:"proxy,omitempty"` // with the user name and password
}

// Remotes manages the remotes. It is safe for concurrent use.
type Remotes struct {
	env    feature.Env
	master docstore.Keys
}

// New returns the remotes that are stored in the control plane. master returns the master keys.
func New(env feature.Env, master docstore.Keys) *Remotes { return &Remotes{env, master} }

// Guard reports whether a remote is in use. It returns an error that explains why the remote cannot
// be removed or, if removing is false, why its URL cannot be changed.
type Guard func(name string, removing bool) error

type grantRoute = func(*http.Request, *adminapi.RemoteGrantRequest) (*adminapi.RemoteList, error)

// Module returns the feature that manages remotes.
func (r *Remotes) Module(guard Guard) feature.Module {
	set := func(req *http.Request, q *adminapi.RemoteRequest) (*adminapi.RemoteList, error) {
		condition, err := feature.ConditionOf(req)
		if err != nil {
			return nil, err
		}
		if err := r.setIf(req.Context(), q, guard, condition); err != nil {
			return nil, err
		}
		return r.list(req)
	}
	setKeys := func(req *http.Request, q *adminapi.RemoteKeysRequest) (*adminapi.RemoteList, error) {
		condition, err := feature.ConditionOf(req)
		if err != nil {
			return nil, err
		}
		if err := r.setKeys(req.Context(), q, guard, condition); err != nil {
			return nil, err
		}
		return r.list(req)
	}
	remove := func(req *http.Request, q *adminapi.RemoteName) (*adminapi.RemoteList, error) {
		if err := r.remove(req.Context(), q.Name, guard); err != nil {
			return nil, err
		}
		return r.list(req)
	}
	test := func(req *http.Request, q *adminapi.RemoteName) (*adminapi.RemoteList, error) {
		if err := r.test(req.Context(), q.Name); err != nil {
			return nil, err
		}
		return r.list(req)
	}
	changeGrant := func(change func(context.Context, *adminapi.RemoteGrantRequest) error) grantRoute {
		return func(req *http.Request, q *adminapi.RemoteGrantRequest) (*adminapi.RemoteList, error) {
			if err := change(req.Context(), q); err != nil {
				return nil, err
			}
			return r.list(req)
		}
	}
	return feature.Module{
		Name: "remote", Collections: docstore.Catalog{collection, grants},
		Jobs: []feature.Job{Grants{Env: r.env}.upgradePairs},
		Routes: []admin.Route{
			// Lists the registered S3 stores and their grants.
			admin.Get("remotes", "admin:ListRemotes", r.list),
			// Creates or replaces a remote. Fails with 412 if it is unreachable or rejects the credentials,
			// or if its URL changes while an import or a replication rule uses it. Accepts a [condition](#conditions).
			admin.Post("remotes/set", "admin:SetRemote", set).WithSecrets(),
			// Replaces the credentials of a remote, and keeps its other settings. Fails with 412 if the
			// remote is unreachable or rejects the new credentials. Accepts a [condition](#conditions).
			admin.Post("remotes/set-keys", "admin:SetRemote", setKeys).WithSecrets(),
			// Connects to a remote with its stored settings, and changes nothing. Fails with 412 if the
			// remote is unreachable or rejects the credentials.
			admin.Post("remotes/test", "admin:SetRemote", test),
			// Reports whether the bucket `bucket` exists at the remote `remote`, and whether it is versioned
			// and has objects. Fails with 412 if the remote is unreachable or denies access.
			admin.Get("remotes/bucket", "admin:GrantRemote", r.inspectBucket, "remote", "bucket"),
			// Removes a remote. Fails with 412 while an import or a replication rule uses it.
			admin.Post("remotes/remove", "admin:RemoveRemote", remove),
			// Allows an account to replicate to buckets of a remote.
			admin.Post("remotes/grant", "admin:GrantRemote", changeGrant(Grants{Env: r.env}.grant)),
			// Revokes a grant.
			admin.Post("remotes/revoke", "admin:GrantRemote", changeGrant(Grants{Env: r.env}.revoke)),
		},
	}
}

func (r *Remotes) list(*http.Request) (*adminapi.RemoteList, error) {
	if r.env.IsGateway() {
		return nil, errs.E(op, errs.Precondition, "gateways do not store remotes: send the request to a storage node")
	}
	list := []adminapi.Remote{}
	state := r.env.Control.State()
	for name, x := range collection.All(state) {
		document, _ := state.Document(collection.Name, name)
		list = append(list, adminapi.Remote{Name: name, URL: x.URL, Region: x.Region, AccessKey: x.AccessKey, HasCA: x.CA != "", Created: x.Created,
			Proxy: x.Proxy, Addressing: x.Addressing, Grants: Grants{Env: r.env}.list(name), Revision: document.Revision})
	}
	return &adminapi.RemoteList{Remotes: list}, nil
}

var (
	validName   = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]{0,63}$`)
	validRegion = regexp.MustCompile(`^[A-Za-z0-9_.-]{0,64}$`)
)

var errMissingKeys = errs.E(op, errs.Invalid, "a remote requires an access key and a secret key")

// parseRequest validates the settings of a remote, except for its secret key.
func parseRequest(q *adminapi.RemoteRequest) (next *storedRemote, plain secrets, err error) {
	u, err := url.Parse(q.URL)
	switch {
	case !validName.MatchString(q.Name):
		return nil, plain, errs.E(op, errs.Invalid, "a remote name must have 1 to 64 letters, digits, - and _, and start with a letter or digit")
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil ||
		strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "":
		return nil, plain, errs.E(op, errs.Invalid, "a remote URL must have the form https://HOST[:PORT] or http://HOST[:PORT], without a bucket or credentials")
	case !validRegion.MatchString(q.Region):
		return nil, plain, errs.E(op, errs.Invalid, "a region must have at most 64 letters, digits, dots, - and _")
	case strings.Contains(q.CA, "PRIVATE KEY"):
		return nil, plain, errs.E(op, errs.Invalid, "the CA file is stored unencrypted and must not contain a private key: pass a file with only certificates")
	case q.AccessKey == "":
		return nil, plain, errMissingKeys
	}
	next = &storedRemote{URL: u.Scheme + "://" + u.Host, Region: q.Region, AccessKey: q.AccessKey, CA: q.CA, Created: time.Now().UTC()}
	plain = secrets{SecretKey: q.SecretKey, SessionToken: q.SessionToken}
	if q.Addressing != "auto" {
		next.Addressing = q.Addressing
	}
	if q.Proxy != "" {
		proxy, err := parseProxy(q.Proxy)
		if err != nil {
			return nil, plain, err
		}
		next.Proxy, plain.Proxy = proxy.Scheme+"://"+proxy.Host, proxy.String()
	}
	return next, plain, nil
}

// Set creates or replaces a remote, after checking that the remote accepts the credentials.
func (r *Remotes) Set(ctx context.Context, q *adminapi.RemoteRequest, guard Guard) error {
	return r.setIf(ctx, q, guard, feature.Condition{})
}

// setIf is like Set, but stores the remote only if the current one meets the condition.
func (r *Remotes) setIf(ctx context.Context, q *adminapi.RemoteRequest, guard Guard, condition feature.Condition) error {
	next, plain, err := parseRequest(q)
	if err != nil {
		return err
	}
	if q.SecretKey == "" {
		return errMissingKeys
	}
	if err := r.env.Control.Refresh(ctx); err != nil {
		return err
	}
	current, revision, _ := collection.Get(r.env.Control.State(), q.Name)
	if err := condition.Check("remote "+q.Name, revision); err != nil {
		return err
	}
	if current != nil { // A damaged document is replaced.
		if next.Created = current.Created; current.URL != next.URL {
			if err := guard(q.Name, false); err != nil {
				return err
			}
		}
	}
	client, err := NewClient(next.config(plain))
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.checkCredentials(ctx); err != nil {
		return err
	}
	if err := r.store(ctx, q.Name, next, plain, condition); err != nil || current == nil {
		return err
	}
	return Grants{Env: r.env}.move(ctx, q.Name, current.URL, next.URL)
}

// store encrypts the secrets of a remote, and stores it.
func (r *Remotes) store(ctx context.Context, name string, next *storedRemote, plain secrets, condition feature.Condition) error {
	master, err := r.master()
	if err != nil {
		return err
	}
	raw, err := json.Marshal(plain)
	if err != nil {
		return errs.As(op, errs.Internal, err)
	}
	collection.Secret.Seal(master, name, next, raw)
	return feature.SetIf(ctx, collection, docstore.On(r.env.Control), name, next, condition)
}

// setKeys replaces only the credentials of a remote. A client cannot do that with Set, because it
// cannot read the remote's CA certificates and proxy password.
func (r *Remotes) setKeys(ctx context.Context, q *adminapi.RemoteKeysRequest, guard Guard, condition feature.Condition) error {
	if err := r.env.Control.Refresh(ctx); err != nil {
		return err
	}
	revision := r.Revision(q.Name) // It is read first, so that it is not newer than the settings.
	current, err := r.config(q.Name)
	if err != nil {
		return err
	}
	if err := condition.Check("remote "+q.Name, revision); err != nil {
		return err
	}

	// The check of the keys can take long, and the write must not undo a change or removal during it.
	return r.setIf(ctx, &adminapi.RemoteRequest{
		Name:         q.Name,
		URL:          current.URL,
		Region:       current.Region,
		AccessKey:    q.AccessKey,
		SecretKey:    q.SecretKey,
		SessionToken: q.SessionToken,
		CA:           current.CA,
		Proxy:        current.Proxy,
		Addressing:   current.Addressing,
	}, guard, feature.AtRevision(revision))
}

// test repeats the check of Set for a stored remote.
func (r *Remotes) test(ctx context.Context, name string) error {
	client, err := r.Connect(ctx, name)
	if err != nil {
		return err
	}
	defer client.Close()
	return client.checkCredentials(ctx)
}

func (r *Remotes) remove(ctx context.Context, name string, guard Guard) error {
	if err := r.env.Control.Refresh(ctx); err != nil {
		return err
	}
	if err := guard(name, true); err != nil {
		return err
	}
	if err := (Grants{Env: r.env}).removeAll(ctx, name); err != nil {
		return err
	}
	existed, err := collection.Delete(ctx, docstore.On(r.env.Control), name)
	if err == nil && !existed {
		return errNoRemote(name)
	}
	return err
}

func errNoRemote(name string) error {
	return errs.E(op, errs.NotFound, "there is no remote named "+name+": create it with `ostraka admin remote set`")
}

// Exists reports whether this process knows a remote with the given name.
func (r *Remotes) Exists(name string) bool {
	_, ok := r.env.Control.State().Document(collection.Name, name)
	return ok
}

// Connect returns a client for a remote. The caller must close it. If the remote gets new credentials
// for the same URL, the client uses them for its following requests.
func (r *Remotes) Connect(ctx context.Context, name string) (*Client, error) {
	if err := r.env.Control.Refresh(ctx); err != nil {
		return nil, err
	}
	revision := r.Revision(name)
	config, err := r.config(name)
	if err != nil {
		return nil, err
	}
	c, err := NewClient(config)
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex // guards revision and config
	c.renewed = func() auth.Credentials {
		latest := r.Revision(name)
		mu.Lock()
		defer mu.Unlock()
		if latest != revision {
			if next, err := r.config(name); err == nil {
				if revision = latest; next.URL == config.URL { // The keys of one store never go to another.
					config = next
				}
			}
		}
		return config.Credentials
	}
	return c, nil
}

// config returns the decrypted settings of a remote.
func (r *Remotes) config(name string) (Config, error) {
	stored, _, err := collection.Get(r.env.Control.State(), name)
	if err != nil {
		return Config{}, err
	}
	if stored == nil {
		return Config{}, errNoRemote(name)
	}
	raw, err := collection.Secret.Open(r.master, name, stored)
	if err != nil {
		return Config{}, err
	}
	var plain secrets
	if json.Unmarshal(raw, &plain) != nil { // The cause is dropped because it may quote the key.
		return Config{}, errs.E(op, errs.Corrupt, "the credentials of the remote "+name+" are damaged: set them again")
	}
	return stored.config(plain), nil
}

func (s *storedRemote) config(plain secrets) Config {
	return Config{URL: s.URL, Region: s.Region, CA: s.CA, Proxy: plain.Proxy, Addressing: s.Addressing,
		Credentials: auth.Credentials{AccessKeyID: s.AccessKey, Secret: plain.SecretKey, SessionToken: plain.SessionToken}}
}
