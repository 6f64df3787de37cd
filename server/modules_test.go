package server

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/policy"
)

// TestAdminRoutes checks the core routes and the routes of all modules.
func TestAdminRoutes(t *testing.T) {
	t.Parallel()
	s, _ := oneNode(t)
	routes := s.admin.Routes()

	t.Run("policies can name each action", func(t *testing.T) {
		for _, x := range routes {
			if x.Action == admin.ActionPerBucket && (strings.HasPrefix(x.Path, "rewinds") || x.Path == "views") {
				continue // These routes use S3 actions; package integration tests them.
			}
			source := `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"` + string(x.Action) + `","Resource":"arn:ostraka:admin:::store"}}`
			if _, err := policy.Parse(policy.Managed, source); err != nil || !strings.HasPrefix(string(x.Action), "admin:") {
				t.Errorf("%s %s: action %s: %v", x.Method, x.Path, x.Action, err)
			}
		}
	})

	t.Run("unsigned requests are denied", func(t *testing.T) {
		for _, x := range routes {
			w := httptest.NewRecorder()
			s.admin.ServeHTTP(w, httptest.NewRequest(x.Method, adminapi.BasePath+x.Path, http.NoBody))
			if w.Code != http.StatusForbidden {
				t.Errorf("%s %s: status %d, want 403", x.Method, x.Path, w.Code)
			}
		}
	})

	// A gateway can sign requests on behalf of its clients, except those that carry secrets. Either mark
	// a new POST route with WithSecrets, or add it to this list.
	t.Run("each change is classified as secret or not", func(t *testing.T) {
		withoutSecrets := strings.Fields(`
			clock/set-back clock/confirm-jump clock/admit-replicas undo-windows/set undo-windows/cancel
			alerts/test notify/remove notify/test quotas/set rate-limits/set compression/set paused/resume lifecycle/try iceberg/enable iceberg/disable
			remotes/remove remotes/test imports/start imports/check imports/finish imports/cancel imports/open
			imports/acknowledge imports/confirm-deletions imports/delete-minio-files compare
			remotes/grant remotes/revoke replication/add replication/remove replication/resync replication/retry replication/wait
			replication/enable-versioning replication/verify replication/declare-expiry
			drives/add drives/replace drives/quarantine drives/release drives/reopen drives/attach drives/discard-unreadable drives/give-up
			drives/release-databases
			nodes/zone nodes/readmit nodes/remove nodes/reserve nodes/unreserve layout/plan layout/apply layout/revert
			heal/start heal/pause heal/resume heal/settings scrub/start scrub/settings object/verify lost/accept lost/release lost/write-off
			accounts/close accounts/end-sessions accounts/open accounts/remove accounts/limits/set
			master-keys/rotate encryption-keys/create encryption-keys/rotate kms-keys/accept cluster/finalize recover
			rewinds/preview rewinds/start rewinds/cancel`)
		for _, x := range routes {
			if x.Method == http.MethodPost && x.Secret == slices.Contains(withoutSecrets, x.Path) {
				t.Errorf("%s: Secret is %v; a POST route needs either WithSecrets or an entry in withoutSecrets", x.Path, x.Secret)
			}
		}
	})
}
