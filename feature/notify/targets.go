// Package notify manages event notification targets: their storage, their admin routes, and the
// protocol of each target type. Package upkeep/notify decides which events to deliver, and when.
//
// Only an operator can create a target, for an account whose buckets may then refer to it. A bucket
// owner therefore cannot make the server connect to an arbitrary address.
//
// Targets are control plane documents in a secret collection, whose values never reach gateways.
// Their tokens, passwords, client keys, and the paths and queries of webhooks are encrypted with the
// master keys.
package notify

import (
	"cmp"
	"context"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/upkeep/notify"
)

// Collection holds the targets. Its keys have the form ACCOUNT/NAME.
var Collection = &docstore.Collection[storedTarget]{
	Name: cluster.SecretCollection + "notify-target", Noun: "notification target", Restore: docstore.Portable, AccountInKey: true,
	Secret: &docstore.Secret[storedTarget]{
		Field:   func(k *storedTarget) *[]byte { return &k.Token },
		Context: func(key string, _ *storedTarget) crypt.Context { return tokenContext(key) },
	},
}

// State is a snapshot of the control plane. *cluster.State implements it.
type State = docstore.Reader

// Control changes the control plane. *cluster.Control implements it.
type Control = docstore.Writer

// Config holds the dependencies of Targets.
type Config struct {
	State   func() State
	Control Control
	Master  func() (*crypt.Keyring, error) // returns the master keys
	// Account returns the account ID for a canonical ID, or "" if the account is closed or does not
	// exist.
	Account func(canonical string) string
	Now     func() time.Time
	// MinIOMode reports whether new targets get MinIO's format by default. If nil, they do not.
	MinIOMode func() bool
	// AwaitedByImport, if set, reports whether a rule that is imported from MinIO needs a target. Such a
	// target also gets MinIO's format by default.
	AwaitedByImport func(account, name string) bool
}

// Targets manages the notification targets. It is safe for concurrent use.
type Targets struct {
	c Config
	// deferred, if set, stores the targets that ApplyMinIOEnv could not store during startup.
	deferred func(context.Context)
	// closing runs the Close calls of senders, which can wait for a broker.
	closing sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	opened  map[string]opened
	stopped bool // The server is shutting down, so no sender may be opened.
}

type opened struct {
	revision uint64
	hook     sender
}

// storedTarget is the stored form of a target.
type storedTarget struct {
	URL     string    `json:"url"`
	Token   []byte    `json:"token,omitempty"` // encrypted: the token, client key, query and path, joined by keySeparator
	Created time.Time `json:"created"`

	Format     string `json:"format,omitempty"` // empty for the format of AWS
	CA         string `json:"ca,omitempty"`
	Cert       string `json:"cert,omitempty"`
	KeyOnly    bool   `json:"key_only,omitempty"` // The field Token contains other secrets, but no token.
	SkipVerify bool   `json:"skip_verify,omitempty"`

	// HasQuery means that the URL's query is in Token.
	HasQuery bool `json:"has_query,omitempty"`
	// HasPath means that the URL's path is in Token.
	HasPath bool `json:"has_path,omitempty"`
	// URLSet is the time at which the target got its URL. Release 0.8.0 ignores and omits it.
	URLSet time.Time `json:"url_set,omitzero"`
}

const keySeparator = "\x00"

// settings returns the target's settings without its secrets.
func (s *storedTarget) settings() Settings {
	url, _ := splitQuery(s.URL)
	return Settings{URL: url, Format: cmp.Or(s.Format, formatAWS), CA: s.CA, Cert: s.Cert, SkipVerify: s.SkipVerify}
}

// Target describes a notification target.
type Target struct {
	Account, Name string
	Type          string
	Settings      // without the secrets, except for the path of a webhook
	HasToken      bool
	Created       time.Time
}

// New returns the targets that are stored in the control plane.
func New(c Config) *Targets { return &Targets{c: c, opened: map[string]opened{}} }

