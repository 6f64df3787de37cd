package iam

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

func TestConcurrentSignInsWaitForEachOther(t *testing.T) {
	const attempts = guesses + 4
	for _, c := range []struct {
		name     string
		takes    time.Duration
		fails    bool
		admitted int
		others   errs.Kind
	}{
		{name: "right passwords", takes: time.Second, admitted: attempts},
		{name: "wrong passwords", takes: time.Second, fails: true, admitted: guesses, others: errs.Denied},
		{name: "a hung directory", takes: 2 * attemptWait, admitted: guesses, others: errs.Unavailable},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &Store{now: time.Now}
			admitted := make(chan struct{}, attempts)
			var all sync.WaitGroup
			for range attempts {
				all.Go(func() {
					finish, err := s.BeginSignIn(t.Context(), "ann")
					if err != nil {
						if errs.KindOf(err) != c.others {
							t.Errorf("%s: got %v, want %v", c.name, err, c.others)
						}
						return
					}
					admitted <- struct{}{}
					time.Sleep(c.takes)
					finish(c.fails)
				})
			}
			all.Wait()
			if len(admitted) != c.admitted || len(s.guessing.running) > 0 {
				t.Errorf("%s: %d attempts were admitted, want %d; still running: %v", c.name, len(admitted), c.admitted, s.guessing.running)
			}
			if _, err := s.BeginSignIn(t.Context(), "ann"); errs.Is(err, errs.Denied) != c.fails {
				t.Errorf("%s: a later attempt returns %v", c.name, err)
			}
		})
	}
}
