package server

import (
	"net/http"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/admin"
)

func TestEveryAdminRouteIsClassifiedForStrictWindows(t *testing.T) {
	t.Parallel()
	dangerous, harmless := admin.ProofClasses()
	classified := slices.Concat(dangerous, harmless)
	s := opened(t, nil, t.TempDir())
	for _, x := range append(s.admin.Routes(), admin.SelfServiceRoutes()...) {
		i := slices.Index(classified, x.Path)
		if i < 0 {
			t.Errorf("%s: decide whether it can destroy protected data or admit a node, and add it to admin/proofrules.go", x.Path)
			continue
		}
		classified = slices.Delete(classified, i, i+1)
		if x.Method != http.MethodPost && slices.Contains(dangerous, x.Path) {
			t.Errorf("%s: only a POST route can require a proof", x.Path)
		}
	}
	if len(classified) > 0 {
		t.Errorf("admin/proofrules.go lists these routes twice, or they do not exist: %v", classified)
	}
}
