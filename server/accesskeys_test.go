package server

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
)

// addUserWithKeys creates a user of the operator's account. Each key's secret is "secret-of-" and its ID.
func addUserWithKeys(t *testing.T, s *Server, user *iam.User, keys ...iam.AccessKey) *iam.User {
	t.Helper()
	account := s.stack.operatorAccount().ID
	user, err := s.stack.iam.Users.Create(t.Context(), account, user)
	mustSucceed(t, err)
	for _, key := range keys {
		mustSucceed(t, s.stack.iam.PutKey(t.Context(), account, user.ID, key, "secret-of-"+key.ID))
	}
	user, err = s.stack.iam.Users.ByID(account, user.ID)
	mustSucceed(t, err)
	return user
}

func TestTheUserThatStandsForMinIOsRootIsRecognized(t *testing.T) {
	t.Parallel()
	withServer(t, t.TempDir(), minioRoot, func(s *Server) {
		for _, c := range []struct {
			name, path, key string
			fullAccess      bool
			want            bool
		}{
			{"admin", "/", "", true, true},
			{"old-root", "/minio/old.example/", "replacement", true, true},
			{"imported", "/minio/old.example/", "imported", true, false},
			{"old-root-separate", "/minio/old.example/", "separate", true, false},
			{"keyless", "/minio/old.example/", "", false, false},
			{"ann", "/", "key-of-ann", true, false},
		} {
			user := &iam.User{Entity: iam.Entity{Name: c.name, Path: c.path}}
			if c.fullAccess {
				user.Attached = []string{iam.ProvidedPrefix + "AdministratorAccess"}
			}
			var keys []iam.AccessKey
			if c.key != "" {
				keys = append(keys, iam.AccessKey{ID: c.key})
			}
			user = addUserWithKeys(t, s, user, keys...)
			if got := s.stack.minioRootUsers().Includes(s.stack.operatorAccount().ID, user); got != c.want {
				t.Errorf("the user %s stands for the root user: %t, want %t", c.name, got, c.want)
			}
		}

		administrator := func(name string, keys ...iam.AccessKey) *iam.User {
			user := &iam.User{Entity: iam.Entity{Name: name, Path: "/minio/"}, Keys: keys}
			user.Attached = []string{iam.ProvidedPrefix + "AdministratorAccess"}
			return user
		}
		rotated := administrator("bob", iam.AccessKey{ID: "bob", Service: &iam.ServiceAccount{Expires: time.Unix(1e9, 0)}}, iam.AccessKey{ID: "next"})
		if s.stack.minioRootUsers().Includes(s.stack.operatorAccount().ID, rotated) {
			t.Error("after the rotation of its key, an imported administrator stands for the root user")
		}
		if !s.stack.minioRootUsers().Includes("123456789012", administrator("tenant-root")) {
			t.Error("the user that stands for a tenant's root user is not recognized")
		}

		want := []string{"access key replacement of the user old-root"}
		if got := findingDetails(t, s, doctor.KeyHasFullAccess); !slices.Equal(got, want) {
			t.Errorf("the doctor reports %q, want %q", got, want)
		}
	})
}

func TestAReloadEnablesTheAccessLogWhichNamesRejectedKeys(t *testing.T) {
	t.Parallel()
	environ := strings.Fields("OSTRAKA_ADDRESS=127.0.0.1:0 OSTRAKA_CONSOLE_ADDRESS=off OSTRAKA_SHUTDOWN_DELAY=0s")
	cfg, _, err := config.Load(config.Sources{Args: []string{t.TempDir()}, Inspect: InspectDrives, Environ: environ})
	mustSucceed(t, err)
	set := NewSettings(cfg, new(slog.LevelVar), slog.New(slog.DiscardHandler))
	s, err := set.Start(t.Context(), Process{})
	mustSucceed(t, err)
	defer func() { mustSucceed(t, s.Close()) }()
	addUserWithKeys(t, s, &iam.User{Entity: iam.Entity{Name: "ann"}},
		iam.AccessKey{ID: "changed"},
		iam.AccessKey{ID: "inactive", Inactive: true},
		iam.AccessKey{ID: "ended", Service: &iam.ServiceAccount{Expires: time.Unix(1e9, 0)}})
	logTo := func(file, format string) {
		next := *cfg
		next.AccessLog = file
		next.AccessLogFormat = format
		set.Reload(func() (*config.Server, error) { return &next, nil })
	}

	for format, pattern := range map[string]string{"aws": " rejected:KEY ", "json": `"access_key":"KEY","key_rejected":true`} {
		file := filepath.Join(t.TempDir(), "access.log")
		logTo(file, format)
		if got := findingDetails(t, s, doctor.ConfigNotApplied); got != nil {
			t.Errorf("after the reload, the doctor reports %q", got)
		}
		logTo(filepath.Join(file, "unusable"), format) // The current log continues.
		for _, key := range []string{"changed", "inactive", "ended", "unknown"} {
			body := wantSigned(t, s, auth.Credentials{AccessKeyID: key, Secret: "an-outdated-secret"}, 403, "GET", "/", "")
			if strings.Contains(body, "has expired") != (key == "ended") {
				t.Errorf("the key %s gets the response %s", key, body)
			}
		}
		logTo("", format) // This flushes the log.

		lines, err := os.ReadFile(file)
		mustSucceed(t, err)
		for _, key := range []string{"changed", "inactive", "ended", "unknown"} {
			if strings.Contains(string(lines), strings.Replace(pattern, "KEY", key, 1)) != (key != "unknown") {
				t.Errorf("the log in the format %s is wrong about the key %s:\n%s", format, key, lines)
			}
		}
	}
}

func TestInspectShowsADeleteMarker(t *testing.T) {
	t.Parallel()
	withServer(t, t.TempDir(), minioRoot, func(s *Server) {
		const inspect = "/-/admin/v1/object?bucket=photos&key=boat"
		wantAsRoot(t, s, 200, "PUT", "/photos", "")
		wantAsRoot(t, s, 200, "PUT", "/photos?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
		wantAsRoot(t, s, 404, "GET", inspect, "")
		wantAsRoot(t, s, 200, "PUT", "/photos/boat", "data")
		wantAsRoot(t, s, 204, "DELETE", "/photos/boat", "")
		report := wantSigned(t, s, auth.Credentials{AccessKeyID: "admin", Secret: "change-me-please"}, 200, "GET", inspect, "")
		if !strings.Contains(strings.Join(strings.Fields(report), ""), `"delete_marker":true`) {
			t.Errorf("the report does not show the delete marker: %s", report)
		}
	})
}
