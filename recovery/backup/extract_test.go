package backup

import "testing"

// A backup for each of their changes would displace the backups from before a mistake within minutes.
func TestBookkeepingCausesNoBackup(t *testing.T) {
	for _, collection := range []string{"quota-usage", "replication-checks", "usage-history"} {
		if !IsVolatile(collection) {
			t.Errorf("%s is not volatile", collection)
		}
	}
}
