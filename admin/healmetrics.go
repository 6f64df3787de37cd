package admin

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/upkeep/health"
)

// healDescs describes the metrics for healing, rebuilds, integrity checks and scrubs.
type healDescs struct {
	state, wants, blocked, lost, active, failures, paused, rate    *prometheus.Desc
	verified, verifiedRegisters, verifiedBytes, since, missingKeys *prometheus.Desc
	writtenOff                                                     *prometheus.Desc

	jobRunning, jobDone, jobTotal, jobShards, jobBytes, jobLeft, jobFound, jobRepaired *prometheus.Desc

	scrubRunning, scrubProgress, scrubLast, scrubShards, scrubBytes, scrubFound *prometheus.Desc
}

func newHealDescs(d func(name, help string, labels ...string) *prometheus.Desc) healDescs {
	return healDescs{
		state:             d("ostraka_heal_state", "1 for the current healing state (healthy, working, degraded or unknown), 0 for the others.", "state"),
		wants:             d("ostraka_heal_wanting_registers", "Metadata records (objects and parts) that need repair. If more than 100,000 need repair, the value can be too low."),
		blocked:           d("ostraka_heal_blocked_registers", "Records that need repair, and possibly orphaned shards, that are waiting for offline drives or for a retry."),
		lost:              d("ostraka_heal_lost_registers", "Records with too few intact shards to be recovered, unless they are written off. The value is capped at 10."),
		writtenOff:        d("ostraka_heal_written_off_registers", "Keys whose lost data an operator has written off. The value is capped at 10."),
		missingKeys:       d("ostraka_heal_missing_key_versions", "Object versions and parts with a missing encryption key, as found by the integrity check."),
		active:            d("ostraka_heal_active_registers", "Records that are being repaired now."),
		failures:          d("ostraka_heal_failures_total", "Repairs that failed although all drives were online."),
		paused:            d("ostraka_heal_paused", "1 if an operator has paused repairs, rebuilds and integrity checks, otherwise 0."),
		rate:              d("ostraka_heal_rate_limit_bytes_per_second", "I/O rate limit of background work, or 0 if it is unlimited."),
		verified:          d("ostraka_heal_verified_timestamp_seconds", "Unix time at which an integrity check last finished, or 0 if none has."),
		verifiedRegisters: d("ostraka_heal_verified_registers", "Metadata records verified by the last complete integrity check."),
		since:             d("ostraka_heal_written_since_shards", "Shards written to this process's drives since the last integrity check started."),
		verifiedBytes:     d("ostraka_heal_verified_bytes", "Shard bytes verified by the last complete integrity check."),

		jobRunning:  d("ostraka_heal_job_running", "1 if the background job is running; 0 if it is paused, waiting or done.", "kind", "path"),
		jobDone:     d("ostraka_heal_job_done_registers", "Records that the job has processed.", "kind", "path"),
		jobTotal:    d("ostraka_heal_job_estimated_registers", "Estimated total number of records that the job must process, or 0 if unknown.", "kind", "path"),
		jobShards:   d("ostraka_heal_job_shards", "Shards that the job has rebuilt or verified.", "kind", "path"),
		jobBytes:    d("ostraka_heal_job_bytes", "Shard bytes that the job has rebuilt or verified.", "kind", "path"),
		jobLeft:     d("ostraka_heal_job_remaining_seconds", "Estimated time until the job finishes. Absent if unknown.", "kind", "path"),
		jobFound:    d("ostraka_heal_job_findings", "Missing or damaged items that the job has found.", "kind", "path"),
		jobRepaired: d("ostraka_heal_job_repaired_findings", "Missing or damaged items that the job has found and repaired.", "kind", "path"),

		scrubRunning:  d("ostraka_scrub_running", "1 if the drive is being scrubbed; 0 if the scrub is idle or paused.", "path"),
		scrubProgress: d("ostraka_scrub_progress_ratio", "Estimated progress of the current scrub round, from 0 to 1.", "path"),
		scrubLast:     d("ostraka_scrub_completed_timestamp_seconds", "Unix time at which the last scrub round finished, or 0 if there was none.", "path"),
		scrubShards:   d("ostraka_scrub_round_shards", "Shards verified in the current or most recent scrub round.", "path"),
		scrubBytes:    d("ostraka_scrub_round_bytes", "Bytes verified in the current or most recent scrub round.", "path"),
		scrubFound:    d("ostraka_scrub_round_findings", "Damaged shards found in the current or most recent scrub round.", "path"),
	}
}

