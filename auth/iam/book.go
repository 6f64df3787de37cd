package iam

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
)

// Book stores the entities of one kind: users, groups, roles, policies or providers. Its methods
// return any error from their callback f. Their own errors have the kind NotFound, Exists or, after
// repeated conflicts, Stale.
type Book[T any] struct {
	s      *Store
	kind   string // as in ARNs
	prefix string // prefix of unique IDs
	head   func(*T) *Entity
}

// tries is the maximum number of attempts for an update that conflicts with other updates.
const tries = 16

func (b *Book[T]) entities(account string) string { return "iam-" + b.kind + "-" + account }
func (b *Book[T]) names(account string) string    { return "iam-" + b.kind + "-names-" + account }

// ByID returns the entity with the given unique ID. An entity whose name is not reserved for it is
// treated as missing, because it could not be listed or have its permissions revoked.
func (b *Book[T]) ByID(account, id string) (*T, error) {
	return b.byID(b.s.docs.Snapshot(), account, id)
}

func (b *Book[T]) byID(from Snapshot, account, id string) (*T, error) {
	v, _, err := b.stored(from, account, id)
	if err != nil {
		return nil, err
	}
	if d, _ := from.Document(b.names(account), strings.ToLower(b.head(v).Name)); string(d.Value) != id {
		return nil, b.missing(id)
	}
	return v, nil
}

// stored returns the document stored under id, without checking the name reservation.
func (b *Book[T]) stored(from Snapshot, account, id string) (*T, uint64, error) {
	if id == "" {
		return nil, 0, b.missing(id)
	}
	v, revision, err := read[T](b.s, from, b.entities(account), id)
	if errs.Is(err, errs.NotFound) {
		err = b.missing(id)
	}
	return v, revision, err
}

func (b *Book[T]) missing(name string) error {
	return errs.E("iam", errs.NotFound, fmt.Sprintf("%s %s does not exist", b.kind, name))
}

// Get returns the entity with the given case-insensitive name.
func (b *Book[T]) Get(account, name string) (*T, error) {
	v, _, err := b.get(b.s.docs.Snapshot(), account, name)
	return v, err
}

func (b *Book[T]) get(from Snapshot, account, name string) (*T, uint64, error) {
	key := strings.ToLower(name)
	if key == "" {
		return nil, 0, b.missing(name)
	}
	reserved, ok := from.Document(b.names(account), key)
	if !ok {
		return nil, 0, b.missing(name)
	}
	v, revision, err := b.stored(from, account, string(reserved.Value))
	if err != nil {
		return nil, 0, err
	}
	if strings.ToLower(b.head(v).Name) != key { // The name is being assigned or released.
		return nil, 0, b.missing(name)
	}
	return v, revision, nil
}

// All returns the entities of an account, ascending by name.
func (b *Book[T]) All(account string) (list []*T, err error) {
	return b.List(account, "", math.MaxInt, nil)
}

// List returns up to limit entities for which keep returns true, or any entities if keep is nil.
// They are sorted by lowercase name, starting with the first name that is not less than first. List
// reads no entities beyond the last result.
func (b *Book[T]) List(account, first string, limit int, keep func(*T) bool) (list []*T, err error) {
	from := b.s.docs.Snapshot()
	for d := range documentsFrom(from, b.names(account), first) {
		if len(list) >= limit {
			break
		}
		v, _, err := b.get(from, account, d.Key)
		if err != nil && !errs.Is(err, errs.NotFound) {
			return nil, err
		}
		if err == nil && (keep == nil || keep(v)) {
			list = append(list, v)
		}
	}
	return list, nil
}

// Count returns the number of names reserved in the account.
func (b *Book[T]) Count(account string) (n int) {
	for range b.s.docs.Snapshot().Documents(b.names(account)) {
		n++
	}
	return n
}

