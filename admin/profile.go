package admin

import (
	"bytes"
	"net/http"
	"runtime/pprof"
	"strconv"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// Profile is the response of GET profile: a runtime profile of the responding process, for `go tool
// pprof`. It contains function names, but no stored data.
type Profile struct {
	Kind string `json:"kind"`
	Data []byte `json:"profile"` // gzipped protobuf
}

// These are the default and the maximum duration of a CPU profile, in seconds.
const (
	profileSeconds    = 10
	maxProfileSeconds = 60
)

func (h *Handler) profile(r *http.Request) (*Profile, error) {
	const op = "admin.profile"
	q := r.URL.Query()
	p := &Profile{Kind: q.Get("kind")}
	var b bytes.Buffer
	switch p.Kind {
	case "cpu":
		seconds := profileSeconds
		if text := q.Get("seconds"); text != "" {
			var err error
			if seconds, err = strconv.Atoi(text); err != nil || seconds < 1 || seconds > maxProfileSeconds {
				return nil, errs.E(op, errs.Invalid, "seconds must be a number from 1 to "+strconv.Itoa(maxProfileSeconds))
			}
		}
		if pprof.StartCPUProfile(&b) != nil {
			return nil, errs.E(op, errs.Exists, "a CPU profile is already being recorded; try again when it has finished")
		}
		timer := time.NewTimer(time.Duration(seconds) * time.Second)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-r.Context().Done():
		}
		pprof.StopCPUProfile()
	case "heap", "allocs", "goroutine":
		if q.Has("seconds") {
			return nil, errs.E(op, errs.Invalid, "the seconds parameter applies only to kind=cpu")
		}
		if err := pprof.Lookup(p.Kind).WriteTo(&b, 0); err != nil {
			return nil, errs.As(op, errs.Internal, err)
		}
	default:
		return nil, errs.E(op, errs.Invalid, "kind must be cpu, heap, allocs or goroutine")
	}
	p.Data = b.Bytes()
	return p, nil
}
