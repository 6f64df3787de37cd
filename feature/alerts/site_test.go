package alerts

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
)

// site is a deployment in virtual time, with a scripted doctor, network and targets.
type site struct {
	*testing.T
	nodes []*testNode

	mu         sync.Mutex // guards the fields below, and those of the nodes
	findings   []doctor.Finding
	retired    []uint16
	broken     map[string]bool       // by the host of a target
	rejections map[string]*rejection // likewise
	messages   map[string][]string
	texts      []string       // the title and the body of each delivered message
	calls      map[string]int // the attempts that have reached each host
	heartbeats int
	attempts   int
	diagnoses  int
	sender     *sender // If set, it delivers the mails.
	traffic    int     // the bytes of the calls and replies between the nodes
}

// testNode is a storage node, or a standalone server if its name is empty.
type testNode struct {
	site     *site
	name     string
	drive    uint16
	settings config.Alerts

	service  *Service // nil while it is stopped
	cancel   func()
	done     chan struct{}
	handle   func(context.Context, []byte) ([]byte, error)
	rows     map[string][]byte
	accesses int
	killed   bool // Writes are lost.
	isolated bool // It reaches no other node.
	blocked  bool // It reaches no target.
	hung     bool // Its diagnosis does not finish.
}

// simulate runs a test on a site whose nodes have started. A single node is a standalone server.
func simulate(t *testing.T, nodes int, urls string, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{T: t, broken: map[string]bool{}, rejections: map[string]*rejection{}, calls: map[string]int{}, messages: map[string][]string{}}
		for i := range nodes {
			n := &testNode{site: s, drive: uint16(i + 1), rows: map[string][]byte{}}
			if nodes > 1 {
				n.name = fmt.Sprint("n", i+1)
			}
			if urls != "" {
				n.settings = config.Alerts{AlertURLs: config.URLs{config.Secret(urls)}, HeartbeatURL: config.URLs{"https://heartbeat.test/"}}
			}
			s.nodes = append(s.nodes, n)
		}
		for _, n := range s.nodes {
			n.start()
			defer n.stop()
			s.pass(time.Second)
		}
		test(s)
	})
}

func (s *site) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (s *site) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// sentTexts returns the text of each message that has been delivered so far.
func (s *site) sentTexts() (texts []string) {
	s.change(func() { texts = slices.Clone(s.texts) })
	return texts
}

func (s *site) lastText() string {
	texts := s.sentTexts()
	return texts[len(texts)-1]
}

func (s *site) report(findings ...doctor.Finding) { s.change(func() { s.findings = findings }) }

func (s *site) retire(drive uint16) { s.change(func() { s.retired = append(s.retired, drive) }) }

// expect lets d pass, and checks the messages that the target a.test has received since the last
// call.
func (s *site) expect(d time.Duration, want ...string) {
	s.Helper()
	s.pass(d)
	s.expectAt("a.test", want...)
}

func (s *site) expectAt(host string, want ...string) {
	s.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := s.messages[host]; !slices.Equal(got, want) {
		s.Fatalf("%s received %q, want %q", host, got, want)
	}
	delete(s.messages, host)
}

// heartbeatsIn lets d pass, and returns the number of heartbeats in that time.
func (s *site) heartbeatsIn(d time.Duration) (n int) {
	s.change(func() { s.heartbeats = 0 })
	s.pass(d)
	s.change(func() { n = s.heartbeats })
	return n
}

// callsIn lets d pass, and returns how many attempts have reached a host in that time.
func (s *site) callsIn(d time.Duration, host string) (n int) {
	s.change(func() { clear(s.calls) })
	s.pass(d)
	s.change(func() { n = s.calls[host] })
	return n
}

// setBroken makes the given hosts unreachable, and all others reachable.
func (s *site) setBroken(hosts ...string) {
	s.change(func() {
		clear(s.broken)
		for _, host := range hosts {
			s.broken[host] = true
		}
	})
}

func (s *site) reject(host string, r *rejection) { s.change(func() { s.rejections[host] = r }) }

// expectFindings checks the codes that the coordinator reports to the doctor.
func (s *site) expectFindings(want ...string) {
	s.Helper()
	var got []string
	for _, f := range s.coordinator().service.findings() {
		got = append(got, f.Code)
	}
	if !slices.Equal(got, want) {
		s.Fatalf("the doctor gets the findings %q, want %q", got, want)
	}
}

func (s *site) coordinator() *testNode {
	s.Helper()
	for _, n := range s.nodes {
		if n.service == nil {
			continue
		}
		n.service.mu.Lock()
		coordinates := n.service.coordinates()
		n.service.mu.Unlock()
		if coordinates {
			return n
		}
	}
	s.Fatal("no node is the coordinator")
	return nil
}

func (n *testNode) start() {
	targets, err := ReadTargets(&n.settings)
	if err != nil {
		n.site.Fatal(err)
	}
	c := Config{
		Settings: &n.settings,
		Targets:  targets,
		Name:     "test",
		Diagnose: n.diagnose,
		Members:  n.members,
		Retired:  n.isRetired,
		Drives:   func() []Drive { return []Drive{n} },
		Logger:   slog.New(slog.DiscardHandler),
	}
	if n.name != "" {
		c.Cluster = n
	}
	service := New(c)
	service.send = n.send
	ctx, cancel := context.WithCancel(context.Background())
	n.cancel = cancel
	n.done = make(chan struct{})
	n.site.change(func() {
		n.service = service
		n.killed = false
	})
	go func() {
		defer close(n.done)
		service.Run(ctx)
	}()
	synctest.Wait()
}