// Draft returns the targets of a private copy of the control plane, for a dry run.
func (t *Targets) Draft(plane *cluster.Control, account func(canonical string) string) *Targets {
	c := t.c
	c.State, c.Control, c.Account = func() State { return plane.State() }, plane, account
	return New(c)
}

var (
	validName    = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)
	validAccount = regexp.MustCompile(`^[0-9]{12}$`)
)

// tokenContext returns the encryption context of a target's token. It omits the account, whose ID
// can change when a backup is restored into another cluster.
func tokenContext(key string) crypt.Context {
	_, name, _ := strings.Cut(key, "/")
	return crypt.Context{"purpose": "notification target", "name": name}
}

// Has reports whether an account has a target with the given ARN. owner is the account's canonical
// ID.
func (t *Targets) Has(arn, owner string) bool {
	d, ok := t.find(arn, owner)
	if is, _ := bucket.ParseTarget(arn); ok && is.Type != "" {
		// Reject a MinIO ARN of the wrong type. A gateway cannot read the document and accepts any type,
		// so delivery does not depend on the type.
		stored, err := Collection.Decode(d.Key, d.Value)
		return err != nil || stored.URL == "" || schemeOf(stored.URL).kind == is.Type || strings.HasSuffix(d.Key, "/"+is.Name+"-"+is.Type)
	}
	return ok
}

// HasMinIOFormat reports whether the target with the given ARN receives messages in MinIO's format.
func (t *Targets) HasMinIOFormat(arn, owner string) bool {
	d, ok := t.find(arn, owner)
	if !ok {
		return false
	}
	stored, err := Collection.Decode(d.Key, d.Value)
	return err == nil && stored.Format == formatMinIO
}

// find returns the document of the target that an ARN refers to. MinIO allows the same name for
// targets of different types, so a MinIO ARN refers to NAME-TYPE if that exists, and else to NAME.
func (t *Targets) find(arn, owner string) (cluster.Document, bool) {
	is, ok := bucket.ParseTarget(arn)
	account := t.c.Account(owner)
	if !ok || is.Type == "" && is.Account != account {
		return cluster.Document{}, false
	}
	if is.Type != "" {
		if d, ok := t.c.State().Document(Collection.Name, account+"/"+is.Name+"-"+is.Type); ok {
			return d, true
		}
	}
	return t.c.State().Document(Collection.Name, account+"/"+is.Name)
}

// Target implements notify.Targets.
func (t *Targets) Target(arn, owner string) (string, notify.Target, error) {
	d, ok := t.find(arn, owner)
	if !ok {
		return "", nil, errs.E("targets", errs.NotFound, "notification target not found: "+arn)
	}
	hook, err := t.open(d)
	if err != nil {
		return d.Key, nil, err
	}
	return d.Key, hook, nil
}

// open returns the sender for a stored target. It reuses the sender until the document changes.
func (t *Targets) open(d cluster.Document) (sender, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if is := t.opened[d.Key]; is.hook != nil && is.revision == d.Revision {
		return is.hook, nil
	}
	if t.stopped {
		return nil, errs.E("targets", errs.Canceled, "the server is shutting down")
	}
	s, err := t.decrypt(d)
	if err != nil {
		return nil, err
	}
	hook, err := newSender(s)
	if err != nil {
		return nil, err
	}
	if was := t.opened[d.Key].hook; was != nil {
		t.closing.Go(was.Close)
	}
	t.opened[d.Key] = opened{d.Revision, hook}
	return hook, nil
}

func (t *Targets) store() docstore.Store {
	return docstore.Store{Writer: t.c.Control, Snapshot: func() docstore.Reader { return t.c.State() }}
}

// List returns all targets, sorted by account and name.
func (t *Targets) List() (list []Target) {
	for key, is := range Collection.All(t.c.State()) {
		account, name, _ := strings.Cut(key, "/")
		settings := is.settings()
		if is.HasPath {
			if s, err := t.Get(account, name); err == nil { // Otherwise the list shows the placeholder.
				settings.URL, _ = splitQuery(s.URL)
			}
		}
		list = append(list, Target{Account: account, Name: name, Type: schemeOf(is.URL).kind, Settings: settings,
			HasToken: len(is.Token) > 0 && !is.KeyOnly, Created: is.Created})
	}
	return list
}

