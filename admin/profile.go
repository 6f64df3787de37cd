package admin

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"runtime"
	"runtime/pprof"
	"strconv"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
)

// These are the default and the maximum duration of a CPU, mutex or block profile, in seconds.
const (
	profileSeconds    = 10
	maxProfileSeconds = 60
)

// Sampling rates while a mutex or block profile is recorded.
const (
	mutexFraction = 10     // one in this many waits for a lock
	blockRate     = 10_000 // one event for this many nanoseconds of waiting
)

var errProfiling = errs.E("admin.profile", errs.Exists, "a profile is already being recorded; try again when it has finished")

func (h *Handler) profile(r *http.Request) (*adminapi.Profile, error) {
	const op = "admin.profile"
	q := r.URL.Query()
	p := &adminapi.Profile{Kind: q.Get("kind")}
	var b bytes.Buffer
	switch p.Kind {
	case "cpu", "mutex", "block":
		seconds := profileSeconds
		if text := q.Get("seconds"); text != "" {
			var err error
			if seconds, err = strconv.Atoi(text); err != nil || seconds < 1 || seconds > maxProfileSeconds {
				return nil, errs.E(op, errs.Invalid, "seconds must be a number from 1 to "+strconv.Itoa(maxProfileSeconds))
			}
		}
		if !h.profiling.TryLock() {
			return nil, errProfiling
		}
		defer h.profiling.Unlock()
		if err := recordProfile(r.Context(), &b, p.Kind, time.Duration(seconds)*time.Second); err != nil {
			return nil, err
		}
	case "heap", "allocs", "goroutine":
		if q.Has("seconds") {
			return nil, errs.E(op, errs.Invalid, "the seconds parameter applies only to the kinds cpu, mutex and block")
		}
		if err := pprof.Lookup(p.Kind).WriteTo(&b, 0); err != nil {
			return nil, errs.As(op, errs.Internal, err)
		}
	default:
		return nil, errs.E(op, errs.Invalid, "kind must be cpu, heap, allocs, goroutine, mutex or block")
	}
	p.Data = b.Bytes()
	return p, nil
}

// recordProfile samples for the duration d, or until ctx is done. The runtime cannot reset mutex and
// block profiles, so they include the samples of earlier recordings.
func recordProfile(ctx context.Context, w io.Writer, kind string, d time.Duration) error {
	switch kind {
	case "mutex":
		defer runtime.SetMutexProfileFraction(runtime.SetMutexProfileFraction(mutexFraction))
	case "block":
		runtime.SetBlockProfileRate(blockRate)
		defer runtime.SetBlockProfileRate(0)
	default:
		if pprof.StartCPUProfile(w) != nil {
			return errProfiling
		}
		defer pprof.StopCPUProfile()
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	if kind == "cpu" {
		return nil
	}
	return errs.Wrap("admin.profile", pprof.Lookup(kind).WriteTo(w, 0))
}
