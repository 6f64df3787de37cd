package tracing

import (
	"context"
	"log/slog"
	"net/http"
	"testing"

	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/outbound"
	"github.com/ostraka/ostraka/internal/outbound/outboundtest"
)

func TestExporterPassesTheOutboundSuite(t *testing.T) {
	start := func(_ *testing.T, s *outboundtest.Server) outboundtest.Instance {
		s.ServeHTTPS(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		e := newExporter(config.Traces{URL: s.URL()}, outbound.Options{Dial: s.Dial, TLS: s.ClientTLS()}, slog.New(slog.DiscardHandler))
		spans := tracetest.SpanStubs{{Name: "GetObject"}}.Snapshots()
		return outboundtest.Instance{
			Call:    func(ctx context.Context) error { return e.export(ctx, spans) },
			Problem: e.problem,
		}
	}
	outboundtest.Run(t, outboundtest.Client{Start: start, Timeout: exportTimeout, StatusAcknowledges: true})
}
