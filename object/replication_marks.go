package object

import (
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/metadata/record"
)

// This file defines the replication state that is stored with a version, and its encoding. See
// docs/internals/decisions/0028-replication-marks.md.

// The values of Info.Replication, as in the header x-amz-replication-status.
const (
	ReplicationPending   = "PENDING"
	ReplicationCompleted = "COMPLETED"
	ReplicationFailed    = "FAILED"
	ReplicationReplica   = "REPLICA"
)

// Mark is the state of one version, or of one deletion, at one replication destination.
type Mark struct {
	Destination string // as returned by bucket.ReplicationRule.Destination
	// Last is the ballot of the latest change. No change before the ballot First is still to be
	// delivered. First is zero if all changes have been delivered.
	First, Last metadata.Ballot
	Since       time.Time // when the mark became pending, by the writer's clock; orders nothing
	// Failure is the reason for a permanent failure. The mark remains pending. A new change, a
	// delivery or Replicator.Mark clears the failure.
	Failure string
	// Delivered means that the destination has the version's data, so that only changes to its tags
	// and lock can be pending.
	Delivered bool
	// Note is the sender's record for this version, such as its ID at the destination. It is discarded
	// if the data must be sent again.
	Note string
	// Problem is the reason why several attempts have failed temporarily. It is for display only.
	Problem string
	// Relayed means that only changes from other sites are pending. The rule then determines whether
	// they are sent (see bucket.ReplicationRule.Replicas).
	Relayed bool
	// Missing means that the destination does not have a replica, and that the rule does not send it.
	// If the mark is not relayed, the rule skips replicas, and a client has changed this one's tags or
	// lock. The mark remains pending, but does not delay lifecycle actions.
	Missing bool

	data   metadata.Ballot // the latest change that requires the data to be sent
	resync uint64          // identifies the last resync that marked the version
}

// Pending reports whether a change has not been delivered yet.
func (m *Mark) Pending() bool { return !m.First.IsZero() }

// Resyncing reports whether a resync requires the version's data to be sent.
func (m *Mark) Resyncing() bool { return m.resync != 0 && !m.Delivered }

// IsNew reports whether the mark has been pending since the version's data was queued, and stands for no
// earlier change. A mark that a recheck has reopened is not new.
func (m *Mark) IsNew() bool { return m.Pending() && m.First == m.data }

// hasFailedToSendData reports whether the version's data is waiting for a retry. m may be nil.
func (m *Mark) hasFailedToSendData() bool { return m != nil && m.Failure != "" && !m.Delivered }

// Stamps order the changes to the mutable attributes of a version across sites. Zero means that the
// attribute has not been changed.
type Stamps struct{ Tags, Retention, Hold uint64 }

// ReplicationState is the content of metadata.Version.Replication and metadata.Backlog.Deletion.
type ReplicationState struct {
	Replica bool // the version was written by replication from another site
	// Arrived is when this site stored the replica. Under an undo window, it is also set for imported
	// versions, and for those that have inherited a later modification time.
	Arrived time.Time
	// Via lists the IDs of the buckets that a replica has passed through, starting with its origin. It
	// omits the sites of cluster version 3.
	Via    []string
	Stamps Stamps
	Marks  []Mark
	// Checks is set only in metadata.Backlog.Deletion, which belongs to the key and outlives its versions.
	Checks []Check

	// hidesLost is set in a delete marker that was written over a lost version. The marker is never
	// replicated, even after that version is removed.
	hidesLost bool
	// withheld is set only in metadata.Backlog.Deletion. It lists the destinations to which the key's
	// deletion was not sent, because its data was lost.
	withheld []string
	// copies is set only in metadata.Backlog.Deletion. Releases up to 0.8.0 drop it.
	copies []CopyState
}

// storedAt returns the time from which v has existed at this site. For a replica, that is not its
// modification time, which the sender chooses.
func storedAt(v *metadata.Version) time.Time {
	if s, _ := parseReplication(v.Replication); !s.Arrived.IsZero() { // A damaged state has no arrival time.
		return s.Arrived
	}
	return time.Unix(0, v.ModTime)
}

