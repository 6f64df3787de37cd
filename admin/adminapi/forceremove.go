package adminapi

// GiveUpRequest is the body of POST drives/give-up. It force-removes drives that are permanently
// lost and will not be replaced on the same node.
type GiveUpRequest struct {
	Drives []uint16 `json:"drives,omitempty"`
	Nodes  []string `json:"nodes,omitempty"` // names or IDs of nodes whose drives are all removed
	// AcceptLoss removes the drives even if data would or could be lost.
	AcceptLoss bool `json:"accept_loss,omitempty"`
	DryRun     bool `json:"dry_run,omitempty"` // Report the effect without changing anything.
}

// GiveUpAnswer is the response of POST drives/give-up.
type GiveUpAnswer struct {
	DryRun bool     `json:"dry_run"`
	Drives []uint16 `json:"drives"`           // the force-removed drives
	Losses []string `json:"losses,omitempty"` // descriptions of certain or possible data loss
	// Safety is safe, unsafe or unknown. If it is unknown, Losses lists the missing information.
	Safety string `json:"safety,omitempty"`
	// Warnings lists the conditions that the operator must check. They do not require accept_loss.
	Warnings []string `json:"warnings,omitempty"`
	// Plan is the plan that reassigns the drives' partitions. It has been applied unless this is a
	// dry run. It is null if no plan is possible, or in a dry run during another plan; Problem gives
	// the reason.
	Plan    *PlanReport `json:"plan"`
	Problem string      `json:"problem,omitempty"`
	// Refused explains why the action requires accept_loss. It is set only in the response to a dry
	// run.
	Refused string `json:"refused,omitempty"`
}
