package replicate

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// This file rechecks single versions at an ordered destination whose requests are not all safe to
// repeat. See object.VersionRequest.

const (
	// recheckAnsweredFor is how long a version is verified after a request that was answered, because a
	// proxy may have retried it.
	recheckAnsweredFor = time.Minute
	// A lane rechecks answered requests at a limited rate, so that a mass deletion does not fill the
	// index of pending marks. Requests without a response are always rechecked.
	answeredPerSecond, answeredBurst = 16, 512
	// maxRepairs limits the repairs of a key in one check. Each repair extends the check, so it would
	// otherwise never end if a lifecycle rule of the destination keeps removing a delete marker.
	maxRepairs = 8
)

// announcer returns the Transfer.Announce function for v. Its first successful call sets ack.Attempt.
func (l *lane) announcer(a metadata.Address, v *object.MarkedVersion, ack *object.Ack) func(context.Context) error {
	return func(ctx context.Context) error {
		if ack.Attempt != 0 {
			return nil
		}
		started := object.Ack{Seq: ack.Seq, Destination: ack.Destination, Last: ack.Last, Outcome: object.Started,
			Attempt: newAttempt(), Request: object.RequestFor(v)}
		if err := l.acknowledge(ctx, a, started); err != nil {
			return Unreadable(err)
		}
		ack.Attempt, ack.Request, ack.MayRepeat = started.Attempt, started.Request, l.answered.Allow()
		return nil
	}
}

// verifyVersions is like verifyCopy for the versions in c.Requests.
func (s *Sender) verifyVersions(ctx context.Context, a metadata.Address, b object.Bucket, c object.Check, pacer *retry.Pacer) (verdict, error) {
	versions, err := s.marks.Requested(ctx, a, c)
	if err != nil {
		return intact, Unreadable(err)
	}
	result := intact
	for i := range versions {
		mark := versions[i].State.Mark(c.Destination)
		// The watermark covers the first delivery of a marker. A repair is backdated, so its ballots differ.
		if mark == nil || versions[i].DeleteMarker && mark.First == mark.Last {
			continue
		}
		t := &Transfer{Source: b, Key: string(a.Key), Version: &versions[i], Mark: *mark, Pacer: pacer, Requests: c.Requests}
		found, err := s.verifyTransfer(ctx, a, t)
		if result = max(result, found); err != nil {
			return result, err
		}
	}
	return result, nil
}