// Names returns the names of an account's targets in ascending order.
func (t *Targets) Names(account string) (names []string) {
	for _, target := range t.List() {
		if target.Account == account {
			names = append(names, target.Name)
		}
	}
	return names
}

// Get returns the settings of a target, including its secrets.
func (t *Targets) Get(account, name string) (Settings, error) {
	d, ok := t.c.State().Document(Collection.Name, account+"/"+name)
	if !ok {
		return Settings{}, errTargetNotFound(account + "/" + name)
	}
	return t.decrypt(d)
}

func (t *Targets) decrypt(d cluster.Document) (Settings, error) {
	is, err := Collection.Decode(d.Key, d.Value)
	if err != nil {
		return Settings{}, err
	}
	secrets, err := Collection.Secret.Open(t.c.Master, d.Key, is)
	if err != nil {
		return Settings{}, err
	}
	s := is.settings()
	token, rest, _ := strings.Cut(string(secrets), keySeparator)
	key, rest, _ := strings.Cut(rest, keySeparator)
	query, path, _ := strings.Cut(rest, keySeparator)
	s.URL, s.Token, s.Key = is.URL, config.Secret(token), config.Secret(key)
	if is.HasPath {
		s.URL = replacePath(s.URL, path)
	}
	if is.HasQuery {
		s.URL = strings.TrimSuffix(s.URL, hiddenQuery) + "?" + query
	}
	return s, nil
}

// seal stores the URL and the secrets of s in the document to.
func (t *Targets) seal(key string, to *storedTarget, s Settings) error {
	shown, query := splitQuery(s.URL)
	shown, path := splitPath(shown)
	to.URL = shown
	to.HasQuery = query != ""
	to.HasPath = path != ""
	secrets := strings.TrimRight(strings.Join([]string{string(s.Token), string(s.Key), query, path}, keySeparator), keySeparator)
	if secrets == "" {
		return nil
	}
	master, err := t.c.Master()
	if err != nil {
		return err
	}
	Collection.Secret.Seal(master, key, to, []byte(secrets))
	to.KeyOnly = s.Token == ""
	return nil
}

// maxSettings limits the combined size of a target's certificates and secrets, in bytes.
const maxSettings = 32 << 10

// validate checks the name and settings of a target. It does not connect to the target.
func validate(name string, s Settings) error {
	switch {
	case !validName.MatchString(name):
		return invalid("a target name must have 1 to 64 characters: letters, digits, - and _")
	case len(s.Token)+len(s.CA)+len(s.Cert)+len(s.Key) > maxSettings:
		return invalid("the certificates and secrets of a target must not exceed 32 KiB in total")
	case strings.Contains(string(s.Token+s.Key), keySeparator):
		return invalid("a token, password or key must not contain a zero byte")
	}
	_, err := newSender(s)
	return err
}

// withFormat fills in a missing format with that of the existing target, or else with the default.
func (t *Targets) withFormat(account, name string, s Settings) Settings {
	current, _, _ := Collection.Get(t.c.State(), account+"/"+name) // A damaged document is replaced.
	switch {
	case s.Format != "":
	case current != nil:
		s.Format = current.settings().Format
	case t.c.MinIOMode != nil && t.c.MinIOMode(), t.c.AwaitedByImport != nil && t.c.AwaitedByImport(account, name):
		s.Format = formatMinIO
	default:
		s.Format = formatAWS
	}
	return s
}

// Apply is like Put, but it writes nothing if the target already has these settings.
func (t *Targets) Apply(ctx context.Context, account, name string, s Settings) (changed bool, err error) {
	if current, err := t.Get(account, name); err == nil && current == t.withFormat(account, name, s) {
		return false, nil
	}
	return true, t.Put(ctx, account, name, s)
}

// Put creates a target, or replaces its settings.
func (t *Targets) Put(ctx context.Context, account, name string, s Settings) error {
	return t.putIf(ctx, account, name, s, feature.Condition{})
}

