package server

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/internal/tracing"
	"github.com/ostraka/ostraka/s3api"
)

// tracesLinger is how long shutdown waits for the last traces to be exported.
const tracesLinger = 2 * time.Second

// traceObserver adds the result of each request to its trace. Traces never include object keys or
// other client-supplied parts of the URL. A bucket is named only if it exists, because in a
// virtual-hosted request to an unconfigured domain, the apparent bucket name is really a key.
type traceObserver struct{}

// Observe implements s3api.Observer.
func (traceObserver) Observe(ctx context.Context, r *s3api.Record) {
	tracing.RecordResult(ctx, traceResult(r))
}

func traceResult(r *s3api.Record) tracing.Result {
	bucket := ""
	if r.Found != nil {
		bucket = r.Found.Name
	}
	return tracing.Result{Operation: r.Operation, Bucket: bucket, RequestID: r.RequestID, Code: r.Code, Status: r.Status, In: r.BytesIn, Out: r.BytesOut, FirstByte: r.FirstByte}
}
