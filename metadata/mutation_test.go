package metadata

import (
	"context"
	"flag"
	"os"
	"os/signal"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/metadata/reconfig"
)

var (
	simMutations = flag.Bool("mutations", false, "search a schedule for each mutation afresh, over all configurations")
	simBudget    = flag.Int("budget", 0, "schedules of a configuration in which -mutations searches; 0 selects the number in the table")
)

// mutant describes a deliberate violation of one protocol rule. The simulation must detect each
// violation, which shows that it really tests the rule.
type mutant struct {
	name   string
	mut    mutations
	config int   // index of the simConfigs entry that detects the mutation
	seed   int64 // first seed known to detect the mutation
	budget int   // maximum number of schedules to try per configuration
}

var mutants = []mutant{
	{"a restart loses the promises", mutations{forgetPromises: true}, 3, 1996, 40000},
	{"orphans are deleted without a register round", mutations{orphanNoRound: true}, 3, 884, 4000},
	{"orphans are deleted in spite of a promise", mutations{noGuard: true}, 3, 4287, 40000},
	{"Prepare does not check that the shards exist", mutations{noHave: true}, 3, 98, 40000},
	{"a preempted write proposes again without the ring", mutations{noRing: true}, 3, 90, 40000},
	{"a read does not resolve", mutations{noResolve: true}, 3, 112, 4000},
	{"a precondition fails on an unchosen row", mutations{noFinish: true}, 3, 372, 20000},
	{"a tombstone is dropped at W", mutations{dropAtW: true}, 3, 4994, 40000},
	{"a tombstone is dropped without raising the floor", mutations{keepFloor: true}, 3, 36982, 100000},
	{"a round builds on a row whose tombstone was dropped", mutations{trustedBase: true}, 2, 1650, 20000},
	{"a read returns a row whose tombstone was dropped", mutations{trustedRead: true}, 2, 559, 20000},
	{"a listing returns a row whose tombstone was dropped", mutations{trustedListing: true}, 2, 2808, 20000},
	{"a bucket fence rejects only Prepares", mutations{noFenceAccept: true}, 3, 12381, 40000},
	{"a late Accept is reported as never applied", mutations{hastyRefusal: true}, 2, 300004957, 60000},
	{"a fenced listing uses drives without the fence", mutations{noFencedScan: true}, 4, 100029941, 60000},
	{"a listing continues past a truncated page", mutations{pastEnd: true}, 3, 11, 4000},
	{"the last write wins", mutations{lastWriteWins: true}, 3, 17, 4000},
	{"a delta is applied to any state", mutations{blindDelta: true}, 3, 45, 4000},
	{"a change of membership wedges n−W+1 members", mutations{Broken: reconfig.Broken{WedgeTooFew: true}}, 1, 968, 20000},
	{"a listing uses drives that have ended its epochs", mutations{staleList: true}, 0, 500009836, 20000},
	{"a mover ignores epochs published before its term", mutations{staleMover: true}, 2, 135, 10000},
	{"a widened partition is published with its old quorum", mutations{Broken: reconfig.Broken{OldQuorum: true}}, 1, 16, 10000},
	{"a widening wedges members by its new quorum", mutations{Broken: reconfig.Broken{NewZ: true}}, 1, 6231, 40000},
	{"a joining drive counts without its rows", mutations{Broken: reconfig.Broken{BareJoin: true}}, 1, 16, 10000},
	{"shard positions follow the partition's current width", mutations{newPlaces: true}, 0, 225, 4000},
	{"an offline member counts as retired during a membership change", mutations{awayGone: true}, 1, 17393, 20000},
	{"released data becomes garbage although it was proposed again", mutations{keepNamed: true}, 2, 274168, 200},
	{"deleting a version releases shared data", mutations{noShared: true}, 2, 0, 2000},
	{"a change discards earlier pending events", mutations{noEvents: true}, 2, 0, 2000},
	{"one drive does not write the inline copy with the state", mutations{lostBody: true}, 4, 1, 1000},
	{"a drive accepts a state without its inline copy", mutations{bareState: true}, 4, 5, 1000},
	{"a state references the inline copy of an unchosen state", mutations{unsureBase: true}, 4, 4, 4000},
}

