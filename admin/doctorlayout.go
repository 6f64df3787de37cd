package admin

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/blocking"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
)

// trialPlanAge is how long a trial plan is reused if the doctor advises it, or if it failed. Its
// sizes and its error can become outdated without a new layout.
const trialPlanAge = 10 * time.Minute

// trialPlan caches the plan that `layout plan` would show. Planning can take seconds, and every
// metrics scrape runs the doctor.
type trialPlan struct {
	mu        blocking.Mutex // guards the fields below, and is held while planning
	layout    uint64
	allOnline bool
	at        time.Time
	report    adminapi.PlanReport // the last plan that succeeded
	err       error
	// shortfalls describes the failure tolerance that the layout would gain by report.
	shortfalls []string
}

// addLayout adds the facts about the layout and the open plan. If fresh is set, it advises no plan
// on the basis of cached sizes.
func (x *examination) addLayout(ctx context.Context, shortages []health.Shortage, fresh bool) {
	for _, s := range shortages {
		list := &x.MoveShortages
		switch s.Kind {
		case health.KindRecode:
			list = &x.RecodingShortages
		case health.KindRebuild:
			list = &x.RebuildShortages
		}
		if i := slices.IndexFunc(*list, func(other doctor.Shortage) bool { return other.Drive == s.Drive }); i >= 0 {
			(*list)[i].Bytes = max((*list)[i].Bytes, s.Bytes)
		} else {
			*list = append(*list, doctor.Shortage{Drive: s.Drive, Bytes: s.Bytes})
		}
	}
	if x.h.Planner == nil {
		return
	}

	l := x.state.Layout()
	x.Replacing = len(x.state.Replacements()) > 0
	x.addDrainFacts()
	if _, open := x.state.Plan(); open {
		x.addOpenPlan()
		return
	}
	severalNodes := slices.ContainsFunc(l.Drives(), func(d placement.Drive) bool { return d.Node != l.Drives()[0].Node })
	if severalNodes && x.state.LayoutAwaitsBucket() {
		x.NoParity = x.NoParity && x.state.Expects().Profile.Valid() // Otherwise the first layout gets parity.
		return
	}
	x.Narrow = l.Narrow()
	x.Profile = l.Profile().String()
	if x.NoParity {
		report := x.h.Planner.Layout()
		x.ParityProfile = recommendedProfile(&report)
	}
	if (x.Narrow > 0 || severalNodes) && x.state.Expects().Nodes == 0 && len(x.state.ForceRemoved()) == 0 {
		x.addTrialPlan(ctx, fresh)
		if unused := unusedNodes(x.state); unused > 0 && l.Tolerance().Nodes == 0 {
			x.UnusedNodes = unused
		}
	}
}

// unusedNodes counts the nodes that have drives in service, but no partitions.
func unusedNodes(st *cluster.State) (count int) {
	isUsed := map[[16]byte]bool{}
	for _, d := range st.Layout().Drives() {
		if !st.Retired(d.Num) && !isUsed[d.Node] {
			isUsed[d.Node] = len(st.Layout().PartitionsOf(d.Num)) > 0
		}
	}
	for _, used := range isUsed {
		if !used {
			count++
		}
	}
	return count
}

// addFullReplacements adds the full drives whose rebuild has not finished.
func (x *examination) addFullReplacements() {
	replacements := x.state.Replacements()
	if len(replacements) == 0 {
		return
	}
	layout := x.state.Layout()
	withSpace := 0
	for _, d := range layout.Drives() {
		if x.h.inService(d.Num) && !slices.Contains(x.Full, d.Num) {
			withSpace++
		}
	}
	isJoining := func(r cluster.Replacement) bool { return r.Phase == cluster.Membership }
	mayDrain := x.h.Planner != nil && withSpace >= layout.N() && !slices.ContainsFunc(replacements, isJoining)

	plan, planOpen := x.state.Plan()
	for _, at := range x.paths {
		if at.Number == nil || !slices.Contains(x.Full, uint16(*at.Number)) {
			continue
		}
		num := uint16(*at.Number)
		if _, rebuilding := cluster.CreatorOf(replacements, num); !rebuilding {
			continue
		}
		x.FullReplacements = append(x.FullReplacements, doctor.FullReplacement{
			Drive:        doctor.Drive{Number: num, Node: doctor.Node{Name: at.Node}, Path: at.Path},
			MayDrain:     mayDrain,
			Draining:     planOpen && slices.Contains(plan.Leaving, num),
			OutOfService: !x.h.inService(num),
		})
	}
}

