package server

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/feature/quota"
	"github.com/ostraka/ostraka/object"
)

func TestUsageUnderAQuotaIsSavedWhenItHasChangedNoticeably(t *testing.T) {
	t.Parallel()
	s := opened(t, nil, t.TempDir())
	applyState(t, s, "buckets: {limited: {quota: 1MiB}, free: {}}", declare.Options{})
	savedUsage := quota.SavedUsage(s.control)

	for _, step := range []struct {
		bucket     string
		size, want int64
	}{
		{"limited", 1000, 1000},
		{"limited", 1005, 1000},
		{"limited", 1020, 1020},
		{"limited", 10, 10},
		{"free", 1000, 0},
	} {
		b, _ := s.control.Bucket(step.bucket)
		data := strings.NewReader(strings.Repeat("x", int(step.size)))
		_, err := s.engine.Objects.Put(t.Context(), b, "k", data, object.PutOptions{Size: step.size, Owner: b.Owner})
		mustSucceed(t, err)
		_, err = quota.New(s.env).SaveUsage(t.Context())
		mustSucceed(t, err)

		var got int64
		for _, item := range savedUsage().Buckets[b.ID] {
			got += item.Bytes
		}
		if got != step.want {
			t.Errorf("with %d bytes in %s, the saved usage is %d, want %d", step.size, step.bucket, got, step.want)
		}
	}
}
