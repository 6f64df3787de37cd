package object

import (
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/metadata"
)

// This file adds replication marks and change stamps to the changes of object records. Every update
// passes through marking.apply, so no kind of write can omit them.

// marking holds the inputs for marking the change of one round.
type marking struct {
	loc    *keyLocation
	ballot metadata.Ballot
	now    time.Time
	rules  *bucket.Replication
	// removesLost means that the change removes a version whose data is lost. See lossCheck.
	removesLost bool
}

// involvesReplication reports whether c may need marks, stamps or a new count of pending versions.
func involvesReplication(loc *keyLocation, base *metadata.State, c *metadata.Change) bool {
	if loc.bucket.Config.Replication() != nil || base != nil && base.Backlog.Tracked || c.Current != nil && len(c.Current.Replication) > 0 {
		return true
	}
	for i := range c.Put {
		if len(c.Put[i].Replication) > 0 {
			return true
		}
	}
	return false
}

func tagTest(v *metadata.Version) func(key, value string) bool {
	return func(key, value string) bool { return slices.Contains(v.Tags, metadata.Field{Name: key, Value: value}) }
}

// apply marks the versions that c creates or modifies, unless the request is exempt, and sets
// c.Backlog. It replaces versions in c with copies, because they may belong to base.
func (m *marking) apply(base *metadata.State, r versionRows, c *metadata.Change) error {
	var backlog metadata.Backlog
	if c.Backlog != nil {
		backlog = *c.Backlog
	} else if base != nil {
		backlog = base.Backlog
	}
	deletion, err := parseReplication(backlog.Deletion)
	if err != nil {
		return err
	}
	if c.Current != nil {
		c.Current = new(*c.Current)
	}
	if addsObject(base, c) {
		deletion.withheld = nil
	}
	if m.removesLost {
		m.withhold(base, c, &deletion)
		deletion.Checks = nil // A check would make the destination match the removal.
		if addsMarker(base, c) {
			stamped, _ := parseReplication(c.Current.Replication) // A new version has at most an arrival time.
			c.Current.Replication = (&ReplicationState{Arrived: stamped.Arrived, hidesLost: true}).encode()
		}
	} else if !m.loc.unmarked {
		if err := m.markChange(base, r, c, &deletion); err != nil {
			return err
		}
	}
	if c.Current != nil && len(deletion.Marks) > 0 {
		if err := supersede(&deletion, c.Current); err != nil {
			return err
		}
	}
	backlog.Deletion, backlog.Deleting = deletion.encode(), deletion.pending() || len(deletion.Checks)+len(deletion.withheld) > 0
	if c.Backlog == nil || !m.loc.recounted {
		backlog.Pending = pendingAfter(base, r, c)
	}
	backlog.Tracked = backlog.Tracked || backlog.Any()
	c.Backlog = &backlog
	return nil
}

// markChange marks the versions of c or, if c deletes an unversioned object, the deletion.
func (m *marking) markChange(base *metadata.State, r versionRows, c *metadata.Change, deletion *ReplicationState) error {
	if was := currentOf(base); was != nil && c.Current != nil && c.Current.Seq < was.Seq {
		if err := m.promoted(c.Current, deletion); err != nil {
			return err
		}
	}
	if c.Current == nil {
		if was := currentOf(base); was != nil && m.loc.bucket.Versioning == Unversioned {
			return m.deleted(was, deletion)
		}
		return nil
	}
	if err := m.version(atSeq(base, r, c.Current.Seq), c.Current); err != nil {
		return err
	}
	for i := range c.Put {
		if err := m.version(atSeq(base, r, c.Put[i].Seq), &c.Put[i]); err != nil {
			return err
		}
	}
	if base == nil || c.NullSeq == base.NullSeq || c.NullSeq != c.Current.Seq {
		return nil
	}
	was := atSeq(base, r, base.NullSeq) // The change overwrites the null version.
	if !isPending(was) {
		return nil
	}
	replaced, err := parseReplication(was.Replication)
	if err != nil {
		return err
	}
	return supersede(&replaced, c.Current)
}

// supersede moves the marks of a deletion or an overwritten object to v, for the destinations that v
// is marked for. A deletion that was delivered after v would delete v at the destination.
func supersede(replaced *ReplicationState, v *metadata.Version) error {
	s, err := parseReplication(v.Replication)
	if err != nil {
		return err
	}
	s.inherit(replaced)
	for i := range s.Marks {
		replaced.remove(s.Marks[i].Destination)
	}
	v.Replication = s.encode()
	return nil
}

// pendingAfter returns the number of versions with pending marks after c. If c drops a row that was
// not read, the result may be too high, which is safe.
func pendingAfter(base *metadata.State, r versionRows, c *metadata.Change) (n uint64) {
	touched := slices.Clone(c.Drop)
	if base != nil {
		n = base.Backlog.Pending
	}
	if was := currentOf(base); was != nil {
		touched = append(touched, was.Seq)
	}
	if c.Current != nil {
		if touched = append(touched, c.Current.Seq); isPending(c.Current) {
			n++
		}
	}
	for i := range c.Put {
		if touched = append(touched, c.Put[i].Seq); isPending(&c.Put[i]) {
			n++
		}
	}
	slices.Sort(touched)
	for _, seq := range slices.Compact(touched) {
		if n > 0 && isPending(atSeq(base, r, seq)) {
			n--
		}
	}
	return min(n, c.Older+1)
}

