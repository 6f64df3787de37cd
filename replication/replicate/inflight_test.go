package replicate_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// deafDrive loses every Accept message.
type deafDrive struct{ node.Drive }

func (deafDrive) Accept(context.Context, *metadata.AcceptRequest) (*metadata.AcceptReply, error) {
	return nil, errs.E("test", errs.Unavailable, "the message was lost")
}

// One drive has accepted an overwrite that has failed. Some surveys do not read that drive.
func TestFailedWriteIsPendingOrNeverAppearsAfterFinishWrites(t *testing.T) {
	inWorld(t, object.Unversioned, bucket.ReplicationRule{ID: "mirror"}, func(w *world) {
		w.sender = replicate.New(w.runner().Env, w.store.Store, w.remote, func() bool { return true })
		const text = "failed"
		for num := range int32(len(paths)) {
			w.onlyAcceptor.Store(num + 1)
			_, err := w.store.Put(w.t.Context(), source, fmt.Sprint("key-", num), strings.NewReader(text), object.PutOptions{Size: int64(len(text))})
			if err == nil {
				w.t.Fatal("test setup: the write has succeeded")
			}
		}
		w.onlyAcceptor.Store(0)

		w.down.Store(2)
		if err := w.sender.FinishWrites(w.t.Context(), source); !errs.Is(err, errs.Precondition) {
			w.t.Errorf("with an offline drive: got %v, want a Precondition error", err)
		}
		w.down.Store(0)
		w.check(w.sender.FinishWrites(w.t.Context(), source))
		before := w.survey().Pending

		w.startUpkeep()
		pass(10 * time.Minute)
		if after := w.survey().Pending; after != before {
			w.t.Errorf("%d changes were pending after FinishWrites, but %d after healing", before, after)
		}
	})
}
