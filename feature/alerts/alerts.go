// Package alerts sends the doctor's errors and warnings to the operator, sends a heartbeat
// (heartbeat.go), and keeps the history of findings (history.go). It does not decide what is wrong;
// package doctor does.
//
// The package compares states, and queues no messages. A finding that lasts becomes a problem
// (problems.go). A target gets a message whenever the list of problems differs from the last list
// that it has confirmed (state.go, delivery.go).
//
// In a cluster, one node is the coordinator (cluster.go). It runs the doctor, sends the messages,
// and copies its state to the others. The role depends on neither the control plane nor a quorum,
// so each side of a partition has its own coordinator. Only nodes that prove to have the same URLs
// cooperate, so a node that joins without them cannot take the role and suppress messages.
//
// The URLs are secrets. They appear in no log, error, finding, response or stored state.
package alerts

import (
	"context"
	"log/slog"
	"maps"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/tick"
)

const (
	// diagnosisTimeout limits a diagnosis, which normally waits a few seconds at most.
	diagnosisTimeout = 30 * time.Second
	// idleCheckEvery replaces checkEvery while there are neither targets nor problems.
	idleCheckEvery = time.Minute
)

// Config holds the dependencies of a Service.
type Config struct {
	Settings *config.Alerts
	Targets  *Targets // the result of ReadTargets at startup
	Name     string   // of the deployment
	// HealthURL is the address of the console's Health page, or empty if it is not known.
	HealthURL string
	// Diagnose runs the doctor without the safety check, which would read from the drives.
	Diagnose func(ctx context.Context) *doctor.Diagnosis
	// Members returns the names of the storage nodes. It is empty for a standalone server.
	Members func() []string
	Retired func(drive uint16) bool
	Drives  func() []Drive // returns the working local drives
	Cluster Cluster        // nil for a standalone server
	Logger  *slog.Logger
}

// Service tracks the findings, and notifies the targets.
type Service struct {
	Config
	send    func(ctx context.Context, t target, m *adminapi.AlertMessage) error
	started time.Time
	tests   *rate.Limiter

	targets atomic.Pointer[Targets]
	crashes atomic.Int64 // consecutive runs that ended without a shutdown
	relays  atomic.Int64 // selects the nodes that relay a message

	changed   chan struct{} // wakes keepSaved
	delivered chan struct{} // wakes Run
	saved     uint64        // the stored version of the state; only load and save use it
	running   sync.WaitGroup

	mu          sync.Mutex // guards the fields below
	state       state
	observed    time.Time // when this node or the coordinator last ran the doctor
	coordinator claim
	confirmed   time.Time // when the coordinator last renewed its claim
	attempts    attempts
	// sharedHistory is the historySum that all nodes reported in the last round, or zero.
	sharedHistory uint64
}

// New returns a Service. It works while Run is running.
func New(c Config) *Service {
	c.Name = plainLine(c.Name, config.MaxAlertName)
	s := &Service{
		Config:    c,
		send:      newSender(nil, nil).send,
		started:   time.Now(),
		tests:     rate.NewLimiter(rate.Every(testEvery), testBurst),
		changed:   make(chan struct{}, 1),
		delivered: make(chan struct{}, 1),
		observed:  time.Now(),
		// An empty claim delays this node's own, and loses against any other.
		coordinator: claim{Reach: -1},
		confirmed:   time.Now(),
		attempts:    attempts{},
	}
	s.targets.Store(c.Targets)
	return s
}

