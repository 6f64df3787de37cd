package gossip

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/serf/serf"
)

// serf announces an IP address, which it cannot change later. If the advertised address is a host
// name, the first lookup may return an outdated address: Kubernetes DNS, for example, returns a
// pod's previous address for up to 30 seconds after a restart. The Group therefore keeps looking the
// name up, and replaces its serf instance when the address changes. To the other members, this looks
// like a restart.

// moveSeparator is part of the serf name of a process whose address has changed. Such a name
// consists of the process's original name, the separator and the number of address changes.
const moveSeparator = "+"

// sameProcess reports whether two serf names belong to the same process. Of two such names, the
// later one sorts last.
func sameProcess(a, b string) bool {
	a, _, _ = strings.Cut(a, moveSeparator)
	b, _, _ = strings.Cut(b, moveSeparator)
	return a == b
}

// followName keeps the announced IP address in line with the advertised host name until the Group
// is closed. The argument is the original serf name of this process.
func (g *Group) followName(name string) {
	host, _, err := net.SplitHostPort(g.cfg.Advertise)
	if _, notIP := netip.ParseAddr(host); err != nil || host == "" || notIP == nil {
		return
	}
	tick := time.NewTicker(g.cfg.Timing.Resolve)
	defer tick.Stop()
	for moves := 1; ; {
		select {
		case <-g.ctx.Done():
			return
		case <-tick.C:
		}
		if !g.needsRestart(host) {
			continue
		}
		old := g.Address()
		if err := g.restart(fmt.Sprintf("%s%s%08x", name, moveSeparator, moves)); err != nil {
			g.log.Warn("failed to announce the new address of this node; will retry", "name", host, "err", err)
			continue
		}
		moves++
		g.log.Info("this node's advertised host name now resolves to a different IP address", "name", host, "old", old, "new", g.Address())
	}
}

// needsRestart reports whether the announced IP address no longer belongs to host, or an earlier
// restart has failed. A failed lookup changes nothing.
func (g *Group) needsRestart(host string) bool {
	s := g.current()
	if state := s.State(); state != serf.SerfAlive {
		return state == serf.SerfShutdown
	}
	ctx, cancel := context.WithTimeout(g.ctx, g.cfg.Timing.TCP)
	defer cancel()
	all, err := g.cfg.lookupOwn(ctx, host)
	announced, _ := netip.AddrFromSlice(s.Memberlist().LocalNode().Addr)
	return err == nil && !slices.Contains(all, announced.Unmap())
}

// restart replaces the serf instance with one that has the given name, and rejoins the members. The
// old instance does not announce a departure, because the cluster removes a gateway that has left.
func (g *Group) restart(name string) error {
	g.change.Lock()
	defer g.change.Unlock()
	tags, err := g.tags.encode()
	if err != nil {
		return err
	}
	conf, err := g.serfConfig(name, tags)
	if err != nil {
		return err
	}
	var members []string
	for _, m := range g.View().Members {
		if !m.Self && m.State == Alive {
			members = append(members, m.Address)
		}
	}
	if err := g.current().Shutdown(); err != nil {
		return err
	}
	s, err := serf.Create(conf)
	if err != nil {
		return err
	}
	g.mu.Lock()
	g.serf = s
	g.mu.Unlock()
	g.joiner.add(members)
	g.joiner.retryAll()
	return nil
}
