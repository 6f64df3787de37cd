package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
)

// answer requests a path under /-/ and returns the status and body.
func (s *server) answer(path string) (int, string, error) {
	resp, err := s.client.Get(s.url() + path)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(body), err
}

// storeInfo is the part of the `ostraka admin info --json` output that tests use.
type storeInfo struct {
	Total, Free uint64
	Redundancy  struct {
		MayLose int  `json:"may_lose"`
		Behind  int  `json:"behind"`
		Disks   int  `json:"may_lose_disks"`
		Writes  bool `json:"writable"`
	}
}

func (s *server) info() (i storeInfo, err error) {
	out, stderr, err := s.ostraka("admin", "info", "--json")
	if err != nil {
		return i, errors.New(stderr)
	}
	var raw struct {
		storeInfo
		Total uint64 `json:"total_bytes"`
		Free  uint64 `json:"free_bytes"`
	}
	err = json.Unmarshal([]byte(out), &raw)
	raw.storeInfo.Total, raw.storeInfo.Free = raw.Total, raw.Free
	return raw.storeInfo, err
}

// TestStatusReportsOfflineDrives removes two of four drives, which are directories on one disk, and
// checks the status reported to clients, load balancers and operators.
func TestStatusReportsOfflineDrives(t *testing.T) {
	t.Parallel()
	s := start(t, 4)
	m := newMinioStore(t, s, "told")
	if err := m.core.MakeBucket(t.Context(), "told", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	s.says("root keys")
	if banner := s.log.String(); !strings.Contains(banner, "ALL DRIVES ARE ON ONE DISK") || strings.Contains(banner, "tolerates the loss of 2 drives") {
		t.Errorf("the banner does not warn that four directories are on one disk:\n%s", banner)
	}
	// After a start, drives count toward the redundancy only once they have been compared.
	var i storeInfo
	poll(t, time.Minute, 50*time.Millisecond, "the drives to be compared", func() (err error) {
		if i, err = s.info(); err == nil && i.Redundancy.Behind > 0 {
			err = errors.New("some drives are still catching up")
		}
		return err
	})
	if i.Redundancy.MayLose != 2 || i.Redundancy.Disks != 0 {
		t.Errorf("the redundancy is %+v, want a tolerance of 2 drives and 0 disks", i.Redundancy)
	}
	one, err := s.metric("ostraka_drive_total_bytes", s.dirs[0])
	if err != nil || uint64(one) != i.Total {
		t.Errorf("the total capacity is %d bytes, want the disk's %.0f (%v)", i.Total, one, err)
	}

	s.takeDrive(0)
	s.takeDrive(1)
	s.waitOnline(2)
	var refused minio.ErrorResponse
	if err := m.put(t.Context(), "key", []byte("body")); !errors.As(err, &refused) || refused.Code != "SlowDown" || refused.StatusCode != http.StatusServiceUnavailable ||
		!strings.Contains(refused.Message, "2 of the 4 drives") || strings.Contains(refused.Message, "request rate") {
		t.Errorf("a write without enough drives returned %v, want 503 with the number of drives", err)
	}
	for path, want := range map[string]int{"/-/ready": 200, "/-/ready?writes": 503} {
		if status, body, err := s.answer(path); err != nil || status != want || !strings.Contains(body, `"writes": false`) || !strings.Contains(body, "2 of 4 drives") {
			t.Errorf("%s: %d %s %v, want %d and why nothing can be written", path, status, body, err, want)
		}
	}
	poll(t, time.Minute, 50*time.Millisecond, "the gauges", func() error {
		writable, err := s.metric("ostraka_writable")
		lose, err2 := s.metric("ostraka_drives_may_be_lost")
		if err = errors.Join(err, err2); err == nil && (writable != 0 || lose != 0) {
			err = errors.New("the status reports that writes are possible, or that another drive may fail")
		}
		return err
	})
	s.returnDrive(0)
	s.returnDrive(1)
	s.waitOnline(4)
	if status, body, err := s.answer("/-/ready?writes"); err != nil || status != 200 {
		t.Errorf("with all drives back: %d %s %v", status, body, err)
	}
}

// TestAccessAndAuditLogs sends S3, admin and anonymous requests, renames the log file midway like
// logrotate, and checks the logged callers and operations.
func TestAccessAndAuditLogs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	access, audit := filepath.Join(dir, "access.log"), filepath.Join(dir, "audit.log")
	s := start(t, 1, "--access-log", access, "--audit-log", audit, "--trusted-proxy", "127.0.0.0/8")
	m := newMinioStore(t, s, "logged")
	if err := m.core.MakeBucket(t.Context(), "logged", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	const key = "a \"b\"/ü\n.txt"
	if err := m.put(t.Context(), key, []byte("0123456789")); err != nil {
		t.Fatal(err)
	}
	has := func(name string, parts ...string) {
		t.Helper()
		poll(t, time.Minute, 20*time.Millisecond, fmt.Sprintf("%q in %s", parts, filepath.Base(name)), func() error {
			raw, err := os.ReadFile(name)
			if err != nil {
				return err
			}
		lines:
			for line := range strings.Lines(string(raw)) {
				for _, p := range parts {
					if !strings.Contains(line, p) {
						continue lines
					}
				}
				return nil
			}
			return fmt.Errorf("there is:\n%s", raw)
		})
	}
	has(access, " logged [", " 127.0.0.1 ", ` REST.PUT.OBJECT a%20%22b%22/%C3%BC%0A.txt "PUT /logged/`, ` HTTP/1.1" 200 - - 10 `, "MinIO", " SigV4 - AuthHeader "+s.addr+" - - - -\n")
	if err := os.Rename(access, access+".1"); err != nil {
		t.Fatal(err)
	}
	link, err := m.core.PresignedGetObject(t.Context(), "logged", key, time.Minute, nil)
	if err != nil {
		t.Fatal(err)
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, link.String(), nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("X-Forwarded-For", "203.0.113.77")
	// like a page that was opened through the presigned URL
	req.Header.Set("Referer", link.String())
	resp, err := s.client.Do(req)
	if err != nil || resp.StatusCode != 200 {
		t.Fatal(resp, err)
	}
	resp.Body.Close()
	has(access, " 203.0.113.77 ", " REST.GET.OBJECT ", "X-Amz-Signature=REDACTED", " QueryString ", ` 200 - 10 10 `)
	if raw, err := os.ReadFile(access); err != nil || strings.Contains(string(raw), link.Query().Get("X-Amz-Signature")) {
		t.Errorf("the log contains a reusable signature, %v:\n%s", err, raw)
	}
	if _, err := s.client.Get(s.url() + "/logged/secret"); err != nil {
		t.Fatal(err)
	}
	has(access, " logged [", " 403 AccessDenied ", " REST.GET.OBJECT secret ")

	if _, stderr, err := s.ostraka("admin", "heal", "pause"); err != nil {
		t.Fatal(stderr)
	}
	has(audit, `"action":"heal/pause"`, `"remote_ip":"127.0.0.1"`, `"access_key":"`+accessKey+`"`, `"result":"done"`)
	if _, _, err := s.ostraka("admin", "drive", "quarantine", "99", "--yes"); err == nil {
		t.Error("a drive that does not exist was taken out of service")
	}
	has(audit, `"action":"drives/quarantine"`, `"drive":99`, `"result":"not found"`)
}

// TestHealthySoonAfterADriveWasOffline removes a drive only until the server notices, like a loose
// cable.
func TestHealthySoonAfterADriveWasOffline(t *testing.T) {
	t.Parallel()
	s := start(t, 4)
	m := newMinioStore(t, s, "away")
	if err := m.core.MakeBucket(t.Context(), "away", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	put := func(from, to int) {
		t.Helper()
		for i := from; i < to; i++ {
			if err := m.put(t.Context(), fmt.Sprint("key-", i), randomBody(uint64(i), 1+i*20<<10)); err != nil {
				t.Fatal(err)
			}
		}
	}
	healthy := func(when string) {
		t.Helper()
		poll(t, 90*time.Second, 200*time.Millisecond, "the store to become healthy automatically "+when, func() error {
			h, err := s.healing()
			if err == nil && h.State != "healthy" {
				err = fmt.Errorf("%s: %v", h.State, h.Why)
			}
			return err
		})
	}
	put(0, 10)
	healthy("at first")
	s.takeDrive(2)
	s.waitOnline(3)
	put(10, 20)
	s.returnDrive(2)
	s.waitOnline(4)
	healthy("after the drive is back")
	for i := range 20 {
		if in, err := s.inspect("away", fmt.Sprint("key-", i)); err != nil || !in.Whole {
			t.Errorf("the status is healthy, but key-%d is degraded: %+v %v", i, in, err)
		}
	}
}
