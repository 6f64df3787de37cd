package adminapi

// Profile is the response of GET profile: a runtime profile of the responding process, for `go tool
// pprof`. It contains function names, but no stored data.
type Profile struct {
	Kind string `json:"kind"`
	Data []byte `json:"profile"` // gzipped protobuf
}
