package ops

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/internal/coalesce"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/work"
)

// A drive's work lists name the writes that other drives missed, so no single node knows which data
// is at risk. Each process therefore collects a report from every node and combines the reports.
//
// Reports travel in peer.MethodDrives. The response to an empty request is the list of drives.

// reportRequest is the payload of a request for a report.
type reportRequest struct {
	// Strict requests a fresh report for a safety decision. See health.Survey.
	Strict bool `json:",omitempty"`
	// Brief requests only Outstanding.Behind and Damaged.
	Brief bool `json:",omitempty"`
}

// report is one process's view of its own drives and of the cluster.
type report struct {
	Drives      []adminapi.DriveStatus
	Outstanding health.Outstanding
	Status      health.Status
	Lost        []metadata.Address
	MoreLost    bool
	Rows        int             // repair rows on the process's drives
	Offline     []uint16        // drives of the layout that the process cannot reach
	Voters      []cluster.Voter // Here is set for the voters that run in the process.
	Stopping    bool            // The process has begun to shut down.
	Settled     bool            // The process has been running for at least settleTime.
	// StartObstacles lists the reasons why the process could not start again. Only a strict report has them.
	StartObstacles []string `json:",omitempty"`
}

// reports holds the reports of the processes that responded.
type reports map[disk.ID]*report

const (
	// reportTimeout limits the collection of reports for display, and strictTimeout for a decision.
	// A process uses at most three quarters of that time to read its work lists.
	reportTimeout = 2 * time.Second
	strictTimeout = 10 * time.Second
	// reportTTL is how long collected reports are reused for display.
	reportTTL = time.Second
	// settleTime is how long a node must have been running before a decision relies on it. In that
	// time, load balancers start to use the node again.
	settleTime = 5 * time.Second
)

// HealthConfig configures a Health. All fields are required.
type HealthConfig struct {
	Member  *peer.Member
	Control *controlplane.Control
	Runner  *upkeep.Runner
	Gateway bool
	// Drives returns the status of the local drives, and Rows counts their repair rows.
	Drives func(ctx context.Context) []adminapi.DriveStatus
	Rows   admin.Backlog
	// Stopping reports whether this process has begun to shut down.
	Stopping func() bool
	// StartObstacles returns the reasons why this process could not start again, with their remedies.
	StartObstacles func() []string
}

// Health reports the state of the whole cluster. It implements admin.Healer and admin.Backlog.
type Health struct {
	*upkeep.Runner
	c       HealthConfig
	started time.Time

	own       coalesce.Cache[*report] // this process's report
	collected coalesce.Cache[reports]
}

// NewHealth returns a Health, and starts serving this process's report to the others.
func NewHealth(c HealthConfig) *Health {
	h := &Health{Runner: c.Runner, c: c, started: time.Now()}
	c.Member.Mesh().Handle(peer.MethodDrives, h.serve)
	return h
}

// reuseReport returns the value in cache, and calls compute if it has expired. A value is valid for
// reportTTL, or for factor times as long as it took to compute, if that is longer.
func reuseReport[T any](cache *coalesce.Cache[T], factor int, compute func() T) T {
	reuse := coalesce.Reuse{For: reportTTL, Factor: factor}
	// Get cannot fail, because compute does not, and nothing cancels the wait.
	value, _ := cache.Get(context.Background(), reuse, func() (T, error) { return compute(), nil })
	return value
}

// serve implements peer.MethodDrives.
func (h *Health) serve(ctx context.Context, payload []byte) ([]byte, error) {
	const op = "server.Drives"
	var result any
	if len(payload) == 0 {
		result = h.c.Drives(ctx)
	} else {
		var q reportRequest
		if err := json.Unmarshal(payload, &q); err != nil {
			return nil, errs.As(op, errs.Invalid, err)
		}
		result = h.report(ctx, q)
	}
	b, err := json.Marshal(result)
	return b, errs.As(op, errs.Internal, err)
}

func (q reportRequest) timeout() time.Duration {
	if q.Strict {
		return strictTimeout
	}
	return reportTimeout
}

