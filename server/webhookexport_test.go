package server

import (
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/internal/config"
)

func TestExportHidesTheSecretPathOfAWebhook(t *testing.T) {
	t.Parallel()
	s := opened(t, nil, t.TempDir())
	const secretURL = "http://127.0.0.1:9/services/hunter2"
	applyState(t, s, "notification-targets: {chat: {url: '"+secretURL+"'}, plain: {url: 'http://127.0.0.1:9/'}}", declare.Options{})
	ordinary, err := s.declare.Export(t.Context())
	mustSucceed(t, err)
	complete, err := s.declare.ExportComplete(t.Context())
	mustSucceed(t, err)
	for _, file := range []string{string(ordinary), string(complete)} {
		if strings.Contains(file, "hunter2") || !strings.Contains(file, "env:SECRET_chat_URL") || !strings.Contains(file, "http://127.0.0.1:9/") {
			t.Errorf("want a variable for the URL with a path, and only for that one:\n%s", file)
		}
		if changes := applyState(t, s, file, declare.Options{Secrets: declare.SecretsIn(nil)}); changes > 0 {
			t.Errorf("the export made %d changes to its own store", changes)
		}
	}

	// A complete export must not accept a URL that an attacker has set since.
	state, err := declare.Parse(complete)
	mustSucceed(t, err)
	awaitCondition(t, "a later time than that of the export", func() bool { return time.Since(state.CompleteAsOf) > time.Millisecond })
	applyState(t, s, "notification-targets: {chat: {url: 'http://127.0.0.1:9/services/attacker'}}", declare.Options{})
	report, err := s.declare.Apply(t.Context(), state, declare.Options{Secrets: declare.SecretsIn(nil)})
	mustSucceed(t, err)
	if report.Failed != 1 || !strings.Contains(report.Changes[0].Error, "its URL was changed after the export") {
		t.Errorf("got %+v, want a failure for the changed URL", report)
	}

	supplied := declare.SecretsIn(map[declare.Reference]config.Secret{"env:SECRET_chat_URL": secretURL})
	applyState(t, s, string(complete), declare.Options{Secrets: supplied})
	if got, err := s.targets.Get(s.env.Operator.ID, "chat"); err != nil || got.URL != secretURL {
		t.Errorf("got the URL %q and %v, want %q", got.URL, err, secretURL)
	}
}
