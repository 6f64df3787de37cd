package server

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/engine/ops"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/engine/resources"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/devices"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/upkeep/health"
)

// watchInterval is the interval at which a process samples its work, and checks its files.
const watchInterval = 30 * time.Second

// selfCheck detects the problems that only this process can report to the doctor.
type selfCheck struct {
	s      *stack
	cfg    *config.Server
	spares *ops.Spares
	healer admin.Healer // covers the whole cluster
	memory int64        // of the machine or control group at startup, when the limits are derived from it

	mounts   []doctor.Finding // about the drives' file systems, as of the start
	started  time.Time
	stalls   doctor.Stalls
	badFiles atomic.Pointer[[]string] // the last result of unusableFiles
	// forgotten is the last result of findForgottenBuckets.
	forgotten atomic.Pointer[[]doctor.Finding]
	// isOutdated is the last result of isProgramReplaced.
	isOutdated atomic.Bool
}

// shareFindings makes the findings of all processes available to the doctor of each.
func shareFindings(s *stack, cfg *config.Server, c *admin.Config, spares *ops.Spares) {
	x := &selfCheck{s: s, cfg: cfg, spares: spares, healer: c.Healer, memory: resources.MachineMemory(), started: time.Now()}
	var paths, metadataPaths []string
	for _, d := range s.drives.Open() {
		paths = append(paths, d.Path())
		if path := d.MetadataPath(); path != "" {
			metadataPaths = append(metadataPaths, path)
		}
	}
	ephemeral := machine.DescribeEphemeral(slices.Concat(paths, metadataPaths))
	x.mounts = slices.Concat(unionFindings(paths, devices.FileSystemOf), doctor.Warn(doctor.DriveEphemeral, ephemeral...))

	s.background(x.watch)
	if s.directory != nil {
		s.background(s.directory.Watch)
	}
	if s.member == nil {
		c.Reports = func(context.Context) []doctor.Report { return []doctor.Report{x.report()} }
		return
	}
	c.Reports = peer.NewReports(s.member, x.report).Collect
}

// report returns this process's report. It does not wait for drives or other nodes.
func (x *selfCheck) report() doctor.Report {
	s := x.s
	r := doctor.Report{
		Findings: slices.Concat(x.certificateFindings(), x.scrubFindings(), x.databaseFindings(), x.unreadableShardFindings(),
			doctor.Memory(x.memory), s.process.problems.List()),
		Stalls: x.stalls.List(),
		Uptime: time.Since(x.started) + 1, // The alerts take zero for a process that has not reported.
	}
	r.Findings = slices.Concat(r.Findings, moduleList(s.modules).findings(), s.monitor.Findings(), copyFindings(s.control.State()),
		doctor.Warn(doctor.TraceExportFailing, s.process.traces.Problems()...),
		doctor.Warn(doctor.DrainedDriveHasSecrets, s.drained.Problems()...),
		doctor.Warn(doctor.SparePending, x.spares.Warnings()...),
		doctor.Warn(doctor.MaintenanceWindowShort, s.engine.Healer.WindowWarnings()...))
	r.Findings = slices.Concat(r.Findings, x.mounts, passwordFindings(x.cfg, s.keys.Root.Current()))
	r.Findings = append(r.Findings, x.lostWrites()...)
	r.Findings = append(r.Findings, x.deletedBuckets()...)
	r.Findings = append(r.Findings, conflictFindings(s.control.State(), s.control.Conflict())...)
	if forgotten := x.forgotten.Load(); forgotten != nil {
		r.Findings = append(r.Findings, *forgotten...)
	}
	if x.isOutdated.Load() {
		r.Findings = append(r.Findings, doctor.ReplacedProgram(s.member != nil))
	}
	r.Findings = append(r.Findings, doctor.HiddenClients(s.iam.DeniedProxy())...)
	r.Findings = append(r.Findings, s.minioRootUsers().Findings()...)
	if files := x.badFiles.Load(); files != nil {
		r.Findings = append(r.Findings, doctor.Warn(doctor.StartFileUnusable, *files...)...)
	}
	if cause := s.directory.Problem(); cause != "" {
		r.Findings = append(r.Findings, doctor.FailingLDAP(cause))
	}
	r.Findings = append(r.Findings, s.process.logs.findings()...)
	r.Findings = append(r.Findings, x.repeatedWarnings()...)
	return r
}

