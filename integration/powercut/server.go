//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/ostraka/ostraka/integration/harness"
)

// startTimeout is the timeout for a server to respond after it starts.
const startTimeout = 60 * time.Second

// server is a command that is restarted repeatedly on the same drives.
type server struct {
	c      *config
	addr   string
	points []string // mount points of the drives, followed by those of the metadata disks
	core   *minio.Core
	web    *http.Client

	proc    *harness.Process // nil after gone
	log     harness.Log
	watcher *logWatcher
}

// lastLogLine returns the last line of the log.
func (s *server) lastLogLine() string {
	lines := strings.Split(strings.TrimSpace(s.log.String()), "\n")
	return lines[len(lines)-1]
}

// briefLog returns the end of the log, without all but a few of the many lines about failed requests.
func (s *server) briefLog() string {
	var kept []string
	var left []string
	for line := range strings.Lines(s.log.String()) {
		if strings.Contains(line, "request failed") {
			left = append(left, line)
			continue
		}
		kept = append(kept, line)
	}
	return fmt.Sprintf("%s(%d lines about failed requests; the last of them:)\n%s", strings.Join(kept[max(0, len(kept)-150):], ""),
		len(left), strings.Join(left[max(0, len(left)-4):], ""))
}

func newServer(c *config, points []string) (*server, error) {
	at, err := harness.FreeAddresses(1)
	if err != nil {
		return nil, err
	}
	s := &server{c: c, addr: at[0], points: points}
	s.watcher = &logWatcher{log: &s.log, started: make(chan struct{}, 1)}
	tr := http.DefaultTransport.(*http.Transport).Clone()
	tr.MaxIdleConnsPerHost = c.clients + 4
	tr.IdleConnTimeout = 5 * time.Second // The server closes an unused connection after 15 seconds.
	tr.DisableCompression = true
	s.web = &http.Client{Transport: tr, Timeout: 20 * time.Second}
	s.core, err = minio.NewCore(s.addr, &minio.Options{
		Creds: credentials.NewStaticV4(c.access, c.secret, ""), Region: c.region,
		Transport: tr, MaxRetries: 1, BucketLookup: minio.BucketLookupPath,
	})
	return s, err
}

// launch starts the process in its own process group and does not wait for it.
func (s *server) launch() (err error) {
	var cmd *exec.Cmd
	if s.c.ostraka() {
		args := []string{"server", "--address", s.addr}
		if dirs := s.points[s.c.drives:]; len(dirs) > 0 {
			// The server sees that all disk images are on one physical disk.
			args = append(args, "--metadata-dir", strings.Join(dirs, ","), "--accept-metadata-risk")
		}
		if s.c.compaction {
			args = append(args, compactionFlags...)
		}
		cmd = exec.Command(s.c.exe, append(args, s.points[:s.c.drives]...)...)
	} else {
		line := strings.NewReplacer("{drives}", strings.Join(s.points, " "), "{address}", s.addr,
			"{access}", s.c.access, "{secret}", s.c.secret).Replace(s.c.server)
		cmd = exec.Command("/bin/sh", "-c", "exec "+line)
	}
	cmd.Env = append(os.Environ(), "OSTRAKA_ROOT_ACCESS_KEY="+s.c.access, "OSTRAKA_ROOT_SECRET_KEY="+s.c.secret, "XDG_STATE_HOME="+s.c.dir)
	if s.c.compaction {
		cmd.Env = append(cmd.Env, "OSTRAKA_UNSAFE_TESTING=yes")
	}
	fmt.Fprintf(&s.log, "--- start %s\n", time.Now().UTC().Format("15:04:05.000"))
	// Child processes that keep the pipe open must not block Wait.
	cmd.WaitDelay = 5 * time.Second
	cmd.SysProcAttr = harness.KillWithParent(&syscall.SysProcAttr{Setpgid: true})
	cmd.Stdout = s.watcher
	cmd.Stderr = s.watcher
	s.proc, err = harness.Start(cmd)
	return err
}

