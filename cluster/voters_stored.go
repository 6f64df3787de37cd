package cluster

import (
	"context"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/internal/upgrade"
)

// This file stores the voters of a cluster in the state. A node without a current Raft log can then
// tell an election from a lost quorum.

// VotersCollection has one document, with the Raft server IDs of the voters, one on each line.
const VotersCollection = "voters"

const votersKey = "raft"

// votersOf returns the voters of a Raft configuration, sorted by ID.
func votersOf(conf raft.Configuration) (ids []raft.ServerID) {
	for _, server := range conf.Servers {
		if server.Suffrage == raft.Voter {
			ids = append(ids, server.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

func encodeVoters(ids []raft.ServerID) (b []byte) {
	for _, id := range ids {
		b = append(b, id+"\n"...)
	}
	return b
}

// storedVoters returns the voters, and the log index at which they were stored. Both are zero if the
// state has none.
func (s *State) storedVoters() (ids []raft.ServerID, index uint64) {
	d, _ := s.Document(VotersCollection, votersKey)
	for id := range strings.FieldsSeq(string(d.Value)) {
		ids = append(ids, raft.ServerID(id))
	}
	return ids, d.Revision
}

// storesVoters reports whether the leader keeps the stored voters up to date.
func (s *State) storesVoters() bool { return len(s.nodes) > 0 && s.Supports(upgrade.StoredVoters) }

// setFirstVoters stores the voters of a new generation. s must be a state that is not published yet.
func (s *State) setFirstVoters(conf raft.Configuration) {
	if s.storesVoters() {
		s.documents = s.documents.with(&Document{
			Collection: VotersCollection,
			Key:        votersKey,
			Revision:   s.Applied,
			Value:      encodeVoters(votersOf(conf)),
		})
	}
}

// storeVoters makes one attempt to update the stored voters. The leader calls it periodically, and
// after it has changed the voters.
func (c *Control) storeVoters(leader *voter) {
	s := c.State()
	stored, revision := s.storedVoters()
	current := votersOf(leader.raft.GetConfiguration().Configuration())
	if !s.storesVoters() || len(current) == 0 || slices.Equal(stored, current) {
		return
	}

	// Only this leader may commit the list, because another one can have other voters.
	cmd := &command{op: opPutDocument, collection: VotersCollection, document: votersKey, epoch: revision, value: encodeVoters(current)}
	ctx, cancel := context.WithTimeout(context.Background(), c.config.ChangeTimeout)
	defer cancel()
	if _, _, err := c.submitToLocalLeader(ctx, leader, cmd.encode(), c.config.ChangeTimeout); err != nil {
		c.log.Debug("failed to store the list of the control plane's voters; will retry", "err", err)
	}
}
