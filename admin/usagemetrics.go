package admin

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/admin/adminapi"
)

// usageDescs describes the metrics for bucket usage.
type usageDescs struct{ bytes, objects, exact *prometheus.Desc }

func newUsageDescs(d func(name, help string, labels ...string) *prometheus.Desc) usageDescs {
	return usageDescs{
		bytes:   d("ostraka_bucket_bytes", "Logical size of a bucket (excluding parity), by state: current, noncurrent, upload.", "bucket", "state"),
		objects: d("ostraka_bucket_objects", "Object versions and multipart uploads in a bucket, by state: current, noncurrent, delete_marker, upload.", "bucket", "state"),
		exact:   d("ostraka_usage_exact_timestamp_seconds", "Unix time at which bucket usage was last known to be exact."),
	}
}

func (u *usageDescs) describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{u.bytes, u.objects, u.exact} {
		ch <- d
	}
}

func (u *usageDescs) collect(ctx context.Context, known func(context.Context) *adminapi.Usage, gauge func(*prometheus.Desc, float64, ...string)) {
	if known == nil {
		return
	}
	is := known(ctx)
	if is == nil {
		return
	}
	if is.Exact != nil {
		gauge(u.exact, float64(is.Exact.Unix()))
	}
	for _, b := range is.Buckets {
		gauge(u.bytes, float64(b.Bytes-b.NoncurrentBytes), b.Bucket, "current")
		gauge(u.bytes, float64(b.NoncurrentBytes), b.Bucket, "noncurrent")
		gauge(u.bytes, float64(b.UploadBytes), b.Bucket, "upload")
		gauge(u.objects, float64(b.Objects), b.Bucket, "current")
		gauge(u.objects, float64(b.Noncurrent), b.Bucket, "noncurrent")
		gauge(u.objects, float64(b.DeleteMarkers), b.Bucket, "delete_marker")
		gauge(u.objects, float64(b.Uploads), b.Bucket, "upload")
	}
}
