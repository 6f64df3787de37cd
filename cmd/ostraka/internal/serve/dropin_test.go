//go:build linux || darwin

package serve

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
)

func TestDropInRelaxesTheSandboxOnlyAsFarAsAPathNeeds(t *testing.T) {
	for path, want := range map[string]string{
		"/mnt/d2":         "ProtectSystem=full",
		"/homes/d2":       "ProtectSystem=full",
		"/home":           "ProtectSystem=full ProtectHome=no",
		"/home/ann/d2":    "ProtectSystem=full ProtectHome=no",
		"/root/d2":        "ProtectSystem=full ProtectHome=no",
		"/srv/link":       "ProtectSystem=full ProtectHome=no",
		"/mnt/failed":     "ProtectSystem=full ProtectHome=no",
		"/mnt/hung":       "ProtectSystem=full ProtectHome=no",
		"/var/tmp/d2":     "ProtectSystem=full PrivateTmp=no",
		"/etc/backups":    "ProtectSystem=yes",
		"/usr/local/data": "ProtectSystem=no",
	} {
		synctest.Test(t, func(t *testing.T) {
			release := make(chan struct{})
			defer close(release)
			text := dropIn([]string{"/mnt/d1", path}, func(path string) (string, error) {
				switch path {
				case "/srv/link":
					return "/home/ann/d2", nil
				case "/mnt/failed":
					return "", syscall.EIO
				case "/mnt/hung":
					<-release
				}
				return path, nil
			})

			_, options, _ := strings.Cut(text, "[Service]\n")
			if got := strings.Join(strings.Fields(options), " "); got != want {
				t.Errorf("%s: got %q, want %q", path, got, want)
			}
		})
	}
}
