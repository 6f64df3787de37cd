//go:build linux || darwin

package simulation

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/pflag"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/commands"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/server"
)

const (
	simAccessKey, simSecretKey = "simulation", "secret-of-the-simulation"
	simChunkSize               = 128 << 10
	simOrphanAge               = 30 * time.Second
	// simPatience limits a startup, a command or a request.
	simPatience = 3 * time.Minute
)

// simSite is a standalone server or a cluster that runs in virtual time. The servers and commands
// are the production ones. Only one site can exist at a time, because it replaces vfs.Default and
// http.DefaultTransport.
type simSite struct {
	root      string // contains all files
	rng       *rand.Rand
	began     time.Time
	profile   erasure.Profile
	clustered bool
	zones     int // If not 0, the nodes take turns in this many zones.
	fs        *simFS
	network   *simNetwork
	machines  []*simMachine
	serverLog io.Writer // If set, it receives the trace and the logs of the servers.
	// configure, if set, changes the settings of each server.
	configure func(*config.Server)
	// syncsLeft, if positive, counts the syncs until the power fails.
	syncsLeft   atomic.Int64
	powerFailed atomic.Bool
	countdown   sync.Mutex // held from the counting of a sync until powerFailed reflects it

	mu       sync.Mutex // guards the fields below, and simMachine.process
	trace    strings.Builder
	problems []string
	counts   map[string]int // how often each fault or situation has occurred
}

// simMachine is a computer that runs one server.
type simMachine struct {
	name    string
	zone    string
	ip      netip.Addr
	paths   []string // the drive directories
	off     bool     // The machine has failed, and restarts skip it.
	process *simProcess
}

type simProcess struct {
	host    *simHost
	stop    context.CancelFunc
	started chan struct{} // closed when the server is serving, or has failed to start
	exited  chan struct{}
}

// open puts the simulated file system and network in place, and returns a function that stops all
// servers and undoes that.
func (s *simSite) open() (undo func()) {
	s.began, s.counts = time.Now(), map[string]int{}
	s.network = &simNetwork{listeners: map[string]*simListener{}, cut: map[[2]netip.Addr]bool{}, silent: map[netip.Addr]bool{}}
	s.fs = newSimFS(vfs.Default, func() {
		s.countdown.Lock()
		defer s.countdown.Unlock()
		if s.syncsLeft.Add(-1) == 0 {
			s.mu.Lock()
			all := s.machines
			s.mu.Unlock()
			s.cutPower(all...)
			s.powerFailed.Store(true)
		}
	})
	client := s.network.newHost(netip.MustParseAddr("127.0.0.250"))
	transport := http.DefaultTransport
	vfs.Default, http.DefaultTransport = s.fs, &http.Transport{DialContext: client.DialContext, DisableKeepAlives: true}
	return func() {
		s.stopCountdown()
		s.stop(s.machines...)
		time.Sleep(time.Minute) // Gossip's goroutines exit after their timeouts.
		vfs.Default = s.fs.real
		http.DefaultTransport = transport
	}
}

func (s *simSite) tracef(format string, args ...any) {
	text := strings.ReplaceAll(strings.TrimSpace(fmt.Sprintf(format, args...)), s.root, "")
	text = fmt.Sprintf("%12v  %s\n", time.Since(s.began).Round(time.Millisecond), text)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.trace.WriteString(text); s.serverLog != nil {
		fmt.Fprint(s.serverLog, text)
	}
}

// failf records a violated guarantee.
func (s *simSite) failf(format string, args ...any) {
	s.tracef("PROBLEM "+format, args...)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.problems = append(s.problems, strings.ReplaceAll(fmt.Sprintf(format, args...), s.root, ""))
}

func (s *simSite) failed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.problems) > 0
}

func (s *simSite) count(event string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts[event]++
}

