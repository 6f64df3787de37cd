package config

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestSpareSettings(t *testing.T) {
	s := Server{Drives: []string{"/mnt/d1"}, Spares: []string{"/mnt/d{10...11}"}}
	if err := s.checkSpares(); err != nil || !slices.Equal(s.Spares, []string{"/mnt/d10", "/mnt/d11"}) || s.SpareAfter != 30*time.Minute {
		t.Errorf("got %q after %v (%v), want two spares after 30m", s.Spares, s.SpareAfter, err)
	}
	for _, c := range []struct {
		spares []string
		after  time.Duration
		want   string
	}{
		{nil, time.Hour, "requires spare"},
		{[]string{"/s"}, -time.Hour, "minimum"},
		{[]string{"/s", "/s/"}, 0, "overlaps"},
		{[]string{"/mnt/d1/s"}, 0, "overlaps"},
		{[]string{"/mnt"}, 0, "overlaps"},
		{[]string{""}, 0, "not a directory"},
	} {
		s := Server{Drives: []string{"/mnt/d1"}, Spares: c.spares, SpareAfter: c.after}
		if err := s.checkSpares(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q after %v: got %v, want %q", c.spares, c.after, err, c.want)
		}
	}
}
