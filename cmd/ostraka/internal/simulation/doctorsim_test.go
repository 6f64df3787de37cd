//go:build linux || darwin

package simulation

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/monitor"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/shardtest"
)

var flagIdle = flag.Duration("doctor.idle", 20*time.Minute, "virtual time for which TestDoctorOnAnIdleStore runs")

// doctorSite is a site with the profile 2+1 and a few objects, on which a test consults the doctor.
type doctorSite struct{ simSite }

// onDoctorSite runs f in virtual time, with three drives on the given number of machines, 1 or 3.
func onDoctorSite(t *testing.T, machines int, f func(*doctorSite)) {
	const seed = 0xd0c
	s := new(doctorSite)
	s.root = simRoot(t, seed)
	s.rng = rand.New(rand.NewPCG(seed, 0))
	s.profile = erasure.Profile{Data: 2, Parity: 1}
	s.clustered = machines > 1
	simulate(t, func() {
		defer s.open()()
		for range machines {
			s.addMachine(3 / machines)
		}
		if first := s.machines[0]; s.clustered {
			s.launch(first, "--expect", fmt.Sprint(machines))
			<-first.process.started
		}
		s.start(s.machines...)
		time.Sleep(20 * time.Second)
		s.put("bkt", 0)
		s.fill(4)
		s.await("")
		f(s)
	})
	if s.failed() {
		t.Errorf("seed %d: %s", seed, strings.Join(s.problems, "\n"))
	}
}

func (s *doctorSite) put(path string, size int) {
	if _, _, err := s.request(s.machines[0], http.MethodPut, path, make([]byte, size)); err != nil {
		s.failf("PUT %s: %v", path, err)
	}
}

func (s *doctorSite) fill(objects int) {
	for i := range objects {
		s.put(fmt.Sprint("bkt/key-", i), 4*simChunkSize)
	}
}

// consult returns the findings that need attention as text, which is empty if there are none.
func (s *doctorSite) consult(m *simMachine) (text string) {
	code, stdout, stderr := s.command(m, "doctor", "--json")
	var d doctor.Diagnosis
	if err := json.Unmarshal([]byte(stdout), &d); err != nil || (code == 1) != d.NeedsAttention {
		s.failf("the doctor exits with %d: %s%s", code, stdout, stderr)
	}
	for _, f := range d.Findings {
		if f.Severity != doctor.Info {
			text += fmt.Sprintln(f)
		}
	}
	return text
}

// await checks that within a minute, the findings on each running machine contain want. If want is
// empty, nothing may need attention.
func (s *doctorSite) await(want string) {
	deadline := time.Now().Add(time.Minute)
	for _, m := range s.machines {
		for m.running() {
			got := s.consult(m)
			if strings.Contains(got, want) && (want != "" || got == "") {
				break
			}
			if time.Now().After(deadline) {
				s.failf("on %s, want %q, got %q", m.name, want, got)
				return
			}
			time.Sleep(5 * time.Second)
		}
	}
}

// wantQuiet checks that nothing needs attention now.
func (s *doctorSite) wantQuiet(when string) {
	for _, m := range s.machines {
		if got := s.consult(m); got != "" {
			_, info, _ := s.command(m, "admin", "info")
			s.failf("%s, %s reports %s%s", when, m.name, got, info)
		}
	}
}

func (s *doctorSite) runCheck() {
	s.admin(s.machines[0], new(adminapi.HealStatus), "heal", "start")
	time.Sleep(90 * time.Second)
}

func TestDoctorOnAnIdleStore(t *testing.T) {
	onDoctorSite(t, 1, func(s *doctorSite) {
		for time.Since(s.began) < *flagIdle && !s.failed() {
			time.Sleep(min(*flagIdle/10, time.Hour))
			s.wantQuiet(fmt.Sprint("after ", time.Since(s.began)))
		}
	})
}

