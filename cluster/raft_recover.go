package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// This file restarts the control plane after the drives of a majority of its voters are lost. See
// docs/internals/decisions/0009-recovering-the-control-plane.md for the rationale and limits.
//
// Recovery starts from this process's State. Every drive also stores a copy of the state, but no
// local drive has a newer one, for two reasons. Each copy is read when its drive comes online. And
// a change enters State before it is written to the copies or acknowledged.
//
// An acknowledged change is written to many drives (see requiredCopies). One of them survives,
// unless more drives are lost than the erasure profile tolerates.

// Voter is one voter of the control plane.
type Voter struct {
	Drive uint16
	ID    string // Raft server ID
	Here  bool   // The voter is running.
}

// Recovery describes a planned or completed recovery.
type Recovery struct {
	// Generation is the number of the new Raft cluster that the recovery starts. The original one
	// has number 0.
	Generation uint64
	Applied    uint64  // index of the last command that is kept
	Former     []Voter // previous voters, sorted by drive; empty if this process has seen none
	Drives     []uint16
}

// String returns a human-readable summary.
func (r *Recovery) String() string {
	var previous []string
	for _, v := range r.Former {
		is := "online"
		if !v.Here {
			is = "offline"
		}
		previous = append(previous, fmt.Sprintf("drive %d (%s)", v.Drive, is))
	}
	return fmt.Sprintf("control plane recovery %d, with new voters on drives %v; previous voters: %s", r.Generation, r.Drives, strings.Join(previous, ", "))
}

// currentVoters returns the voters according to the most up-to-date local voter, and the size of a
// majority. If no voter is running, it returns the last known list.
func (k *Control) currentVoters() (list []Voter, majority int) {
	k.mu.Lock()
	running := slices.Collect(maps.Values(k.voters))
	ids := k.members
	k.mu.Unlock()
	if len(running) > 0 {
		// Only the voter with the most recent log can be elected.
		best := slices.MaxFunc(running, func(a, b *voter) int {
			t, i := a.store.lastEntry()
			u, j := b.store.lastEntry()
			return cmp.Or(cmp.Compare(t, u), cmp.Compare(i, j))
		})
		if f := best.raft.GetConfiguration(); f.Error() == nil {
			ids = nil
			for _, s := range f.Configuration().Servers {
				if s.Suffrage == raft.Voter {
					ids = append(ids, s.ID)
				}
			}
			k.mu.Lock()
			k.members = ids
			k.mu.Unlock()
		}
	}
	for _, id := range ids {
		isRunning := slices.ContainsFunc(running, func(v *voter) bool { return v.id == id })
		list = append(list, Voter{driveOf(id), string(id), isRunning})
	}
	slices.SortFunc(list, func(a, b Voter) int {
		return cmp.Or(cmp.Compare(a.Drive, b.Drive), cmp.Compare(a.ID, b.ID))
	})
	return list, len(list)/2 + 1
}

// Voters returns the voters as this process knows them. Voter.Here is true only for voters that run
// in this process.
func (k *Control) Voters() []Voter {
	list, _ := k.currentVoters()
	return list
}

// PlanRecovery returns the recovery that Recover would perform, or the error that it would fail
// with.
func (k *Control) PlanRecovery() (Recovery, error) {
	return k.planRecovery(k.queryPeers(context.Background()))
}

// peerStatus summarizes the other nodes' status before a recovery.
type peerStatus struct {
	runs  map[string]bool // running Raft servers
	leads bool            // One of the nodes is the leader.
}

// queryPeers queries the other nodes for their running servers, and adopts their states if they are
// newer.
func (k *Control) queryPeers(ctx context.Context) (c peerStatus) {
	if !k.networked() {
		return c
	}
	c.runs = map[string]bool{}
	var mu sync.Mutex // guards c
	var queries sync.WaitGroup
	own := appendGenerationID(nil, k.State().gen.generationID)
	for _, node := range k.peers() {
		queries.Go(func() {
			r, err := k.call(ctx, node, methodHello, own, callTimeout)
			if err != nil {
				return
			}
			k.pullState(ctx, node)
			mu.Lock()
			defer mu.Unlock()
			c.leads = c.leads || r.leads
			for _, id := range r.servers {
				c.runs[id] = true
			}
		})
	}
	queries.Wait()
	return c
}