// addDrainFacts decides whether the offline drives can be drained, or even must be.
func (x *examination) addDrainFacts() {
	if len(x.Offline) == 0 {
		return
	}
	onRunningNodes := 0
	for _, d := range x.Offline {
		if d.Node.Offline == "" {
			onRunningNodes++
			x.MustDrain = x.MustDrain || x.state.ChangesThatNeed(d.Number) > 0
		}
	}
	x.MayDrain = x.Shortage+onRunningNodes <= 0 && !x.Replacing
	if x.MustDrain {
		x.Shortage += onRunningNodes // They get no replacements.
	}
}

func (x *examination) addOpenPlan() {
	plan, _ := x.state.Plan()
	if len(plan.Moves) == 0 && !x.Replacing {
		x.Undrained = slices.DeleteFunc(slices.Clone(plan.Leaving), func(num uint16) bool {
			return len(x.state.Layout().PartitionsOf(num)) == 0
		})
	}
	if len(plan.Moves) == 0 && x.h.Voters != nil {
		x.AwaitedVotes, x.VoteCandidates = x.state.AwaitedVotes(x.h.Voters())
	}
	if !slices.ContainsFunc(plan.Moves, func(m placement.PlannedMove) bool { return m.State == placement.MovePlanned }) {
		x.MoveShortages = nil // The mover's report is outdated.
	}
	if len(x.Full) == 0 {
		return
	}
	full := func(num uint16) bool { return slices.Contains(x.Full, num) }
	for _, m := range x.state.BlockedMoves(x.h.inService, full) {
		if full(m.To) && !slices.Contains(x.FullDestinations, m.To) {
			x.FullDestinations = append(x.FullDestinations, m.To)
		}
	}
	slices.Sort(x.FullDestinations)
	x.DestinationsWithoutReturn = x.state.DestinationsWithoutReturn(full)
}

// addTrialPlan adds what a new plan would gain, and whether it would fit.
func (x *examination) addTrialPlan(ctx context.Context, fresh bool) {
	t := &x.h.trialPlan
	t.mu.Lock()
	defer t.mu.Unlock()

	l := x.state.Layout()
	allOnline := len(x.Offline) == 0
	// A replacement creates many layouts, and no plan is possible until it has finished.
	changed := t.layout != l.Number() || t.allOnline != allOnline
	matters := t.err != nil || x.Narrow > 0 || len(t.shortfalls) > 0
	expired := matters && (fresh || x.h.Now().Sub(t.at).Abs() >= trialPlanAge)
	if !x.Replacing && (changed || expired) {
		t.layout = l.Number()
		t.allOnline = allOnline
		t.at = x.h.Now()
		t.shortfalls = nil
		// If the caller's deadline ended the planning, every call would start it again.
		t.report, t.err = x.h.Planner.Plan(context.WithoutCancel(ctx), adminapi.PlanRequest{})
		if before, after := toleranceOf(t.report.Before), toleranceOf(t.report.After); t.err == nil && after.Exceeds(before) {
			t.shortfalls = before.Shortfalls(after)
		}
	}

	x.Shortfalls = t.shortfalls
	switch {
	case x.Replacing:
	case t.err != nil:
		x.Obstacles = []string{errs.Public(t.err)}
	default:
		x.Obstacles = planOverflows(t.report.Drives, x.paths)
	}
}

// addFullMetadataDisk records a full drive's metadata disk if that is the cause.
func (x *examination) addFullMetadataDisk(num uint16, at adminapi.DriveStatus) {
	m := at.Metadata
	name := "the metadata disk"
	switch {
	case m == nil && !strings.Contains(at.Reason, "metadata director"): // An offline drive reports only a reason.
		return
	case m == nil:
	case m.Free < m.Reserve || m.Inodes != nil && m.Inodes.Free < m.Inodes.Reserve:
		name += " at " + filepath.Dir(m.Path)
	default:
		return
	}
	if at.Node != "" {
		name += " on node " + at.Node
	}
	if x.FullMetadataDisks == nil {
		x.FullMetadataDisks = make(map[string][]uint16)
	}
	x.FullMetadataDisks[name] = append(x.FullMetadataDisks[name], num)
}