// addMachine adds a machine with empty drives, and does not start it.
func (s *simSite) addMachine(drives int) *simMachine {
	n := len(s.machines) + 1
	m := &simMachine{name: fmt.Sprint("n", n), ip: netip.AddrFrom4([4]byte{127, 0, 0, byte(n)})}
	if s.zones > 0 {
		m.zone = fmt.Sprint("z", n%s.zones)
	}
	for range drives {
		s.addPath(m)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.machines = append(s.machines, m)
	return m
}

// addPath mounts an empty disk at a new path of a machine that is not running.
func (s *simSite) addPath(m *simMachine) {
	path := filepath.Join(s.root, m.name, fmt.Sprint("d", len(m.paths)+1))
	check(os.MkdirAll(path, 0o700))
	s.fs.remount(path, s.rng)
	m.paths = append(m.paths, path)
}

// launch starts a machine's server in the background. extra holds additional flags.
func (s *simSite) launch(m *simMachine, extra ...string) {
	args := append(extra, "--address", m.ip.String()+":9000", "--console-address", config.ConsoleOff,
		"--profile", s.profile.String(), "--shutdown-delay", "0s")
	if s.clustered {
		args = append(args, "--node-address", m.ip.String()+":7000", "--name", m.name,
			"--cluster-secret-file", filepath.Join(s.root, "secret"))
	}
	if m.zone != "" {
		args = append(args, "--zone", m.zone)
	}
	if m != s.machines[0] {
		for _, other := range s.machines {
			if other != m {
				args = append(args, "--join", other.ip.String()+":7000")
			}
		}
	}
	flags := pflag.NewFlagSet("server", pflag.ContinueOnError)
	config.AddFlags(flags, config.ServerRole)
	check(flags.Parse(args))
	cfg, _, err := config.Load(config.Sources{Role: config.ServerRole, Flags: flags, Args: m.paths,
		Environ: s.environ(m), Read: os.ReadFile, Inspect: server.InspectDrives})
	check(err)
	ctx, stop := context.WithCancel(context.Background())
	p := &simProcess{host: s.network.newHost(m.ip), stop: stop, started: make(chan struct{}), exited: make(chan struct{})}
	cfg.TestNetwork, cfg.TestLayoutBits, cfg.TestChunkSize, cfg.TestOrphanAge = p.host, 3, simChunkSize, simOrphanAge
	// With the cache, a read could succeed although its shards are lost.
	cfg.CacheSize, cfg.MemoryLimit = 0, 1<<30
	if s.configure != nil {
		s.configure(cfg)
	}
	log := slog.New(slog.DiscardHandler)
	if s.serverLog != nil {
		log = slog.New(slog.NewTextHandler(s.serverLog, nil)).With("machine", m.name)
	}
	s.mu.Lock()
	m.process = p
	s.mu.Unlock()
	go func() {
		defer close(p.exited)
		running, err := server.NewSettings(cfg, new(slog.LevelVar), log).Start(ctx, server.Process{Memory: 1 << 30})
		close(p.started)
		if err == nil {
			err = running.Wait()
		}
		if ctx.Err() == nil {
			s.tracef("%s exits: %v", m.name, err)
		}
	}()
}

// start starts the given machines, except those that are off or running, and waits for them.
func (s *simSite) start(machines ...*simMachine) {
	for _, m := range machines {
		if !m.off && !m.running() {
			s.stop(m)
			s.launch(m)
		}
	}
	deadline, cancel := context.WithTimeout(context.Background(), simPatience)
	defer cancel()
	for _, m := range machines {
		if m.process != nil {
			select {
			case <-m.process.started:
			case <-deadline.Done():
				s.tracef("%s is still starting", m.name)
			}
		}
	}
	synctest.Wait()
}

func (m *simMachine) running() bool {
	if m.process == nil {
		return false
	}
	select {
	case <-m.process.exited:
		return false
	default:
		return true
	}
}

// cutPower keeps the machines' servers from writing to their drives and to the network. Call stop
// afterwards.
func (s *simSite) cutPower(machines ...*simMachine) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range machines {
		if m.process != nil {
			m.process.host.disconnect()
			for _, path := range m.paths {
				s.fs.fail(path)
			}
		}
	}
}

