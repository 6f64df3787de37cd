package doctor

import (
	"io/fs"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// findingOfAlert has, for each Prometheus alert, the code of the finding that reports the same condition.
var findingOfAlert = map[string]string{
	"OstrakaNotWritable":            DriveOffline,
	"OstrakaNotReadable":            TooManyOffline,
	"OstrakaObjectsUnreadable":      DriveOffline,
	"OstrakaProcessDown":            NodeOffline,
	"OstrakaHealthUnknown":          StatusUnknown,
	"OstrakaNothingMayBeLost":       DriveOffline,
	"OstrakaDriveNotOnline":         DriveOffline,
	"OstrakaLostData":               ObjectsLost,
	"OstrakaRepairsDoNotEnd":        RepairsFailing,
	"OstrakaNotVerified":            NotVerified,
	"OstrakaDamageFound":            DriveDamageRepeats,
	"OstrakaNoLeader":               NoLeader,
	"OstrakaCutOffFromLeader":       NodeUnreachable,
	"OstrakaSettingsOutdated":       NotReady,
	"OstrakaSettingsUnconfirmed":    SettingsUnconfirmed,
	"OstrakaAlmostFull":             DrivesAlmostFull,
	"OstrakaDriveAlmostFull":        DrivesAlmostFull,
	"OstrakaMetadataAlmostFull":     DrivesAlmostFull,
	"OstrakaInodesAlmostExhausted":  DrivesAlmostFull,
	"OstrakaCertificateEnds":        CertificateExpiring,
	"OstrakaMasterKeyFileMissing":   MasterKeyFileUnusable,
	"OstrakaKMSProblem":             KMSFailing,
	"OstrakaACMERenewalFailing":     ACMEFailing,
	"OstrakaEncryptionKeyMissing":   KeysMissing,
	"OstrakaErrors":                 WarningRepeats,
	"OstrakaControlPlaneAlmostFull": ControlPlaneAlmostFull,
	"OstrakaReplicationBehind":      ReplicationBehind,
	"OstrakaReplicationFailed":      DeliveryFailing,
	"OstrakaUndoWindowChanging":     UndoWindowChanging,
	"OstrakaBackupFailing":          BackupFailing,
	"OstrakaNotificationsDropped":   EventsDropped,
	"OstrakaBudgetExhausted":        RequestsRejected,
}

// alertsWithoutFinding has the reason why each of the other alerts has no finding.
var alertsWithoutFinding = map[string]string{
	"OstrakaNeedsAttention":   "it is the general rule for all findings",
	"OstrakaAccountNearLimit": "the operator has set the limit, and a tenant must not be able to make the doctor fail by using it",
}

func TestEveryAlertHasAFindingOrAReason(t *testing.T) {
	rules, err := os.ReadFile("../../deploy/prometheus/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	alerts := regexp.MustCompile(`(?s)- alert: (\w+).*?labels: \{severity: (?:\w+, code: (\w+))?`).FindAllStringSubmatch(string(rules), -1)
	for _, m := range alerts {
		if m[2] != findingOfAlert[m[1]] {
			t.Errorf("%s needs the label `code: %s`, or OstrakaNeedsAttention duplicates it", m[1], findingOfAlert[m[1]])
		}
		if !slices.Contains(Codes(), findingOfAlert[m[1]]) && alertsWithoutFinding[m[1]] == "" {
			t.Errorf("add %q to findingOfAlert or to alertsWithoutFinding in internal/doctor/coverage_test.go", m[1])
		}
	}
	if listed := len(findingOfAlert) + len(alertsWithoutFinding); listed > len(alerts) {
		t.Errorf("the tables list %d alerts, but only %d exist", listed, len(alerts))
	}
}

// productionCode returns the Go code of the module, without its tests and this package.
func productionCode(t *testing.T) string {
	var code strings.Builder
	tree := os.DirFS("../..")
	err := fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (name == "internal/doctor" || d.Name() == "node_modules" || name != "." && d.Name()[0] == '.'):
			return fs.SkipDir
		case strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go"):
			text, err := fs.ReadFile(tree, name)
			code.Write(text)
			return err
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return code.String()
}

func TestEveryRepeatedWarningHasAFindingOrAReason(t *testing.T) {
	code := productionCode(t)
	var explained []string
	for why, prefixes := range explainedWarnings {
		if !slices.Contains(append(Codes(), byOperator, byClient, selfCorrecting), why) {
			t.Errorf("%q is neither a code nor a known reason", why)
		}
		for _, prefix := range prefixes {
			explained = append(explained, prefix)
			if !strings.Contains(code, `"`+prefix) {
				t.Errorf("no message starts with %q any more: change or remove that line of internal/doctor/logged.go", prefix)
			}
		}
	}
	calls := regexp.MustCompile(`\.(?:Warn|Error)(?:Context\(\w+, |\()"([^"]+)"`).FindAllStringSubmatch(code, -1)
	if len(calls) < 200 {
		t.Errorf("found only %d warnings in the code", len(calls))
	}
	for _, m := range calls {
		r, now := new(Repeats), time.Unix(0, 0)
		for range minRepeats {
			now = now.Add(time.Hour)
			r.Record(now, m[1])
		}
		hasReason := slices.ContainsFunc(explained, func(prefix string) bool { return strings.HasPrefix(m[1], prefix) })
		if hasFinding := len(r.Findings(now)) > 0; hasFinding == hasReason {
			t.Errorf("%q: has a finding: %t; has a reason for none: %t", m[1], hasFinding, hasReason)
		}
	}
}

func TestRepeatedWarningAppearsAndClears(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(Repeats)
		log := slog.New(r.Handler(slog.DiscardHandler)).With("key", "secret")
		want := func(when string, messages ...string) {
			t.Helper()
			var got []string
			for _, x := range r.Findings(time.Now()) {
				got = append(got, x.Details...)
			}
			if !slices.Equal(got, messages) {
				t.Errorf("%s: got %q, want %q", when, got, messages)
			}
		}
		for range 100 {
			log.Warn("a burst")
		}
		want("after a burst")
		for range 3 {
			time.Sleep(10 * time.Minute)
			log.Error("failed")
			log.Info("succeeded")
		}
		time.Sleep(15 * time.Minute)
		want("while it repeats", "failed")
		time.Sleep(7 * time.Minute)
		want("after it has stopped")
	})
}

func TestClientsAndBurstsCauseNoFindingAndKeysStayHidden(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(Repeats)
		log := slog.New(r.Handler(slog.DiscardHandler))
		log.Warn("two incidents")
		for i := range 5 {
			time.Sleep(time.Minute)
			log.Error("request failed", "key", "k", "code", "SlowDown")
			log.Warn("rejected connections: the connection limit is reached and no connection is idle")
			log.Error("failed to read a session token")
			log.Error("declared state: user u: secret")
			log.Error("metadata database: cannot read key " + strings.Repeat("secret", i))
		}
		log.Warn("two incidents")
		log.Warn("two incidents")
		if list := r.Findings(time.Now()); len(list) != 1 || !slices.Equal(list[0].Details, []string{"metadata database: ..."}) {
			t.Errorf("the findings are %+v, want only the database's, without its text", list)
		}
	})
}
