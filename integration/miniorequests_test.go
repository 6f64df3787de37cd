package integration

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/ostraka/ostraka/integration/internal/differential"
)

// MinIO compatibility mode must respond to random requests as a real MinIO does, apart from the
// accepted differences. With -long, the test runs 50,000 steps from five new seeds.
func TestMinIOModeHasNoUnlistedDifference(t *testing.T) {
	t.Parallel()
	if !*long {
		compareWithMinIO(t, t.TempDir(), 1, 3000)
		return
	}

	for i := range uint64(5) {
		seed := *seedFlag + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			// On a disk, the servers would spend most of the time in syncs.
			dir, err := os.MkdirTemp("/dev/shm", "differential-")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { os.RemoveAll(dir) })
			compareWithMinIO(t, dir, seed, 10_000)
		})
	}
}

// compareWithMinIO runs one comparison of two new servers, whose drives are in dir.
func compareWithMinIO(t *testing.T, dir string, seed uint64, steps int) {
	for _, name := range []string{"/minio", "/ostraka"} {
		if err := os.Mkdir(dir+name, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	m := startMinIOOn(t, dir+"/minio", "MINIO_ROOT_USER="+volumeUser, "MINIO_ROOT_PASSWORD="+volumePassword)
	s := inMinIOMode(t, 1)
	s.dirs = []string{dir + "/ostraka"}
	s.start()

	onMinIO, onOstraka := differential.Users()
	for address, users := range map[string][]string{m.addr: onMinIO, s.addr: onOstraka} {
		mc := newMC(t, address, volumeUser, volumePassword)
		for _, user := range users {
			mc.run("admin", "user", "add", "s", user, user+"-secret")
		}
	}

	report, err := differential.Run(differential.Config{
		MinIO:        m.addr,
		Ostraka:      s.addr,
		RootUser:     volumeUser,
		RootPassword: volumePassword,
		Seed:         seed,
		Steps:        steps,
	})
	t.Logf("seed %d: %d steps with %d requests; both servers served %d, and %d had accepted differences",
		seed, report.Steps, report.Calls, report.Served, report.Accepted)
	for _, description := range report.Unlisted() {
		t.Errorf("unlisted difference: %s", description)
	}
	if err != nil {
		t.Fatal(err)
	}
	if report.Served < report.Calls/2 {
		t.Error("most requests have failed, so the run has compared little")
	}
	t.Logf("these accepted differences did not occur: %q", report.Unseen())
}

func TestManualListsTheAcceptedDifferencesFromMinIO(t *testing.T) {
	t.Parallel()
	const path = "../docs/reference/minio-compatibility.md"
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	// An empty line follows the table, so the page cannot have further rows.
	if want := differential.Table(); !strings.Contains(string(page), "\n\n"+want+"\n") {
		t.Errorf("%s must have this table:\n%s", path, want)
	}
}

func TestExplicitSettingsKeepMinIOModeStrict(t *testing.T) {
	t.Parallel()
	s := inMinIOMode(t, 1)
	s.env = append(s.env, "OSTRAKA_SIGV2=false", "MINIO_REGION="+region)
	s.start()

	createBucket := func(location string) http.Request {
		body := "<CreateBucketConfiguration><LocationConstraint>" + location + "</LocationConstraint></CreateBucketConfiguration>"
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPut, s.url()+"/bucket/", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD")
		return *r
	}
	for _, c := range []struct {
		name    string
		request *http.Request
		want    int
	}{
		{"Signature Version 2", signer.SignV2(createBucket(""), volumeUser, volumePassword, false), 400},
		{"an invented location", signer.SignV4(createBucket("garage"), volumeUser, volumePassword, "", region), 400},
		{"a regular request", signer.SignV4(createBucket(""), volumeUser, volumePassword, "", region), 200},
	} {
		resp, err := s.client.Do(c.request)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || resp.StatusCode != c.want {
			t.Errorf("%s: got %d %s (%v), want %d", c.name, resp.StatusCode, body, err, c.want)
		}
	}
}
