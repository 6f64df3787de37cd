package object

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/metadata/record"
)

// This file extends the checks of keys to single versions. MinIO orders versions itself, but applies
// changes of tags and locks in the order of their arrival, and removes a delete marker that it receives
// twice. A delayed or repeated request can therefore damage any version, not only the current one.

// VersionRequest describes the requests of an attempt to create a delete marker, or to set the tags
// and the lock of a version.
type VersionRequest struct {
	Seq         uint64 // of the version
	Tags        uint64 // as returned by HashTags
	LegalHold   bool
	RetainMode  uint8
	RetainUntil int64 // Unix seconds

	attempt uint64 // see Ack.Attempt; 0 once all requests have been answered
}

// RequestFor returns the description of the requests that send the present attributes of v.
func RequestFor(v *MarkedVersion) VersionRequest {
	return VersionRequest{Seq: v.Seq, Tags: HashTags(v.Tags), LegalHold: v.LegalHold,
		RetainMode: v.RetainMode, RetainUntil: lockSeconds(v.RetainUntil)}
}

// HashTags returns a hash that ignores the order of the tags. The result is stored.
func HashTags(tags []metadata.Field) uint64 { return hashFields(tags) }

func (q *VersionRequest) appendTo(b []byte) []byte {
	b = fields.AppendBool(fields.AppendUint(fields.AppendUint(b, 1, q.Seq), 2, q.Tags), 3, q.LegalHold)
	b = fields.AppendUint(fields.AppendUint(b, 4, uint64(q.RetainMode)), 5, uint64(max(q.RetainUntil, 0)))
	return fields.AppendUint(b, 6, q.attempt)
}

func (q *VersionRequest) unmarshal(b []byte) error {
	f := record.Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			q.Seq = f.Uint64()
		case 2:
			q.Tags = f.Uint64()
		case 3:
			q.LegalHold = f.Bool()
		case 4:
			q.RetainMode = f.Uint8()
		case 5:
			q.RetainUntil = f.Int63()
		case 6:
			q.attempt = f.Uint64()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

func isAnswered(q VersionRequest) bool { return q.attempt == 0 }

// Answered reports whether all requests in c have had a response. Only a duplicate, such as a
// proxy's retry, can then still take effect.
func (c *Check) Answered() bool {
	return c.Attempt == 0 && len(c.unresolved) == 0 && len(c.Requests) > 0 &&
		!slices.ContainsFunc(c.Requests, func(q VersionRequest) bool { return !isAnswered(q) })
}

// addRequest stores q. If the list is full, it drops the oldest request, but lets answered requests
// displace at most half of the others.
func (c *Check) addRequest(q VersionRequest, at metadata.Ballot) {
	if len(c.Requests) >= MaxUnresolved {
		oldest := 0
		if unanswered := slices.DeleteFunc(slices.Clone(c.Requests), isAnswered); len(unanswered) <= MaxUnresolved/2 {
			oldest = slices.IndexFunc(c.Requests, isAnswered)
		}
		c.Requests = slices.Delete(c.Requests, oldest, oldest+1)
	}
	c.Requests, c.Doubted = append(c.Requests, q), at
}

// trackRequest stores the start or the end of the attempt that a reports for a single version. If the
// sender crashes, the attempt stays unanswered.
func (e *markEdit) trackRequest(a *Ack, m *marking) error {
	// If the mark has changed, another process may have sent a newer state before this attempt.
	var changed bool
	if v := atSeq(e.base, e.r, a.Seq); v != nil {
		s, err := parseReplication(v.Replication)
		if err != nil {
			return err
		}
		mark := s.Mark(a.Destination)
		changed = mark != nil && (mark.Last != a.Last || !mark.Pending())
	}
	answered, unanswered := a.Request, a.Request
	unanswered.attempt = a.Attempt
	return e.editCheck(a.Destination, func(c *Check) {
		c.Requests = slices.DeleteFunc(c.Requests, func(q VersionRequest) bool { return q == unanswered })
		switch {
		case a.Outcome == Started:
			c.addRequest(unanswered, m.ballot)
		case a.Unanswered: // Retries of one change must not displace the other requests.
			c.Requests = slices.DeleteFunc(c.Requests, func(q VersionRequest) bool {
				q.attempt = 0
				return q == answered
			})
			c.addRequest(unanswered, m.ballot)
		case a.MayRepeat, changed:
			c.Requests = slices.DeleteFunc(c.Requests, func(q VersionRequest) bool { return q == answered })
			c.addRequest(answered, m.ballot)
		case len(c.Requests)+len(c.unresolved) == 0:
			c.Doubted = metadata.Ballot{}
		}
	})
}

// Requested returns the versions that c.Requests refer to, as far as they still exist.
func (r Replicator) Requested(ctx context.Context, a metadata.Address, c Check) (list []MarkedVersion, err error) {
	const op = "Requested"
	var seqs []uint64
	for _, q := range c.Requests {
		if !slices.Contains(seqs, q.Seq) {
			seqs = append(seqs, q.Seq)
		}
	}
	loc, _, err := r.locate(ctx, op, a)
	if err != nil {
		return nil, err
	}
	view, err := r.s.read(ctx, op, loc, a, metadata.ReadOptions{Unannotated: true, Query: metadata.Query{Seqs: seqs}})
	if err != nil || currentOf(view.State) == nil {
		return nil, err
	}
	for _, seq := range seqs {
		if v := atSeq(view.State, versionRows(view.Versions), seq); v != nil {
			s, err := parseReplication(v.Replication)
			if err != nil {
				return nil, errs.Wrap("object."+op, err)
			}
			list = append(list, newMarkedVersion(loc, v, seq == view.State.Current.Seq, s))
		}
	}
	return list, nil
}
