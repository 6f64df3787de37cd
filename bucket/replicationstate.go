package bucket

import (
	"encoding/json"
	"slices"
)

// DestinationState holds the facts that replication has learned about one destination of a bucket. A
// resync resets it.
type DestinationState struct {
	// Readded is the ReplicationRule.Readded of the rules for which the state is valid.
	Readded string `json:"readded,omitempty"`
	// Identity is the ID of the destination bucket, or "" if it is unknown. Only Ostraka reports one.
	Identity string `json:"identity,omitempty"`
	// Replaced means that the destination has reported another ID. That bucket has not received the
	// earlier changes.
	Replaced bool `json:"replaced,omitempty"`
	// Deleted means that the remote has reported that the bucket with that ID does not exist.
	Deleted bool `json:"deleted,omitempty"`
	// HasRules means that the destination bucket has replication rules of its own.
	HasRules bool `json:"has_rules,omitempty"`
	// TagsDropped is the first key whose tags the destination has not stored, or "".
	TagsDropped string `json:"tags_dropped,omitempty"`
}

// IsOriginOf reports whether a replica has come from the destination. via lists the IDs of the buckets
// that the replica has passed through. Sites of cluster version 3 do not send their ID, so a replica
// without one is attributed to any destination that replicates.
func (d DestinationState) IsOriginOf(via []string) bool {
	return slices.Contains(via, d.Identity) || len(via) == 0 && d.HasRules
}

// DestinationState returns the state of a destination. It is the zero value if nothing is known.
func (c *Config) DestinationState(destination string) DestinationState {
	if c == nil {
		return DestinationState{}
	}
	return c.destinations[destination]
}

func destinationStatesOf(documents map[string][]byte, r *Replication) map[string]DestinationState {
	var records map[string]struct {
		State DestinationState `json:"state"`
	}
	if r == nil || json.Unmarshal(documents[BackfillDocument], &records) != nil {
		return nil
	}
	states := map[string]DestinationState{}
	for i := range r.Rules {
		if d := r.Rules[i].Destination(); records[d].State.Readded == r.Rules[i].Readded {
			states[d] = records[d].State
		}
	}
	return states
}
