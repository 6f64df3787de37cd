package conversion

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/doctor"
)

func TestMinIOFilesAreReportedUntilTheyAreDeleted(t *testing.T) {
	dir := t.TempDir()
	system := filepath.Join(dir, ".minio.sys")
	if err := os.Mkdir(system, 0o700); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		m := RemainsModule(&Conversion{dirs: []string{dir}})
		go m.Jobs[0](t.Context())
		time.Sleep(time.Minute)
		if list := m.Findings(); len(list) != 1 || list[0].Severity != doctor.Info {
			t.Errorf("the findings are %+v, want one that needs no attention", list)
		}
		if err := os.Remove(system); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if list := m.Findings(); len(list) > 0 {
			t.Errorf("after the deletion, the findings are %+v", list)
		}
	})
}

func TestStalledConversionIsReported(t *testing.T) {
	var stalls doctor.Stalls
	for hour, done := range []float64{0.1, 0.1, 0.100001, 0.100001} {
		activity := int64(hour / 3) // The last hour is spent within one key.
		note := stallNote(&stalls, time.Unix(int64(hour)*3600, 0), "copying", done, activity)
		if strings.Contains(note, "no progress for 60 minutes") != (hour == 1) {
			t.Errorf("after %d hours, the note is %q", hour, note)
		}
	}
}
