package metadata

import (
	"strings"
	"testing"
	"time"
)

func TestNewKeyLogReportsWhatItHasDropped(t *testing.T) {
	var log newKeyLog
	at := time.Unix(1_800_000_000, 0)
	now := func() time.Time { return at }
	key := addr(strings.Repeat("k", 1000))

	log.add(&key, now)
	start := log.since(1, at)
	if !start.Gap || len(log.addresses) > 0 {
		t.Fatalf("the first read returned %+v with %d entries in the log, want a gap and none", start, len(log.addresses))
	}
	log.add(&key, now)
	reply := carry[RowsReply](log.since(start.Position, at))
	if reply.Gap || len(reply.Rows) != 1 || reply.Position != start.Position+1 {
		t.Fatalf("got %d rows, gap %v and position %d, want one row and %d", len(reply.Rows), reply.Gap, reply.Position, start.Position+1)
	}

	for range maxNewKeyBytes / 1000 {
		log.add(&key, now)
	}
	reply = carry[RowsReply](log.since(reply.Position, at))
	if !reply.Gap || log.size > maxNewKeyBytes {
		t.Fatalf("after an overflow, got gap %v and %d bytes, want a gap and at most %d", reply.Gap, log.size, maxNewKeyBytes)
	}

	at = at.Add(newKeyLifetime + time.Second)
	log.add(&key, now)
	if log.size != 0 || !log.since(reply.Position, at).Gap {
		t.Errorf("a log that was not read for its lifetime has %d bytes or reports no gap", log.size)
	}
}