// report returns this process's report. The caller must not modify it.
func (h *Health) report(ctx context.Context, q reportRequest) *report {
	if q.Brief {
		return &report{Outstanding: health.Outstanding{Behind: h.Behind(), Damaged: h.Damaged()}}
	}
	read := func(ctx context.Context) *report {
		ctx, cancel := context.WithTimeout(ctx, q.timeout()*3/4)
		defer cancel()
		r := new(report)
		var local sync.WaitGroup
		local.Go(func() { r.Drives = h.c.Drives(ctx) })
		// If a drive fails to list its repair rows, Outstanding reports it as silent.
		local.Go(func() { r.Rows, _ = h.c.Rows.Backlog(ctx) })
		r.Outstanding = h.Survey(ctx, health.Survey{Strict: q.Strict})
		local.Wait()
		return r
	}
	var r report
	if q.Strict {
		r = *read(ctx)
		r.StartObstacles = h.c.StartObstacles()
	} else {
		r = *reuseReport(&h.own, 2, func() *report { return read(context.WithoutCancel(ctx)) })
	}
	r.Status = h.Runner.Status()
	r.Lost, r.MoreLost = h.Runner.Lost()
	r.Offline, r.Voters = h.offline(), h.c.Control.Voters()
	r.Stopping, r.Settled = h.c.Stopping(), time.Since(h.started) >= settleTime
	return &r
}

// offline returns the drives of the layout that this process cannot reach.
func (h *Health) offline() (list []uint16) {
	for _, d := range h.Layout().Drives() {
		if !h.c.Member.Nodes.Here(d.Num) {
			list = append(list, d.Num)
		}
	}
	return list
}

// collect requests a report from every running storage node. For a safety decision, it also asks
// the gateways, because their writes miss the drives that they cannot reach.
func (h *Health) collect(ctx context.Context, strict bool) reports {
	q := reportRequest{Strict: strict}
	ctx, cancel := context.WithTimeout(ctx, q.timeout())
	defer cancel()
	nodes, st := h.c.Member.Nodes, h.c.Control.State()
	all := reports{}
	var mu sync.Mutex // guards all
	var asking sync.WaitGroup
	for _, n := range st.Nodes() {
		reachable, _ := h.c.Member.Reachable(n.ID)
		if n.ID != nodes.Self && (!nodes.Alive(n.ID) || !reachable) || n.Roles&cluster.RoleStorage == 0 && !strict {
			continue
		}
		asking.Go(func() {
			r := h.ask(ctx, n.ID, q)
			if r == nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			all[n.ID] = r
		})
	}
	asking.Wait()
	return all
}

// ask returns the report of a process, or nil if the process does not respond.
func (h *Health) ask(ctx context.Context, id disk.ID, q reportRequest) *report {
	if id == h.c.Member.Nodes.Self {
		return h.report(ctx, q)
	}
	payload, err := json.Marshal(q)
	if err != nil {
		return nil
	}
	raw, err := h.c.Member.Mesh().Client(id).Call(ctx, peer.MethodDrives, payload)
	if err != nil {
		return nil
	}
	r := new(report)
	if err := json.Unmarshal(raw, r); err != nil {
		return nil
	}
	return r
}

// Uncompared returns the fields Behind and Damaged for the drives of all nodes. The online drives of a
// node that does not respond count as behind.
func (h *Health) Uncompared(ctx context.Context) (all health.Outstanding) {
	ctx, cancel := context.WithTimeout(ctx, strictTimeout)
	defer cancel()
	st := h.c.Control.State()
	nodes := st.Nodes()
	var mu sync.Mutex // guards all
	work.Each(len(nodes), nodes, func(n cluster.Node) {
		drives := driveNumbers(st, n.ID)
		if !slices.ContainsFunc(drives, h.c.Member.Nodes.Here) {
			return
		}
		o := health.Outstanding{Behind: drives}
		if r := h.ask(ctx, n.ID, reportRequest{Brief: true}); r != nil {
			o = r.Outstanding
		}
		mu.Lock()
		defer mu.Unlock()
		all.Behind = append(all.Behind, o.Behind...)
		all.Damaged = append(all.Damaged, o.Damaged...)
	})
	return all
}

// driveNumbers returns the numbers of a node's drives in the layout.
func driveNumbers(st *cluster.State, id disk.ID) (list []uint16) {
	for _, d := range st.DrivesOf(id) {
		list = append(list, d.Num)
	}
	return list
}

// recent returns reports for display. It waits for at most reportTimeout.
func (h *Health) recent() reports {
	return reuseReport(&h.collected, 0, func() reports { return h.collect(context.Background(), false) })
}