// The limits on the texts of a Mark, in bytes.
const (
	maxMarkFailure = 300
	MaxMarkNote    = 3000
)

// Mark returns the mark for a destination, or nil.
func (s *ReplicationState) Mark(destination string) *Mark {
	if i := slices.IndexFunc(s.Marks, func(m Mark) bool { return m.Destination == destination }); i >= 0 {
		return &s.Marks[i]
	}
	return nil
}

func (s *ReplicationState) pending() bool {
	return slices.ContainsFunc(s.Marks, func(m Mark) bool { return m.Pending() })
}

// mark records that the change under ballot b must be delivered to a destination.
func (s *ReplicationState) mark(destination string, b metadata.Ballot, now time.Time) {
	m := s.Mark(destination)
	if m == nil {
		s.Marks = append(s.Marks, Mark{Destination: destination, data: b})
		m = &s.Marks[len(s.Marks)-1]
	}
	if !m.Pending() {
		m.First, m.Since = b, now
	}
	m.Last, m.Failure, m.Missing = b, "", false
}

// relay is like mark for a change that has come from another site.
func (s *ReplicationState) relay(destination string, b metadata.Ballot, now time.Time) {
	m := s.Mark(destination)
	relayed := m == nil || !m.Pending() || m.Relayed
	s.mark(destination, b, now)
	s.Mark(destination).Relayed = relayed
}

// clear records that no change is pending.
func (m *Mark) clear() {
	m.First, m.Failure, m.Problem, m.Relayed, m.Missing = metadata.Ballot{}, "", "", false, false
}

// resend is like mark, but also requires the data to be sent again.
func (s *ReplicationState) resend(destination string, b metadata.Ballot, now time.Time) {
	s.mark(destination, b, now)
	m := s.Mark(destination)
	m.data, m.Delivered, m.Note, m.Relayed = b, false, "", false
}

// inherit makes the pending marks of s also stand for the undelivered changes of replaced. Otherwise
// the watermark would pass these changes before their successor has been delivered.
func (s *ReplicationState) inherit(replaced *ReplicationState) {
	for _, old := range replaced.Marks {
		if m := s.Mark(old.Destination); m != nil && old.Pending() && old.First.Less(m.First) {
			m.First, m.Since = old.First, old.Since
		}
	}
}

func (s *ReplicationState) remove(destination string) {
	s.Marks = slices.DeleteFunc(s.Marks, func(m Mark) bool { return m.Destination == destination })
}

// status returns the value of x-amz-replication-status, or "" if the version has none.
func (s *ReplicationState) status() string {
	switch {
	case slices.ContainsFunc(s.Marks, func(m Mark) bool { return m.Failure != "" }):
		return ReplicationFailed
	case slices.ContainsFunc(s.Marks, func(m Mark) bool { return m.Pending() && !(m.Relayed && s.Replica) }):
		return ReplicationPending
	case s.Replica:
		return ReplicationReplica
	case len(s.Marks) > 0:
		return ReplicationCompleted
	}
	return ""
}

func (s *ReplicationState) encode() []byte {
	b := fields.AppendBool(nil, 1, s.Replica)
	b = fields.AppendUint(b, 2, s.Stamps.Tags)
	b = fields.AppendUint(b, 3, s.Stamps.Retention)
	b = fields.AppendUint(b, 4, s.Stamps.Hold)
	for i := range s.Marks {
		b = fields.AppendMessage(b, 5, s.Marks[i].appendTo)
	}
	if !s.Arrived.IsZero() {
		b = fields.AppendUint(b, 6, uint64(max(s.Arrived.UnixNano(), 1)))
	}
	for _, id := range s.Via {
		b = fields.AppendString(b, 7, id)
	}
	for i := range s.Checks {
		b = fields.AppendMessage(b, 8, s.Checks[i].appendTo)
	}
	b = fields.AppendBool(b, 9, s.hidesLost)
	for _, destination := range s.withheld {
		b = fields.AppendString(b, 10, destination)
	}
	for i := range s.copies {
		b = fields.AppendMessage(b, fields.Optional, s.copies[i].appendTo)
	}
	return b
}

