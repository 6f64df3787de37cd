package adminapi

// StopVerdict is the response of GET /-/can-stop.
type StopVerdict struct {
	Safe    bool     `json:"safe"`
	Reasons []string `json:"reasons,omitempty"` // omitted if the caller may not read metrics
}
