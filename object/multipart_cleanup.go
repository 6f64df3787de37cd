package object

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/metadata"
)

// This file cleans up after completed uploads, asynchronously to the request that completed them.
// If that is skipped or interrupted, healing releases replaced data with ClearPart, and DropParts
// removes the other leftovers when the object is deleted.

// ClearCompleted drops the part registers of a completed upload that are not in its manifest. For
// parts that are in the manifest and were uploaded more than once, it releases the superseded data.
func (s *Store) ClearCompleted(ctx context.Context, b Bucket, key []byte, id metadata.UploadID, manifest *metadata.Data) error {
	const op = "ClearCompleted"
	loc, err := s.locateIn(op, b, key)
	if err != nil {
		return err
	}
	u := s.multipart(op, loc, id)
	st, err := u.read(ctx)
	if err != nil || st == nil || st.Current.Status != metadata.UploadCompleted {
		return err
	}
	parts, err := s.manifestOf(ctx, op, loc, id, manifest, nil)
	if err != nil {
		return err
	}
	inManifest := make(map[int]*manifestPart, len(parts))
	for i := range parts {
		inManifest[parts[i].info.Number] = &parts[i]
	}
	var reuploaded, unused []int
	err = u.eachPart(ctx, 1, func(n int, st *metadata.State) bool {
		switch want, ok := inManifest[n]; {
		case !ok:
			unused = append(unused, n)
		case st.Current.Data.ID != want.data.ID || st.Current.Seq > 1:
			// Seq counts the uploads of the part; only a reuploaded part has leftover data
			reuploaded = append(reuploaded, n)
		}
		return true
	})
	if err != nil {
		return err
	}
	// A re-encoding replaces every part of an open upload, so this list can be long.
	if err := u.updateParts(ctx, reuploaded, func(n int) decideFunc { return keepOnly(inManifest[n]) }); err != nil {
		return err
	}
	return u.dropParts(ctx, unused)
}

// ClearPart is like ClearCompleted for the part at address a. It does nothing unless the part has
// replaced data, and its upload is completed.
func (s *Store) ClearPart(ctx context.Context, a metadata.Address) error {
	const op = "ClearPart"
	b, ok, err := s.bucketOfID(ctx, op, a.Bucket)
	if err != nil || !ok {
		return err
	}
	loc, err := s.locateIn(op, b, a.Key)
	if err != nil {
		return err
	}
	view, err := s.read(ctx, op, loc, a, metadata.ReadOptions{})
	if err != nil || partData(view.State) == nil || len(view.State.Dead) == 0 {
		return err
	}

	u := s.multipart(op, loc, a.Upload)
	st, err := u.read(ctx)
	if err != nil || st == nil || st.Current.Status != metadata.UploadCompleted {
		return err
	}
	result := st.Current.Completed
	if result == nil || result.Manifest == nil || result.Upload != u.id {
		return nil
	}
	parts, err := s.manifestOf(ctx, op, loc, u.id, result.Manifest, nil)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(parts, func(p manifestPart) bool { return p.info.Number == int(a.Part) })
	if i < 0 {
		return u.dropParts(ctx, []int{int(a.Part)})
	}
	_, err = s.update(ctx, op, loc, a, metadata.Operation{}, keepOnly(&parts[i]))
	return err
}

// DropParts drops part registers of an upload whose object was deleted. It also works while the
// bucket is being deleted, and does nothing if the bucket no longer exists.
func (s *Store) DropParts(ctx context.Context, bucket uint64, key []byte, id metadata.UploadID, numbers []int) error {
	const op = "DropParts"
	b, ok, err := s.bucketOfID(ctx, op, bucket)
	if err != nil || !ok {
		return err
	}
	loc, err := s.locateIn(op, b, key)
	if err != nil {
		return err
	}
	return s.multipart(op, loc, id).dropParts(ctx, numbers)
}

// keepOnly returns a decide callback that makes a part's register reference only the data that is in
// the manifest.
func keepOnly(listed *manifestPart) decideFunc {
	return func(base *metadata.State, _ versionRows, _ *roundState) (*metadata.Change, error) {
		if base == nil || base.Current == nil || base.Current.Data == nil {
			return nil, noChange{}
		}
		c := emptyChange(base)
		next := *base.Current
		for i := range base.Dead {
			d := &base.Dead[i]
			if d.Data.ID == listed.data.ID {
				// The manifest references an earlier upload of the part, so make that current
				// again. Data that is neither current nor on the dead list becomes garbage.
				data := d.Data
				next.Data, next.Size = &data, listed.info.Size
			}
			c.ClearDead = append(c.ClearDead, d.Data.ID)
		}
		if next.Data.ID != listed.data.ID {
			// the register does not have the manifest's data; leave it unchanged
			return nil, noChange{}
		}
		if len(c.ClearDead) == 0 {
			return nil, noChange{}
		}
		c.Current = &next
		return c, nil
	}
}
