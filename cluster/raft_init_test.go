package cluster

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/metadata"
)

// A crash can leave a term without a configuration. Earlier releases then also marked the drive as a voter.
func TestInitFinishesAfterACrashBetweenTermAndConfiguration(t *testing.T) {
	for _, isVoter := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			kv := newMemKV()
			s, err := openStorage(kv, func(error, <-chan error) {})
			if err == nil {
				err = s.SetUint64([]byte(stableTerm), 1)
			}
			if err == nil && isVoter {
				var b metadata.Batch
				setVoterRow(&b, raft.ServerID(firstVoterID(1)), generationID{})
				err = kv.Apply(&b, true)
			}
			if err != nil {
				t.Fatal(err)
			}

			k, err := Open(t.Context(), Config{Drives: []DriveStore{{1, kv}}})
			if err != nil {
				t.Fatal(err)
			}
			defer k.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := k.Init(ctx, [16]byte{9}, testLayout(t, 1), Account{ID: "a"}, testKey); err != nil {
				t.Errorf("marked as a voter: %v; Init returned %v", isVoter, err)
			}
		})
	}
}