// Create adds an entity, setting its unique ID and creation time.
func (b *Book[T]) Create(ctx context.Context, account string, v *T) (*T, error) {
	e := b.head(v)
	e.ID, e.Created = NewID(b.prefix), b.s.now().UTC().Truncate(time.Second)
	e.Path = cmp.Or(e.Path, "/")
	if err := b.reserve(ctx, account, e.Name, e.ID); err != nil {
		return nil, err
	}
	made, err := put(ctx, b.s, b.entities(account), e.ID, 0, v)
	if errs.Is(err, errs.Full) { // Do not let the reserved name count toward the account's limits.
		b.release(ctx, account, e.Name, e.ID)
	}
	if err != nil {
		return nil, err
	}
	if held, err := b.holds(ctx, account, e.Name, e.ID); err != nil || !held {
		if err != nil {
			return nil, err
		}
		_ = b.drop(ctx, account, e.ID) // The entity is unreachable anyway.
		return nil, b.taken(e.Name)
	}
	return made, nil
}

func (b *Book[T]) taken(name string) error {
	return errs.E("iam", errs.Exists, fmt.Sprintf("%s%s with name %s already exists.", strings.ToUpper(b.kind[:1]), b.kind[1:], name))
}

// reserve reserves a name for id. An existing reservation that has no matching entity is taken
// over: the request that made it either stopped halfway, or will later detect that it lost the
// name.
func (b *Book[T]) reserve(ctx context.Context, account, name, id string) error {
	key := strings.ToLower(name)
	for range tries {
		if err := b.s.docs.Refresh(ctx); err != nil {
			return err
		}
		from := b.s.docs.Snapshot()
		is, _ := from.Document(b.names(account), key)
		if string(is.Value) == id {
			return nil
		}
		if _, _, err := b.get(from, account, name); err == nil {
			return b.taken(name)
		} else if !errs.Is(err, errs.NotFound) {
			return err
		}
		_, err := b.s.docs.PutDocument(ctx, cluster.Document{Collection: b.names(account), Key: key, Revision: is.Revision, Value: []byte(id)})
		if !errs.Is(err, errs.Stale) {
			return err
		}
	}
	return b.busy(name)
}

func (b *Book[T]) busy(name string) error {
	return errs.E("iam", errs.Stale, fmt.Sprintf("%s %s was modified concurrently; try again", b.kind, name))
}

// holds reports whether name is still reserved for id. It is called after the entity has been
// written.
func (b *Book[T]) holds(ctx context.Context, account, name, id string) (bool, error) {
	if err := b.s.docs.Refresh(ctx); err != nil {
		return false, err
	}
	is, _ := b.s.docs.Snapshot().Document(b.names(account), strings.ToLower(name))
	return string(is.Value) == id, nil
}

// Change applies f to a copy of an entity, stores the result and returns it. f may be called
// several times and must not change the name.
func (b *Book[T]) Change(ctx context.Context, account, name string, f func(*T) error) (*T, error) {
	return b.change(ctx, account, name, b.get, f)
}

// ChangeByID is like Change, but identifies the entity by unique ID.
func (b *Book[T]) ChangeByID(ctx context.Context, account, id string, f func(*T) error) (*T, error) {
	return b.change(ctx, account, id, b.stored, f)
}

func (b *Book[T]) change(ctx context.Context, account, which string, find func(from Snapshot, account, which string) (*T, uint64, error), f func(*T) error) (*T, error) {
	for range tries {
		if err := b.s.docs.Refresh(ctx); err != nil {
			return nil, err
		}
		from := b.s.docs.Snapshot()
		is, revision, err := find(from, account, which)
		if err != nil {
			return nil, err
		}
		next, err := b.changed(ctx, from, account, b.head(is).ID, revision, f)
		if !errs.Is(err, errs.Stale) {
			return next, err
		}
	}
	return nil, b.busy(which)
}

