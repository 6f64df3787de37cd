package integration

import (
	"cmp"
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ostraka/ostraka/integration/harness"
)

// fullPipe returns a pipe that accepts no more data.
func fullPipe(t *testing.T) (reader, writer *os.File) {
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		reader.Close()
		writer.Close()
	})
	if err := writer.SetWriteDeadline(time.Now().Add(time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := writer.Write(make([]byte, 4<<20)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("filling the pipe returned %v", err)
	}
	return reader, writer
}

func TestServerOutlastsTheReaderOfItsOutput(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"the reader has stopped", "the reader has exited"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			reader, writer := fullPipe(t)
			if strings.HasSuffix(name, "exited") {
				reader.Close()
			}
			s := newServer(t, 1, "--access-log", "-", "--audit-log", "-")
			args := append([]string{"server", "--address", s.addr}, s.args...)
			cmd := exec.Command(cmp.Or(s.exe, *exe), append(args, s.dirs...)...)
			cmd.Env = s.env
			cmd.Stdout = writer
			cmd.Stderr = writer
			cmd.SysProcAttr = harness.KillWithParent(new(syscall.SysProcAttr))
			var err error
			if s.proc, err = harness.Start(cmd); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(s.proc.Kill)
			s.log = new(harness.Log)
			s.waitReady()

			site := ostrakaSite(t, s)
			site.bucket("audited", false, false)
			site.put("audited", "key", "data")
			poll(t, time.Minute, time.Second, "a finding for each log", func() error {
				out, _, _ := s.ostraka("doctor")
				if strings.Count(out, "cannot be written") != 3 {
					return errors.New(out)
				}
				return nil
			})
			s.stop(time.Minute)
		})
	}
}
