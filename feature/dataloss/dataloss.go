// Package dataloss serves the admin routes that list and write off lost objects, and accept a
// loss of drives.
package dataloss

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/upkeep/lost"
)

type service struct {
	engine.Losses
	log *slog.Logger
}

// Module returns the feature.
func Module(env feature.Env, control *cluster.Control) feature.Module {
	s := service{engine.Losses{Engine: env.Engine, Control: control}, env.Logger}
	return feature.Module{Name: "data loss", Routes: []admin.Route{
		// Lists one page of the object versions and upload parts that missing drives or damaged
		// shards affect. It needs no quorum. It queues a repair for each loss that it finds.
		admin.Get("lost", "admin:ListLost", s.list, "cursor", "verify"),
		// Verifies the given entries again, and writes off those that are lost. It deletes nothing.
		admin.Post("lost/write-off", "admin:WriteOffLoss", s.writeOff),
		// Shows what accepting the loss would do. It changes nothing.
		admin.Get("lost/plan", "admin:ListLost", s.plan),
		// Lists the accepted losses.
		admin.Get("lost/reports", "admin:ListLost", s.reports),
		// Restarts the partitions that have lost their quorum. It fails if the plan has changed.
		admin.Post("lost/accept", "admin:AcceptLoss", s.accept),
		// Allows the deletion of the shards that are kept for a loss. It fails until the restart is
		// complete.
		admin.Post("lost/release", "admin:ReleaseLoss", s.release),
	}}
}

func (s service) list(r *http.Request) (*adminapi.LostPage, error) {
	verify, err := strconv.ParseBool(cmp.Or(r.URL.Query().Get("verify"), "false"))
	if err != nil {
		return nil, errs.E("dataloss.list", errs.Invalid, "verify must be true or false")
	}
	page, err := s.List(r.Context(), lost.Query{Cursor: r.URL.Query().Get("cursor"), Verify: verify})
	if err != nil {
		return nil, err
	}
	out := &adminapi.LostPage{Entries: []adminapi.LostEntry{}, Next: page.Next}
	for _, e := range page.Entries {
		x := adminapi.LostEntry{State: string(e.State), Bucket: e.Bucket, Key: e.Key, VersionID: e.VersionID,
			Deleted: e.Deleted, Size: e.Size, Modified: e.Modified, UploadID: e.UploadID, Part: e.Part, WrittenOff: e.WrittenOff}
		if e.Data != (erasure.DataID{}) {
			x.DataID = e.Data.String()
		}
		out.Entries = append(out.Entries, x)
	}
	if n := len(s.Uncertain()); n > 0 {
		out.Unknown = append(out.Unknown, fmt.Sprintf("in %d of %d partitions, writes and deletions might have reached only the missing drives; "+
			"such keys can be absent from this list, in any bucket", n, s.Control.State().Layout().Partitions()))
	}
	if offline := s.Offline(); len(offline) > 0 {
		out.Unknown = append(out.Unknown, adminapi.AreGiven(offline)+" offline and could not be examined")
	}
	if len(page.Damaged) > 0 {
		out.Unknown = append(out.Unknown, adminapi.AreGiven(page.Damaged)+" damaged, and some shards could not be examined for missing records")
	}
	if !verify {
		out.Unknown = append(out.Unknown, "shards were counted but not read, except for keys with known damage; use --verify to read them all")
	}
	return out, nil
}

