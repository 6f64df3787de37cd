package api_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
)

func TestOneTenantCannotTakeAllSlots(t *testing.T) {
	var blocking atomic.Bool
	entered, resume := make(chan struct{}), make(chan struct{})
	s := newShop(t, func(c *api.Config) {
		c.Refresh = func(context.Context) error {
			if blocking.Load() {
				entered <- struct{}{}
				<-resume
			}
			return nil
		}
	})
	var accounts []string
	for _, name := range []string{"greedy", "other"} {
		a, err := s.store.CreateAccount(t.Context(), name)
		s.must(err)
		accounts = append(accounts, a.ID)
	}
	accounts = append(accounts, iamtest.Operator)
	roots := []auth.Credentials{s.root(accounts[0]), s.root(accounts[1]), s.root(accounts[2])}
	var running sync.WaitGroup
	defer running.Wait()
	defer close(resume)
	for _, c := range []struct {
		name    string
		send    func(account int) string
		share   int
		outcome string
	}{
		{"sign-ins", func(i int) string {
			return s.ask(auth.Credentials{}, "sts", "AssumeRoleWithWebIdentity", "RoleArn", "arn:aws:iam::"+accounts[i]+":role/r",
				"RoleSessionName", "job", "WebIdentityToken", "not a token").code
		}, 16, "InvalidIdentityToken"},
		{"requests", func(i int) string { return s.ask(roots[i], "iam", "ListUsers").code }, 48, ""},
	} {
		blocking.Store(true)
		for range c.share {
			running.Go(func() { c.send(0) })
			<-entered
		}
		blocking.Store(false)
		s.want(c.name+" of the greedy tenant", c.send(0), "Throttling")
		s.want(c.name+" of another tenant", c.send(1), c.outcome)
		s.want(c.name+" of the operator", c.send(2), c.outcome)
	}
}
