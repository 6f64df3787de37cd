package cluster

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"

	iradix "github.com/hashicorp/go-immutable-radix"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
)

// This file encodes the results of changes and deduplicates retries. In a cluster, a change may
// reach the leader twice. Each change therefore has an ID, and the state retains the results of
// recent changes, so that a repeated change has no effect and returns the same result. A standalone
// process assigns IDs only to document changes.

// changeID is a random ID that the submitter assigns to a change. Zero means no ID.
type changeID [16]byte

// maxRetainedResults is the number of retained results. This many are enough, because a change is
// retried for only seconds and the control plane applies tens of changes per second.
const maxRetainedResults = 1024

// retainedResults holds the results of the most recent changes. Like State, it is immutable.
type retainedResults struct {
	byID    *iradix.Tree // id → index, then the encoded result
	byIndex *iradix.Tree // index, big endian → id
}

func newRetainedResults() retainedResults {
	return retainedResults{byID: iradix.New(), byIndex: iradix.New()}
}

// find returns the encoded result of a change.
func (r retainedResults) find(id changeID) ([]byte, bool) {
	v, ok := r.byID.Get(id[:])
	if !ok {
		return nil, false
	}
	return v.([]byte)[8:], true // Skip the index.
}

// with returns r with one more result, evicting the oldest if r is full.
func (r retainedResults) with(id changeID, index uint64, result []byte) retainedResults {
	key := idKey(index)
	r.byID, _, _ = r.byID.Insert(id[:], append(bytes.Clone(key), result...))
	r.byIndex, _, _ = r.byIndex.Insert(key, id)
	if r.byIndex.Len() > maxRetainedResults {
		oldest, value, _ := r.byIndex.Root().Minimum()
		evicted := value.(changeID)
		r.byIndex, _, _ = r.byIndex.Delete(oldest)
		r.byID, _, _ = r.byID.Delete(evicted[:])
	}
	return r
}

// each calls visit for every retained result, oldest first.
func (r retainedResults) each(visit func(id changeID, index uint64, result []byte)) {
	r.byIndex.Root().Walk(func(key []byte, v any) bool {
		id := v.(changeID)
		result, _ := r.find(id)
		visit(id, binary.BigEndian.Uint64(key), result)
		return false
	})
}

// applyOnce applies cmd. If a change with the same ID was already applied, it returns that change's
// result instead.
func (s *State) applyOnce(index uint64, cmd *command) (*State, any) {
	if cmd.changeID == (changeID{}) {
		return s.apply(index, cmd)
	}
	if raw, ok := s.results.find(cmd.changeID); ok {
		next := *s
		next.Applied = index
		return &next, s.repeatResult(raw)
	}

	next, result := s.apply(index, cmd)
	if next.Initialized() {
		retained := result
		if b, ok := result.(bucket.Bucket); ok {
			b.Config = nil
			retained = b
		}
		next.results = next.results.with(cmd.changeID, index, encodeResult(retained))
	}
	return next, result
}

// repeatResult decodes a retained result. A retained bucket has no configuration, so it gets the
// current one.
func (s *State) repeatResult(raw []byte) any {
	result, err := decodeResult(raw)
	if err != nil {
		return err
	}
	b, isBucket := result.(bucket.Bucket)
	if !isBucket {
		return result
	}
	if current := s.bucketByID(b.ID); current != nil {
		b.Config = current.Config
	}
	return b
}

// encodedResult is a result that the command has already encoded.
type encodedResult []byte

// The kinds of results. The numbers are part of the format.
const (
	resultNone        = 0
	resultBucket      = 1
	resultReplacement = 2
	resultNumbers     = 3
	resultError       = 4
	resultEncoded     = 5
)

