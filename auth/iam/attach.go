package iam

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// A managed policy and the entities that use it are separate documents, which are updated one at a
// time. This protocol prevents references to a deleted policy:
//
//	attach                    delete
//	1 write the attachment    1 mark the policy as being deleted
//	2 look up the policy      2 look for attachments
//	3 clear any mark          3 delete the policy if it is still marked
//
// If the two operations race, at least one sees the other. Either the attachment is written before
// step 2 of the delete, and the policy is kept, or the attach finds the policy marked or deleted.
//
// For a permissions boundary, step 1 only records the new boundary as proposed, and the previous
// boundary applies until step 3. Otherwise, if the new boundary's policy were deleted, the entity
// would be denied everything.

// Holders stores entities that can have policies: users, groups or roles.
type Holders[T any] struct {
	Book[T]
	uses func(*T) uses
}

// uses points to the fields in which an entity references managed policies.
type uses struct {
	*Grants
	*Bounds
}

// followUpTimeout limits steps 2 and 3 of the protocol above, which run even if the caller has
// canceled its context.
const followUpTimeout = 30 * time.Second

func detachedContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), followUpTimeout)
}

// Create is like Book.Create for an entity with policies. It returns a NotFound error if one of the
// policies has been deleted.
func (h *Holders[T]) Create(ctx context.Context, account string, v *T) (*T, error) {
	made, err := h.Book.Create(ctx, account, v)
	if err != nil {
		return nil, err
	}
	ctx, cancel := detachedContext(ctx)
	defer cancel()
	has := h.uses(made)
	for _, ref := range append([]string{has.Boundary}, has.Attached...) {
		if err := h.s.keep(ctx, account, ref); err != nil {
			if left := h.drop(ctx, account, h.head(made).ID); left != nil {
				// The entity could not be removed. If its boundary is the deleted policy, all its
				// requests are denied.
				return nil, left
			}
			return nil, err
		}
	}
	return made, nil
}

// Attach attaches a managed policy to the named entity. f returns a reference to the policy, in the
// format of Grants.Attached.
func (h *Holders[T]) Attach(ctx context.Context, account, name string, f func(*T) (ref string, err error)) error {
	ref := ""
	v, err := h.Change(ctx, account, name, func(v *T) (err error) {
		if ref, err = f(v); err == nil && !slices.Contains(h.uses(v).Attached, ref) {
			h.uses(v).Attached = append(h.uses(v).Attached, ref)
		}
		return err
	})
	if err != nil {
		return err
	}
	ctx, cancel := detachedContext(ctx)
	defer cancel()
	if err = h.s.keep(ctx, account, ref); errs.Is(err, errs.NotFound) {
		_, undo := h.ChangeByID(ctx, account, h.head(v).ID, func(v *T) error {
			h.uses(v).Detach(ref)
			return nil
		})
		if undo != nil && !errs.Is(undo, errs.NotFound) {
			return undo
		}
	}
	return err
}

// Detach removes a managed policy and reports whether it was attached.
func (g *Grants) Detach(ref string) bool {
	i := slices.Index(g.Attached, ref)
	if i >= 0 {
		g.Attached = slices.Delete(g.Attached, i, i+1)
	}
	return i >= 0
}

// Bound sets the named entity's permissions boundary to the managed policy that f returns. An empty
// reference removes the boundary.
func (h *Holders[T]) Bound(ctx context.Context, account, name string, f func(*T) (ref string, err error)) error {
	ref := ""
	v, err := h.Change(ctx, account, name, func(v *T) (err error) {
		if ref, err = f(v); err != nil {
			return err
		}
		*h.uses(v).Bounds = Bounds{Boundary: h.uses(v).Boundary, Proposed: ref}
		if ref == "" || provided(ref) != nil {
			*h.uses(v).Bounds = Bounds{Boundary: ref}
		}
		return nil
	})
	if err != nil || h.uses(v).Proposed == "" {
		return err
	}
	ctx, cancel := detachedContext(ctx)
	defer cancel()
	gone := h.s.keep(ctx, account, ref)
	_, err = h.ChangeByID(ctx, account, h.head(v).ID, func(v *T) error {
		b := h.uses(v).Bounds
		switch {
		case b.Proposed != ref:
			return h.busy(name)
		case gone != nil:
			b.Proposed = ""
		default:
			*b = Bounds{Boundary: ref}
		}
		return nil
	})
	return cmp.Or(gone, err)
}