func (s service) writeOff(r *http.Request, q *adminapi.WriteOffRequest) (*adminapi.WriteOffResult, error) {
	const op = "dataloss.writeOff"
	if len(q.Entries) == 0 || len(q.Entries) > adminapi.MaxWriteOffEntries {
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("specify between 1 and %d entries", adminapi.MaxWriteOffEntries))
	}
	var entries []lost.Entry
	for i, x := range q.Entries {
		id, err := erasure.ParseDataID(x.DataID)
		if err != nil || x.Bucket == "" || x.Key == "" || (x.VersionID == "") == (x.UploadID == "") {
			return nil, errs.E(op, errs.Invalid, fmt.Sprintf("entry %d must have the bucket, key, data_id, and "+
				"either the version_id or the upload_id, as the list of lost objects shows them", i+1))
		}
		entries = append(entries, lost.Entry{Bucket: x.Bucket, Key: x.Key, VersionID: x.VersionID, UploadID: x.UploadID, Part: x.Part, Data: id})
	}
	out := new(adminapi.WriteOffResult)
	for i, err := range s.WriteOffAll(r.Context(), entries) {
		x := q.Entries[i]
		if err != nil {
			out.Skipped = append(out.Skipped, adminapi.SkippedWriteOff{Entry: x, Reason: errs.Public(err)})
			continue
		}
		out.WrittenOff++
		s.log.Warn("an operator wrote off lost data", "bucket", x.Bucket, "key", x.Key, "version", x.VersionID, "upload", x.UploadID, "part", x.Part)
	}
	if e := audit.Cause(r.Context()); e != nil {
		e.Response = fmt.Appendf(nil, `{"written_off":%d,"skipped":%d}`, out.WrittenOff, len(out.Skipped))
	}
	return out, nil
}

func (s service) plan(*http.Request) (*adminapi.LossPlan, error) {
	state := s.Control.State()
	out := &adminapi.LossPlan{Total: state.Layout().Partitions()}
	x, err := s.Plan()
	if errs.Is(err, errs.Precondition) {
		out.Problem = errs.Public(err)
		return out, nil
	}
	out.Number, out.Drives, out.Partitions, out.Uncertain = x.Number, x.Drives, len(x.Partitions.List()), len(x.Uncertain.List())
	fromSource := 0
	for _, p := range x.Uncertain.List() {
		group := state.Layout().Group(p)
		if cluster.Survivors(group, state.Retired) > 0 {
			continue
		}
		if _, ok := group.SurvivingSource(state.Retired); ok {
			fromSource++
		} else {
			out.Empty++
		}
	}
	if fromSource > 0 {
		out.Warnings = append(out.Warnings, fmt.Sprintf("%d partitions return to the records on the source drives of their unfinished moves, "+
			"which must be online; all changes since those moves started are lost", fromSource))
	}
	if out.Uncertain > 0 {
		out.Warnings = append(out.Warnings, "keys might revert to older contents, reappear after their deletion, or be absent",
			"Object Lock retention periods and legal holds might revert too")
	}
	if out.Partitions > 0 {
		out.Warnings = append(out.Warnings, "this cannot be undone; if a retired drive is still readable, run `ostraka salvage` first",
			"the retired drives must be shut down: if they still run in an isolated network, writes to them are lost")
	}
	out.Warnings = append(out.Warnings, "versions with too few shards stay listed but unreadable until you delete or overwrite them",
		fmt.Sprintf("replication and lifecycle rules pause in all buckets (%d) until you run `ostraka admin paused resume`", x.Buckets))
	return out, err
}

func (s service) accept(r *http.Request, q *adminapi.AcceptLossRequest) (*adminapi.LossReport, error) {
	x, err := s.Accept(r.Context(), q.Number)
	if err != nil {
		return nil, err
	}
	s.log.Warn("an operator accepted a data loss", "loss", x.ID, "plan", x.Number, "drives", x.Drives, "partitions", len(x.Partitions.List()))
	return s.report(x), nil
}

func (s service) release(r *http.Request, q *adminapi.ReleaseLossRequest) (*adminapi.LossReport, error) {
	x, err := s.Release(r.Context(), q.ID)
	if err != nil {
		return nil, err
	}
	s.log.Warn("an operator released the shards that were kept after a data loss", "loss", x.ID)
	return s.report(x), nil
}

func (s service) reports(*http.Request) (*adminapi.LossReports, error) {
	out := &adminapi.LossReports{Losses: []adminapi.LossReport{}}
	for _, x := range s.Control.State().Losses() {
		out.Losses = append(out.Losses, *s.report(x))
	}
	return out, nil
}

func (s service) report(x cluster.Loss) *adminapi.LossReport {
	r := &adminapi.LossReport{ID: x.ID, Number: x.Number, Accepted: time.Unix(0, x.Accepted).UTC(), Drives: x.Drives,
		Partitions: x.Partitions.List(), Uncertain: x.Uncertain.List(), Buckets: x.Buckets, Restarting: s.Control.State().Restarting(x)}
	if x.Released != 0 {
		r.Released = time.Unix(0, x.Released).UTC()
	}
	return r
}
