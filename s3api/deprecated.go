package s3api

// DefaultPatience is the former name of DefaultKeepaliveInterval.
//
// Deprecated: Use DefaultKeepaliveInterval.
const DefaultPatience = DefaultKeepaliveInterval

// HostBucketBeside is the former name of HostBucketExcept.
//
// Deprecated: Use HostBucketExcept.
func HostBucketBeside(domains, own []string) func(host string) string {
	return HostBucketExcept(domains, own)
}
