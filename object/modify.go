package object

import (
	"context"

	"github.com/ostraka/ostraka/metadata"
)

// Modify changes one version in place, such as its tags. change gets a copy, may run several times,
// and must not touch Seq, ID or what describes the body; its error ends the request unchanged. Retention is
// only prolonged, never loosened; Retain and Hold are for locks.
func (s *Store) Modify(ctx context.Context, bucket Bucket, key string, versionID *string, change func(*metadata.Version) error) (Info, error) {
	return s.modify(ctx, modifying, bucket, key, versionID, false, change)
}

// modifying is the operation of modify that has no part in freeing room, as the end of a legal hold has.
const modifying = "Modify"

// modify is Modify; with bypass governance retention does not bind it.
func (s *Store) modify(ctx context.Context, op string, bucket Bucket, key string, versionID *string, bypass bool, change func(*metadata.Version) error) (Info, error) {
	p, err := s.locate(ctx, op, bucket, key, true)
	if err != nil {
		return Info{}, err
	}
	// The first look finds the row, and answers for what is not there.
	v, _, err := s.lookup(ctx, op, p, versionID, false)
	if err != nil {
		return Info{}, err
	}
	seq, of := v.Seq, sought{versionID: versionID, id: v.ID, asked: v.Seq}
	said := make(map[*metadata.Change]Info, 1) // without a version id each round may find another
	done, err := s.update(ctx, op, p, p.object(), metadata.Operation{Query: metadata.Query{Seqs: []uint64{seq}}, Grows: op == modifying},
		s.telling(ctx, p, eventOfChange, aboutChange, func(base *metadata.State, r rows, _ *removal) (*metadata.Change, error) {
			at, err := of.in(op, p, base, r)
			if err != nil {
				return nil, err
			}
			next := *at
			if err := change(&next); err != nil {
				return nil, err
			}
			if at.RetainUntil != 0 {
				if now := s.c.Locks.Now(); loosens(at, &next, bypass, now.Unix()) {
					return nil, errLocked(op, at, now)
				}
			}
			c := replaceInPlace(base, &next)
			said[c] = infoOf(p.bucket, key, &next, base.Current.Seq == next.Seq)
			return c, nil
		}))
	return said[done.change], err
}

// sought is the version that a request is to change. Each round finds it anew.
type sought struct {
	versionID *string            // as the request has it; nil: the current version, whichever that is by then
	id        metadata.VersionID // with versionID
	asked     uint64             // the version row that came with the last round: if it is not there, the version is gone
}

// in finds the version in the base of a round. What S3 answers where there is none comes as an error.
func (f *sought) in(op string, p *place, base *metadata.State, r rows) (at *metadata.Version, err error) {
	if f.versionID == nil {
		if base != nil {
			at = base.Current
		}
	} else {
		// The null version may be another one by now.
		var need uint64
		if at, need = find(base, r, f.id); need != 0 && need != f.asked {
			f.asked = need
			return nil, &needRow{need}
		}
	}
	if at == nil || !at.IsLive() {
		return nil, fail(op, notLive(p.bucket.Name, string(p.key), f.versionID, at))
	}
	return at, nil
}
