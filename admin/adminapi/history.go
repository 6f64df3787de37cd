package adminapi

// Past is the response of GET /-/admin/v1/history. Each list has one value per step, oldest first.
type Past struct {
	Step     float64   `json:"step_seconds"`
	At       []int64   `json:"at"` // end of each step, in Unix seconds
	Requests []float64 `json:"requests_per_second"`
	Refused  []float64 `json:"refused_per_second"` // status 400 to 499
	Failed   []float64 `json:"failed_per_second"`  // status 500 and above
	Received []float64 `json:"received_bytes_per_second"`
	Sent     []float64 `json:"sent_bytes_per_second"`
	// time to first byte (p50); null if there were no requests
	Median []*float64 `json:"median_seconds"`
	P99    []*float64 `json:"p99_seconds"` // time to first byte (p99)
	// If the request was for the whole cluster, Processes is the number of processes included, and
	// Silent names the processes that did not respond.
	Processes int      `json:"processes,omitempty"`
	Silent    []string `json:"silent,omitempty"`
}