func (k *Control) planRecovery(others peerStatus) (Recovery, error) {
	const op = "cluster.Recover"
	s := k.State()
	r := Recovery{Generation: s.gen.number + 1, Applied: s.Applied}
	if !s.Initialized() {
		return r, errs.E(op, errs.Unavailable, "no online drive has a readable copy of the control plane")
	}
	var majority int
	r.Former, majority = k.currentVoters()
	online := 0
	for i := range r.Former {
		v := &r.Former[i]
		if v.Here = v.Here || others.runs[v.ID]; v.Here {
			online++
		}
	}
	if others.leads || online > 0 && online >= majority {
		why := "a majority of its voters is online; wait for them to elect a leader"
		if others.leads || k.leader() != nil {
			why = "it has a leader"
		}
		return r, errs.E(op, errs.Precondition, "the control plane does not need recovery: "+why)
	}
	for _, c := range k.candidates(s, nil) {
		r.Drives = append(r.Drives, c.num)
	}
	if len(r.Drives) == 0 {
		return r, ErrNoRecoveryDrive
	}
	return r, nil
}

// candidate is a drive that may take a voter.
type candidate struct {
	num uint16
	cp  *stateCopy
}

// candidates returns the drives that host the new voters after a recovery: three online drives, or
// one if fewer are online. It skips hung drives, because their in-flight writes could complete
// later and end up among the new rows.
func (k *Control) candidates(s *State, without map[*stateCopy]bool) (list []candidate) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, num := range s.unretiredDrives() {
		if cp := k.copies[num]; cp != nil && !without[cp] && !k.timedOutWrites[cp] && !cp.isSlow() {
			list = append(list, candidate{num, cp})
		}
	}
	return list[:min(len(list), desiredVoters(len(list)))]
}

// Recover starts a new generation of the control plane: a new Raft cluster with voters on online
// drives, which starts from the newest known state. An operator uses it after the permanent loss of
// a majority of voters. If a majority is still available, the error is of kind Precondition and
// nothing changes.
//
// Each new voter is created by one write to its drive. The write that completes a majority is the
// commit point. After a crash before that write, the control plane still has no majority. After a
// later crash, the new generation is in effect.
//
// Unacknowledged changes may be lost. An acknowledged change survives if any online drive has it in
// its copy of the state. When an old drive returns, its voter rows and its copy are overwritten
// regardless of their content.
//
// An error of kind Unknown means that the new generation has started but has no leader yet.
func (k *Control) Recover(ctx context.Context) (Recovery, error) {
	r, err := k.beginGeneration(ctx, k.queryPeers(ctx))
	if err != nil {
		return r, err
	}
	k.log.Warn("the control plane was recovered", "generation", r.Generation, "voters", r.Drives, "applied", r.Applied)
	return r, k.establish(ctx)
}

// establish commits a first command. A new generation (Raft cluster) counts as established only once it
// has committed one; see proven.
func (k *Control) establish(ctx context.Context) error {
	end := time.Now().Add(4 * k.c.ChangeTimeout)
	for {
		_, err := k.change(ctx, &command{op: opBarrier})
		if err == nil {
			return nil
		}
		if again := errs.Is(err, errs.Unavailable) || errs.Is(err, errs.Unknown); !again || ctx.Err() != nil || time.Now().After(end) {
			return &errs.Error{Op: "cluster.Recover", Kind: errs.Unknown, Msg: "the control plane was recovered, but has no leader yet", Err: err}
		}
	}
}

// beginGeneration stops the voters, then creates and starts new ones.
func (k *Control) beginGeneration(ctx context.Context, others peerStatus) (Recovery, error) {
	k.membership.Lock()
	defer k.membership.Unlock()
	r, err := k.planRecovery(others)
	if err != nil {
		return r, err
	}
	r, err = k.makeVoters(ctx, r)
	k.startVoters()
	return r, err
}

// startVoters starts the voters on all local online drives. Only voters of the current generation
// (see generationID) are started.
func (k *Control) startVoters() {
	k.mu.Lock()
	var list []DriveStore
	for num, cp := range k.copies {
		list = append(list, DriveStore{num, cp.kv})
	}
	k.mu.Unlock()
	slices.SortFunc(list, func(a, b DriveStore) int { return cmp.Compare(a.Num, b.Num) })
	for _, d := range list {
		k.useVoter(d)
	}
	k.elect()
	if k.networked() && len(list) == 0 {
		k.startInMemoryServer()
	}
}

