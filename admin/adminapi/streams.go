package adminapi

import "time"

// TraceLine is one line of the response to GET /-/admin/v1/trace.
type TraceLine struct {
	// Type is request, connected or unreachable (the stream now includes or omits Process), keepalive
	// (every ten seconds) or end.
	Type    string        `json:"type"`
	Process string        `json:"process,omitempty"` // the process that the line is from or about
	Request *TraceRequest `json:"request,omitempty"`
	// Dropped is the number of the process's requests that were left out because the client read
	// too slowly.
	Dropped uint64 `json:"dropped,omitempty"`
	Message string `json:"message,omitempty"` // why the process is unreachable, or why the stream ended
}

// Values of TraceLine.Type.
const (
	TraceRequestDone = "request"
	TraceConnected   = "connected"
	TraceUnreachable = "unreachable"
	TraceKeepalive   = "keepalive"
	TraceEnd         = "end"
)

// TraceRequest describes a completed S3 request. It includes neither the query string nor any
// header other than User-Agent, so that it contains no secrets.
type TraceRequest struct {
	Time      time.Time `json:"time"` // when the request arrived
	ID        string    `json:"id"`
	Operation string    `json:"operation"` // empty if the request matched no operation
	Method    string    `json:"method"`
	Bucket    string    `json:"bucket,omitempty"`
	Key       string    `json:"key,omitempty"`
	Status    int       `json:"status"`
	Code      string    `json:"code,omitempty"`  // S3 error code
	Error     string    `json:"error,omitempty"` // the cause of a server error
	Seconds   float64   `json:"seconds"`
	FirstByte float64   `json:"first_byte_seconds"`
	Received  int64     `json:"received_bytes"`
	Sent      int64     `json:"sent_bytes"`
	User      string    `json:"user"`                 // an ARN, or "anonymous" if the request had no valid signature
	AccessKey string    `json:"access_key,omitempty"` // access key ID
	Client    string    `json:"client"`               // IP address
	UserAgent string    `json:"user_agent,omitempty"`
	// KeyRejected is true if AccessKey exists, but did not authenticate the request.
	KeyRejected bool `json:"key_rejected,omitempty"`
}

// Caller returns the request's user, or its access key if that was rejected.
func (r *TraceRequest) Caller() string {
	if r.KeyRejected {
		return r.AccessKey + " (rejected)"
	}
	return r.User
}

// Top is the response of GET /-/admin/v1/top. It covers the S3 requests and the drive operations
// that completed during the sampling period.
type Top struct {
	Seconds float64  `json:"seconds"` // length of the period
	Total   TopEntry `json:"total"`
	// Users, AccessKeys, Clients and Buckets list the busiest first, and Drives lists the slowest first.
	// In the first two, the name of a rejected access key is its ID, followed by " (rejected)".
	Users      []TopEntry `json:"users"`
	AccessKeys []TopEntry `json:"access_keys"`
	Clients    []TopEntry `json:"clients"`
	Buckets    []TopEntry `json:"buckets"`
	Drives     []TopDrive `json:"drives"`
	// Processes is the number of processes that reported. Unreachable describes the others.
	Processes   int      `json:"processes"`
	Unreachable []string `json:"unreachable,omitempty"`
	Dropped     uint64   `json:"dropped,omitempty"` // requests that were not counted because a process was overloaded
}

// TopEntry sums the requests of one user, access key, client or bucket.
type TopEntry struct {
	Name     string  `json:"name"`
	Requests uint64  `json:"requests"`
	Errors   uint64  `json:"errors"`
	Received int64   `json:"received_bytes"`
	Sent     int64   `json:"sent_bytes"`
	Seconds  float64 `json:"seconds"` // sum of the requests' durations
}

// TopDrive describes the latency of one drive.
type TopDrive struct {
	Process    string `json:"process"`
	Number     uint16 `json:"number"`
	Path       string `json:"path"`
	Operations uint64 `json:"operations"`
	InFlight   int    `json:"in_flight"`
	// Stalled is true if operations were in flight throughout the period, and none completed.
	Stalled bool `json:"stalled"`
	// Mean is the mean latency of all operations. The other fields are the means of the kinds of
	// ostraka_drive_latency_seconds. They are zero if there was no such operation.
	Mean     float64 `json:"mean_seconds"`
	Read     float64 `json:"read_seconds"`
	Write    float64 `json:"write_seconds"`
	Metadata float64 `json:"metadata_seconds"`
}
