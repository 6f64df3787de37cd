package config

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/origin"
)

// Tracing contains the request tracing settings.
type Tracing struct {
	TraceEndpoint string   `koanf:"trace-endpoint"`
	TraceSample   string   `koanf:"trace-sample"` // From 0 to 1, or empty if unset.
	TraceFrom     []string `koanf:"trace-from"`

	Traces Traces `koanf:"-"` // Set by Load.
}

// Traces is the resolved tracing configuration. The zero value disables tracing.
type Traces struct {
	URL           string            // OTLP/HTTP receiver. If empty, tracing is off.
	Headers       map[string]Secret // Sent to the receiver.
	Part          float64           // Fraction of requests to trace.
	FollowParents bool              // Follow the sampling decisions of the clients listed in From.
	From          origin.Proxies    // Clients whose traceparent is trusted.
	Service       string
	Attributes    map[string]string // Resource attributes of the process.
}

func addTracingFlags(fs *pflag.FlagSet, role Role) {
	if role == NodeRole {
		return
	}
	fs.String("trace-endpoint", "", "`URL` of an OpenTelemetry (OTLP/HTTP) receiver for request traces, such as http://localhost:4318; "+
		"the value off disables tracing even if OTEL_EXPORTER_OTLP_ENDPOINT is set")
	fs.String("trace-sample", "", "`FRACTION` of requests to trace, from 0 to 1, such as 0.01 (default: from OTEL_TRACES_SAMPLER, or 1)")
	fs.StringSlice("trace-from", nil, "`ADDRESS` or network of trusted clients. For their requests, the traceparent header sets the trace ID "+
		"and decides whether the request is traced. Repeatable")
}

// These OpenTelemetry variables apply unless a setting overrides them. See
// https://opentelemetry.io/docs/specs/otel/configuration/sdk-environment-variables/.
const (
	otelDisabled = "OTEL_SDK_DISABLED"
	otelSampler  = "OTEL_TRACES_SAMPLER"
	otelPart     = "OTEL_TRACES_SAMPLER_ARG"
	otelExporter = "OTEL_TRACES_EXPORTER"
)

// readTraces computes Traces from the settings and the OpenTelemetry variables. An unsupported
// variable causes a warning instead of an error, because orchestrators set these variables for all
// processes.
func (t *Tracing) readTraces(environ []string) (warnings []string, err error) {
	const op = "config.Load"
	env := map[string]string{}
	for _, e := range environ {
		if name, value, ok := strings.Cut(e, "="); ok && strings.HasPrefix(name, "OTEL_") {
			env[name] = strings.TrimSpace(value)
		}
	}
	first := func(names ...string) string {
		for _, name := range names {
			if env[name] != "" {
				return env[name]
			}
		}
		return ""
	}
	warn := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }

	x := Traces{Part: 1, FollowParents: true, Service: "ostraka", Attributes: map[string]string{}, Headers: map[string]Secret{}}
	switch t.TraceEndpoint {
	case "off":
		return nil, nil
	case "":
		if strings.EqualFold(env[otelDisabled], "true") || env[otelExporter] != "" && env[otelExporter] != "otlp" {
			return nil, nil
		}
		if x.URL = env["OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"]; x.URL == "" {
			x.URL = tracesURL(env["OTEL_EXPORTER_OTLP_ENDPOINT"])
		}
		if x.URL == "" {
			return nil, nil
		}
		if p := first("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "OTEL_EXPORTER_OTLP_PROTOCOL"); p != "" && p != "http/protobuf" {
			warn("tracing is disabled: OTEL_EXPORTER_OTLP_PROTOCOL is %s, but only http/protobuf is supported", p)
			return warnings, nil
		}
		if !isURL(x.URL) {
			warn("tracing is disabled: OTEL_EXPORTER_OTLP_ENDPOINT must be a URL such as http://localhost:4318")
			return warnings, nil
		}
	default:
		if x.URL = tracesURL(t.TraceEndpoint); !isURL(x.URL) {
			return nil, errs.E(op, errs.Invalid, "trace-endpoint must be a URL such as http://localhost:4318, or off")
		}
	}

	sampler, parents := strings.CutPrefix(env[otelSampler], "parentbased_")
	switch sampler {
	case "", "always_on":
	case "always_off":
		x.Part = 0
	case "traceidratio":
		if part, ok := partOf(env[otelPart]); ok {
			x.Part = part
		} else if env[otelPart] != "" {
			warn("%s must be from 0 to 1; tracing all requests", otelPart)
		}
	default:
		warn("%s is %s, which is not supported; tracing all requests", otelSampler, env[otelSampler])
	}
	x.FollowParents = parents || env[otelSampler] == ""
	if t.TraceSample != "" {
		part, ok := partOf(t.TraceSample)
		if !ok {
			return nil, errs.E(op, errs.Invalid, fmt.Sprintf("trace-sample %q must be from 0 to 1, such as 0.01", t.TraceSample))
		}
		x.Part = part
	}
	if x.From, err = origin.Parse(t.TraceFrom); err != nil {
		return nil, errs.E(op, errs.Invalid, "trace-from: "+errs.Public(err))
	}
	for name, value := range pairs(first("OTEL_EXPORTER_OTLP_TRACES_HEADERS", "OTEL_EXPORTER_OTLP_HEADERS")) {
		x.Headers[name] = Secret(value)
	}
	for name, value := range pairs(env["OTEL_RESOURCE_ATTRIBUTES"]) {
		if name == "service.name" {
			x.Service = value
		} else {
			x.Attributes[name] = value
		}
	}
	if env["OTEL_SERVICE_NAME"] != "" {
		x.Service = env["OTEL_SERVICE_NAME"]
	}
	t.Traces = x
	return warnings, nil
}

// tracesURL appends /v1/traces to a receiver's base URL, unless it is already present.
func tracesURL(base string) string {
	if base == "" || strings.HasSuffix(base, "/v1/traces") {
		return base
	}
	return strings.TrimSuffix(base, "/") + "/v1/traces"
}

func isURL(s string) bool {
	u, err := url.Parse(s)
	return err == nil && u.Host != "" && (u.Scheme == "http" || u.Scheme == "https")
}

func partOf(s string) (float64, bool) {
	part, err := strconv.ParseFloat(strings.TrimSpace(s), 64)
	return part, err == nil && part >= 0 && part <= 1
}

// pairs parses a list such as name=value,other=value, with URL-escaped values.
func pairs(s string) map[string]string {
	out := map[string]string{}
	for p := range strings.SplitSeq(s, ",") {
		name, value, ok := strings.Cut(p, "=")
		if plain, err := url.PathUnescape(strings.TrimSpace(value)); ok && err == nil && strings.TrimSpace(name) != "" {
			out[strings.TrimSpace(name)] = plain
		}
	}
	return out
}
