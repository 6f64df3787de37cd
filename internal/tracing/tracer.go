package tracing

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/outbound"
)

// Tracer samples requests and exports their spans. It has one goroutine, which runs until Close.
type Tracer struct {
	c        config.Traces
	below    uint64 // a request is traced if a random 53-bit number is below this
	spans    trace.Tracer
	provider *sdk.TracerProvider
	exporter *exporter
}

// New returns a Tracer for the configuration c. If c has no URL, it returns nil, which is a valid
// Tracer that traces nothing.
func New(c config.Traces, version string, log *slog.Logger) *Tracer {
	if c.URL == "" {
		return nil
	}
	about := []attribute.KeyValue{attribute.String("service.name", c.Service), attribute.String("service.version", version)}
	for name, value := range c.Attributes {
		about = append(about, attribute.String(name, value))
	}
	t := &Tracer{c: c, below: uint64(c.Part * (1 << 53))}
	t.exporter = newExporter(c, outbound.Options{Proxy: http.ProxyFromEnvironment, IdleConnections: 1}, log)
	t.provider = sdk.NewTracerProvider(sdk.WithSampler(sdk.AlwaysSample()), sdk.WithResource(resource.NewSchemaless(about...)), sdk.WithBatcher(t.exporter))
	t.spans = t.provider.Tracer(scope)
	return t
}

// Close flushes the remaining spans, until ctx is done.
func (t *Tracer) Close(ctx context.Context) error {
	if t == nil {
		return nil
	}
	return t.provider.Shutdown(ctx)
}

// Problems describes a failing export of traces. It is empty if the export works.
func (t *Tracer) Problems() []string {
	if t == nil {
		return nil
	}
	if problem := t.exporter.problem(); problem != "" {
		return []string{problem}
	}
	return nil
}

// Handler wraps next with tracing. Requests to the operator endpoints under /-/ are not traced.
func (t *Tracer) Handler(next http.Handler) http.Handler {
	if t == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !t.chooses(r) || strings.HasPrefix(r.URL.Path, "/-/") {
			next.ServeHTTP(w, r)
			return
		}
		t.serve(w, r, next)
	})
}

// chooses decides whether to trace a request. If the sampler is parent-based, it follows the
// decision of a trusted client.
func (t *Tracer) chooses(r *http.Request) bool {
	if t.c.FollowParents && len(t.c.From) > 0 && t.c.From.Sent(r) {
		if parent := parentOf(r); parent.IsValid() {
			return parent.IsSampled()
		}
	}
	return rand.Uint64()>>11 < t.below
}

// parentOf returns the parent span from the request's headers
// (https://www.w3.org/TR/trace-context/).
func parentOf(r *http.Request) trace.SpanContext {
	return trace.SpanContextFromContext(propagation.TraceContext{}.Extract(context.Background(), propagation.HeaderCarrier(r.Header)))
}

func (t *Tracer) serve(w http.ResponseWriter, r *http.Request, next http.Handler) {
	live.Add(1)
	defer live.Add(-1)
	o := []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindServer), trace.WithAttributes(attribute.String("http.request.method", method(r.Method)))}
	ctx := r.Context()
	if parent := parentOf(r); parent.IsValid() {
		if t.c.From.Sent(r) {
			ctx = trace.ContextWithRemoteSpanContext(ctx, parent)
		} else { // The parent is untrusted, so start a new trace and only link to it.
			o = append(o, trace.WithLinks(trace.Link{SpanContext: parent}))
		}
	}
	ctx, span := t.spans.Start(ctx, method(r.Method), o...)
	defer span.End()
	next.ServeHTTP(w, r.WithContext(ctx))
}

// method returns s if it is a known HTTP method, and "_OTHER" otherwise, because clients can send
// any token.
func method(s string) string {
	switch s {
	case http.MethodGet, http.MethodHead, http.MethodPut, http.MethodPost, http.MethodDelete, http.MethodOptions:
		return s
	}
	return "_OTHER"
}

// Result describes a completed request.
type Result struct {
	Operation, Bucket, RequestID string
	Code                         string // error code, or "" on success
	Status                       int
	In, Out                      int64 // request and response body sizes in bytes
	FirstByte                    time.Duration
}

// RecordResult records the result on the span of the request that ctx belongs to. Call it before
// the handler returns.
func RecordResult(ctx context.Context, a Result) {
	if live.Load() == 0 {
		return
	}
	s := trace.SpanFromContext(ctx)
	if !s.IsRecording() {
		return
	}
	if a.Operation != "" {
		s.SetName(a.Operation)
	}
	s.SetAttributes(attribute.String("aws.request_id", a.RequestID), attribute.Int("http.response.status_code", a.Status),
		attribute.Int64("http.request.body.size", a.In), attribute.Int64("http.response.body.size", a.Out), attribute.Int64("ostraka.first_byte_us", a.FirstByte.Microseconds()))
	if a.Bucket != "" {
		s.SetAttributes(attribute.String("aws.s3.bucket", a.Bucket))
	}
	if a.Code != "" {
		s.SetAttributes(attribute.String("error.type", a.Code))
	}
	if a.Status >= http.StatusInternalServerError {
		s.SetStatus(codes.Error, a.Code)
	}
}
