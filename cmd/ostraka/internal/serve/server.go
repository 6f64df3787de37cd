//go:build linux || darwin

package serve

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/engine/resources"
	"github.com/ostraka/ostraka/feature/drivewait"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rootkeys"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/server"
)

// ServerCommand returns `ostraka server`.
func ServerCommand(p cli.Process) *cobra.Command {
	c := &cobra.Command{
		Use:   "server [flags] DRIVE...",
		Short: "Run an S3 server that stores data on local drives",
		Long: `Serves the S3 API and stores data in one or more directories, called drives. Each DRIVE should be
the mount point of a separate disk, and must be empty at the first start. A range specifies
several drives: /mnt/d{1...4} means /mnt/d1 to /mnt/d4. Quote the range if your shell expands
braces.

The first start creates a deployment on these drives and writes an identity file to each. A
directory that contains other files is rejected and never formatted. Later starts tolerate missing
drives as long as a quorum remains. A drive that returns is used again without a restart. To add a
drive, restart with its path, and run "ostraka admin drive add".

The root credentials come from OSTRAKA_ROOT_ACCESS_KEY and OSTRAKA_ROOT_SECRET_KEY. If these are not
set, the first start generates credentials and stores them in ` + rootkeys.FileName + ` on each drive,
readable only by the server's user. The secret key of a new deployment needs at least 16 characters.

If you set MINIO_ROOT_USER or MINIO_ACCESS_KEY instead of these variables at the first start of a
standalone server, MinIO compatibility mode is enabled, as if you had passed --compat minio. See
docs/reference/minio-compatibility.md.

With --node-address, the server is a cluster node. Give all nodes the same --cluster-secret-file (see
"ostraka admin cluster generate-secret"), the same --join list of all nodes, and their number in
--expect. A node with empty drives joins the cluster of any listed node. If none of them has one,
the first in the list creates it. A node without --join creates a cluster on its own, generates a
missing secret file, and keeps the data of a standalone server. Once a node has joined, it can
restart without --join and the secret file. See docs/getting-started/first-cluster.md.

You can also set every flag in the environment (--cache-size is OSTRAKA_CACHE_SIZE) or in the
--config file (cache-size:). Flags override the environment, which overrides the file.

SIGHUP reloads the certificates, the --config file and the --apply file. SIGTERM starts a graceful
shutdown. If a load balancer or other client polls /-/ready, the server first reports that it is
not ready, and keeps serving for --shutdown-delay. The server then finishes the running requests
and exits.`,
		Example: `  # Four drives: any two can fail without data loss.
  ostraka server '/mnt/d{1...4}'

  # HTTPS on all interfaces, with your own root credentials.
  export OSTRAKA_ROOT_ACCESS_KEY=admin OSTRAKA_ROOT_SECRET_KEY=change-me-please
  ostraka server --address :9000 --tls-cert cert.pem --tls-key key.pem '/mnt/d{1...6}'

  # Twelve drives with four parity shards, and buckets also at BUCKET.s3.example.net.
  ostraka server --profile 8+4 --domain s3.example.net '/mnt/d{01...12}'

  # One of the three nodes of a cluster. The others differ only in --node-address.
  ostraka server --node-address 10.0.0.1:7000 --cluster-secret-file /var/lib/ostraka/secret \
    --join 10.0.0.1:7000,10.0.0.2:7000,10.0.0.3:7000 --expect 3 '/mnt/d{1...4}'

  # All settings in a file.
  ostraka server --config /etc/ostraka.yaml`,
	}
	return roleCommand(p, c, config.ServerRole)
}

// GatewayCommand returns `ostraka gateway`.
func GatewayCommand(p cli.Process) *cobra.Command {
	return roleCommand(p, &cobra.Command{
		Use:   "gateway [flags]",
		Short: "Run an S3 gateway for a cluster, without local drives",
		Long: `Serves the S3 API from the drives of other cluster nodes. A gateway is stateless, so it needs
--join and --cluster-secret-file at every start. It uses the cluster's root credentials unless you
configure different ones for the gateway.`,
		Example: `  ostraka gateway --address :9000 --node-address 10.0.0.9:7000 --join 10.0.0.1:7000,10.0.0.2:7000 --cluster-secret-file /var/lib/ostraka/secret`,
	}, config.GatewayRole)
}