// makeVoters performs the durable part of a recovery. It skips drives that cannot be written.
func (k *Control) makeVoters(ctx context.Context, r Recovery) (Recovery, error) {
	k.lifecycle.Lock()
	defer k.lifecycle.Unlock()
	term := k.stopAll() + 1
	failed := map[*stateCopy]bool{}
	for ctx.Err() == nil {
		s := k.State() // No voter is running, so only a returning drive can change the state.
		chosen := k.candidates(s, failed)
		if len(chosen) == 0 {
			return r, ErrNoRecoveryDrive
		}
		k.mu.Lock()
		k.attemptedGeneration = max(k.attemptedGeneration, s.gen.number) + 1
		id := generationID{k.attemptedGeneration, time.Now().UnixNano(), random()}
		k.mu.Unlock()
		next := s.nextGeneration(id)
		next.skipBucketNumbers() // The missing drives may have changes that s lacks.
		r.Generation, r.Applied, r.Drives = id.number, s.Applied, nil
		var conf raft.Configuration
		for _, c := range chosen {
			id := withNode(raft.ServerID(voterID(c.num)+"-"+rand.Text()), k.self())
			conf.Servers = append(conf.Servers, raft.Server{ID: id, Address: raft.ServerAddress(id)})
			r.Drives = append(r.Drives, c.num)
		}
		written := k.writeVoters(chosen, conf, next, term)
		for _, c := range chosen {
			failed[c.cp] = !written[c.cp]
		}
		// If a majority of the new voters was written, commit the recovery in memory. On disk, it
		// was already committed by the write that completed the majority.
		if n := count(written); n >= len(chosen)/2+1 && k.enterNew(s, next, conf, written) {
			return r, nil
		}
	}
	return r, errs.Wrap("cluster.Recover", ctx.Err())
}

// writeVoters creates the voters of conf on the chosen drives. Each drive gets one batch that holds
// both its voter and its copy of the state. writeVoters returns the drives that completed the write
// in time.
func (k *Control) writeVoters(chosen []candidate, conf raft.Configuration, s *State, term uint64) map[*stateCopy]bool {
	for i, c := range chosen {
		c.cp.submitWith(s, func(b *metadata.Batch) { writeInitialVoter(b, conf.Servers[i].ID, s, term, conf) })
	}
	timer := time.NewTimer(writeTimeout)
	defer timer.Stop()
	written, late := map[*stateCopy]bool{}, false
	for _, c := range chosen {
		done := c.cp.reached(s.Applied)
		if !late {
			select {
			case written[c.cp] = <-done:
				continue
			case <-timer.C:
				late = true
			}
		}
		select {
		case written[c.cp] = <-done:
		default:
			c.cp.markSlow()
		}
	}
	return written
}

// enterNew switches to the first state of a new generation (Raft cluster), and reports whether it
// did. It switches only if the current state is still s. It then writes the new state to all drives
// and deletes the voters of earlier generations.
func (k *Control) enterNew(s, next *State, conf raft.Configuration, written map[*stateCopy]bool) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.State() != s {
		return false
	}
	k.installState(next)
	k.members = nil
	for _, x := range conf.Servers {
		k.members = append(k.members, x.ID)
	}
	k.barrier.Store(0)
	for _, cp := range k.copies {
		if !written[cp] {
			cp.submitWith(next, dropRows)
		}
	}
	return true
}

// enter adopts s, the state of a later generation (a Raft cluster started by a later Recover). The
// state was found on a returning drive or received from a peer. The voters of the current
// generation stop permanently.
func (k *Control) enter(s *State) {
	k.membership.Lock()
	defer k.membership.Unlock()
	if k.enterLater(s) {
		k.startVoters()
	}
}

func (k *Control) enterLater(s *State) bool {
	k.lifecycle.Lock()
	defer k.lifecycle.Unlock()
	if !s.newerThan(k.State()) {
		return false
	}
	k.log.Error("this node missed a control plane recovery; loading the recovered configuration from a drive, and discarding changes that it does not include",
		"new_recovery", s.gen.number, "old_recovery", k.State().gen.number)
	k.stopAll()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.installState(s)
	k.members = nil
	k.barrier.Store(0)
	for _, cp := range k.copies {
		var drop func(*metadata.Batch)
		if !belongsToGeneration(cp.kv, s.gen.generationID) {
			drop = dropRows
		}
		cp.submitWith(s, drop)
	}
	return true
}

// stopAll stops all voters and returns the highest term that any of them reached. The caller holds
// the k.lifecycle lock.
func (k *Control) stopAll() (term uint64) {
	k.mu.Lock()
	list := slices.Collect(maps.Values(k.voters))
	k.mu.Unlock()
	for _, v := range list {
		k.stopVoterLocked(v.num, v)
		term = max(term, v.raft.CurrentTerm())
	}
	return max(term, k.barrier.Load())
}

func count(set map[*stateCopy]bool) (n int) {
	for _, in := range set {
		if in {
			n++
		}
	}
	return n
}

func random() uint64 {
	var b [8]byte
	rand.Read(b[:]) //nolint:errcheck // never fails
	return binary.BigEndian.Uint64(b[:])
}
