package record

import (
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/fields"
)

// WriteOff records that an operator has acknowledged the loss of a version's data.
type WriteOff struct {
	// Data identifies lost data of the version, or the manifest that lists a lost part. The
	// write-off is void once the version no longer references that data.
	Data erasure.DataID
	Part uint32 // the number of a lost part, if Data is a manifest that is itself readable
	Time int64  // Unix nanoseconds; for display
}

// References is like Names, but also checks v.Completed. v may be nil.
func (v *Version) References(id erasure.DataID) bool {
	return v != nil && (v.Names(id) || v.Completed.References(id))
}

// IsWrittenOff reports whether v has a write-off for its present data. v may be nil.
func (v *Version) IsWrittenOff() bool {
	return v != nil && v.WriteOff != nil && v.References(v.WriteOff.Data)
}

// IsIncompleteUpload reports whether v is an upload that is neither completed nor aborted. v may be
// nil.
func (v *Version) IsIncompleteUpload() bool {
	return v != nil && (v.Status == UploadOpen || v.Status == UploadCompleting || v.Status == UploadAborting)
}

func (w *WriteOff) appendTo(b []byte) []byte {
	return fields.AppendFixed(fields.AppendUint(fields.AppendID(b, 1, w.Data), 2, uint64(w.Part)), 3, uint64(w.Time))
}

func (w *WriteOff) unmarshal(b []byte) error {
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			w.Data = f.ID()
		case 2:
			w.Part = f.Uint32()
		case 3:
			w.Time = int64(f.Fixed())
		default:
			f.Unknown()
		}
	}
	return f.Err()
}
