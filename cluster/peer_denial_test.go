package cluster

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// detour is a Network that delivers calls to another node than the requested one while its callback
// names such a node. For the caller, that is the same as an outdated leader hint.
type detour struct {
	end
	to *atomic.Pointer[func(method uint16) *Control]
}

func (d detour) Call(ctx context.Context, node disk.ID, method uint16, payload []byte) ([]byte, error) {
	if to := d.to.Load(); to != nil {
		if k := (*to)(method); k != nil {
			return k.Handle(ctx, d.self, method, payload)
		}
	}
	return d.end.Call(ctx, node, method, payload)
}

func TestNodeThatMissedAJoinDoesNotRejectTheNewNode(t *testing.T) {
	requests := map[string]func(*testing.T, *process) error{
		"ClaimStart": func(t *testing.T, p *process) error { return p.claim(t) },
		"Refresh":    func(t *testing.T, p *process) error { return p.Refresh(t.Context()) },
		"evacuate":   func(t *testing.T, p *process) error { return p.evacuate(t.Context(), 7) },
		"PutDocument": func(t *testing.T, p *process) error {
			_, err := p.PutDocument(t.Context(), Document{Collection: "test", Key: "key", Value: []byte("value")})
			return err
		},
	}
	for name, request := range requests {
		for state, catchesUp := range map[string]bool{"stays behind": false, "catches up": true} {
			t.Run(name+" to a node that "+state, inBubble(func(t *testing.T) {
				f, list := testCluster(t, "a", "b", "c", "d")
				defer func() { stopAll(list) }()
				outdated := list[3]
				f.cut(outdated.node.ID)
				f.cutOneWay(outdated.node.ID, testNode(5, "e").ID)
				settled(t)
				joined := join(t, f, 5, "e", 1)
				list = append(list, joined)

				var denials atomic.Int64
				until := time.Now().Add(time.Second)
				to := func(method uint16) *Control {
					if time.Now().After(until) || catchesUp && denials.Load() > 0 {
						return nil
					}
					if method == methodIndex || method == methodChange || method == methodEvacuate {
						denials.Add(1)
					}
					return outdated.Control
				}
				joined.detour.Store(&to)
				if err := request(t, joined); err != nil {
					t.Errorf("the request failed: %v", err)
				}
				if _, known := outdated.State().Node(joined.node.ID); known || denials.Load() == 0 {
					t.Error("the request did not reach a node with an outdated state")
				}
			}))
		}
	}
}

func TestRemovedNodeIsDenied(t *testing.T) {
	inBubble(func(t *testing.T) {
		f, list := testCluster(t, "a", "b", "c")
		removed := join(t, f, 4, "d", 0)
		defer stopAll(append(list, removed))
		if err := list[0].RemoveNode(t.Context(), removed.node.ID); err != nil {
			t.Fatal(err)
		}
		if err := removed.Refresh(t.Context()); !errs.Is(err, errs.Denied) {
			t.Errorf("Refresh returned %v, want an error of kind Denied", err)
		}
	})(t)
}
