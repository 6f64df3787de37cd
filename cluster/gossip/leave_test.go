package gossip

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ostraka/ostraka/internal/errs"
)

// If all nodes stop at the same time, the last one may have no peer left that takes its announcement.
func TestCloseAfterLeaveHasTimedOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network memberlist.MockNetwork
		start := func(n byte) *Group {
			silent := Timing{Probe: time.Hour, Gossip: time.Hour, Sync: time.Hour}
			g, err := Start(Config{Tags: tagsOf(n), Bind: "127.0.0.1:1", Keys: [][]byte{key(1)}, Timing: silent,
				Transport: network.NewTransport(fmt.Sprint(n))})
			if err != nil {
				t.Fatal(err)
			}
			return g
		}
		a, b := start(1), start(2)
		defer b.Close()
		a.Join([]string{b.Address()})
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), broadcastTime/2)
		defer cancel()
		if err := a.Leave(ctx); !errs.Is(err, errs.Timeout) {
			t.Errorf("Leave returned %v, want a timeout", err)
		}
		if err := a.Close(); err != nil {
			t.Error(err)
		}
	})
}