func (n *testNode) stop() {
	n.cancel()
	<-n.done
	n.site.change(func() {
		n.service = nil
		n.handle = nil
	})
}

func (n *testNode) kill() {
	n.site.change(func() { n.killed = true })
	n.stop()
}

// reaches reports whether n can call other. The caller holds mu.
func (n *testNode) reaches(other *testNode) bool {
	return n == other || other.service != nil && !n.isolated && !other.isolated
}

func (n *testNode) diagnose(ctx context.Context) *doctor.Diagnosis {
	d := &doctor.Diagnosis{Uptimes: map[string]time.Duration{}}
	var hung bool
	var own *Service
	n.site.change(func() {
		n.site.diagnoses++
		hung = n.hung
		own = n.service
		d.Findings = slices.Clone(n.site.findings)
		for _, other := range n.site.nodes {
			if n.reaches(other) {
				d.Uptimes[other.name] = time.Since(other.service.started) + 1
			} else {
				d.Findings = append(d.Findings, warning(doctor.NodeOffline, "Node "+other.name+" is offline.", other.drive))
			}
		}
	})
	if hung {
		<-ctx.Done()
		return &doctor.Diagnosis{}
	}
	d.Findings = append(d.Findings, own.findings()...)
	return d
}

func (n *testNode) members() (names []string) {
	for _, other := range n.site.nodes {
		if other.name != "" {
			names = append(names, other.name)
		}
	}
	return names
}

func (n *testNode) isRetired(drive uint16) (retired bool) {
	n.site.change(func() { retired = slices.Contains(n.site.retired, drive) })
	return retired
}

// send records a message as its kind, followed by its codes and drives. New ones have a plus sign,
// and resolved ones a minus sign.
func (n *testNode) send(ctx context.Context, t target, m *adminapi.AlertMessage) (err error) {
	s := n.site
	var mailer *sender
	s.change(func() {
		if t.kind == kindMail && !n.blocked {
			mailer = s.sender
		}
	})
	if mailer != nil {
		return mailer.send(ctx, t, m)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.attempts++
	if n.blocked || s.broken[t.url.Host] {
		return failure("refused")
	}
	s.calls[t.url.Host]++
	if r := s.rejections[t.url.Host]; r != nil {
		err = r.asError()
	}
	if !isDelivered(err) {
		return err
	}
	if t.kind == kindHeartbeat {
		s.heartbeats++
		return nil
	}
	words := []string{m.Kind}
	add := func(sign string, f adminapi.FindingRecord) {
		word := sign + f.Code
		for _, drive := range f.Drives {
			word += fmt.Sprint("/", drive)
		}
		words = append(words, strings.Join(append([]string{word}, f.Nodes...), "@"))
	}
	for _, f := range m.Findings {
		add(map[bool]string{true: "+"}[f.New], f)
	}
	for _, f := range m.Resolved {
		add("-", f)
	}
	s.messages[t.url.Host] = append(s.messages[t.url.Host], strings.Join(words, " "))
	s.texts = append(s.texts, title(m)+"\n"+body(m, mailLimit, nil))
	return err
}

func (n *testNode) Job(_ context.Context, name string) (value []byte, err error) {
	n.site.change(func() {
		n.accesses++
		value = n.rows[name]
	})
	return value, nil
}

func (n *testNode) SetJob(_ context.Context, name string, value []byte) error {
	n.site.change(func() {
		n.accesses++
		if !n.killed {
			n.rows[name] = value
		}
	})
	return nil
}

// accessesIn lets d pass, and returns how often any node has used its drive in that time.
func (s *site) accessesIn(d time.Duration) (total int) {
	s.change(func() {
		for _, n := range s.nodes {
			n.accesses = 0
		}
	})
	s.pass(d)
	s.change(func() {
		for _, n := range s.nodes {
			total += n.accesses
		}
	})
	return total
}

func (n *testNode) storedRows() (names []string) {
	n.site.change(func() { names = slices.Sorted(maps.Keys(n.rows)) })
	return names
}

func (n *testNode) Self() string { return n.name }

func (n *testNode) Others() []string {
	return slices.DeleteFunc(n.members(), func(name string) bool { return name == n.name })
}

func (n *testNode) Serve(handle func(context.Context, []byte) ([]byte, error)) {
	n.site.change(func() { n.handle = handle })
}

func (n *testNode) Call(ctx context.Context, name string, request []byte) ([]byte, error) {
	var handle func(context.Context, []byte) ([]byte, error)
	n.site.change(func() {
		for _, other := range n.site.nodes {
			if other.name == name && n.reaches(other) {
				handle = other.handle
			}
		}
	})
	if handle == nil {
		return nil, errors.New("unreachable")
	}
	response, err := handle(ctx, request)
	n.site.change(func() { n.site.traffic += len(request) + len(response) })
	return response, err
}

func warning(code, summary string, drives ...uint16) doctor.Finding {
	return doctor.Finding{Code: code, Severity: doctor.Warning, Summary: summary, Drives: drives}
}

func offline(drive uint16) doctor.Finding {
	return warning(doctor.DriveOffline, fmt.Sprintf("Drive %d is offline.", drive), drive)
}
