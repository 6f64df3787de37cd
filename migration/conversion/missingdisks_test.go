package conversion

import (
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
)

func TestDeletionNeedsEveryDiskOrItsDestruction(t *testing.T) {
	t.Parallel()
	c := converted(t)
	unmounted := c.dirs[2]
	must(t, os.Rename(unmounted, unmounted+".unmounted"))
	must(t, os.Mkdir(unmounted, 0o700))
	request := httptest.NewRequest(http.MethodPost, "/", nil)

	_, err := service{cleanup: cleanup{c}}.deleteFiles(request, &adminapi.DeleteMinIOFilesRequest{})
	wantError(t, err, "nothing was deleted", "--destroyed '"+unmounted+"'")
	if len(leftovers(t, c.dirs[0])) == 0 || c.record.State != complete {
		t.Fatalf("the deletion has started, and the state is %d", c.record.State)
	}
	_, _, err = cleanup{c}.checkDisks(c.dirs[:1])
	wantError(t, err, "is not a missing disk")
	destroyed, obstacle, err := cleanup{c}.checkDisks([]string{unmounted + "/"})
	if err != nil || obstacle != "" || !slices.Equal(destroyed, []string{unmounted}) {
		t.Errorf("got %q, the obstacle %q and the error %v; want only the destroyed disk", destroyed, obstacle, err)
	}

	t.Log("a record of 0.8.0 has no paths, so the disk is named by its ID")
	paths := c.record.Paths
	c.record.Paths = nil
	missing, err := cleanup{c}.missingDisks()
	if err != nil || len(missing) != 1 || paths[missing[0]] != unmounted {
		t.Fatalf("the missing disks are %q (%v), want the ID of %s in %v", missing, err, unmounted, paths)
	}

	t.Log("the disk is also missed if only .minio.sys is left to delete")
	c.record.State = deletingSystem
	c.record.Emptied = c.dirs
	if _, obstacle, err := (cleanup{c}).checkDisks(nil); err != nil || !strings.Contains(obstacle, unmounted) {
		t.Errorf("got the obstacle %q and the error %v, want an obstacle with %s", obstacle, err, unmounted)
	}
}