// version stamps and marks is, which replaces was. The argument was is nil for a new version.
func (m *marking) version(was, is *metadata.Version) error {
	if was == nil {
		imported, _ := parseReplication(is.Replication) // A new version has at most an arrival time.
		s := ReplicationState{Arrived: imported.Arrived}
		for _, rule := range m.rules.Match(string(m.loc.key), tagTest(is)) {
			selected := m.loc.replicates == nil || m.loc.replicates(rule)
			if selected && (is.IsLive() || rule.DeleteMarkers) {
				s.mark(rule.Destination(), m.ballot, m.now)
			}
		}
		is.Replication = s.encode()
		return nil
	}
	tags := !slices.Equal(was.Tags, is.Tags)
	retention := was.RetainUntil != is.RetainUntil || was.RetainMode != is.RetainMode
	hold := was.LegalHold != is.LegalHold || was.HoldOff != is.HoldOff
	appended := was.Size != is.Size || was.ETag != is.ETag
	if !tags && !retention && !hold && !appended {
		return nil
	}
	s, err := parseReplication(is.Replication)
	if err != nil {
		return err
	}
	if tags {
		s.Stamps.Tags = m.stamp(s.Stamps.Tags)
	}
	if retention {
		s.Stamps.Retention = m.stamp(s.Stamps.Retention)
	}
	if hold {
		s.Stamps.Hold = m.stamp(s.Stamps.Hold)
	}
	protecting := slices.DeleteFunc(slices.Clone(s.Marks), func(mark Mark) bool { return !protectsCopy(mark) })
	m.modified(&s, is)
	for _, mark := range protecting { // A change of tags or locks must not release the version's data.
		s.Mark(mark.Destination).Failure = mark.Failure
	}
	for i := 0; appended && i < len(s.Marks); i++ {
		s.resend(s.Marks[i].Destination, m.ballot, m.now)
	}
	is.Replication = s.encode()
	return nil
}

// stamp returns the stamp of a change that follows the one with the given stamp. It uses the clock,
// because ballots can be seconds ahead after a restart, and would beat later changes at other sites.
func (m *marking) stamp(previous uint64) uint64 {
	return max(previous+1, uint64(max(m.now.UnixMicro(), 0)))
}

// rulesOf returns the enabled rules that apply to a change of v, whose replication state is s. A
// version that was marked for a destination keeps following it even if its tags no longer match.
func (m *marking) rulesOf(s *ReplicationState, v *metadata.Version) []*bucket.ReplicationRule {
	key := string(m.loc.key)
	rules := m.rules.Match(key, tagTest(v))
	for i := range s.Marks {
		rule := m.rules.RuleFor(s.Marks[i].Destination, key, tagTest(v))
		if rule != nil && !rule.Disabled && strings.HasPrefix(key, rule.Prefix) && !slices.Contains(rules, rule) {
			rules = append(rules, rule)
		}
	}
	return rules
}

// modified marks a modification of v for the destinations that have the version or should have it.
func (m *marking) modified(s *ReplicationState, v *metadata.Version) {
	for _, rule := range m.rulesOf(s, v) {
		if !s.Replica || rule.ReplicaModifications {
			s.mark(rule.Destination(), m.ballot, m.now)
			s.Mark(rule.Destination()).Relayed = false
		}
	}
	// The remaining destinations will not get this change. Without its mark, the version counts as an
	// existing object if a rule covers it again.
	s.Marks = slices.DeleteFunc(s.Marks, func(mark Mark) bool { return !mark.Pending() })
	for i := range s.Marks {
		s.mark(s.Marks[i].Destination, m.ballot, m.now)
	}
}

// relays reports whether a rule must forward or verify a replica that has passed through the buckets via.
func relays(b *Bucket, rule *bucket.ReplicationRule, via []string) bool {
	destination := b.Config.DestinationState(rule.Destination())
	if rule.Replicas == bucket.ForwardReplicas {
		return !slices.Contains(via, destination.Identity)
	}
	return rule.Replicas != bucket.SkipReplicas && !destination.IsOriginOf(via)
}

// arrived marks the new replica v, whose replication state is s.
func (m *marking) arrived(s *ReplicationState, v *metadata.Version) {
	for _, rule := range m.rules.Match(string(m.loc.key), tagTest(v)) {
		if (v.IsLive() || rule.DeleteMarkers) && relays(&m.loc.bucket, rule, s.Via) {
			s.relay(rule.Destination(), m.ballot, m.now)
		}
	}
}

// merged marks a change of v that has come from another site, for the rules that forward replicas. Only
// a change that wins the merge is marked, so forwarding ends once all sites have it.
func (m *marking) merged(s *ReplicationState, v *metadata.Version) {
	for _, rule := range m.rulesOf(s, v) {
		if rule.Replicas == bucket.ForwardReplicas {
			s.relay(rule.Destination(), m.ballot, m.now)
		}
	}
}

// deleted marks the deletion of the unversioned object was.
func (m *marking) deleted(was *metadata.Version, deletion *ReplicationState) error {
	replaced, err := parseReplication(was.Replication)
	if err != nil {
		return err
	}
	for _, rule := range m.rulesOf(&replaced, was) {
		if rule.Deletes {
			deletion.mark(rule.Destination(), m.ballot, m.now)
		}
	}
	deletion.inherit(&replaced)
	return nil
}
