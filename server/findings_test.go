package server

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tlsfiles"
)

// awaitFinding waits until the finding is present or absent on each of the stacks.
func awaitFinding(t *testing.T, code string, present bool, stacks ...*stack) {
	t.Helper()
	for _, s := range stacks {
		for deadline := time.Now().Add(time.Minute); ; {
			list := s.admin.Findings(t.Context())
			if slices.ContainsFunc(list, func(f admin.Finding) bool { return f.Code == code }) == present {
				break
			}
			if time.Now().After(deadline) || !retry.Sleep(t.Context(), 100*time.Millisecond) {
				t.Fatalf("want %s to be present: %t; the findings are %+v", code, present, list)
			}
		}
	}
}

func TestAGatewaysClockAndCertificateAreReportedThroughAnyProcess(t *testing.T) {
	t.Parallel()
	node, nodeConfig := oneNode(t)
	clock := filepath.Join(t.TempDir(), "clock")
	setClock := func(offset string) {
		mustSucceed(t, os.WriteFile(clock+".new", []byte(offset), 0o600))
		mustSucceed(t, os.Rename(clock+".new", clock))
	}
	setClock("0s")
	cfg := testConfig()
	setRootKeys(cfg)
	cfg.Role = config.GatewayRole
	cfg.SecretFile = nodeConfig.SecretFile
	cfg.Join = []string{nodeConfig.Advertise}
	cfg.TestClock = clock
	gateway := openMember(t, cfg)

	for _, step := range []struct{ offset, code string }{{"20m", doctor.ClockSkewed}, {"144h", doctor.CertificateExpiring}} {
		setClock(step.offset)
		awaitFinding(t, step.code, true, node, gateway)
		setClock("0s")
		awaitFinding(t, step.code, false, node, gateway)
	}
}

func TestExpiringAndMissingCertificateFiles(t *testing.T) {
	dir := t.TempDir()
	cfg := &config.Server{TLSCert: filepath.Join(dir, "cert"), TLSKey: filepath.Join(dir, "key")}
	generate := func(at time.Time) {
		_, err := tlsfiles.MakeSelfSigned(cfg.TLSCert, cfg.TLSKey, []string{"localhost"}, at, time.Time{})
		mustSucceed(t, err)
	}
	generate(time.Now().AddDate(-50, 0, 0))
	pair, err := tlsfiles.Load(cfg.TLSCert, cfg.TLSKey, time.Now, slog.New(slog.DiscardHandler))
	mustSucceed(t, err)
	x := &selfCheck{s: &stack{process: processInfo{pair: pair}}, cfg: cfg}
	if list := x.certificateFindings(); len(list) != 1 || list[0].Severity != doctor.Error {
		t.Errorf("with an expired certificate, the findings are %+v", list)
	}

	mustSucceed(t, os.Remove(cfg.TLSKey))
	if list := unusableFiles(cfg, pair); len(list) != 1 || !strings.Contains(list[0], "--tls-key") {
		t.Errorf("without the key file, the obstacles are %q", list)
	}

	cfg.TLSSelfSigned = true // A start generates a certificate only if both files are missing.
	if list := unusableFiles(cfg, pair); len(list) != 1 {
		t.Errorf("without the key of a self-signed certificate, the obstacles are %q", list)
	}
	mustSucceed(t, os.Remove(cfg.TLSCert))
	if list := unusableFiles(cfg, pair); len(list) > 0 {
		t.Errorf("without both self-signed files, the obstacles are %q", list)
	}
	generate(time.Now())
	pair.Read(cfg.TLSCert, cfg.TLSKey)
	if findings, obstacles := x.certificateFindings(), unusableFiles(cfg, pair); len(findings)+len(obstacles) > 0 {
		t.Errorf("after the renewal: %+v, %q", findings, obstacles)
	}
}

func TestCanStopRefusesWithoutTheMasterKeyFile(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t.TempDir())
	setRootKeys(cfg)
	cfg.Role = config.ServerRole
	cfg.SecretFile = filepath.Join(t.TempDir(), "secret")
	cfg.MasterKeyFile = filepath.Join(t.TempDir(), "keys")
	s := openMember(t, cfg)
	for _, step := range []struct {
		from, to string
		refused  bool
	}{{"", ".moved", true}, {".moved", "", false}} {
		mustSucceed(t, os.Rename(cfg.MasterKeyFile+step.from, cfg.MasterKeyFile+step.to))
		c, err := s.admin.Restarts.CanStop(t.Context(), "")
		mustSucceed(t, err)
		if strings.Contains(strings.Join(c.Reasons, "; "), "ostraka admin keys export") != step.refused {
			t.Errorf("the reasons are %q; want the remedy for the key file: %t", c.Reasons, step.refused)
		}
	}
}

func TestASecondServerExitsIfOneDriveIsLocked(t *testing.T) {
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir()}
	mustClose(t, opened(t, nil, dirs...))
	opened(t, nil, dirs[:2]...)
	second, err := tryOpen(t, testConfig(dirs...))
	if err == nil {
		mustClose(t, second)
	}
	if err == nil || !strings.Contains(err.Error(), "is in use") {
		t.Errorf("the second server starts with the error %v, want one about a drive in use", err)
	}
}
