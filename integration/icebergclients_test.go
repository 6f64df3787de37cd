package integration

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// runLakeClient runs a client of the catalog. It has no AWS credentials, and no other endpoint.
func runLakeClient(t *testing.T, s *server, dir string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Dir = dir
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(e string) bool { return strings.HasPrefix(e, "AWS_") }),
		"AWS_EC2_METADATA_DISABLED=true", "AWS_CONFIG_FILE="+os.DevNull, "AWS_SHARED_CREDENTIALS_FILE="+os.DevNull, "AWS_ENDPOINT_URL="+s.url(),
		"CATALOG_URI="+s.url()+"/_iceberg", "CATALOG_KEY=ENGINEER", "CATALOG_SECRET="+lakeSecret)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v\n%s", args, err, out)
	}
	return string(out)
}

// besideCommand returns the path of a program in the same conda environment as command.
func besideCommand(t *testing.T, command, program string) string {
	t.Helper()
	path, err := exec.LookPath(command)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		t.Skipf("NOT RUN: %s is not installed", command)
	}
	return filepath.Join(filepath.Dir(path), program)
}

func TestIcebergWithPyIceberg(t *testing.T) {
	t.Parallel()
	python := besideCommand(t, "pyiceberg", "python")
	runLakeClient(t, startLake(t), "testdata/iceberg", python, "client.py", "suite")
}

func TestIcebergWithIcebergJS(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("npm"); err != nil {
		t.Skip("NOT RUN: npm is not installed")
	}
	s, dir := startLake(t), t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/iceberg")); err != nil {
		t.Fatal(err)
	}
	runLakeClient(t, s, dir, "npm", "install", "--prefix", ".", "--ignore-scripts", "--no-audit", "--prefer-offline", "iceberg-js@0.8.1")
	runLakeClient(t, s, dir, "node", "client.mjs")
}

// The tests in iceberggo are a separate module, so that the server's module does not depend on iceberg-go.
func TestIcebergWithIcebergGo(t *testing.T) {
	t.Parallel()
	t.Log(runLakeClient(t, startLake(t), "iceberggo", "go", "test", "-vet=off", "-count=1", "-v", "."))
}

// trino runs the query engine with the catalog lake.
type trino struct {
	t   *testing.T
	url string
}

func startTrino(t *testing.T, s *server) trino {
	java, dir, address := besideCommand(t, "trino-server", "java"), t.TempDir(), freeAddress(t)
	home, plugins := filepath.Join(java, "../../opt/trino-server"), filepath.Join(dir, "plugin")
	if err := os.CopyFS(filepath.Join(dir, "etc"), os.DirFS("testdata/iceberg/trino")); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(plugins, 0o755); err != nil { // Loading only one plugin saves most of the startup time.
		t.Fatal(err)
	}
	if err := os.Symlink(filepath.Join(home, "plugin/iceberg"), filepath.Join(plugins, "iceberg")); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(java, "-Xmx2G", "-XX:+UseG1GC", "-XX:TieredStopAtLevel=1", "-Djdk.attach.allowAttachSelf=true",
		"-Dfile.encoding=UTF-8", "-cp", filepath.Join(home, "lib/*"), "-Dconfig=etc/config.properties",
		"-Dnode.environment=test", "-Dplugin.dir="+plugins, "io.trino.server.TrinoServer")
	cmd.Dir = dir
	cmd.Env = []string{"AWS_EC2_METADATA_DISABLED=true", "PORT=" + strings.TrimPrefix(address, "127.0.0.1:"), "S3=" + s.url(), "SECRET=" + lakeSecret}
	_, log := startDaemon(t, cmd)
	poll(t, 15*time.Minute, time.Second, "Trino to start", func() error {
		if text := log.String(); strings.Contains(text, "ERROR\tmain") || strings.Contains(text, "ERROR: ") {
			t.Fatal("Trino has failed to start")
		} else if !strings.Contains(text, "SERVER STARTED") {
			return fmt.Errorf("not yet")
		}
		return nil
	})
	return trino{t, "http://" + address}
}

// query runs statements, and returns the rows of the last one.
func (x trino) query(statements ...string) (rows []any) {
	x.t.Helper()
	for _, statement := range statements {
		rows = nil
		r, _ := http.NewRequest(http.MethodPost, x.url+"/v1/statement", strings.NewReader(statement))
		for deadline := time.Now().Add(10 * time.Minute); r.URL.Host != ""; {
			r.Header = http.Header{"X-Trino-User": {"test"}, "X-Trino-Catalog": {"lake"}, "X-Trino-Schema": {"db"}}
			_, body := answer(x.t, &http.Client{Timeout: 5 * time.Minute}, r)
			var page struct {
				NextURI string
				Data    []any
				Error   any
			}
			if err := json.Unmarshal([]byte(body), &page); err != nil || page.Error != nil || time.Now().After(deadline) {
				x.t.Errorf("%s: %v: %.3000s", statement, err, body[max(strings.Index(body, `"error"`), 0):])
				break
			}
			rows = append(rows, page.Data...)
			r, _ = http.NewRequest(http.MethodGet, page.NextURI, nil)
		}
	}
	return rows
}

func (x trino) want(rows string, statements ...string) {
	x.t.Helper()
	if got := fmt.Sprint(x.query(statements...)); got != rows {
		x.t.Errorf("%q: got %s, want %s", statements, got, rows)
	}
}

func TestIcebergWithTrino(t *testing.T) {
	needLong(t, "Trino needs 2 GB of memory and starts slowly")
	python, s := besideCommand(t, "pyiceberg", "python"), startLake(t)
	x := startTrino(t, s)
	x.want("[[1 a] [2 updated] [3 merged] [4 new]]",
		"CREATE SCHEMA db",
		"CREATE TABLE first AS SELECT CAST(id AS bigint) id, CAST(name AS varchar) name FROM (VALUES (1, 'a'), (2, 'b'), (3, 'c')) v(id, name)",
		"UPDATE first SET name = 'updated' WHERE id = 2",
		"MERGE INTO first f USING (VALUES (3, 'merged'), (4, 'new')) v(id, name) ON f.id = v.id "+
			"WHEN MATCHED THEN UPDATE SET name = v.name WHEN NOT MATCHED THEN INSERT VALUES (v.id, v.name)",
		"ALTER TABLE first RENAME TO shared",
		"ALTER TABLE shared EXECUTE optimize",
		"ALTER TABLE shared EXECUTE expire_snapshots(retention_threshold => '0s')",
		"SELECT * FROM shared ORDER BY id")
	x.want("[[1]]", `SELECT count(*) FROM "shared$snapshots"`)
	runLakeClient(t, s, "testdata/iceberg", python, "client.py", "share")
	x.want("[[5 python]]", "SELECT * FROM shared WHERE id > 4")
	x.want("[[6 copied]]", "SELECT * FROM from_python")
	x.want("[]", "DROP TABLE shared", "DROP TABLE from_python", "SHOW TABLES")
	if left, err := allKeys(t.Context(), s.s3(), "lake", "db/"); err != nil || len(left) > 0 {
		t.Errorf("the purges have left %v: %v", left, err)
	}
}