// putIf is like Put, but stores the target only if the current one meets the condition.
func (t *Targets) putIf(ctx context.Context, account, name string, s Settings, condition feature.Condition) error {
	const op = "targets.Put"
	if !validAccount.MatchString(account) {
		return errs.E(op, errs.Invalid, "an account ID must have 12 digits")
	}
	if err := t.c.Control.Refresh(ctx); err != nil {
		return err
	}
	url, err := t.withStoredSecrets(account, name, s.URL)
	if err != nil {
		return err
	}
	s.URL = url
	s = t.withFormat(account, name, s)
	if err := validate(name, s); err != nil {
		return err
	}
	key := account + "/" + name
	next := &storedTarget{Created: t.c.Now().UTC(), CA: s.CA, Cert: s.Cert, SkipVerify: s.SkipVerify}
	if s.Format != formatAWS {
		next.Format = s.Format
	}
	if err := t.seal(key, next, s); err != nil {
		return err
	}
	next.URLSet = next.Created
	if current, _, _ := Collection.Get(t.c.State(), key); current != nil { // A damaged document is replaced.
		next.Created = current.Created
		if was, err := t.Get(account, name); err == nil && was.URL == s.URL {
			next.URLSet = current.URLSet
		}
	}
	return feature.SetIf(ctx, Collection, t.store(), key, next, condition)
}

// URLSetAt returns when a target got its URL, or the zero time if that is unknown.
func (t *Targets) URLSetAt(account, name string) time.Time {
	stored, _, _ := Collection.Get(t.c.State(), account+"/"+name)
	if stored == nil {
		return time.Time{}
	}
	return stored.URLSet
}

// Remove deletes a target. Its pending events are kept for an hour, in case the target is
// recreated.
func (t *Targets) Remove(ctx context.Context, account, name string) error {
	existed, err := Collection.Delete(ctx, t.store(), account+"/"+name)
	if err == nil && !existed {
		return errTargetNotFound(account + "/" + name)
	}
	return err
}

func errTargetNotFound(key string) error {
	account, name, _ := strings.Cut(key, "/")
	return errs.E("targets", errs.NotFound, "account "+account+" has no target "+name)
}

// Try sends a test event to a target.
func (t *Targets) Try(ctx context.Context, account, name string) error {
	d, ok := t.c.State().Document(Collection.Name, account+"/"+name)
	if !ok {
		return errTargetNotFound(account + "/" + name)
	}
	hook, err := t.open(d)
	if err == nil {
		err = hook.Send(ctx, notify.TestMessage(hook, t.c.Now()))
	}
	return err
}

// ARNs returns the ARNs by which a bucket can refer to the target: as a topic, a queue or a
// function.
func (t *Target) ARNs(region string) []string {
	is := bucket.Target{Region: region, Account: t.Account, Name: t.Name}
	return []string{is.ARN("sns"), is.ARN("sqs"), is.ARN("lambda")}
}

// MinIOARN returns the ARN by which a rule in MinIO's style refers to the target.
func (t *Target) MinIOARN() string {
	return bucket.Target{Name: cmp.Or(strings.TrimSuffix(t.Name, "-"+t.Type), t.Name), Type: t.Type}.ARN("sqs")
}

// closeEvery is the interval at which the connections of removed and changed targets are closed.
const closeEvery = 10 * time.Second

// closeUnused closes the senders of removed and changed targets periodically, and all senders when
// ctx is done.
func (t *Targets) closeUnused(ctx context.Context) {
	for running := true; running; {
		running = retry.Sleep(ctx, tick.Next(closeEvery))
		t.mu.Lock()
		t.stopped = !running
		for key, is := range t.opened {
			if d, ok := t.c.State().Document(Collection.Name, key); t.stopped || !ok || d.Revision != is.revision {
				t.closing.Go(is.hook.Close)
				delete(t.opened, key)
			}
		}
		t.mu.Unlock()
	}
	t.closing.Wait()
}