// NodeCommand returns `ostraka node`.
func NodeCommand(p cli.Process) *cobra.Command {
	return roleCommand(p, &cobra.Command{
		Use:   "node [flags] DRIVE...",
		Short: "Run a storage node for a cluster, without the S3 API",
		Long: `Serves local drives to the gateways and servers of a cluster. On --address, a storage node
serves only health checks, metrics and the admin API. For details about drives, joining and
restarting, see "ostraka server --help".`,
		Example: `  ostraka node --node-address 10.0.0.4:7000 --join 10.0.0.1:7000 --cluster-secret-file /var/lib/ostraka/secret --zone rack-2 '/mnt/d{1...4}'`,
	}, config.NodeRole)
}

// roleCommand configures c to run a server with the given role.
func roleCommand(p cli.Process, c *cobra.Command, role config.Role) *cobra.Command {
	c.RunE = func(cmd *cobra.Command, args []string) error {
		load := func(inspect func([]string) config.DriveState) (*config.Server, []string, error) {
			cfg, warnings, err := config.Load(config.Sources{Role: role, Flags: cmd.Flags(), Environ: p.Environ, Read: os.ReadFile, Args: args,
				ReadDir: os.ReadDir, Inspect: inspect, AsMinIO: isNamedMinIO(p), Home: p.Home})
			if err == nil && cfg.InCluster() && cfg.Name == "" {
				if host, err := os.Hostname(); err == nil {
					cfg.Name = host[:min(len(host), config.MaxName)]
				}
			}
			return cfg, warnings, err
		}
		toJournal := IsJournal(p, p.Stderr)
		printLate := func(late []string) {
			w := p.Stderr
			if toJournal {
				w = WithPriority(w, slog.LevelWarn)
			}
			fmt.Fprintf(w, "waiting for drives that do not respond: %s\n", strings.Join(late, " "))
		}
		wait := drivewait.New(func(reason string) { notifyState(p, waiting(reason)) })
		defer wait.Close()
		inspectAtStart := server.DriveInspector(cmd.Context(), func(late []string) {
			printLate(late)
			if cfg, _, err := load(nil); err == nil { // The alert settings do not depend on the drives.
				wait.ReportHung(cfg, late, newLogger(cli.Unescaped(p.Stderr), cfg, cfg.Level(), toJournal))
			}
		})
		cfg, warnings, err := load(inspectAtStart)
		if err != nil {
			return err
		}
		level := new(slog.LevelVar)
		// Without a handler, writing to a standard stream whose reader has exited would end the process.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
		var log *slog.Logger
		stderr := NewOutput(cli.Unescaped(p.Stderr), func(lines uint64) {
			log.Warn("dropped log lines, because standard error was not writable", "lines", lines)
		})
		defer stderr.Flush()
		log = newLogger(stderr, cfg, level, toJournal)
		set := server.NewSettings(cfg, level, log)
		for _, w := range warnings {
			log.Warn("environment: " + w)
		}
		ctx, stop := context.WithCancel(cmd.Context())
		defer stop()
		if p.Hangups != nil {
			reload := func() {
				set.Reload(func() (*config.Server, error) {
					cfg, _, err := load(server.DriveInspector(cmd.Context(), printLate))
					return cfg, err
				})
			}
			// Exits when ctx is done.
			go follow(ctx, p.Hangups(), terminalClosed(), reload, stop, log)
		}
		if p.Tune != nil {
			p.Tune()
		}
		for {
			switch err := serve(ctx, p, cfg, set, wait, log, stderr.Problem); {
			case errors.Is(err, drivewait.ErrStartAgain):
				if cfg, _, err = load(inspectAtStart); err != nil {
					return err
				}
				set.Replace(cfg)
			case errors.Is(err, server.ErrForgotten) && ctx.Err() == nil:
				log.Warn("the cluster removed this gateway while it was unreachable; rejoining")
			default:
				return err
			}
		}
	}
	config.AddFlags(c.Flags(), role)
	c.SetUsageFunc(groupedUsage)
	return c
}

// groupedUsage prints the usage of a server command, with its flags grouped by subject.
func groupedUsage(c *cobra.Command) error {
	const width = 100
	_, err := fmt.Fprintf(c.OutOrStderr(), "Usage:\n  %s\n\nExamples:\n%s\n\n%s", c.UseLine(), c.Example, config.FlagUsages(c.Flags(), width))
	return err
}