func encodeResult(result any) []byte {
	kind := uint64(resultNone)
	var body []byte
	switch value := result.(type) {
	case bucket.Bucket:
		kind = resultBucket
		body = appendBucket(nil, &value)
	case Replacement:
		kind = resultReplacement
		body = appendReplacement(nil, &value)
	case []uint16:
		kind = resultNumbers
		body = appendNumbers(nil, value)
	case encodedResult:
		kind = resultEncoded
		body = value
	case error:
		kind = resultError
		body = appendRejection(nil, value)
	}
	return append(protowire.AppendVarint(nil, kind), body...)
}

func decodeResult(b []byte) (any, error) {
	kind, n := protowire.ConsumeVarint(b)
	if n < 0 {
		return nil, errMalformed()
	}
	b = b[n:]
	switch kind {
	case resultNone:
		return nil, nil
	case resultBucket:
		return decodeBucket(b)
	case resultReplacement:
		return decodeReplacement(b)
	case resultNumbers:
		return decodeNumbers[uint16](b, 1<<16, math.MaxUint16)
	case resultEncoded:
		return encodedResult(bytes.Clone(b)), nil
	case resultError:
		rejection, err := decodeRejection(b)
		if err != nil {
			return nil, err
		}
		return rejection, nil
	}
	return nil, errs.E("cluster.decode", errs.Unsupported,
		"decoding the control plane's response requires a newer version of Ostraka")
}

// appendRejection encodes an error's kind and public message, and the conflicting bucket or
// replacement, if any.
func appendRejection(b []byte, err error) []byte {
	if e, ok := errors.AsType[*errs.Error](err); ok {
		b = fields.AppendString(b, 1, e.Op)
	}
	b = fields.AppendUint(b, 2, uint64(errs.KindOf(err)))
	b = fields.AppendString(b, 3, errs.Public(err))
	if exists, ok := errors.AsType[*existsError](err); ok {
		existing := exists.bucket
		existing.Config = nil
		b = fields.AppendBytes(b, 4, appendBucket(nil, &existing))
	}
	if replacing, ok := errors.AsType[*replacingError](err); ok {
		b = fields.AppendBytes(b, 5, appendReplacement(nil, &replacing.replacement))
	}
	return b
}

// decodeRejection decodes the output of appendRejection. rejection is the decoded value, and err
// reports a failure to decode it.
func decodeRejection(b []byte) (rejection, err error) {
	generic := &errs.Error{Op: "cluster.apply"}
	err = eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			generic.Op = string(f.bytes)
		case 2:
			generic.Kind = errs.Kind(f.integer)
			if f.integer > math.MaxUint8 {
				err = errMalformed()
			}
		case 3:
			generic.Msg = string(f.bytes)
		case 4:
			var existing bucket.Bucket
			existing, err = decodeBucket(f.bytes)
			rejection = &existsError{existing}
		case 5:
			var r Replacement
			r, err = decodeReplacement(f.bytes)
			rejection = &replacingError{r}
		default:
			return false, nil
		}
		return true, err
	})
	if rejection == nil {
		rejection = generic
	}
	return rejection, err
}

func appendRetainedResult(b []byte, id changeID, index uint64, result []byte) []byte {
	b = fields.AppendBytes(b, 1, id[:])
	b = fields.AppendUint(b, 2, index)
	return fields.AppendBytes(b, 3, result)
}

// withEncoded decodes the output of appendRetainedResult, and returns r with that result added.
func (r retainedResults) withEncoded(b []byte) (retainedResults, error) {
	var id changeID
	var index uint64
	var result []byte
	err := eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			err = decodeFixed(id[:], f.bytes)
		case 2:
			index = f.integer
		case 3:
			result = f.bytes
		default:
			return false, nil
		}
		return true, err
	})
	if err != nil {
		return r, err
	}

	_, repeatsID := r.find(id)
	_, repeatsIndex := r.byIndex.Get(idKey(index))
	isFull := r.byIndex.Len() == maxRetainedResults
	if repeatsID || repeatsIndex || id == (changeID{}) || isFull {
		return r, errMalformed()
	}
	if _, err := decodeResult(result); err != nil {
		return r, err
	}
	return r.with(id, index, result), nil
}
