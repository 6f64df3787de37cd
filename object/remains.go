package object

import (
	"context"

	"github.com/ostraka/ostraka/metadata"
)

// This file ends what completed uploads leave behind, beside the answer of the request that completed them. What that does not reach,
// because the process ends, goes with the object, by DropParts.

// ClearCompleted drops the part registers of a completed upload that its manifest does not name,
// and lets go of the bodies that re-uploads left in those that it does.
func (s *Store) ClearCompleted(ctx context.Context, b Bucket, key []byte, id metadata.UploadID, manifest *metadata.Data) error {
	const op = "ClearCompleted"
	p, err := s.placeOf(op, b, key)
	if err != nil {
		return err
	}
	st, err := s.readUpload(ctx, op, p, id)
	if err != nil || st == nil || st.Current.Status != metadata.UploadCompleted {
		return err
	}
	parts, err := s.manifestOf(ctx, op, p, id, manifest, nil)
	if err != nil {
		return err
	}
	named := make(map[int]*manifestPart, len(parts))
	for i := range parts {
		named[parts[i].info.Number] = &parts[i]
	}
	var mend, unnamed []int
	err = s.eachPart(ctx, op, p, id, 1, func(n int, st *metadata.State) bool {
		switch want, ok := named[n]; {
		case !ok:
			unnamed = append(unnamed, n)
		case st.Current.Data.ID != want.data.ID || st.Current.Seq > 1: // Seq counts the uploads of the part: only where there were several is anything left over
			mend = append(mend, n)
		}
		return true
	})
	if err != nil {
		return err
	}
	for _, n := range mend {
		if err := s.keepOnly(ctx, op, p, id, n, named[n]); err != nil {
			return err
		}
	}
	return s.dropParts(ctx, op, p, id, unnamed)
}

// DropParts drops part registers of an upload whose object is gone. A bucket that is being deleted has no use for them either; of one that is gone it
// drops nothing.
func (s *Store) DropParts(ctx context.Context, bucket uint64, key []byte, id metadata.UploadID, numbers []int) error {
	const op = "DropParts"
	b, ok, err := s.bucketOfID(ctx, op, bucket)
	if err != nil || !ok {
		return err
	}
	p, err := s.placeOf(op, b, key)
	if err != nil {
		return err
	}
	return s.dropParts(ctx, op, p, id, numbers)
}

// keepOnly makes a part's register name only the body that the manifest names.
func (s *Store) keepOnly(ctx context.Context, op string, p *place, id metadata.UploadID, number int, named *manifestPart) error {
	_, err := s.update(ctx, op, p, p.part(id, number), metadata.Operation{},
		func(base *metadata.State, _ rows, _ *removal) (*metadata.Change, error) {
			if base == nil || base.Current == nil || base.Current.Data == nil {
				return nil, nothing{}
			}
			c := keep(base)
			next := *base.Current
			for i := range base.Dead {
				d := &base.Dead[i]
				if d.Data.ID == named.data.ID {
					// The manifest named an earlier body of the part: it comes back. What is neither current
					// nor on the list any more becomes garbage.
					data := d.Data
					next.Data, next.Size = &data, named.info.Size
				}
				c.ClearDead = append(c.ClearDead, d.Data.ID)
			}
			if next.Data.ID != named.data.ID {
				return nil, nothing{} // not a part that the manifest knows: left alone
			}
			if len(c.ClearDead) == 0 {
				return nil, nothing{}
			}
			c.Current = &next
			return c, nil
		})
	return err
}
