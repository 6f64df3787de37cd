package node

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// distantDrive answers each read of a job with its value, after 100 ms.
type distantDrive string

func (d distantDrive) Job(ctx context.Context, _ string) ([]byte, error) {
	select {
	case <-time.After(100 * time.Millisecond):
		return []byte(d), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestRetentionOfALargeClusterIsKnownWithinSeconds(t *testing.T) {
	for last, want := range map[distantDrive]Retention{"": NoRetention, rollbackDetected: RetainedForLostWrites} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			drives := append(slices.Repeat([]JobReader{distantDrive("")}, 1000), last)

			got, err := RetentionScope{Required: drives}.Check(ctx)
			if got != want || err != nil {
				t.Errorf("got the retention %d and the error %v, want %d", got, err, want)
			}
		})
	}
}
