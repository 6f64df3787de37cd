package admin

import (
	"context"
	"net/http"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/internal/errs"
)

// Declarer applies and exports declared state.
type Declarer interface {
	Apply(ctx context.Context, s *declare.State, o declare.Options) (*declare.Report, error)
	// Export returns the current configuration as a state file.
	Export(ctx context.Context) ([]byte, error)
	// ExportComplete is like Export, but also declares the absent settings.
	ExportComplete(ctx context.Context) ([]byte, error)
}

// maxState is the maximum body size of POST state/apply. It fits a state file of the maximum size.
const maxState = 2 * declare.MaxFile

func (h *Handler) applyState(r *http.Request, q *adminapi.StateRequest) (*declare.Report, error) {
	s, err := declare.ParseRequest(q.File)
	if err != nil {
		return nil, err
	}
	wasStrict := h.hasStrictWindow()
	report, err := h.Declarer.Apply(r.Context(), s, declare.Options{DryRun: q.DryRun, Prune: q.Prune, Remove: q.Remove, Secrets: declare.SecretsIn(q.Secrets)})
	if err == nil && !wasStrict && h.hasStrictWindow() {
		report.Notes = append(report.Notes, StrictWindowAdvice(h.Nodes != nil)...)
	}
	return report, err
}

func (h *Handler) exportState(r *http.Request) (adminapi.StateFile, error) {
	export := h.Declarer.Export
	switch r.URL.Query().Get("complete") {
	case "true":
		export = h.Declarer.ExportComplete
	case "", "false":
	default:
		return adminapi.StateFile{}, errs.E("admin.exportState", errs.Invalid, "complete must be true or false")
	}
	file, err := export(r.Context())
	return adminapi.StateFile{File: string(file)}, err
}
