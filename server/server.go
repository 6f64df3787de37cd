package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/declare/statefile"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/engine/resources"
	"github.com/ostraka/ostraka/feature/drivewait"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/devices"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/httpfront"
	"github.com/ostraka/ostraka/internal/tlsfiles"
	"github.com/ostraka/ostraka/internal/tracing"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/server/frontend"
)

// ErrForgotten is returned by Server.Wait if the cluster has evicted this gateway. The gateway must
// join again, with a new ID.
var ErrForgotten = peer.ErrForgotten

// Process holds the inputs that a server takes from its process, other than its settings.
type Process struct {
	Version string    // reported to operators and other nodes; defaults to "unknown"
	Stdout  io.Writer // destination of request logs that go to standard output
	// Getenv looks up the environment variables that hold the secrets that the file of --apply
	// references. If it is nil, all variables are treated as unset.
	Getenv func(string) string
	Memory int64 // heap limit in bytes, which sizes buffers and caches; if 0, see resources.HeapLimit
	// Opened, if set, is called once all components are open, just before requests are served.
	Opened func()
	// EarliestTime, if set, is a time that has certainly passed. While the clock shows an earlier one,
	// the server rejects the writes that would store it.
	EarliestTime time.Time
	// LogProblem, if set, returns why the logger's destination cannot be written now, or nil.
	LogProblem func() error
	// DriveWait, if set, lets Start wait for unusable drives instead of failing. See drivewait.ErrStartAgain.
	DriveWait *drivewait.Wait
}

// Server is a running server.
type Server struct {
	stack   *stack   // valid once Start has returned
	address net.Addr // client address
	console net.Addr // console address; nil if the console is disabled

	stop  context.CancelFunc
	ended chan struct{}
	err   error // valid once ended is closed

	mu      sync.RWMutex // guards closing; held for reading while Findings uses the stack
	closing bool
}

// Start starts a server with these settings, and returns once it is serving requests. The server
// stops when ctx is done or Close is called.
func (s *Settings) Start(ctx context.Context, p Process) (*Server, error) {
	ctx, stop := context.WithCancel(ctx)
	to := &Server{stop: stop, ended: make(chan struct{})}
	opened := make(chan struct{})
	go func() { // Server.Wait blocks until this goroutine has finished.
		defer close(to.ended)
		defer stop()
		to.err = to.run(ctx, s, p, func() { close(opened) })
	}()
	select {
	case <-opened:
		return to, nil
	case <-to.ended:
		return nil, to.err
	}
}

// Address returns the address on which clients are served.
func (s *Server) Address() net.Addr { return s.address }

// Console returns the address of the web console, or nil if the console is disabled.
func (s *Server) Console() net.Addr { return s.console }

// Keys returns the current root credentials. They may be empty on a gateway, which does not know
// those of its cluster.
func (s *Server) Keys() (access, secret string) {
	root := s.stack.keys.Root.Current()
	return root.Access, root.Secret
}

// Wait blocks until the server has stopped. It returns nil after a requested, clean shutdown, and
// otherwise the cause.
func (s *Server) Wait() error {
	<-s.ended
	return s.err
}

// Close stops the server. It lets running requests finish, and closes the drives.
func (s *Server) Close() error {
	s.stop()
	return s.Wait()
}

// About describes a running server, for example for a startup banner.
type About struct {
	Cluster   disk.ID
	Nodes     int // number of nodes; 0 in a standalone server
	Layout    *placement.Layout
	Drives    []node.PathStatus // local drives
	Disks     map[uint16]string // physical disk of each local drive, if known
	AccessKey string            // root access key ID; empty if only the storage nodes know it
	KeysFile  string            // file with the root keys; empty if they come from the settings
	MinIOMode bool              // whether the cluster is in MinIO compatibility mode
	// MetadataDisks is like Disks, for the metadata directories of the drives that use one.
	MetadataDisks map[uint16]string
	// Offline is the number of drives of the layout that are neither online nor retired.
	Offline int
	// Expected describes the nodes that a new cluster waits for. If it has nodes, Layout is a
	// placeholder, and its erasure profile will never be used.
	Expected cluster.Expectation
	// LayoutAwaitsBucket is true if the first bucket will replace Layout with one that uses all nodes.
	LayoutAwaitsBucket bool
	// Provisioning is true while the start is still applying --apply, or creating the buckets of --buckets.
	Provisioning bool
	// AlertTargets counts the alert URLs at the start. Heartbeat is true if there was a heartbeat URL.
	AlertTargets int
	Heartbeat    bool
}