// Run checks the findings until ctx is done. It must not run on a gateway.
func (s *Service) Run(ctx context.Context) {
	defer s.running.Wait()
	if len(s.Targets.list) > 0 {
		s.running.Go(func() { s.countRuns(ctx) })
	}
	s.load(ctx)
	s.running.Go(func() { s.keepSaved(ctx) })
	if s.Cluster != nil {
		s.Cluster.Serve(s.serve)
	}

	timer := time.NewTimer(tick.Within(checkEvery))
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
			timer.Reset(tick.Within(checkEvery))
			s.reload()
			s.check(ctx)
		case <-s.delivered: // A successor must not repeat the message.
			s.synchronize(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// reload reads the files of the URLs again. If one is unusable, the previous targets remain, and
// the doctor reports START_FILE_UNUSABLE.
func (s *Service) reload() {
	targets, err := Reread(s.Settings)
	if targets == nil || err != nil || targets.key == s.targets.Load().key {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.targets.Store(targets)
	delete(s.state.Deliveries, heartbeatID) // Its ID does not depend on its URL.
	s.dropRemovedTargets()
	s.Logger.Info("reloaded the alert URLs", "targets", len(targets.list))
}

// Reread is like ReadTargets. It returns nil if the settings name no file, or one that can be read
// only once, such as a pipe.
func Reread(settings *config.Alerts) (*Targets, error) {
	isPipe := func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && info.Mode()&os.ModeNamedPipe != 0
	}
	if settings.AlertURLFile+settings.HeartbeatURLFile == "" || isPipe(settings.AlertURLFile) || isPipe(settings.HeartbeatURLFile) {
		return nil, nil
	}
	return ReadTargets(settings)
}

// adopt merges another state into the current one. The caller holds mu.
func (s *Service) adopt(other *state, winsTies bool) {
	s.state.merge(other, winsTies)
	s.dropRemovedTargets()
	wake(s.changed)
}

// dropRemovedTargets deletes the status of the targets that are no longer configured. The caller
// holds mu.
func (s *Service) dropRemovedTargets() {
	maps.DeleteFunc(s.state.Deliveries, func(id string, _ delivery) bool {
		_, ok := s.targets.Load().find(id)
		return !ok
	})
}

func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// check runs the doctor and starts the deliveries that are due, if this node is the coordinator.
func (s *Service) check(ctx context.Context) {
	if !s.synchronize(ctx) || !s.isCheckDue() {
		return
	}
	o, ok := s.diagnose(ctx)
	if !ok {
		s.resign()
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.coordinates() {
		return
	}
	o.elapsed = time.Since(s.observed)
	s.observed = time.Now()
	s.state.observe(o)
	wake(s.changed)
	for _, t := range s.targets.Load().list {
		if t.kind == kindHeartbeat {
			s.startHeartbeat(ctx, t)
		} else {
			s.startDelivery(ctx, t, "")
			s.retryDeferred(ctx, t)
		}
	}
}

// isCheckDue saves the CPU time and traffic of most checks while they serve only the history.
func (s *Service) isCheckDue() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	isIdle := s.targets.Load().isEmpty() && len(s.state.Problems) == 0
	return !isIdle || time.Since(s.observed) >= idleCheckEvery-checkEvery/2
}

// diagnose returns false if the diagnosis took so long that it may be incomplete.
func (s *Service) diagnose(ctx context.Context) (o observation, ok bool) {
	limited, cancel := context.WithTimeout(ctx, diagnosisTimeout)
	defer cancel()
	d := s.Diagnose(limited)
	o = observation{findings: d.Findings, locations: d.Locations, uptimes: map[string]time.Duration{}, retired: s.Retired, at: now()}
	for _, name := range s.Members() {
		o.uptimes[name] = 0
	}
	maps.Copy(o.uptimes, d.Uptimes)
	return o, limited.Err() == nil
}

func now() time.Time { return time.Now().UTC().Truncate(time.Second) }

// findings reports the failing targets, and a crash loop.
func (s *Service) findings() (list []doctor.Finding) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.targets.Load().list {
		if d := s.state.Deliveries[t.id]; d.Error != "" && !d.isBrieflyDeferred() {
			list = append(list, findingOf(t, d))
		}
	}
	if n := s.crashes.Load(); n >= crashLimit {
		list = append(list, doctor.RepeatedCrashes(int(n)))
	}
	return list
}
