package adminapi

// RecoverRequest is the body of POST recover.
type RecoverRequest struct {
	DryRun bool `json:"dry_run,omitempty"` // Report the effect without changing anything.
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
}

// Voter is a voter of the control plane.
type Voter struct {
	Drive uint16 `json:"drive"`
	Here  bool   `json:"here"` // true if the voter is online
}