func (x *selfCheck) lostWrites() []doctor.Finding {
	var drives []uint16
	for _, p := range x.s.drives.Status() {
		if p.LostWrites {
			drives = append(drives, p.Num)
		}
	}
	slices.Sort(drives)
	return doctor.LostWrites(drives)
}

func (x *selfCheck) deletedBuckets() []doctor.Finding {
	fences := 0
	for _, d := range x.s.drives.Open() {
		fences = max(fences, d.FenceCount())
	}
	return doctor.DeletedBuckets(fences, metadata.MaxFences)
}

func (x *selfCheck) certificateFindings() (list []doctor.Finding) {
	if pair := x.s.process.pair; pair != nil && pair.Certificate() != nil {
		kind := doctor.HTTPSFiles
		if len(x.cfg.ACMENames) > 0 {
			kind = doctor.HTTPSFromACME
		} else if x.cfg.TLSSelfSigned {
			kind = doctor.HTTPSSelfSigned
		}
		list = doctor.Expiry(kind, pair.NotAfter(), time.Now())
	}
	if x.s.member != nil {
		own, authority, now := x.s.member.Trust().Expiry()
		list = slices.Concat(list, doctor.Expiry(doctor.NodeCertificate, own, now), doctor.Expiry(doctor.Authority, authority, now))
	}
	return list
}

func (x *selfCheck) scrubFindings() (list []doctor.Finding) {
	scrubs := x.s.engine.Healer.Scrubs()
	for _, scrub := range scrubs {
		if d, ok := x.s.drives.Local(scrub.Drive); ok {
			list = append(list, doctor.RepeatedDamage(scrub.Drive, d.Path(), scrub.DamagedRounds)...)
		}
	}
	if slices.ContainsFunc(scrubs, func(s health.ScrubStatus) bool { return s.State == health.JobPaused }) {
		list = append(list, doctor.PausedScrub())
	}
	return list
}

// repeatedWarnings returns the finding for the log. An outage causes many warnings and has its own
// finding, so the warnings up to its end are discarded.
func (x *selfCheck) repeatedWarnings() []doctor.Finding {
	repeats := x.s.process.repeats
	if repeats == nil {
		return nil
	}
	if x.inOutage() {
		repeats.Reset()
	}
	return repeats.Findings(time.Now())
}

// inOutage reports whether a drive is offline or the control plane has no leader.
func (x *selfCheck) inOutage() bool { return offlineDrives(x.s) > 0 || !x.s.control.HasLeader() }

// offlineDrives counts the drives of the layout that are neither online nor retired.
func offlineDrives(s *stack) (n int) {
	state := s.control.State()
	for _, d := range state.Layout().Drives() {
		if !s.peers.Here(d.Num) && !state.Retired(d.Num) {
			n++
		}
	}
	return n
}

// watch tracks the conditions that take time or I/O to detect, until ctx is done.
func (x *selfCheck) watch(ctx context.Context) {
	for retry.Sleep(ctx, tick.Within(watchInterval)) {
		work := append(x.jobs(), ops.FailingScrubs(x.s.engine.Healer.Scrubs())...)
		for _, m := range x.s.modules {
			if m.Work != nil {
				work = append(work, m.Work()...)
			}
		}
		x.stalls.Observe(time.Now(), work)
		if x.s.process.repeats != nil && x.inOutage() {
			x.s.process.repeats.Reset()
		}
		x.forgotten.Store(new(findForgottenBuckets(ctx, x.s.control.State(), x.s.drives.Open())))
		x.badFiles.Store(new(unusableFiles(x.cfg, x.s.process.pair)))
		x.isOutdated.Store(isProgramReplaced())
	}
}

// jobs samples the local rebuilds. The leader also samples the plan and the integrity check.
func (x *selfCheck) jobs() []doctor.Work {
	runner := x.s.engine.Healer
	if x.s.gateway {
		return nil
	}
	return ops.SampleJobs(ops.JobSources{
		Local:    runner.Status(),
		Cluster:  x.healer.Status,
		Leads:    x.s.control.Leads(),
		InWindow: runner.InWindow(),
		Written:  runner.Parts.Passes.Repairs.Shards.Written.Load(),
	})
}
