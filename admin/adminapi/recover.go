package adminapi

// RecoverRequest is the body of POST recover.
type RecoverRequest struct {
	DryRun bool `json:"dry_run,omitempty"` // Report the effect without changing anything.
	// Lost names the nodes that are permanently lost. It must include those in the field unreachable
	// of a dry run.
	Lost []string `json:"lost,omitempty"`
	// Rejoin resolves the finding HISTORIES_DIVERGED instead. The side of the node that receives the
	// request gives up its changes, and continues with the other side's configuration.
	Rejoin bool `json:"rejoin,omitempty"`
}

// Recovery is the response of POST recover.
type Recovery struct {
	DryRun bool `json:"dry_run"`
	// generation of the new control plane; the original one is 0
	Generation uint64 `json:"generation"`
	// previous voters; empty if none has been online since the server started
	Former []Voter  `json:"former"`
	Drives []uint16 `json:"drives"` // drives that become voters
	Away   []uint16 `json:"away"`   // offline drives, whose control plane state is discarded
	// Unreachable names the unreachable nodes if they could be a working majority.
	Unreachable []string `json:"unreachable,omitempty"`
	Rejoin      *Rejoin  `json:"rejoin,omitempty"` // set only if the request has rejoin
}

// Rejoin describes how a side of a cluster whose histories have diverged rejoins the other.
type Rejoin struct {
	Nodes     []string `json:"nodes"`               // nodes whose configuration continues
	Forgotten []string `json:"forgotten,omitempty"` // buckets that their configuration does not have
	Backup    string   `json:"backup,omitempty"`    // path of the discarded configuration's backup on the node
}

// Voter is a voter of the control plane.
type Voter struct {
	Drive uint16 `json:"drive"`
	Here  bool   `json:"here"` // true if the voter is online
}