func (h *healDescs) describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{h.state, h.wants, h.blocked, h.lost, h.active, h.failures, h.paused, h.rate, h.verified, h.verifiedRegisters,
		h.verifiedBytes, h.since, h.jobRunning, h.jobDone, h.jobTotal, h.jobShards, h.jobBytes, h.jobLeft, h.jobFound, h.jobRepaired, h.scrubRunning,
		h.scrubProgress, h.scrubLast, h.scrubShards, h.scrubBytes, h.scrubFound, h.missingKeys, h.writtenOff} {
		ch <- d
	}
}

var healStates = []string{health.StateHealthy, health.StateWorking, health.StateDegraded, health.StateUnknown}

func (h *healDescs) collect(from Healer, at map[uint16]string, gauge func(*prometheus.Desc, float64, ...string), count func(*prometheus.Desc, uint64, ...string)) {
	s := from.Status()
	for _, state := range healStates {
		gauge(h.state, boolGauge(s.State == state), state)
	}
	gauge(h.wants, float64(s.Backlog))
	gauge(h.blocked, float64(s.Blocked))
	lost, _ := from.Lost()
	gauge(h.lost, float64(len(lost)))
	gauge(h.writtenOff, float64(len(s.WrittenOff)))
	gauge(h.missingKeys, float64(s.MissingKeys))
	gauge(h.active, float64(s.Active))
	count(h.failures, s.Failed)
	gauge(h.paused, boolGauge(s.Settings.Paused))
	gauge(h.rate, float64(s.Settings.Rate))
	verified := 0.0
	if !s.Verified.IsZero() {
		verified = float64(s.Verified.Unix())
	}
	gauge(h.verified, verified)
	gauge(h.verifiedRegisters, float64(s.VerifiedRegisters))
	gauge(h.verifiedBytes, float64(s.VerifiedBytes))
	gauge(h.since, float64(s.Since))
	seen := map[[2]string]bool{}
	for _, j := range s.Jobs {
		// Jobs are ordered running first, then newest first. Report the first of each kind and
		// path.
		id := [2]string{j.Kind, at[j.Drive]}
		if seen[id] {
			continue
		}
		seen[id] = true
		gauge(h.jobRunning, boolGauge(j.State == health.JobRunning), id[:]...)
		gauge(h.jobDone, float64(j.Done), id[:]...)
		gauge(h.jobTotal, float64(j.Total), id[:]...)
		gauge(h.jobShards, float64(j.Shards), id[:]...)
		gauge(h.jobBytes, float64(j.Bytes), id[:]...)
		if j.Remaining > 0 {
			gauge(h.jobLeft, j.Remaining.Seconds(), id[:]...)
		}
		gauge(h.jobFound, float64(j.Bad), id[:]...)
		gauge(h.jobRepaired, float64(j.Repaired), id[:]...)
	}
	told := map[string]bool{}
	for _, d := range from.Scrubs() {
		path, ok := at[d.Drive]
		if !ok || told[path] {
			continue
		}
		told[path] = true
		gauge(h.scrubRunning, boolGauge(d.State == health.JobRunning), path)
		gauge(h.scrubProgress, min(max(finite(d.Done), 0), 1), path)
		last := 0.0
		if !d.LastDone.IsZero() {
			last = float64(d.LastDone.Unix())
		}
		gauge(h.scrubLast, last, path)
		gauge(h.scrubShards, float64(d.Shards), path)
		gauge(h.scrubBytes, float64(d.Bytes), path)
		gauge(h.scrubFound, float64(d.Bad), path)
	}
}
