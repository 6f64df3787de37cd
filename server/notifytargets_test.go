package server

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/feature/notify"
	"github.com/ostraka/ostraka/internal/config"
)

func TestWebhookPathIsShownOnlyToCallersThatMayChangeTargets(t *testing.T) {
	site := replicationSite{opened(t, func(*config.Server) {}, t.TempDir()), t}
	state := "users:\n"
	for name, actions := range map[string]string{
		"viewer": `["admin:ListNotificationTargets", "admin:RemoveNotificationTarget"]`,
		"editor": `["admin:ListNotificationTargets", "admin:PutNotificationTarget"]`,
	} {
		statement := `{Effect: Allow, Action: ` + actions + `, Resource: "*"}`
		state += fmt.Sprintf("  %s: {keys: {%s: 'env:SECRET'}, inline: {p: {Version: 2012-10-17, Statement: [%s]}}}\n", name, accessKeyOf(name), statement)
	}
	applyState(t, site.stack, state, declare.Options{Secrets: func(declare.Reference) (string, error) { return siteSecret, nil }})
	const url = "http://127.0.0.1:1/services/s3cret"
	for _, name := range []string{"chat", "obsolete"} {
		mustSucceed(t, site.targets.Put(t.Context(), site.iam.Operator().ID, name, notify.Settings{URL: url}))
	}

	for _, body := range []string{
		site.want(http.StatusOK, "viewer", http.MethodGet, adminapi.BasePath+"notify/targets", ""),
		site.admin(http.StatusOK, "viewer", "notify/remove", adminapi.NotifyTargetRequest{Name: "obsolete"}),
	} {
		if strings.Contains(body, "s3cret") || !strings.Contains(body, "http://127.0.0.1:1/") {
			t.Errorf("the viewer got %s, want the URL without its path", body)
		}
	}
	if body := site.want(http.StatusOK, "editor", http.MethodGet, adminapi.BasePath+"notify/targets", ""); !strings.Contains(body, url) {
		t.Errorf("the editor got %s, want the URL %s", body, url)
	}
}
