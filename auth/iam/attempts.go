package iam

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// attemptWait is how long a sign-in waits for the results of the same user's other attempts. It exceeds the
// time in which an LDAP directory must check a password.
const attemptWait = 6 * time.Second

// runningAttempts tracks the attempts of one user that are in flight.
type runningAttempts struct {
	count    int
	finished chan struct{} // closed and replaced whenever one finishes
}

// BeginSignIn applies the sign-in rate limit to a password that is verified externally. The caller must call
// finish once, with whether the attempt counts as failed.
//
// Attempts in flight count against the limit, so that concurrent guesses cannot exceed it. If they are the
// obstacle, BeginSignIn waits for their results, and fails with Unavailable if that takes too long. After too
// many failures, it fails with Denied.
func (s *Store) BeginSignIn(ctx context.Context, user string) (finish func(failed bool), err error) {
	const op = "iam.BeginSignIn"
	timeout := time.NewTimer(attemptWait)
	defer timeout.Stop()
	for {
		ok, finished := s.guessing.begin(user, s.now())
		if ok {
			return func(failed bool) { s.guessing.finish(user, failed) }, nil
		}
		if finished == nil {
			return nil, errs.E(op, errs.Denied, "too many failed sign-in attempts")
		}
		select {
		case <-finished:
		case <-timeout.C:
			return nil, errs.E(op, errs.Unavailable, "earlier password checks have not finished yet; try again")
		case <-ctx.Done():
			return nil, errs.Wrap(op, ctx.Err())
		}
	}
}

// begin starts an attempt if the limit allows it. Otherwise, if the user has attempts in flight, it returns a
// channel that is closed when one of them finishes.
func (g *guessing) begin(user string, now time.Time) (ok bool, finished <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	running := g.running[user]
	if !g.charge(user, now) {
		if running == nil {
			return false, nil
		}
		return false, running.finished
	}
	if running == nil {
		if g.running == nil {
			g.running = map[string]*runningAttempts{}
		}
		running = &runningAttempts{finished: make(chan struct{})}
		g.running[user] = running
	}
	running.count++
	return true, nil
}

// finish ends an attempt that begin has counted as failed in advance.
func (g *guessing) finish(user string, failed bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if f := g.failed[user]; !failed && f.count > 0 {
		f.count--
		g.failed[user] = f
	}
	running := g.running[user]
	close(running.finished)
	running.finished = make(chan struct{})
	running.count--
	if running.count == 0 {
		delete(g.running, user)
	}
}
