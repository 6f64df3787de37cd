package drives

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
)

func TestDriveListHasANodeColumnOnlyInACluster(t *testing.T) {
	for node, want := range map[string]string{"": "DRIVE\tSTATE\t", "n1": "DRIVE\tNODE\tSTATE\t"} {
		var b strings.Builder
		PrintDriveRows(&b, []adminapi.DriveStatus{{Node: node, State: "online"}})
		if header, row, _ := strings.Cut(b.String(), "\n"); !strings.HasPrefix(header, want) || !strings.Contains(row, node+"\tonline") {
			t.Errorf("with node %q, the list is %q", node, &b)
		}
	}
}