// serve runs a server until ctx is done. It prints the banner once the server has started.
func serve(ctx context.Context, p cli.Process, cfg *config.Server, set *server.Settings, wait *drivewait.Wait, log *slog.Logger, logProblem func() error) error {
	limit := resources.LimitMemory(cfg.MemoryLimit, p.Getenv("GOMEMLIMIT"))
	log.Debug("memory", "limit", limit)
	pacing, stopPacing := context.WithCancel(ctx)
	defer stopPacing()
	// Startup leaves several times as much garbage as a small server has live data. Pacing would let
	// it all stay resident, so pacing begins afterwards.
	opened := func() {
		debug.FreeOSMemory()
		resources.PaceCollector(pacing, p.Getenv("GOGC"))
	}
	s, err := set.Start(ctx, server.Process{Version: p.Version, Stdout: cli.Unescaped(p.Stdout), Getenv: p.Getenv, Memory: limit, Opened: opened,
		EarliestTime: server.ProjectStart(), LogProblem: logProblem, DriveWait: wait})
	if ctx.Err() != nil && (errs.Is(err, errs.Canceled) || errs.Is(err, errs.Unavailable) || errs.Is(err, errs.Unknown)) {
		// A requested stop is not a service failure. If it interrupts a wait for other nodes, the
		// error can report those nodes as unavailable, or the outcome of a change as unknown.
		log.Info("stopped during startup", "interrupted", adminapi.Explain(err))
		return nil
	}
	if err != nil {
		return err
	}
	stdout := NewOutput(p.Stdout, func(uint64) {})
	defer stdout.Flush()
	about := s.About()
	if err := banner(stdout, p.Version, cfg, s.Address(), s.Console(), about); err != nil {
		return errors.Join(errs.Wrap("server", err), s.Close())
	}
	notifyState(p, ready)
	if ctx.Err() == nil {
		context.AfterFunc(ctx, func() {
			notifyState(p, stopping)
			p.Interrupted()
		})
	}
	if !cfg.Quiet {
		findings := startupFindings(s.Findings(ctx), about)
		if ctx.Err() == nil { // Otherwise, the findings describe the shutdown.
			announceFindings(stdout, cfg, findings, IsJournal(p, p.Stdout))
		}
	}
	return s.Wait()
}

// startupFindings omits the findings that a healthy start has: the pending checks, and the wait for
// --apply and --buckets. If that work cannot finish, another finding or the log has the reason.
func startupFindings(findings []doctor.Finding, about server.About) []doctor.Finding {
	return slices.DeleteFunc(findings, func(f doctor.Finding) bool {
		isPendingCheck := f.Severity == doctor.Info && slices.Contains([]string{doctor.Repairing, doctor.NotVerified, doctor.StatusUnknown}, f.Code)
		return isPendingCheck || f.Code == doctor.NotReady && about.Provisioning
	})
}

// announceFindings prints the doctor's findings under the banner. In the journal, each gets the
// priority of its severity.
func announceFindings(w io.Writer, cfg *config.Server, findings []doctor.Finding, toJournal bool) {
	if cfg.LogFormat != "json" && !toJournal {
		_ = cli.PrintFindings(w, findings) // The server must keep running if its output is closed.
		return
	}
	levels := map[string]slog.Level{doctor.Error: slog.LevelError, doctor.Warning: slog.LevelWarn, doctor.Info: slog.LevelInfo}
	for _, f := range findings {
		out := w
		if toJournal {
			out = WithPriority(w, levels[f.Severity])
		}
		if cfg.LogFormat == "json" {
			slog.New(slog.NewJSONHandler(out, nil)).Info("the doctor has a finding", "code", f.Code, "severity", f.Severity, "summary", f.Summary)
		} else {
			_ = cli.PrintFindings(out, []doctor.Finding{f}) // The journal ignores the empty line before it.
		}
	}
}

func newLogger(w io.Writer, cfg *config.Server, level slog.Leveler, toJournal bool) *slog.Logger {
	format := func(w io.Writer) slog.Handler {
		o := &slog.HandlerOptions{Level: level}
		if cfg.LogFormat == "json" {
			return slog.NewJSONHandler(w, o)
		}
		return slog.NewTextHandler(w, o)
	}
	if toJournal {
		return slog.New(newJournalHandler(w, format))
	}
	return slog.New(format(w))
}

