package ops

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/wallclock"
	"github.com/ostraka/ostraka/upkeep/health"
)

// reservation is the exclusive right to stop one node. The zero value reserves nothing.
//
// One control plane document holds the reservation, and changes by compare-and-swap against the
// revision that preceded the safety check. The document is emptied instead of deleted, so that a
// revision never recurs. Expiry only allows the next safety check to pass, and never replaces it.
type reservation struct {
	ID      string    `json:"id,omitempty"`
	Name    string    `json:"name,omitempty"`
	Start   uint64    `json:"start,omitempty"`   // the node's start number when it was reserved
	Gateway bool      `json:"gateway,omitempty"` // The process has no drives, and restarts with a new ID.
	Expires time.Time `json:"expires,omitzero"`
}

var reservations = &docstore.Collection[reservation]{Name: "stop-reservation", Noun: "stop reservation", Restore: docstore.Local}

// ReservationCollection declares the control plane collection that holds the reservation.
func ReservationCollection() docstore.Declaration { return reservations }

const (
	reservationKey = "cluster"
	// reserveAttempts limits the safety checks of one request, if the reservation keeps changing.
	reserveAttempts = 3
	releaseInterval = 5 * time.Second // between checks whether the reservation can be released
)

// loadReservation returns the stored reservation and its revision. A damaged one reserves nothing.
func loadReservation(st *cluster.State) (reservation, uint64) {
	held, revision, _ := reservations.Get(st, reservationKey)
	if held == nil {
		return reservation{}, revision
	}
	return *held, revision
}

// isExpired reports whether the reservation has expired, or was dated by a fast clock.
func (v reservation) isExpired(now time.Time) bool {
	return !now.Before(v.Expires) || wallclock.IsFuture(v.Expires, now.Add(adminapi.MaxReservation))
}

// restartedAs reports whether a process is the reserved one, after a restart.
func (v reservation) restartedAs(n cluster.Node, start uint64) bool {
	if v.Gateway {
		return n.Name == v.Name && n.ID.String() != v.ID && n.Roles&cluster.RoleStorage == 0
	}
	return n.ID.String() == v.ID && start > v.Start
}

// holds reports whether the stored reservation is still in effect. It ends when it expires, or when
// its node has restarted and the node's online drives have all acknowledged writes.
func (s *survey) holds() bool {
	held := s.reservation
	if held.ID == "" || held.isExpired(s.begun) {
		return false
	}
	if held.Gateway && slices.ContainsFunc(s.nodes, func(n surveyedNode) bool { return n.ID.String() == held.ID && n.serves }) {
		return true // Another gateway with the same name does not mean that this one has restarted.
	}
	return !slices.ContainsFunc(s.nodes, func(n surveyedNode) bool {
		if !held.restartedAs(n.Node, n.start) || !n.serves || n.unknown {
			return false
		}
		online := slices.DeleteFunc(slices.Clone(n.drives), func(num uint16) bool { return !s.facts.Online[num] })
		_, behind := admin.CatchUpOf("", online, s.facts.Outstanding)
		// A repair that names no drives may be for this node.
		behind = behind || slices.ContainsFunc(s.facts.Outstanding.Wants, func(w health.Want) bool { return w.Drives == nil })
		return !behind && (len(online) > 0 || len(n.drives) == 0)
	})
}

// Reserve implements admin.Restarts. Reserving the same node again renews its reservation.
func (r *Restarts) Reserve(ctx context.Context, name string, d time.Duration) (adminapi.StopCheck, error) {
	control := r.health.c.Control
	for attempt := 1; ; attempt++ {
		s, n, err := r.surveyFor(ctx, name)
		if err != nil {
			return adminapi.StopCheck{}, err
		}
		c := s.decide(n)
		if !c.Safe {
			return c, nil
		}
		held := reservation{ID: c.ID, Name: c.Node, Start: n.start, Gateway: n.Roles&cluster.RoleStorage == 0, Expires: time.Now().Add(d).UTC()}
		// This is the commit point.
		_, err = reservations.Put(ctx, control, reservationKey, s.revision, &held)
		switch {
		case err == nil:
			r.log.Info("reserved a node for a restart", "reserved", held.Name, "expires", held.Expires)
			c.Reservation = &adminapi.Reservation{Node: held.Name, Expires: held.Expires}
			return c, nil
		case !errs.Is(err, errs.Stale):
			return adminapi.StopCheck{}, errs.Wrap("server.Reserve", err)
		case attempt == reserveAttempts:
			c.Safe, c.Reasons = false, []string{"other requests are reserving or releasing a node at the same time"}
			return c, nil
		}
	}
}

// Unreserve implements admin.Restarts.
func (r *Restarts) Unreserve(ctx context.Context, name string) (released bool, err error) {
	err = reservations.Update(ctx, docstore.On(r.health.c.Control), reservationKey, func(held *reservation) (*reservation, error) {
		if released = held != nil && held.ID != "" && adminapi.RefersToNode(name, held.Name, held.ID); !released {
			return nil, nil
		}
		return new(reservation), nil
	})
	return released, err
}

// Run clears the reservation once it has ended, until ctx is done. Every decision checks for that
// too; clearing keeps the reservation from taking effect again if its node fails later.
func (r *Restarts) Run(ctx context.Context) {
	control, self := r.health.c.Control, r.health.c.Member.Nodes.Self
	for retry.Sleep(ctx, releaseInterval) {
		st := control.State()
		held, _ := loadReservation(st)
		if held.ID == "" || !control.Leads() && held.ID != self.String() {
			continue
		}
		restarted := slices.ContainsFunc(st.Nodes(), func(n cluster.Node) bool { return held.restartedAs(n, st.StartNumber(n.ID)) })
		if !restarted && !held.isExpired(time.Now()) {
			continue
		}
		s, err := r.survey(ctx)
		if err != nil || s.reservation.ID == "" || s.holds() {
			continue
		}
		if _, err := reservations.Put(ctx, control, reservationKey, s.revision, new(reservation)); err == nil {
			r.log.Info("released a node's restart reservation", "reserved", s.reservation.Name)
		}
	}
}
