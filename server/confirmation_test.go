package server

import (
	"testing"

	"github.com/ostraka/ostraka/cluster"
)

// Reasons why a node may act on an outdated document of a collection.
const (
	reasonRecord     = "it records progress or history, and decides no request"
	reasonOwnCheck   = "its feature makes sure that the document is current where that matters"
	reasonLimit      = "it contains a limit or a default, which may apply late"
	reasonJobConfig  = "it configures or permits background work, which has no revision check"
	reasonNodeConfig = "it follows a node's configuration after a restart; docs/reference/guarantees.md states the bound"
)

// unconfirmedCollections lists the collections whose changes are acknowledged without a confirmation.
var unconfirmedCollections = map[string]string{
	"account-limits":       reasonLimit,
	"account-quota":        reasonLimit,
	"declared":             reasonRecord,
	"drained-drives":       reasonOwnCheck,
	"iam-used-":            reasonRecord,
	"import":               reasonJobConfig,
	"import-bucket":        reasonJobConfig,
	"import-keys":          reasonRecord,
	"key-problems":         reasonRecord,
	"kms-probes":           reasonRecord,
	"lock":                 reasonOwnCheck,
	"losses":               reasonOwnCheck,
	"quota-usage":          reasonRecord,
	"rate-limit":           reasonLimit,
	"recoded":              reasonRecord,
	"recoveries":           reasonRecord,
	"remote-grants":        reasonJobConfig,
	"replica-admissions":   reasonOwnCheck,
	"replication-checks":   reasonRecord,
	"restores":             reasonRecord,
	"revoked-keys":         reasonRecord,
	"rewind":               reasonJobConfig,
	"secret-given":         reasonNodeConfig,
	"secret-notify-target": reasonJobConfig,
	"secret-remote":        reasonJobConfig,
	"skipped-buckets":      reasonRecord,
	"spare-claim":          reasonOwnCheck,
	"starts":               reasonOwnCheck,
	"starts-refused":       reasonRecord,
	"stop-reservation":     reasonOwnCheck,
	"storage-class":        reasonNodeConfig,
	"unconfirmed":          reasonRecord,
	"undo-window-events":   reasonRecord,
	"undo-window-notices":  reasonOwnCheck,
	"usage-history":        reasonRecord,
	"voters":               reasonRecord,
}

// A node that is cut off from the leader must not decide a request by an outdated document.
func TestEveryCollectionIsConfirmedOrExempt(t *testing.T) {
	catalog := opened(t, nil, t.TempDir()).collections()
	isDeclared := map[string]bool{}
	for _, declaration := range catalog {
		name := declaration.Info().Name
		isDeclared[name] = true
		reason, isExempt := unconfirmedCollections[name]
		isConfirmed := cluster.ConfirmsCollection(name)
		switch {
		case isConfirmed && isExempt:
			t.Errorf("the collection %q is confirmed, but also exempt because %s", name, reason)
		case !isConfirmed && !isExempt:
			t.Errorf("add the collection %q to cluster.settingCollections if it decides requests, or else to unconfirmedCollections", name)
		}
	}
	for name := range unconfirmedCollections {
		if !isDeclared[name] {
			t.Errorf("the exempt collection %q does not exist", name)
		}
	}
}
