package docstore

import (
	"bytes"
	"context"
	"strings"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
)

// Policy determines how a restore into a running cluster treats the documents of a collection. A
// backup always contains all collections.
type Policy uint8

const (
	// Local documents describe the cluster that wrote them, such as its nodes. They are not restored.
	Local Policy = iota + 1
	// Portable documents are created if they are missing, and replaced only if the operator asks to
	// overwrite.
	Portable
	// Merged documents hold key material. They are always merged, and never replaced.
	Merged
)

// RestoreOptions control how documents are restored.
type RestoreOptions struct {
	Overwrite bool
	// Rename replaces the IDs of the backup's operator account with those of this cluster's.
	Rename func(string) string
	// Keys returns a ring that encrypts with the cluster's active master key, and that also holds the
	// master keys of the backup.
	Keys Keys
	// Restrict, if set, removes revoked access from a document of the backup. It returns the value to
	// restore, or nil to omit the document, and an explanation of each change.
	Restrict func(saved cluster.Document, live Reader) (value []byte, reasons []string)
	// Removed, if set, lists the items within the current document that are lost if next overwrites it.
	Removed func(current, next cluster.Document) []Step
}

// Action is the outcome that a restore plans for one document.
type Action string

// The actions. Their values appear in the admin API.
const (
	Ignore    Action = ""          // The collection is Local, or RestoreOptions.Restrict omits the document.
	Keep      Action = "keep"      // The cluster's document stays as it is.
	Create    Action = "create"    // The document is missing from the cluster.
	Overwrite Action = "overwrite" // The backup's document replaces the cluster's.
	Merge     Action = "merge"     // Key material from the backup is added to the cluster's document.
	Remove    Action = "remove"    // An item is removed, because the backup does not have it.
	Skip      Action = "skip"      // The document cannot be restored; Step.Reason explains why.
)

// Step is the planned restore of one document.
type Step struct {
	Action  Action
	Noun    string
	Name    string
	Account string // The ID of the owning account, if the document has one.
	Reason  string
	// Differs is true if the action is Keep although the backup has another value.
	Differs bool
	// Revoked holds the explanations of RestoreOptions.Restrict.
	Revoked []string
	// Removed holds the result of RestoreOptions.Removed.
	Removed []Step

	document cluster.Document
}

// Writes reports whether the step changes the cluster.
func (s *Step) Writes() bool { return s.Action == Create || s.Action == Overwrite || s.Action == Merge }

// PlanRestore decides how to restore one document of a backup. It changes nothing.
func (c Catalog) PlanRestore(saved cluster.Document, live Reader, o RestoreOptions) Step {
	declared := c.Find(saved.Collection)
	if declared == nil {
		return Step{Action: Skip, Noun: "document", Name: saved.Collection + "/" + saved.Key, Reason: "this version of Ostraka does not support this kind of configuration entry"}
	}
	return declared.planRestore(saved, live, o)
}

// Restore restores one document of a backup, and returns the step that it took. If the document
// changes concurrently, Restore plans again, so a concurrent key rotation is never lost.
func (c Catalog) Restore(ctx context.Context, s Store, saved cluster.Document, o RestoreOptions) (step Step, err error) {
	attempt := func(live Reader) error {
		if step = c.PlanRestore(saved, live, o); !step.Writes() {
			return nil
		}
		_, err := s.PutDocument(ctx, step.document)
		return err
	}
	if err = attempt(s.Snapshot()); errs.Is(err, errs.Stale) {
		err = retry(ctx, s, attempt)
	}
	return step, err
}

