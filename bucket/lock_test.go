package bucket

import (
	"testing"
	"time"
)

func TestDefaultRetention(t *testing.T) {
	put := time.Date(2027, 1, 31, 12, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		r    Retention
		ends time.Time
	}{
		{Retention{Mode: Governance, Days: 1}, put.AddDate(0, 0, 1)},
		{Retention{Mode: Compliance, Years: 1}, put.AddDate(1, 0, 0)},
		{Retention{Mode: Compliance, Years: MaxRetentionYears}, time.Date(2127, 1, 31, 12, 0, 0, 0, time.UTC)},
	} {
		config := Parse(map[string][]byte{LockDocument: c.r.Encode()})
		if got := config.Retention(); got != c.r || !got.From(put).Equal(c.ends) {
			t.Errorf("%+v was decoded as %+v, which ends at %v, want %v", c.r, got, got.From(put), c.ends)
		}
	}
	if r := Parse(map[string][]byte{LockDocument: []byte("?")}).Retention(); r.Mode == 0 || r.Days == 0 {
		t.Errorf("an unreadable document gives the retention %+v, want new versions to be locked", r)
	}
}

func FuzzDecodeRetention(f *testing.F) {
	for _, r := range []Retention{{}, {Mode: Governance, Days: 1}, {Mode: Compliance, Years: MaxRetentionYears}} {
		f.Add(r.Encode())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := DecodeRetention(b)
		if err != nil {
			return
		}
		if again, err := DecodeRetention(r.Encode()); err != nil || again != r {
			t.Errorf("%+v was decoded as %+v, %v", r, again, err)
		}
	})
}