func TestDoctorOnAClusterWithARollingRestartAndNewAddresses(t *testing.T) {
	onDoctorSite(t, 3, func(s *doctorSite) {
		for _, m := range s.machines {
			s.stop(m)
			time.Sleep(10 * time.Second)
			s.start(m)
			time.Sleep(30 * time.Second)
			s.wantQuiet("after the restart of " + m.name)
		}

		moved := s.machines[2]
		original := moved.ip
		s.stop(moved)
		moved.ip = moved.ip.Next()
		s.launch(moved, "--advertise", original.String()+":7000")
		time.Sleep(20 * time.Second)
		s.await("--advertise")
		if got := s.consult(moved); !strings.Contains(got, doctor.NodeUnreachable) {
			s.failf("the node with the outdated address reports %q", got)
		}
		s.stop(moved)
		moved.ip = original
		s.start(moved)
		s.await("")

		s.stop(s.machines...)
		s.start(s.machines[0])
		s.await(doctor.IfAddressesChanged)
		s.start(s.machines...)
		s.await("")
	})
}

func TestDoctorOnASlowRebuild(t *testing.T) {
	onDoctorSite(t, 1, func(s *doctorSite) {
		m := s.machines[0]
		s.fill(60)
		time.Sleep(time.Minute) // The last shards are written after the responses.
		s.admin(m, new(adminapi.HealStatus), "heal", "limit", "64KiB")
		s.stop(m)
		check(os.RemoveAll(m.paths[2]))
		check(os.Mkdir(m.paths[2], 0o700))
		s.start(m)
		s.await("probably not mounted")
		if code, _, stderr := s.command(m, "admin", "drive", "replace", m.paths[2], "--old", "3", "--yes", "--no-wait"); code != 0 {
			s.failf("the replacement fails: %s", stderr)
		}
		for range 8 {
			time.Sleep(time.Minute)
			s.wantQuiet("during the rebuild")
		}
		var status adminapi.HealStatus
		s.admin(m, &status, "heal", "status")
		if !slices.ContainsFunc(status.Jobs, func(j adminapi.Job) bool { return j.Kind == "rebuild" && j.Ended == nil }) {
			s.failf("the rebuild was not slow: %+v", status.Jobs)
		}
	})
}

func TestDoctorOnTroubledDrives(t *testing.T) {
	onDoctorSite(t, 1, func(s *doctorSite) {
		m := s.machines[0]
		s.fs.free.Store(20 << 30)
		s.await(doctor.DrivesAlmostFull)
		s.fs.free.Store(0)
		s.await("")

		for _, want := range []string{"", "damaged shards on drive 2"} {
			synctest.Wait()
			shard := shardtest.OnDisk(m.paths[1])[0]
			data := must(shard.Read())
			data[len(data)/2] ^= 0x10
			check(shard.Write(data))
			s.runCheck()
			s.await(want)
		}
		s.restart()
		s.await(doctor.DriveDamageRepeats)
		s.runCheck()
		s.await("")

		s.stop(m)
		aside := filepath.Join(s.root, "aside")
		check(os.Rename(m.paths[2], aside))
		s.start(m)
		s.runCheck()
		time.Sleep(doctor.FailingStall)
		s.await("last error: ")
		check(os.Rename(aside, m.paths[2]))
		time.Sleep(time.Minute)
		s.await("")
	})
}

func TestDoctorOnAServerThatCannotDiagnose(t *testing.T) {
	for want, handler := range map[string]http.HandlerFunc{
		"The server hangs": func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"is 1h0m0s behind this machine": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Date", time.Now().Add(-time.Hour).UTC().Format(http.TimeFormat))
			w.WriteHeader(http.StatusForbidden)
		},
		"converting": func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprint(w, `{"status":"not ready","reason":"converting"}`)
		},
		"Nothing needs attention": func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "doctor") {
				time.Sleep(monitor.DoctorTimeout - 10*time.Second) // The safety check is slow.
			}
			fmt.Fprint(w, "{}")
		},
	} {
		s := &simSite{root: t.TempDir()}
		var out string
		var took time.Duration
		simulate(t, func() {
			defer s.open()()
			m := s.addMachine(0)
			server := &http.Server{Handler: handler}
			go server.Serve(must(s.network.newHost(m.ip).Listen("tcp", m.ip.String()+":9000")))
			defer server.Close()
			_, out, _ = s.command(m, "doctor")
			took = time.Since(s.began)
		})
		if !strings.Contains(out, want) || took > 15*time.Second && want != "Nothing needs attention" {
			t.Errorf("after %v of virtual time, the doctor prints %q, want %q", took, out, want)
		}
	}
}