// Outstanding implements admin.Healer. The drives of a node that did not report are Silent.
func (h *Health) Outstanding(context.Context) health.Outstanding {
	all, st := h.recent(), h.c.Control.State()
	o := all.outstanding()
	for _, d := range st.Layout().Drives() {
		if all[d.Node] == nil && h.c.Member.Nodes.Here(d.Num) {
			o.Silent = append(o.Silent, d.Num)
		}
	}
	slices.Sort(o.Silent)
	return o
}

// outstanding combines the pending repairs of all reports. Every drive that stored a write lists it,
// so several nodes report the same records, and the highest count is used instead of the sum.
func (all reports) outstanding() (o health.Outstanding) {
	type tally struct {
		health.Want
		readable, unreadable int
	}
	merged := map[string]*tally{}
	for _, r := range all {
		o.Behind, o.Silent = append(o.Behind, r.Outstanding.Behind...), append(o.Silent, r.Outstanding.Silent...)
		o.More = o.More || r.Outstanding.More
		if r.Outstanding.OldProfiles && (!o.OldProfiles || r.Outstanding.RecodedWidth < o.RecodedWidth) {
			o.OldProfiles = true
			o.RecodedWidth = r.Outstanding.RecodedWidth
		}
		totals := map[string]int{}
		for _, w := range r.Outstanding.Wants {
			key := fmt.Sprint(w.Partition, w.Drives)
			t := merged[key]
			if t == nil {
				t = &tally{Want: health.Want{Partition: w.Partition, Drives: w.Drives}}
				merged[key] = t
			}
			totals[key] += w.Registers
			t.Registers = max(t.Registers, totals[key])
			switch w.Checked {
			case health.Readable:
				t.readable = max(t.readable, w.Registers)
			case health.Unreadable:
				t.unreadable = max(t.unreadable, w.Registers)
			}
		}
	}
	for _, t := range merged {
		add := func(n int, checked health.Readability) {
			if n = min(n, t.Registers); n > 0 {
				o.Wants = append(o.Wants, health.Want{Partition: t.Partition, Drives: t.Drives, Registers: n, Checked: checked})
				t.Registers -= n
			}
		}
		add(t.unreadable, health.Unreadable)
		add(t.readable, health.Readable)
		add(t.Registers, health.Unchecked)
	}
	slices.Sort(o.Behind)
	slices.Sort(o.Silent)
	return o
}

// Backlog implements admin.Backlog for the drives of all online nodes.
func (h *Health) Backlog(ctx context.Context) (rows int, err error) {
	if len(h.Outstanding(ctx).Silent) > 0 {
		return 0, errs.E("server.Backlog", errs.Unavailable, "some drives did not report their pending repairs")
	}
	for _, r := range h.recent() {
		rows += r.Rows
	}
	return rows, nil
}

// Lost implements admin.Healer.
func (h *Health) Lost() (list []metadata.Address, more bool) {
	list, more = h.Runner.Lost()
	all := h.recent()
	for _, n := range h.c.Control.State().Nodes() {
		r := all[n.ID]
		if r == nil || n.ID == h.c.Member.Nodes.Self {
			continue
		}
		more = more || r.MoreLost
		for _, a := range r.Lost {
			switch {
			case slices.ContainsFunc(list, func(b metadata.Address) bool { return bytes.Equal(a.AppendTo(nil), b.AppendTo(nil)) }):
			case len(list) >= heal.MaxLost:
				more = true
			default:
				list = append(list, a)
			}
		}
	}
	return list, more
}

// Status implements admin.Healer. A storage node starts from its own status, and a gateway from the
// leader's. The repairs and rebuilds of all other nodes are then added.
func (h *Health) Status() health.Status {
	all, st, nodes := h.recent(), h.c.Control.State(), h.c.Member.Nodes
	s, base := h.Runner.Status(), nodes.Self
	if h.c.Gateway {
		s, base = h.gatewayStatus(all, st, s.Settings)
	}
	for _, n := range st.Nodes() {
		r := all[n.ID]
		switch {
		case n.ID == base:
		case r != nil:
			addNodeStatus(&s, shortName(n), r)
		case slices.ContainsFunc(driveNumbers(st, n.ID), nodes.Here):
			worsen(&s, health.StateUnknown, "node "+shortName(n)+" did not report its state")
		}
	}
	return s
}

