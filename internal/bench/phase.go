package bench

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
)

// progressEvery is how often a phase reports its progress.
const progressEvery = 500 * time.Millisecond

// client is one of the concurrent load generators.
type client struct {
	rng    *rand.Rand
	skewed bool
	zipf   *rand.Zipf
	zipfOf int

	lat    []time.Duration
	errors map[string]int
	first  error
}

// pick chooses one of n keys.
func (c *client) pick(n int) int {
	if !c.skewed || n < 2 {
		return c.rng.IntN(n)
	}
	if c.zipfOf != n {
		c.zipf, c.zipfOf = rand.NewZipf(c.rng, 1.1, 1, uint64(n-1)), n
	}
	return int(c.zipf.Uint64())
}

type phaseResult struct {
	Result
	issued int // number of operations attempted
	first  error
}

// phase runs an operation on concurrent clients until the configured duration has passed or the
// operation limit (the parameter named most) is reached. Operations that start during the warm-up
// are not counted.
func (r *runner) phase(ctx context.Context, op string, size int64, clients, most int, warmUp time.Duration, do func(context.Context, *client, int) error) phaseResult {
	var next, done, failed atomic.Int64
	start := time.Now()
	counts := start.Add(warmUp)
	end := counts.Add(r.o.Duration)
	var wg sync.WaitGroup
	all := make([]*client, clients)
	r.phases++ // Each phase picks other keys, so that it does not find those of the last one cached.
	for n := range all {
		c := &client{rng: rand.New(rand.NewPCG(r.o.Seed, r.phases<<32|uint64(n))), skewed: r.o.Skewed, errors: map[string]int{}}
		all[n] = c
		wg.Go(func() {
			for ctx.Err() == nil && (time.Now().Before(end) || len(c.lat)+len(c.errors) == 0) {
				// Count at least one operation, however long it takes.
				i := int(next.Add(1)) - 1
				if i >= most {
					next.Add(-1)
					return
				}
				begun := time.Now()
				err := do(ctx, c, i)
				if err != nil && c.first == nil {
					c.first = err
				}
				switch {
				case begun.Before(counts):
				case err != nil:
					c.errors[cause(err)]++
					failed.Add(1)
				default:
					c.lat = append(c.lat, time.Since(begun))
					done.Add(1)
				}
			}
		})
	}
	ended := make(chan struct{})
	go func() { wg.Wait(); close(ended) }()

	var before usage
	var beforeErr error
	warm, tick := time.NewTimer(warmUp), time.NewTicker(progressEvery)
	defer tick.Stop()
	defer warm.Stop()
	if warmUp <= 0 {
		before, beforeErr = used(r.target.PIDs)
		warm.Stop()
	}
	for going := true; going; {
		select {
		case <-warm.C:
			before, beforeErr = used(r.target.PIDs)
		case <-tick.C:
			if r.o.Progress != nil {
				r.o.Progress(Progress{Endpoint: r.target.Endpoint, Op: op, Size: size, Ops: int(done.Load()), Errors: int(failed.Load()), Passed: time.Since(start)})
			}
		case <-ended:
			going = false
		}
	}
	after, err := used(r.target.PIDs)
	took := max(time.Since(counts), time.Nanosecond)

	res := phaseResult{issued: int(next.Load()), Result: Result{Op: op, Size: size, Clients: clients, Seconds: took.Seconds(), FloorMicro: micros(r.floor.of(op, size))}}
	var lat []time.Duration
	for _, c := range all {
		lat = append(lat, c.lat...)
		for cause, n := range c.errors {
			if res.Causes == nil {
				res.Causes = map[string]int{}
			}
			res.Causes[cause] += n
			res.Errors += n
		}
		if res.first == nil {
			res.first = c.first
		}
	}
	res.Ops = len(lat)
	if len(lat) == 0 {
		return res
	}
	slices.Sort(lat)
	res.PerSecond = float64(len(lat)) / took.Seconds()
	res.latencies(lat)
	if err == nil && beforeErr == nil && len(before.cpu) == len(after.cpu) {
		for i := range after.cpu {
			each := micros(after.cpu[i]-before.cpu[i]) / float64(len(lat))
			res.CPUByPID = append(res.CPUByPID, each)
			res.CPUMicros += each
		}
		res.Read = float64(after.read-before.read) / float64(len(lat))
		res.Written = float64(after.written-before.written) / float64(len(lat))
	}
	return res
}

// usage is the cumulative resource usage of the server processes.
type usage struct {
	cpu     []time.Duration // per process
	read    int64           // bytes read from storage, or 0 if unknown
	written int64           // bytes written to storage, or 0 if unknown
}

func used(pids []int) (u usage, err error) {
	u.cpu, err = cpuTime(pids)
	for _, pid := range pids {
		read, written := storageBytes(pid)
		u.read += read
		u.written += written
	}
	return u, err
}

// cause returns a short label for err: the S3 error code or the innermost error message.
func cause(err error) string {
	var answer minio.ErrorResponse
	switch {
	case errors.As(err, &answer) && answer.Code != "":
		return answer.Code
	case errors.Is(err, context.Canceled):
		return "interrupted"
	case errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	}
	for next := errors.Unwrap(err); next != nil; next = errors.Unwrap(next) {
		err = next
	}
	return err.Error()
}
