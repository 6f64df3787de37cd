package notify

import (
	"slices"

	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/object"
)

// recentDrops returns the buckets whose events this process has dropped recently. Only a storage node
// delivers events, but the writes of a gateway can displace them too.
func recentDrops(env feature.Env) []object.EventDrop {
	drops := env.Engine.Objects.DroppedEvents()
	if !env.IsGateway() {
		drops = append(drops, env.Engine.Healer.Parts.Notifier.Drops.Recent()...)
	}
	return drops
}

// dropFindings reports the drops separately for the operator's account, given its canonical ID, and for
// the tenants, who can cause them at will.
func dropFindings(drops []object.EventDrop, operator string) []doctor.Finding {
	var own, ofTenants []string
	for _, d := range drops {
		if d.Owner == operator {
			own = append(own, d.Bucket)
		} else {
			ofTenants = append(ofTenants, d.Bucket)
		}
	}
	return slices.Concat(doctor.DroppedEvents(own, false), doctor.DroppedEvents(ofTenants, true))
}