// keep cancels any pending deletion of a policy that has just been attached. It returns a NotFound
// error if the policy is already deleted.
func (s *Store) keep(ctx context.Context, account, ref string) error {
	if ref == "" || provided(ref) != nil {
		return nil
	}
	if err := s.docs.Refresh(ctx); err != nil {
		return err
	}
	m, err := s.Policies.ByID(account, ref)
	if err != nil || m.Deleting == "" {
		return err
	}
	_, err = s.Policies.ChangeByID(ctx, account, ref, func(m *Managed) error {
		m.Deleting = ""
		return nil
	})
	return err
}

// DeletePolicy deletes a managed policy unless f returns an error. It returns a Precondition error
// if the policy is in use.
func (s *Store) DeletePolicy(ctx context.Context, account, name string, f func(*Managed) error) error {
	mark := rand.Text()
	for range tries {
		m, err := s.Policies.Change(ctx, account, name, func(m *Managed) error {
			m.Deleting = mark
			return f(m)
		})
		if err != nil {
			return err
		}
		used, err := s.used(ctx, account, m.ID)
		if used || err != nil {
			_, _ = s.Policies.ChangeByID(ctx, account, m.ID, func(m *Managed) error {
				// A leftover mark is harmless.
				if m.Deleting == mark {
					m.Deleting = ""
				}
				return nil
			})
			if used {
				err = errs.E("iam", errs.Precondition, "Cannot delete a policy attached to entities.")
			}
			return err
		}
		err = s.Policies.Delete(ctx, account, name, func(is *Managed) error {
			if is.ID != m.ID || is.Deleting != mark {
				return s.Policies.busy(name)
			}
			return nil
		})
		if !errs.Is(err, errs.Stale) {
			return err
		}
	}
	return s.Policies.busy(name)
}

// used reports whether any entity uses a policy. It also cancels any pending change that would make
// the policy a permissions boundary (Bounds.Proposed).
func (s *Store) used(ctx context.Context, account, ref string) (bool, error) {
	if err := s.docs.Refresh(ctx); err != nil {
		return false, err
	}
	for _, has := range []func(context.Context, string, string) (bool, error){s.Users.have, s.Groups.have, s.Roles.have} {
		if yes, err := has(ctx, account, ref); yes || err != nil {
			return yes, err
		}
	}
	return false, nil
}

func (h *Holders[T]) have(ctx context.Context, account, ref string) (bool, error) {
	all, err := h.All(account)
	if err != nil {
		return false, err
	}
	for _, v := range all {
		if h.uses(v).Proposed == ref {
			v, err = h.ChangeByID(ctx, account, h.head(v).ID, func(v *T) error {
				if b := h.uses(v).Bounds; b.Proposed == ref {
					b.Proposed = ""
				}
				return nil
			})
			if errs.Is(err, errs.NotFound) {
				continue
			} else if err != nil {
				return false, err
			}
		}
		if has := h.uses(v); has.Boundary == ref || slices.Contains(has.Attached, ref) {
			return true, nil
		}
	}
	return false, nil
}

// Usage counts the entities that use each managed policy, keyed by the references in
// Grants.Attached. The maps are shared between callers and must not be modified.
func (s *Store) Usage(account string) (attached, bounding map[string]int, err error) {
	mark := s.docs.Snapshot().DocumentsMark()
	if u := s.usage.Load(); u != nil && u.mark == mark && u.account == account {
		return u.attached, u.bounding, nil
	}
	attached, bounding = map[string]int{}, map[string]int{}
	for _, count := range []func(string, map[string]int, map[string]int) error{s.Users.count, s.Groups.count, s.Roles.count} {
		if err := count(account, attached, bounding); err != nil {
			return nil, nil, err
		}
	}
	s.usage.Store(&policyUsage{mark, account, attached, bounding})
	return attached, bounding, nil
}

// policyUsage is the latest result of Usage, which every page of a policy listing needs. It is
// valid until a document changes.
type policyUsage struct {
	mark               any
	account            string
	attached, bounding map[string]int
}

func (h *Holders[T]) count(account string, attached, bounding map[string]int) error {
	all, err := h.All(account)
	for _, v := range all {
		for _, ref := range h.uses(v).Attached {
			attached[ref]++
		}
		if b := h.uses(v).Boundary; b != "" {
			bounding[b]++
		}
	}
	return err
}