// banner prints the server's addresses, drives and redundancy, and suggests first commands.
func banner(w io.Writer, version string, cfg *config.Server, at, console net.Addr, s server.About) error {
	if cfg.Quiet {
		return nil
	}
	scheme, compat := "http", config.CompatAWS
	if s.MinIOMode {
		compat = config.CompatMinIO
	}
	if cfg.TLS() {
		scheme = "https"
	}
	url, web := scheme+"://"+dialable(at), cfg.ConsoleURL
	if web == "" && console != nil {
		web = scheme + "://" + dialable(console)
	}
	if cfg.LogFormat == "json" { // Log collectors expect every line to be JSON.
		slog.New(slog.NewJSONHandler(w, nil)).Info("ostraka serves", "role", cfg.Role, "version", version, "url", url, "region", cfg.Region, "cluster", s.Cluster,
			"profile", profileName(s), "drives", open(s.Drives), "access_key", s.AccessKey, "keys_file", s.KeysFile, "console", web,
			"compat", compat, "alert_targets", s.AlertTargets, "heartbeat", s.Heartbeat)
		return nil
	}
	var text bytes.Buffer // Buffered so that the banner is printed in a single write.
	t := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	if cfg.Role == config.NodeRole {
		fmt.Fprintf(t, "ostraka %s serves drives to other nodes on %s\n", version, cfg.Advertise)
	} else {
		fmt.Fprintf(t, "ostraka %s serves S3 on %s (region %s)\n", version, url, cfg.Region)
	}
	if lines := driveLines(s.Drives, s.Offline > 0); len(lines) > 0 {
		fmt.Fprintf(t, "  drives\t%s\n", strings.Join(lines, "\n  \t"))
	}
	if s.Nodes > 0 {
		fmt.Fprintf(t, "  cluster\t%s, %s with %s", s.Cluster, english.Plural(s.Nodes, "node", ""), drives(len(s.Layout.Drives())))
		if cfg.Role != config.GatewayRole { // A gateway cannot issue certificates to joining nodes.
			fmt.Fprintf(t, "; add nodes with --join %s", cfg.Advertise)
		}
		fmt.Fprintln(t)
	}
	if s.Expected.Nodes > 0 {
		fmt.Fprintf(t, "  profile\t%s; the new cluster is waiting until it has %s\n",
			cmp.Or(profileName(s), "not chosen yet"), english.Plural(int(s.Expected.Nodes), "storage node", ""))
	} else if s.LayoutAwaitsBucket {
		fmt.Fprintf(t, "  profile\t%s so far; start all nodes before you create the first bucket, which fixes the layout\n", s.Layout.Profile())
	} else if s.Offline > 0 {
		fmt.Fprintf(t, "  profile\t%s, but the failure tolerance is reduced: %d of %d drives are not online\n",
			s.Layout.Profile(), s.Offline, len(s.Layout.Drives()))
	} else {
		fmt.Fprintf(t, "  profile\t%s\n", describe(s.Layout, s.Disks, s.MetadataDisks))
	}
	if s.MinIOMode {
		fmt.Fprintln(t, "  compat\tminio (start with --compat aws to end this mode)")
	}
	try, info := "aws --endpoint-url "+url+" s3 ls", "ostraka admin info --endpoint "+url
	if cfg.TLSSelfSigned {
		info += " --ca " + cfg.TLSCert
		try = "AWS_CA_BUNDLE=" + cfg.TLSCert + " " + try
	}
	if cfg.Role == config.GatewayRole && cfg.RootAccessKey == "" {
		text := "provided by the cluster"
		if s.AccessKey != "" {
			text = fmt.Sprintf("provided by the cluster (access key %s)", s.AccessKey)
		}
		fmt.Fprintf(t, "  root keys\t%s\n", text)
	} else if s.KeysFile == "" {
		fmt.Fprintf(t, "  root keys\tfrom the configuration (access key %s)\n", s.AccessKey)
	} else {
		readers := "readable only by the server's user"
		if info, err := os.Stat(s.KeysFile); err == nil && vfsx.IsExposed(info) {
			readers = "NOT PRIVATE on this file system"
		}
		fmt.Fprintf(t, "  root keys\tin %s (copied to every drive, %s)\n", s.KeysFile, readers)
		if s.MinIOMode && s.Nodes == 0 {
			fmt.Fprintln(t, "  \tTHESE KEYS ARE RANDOM: to choose your own, set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD, and restart")
		}
		try = fmt.Sprintf("eval \"$(%s admin keys %s)\" && %s", os.Args[0], filepath.Dir(s.KeysFile), try)
	}
	if cfg.Role != config.NodeRole {
		fmt.Fprintf(t, "  try\t%s\n", try)
	}
	if console != nil {
		fmt.Fprintf(t, "  console\t%s\n", web)
	}
	if cfg.Role != config.GatewayRole {
		fmt.Fprintf(t, "  alerts\t%s\n", describeAlerts(s))
	}
	fmt.Fprintf(t, "  monitor\t%s/-/ready, %s/-/metrics, %s\n", url, url, info)
	if err := t.Flush(); err != nil {
		return err
	}
	_, err := w.Write(text.Bytes())
	return err
}