// copies reports whether m breaks a rule that keeps inline data together with the state that
// references it.
func (m mutations) copies() bool { return m.bareState || m.lostBody || m.unsureBase }

// moves reports whether m breaks a rule for membership changes.
func (m mutations) moves() bool {
	return m.WedgeTooFew || m.noFloorTravels || m.noReballot || m.NoLevel || m.noVoid || m.staleMover || m.staleList || m.awayGone
}

// directed lists the mutations that random schedules have not detected in 20,000 to 100,000 runs
// each. A directed test constructs the schedule that each of them needs. The -mutations flag searches
// for these mutations too.
var directed = []mutant{
	// TestRetryDoesNotRestoreAKeyWhoseTombstoneWasDropped
	{"a state over an absent row does not inherit the floor", mutations{noFloorLow: true}, 3, 0, 10000},
	// TestRetryDoesNotRestoreAKeyOnAReplacementDrive
	{"a new epoch begins without a floor", mutations{noFloorTravels: true}, 3, 0, 10000},
	// TestCarriedWriteIsNotOutrankedByAReturningMember
	{"an undecided row keeps its ballot in a new epoch", mutations{noReballot: true}, 5, 0, 10000},
	// TestAChosenWriteIsNotOutrankedByTheOneBefore
	{"a member keeps the lower ballot of a decided row", mutations{Broken: reconfig.Broken{NoLevel: true}}, 5, 0, 10000},
	// TestAWriteThatWasRejectedPermanentlyDoesNotReturnWithItsDrive
	{"a returning member keeps the ballots of its undecided rows", mutations{noVoid: true}, 5, 0, 10000},
	// TestCompletionFailsAfterTheRingHasForgottenItsAbort in package object, which implements this rule
	{"an abort skips the status aborting", mutations{noAborting: true}, 3, 0, 10000},
}

func TestSimCatchesEachMutation(t *testing.T) {
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt)
	defer stop()
	for _, m := range mutants {
		t.Run(m.name, func(t *testing.T) {
			if *simMutations {
				m.search(ctx, t)
				return
			}
			// A code change can alter the schedule that a seed produces, so try the following seeds
			// too.
			r := simMany(ctx, m.seed, m.budget, simConfigs[m.config], m.mut)
			if r.bad == 0 {
				t.Fatalf("%v: %d schedules from seed %d did not detect the mutation", simConfigs[m.config], r.schedules, m.seed)
			}
			t.Logf("%v, seed %d: %s", simConfigs[m.config], r.first, r.problem)
		})
	}
	if *simMutations {
		for _, m := range directed {
			t.Run(m.name, func(t *testing.T) { m.search(ctx, t) })
		}
	}
}

// search finds the first schedule that detects the mutation in each configuration.
func (m *mutant) search(ctx context.Context, t *testing.T) {
	found, budget := false, m.budget
	if *simBudget > 0 {
		budget = *simBudget
	}
	for i, cfg := range simConfigs {
		if *simOnly >= 0 && *simOnly != i {
			continue
		}
		r := simMany(ctx, *simFrom, budget, cfg, m.mut)
		if r.bad > 0 {
			found = true
			t.Logf("config %d, %v: seed %d after %d schedules: %.120s", i, cfg, r.first, r.schedules, r.problem)
		} else {
			t.Logf("config %d, %v: not in %d schedules", i, cfg, r.schedules)
		}
	}
	if !found && !slices.ContainsFunc(mutants, func(o mutant) bool { return o.mut == m.mut }) {
		t.Skipf("no configuration detects the mutation within %d schedules", budget)
	}
	if !found {
		t.Errorf("no configuration detects the mutation within %d schedules", budget)
	}
}
