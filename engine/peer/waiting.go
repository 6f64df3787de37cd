package peer

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

// This file builds the messages that explain which nodes a process is waiting for.

// isolationTimeout is how long a node searches for the others before it warns that their addresses
// may be wrong.
const isolationTimeout = 10 * time.Second

// isolation detects that this node has found no other node since it started.
type isolation struct {
	mesh    *Mesh
	control *controlplane.Control
}

// isolationOf can be called once the control plane of m is open.
func isolationOf(m *Member) isolation { return isolation{m.mesh, m.control} }

// reason returns a message if this node has found no other node since it started, and ""
// otherwise. The message lists the addresses tried, and explains what to do if they have changed.
func (x isolation) reason() string {
	mesh := x.mesh
	at := x.missingPeers()
	if len(at) == 0 || time.Since(mesh.started) < isolationTimeout {
		return ""
	}
	text := "cannot find any of the other nodes: " + strings.Join(at, ", ")
	if len(mesh.cfg.Join) > 0 {
		return fmt.Sprintf("%s; the --join addresses (%s) do not respond either", text, strings.Join(mesh.cfg.Join, ", "))
	}
	return text + ". If their addresses have changed, choose one node, and start all other nodes with --cluster-secret-file and --join HOST:PORT (the address of the chosen node)"
}

// missingPeers returns the names and addresses of the other storage nodes if this node has found none of
// them since it started, and otherwise nil.
func (x isolation) missingPeers() (at []string) {
	mesh := x.mesh
	if mesh.group.Load() == nil || len(mesh.reachable()) > 0 {
		return nil
	}
	for _, n := range x.control.State().Nodes() {
		if n.ID == mesh.self || n.Roles&cluster.RoleStorage == 0 {
			continue
		}
		if is, ok := mesh.group.Load().View().Member(n.ID); ok && !is.Self {
			return nil // That node has been seen since this process started.
		}
		at = append(at, fmt.Sprintf("%s at %s", controlplane.NodeName(n), n.Address))
	}
	return at
}

// logIsolation logs once that this node cannot find any other, and again when it has found one.
func (m *Member) logIsolation(told *bool) {
	if text := isolationOf(m).reason(); text != "" && !*told {
		*told = true
		m.log.Warn(text)
	} else if *told && len(m.mesh.reachable()) > 0 {
		m.log.Info("found other nodes of the cluster")
		*told = false
	}
}

// describeAwaited describes the nodes that a process is waiting for while the control plane has no
// leader.
func (m *Member) describeAwaited() string {
	if m.control == nil || m.mesh.group.Load() == nil {
		return ""
	}
	if m.control.State().Initialized() {
		if list := m.missing(); len(list) > 0 {
			return "; missing: " + strings.Join(list, "; ")
		}
		return ""
	}
	var seen []string
	for _, is := range m.mesh.group.Load().View().Members {
		if !is.Self {
			seen = append(seen, fmt.Sprintf("%s at %s (%s)", is.Tags.Name, is.Tags.Address, is.State))
		}
	}
	if len(seen) == 0 {
		return "; no other node has been found yet"
	}
	return "; known nodes: " + strings.Join(seen, ", ")
}

// retryUntilAvailable calls f until it succeeds, or fails for a reason other than an unavailable
// control plane. While it retries, it logs the message given as waiting, and reports that message
// as the reason why startup is blocked.
func (m *Member) retryUntilAvailable(ctx context.Context, waiting string, f func() error) error {
	for last := ""; ; {
		err := f()
		switch errs.KindOf(err) {
		case errs.Unavailable, errs.Timeout, errs.Unknown:
		default:
			if err == nil && last != "" {
				m.log.Info("the control plane is available again")
			}
			return err
		}
		if text := errs.Public(err) + m.describeAwaited(); text != last {
			m.log.Warn(waiting, "err", err, "for", strings.TrimPrefix(m.describeAwaited(), "; "))
			m.mesh.reportWaiting(waiting + ": " + text)
			last = text
		}
		if !retry.Sleep(ctx, retryInterval) {
			return errs.Wrap("server", ctx.Err())
		}
	}
}
