package disk

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"

	"github.com/zeebo/xxh3"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// nsJob is the namespace for the saved state of jobs. The key is 't' followed by the job name. The
// value is a version byte, the job's data, and a little-endian xxh3-64 checksum of the key and the
// preceding bytes.
const nsJob = 't'

// JobNamespace is the first byte of the keys of job rows.
const JobNamespace = nsJob

const (
	jobVersion = 1
	// MaxJob is the maximum size of a job's saved state in bytes.
	MaxJob = 64 << 10
)

// validJobName reports whether name matches [a-z-]{1,32}.
func validJobName(name string) bool {
	for _, c := range []byte(name) {
		if c != '-' && (c < 'a' || c > 'z') {
			return false
		}
	}
	return len(name) >= 1 && len(name) <= 32
}

func jobKey(name string) []byte { return append([]byte{nsJob}, name...) }

func encodeJob(key, value []byte) []byte {
	b := append([]byte{jobVersion}, value...)
	return binary.LittleEndian.AppendUint64(b, jobSum(key, b))
}

func jobSum(key, b []byte) uint64 { return xxh3.HashSeed(b, xxh3.Hash(key)) }

// decodeJob verifies b and returns the job's data. On success, the result is not nil and aliases b.
func decodeJob(key, b []byte) ([]byte, error) {
	const op = "disk.Job"
	n := len(b) - 8
	if n < 1 || binary.LittleEndian.Uint64(b[n:]) != jobSum(key, b[:n]) {
		return nil, errs.E(op, errs.Corrupt, "checksum mismatch in the saved job state")
	}
	if b[0] != jobVersion {
		return nil, errs.E(op, errs.Unsupported, fmt.Sprintf("the saved job state has unsupported version %d", b[0]))
	}
	return b[1:n:n], nil
}

// Job returns the value that SetJob last stored under name on this drive, or nil if there is none.
// It returns errs.Corrupt if the value is damaged, in which case the job should start over.
func (d *Drive) Job(ctx context.Context, name string) ([]byte, error) {
	const op = "disk.Job"
	if !validJobName(name) {
		return nil, errs.E(op, errs.Invalid, "a job name must have 1 to 32 lowercase letters and hyphens")
	}
	return call(ctx, d, op, func(context.Context) ([]byte, error) {
		key := jobKey(name)
		b, err := d.store.Get(key)
		if err != nil || b == nil {
			return nil, err
		}
		return decodeJob(key, b)
	})
}

// SetJob durably stores a small value for a background job, such as its progress. name must match
// [a-z-]{1,32}, and value must be at most MaxJob bytes. A nil value deletes the entry.
func (d *Drive) SetJob(ctx context.Context, name string, value []byte) error {
	const op = "disk.SetJob"
	switch {
	case !validJobName(name):
		return errs.E(op, errs.Invalid, "a job name must have 1 to 32 lowercase letters and hyphens")
	case len(value) > MaxJob:
		return errs.E(op, errs.Invalid, fmt.Sprintf("the job state has %d bytes, which exceeds the limit of %d", len(value), MaxJob))
	}
	key, remove := jobKey(name), value == nil
	value = bytes.Clone(value)
	return d.run(ctx, op, func(context.Context) error {
		b := new(metadata.Batch)
		if remove {
			b.Delete(key)
		} else {
			b.Set(key, encodeJob(key, value))
		}
		return d.store.Apply(b, true)
	})
}
