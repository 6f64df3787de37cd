package server

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestTheResultOfAutomaticBackupsIsReported(t *testing.T) {
	for _, mounted := range []bool{true, false} {
		cfg := testConfig(t.TempDir())
		cfg.BackupDir, cfg.BackupRecipients = t.TempDir(), []string{"age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"}
		warning := "shares a disk with drive " + cfg.Drives[0]
		if !mounted {
			cfg.BackupDir, warning = filepath.Join(cfg.BackupDir, "missing"), "are failing"
		}
		s, err := tryOpen(t, cfg)
		mustSucceed(t, err)
		mustClose(t, s) // It waits for the last attempt.
		b, warnings := s.lastBackup.Status(), moduleList(s.modules).warnings()
		if b == nil || (b.LastSuccess != nil) != mounted || (b.Error == "") != mounted {
			t.Errorf("mounted %v: the status is %+v", mounted, b)
		}
		if !slices.ContainsFunc(warnings, func(w string) bool { return strings.Contains(w, warning) }) {
			t.Errorf("mounted %v: the warnings are %q, want %q", mounted, warnings, warning)
		}
	}
}