// gatewayStatus returns the status of the leader, or else of another node, and that node's
// ID. It adds the drives that only this gateway cannot reach.
func (h *Health) gatewayStatus(all reports, st *cluster.State, set health.Settings) (s health.Status, from disk.ID) {
	s = health.Status{State: health.StateUnknown, Why: []string{"no storage node reported the state of the cluster"}, Settings: set}
	var known []uint16
	for _, n := range st.Nodes() {
		if r := all[n.ID]; r != nil && (from.IsZero() || n.ID == h.c.Control.Leader()) {
			s, from, known = r.Status, n.ID, r.Offline
		}
	}
	// The failure counter belongs to the other process, and the slices to the shared report.
	s.Failed, s.Why, s.Jobs = 0, slices.Clone(s.Why), slices.Clone(s.Jobs)
	for _, num := range h.offline() {
		if !slices.Contains(known, num) && work.Placed(st.Layout(), num) {
			worsen(&s, health.StateDegraded, fmt.Sprintf("drive %d is offline", num))
		}
	}
	return s, from
}

// addNodeStatus adds to s the work that only the named node knows about.
func addNodeStatus(s *health.Status, name string, r *report) {
	add := func(state, format string, args ...any) {
		worsen(s, state, "node "+name+": "+fmt.Sprintf(format, args...))
	}
	other := r.Status
	for _, key := range other.WrittenOff {
		s.AddWrittenOff(key, heal.MaxLost)
	}
	if len(r.Lost) > 0 || r.MoreLost {
		add(health.StateDegraded, "some objects have lost data")
	}
	if other.MissingKeys > s.MissingKeys {
		s.MissingKeys = other.MissingKeys
		add(health.StateDegraded, "%s", health.DescribeMissingKeys(other.MissingKeys))
	}
	if other.AwaitsRecoding && !s.AwaitsRecoding {
		s.AwaitsRecoding = true
		add(health.StateWorking, health.AwaitingRecoding)
	}
	if other.Failing > 0 {
		add(health.StateDegraded, "%s", health.DescribeFailing(other.Failing))
	}
	if other.Blocked > 0 && s.Blocked == 0 {
		add(health.StateDegraded, "%s", health.DescribeBlocked(other.Blocked))
	}
	if other.Backlog > 0 && s.Backlog == 0 {
		add(health.StateWorking, "%s", other.DescribeBacklog())
	}
	for _, num := range other.Damaged {
		add(health.StateDegraded, "%s", health.DescribeDamage(num))
	}
	if len(r.Outstanding.Behind) > len(other.Damaged) {
		add(health.StateWorking, "drives that came back online have not been checked for missed writes yet")
	}
	if len(r.Outstanding.Silent) > 0 {
		add(health.StateUnknown, "the pending repairs of %s could not be read", adminapi.Numbered(r.Outstanding.Silent))
	}
	s.Backlog, s.Blocked, s.Failing = max(s.Backlog, other.Backlog), max(s.Blocked, other.Blocked), max(s.Failing, other.Failing)
	s.Active += other.Active
	s.Shortages = slices.Concat(s.Shortages, other.Shortages)
	s.MoreBacklog = s.MoreBacklog || other.MoreBacklog
	for _, j := range other.Jobs {
		switch {
		case j.Kind == health.KindMove && j.State != health.JobDone && j.Phase != "": // Only the mover knows the progress.
			if i := slices.IndexFunc(s.Jobs, func(own health.Job) bool { return own.Kind == j.Kind && own.Phase == "" }); i >= 0 {
				s.Jobs[i] = j
			}
		case j.Kind != health.KindRebuild:
		case j.State == health.JobDone:
			s.Jobs = append(s.Jobs, j)
		default:
			s.Jobs = slices.Insert(s.Jobs, 0, j)
			add(health.StateWorking, "a drive is being rebuilt")
		}
	}
}

// severity lists the health states from best to worst.
var severity = []string{health.StateHealthy, health.StateUnknown, health.StateWorking, health.StateDegraded}

// worsen adds a reason to s, and sets its state unless the current one is worse.
func worsen(s *health.Status, state, why string) {
	s.Why = append(s.Why, why)
	if slices.Index(severity, state) > slices.Index(severity, s.State) {
		s.State = state
	}
}
