package adminapi

// Finalization is the response of POST cluster/finalize. GET info and GET status include it while
// the cluster is not finalized.
type Finalization struct {
	Finalized bool `json:"finalized"`
	// descriptions of the features that require finalization
	Waiting []string `json:"waiting,omitempty"`
	// descriptions of the members that run or may run an older version
	Older []string `json:"older,omitempty"`
}
