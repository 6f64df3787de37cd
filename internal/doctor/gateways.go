package doctor

import "fmt"

// GatewayOffline is the code of the finding that a gateway has failed.
const GatewayOffline = "GATEWAY_OFFLINE"

// checkGateways covers the gateways that have failed.
func (d *diagnosis) checkGateways() {
	for _, n := range d.FailedGateways {
		d.add(Finding{Code: GatewayOffline, Severity: Warning, Nodes: []string{n.Name},
			Summary: fmt.Sprintf("Gateway %s does not respond.", n.Name)},
			branch(Step{Action: BringBack, Text: "Start it. If it is running, check its network and clock."}.on(n)).
				when(IfCanReturn, "you still need the gateway, and have not replaced it"),
			branch(admin("node", "remove", n.Ref).on(n).saying("A gateway stores nothing, and can join again when it starts.")))
	}
}