// stop shuts the machines down, or removes the rest of their servers after a power cut.
func (s *simSite) stop(machines ...*simMachine) {
	for _, m := range machines {
		if m.process != nil {
			m.process.stop()
		}
	}
	for _, m := range machines {
		if m.process == nil {
			continue
		}
		<-m.process.exited
		synctest.Wait()
		m.process.host.disconnect()
		for _, path := range m.paths {
			s.fs.remount(path, s.rng)
		}
		s.mu.Lock()
		m.process = nil
		s.mu.Unlock()
	}
}

// stopCountdown prevents further power failures during syncs, and waits for one that has begun.
func (s *simSite) stopCountdown() {
	s.countdown.Lock()
	defer s.countdown.Unlock()
	s.syncsLeft.Store(0)
}

// halt stops every server, gracefully or by a power cut.
func (s *simSite) halt() {
	s.stopCountdown()
	switch sudden := s.rng.IntN(2) == 0; {
	case s.powerFailed.Swap(false):
		s.tracef("the power has failed during a sync")
		s.count("power cut during a sync")
	case !slices.ContainsFunc(s.machines, (*simMachine).running):
	case sudden:
		s.tracef("power cut")
		s.count("power cut")
		s.cutPower(s.machines...)
	default:
		s.tracef("shutdown")
		s.count("shutdown")
	}
	s.stop(s.machines...)
}

// restart restarts every server, and gives a cluster the time to elect a leader.
func (s *simSite) restart() {
	s.halt()
	s.start(s.machines...)
	time.Sleep(5 * time.Second)
}

// anyMachine returns a random running machine, or the first machine if none is running.
func (s *simSite) anyMachine() *simMachine {
	running := slices.DeleteFunc(slices.Clone(s.machines), func(m *simMachine) bool { return !m.running() })
	if len(running) == 0 {
		return s.machines[0]
	}
	return running[int(s.rng.Uint32())%len(running)]
}

func (m *simMachine) endpoint() string { return "http://" + m.ip.String() + ":9000" }

func (s *simSite) environ(m *simMachine) []string {
	return []string{"OSTRAKA_ROOT_ACCESS_KEY=" + simAccessKey, "OSTRAKA_ROOT_SECRET_KEY=" + simSecretKey,
		"OSTRAKA_ENDPOINT=" + m.endpoint()}
}

// command runs a command line that calls the given machine.
func (s *simSite) command(m *simMachine, args ...string) (code int, stdout, stderr string) {
	ctx, cancel := context.WithTimeout(context.Background(), simPatience)
	defer cancel()
	var out, errOut bytes.Buffer
	dial := http.DefaultTransport.(*http.Transport).DialContext
	code = commands.Run(ctx, cli.Process{Args: args, Environ: s.environ(m), Stdout: &out, Stderr: &errOut, Interrupted: func() {}, DialNode: dial})
	return code, out.String(), errOut.String()
}

// admin runs an admin command that must succeed, and decodes its output into result.
func (s *simSite) admin(m *simMachine, result any, args ...string) {
	code, stdout, stderr := s.command(m, slices.Concat([]string{"admin"}, args, []string{"--json"})...)
	if err := json.Unmarshal([]byte(stdout), result); code != 0 || err != nil {
		s.failf("ostraka admin %s exits with %d: %s", strings.Join(args, " "), code, stderr)
	}
}

// request sends an S3 request. header holds pairs of names and values. A response other than a
// success or a 404 is an error.
func (s *simSite) request(m *simMachine, method, path string, body []byte, header ...string) (*http.Response, []byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), simPatience)
	defer cancel()
	r := must(http.NewRequestWithContext(ctx, method, m.endpoint()+"/"+path, bytes.NewReader(body)))
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	keys := auth.Credentials{AccessKeyID: simAccessKey, Secret: simSecretKey}
	check(auth.SignRequest(r, keys, "us-east-1", "s3", "UNSIGNED-PAYLOAD", time.Now()))
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if code := response.StatusCode; code >= 300 && (code != http.StatusNotFound || method != http.MethodGet) {
		err = fmt.Errorf("%s: %s", response.Status, data)
	}
	return response, data, err
}