func (b *Book[T]) changed(ctx context.Context, from Snapshot, account, id string, revision uint64, f func(*T) error) (*T, error) {
	d, ok := from.Document(b.entities(account), id)
	if !ok || d.Revision != revision {
		return nil, b.busy(id)
	}
	next, err := decode[T](d.Value)
	if err != nil {
		return nil, err
	}
	if err := applyChange(next, f); err != nil {
		return nil, err
	}

	var stored *T
	write := func() (err error) {
		stored, err = put(ctx, b.s, b.entities(account), id, revision, next)
		return err
	}
	user, isUser := any(next).(*User)
	if !isUser {
		err = write()
		return stored, err
	}
	was, _, err := read[User](b.s, from, b.entities(account), id)
	if err == nil {
		err = b.s.changeCredentials(ctx, from, account, was.credentials(), user.credentials(), write)
	}
	return stored, err
}

// Rename renames an entity and applies f to it.
func (b *Book[T]) Rename(ctx context.Context, account, name, to string, f func(*T) error) (*T, error) {
	is, err := b.Get(account, name)
	if err != nil {
		return nil, err
	}
	id, old := b.head(is).ID, b.head(is).Name
	if strings.EqualFold(old, to) {
		return b.Change(ctx, account, name, func(v *T) error { b.head(v).Name = to; return f(v) })
	}
	if err := b.reserve(ctx, account, to, id); err != nil {
		return nil, err
	}
	next, err := b.Change(ctx, account, name, func(v *T) error {
		if b.head(v).ID != id {
			return b.missing(name)
		}
		b.head(v).Name = to
		return f(v)
	})
	if err != nil {
		return nil, err
	}
	held, err := b.holds(ctx, account, to, id)
	if err != nil {
		return nil, err
	}
	if !held {
		return nil, b.restoreName(ctx, account, id, to, old)
	}
	b.release(ctx, account, old, id)
	return next, nil
}

// restoreName restores an entity's old name after the new name was taken concurrently. If the old
// name is also taken, it appends the entity's ID.
func (b *Book[T]) restoreName(ctx context.Context, account, id, to, old string) error {
	for _, name := range []string{old, old + "-" + id} {
		if err := b.reserve(ctx, account, name, id); errs.Is(err, errs.Exists) {
			continue
		} else if err != nil {
			return err
		}
		from := b.s.docs.Snapshot()
		_, revision, err := b.stored(from, account, id)
		if err == nil {
			_, err = b.changed(ctx, from, account, id, revision, func(v *T) error { b.head(v).Name = name; return nil })
		}
		if err != nil {
			return err
		}
		if held, err := b.holds(ctx, account, name, id); err != nil {
			return err
		} else if held {
			break
		}
	}
	return b.taken(to)
}

// Delete removes an entity unless f returns an error for it.
func (b *Book[T]) Delete(ctx context.Context, account, name string, f func(*T) error) error {
	for range tries {
		if err := b.s.docs.Refresh(ctx); err != nil {
			return err
		}
		is, revision, err := b.get(b.s.docs.Snapshot(), account, name)
		if err != nil {
			return err
		}
		if err := f(is); err != nil {
			return err
		}
		id := b.head(is).ID
		err = b.s.docs.DeleteDocument(ctx, b.entities(account), id, revision)
		if err == nil {
			b.release(ctx, account, name, id)
		}
		if !errs.Is(err, errs.Stale) {
			return err
		}
	}
	return b.busy(name)
}

func (b *Book[T]) drop(ctx context.Context, account, id string) error {
	d, ok := b.s.docs.Snapshot().Document(b.entities(account), id)
	if !ok {
		return nil
	}
	return b.s.docs.DeleteDocument(ctx, b.entities(account), id, d.Revision)
}

// release deletes the reservation of name for id. A failure is harmless, because a stale
// reservation is ignored.
func (b *Book[T]) release(ctx context.Context, account, name, id string) {
	key := strings.ToLower(name)
	if is, ok := b.s.docs.Snapshot().Document(b.names(account), key); ok && string(is.Value) == id {
		_ = b.s.docs.DeleteDocument(ctx, b.names(account), key, is.Revision)
	}
}

func (b *Book[T]) collections(account string) []string {
	return []string{b.names(account), b.entities(account)}
}
