package machine

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
)

// Probe reads drive directories in parallel during the start, so that a disk that hangs does not block
// it. A directory that has not responded may contain anything, so the other results must justify
// continuing without it.
type Probe[T any] struct {
	// Read examines one directory, and may block forever.
	Read func(path string) T
	// Decides, if set, reports whether one result makes all others irrelevant.
	Decides func(T) bool
	// Suffices, if set, reports whether the start can continue with these results once node.LateAfter
	// has passed.
	Suffices func(results map[string]T) bool
	// Waiting, if set, is called once if the start cannot continue without the late directories.
	Waiting func(late []string)
}

// Run returns the results by path, without those of the directories that it has not waited for.
func (p Probe[T]) Run(ctx context.Context, paths []string) (map[string]T, error) {
	type result struct {
		path  string
		value T
	}
	done := make(chan result, len(paths))
	for _, path := range paths {
		go func() { done <- result{path, p.Read(path)} }() // A read that hangs cannot be waited for.
	}

	results := map[string]T{}
	deadline := time.NewTimer(node.LateAfter)
	defer deadline.Stop()
	isLate := false
	mayContinue := func() bool { return isLate && p.Suffices != nil && p.Suffices(results) }
	for pending := len(paths); pending > 0 && !mayContinue(); {
		select {
		case r := <-done:
			pending--
			results[r.path] = r.value
			if p.Decides != nil && p.Decides(r.value) {
				return results, nil
			}
		case <-deadline.C:
			isLate = true
			if !mayContinue() && p.Waiting != nil {
				p.Waiting(slices.DeleteFunc(slices.Clone(paths), func(path string) bool {
					_, responded := results[path]
					return responded
				}))
			}
		case <-ctx.Done():
			return results, errs.Wrap("server", ctx.Err())
		}
	}
	return results, nil
}

// LogWaiting returns a value for Probe.Waiting that logs the late directories.
func LogWaiting(log *slog.Logger) func(late []string) {
	return func(late []string) {
		log.Error("drives do not respond; waiting for them, because the server cannot start without them", "paths", late)
	}
}

func hasValue[T comparable](results map[string]T, value T) bool {
	return slices.Contains(slices.Collect(maps.Values(results)), value)
}