func (m *Mark) appendTo(b []byte) []byte {
	b = fields.AppendString(b, 1, m.Destination)
	b = record.PutBallot(record.PutBallot(b, 2, m.First), 3, m.Last)
	if m.Pending() {
		b = fields.AppendUint(b, 4, uint64(max(m.Since.UnixMilli(), 0)))
	}
	b = fields.AppendBool(fields.AppendString(fields.AppendString(b, 5, m.Failure), 6, m.Note), 7, m.Delivered)
	b = fields.AppendUint(record.PutBallot(b, 8, m.data), 9, m.resync)
	return fields.AppendBool(fields.AppendBool(fields.AppendString(b, 10, m.Problem), 11, m.Relayed), 12, m.Missing)
}

// parseReplication decodes the output of ReplicationState.encode.
func parseReplication(b []byte) (s ReplicationState, err error) {
	f := record.Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			s.Replica = f.Bool()
		case 2:
			s.Stamps.Tags = f.Uint64()
		case 3:
			s.Stamps.Retention = f.Uint64()
		case 4:
			s.Stamps.Hold = f.Uint64()
		case 5:
			var m Mark
			f.Message(m.unmarshal)
			s.Marks = append(s.Marks, m)
		case 6:
			s.Arrived = time.Unix(0, max(f.Int63(), 1)).UTC()
		case 7:
			s.Via = append(s.Via, f.String(maxBucketIdentity))
		case 8:
			var c Check
			f.Message(c.unmarshal)
			s.Checks = append(s.Checks, c)
		case 9:
			s.hidesLost = f.Bool()
		case 10:
			s.withheld = append(s.withheld, f.String(maxNoteText))
		case fields.Optional:
			var c CopyState
			f.Message(c.unmarshal)
			s.copies = append(s.copies, c)
		default:
			f.Unknown()
		}
	}
	return s, f.Err()
}

func (m *Mark) unmarshal(b []byte) error {
	f := record.Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Destination = f.String(maxNoteText)
		case 2:
			m.First = f.Ballot()
		case 3:
			m.Last = f.Ballot()
		case 4:
			m.Since = time.UnixMilli(f.Int63()).UTC()
		case 5:
			m.Failure = f.String(maxNoteText)
		case 6:
			m.Note = f.String(maxNoteText)
		case 7:
			m.Delivered = f.Bool()
		case 8:
			m.data = f.Ballot()
		case 9:
			m.resync = f.Uint64()
		case 10:
			m.Problem = f.String(maxNoteText)
		case 11:
			m.Relayed = f.Bool()
		case 12:
			m.Missing = f.Bool()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// isPending reports whether v has a pending mark. A state that cannot be decoded counts as pending.
func isPending(v *metadata.Version) bool {
	if v == nil || len(v.Replication) == 0 {
		return false
	}
	s, err := parseReplication(v.Replication)
	return err != nil || s.pending()
}

// awaitsDelivery is like isPending, but ignores the marks of replicas and lost versions that will not be
// sent.
func awaitsDelivery(v *metadata.Version) bool {
	s, err := parseReplication(v.Replication)
	return err != nil || slices.ContainsFunc(s.Marks, func(m Mark) bool {
		lost := m.hasFailedToSendData() && isDataWrittenOff(v)
		return m.Pending() && !m.Missing && !lost
	})
}

// replicationStatus returns the value of Info.Replication for v.
func replicationStatus(v *metadata.Version) string {
	if len(v.Replication) == 0 {
		return ""
	}
	s, err := parseReplication(v.Replication)
	if err != nil {
		return ReplicationFailed
	}
	return s.status()
}
