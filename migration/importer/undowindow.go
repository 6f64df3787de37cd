package importer

import (
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
)

// windowWarnings returns a warning if a bucket has an undo window. The import is still accepted,
// because it finishes if the source removes no version.
func windowWarnings(b *bucket.Bucket) []string {
	if !b.Config.UndoWindow().IsEnabled() {
		return nil
	}
	return []string{adminapi.ImportWindowWarning(b.Name)}
}
