package backup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
)

func TestPruneKeepsRecentAndDailyBackups(t *testing.T) {
	dir := t.TempDir()
	kept := map[string]bool{}
	for i := range 100 { // two per day
		at := time.Date(2030, 1, 1, 12*i, 0, 0, 0, time.UTC)
		for _, prefix := range []string{"before-", "current-"} {
			path := filepath.Join(dir, fmt.Sprintf("%s%02d%s", prefix, i, backupSuffix))
			if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Chtimes(path, at, at)); err != nil {
				t.Fatal(err)
			}
			kept[path] = prefix == "before-" || i >= 90 || i >= 40 && i%2 == 1
		}
	}
	if err := prune(dir, "current-", "current-99"+backupSuffix); err != nil {
		t.Fatal(err)
	}
	for path, want := range kept {
		if _, err := os.Stat(path); (err == nil) != want {
			t.Errorf("%s: %v, but should be kept: %v", path, err, want)
		}
	}
}

func TestBadBackupSettingsAreRejectedWithoutQuotingAKey(t *testing.T) {
	for _, cfg := range []*config.Server{
		{BackupDir: "dir"},
		{BackupRecipients: []string{"age1"}},
		{BackupDir: "dir", BackupRecipients: []string{""}},
		{BackupDir: "dir", BackupRecipients: []string{"AGE-SECRET-KEY-1PRIVATE"}},
	} {
		if err := CheckSettings(cfg); !errs.Is(err, errs.Invalid) || strings.Contains(err.Error(), "PRIVATE") {
			t.Errorf("%q and %q: got %v, want a rejection without the key", cfg.BackupDir, cfg.BackupRecipients, err)
		}
	}
}