func (c *Collection[T]) planRestore(saved cluster.Document, live Reader, o RestoreOptions) Step {
	if c.Restore == Local {
		return Step{}
	}
	if c.Restore == Portable {
		saved = c.renamed(saved, o.Rename)
	}
	current, exists := live.Document(saved.Collection, saved.Key)
	saved.Revision = current.Revision
	if exists && c.Preserve != nil {
		saved.Value = c.Preserve(current.Value, saved.Value)
	}
	step := c.describe(saved)
	isForeign := exists && c.owner(current) != "" && c.owner(current) != c.owner(saved)
	if o.Restrict != nil && c.Restore == Portable && !isForeign {
		value, reasons := o.Restrict(saved, live)
		step.Revoked = reasons
		if value == nil && saved.Value != nil {
			return step
		}
		saved.Value = value
		step.document = saved
	}
	switch {
	case c.Restore == Merged:
		c.planMerge(&step, live, o.Keys)
	case !exists:
		step.Action = Create
	case isForeign:
		step.Action, step.Reason = Skip, "it now belongs to account "+c.owner(current)
	case o.Overwrite && !bytes.Equal(current.Value, saved.Value):
		if step.Action, step.Reason = Overwrite, c.conflict(current, saved); step.Reason != "" {
			step.Action = Skip
		} else if o.Removed != nil {
			step.Removed = o.Removed(current, saved)
		}
	default:
		step.Action = Keep
		step.Differs = !bytes.Equal(c.plaintext(current, o.Keys), c.plaintext(saved, o.Keys))
	}
	return step
}

// plaintext returns the value of d with its secret decrypted, if that is possible, so that documents
// can be compared across a master key rotation.
func (c *Collection[T]) plaintext(d cluster.Document, keys Keys) []byte {
	if c.Secret == nil || keys == nil {
		return d.Value
	}
	v, err := c.Decode(d.Key, d.Value)
	if err != nil {
		return d.Value
	}
	*c.Secret.Field(v), err = c.Secret.Open(keys, d.Key, v)
	if err != nil {
		return d.Value
	}
	value, err := c.encode(v)
	if err != nil {
		return d.Value
	}
	return value
}

// conflict returns the reason why saved must not replace current, or "". A damaged document can
// always be replaced.
func (c *Collection[T]) conflict(current, saved cluster.Document) string {
	if c.Conflict == nil {
		return ""
	}
	was, err1 := c.Decode(current.Key, current.Value)
	next, err2 := c.Decode(saved.Key, saved.Value)
	if err1 != nil || err2 != nil {
		return ""
	}
	return c.Conflict(was, next)
}

// planMerge fills in the restore step for a document of a Merged collection. If a document cannot
// be read, it is left unchanged, because its key material may become readable again when a master
// key is imported.
func (c *Collection[T]) planMerge(step *Step, live Reader, keys Keys) {
	d := &step.document
	stored := *c
	stored.Name = d.Collection
	current, _, err := stored.Get(live, d.Key)
	var saved, merged *T
	if err == nil {
		saved, err = c.Decode(d.Key, d.Value)
	}
	if err == nil {
		merged, err = c.Merge(d.Key, current, saved, keys)
	}
	if err == nil && merged != nil {
		d.Value, err = c.encode(merged)
	}
	switch {
	case err != nil:
		step.Action, step.Reason = Skip, errs.Public(err)
	case merged == nil:
		step.Action = Keep
	case current == nil:
		step.Action = Create
	default:
		step.Action = Merge
	}
}

// renamed returns d as it applies to this cluster's operator account.
func (c *Collection[T]) renamed(d cluster.Document, rename func(string) string) cluster.Document {
	if account, _ := c.match(d.Collection); c.PerAccount {
		d.Collection = c.Name + rename(account)
	}
	if account, name, _ := strings.Cut(d.Key, "/"); c.AccountInKey {
		d.Key = rename(account) + "/" + name
	} else {
		d.Key = rename(d.Key)
	}
	d.Value = []byte(rename(string(d.Value)))
	return d
}

func (c *Collection[T]) describe(d cluster.Document) Step {
	step := Step{Noun: c.Noun, Name: d.Key, Account: c.owner(d), document: d}
	if c.PerAccount {
		step.Account, _ = c.match(d.Collection)
	} else if c.AccountInKey {
		step.Account, step.Name, _ = strings.Cut(d.Key, "/")
	}
	if c.Label != nil {
		if v, err := c.Decode(d.Key, d.Value); err == nil {
			step.Name = c.Label(d.Key, v)
		}
	}
	return step
}

// owner returns the ID of the account that owns d, or "" if that is not declared or d is damaged.
func (c *Collection[T]) owner(d cluster.Document) string {
	if c.Owner == nil {
		return ""
	}
	v, err := c.Decode(d.Key, d.Value)
	if err != nil {
		return ""
	}
	return c.Owner(v)
}
