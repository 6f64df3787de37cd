package volumetest

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/feature/remote"
)

var (
	minio2023 = flag.String("minio-2023-08", "", "path of MinIO's release of 2023-08-23, for TestRecord")
	minio2025 = flag.String("minio-2025-01", "", "path of MinIO's release of 2025-01-20, for TestRecord")
	minio2026 = flag.String("minio-2026-02", "", "path of a build of MinIO's last commit, of 2026-02-12, for TestRecord")
)

// TestRecord replaces the archives of the releases whose paths are given. It needs mc, tar, zstd
// and Python with boto3. conda-forge's package minio-server has the first two releases. For the
// last one, install the Go module github.com/minio/minio@v0.0.0-20260212201848-7aac2a2c5b7c.
//
//	go test -run TestRecord -timeout 1h . -minio-2023-08 PATH -minio-2025-01 PATH -minio-2026-02 PATH
func TestRecord(t *testing.T) {
	if *minio2023+*minio2025+*minio2026 == "" {
		t.Skip("set -minio-2023-08, -minio-2025-01 or -minio-2026-02 to record the volumes")
	}
	for i, c := range []struct{ name, program, scenario, drives, env string }{
		{"2025-01-4", *minio2025, "complete", "d{1...4}", ""},
		{"2025-01-1", *minio2025, "complete", "d1", ""},
		{"2023-08-4", *minio2023, "complete", "d{1...4}", ""},
		{"2023-08-1", *minio2023, "complete", "d1", ""},
		{"two-sets", *minio2025, "unusual", "d{1...6}", "MINIO_ERASURE_SET_DRIVE_COUNT=3"},
		{"two-pools", *minio2025, "empty", "d{1...2} d{3...4}", ""},
		{"tiered", *minio2025, "tiered", "d1", ""},
		{"encrypted", *minio2025, "encrypted", "d1", "MINIO_KMS_SECRET_KEY=key:" + strings.Repeat("A", 43) + "="},
		{"2026-02-4", *minio2026, "complete", "d{1...4}", ""},
		{"decommissioned", *minio2026, "compressed", "d{1...2}", ""},
		{"2021-format", *minio2026, "old", "d{1...4}", ""},
	} {
		if c.program == "" {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			endpoint, stop := startMinIO(t, c.program, dir, 19000+i, c.drives, c.env)
			tier := ""
			if c.scenario == "tiered" {
				var stopTier func()
				tier, stopTier = startMinIO(t, c.program, t.TempDir(), 19100, "d1", "")
				defer stopTier()
			}
			run(t, "env", "TIER_ENDPOINT="+tier, "python3", "testdata/populate.py", c.scenario, endpoint, RootUser, RootPassword, dir)
			restart := func(drives string, whileStopped func()) {
				stop()
				whileStopped()
				_, stop = startMinIO(t, c.program, dir, 19000+i, drives, c.env)
			}
			switch c.scenario {
			case "compressed":
				restart("d{1...2} d{3...4}", func() {})
				run(t, "python3", "testdata/populate.py", "decommission", endpoint, RootUser, RootPassword, dir)
				restart("d{3...4}", func() { must(t, errors.Join(os.RemoveAll(dir+"/d1"), os.RemoveAll(dir+"/d2"))) })
			case "old":
				restart(c.drives, func() { downgradeMetadata(t, dir) })
			}
			if slices.Contains([]string{"complete", "unusual", "compressed", "old"}, c.scenario) {
				recordResponses(t, endpoint, dir)
			}
			stop()
			run(t, "tar", "-c", "-I", "zstd -12 --long=25", "-f", "testdata/"+c.name+".tar.zst", "--sort=name", "--exclude=.minio.sys/tmp/*", "-C", dir, ".")
		})
	}
}

func run(t *testing.T, program string, args ...string) {
	if output, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", program, err, output)
	}
}

func startMinIO(t *testing.T, program, dir string, port int, drives, env string) (endpoint string, stop func()) {
	address := fmt.Sprintf("127.0.0.1:%d", port)
	server := exec.CommandContext(t.Context(), program, append([]string{"server", "--address", address}, strings.Fields(drives)...)...)
	server.Dir, server.Env = dir, append(strings.Fields(env), "HOME="+t.TempDir(), "PATH="+os.Getenv("PATH"), "MINIO_ROOT_USER="+RootUser,
		"MINIO_ROOT_PASSWORD="+RootPassword, "MINIO_CI_CD=1", "MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_CALLHOME_ENABLE=off")
	must(t, server.Start())
	awaitReady(t, "http://"+address)
	return "http://" + address, func() {
		must(t, server.Process.Signal(os.Interrupt))
		must(t, server.Wait())
	}
}

func awaitReady(t *testing.T, endpoint string) {
	for range 300 {
		time.Sleep(time.Second)
		if resp, err := http.Get(endpoint + "/minio/health/cluster"); err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK {
			return
		}
	}
	t.Fatal("MinIO did not start")
}

// recordResponses writes recording.json. It includes the export that populate.py has left in dir.
func recordResponses(t *testing.T, endpoint, dir string) {
	keys := auth.Credentials{AccessKeyID: RootUser, Secret: RootPassword}
	client, err := remote.NewClient(remote.Config{URL: endpoint, Credentials: keys})
	must(t, err)
	defer client.Close()
	r := Recording{Buckets: Read(t, client), Quotas: map[string]int64{}}
	for name := range r.Buckets {
		r.Quotas[name], err = declare.MinIOSource{Endpoint: endpoint, Region: "us-east-1", Credentials: keys, Client: client.HTTP}.BucketQuota(t.Context(), name)
		must(t, err)
	}
	export := filepath.Join(dir, "m-iam-info.zip")
	r.IAMExport, err = os.ReadFile(export)
	must(t, err)
	must(t, os.Remove(export))
	data, err := json.MarshalIndent(r, "", " ")
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "recording.json"), data, 0o600))
}