// describeAlerts returns the banner's line about alerts.
func describeAlerts(s server.About) string {
	targets := english.Plural(s.AlertTargets, "target", "")
	switch {
	case s.AlertTargets == 0 && s.Heartbeat:
		return "no targets, only a heartbeat"
	case s.AlertTargets == 0:
		return "no targets (set OSTRAKA_ALERT_URL to get a message when something fails)"
	case s.Heartbeat:
		return targets + " and a heartbeat"
	}
	return targets + ", no heartbeat"
}

// profileName returns the erasure profile that the cluster has or will get. It returns "" if a new
// cluster chooses its profile only once the expected nodes have joined.
func profileName(s server.About) string {
	switch {
	case s.Expected.Nodes == 0:
		return s.Layout.Profile().String()
	case s.Expected.Profile.Valid():
		return s.Expected.Profile.String()
	}
	return ""
}

// dialable returns an address at which a local client can reach a.
func dialable(a net.Addr) string {
	t, ok := a.(*net.TCPAddr)
	if ok && t.IP.IsUnspecified() {
		return fmt.Sprintf("127.0.0.1:%d", t.Port)
	}
	return a.String()
}

// driveLines returns the banner's line for each path. While a drive is offline, an empty path may be that
// drive's, so it is not called unused.
func driveLines(paths []node.PathStatus, anyOffline bool) []string {
	var lines []string
	for _, p := range paths {
		state := "online"
		if !p.Open {
			state = "offline"
			if p.IdleSpare() {
				state = "hot spare"
			} else if p.State == node.PathEmpty && !p.Known {
				state = "unused: empty, so its disk is new or not mounted"
				if anyOffline {
					state = "empty: it may belong to an offline drive whose disk is not mounted"
				}
			} else if p.Err != nil {
				state += ": " + cli.WithUser(p.Err).Error()
			}
		}
		lines = append(lines, p.Path+"\t"+state)
	}
	return lines
}

func open(drives []node.PathStatus) (n int) {
	for _, d := range drives {
		if d.Open {
			n++
		}
	}
	return n
}

// describe summarizes the failure tolerance of a layout. disks maps drives to their physical disks,
// if known, and metadataDisks to the disks of their metadata directories.
func describe(l *placement.Layout, disks, metadataDisks map[uint16]string) string {
	p := l.Profile()
	q := placement.RecordQuorum(p, l.Spread())
	if p.Parity == 0 {
		return fmt.Sprintf("%s, NO REDUNDANCY: losing any drive loses data", p)
	}
	safe := fmt.Sprintf("tolerates the loss of %s", drives(int(p.Parity)))
	all := func(uint16) bool { return true }
	switch n, may := adminapi.DisksWithMetadata(l, all, disks, metadataDisks, int(p.Parity)); {
	case n == 1:
		safe = "but ALL DRIVES ARE ON ONE DISK: losing that disk loses all data"
	case n > 0 && may < int(p.Parity):
		safe = fmt.Sprintf("but some drives share a disk: tolerates the loss of %d of the %d disks", may, n)
	}
	says := fmt.Sprintf("%s, %s; writes tolerate %s offline, and reads tolerate %s", p, safe, drives(q.N-q.W), drives(q.N-q.R))
	if n := l.Narrow(); n > 0 {
		says += fmt.Sprintf(" (these figures apply once all partitions use this profile; %d of %d partitions still use fewer drives)", n, l.Partitions())
	}
	return says
}

func drives(n int) string {
	if n == 1 {
		return "1 drive"
	}
	return fmt.Sprintf("%d drives", n)
}
