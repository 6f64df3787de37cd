package metadata

import "github.com/ostraka/ostraka/metadata/reconfig"

// mutations deliberately break the protocol, for tests that verify that the simulation's checker
// detects the breakage. All are false in production.
type mutations struct {
	reconfig.Broken
	forgetPromises bool // a restart forgets the promises
	noGuard        bool // shards are deleted even if a promise protects them
	// dropping a tombstone does not raise the floor, the lower bound for new ballots
	keepFloor     bool
	noFenceAccept bool // a bucket fence rejects only Prepares
	hastyRefusal  bool // a late Accept is reported as never applied
	noFencedScan  bool // a fenced listing also uses drives without the fence
	noHave        bool // the proposer does not check that the shards exist
	// a preempted operation is proposed again without checking whether it was already applied
	noRing        bool
	noResolve     bool // a read returns an unchosen row
	noFinish      bool // a precondition fails on an unchosen row
	dropAtW       bool // a tombstone is dropped when W drives hold it
	orphanNoRound bool // orphans are deleted without a register round
	// the first state of a register does not copy the partition's ballot floor into State.Low
	noFloorLow     bool
	lastWriteWins  bool // an Accept overwrites any older row and ignores promises
	blindDelta     bool // a delta is applied even to a state that it was not computed from
	noAborting     bool // an abort cancels a completion before the upload is marked aborting
	noFloorTravels bool // a new epoch begins without a lower bound for ballots
	noReballot     bool // undecided rows keep their ballot in a new epoch
	// released data becomes garbage even if its writer has proposed the data again
	keepNamed bool
	// a listing uses drives that have moved past the epochs in the listing's layout
	staleList bool
	// the coordinator of a membership change ignores epochs published before its term
	staleMover bool
	pastEnd    bool // a listing continues past the end of a drive's truncated page
	noVoid     bool // undecided rows of a returning member keep their ballot
	newPlaces  bool // shard positions are derived from the partition's current width
	noEvents   bool // a change discards the pending events of earlier changes
	noShared   bool // deleting a version releases data that another version references
	bareState  bool // a drive accepts a state without its inline copy
	lostBody   bool // one drive does not write the inline copy with the state
	// a new state references the inline copy of an earlier state that is not yet chosen
	unsureBase bool
	// a round, a read or a listing trusts a row whose tombstone may have been dropped
	trustedBase, trustedRead, trustedListing bool
	awayGone                                 bool // during a membership change, an offline member counts as retired
}