// start launches the process, waits until it responds, and returns the elapsed time.
func (s *server) start(ctx context.Context) (time.Duration, error) {
	begin := time.Now()
	if err := s.launch(); err != nil {
		return 0, err
	}
	err := s.proc.WaitReady(ctx, startTimeout, 10*time.Millisecond, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		_, err := s.core.ListBuckets(ctx)
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("the server did not respond: %w", err)
	}
	return time.Since(begin), nil
}

// killGroup kills the process group and does not wait.
func (s *server) killGroup() {
	if s.proc != nil {
		s.proc.SendKill()
	}
}

// gone waits for the killed process to exit.
func (s *server) gone() {
	if s.proc != nil {
		<-s.proc.Exited
		s.proc = nil
		s.web.CloseIdleConnections()
	}
}

func (s *server) kill() { s.killGroup(); s.gone() }

// holds lists the files that the process has open under dir.
func (s *server) holds(dir string) (out []string) {
	fds, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", s.proc.Pid))
	if err != nil {
		return []string{err.Error()}
	}
	for _, fd := range fds {
		// Skip descriptors that were closed after the Glob call.
		if to, err := os.Readlink(fd); err == nil && (to == dir || strings.HasPrefix(to, dir+"/")) {
			out = append(out, strings.TrimPrefix(to, dir))
		}
	}
	return out
}

// waitMetric polls until the metric has the value.
func (s *server) waitMetric(ctx context.Context, limit time.Duration, name, label string, want int) error {
	return harness.Poll(ctx, limit, 20*time.Millisecond, func(context.Context) error {
		got, err := harness.Metric(s.web, "http://"+s.addr, name, label)
		if err == nil && int(got) != want {
			err = fmt.Errorf("%s{%s} is %v, want %d", name, label, got, want)
		}
		return err
	})
}

// admin returns an admin command for the server.
func (s *server) admin(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, s.c.exe, append([]string{"admin"}, args...)...)
	cmd.Env = append(os.Environ(), "OSTRAKA_ACCESS_KEY="+s.c.access, "OSTRAKA_SECRET_KEY="+s.c.secret, "OSTRAKA_ENDPOINT=http://"+s.addr)
	return cmd
}

// inspect returns an error unless every drive has the record and a verified shard of every chunk.
func (s *server) inspect(ctx context.Context, bucket, key string) error {
	cmd := s.admin(ctx, "object", "inspect", "--verify", "--json", bucket+"/"+key)
	var out, say bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &say
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("inspect %s/%s: %w: %s", bucket, key, err, bytes.TrimSpace(say.Bytes()))
	}
	var in struct {
		Rows []struct {
			Drive int    `json:"drive"`
			State string `json:"state"`
		} `json:"rows"`
		Shards []struct {
			Part, Chunk, Drive int
			State, Detail      string
		} `json:"shards"`
	}
	if err := json.Unmarshal(out.Bytes(), &in); err != nil {
		return fmt.Errorf("inspect %s/%s: %w", bucket, key, err)
	}
	if len(in.Rows) != s.c.drives {
		return fmt.Errorf("%s/%s has %d records", bucket, key, len(in.Rows))
	}
	for _, r := range in.Rows {
		if r.State != "ok" {
			return fmt.Errorf("%s/%s: the record on drive %d is %s", bucket, key, r.Drive, r.State)
		}
	}
	chunks := map[[2]int]int{}
	for _, sh := range in.Shards {
		if sh.State != "verified" {
			return fmt.Errorf("%s/%s: part %d chunk %d on drive %d is %s %s", bucket, key, sh.Part, sh.Chunk, sh.Drive, sh.State, sh.Detail)
		}
		chunks[[2]int{sh.Part, sh.Chunk}]++
	}
	for c, n := range chunks {
		if n != s.c.drives {
			return fmt.Errorf("%s/%s: part %d chunk %d has %d shards", bucket, key, c[0], c[1], n)
		}
	}
	return nil
}
