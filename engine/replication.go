package engine

import "github.com/ostraka/ostraka/replication/replicate"

// NewSender returns the replication sender for the drives of this process. The caller must run it,
// and must stop it before closing the engine. A gateway has no drives and needs no sender.
//
// New does not create the sender, because its destinations read from the engine's object store.
func (e *Engine) NewSender(destinations replicate.Destinations) *replicate.Sender {
	checks := e.Healer.Config.Checks
	sender := replicate.New(e.Healer.Env, e.Objects, destinations, func() bool { return checks == nil || checks.Mine() })
	sender.Freshness = e.Freshness
	return sender
}
