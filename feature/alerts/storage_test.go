package alerts

import (
	"crypto/sha256"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/doctor"
)

func TestStoredStateIsBounded(t *testing.T) {
	s := &state{}
	o := observation{
		uptimes: map[string]time.Duration{"": day},
		retired: func(uint16) bool { return false },
		elapsed: 2 * checkEvery,
		at:      now(),
	}
	for _, drives := range []int{maxHistory + 50, 0, maxProblems + 50} {
		o.findings = nil
		o.at = o.at.Add(day)
		for drive := range uint16(drives) {
			path := sha256.Sum256(fmt.Append(nil, drives, drive))
			o.findings = append(o.findings, warning(doctor.DrivesFull, fmt.Sprintf("Drive %d at /mnt/%x is full.", drive+1, path[:16]), drive+1))
		}
		for range 10 {
			s.observe(o)
		}
	}
	raw := s.encode()
	stored, err := decodeState(raw)
	if err != nil || len(raw) > disk.MaxJob || len(stored.Problems) != maxProblems || len(s.History) != maxHistory {
		t.Errorf("got %d bytes, %d problems, %d records and the error %v", len(raw), len(s.Problems), len(s.History), err)
	}
}

// The file is the row of release 0.7.0, with an offline drive that was sent, and a cleared problem.
func TestStateOfTheFirstFormatIsRead(t *testing.T) {
	raw, err := os.ReadFile("testdata/findings-1")
	if err != nil {
		t.Fatal(err)
	}
	s, err := decodeState(raw)
	if err != nil || len(s.Problems) != 1 || len(s.History) != 1 || s.History[0].Code != doctor.HealingPaused {
		t.Fatalf("got %+v, %v", s, err)
	}
	target, _ := parseTarget(oneTarget)
	last := s.Deliveries[target.id]
	if m, _ := s.compare(last, last.At); m.Kind != "" || len(m.Findings) != 1 {
		t.Errorf("the delivered list is not recognized, so an upgrade would send %+v", m)
	}
}

func FuzzDecodeState(f *testing.F) {
	f.Add((&state{Problems: []problem{{Raised: true}}, History: []record{{}}}).encode())
	f.Fuzz(func(_ *testing.T, raw []byte) {
		if decoded, err := decodeState(raw); err == nil {
			s := &state{}
			s.merge(decoded, true)
			s.compare(delivery{Marks: []string{"a"}}, time.Time{})
			s.clearedRecently("a", time.Time{})
		}
	})
}