// About returns the current description of the server.
func (s *Server) About() About {
	state := s.stack.control.State()
	targets, heartbeat := s.stack.alerts.Targets.Count()
	return About{
		Cluster:       s.stack.drives.Cluster(),
		Nodes:         len(state.Nodes()),
		Layout:        state.Layout(),
		Drives:        s.stack.drives.Status(),
		Disks:         physicalDisks(s.stack.drives),
		AccessKey:     s.stack.keys.Root.AccessKey,
		KeysFile:      s.stack.keys.Root.File,
		MinIOMode:     s.stack.minioMode(),
		MetadataDisks: metadataDisks(s.stack.drives.Set),
		Offline:       offlineDrives(s.stack),
		Expected:      state.Expects(),
		AlertTargets:  targets,
		Heartbeat:     heartbeat,

		LayoutAwaitsBucket: state.LayoutAwaitsBucket(),
		Provisioning:       s.stack.isDeclaring() || s.stack.creatingBuckets.Load(),
	}
}

// Findings returns the doctor's findings, without the names of buckets and keys. It returns nil once the
// server has stopped serving.
func (s *Server) Findings(ctx context.Context) []admin.Finding {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closing {
		return nil
	}
	return s.stack.admin.Findings(ctx)
}

// run serves until ctx is done, and then closes its components in reverse order. It calls opened
// once requests are being served.
func (s *Server) run(ctx context.Context, set *Settings, p Process, opened func()) (err error) {
	cfg := set.current.Load()
	repeats := new(doctor.Repeats)
	log := slog.New(repeats.Handler(set.log.Handler()))
	p.Version = cmp.Or(p.Version, "unknown")
	if p.Memory == 0 {
		p.Memory = resources.HeapLimit()
	}
	if p.Getenv == nil {
		p.Getenv = func(string) string { return "" }
	}
	state, err := statefile.Read(cfg, p.Getenv)
	if err != nil {
		return err
	}
	var pair *tlsfiles.Pair
	switch {
	case len(cfg.ACMENames) > 0:
		pair = tlsfiles.Obtain(tlsfiles.ACME{Names: cfg.ACMENames, Directory: cfg.ACMEDirectory, Email: cfg.ACMEEmail, Cache: filepath.Join(cfg.Outside(), "acme")}, time.Now, log)
	case cfg.TLS():
		if err := selfSign(cfg, p.EarliestTime, log); err != nil {
			return err
		}
		if pair, err = tlsfiles.Load(cfg.TLSCert, cfg.TLSKey, time.Now, log); err != nil {
			return err
		}
	}
	set.pair.Store(pair)
	access, err := frontend.NewMetricsAuth(cfg, os.ReadFile)
	if err != nil {
		return err
	}
	logs, err := openLogs(cfg, p.Stdout, log)
	if err != nil {
		return err
	}
	logs.serverLogProblem = p.LogProblem
	set.accessLog.Store(logs.access)
	defer func() { err = errors.Join(err, errs.Wrap("server", logs.close())) }() // after the last request
	traces := tracing.New(cfg.Traces, p.Version, log)
	defer func() { // also after the last request
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), tracesLinger)
		defer cancel()
		_ = traces.Close(ctx) // Losing the last traces is acceptable.
	}()
	machine.WarnReadable(cfg, log)
	machine.WarnOfAnonymousVolumes(cfg, log)
	// Listen before touching any drive, so that a start with an address in use does not create a
	// store.
	l, err := cfg.Network().Listen("tcp", cfg.Address)
	if err != nil {
		return &errs.Error{Op: "server", Kind: errs.Invalid, Msg: "cannot listen on " + cfg.Address, Err: err}
	}
	defer l.Close() // closing it again after Serve is harmless
	var nodes net.Listener
	if cfg.InCluster() {
		if nodes, err = cfg.Network().Listen("tcp", cfg.NodeAddress); err != nil {
			return &errs.Error{Op: "server", Kind: errs.Invalid, Msg: "cannot listen on " + cfg.NodeAddress + " for other nodes", Err: err}
		}
		defer nodes.Close() // closing it twice is harmless
	}
	var operators net.Listener
	if cfg.OperatorAddress != "" {
		if operators, err = cfg.Network().Listen("tcp", cfg.OperatorAddress); err != nil {
			return &errs.Error{Op: "server", Kind: errs.Invalid, Msg: "cannot listen on " + cfg.OperatorAddress + " for operators", Err: err}
		}
		defer operators.Close() // closing it twice is harmless
	}
	// Serve immediately, so that probes report why the server is not ready, however long startup
	// takes.
	serving, end := context.WithCancelCause(ctx)
	stop := func() { end(nil) }
	defer stop()
	entry := frontend.New(serving, cfg.Role != config.NodeRole)
	entry.MetricsAuth, entry.HostBucket = access, frontend.HostBucket(cfg)
	var secure *tls.Config
	if pair != nil {
		secure = pair.Config()
		go pair.Monitor(serving) // exits when serving is done
	}
	served := make(chan error, 1)
	shares := resources.Divide(cfg, p.Memory, &set.problems, log)
	web := openConsole(cfg, l.Addr(), p.Version, &set.problems, log)
	draining, drain := context.WithCancel(context.Background())
	defer drain()
	accepts := httpfront.Config{
		MaxConns:      shares.Connections,
		ReceiveBuffer: shares.ReceiveBuffer,
		IdleTimeout:   cfg.MinIOIdleTimeout,
		Handler:       web.gate(cfg, entry), TLS: secure, StallTimeouts: clientTimeouts(cfg), Logger: log, Drain: func() time.Duration { return set.current.Load().ShutdownTimeout },
		Leaving: func() {
			entry.BeginShutdown(set.current.Load().ShutdownDelay)
			drain()
		},
	}
	defer web.serve(serving, accepts)()
	front := httpfront.New(accepts)
	shares.Bodies.Relieve = stallEvictor(front)
	// Every return path below waits for this goroutine by receiving from the channel.
	go func() { served <- frontend.Serve(serving, front, l, accepts, operators) }()
	st, err := open(
		serving,
		end,
		cfg,
		nodes,
		processInfo{version: p.Version, metricsAllowed: access.Allow, metricsRestricted: access.Restricted(cfg), pair: pair, logs: logs, draining: draining,
			traces:      traces,
			serveEarly:  entry.ServeEarly,
			stopHolding: entry.StopHolding, repeats: repeats, problems: &set.problems, earliestTime: p.EarliestTime, driveWait: p.DriveWait},
		shares,
		entry.SetWaitReason,
		log,
	)
	if err != nil {
		stop()
		return errors.Join(stopCause(ctx, serving), err, <-served)
	}
	defer func() {
		s.mu.Lock()
		s.closing = true
		s.mu.Unlock()
		// All requests have finished, so closing is quick unless a drive hangs.
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), cfg.ShutdownTimeout+5*time.Second)
		defer cancel()
		switch failed := st.close(closing); {
		case err != nil && failed != nil:
			log.Error("shutdown also failed", "err", failed)
		case failed != nil:
			err = failed
		case err == nil:
			log.Info("stopped")
		}
	}()
	p.DriveWait.Close() // The stack's own alerts have taken over.
	st.startDeclared(serving, state, set, p, log)
	if p.Opened != nil {
		p.Opened()
	}
	web.setStore(st.account())
	entry.Open(traces.Handler(st.handler))
	s.stack, s.address, s.console = st, l.Addr(), web.address()
	opened()
	err = <-served
	return errors.Join(stopCause(ctx, serving), err)
}

