package cli

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/internal/doctor"
)

// AdviceTimeout limits the delay that the doctor's advice adds to another command.
const AdviceTimeout = 10 * time.Second

// ShowWithAdvice is like Show. After formatted output, it prints the doctor's findings: all of them after
// `info`, and otherwise those that need attention. It prints none if the caller lacks the permission.
func ShowWithAdvice[T any](cmd *cobra.Command, p Process, e *Endpoint, r Request, asJSON bool, format func(io.Writer, *T) error) error {
	if err := Show(cmd, p, e, r, asJSON, format); err != nil || asJSON {
		return err
	}
	var d doctor.Diagnosis
	if _, err := e.Send(cmd.Context(), Request{Method: http.MethodGet, Path: "doctor", Timeout: AdviceTimeout}, &d); err != nil {
		return nil
	}
	if r.Path != "info" {
		d.Findings = slices.DeleteFunc(d.Findings, func(f doctor.Finding) bool {
			return f.Severity == doctor.Info && f.Code != doctor.NotFinalized
		})
	}
	return PrintFindings(p.Stdout, d.Findings)
}

// PrintFindings prints an empty line and a line for each finding, in a single write. Without findings, it
// prints nothing.
func PrintFindings(w io.Writer, findings []doctor.Finding) error {
	if len(findings) == 0 {
		return nil
	}
	text := "\n"
	for _, f := range findings {
		text += SingleLine.Replace(fmt.Sprintf("%s (%s): %s", f.Code, f.Severity, f.Brief())) + "\n"
	}
	_, err := io.WriteString(w, text)
	return err
}
