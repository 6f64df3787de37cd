package adminapi

// Finalization is the response of POST cluster/finalize. GET info and GET status include it while
// the cluster is not finalized.
type Finalization struct {
	Finalized bool `json:"finalized"`
	// the cluster version, which finalizing raises; omitted by 0.8.0 and earlier
	ClusterVersion uint64 `json:"cluster_version,omitempty"`
	// descriptions of the features that require finalization
	Waiting []string `json:"waiting,omitempty"`
	// descriptions of the members that run or may run an older version
	Older []string `json:"older,omitempty"`
}
