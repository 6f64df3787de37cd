package bench

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/dustin/go-humanize"
)

// Ratio compares one phase of the first endpoint with the same phase of the second, across all
// rounds.
type Ratio struct {
	Op      string `json:"op"`
	Size    int64  `json:"size"`
	CPU     Spread `json:"server_cpu"` // less is better
	P50     Spread `json:"p50"`        // less is better
	PerSec  Spread `json:"per_second"` // more is better
	Written Spread `json:"server_written_bytes"`
}

// Spread is a median with its quartiles. All fields are 0 if nothing was measured.
type Spread struct {
	Median float64 `json:"median"`
	Low    float64 `json:"low"`
	High   float64 `json:"high"`
}

func spread(list []float64) (s Spread) {
	if len(list) == 0 {
		return s
	}
	list = slices.Sorted(slices.Values(list))
	at := func(quarter int) float64 { // interpolates between the two nearest values
		x := float64(len(list)-1) * float64(quarter) / 4
		i := int(x)
		return list[i] + (list[min(i+1, len(list)-1)]-list[i])*(x-float64(i))
	}
	return Spread{Median: at(2), Low: at(1), High: at(3)}
}

func (s Spread) String() string {
	if s.Median == 0 {
		return "–"
	}
	return fmt.Sprintf("%.2f (%.2f…%.2f)", s.Median, s.Low, s.High)
}

// versus compares two endpoints by loading them alternately. It swaps their order each round, so
// that neither endpoint always runs on the machine state that the other left behind.
func versus(ctx context.Context, report *Report, first, second *runner) error {
	for _, size := range first.o.Sizes {
		var a, b [][]Result // results of the first and second endpoint, indexed by round
		for pair := range max(first.o.Pairs, 1) {
			order := []*runner{first, second}
			if pair%2 == 1 {
				slices.Reverse(order)
			}
			for _, r := range order {
				list, err := r.size(ctx, size, pair)
				if err != nil {
					return fmt.Errorf("%s: %w", r.target.Endpoint, err)
				}
				if r == first {
					a = append(a, list)
				} else {
					b = append(b, list)
				}
			}
		}
		for phase := range a[0] {
			report.add(phase, a, b)
		}
	}
	return nil
}

// add adds one phase to the report: each endpoint's medians over all rounds, and the ratios between
// the two endpoints.
func (r *Report) add(phase int, a, b [][]Result) {
	ratio := Ratio{Op: a[0][phase].Op, Size: a[0][phase].Size}
	of := func(get func(*Result) float64) Spread {
		var list []float64
		for pair := range a {
			if x, y := get(&a[pair][phase]), get(&b[pair][phase]); x > 0 && y > 0 {
				list = append(list, x/y)
			}
		}
		return spread(list)
	}
	ratio.CPU = of(func(x *Result) float64 { return x.CPUMicros })
	ratio.P50 = of(func(x *Result) float64 { return x.P50Micros })
	ratio.PerSec = of(func(x *Result) float64 { return x.PerSecond })
	ratio.Written = of(func(x *Result) float64 { return x.Written })
	r.Ratios = append(r.Ratios, ratio)
	r.Results = append(r.Results, medians(phase, a))
	r.Versus = append(r.Versus, medians(phase, b))
}

// medians merges the results of one phase over several rounds. It takes the median of each
// measurement and the sum of each count.
func medians(phase int, rounds [][]Result) Result {
	sum := rounds[0][phase]
	sum.Ops, sum.Errors, sum.Seconds, sum.Causes, sum.CPUByPID = 0, 0, 0, nil, nil
	for i := range rounds {
		x := &rounds[i][phase]
		sum.Ops += x.Ops
		sum.Errors += x.Errors
		sum.Seconds += x.Seconds
		for cause, n := range x.Causes {
			if sum.Causes == nil {
				sum.Causes = map[string]int{}
			}
			sum.Causes[cause] += n
		}
	}
	median := func(get func(*Result) *float64) {
		var list []float64
		for i := range rounds {
			list = append(list, *get(&rounds[i][phase]))
		}
		*get(&sum) = spread(list).Median
	}
	for _, get := range []func(*Result) *float64{
		func(x *Result) *float64 { return &x.PerSecond }, func(x *Result) *float64 { return &x.CPUMicros }, func(x *Result) *float64 { return &x.Written },
		func(x *Result) *float64 { return &x.P50Micros }, func(x *Result) *float64 { return &x.P90Micros }, func(x *Result) *float64 { return &x.P99Micros },
		func(x *Result) *float64 { return &x.MaxMicros }, func(x *Result) *float64 { return &x.Syncs },
		func(x *Result) *float64 { return &x.Read },
	} {
		median(get)
	}
	sum.curve = slices.Clone(sum.curve)
	for percent := range sum.curve {
		median(func(x *Result) *float64 { return &x.curve[percent] })
	}
	return sum
}

func (r *Report) printRatios(w io.Writer) {
	fmt.Fprintf(w, "operation\tsize\tclients\tserver CPU/op\tversus\tratio\tp50\tversus\tratio\tops/s\tversus\tratio\terrors\t\n")
	for i, x := range r.Ratios {
		a, b := &r.Results[i], &r.Versus[i]
		cpu := func(v float64) string {
			if v == 0 {
				return "–"
			}
			return fmt.Sprintf("%.0f µs", v)
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\t%v\t%.2f ms\t%.2f ms\t%v\t%.0f\t%.0f\t%v\t%d, %d\t\n", x.Op, humanize.IBytes(uint64(x.Size)), a.Clients, cpu(a.CPUMicros), cpu(b.CPUMicros), x.CPU,
			a.P50Micros/1e3, b.P50Micros/1e3, x.P50, a.PerSecond, b.PerSecond, x.PerSec, a.Errors, b.Errors)
	}
}
