package bench

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize"
)

// Result holds the measurements of one phase.
type Result struct {
	Op        string  `json:"op"`
	Size      int64   `json:"size"`
	Clients   int     `json:"clients"`
	Ops       int     `json:"ops"`
	Errors    int     `json:"errors"`
	Seconds   float64 `json:"seconds"`
	PerSecond float64 `json:"per_second"`
	CPUMicros float64 `json:"server_cpu_us_per_op"` // 0 if not measured
	P50Micros float64 `json:"p50_us"`
	P90Micros float64 `json:"p90_us"`
	P99Micros float64 `json:"p99_us"`
	MaxMicros float64 `json:"max_us"`
	// minimum CPU cost of the operation (the sum of its stages), or 0 if undefined
	FloorMicro float64 `json:"floor_us_per_op"`
	// Written is the number of bytes that the server wrote to storage per operation, according to
	// the kernel. It is 0 if not measured.
	Written float64 `json:"server_written_bytes_per_op,omitempty"`
	// Read is like Written for the bytes that the server read from storage. It excludes the page cache.
	Read float64 `json:"server_read_bytes_per_op,omitempty"`
	// Syncs is the number of file and directory syncs per operation, according to the server's
	// metrics. It is 0 if they are unavailable.
	Syncs float64 `json:"server_syncs_per_op,omitempty"`
	// CPUByPID breaks down CPUMicros by process, in the order of Options.PIDs.
	CPUByPID []float64 `json:"server_cpu_us_per_op_by_pid,omitempty"`
	// Causes counts the errors by code.
	Causes map[string]int `json:"causes,omitempty"`

	curve []float64 // latency in microseconds at each percentile
}

// latencies computes the percentiles from the sorted latencies.
func (r *Result) latencies(lat []time.Duration) {
	at := func(percent int) float64 { return micros(lat[min(len(lat)*percent/100, len(lat)-1)]) }
	r.P50Micros, r.P90Micros, r.P99Micros, r.MaxMicros = at(50), at(90), at(99), at(100)
	r.curve = nil
	for percent := range 101 {
		r.curve = append(r.curve, at(percent))
	}
}

// Report holds the results of a whole run.
type Report struct {
	Results []Result `json:"results"`
	Floor   []Stage  `json:"floor,omitempty"`
	// Versus holds the same phases for the second endpoint. Ratios holds the first endpoint's
	// results divided by the second's.
	Versus []Result `json:"versus,omitempty"`
	Ratios []Ratio  `json:"ratios,omitempty"`
}

func micros(d time.Duration) float64 { return float64(d.Nanoseconds()) / 1e3 }

// Print writes the report as tables.
func (r *Report) Print(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	if len(r.Floor) > 0 {
		fmt.Fprintf(tw, "floor: the cost of each stage in isolation on this machine\t\t\n")
		for _, s := range r.Floor {
			fmt.Fprintf(tw, "%s\t%.1f µs\tper %s\t\n", s.Name, s.Micros, s.Unit)
		}
		fmt.Fprintln(tw)
	}
	if len(r.Ratios) > 0 {
		r.printRatios(tw)
	} else {
		r.printResults(tw)
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	for _, list := range [][]Result{r.Results, r.Versus} {
		for _, x := range list {
			if x.Errors == 0 {
				continue
			}
			var causes []string
			for _, cause := range slices.Sorted(maps.Keys(x.Causes)) {
				causes = append(causes, fmt.Sprintf("%d × %s", x.Causes[cause], cause))
			}
			if _, err := fmt.Fprintf(w, "errors of %s %s: %s\n", x.Op, humanize.IBytes(uint64(x.Size)), strings.Join(causes, ", ")); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *Report) printResults(w io.Writer) {
	hasDiskIO := slices.ContainsFunc(r.Results, func(x Result) bool { return x.Written > 0 || x.Read > 0 })
	fmt.Fprintf(w, "operation\tsize\tclients\tops\terrors\tops/s\tMiB/s\tserver CPU/op\tp50\tp99\tfloor/op\tCPU ÷ floor\t")
	if hasDiskIO {
		fmt.Fprintf(w, "read/op\twritten/op\t")
	}
	syncs := slices.ContainsFunc(r.Results, func(x Result) bool { return x.Syncs > 0 })
	if syncs {
		fmt.Fprintf(w, "syncs/op\t")
	}
	fmt.Fprintln(w)
	for _, x := range r.Results {
		mib, ratio, cpu, fl := "–", "–", "–", "–"
		if slices.Contains([]string{"PUT", "PUT signed", "GET", "RANGE", "COPY"}, x.Op) {
			mib = fmt.Sprintf("%.0f", x.PerSecond*float64(x.Size)/(1<<20))
		}
		if x.CPUMicros > 0 {
			cpu = fmt.Sprintf("%.0f µs", x.CPUMicros)
		}
		if x.FloorMicro > 0 {
			fl = fmt.Sprintf("%.0f µs", x.FloorMicro)
			if x.CPUMicros > 0 {
				ratio = fmt.Sprintf("%.2f", x.CPUMicros/x.FloorMicro)
			}
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%d\t%.0f\t%s\t%s\t%.2f ms\t%.2f ms\t%s\t%s\t", x.Op, humanize.IBytes(uint64(x.Size)), x.Clients,
			x.Ops, x.Errors, x.PerSecond, mib, cpu, x.P50Micros/1e3, x.P99Micros/1e3, fl, ratio)
		if hasDiskIO {
			fmt.Fprintf(w, "%s\t%s\t", humanize.IBytes(uint64(max(x.Read, 0))), humanize.IBytes(uint64(max(x.Written, 0))))
		}
		if syncs {
			fmt.Fprintf(w, "%.1f\t", x.Syncs)
		}
		fmt.Fprintln(w)
	}
}

// JSON writes the report as one JSON document.
func (r *Report) JSON(w io.Writer) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(r)
}