// stopCause returns the reason why the server stopped itself. It returns nil if the server is still
// running, or was stopped in another way, such as through the parent context ctx.
func stopCause(ctx, serving context.Context) error {
	switch cause := context.Cause(serving); cause { // Cause returns exactly these errors if no cause was set.
	case serving.Err(), context.Cause(ctx):
		return nil
	default:
		return cause
	}
}

// clientTimeouts returns the timeouts for stalled clients. Tests can shorten them.
func clientTimeouts(cfg *config.Server) httpfront.StallTimeouts {
	if t := cfg.TestPatience; t > 0 {
		return httpfront.StallTimeouts{Send: t, Take: 20 * t, Crowded: t}
	}
	return httpfront.DefaultStallTimeouts
}

// physicalDisks returns the physical disk of each open local drive, if known.
func physicalDisks(drives *engine.Drives) map[uint16]string {
	on := map[uint16]string{}
	for _, p := range drives.Status() {
		if at := devices.Of(p.Path); p.Open && p.Known && at.Disk != "" {
			on[p.Num] = at.Disk
		}
	}
	return on
}

// stallEvictor returns a function for budget.Config.Relieve that aborts a stalled response of
// front. If the new response's account already has more than half of what is in use, the function
// aborts only a response that has stalled for longer, because the account may resume its downloads.
func stallEvictor(front *httpfront.Server) func(ownAccount bool) bool {
	return func(ownAccount bool) bool {
		if ownAccount {
			return front.EvictLongStalled()
		}
		return front.EvictStalled()
	}
}

// metadataDisks returns the physical disk of each open drive's metadata directory, if known.
func metadataDisks(drives *node.Set) map[uint16]string {
	on := map[uint16]string{}
	for _, d := range drives.Open() {
		if at := d.MetadataPlace(); d.MetadataPath() != "" && at.Disk != "" {
			on[d.Num()] = at.Disk
		}
	}
	return on
}
