package server

import (
	"errors"
	"io"
	"log/slog"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/logfile"
	"github.com/ostraka/ostraka/s3api/accesslog"
)

// requestLogs holds the access log and the audit log. The zero value has neither.
type requestLogs struct {
	access *accessLog

	audit     *audit.Log // nil if disabled
	auditFile *logfile.Buffer

	serverLogProblem func() error // see Process.LogProblem
}

// openLogs opens the configured request logs. They are reopened automatically after rotation.
func openLogs(cfg *config.Server, stdout io.Writer, log *slog.Logger) (requestLogs, error) {
	l := requestLogs{access: &accessLog{stdout: stdout, log: log}}
	if cfg.AuditLog != "" {
		f, err := openLogFile("audit-log", cfg.AuditLog, stdout)
		if err != nil {
			return l, err
		}
		l.auditFile = logfile.NewWaitingBuffer(f, logfile.BlockedAfter, func(err error, lines uint64) {
			log.Error("dropped audit log entries", "entries", lines, "err", err)
		})
		l.audit = audit.New(l.auditFile, log)
	}
	if err := l.access.configure(cfg); err != nil {
		return l, errors.Join(err, l.close())
	}
	return l, nil
}

// openLogFile opens the file that a setting names.
func openLogFile(setting, name string, stdout io.Writer) (*logfile.File, error) {
	f, err := logfile.Open(name, stdout)
	if err != nil {
		return nil, &errs.Error{Op: "server", Kind: errs.Invalid, Msg: "cannot write to the --" + setting + " file", Err: err}
	}
	return f, nil
}

// observe returns the request observers: the metrics and the access log.
func (l requestLogs) observe(metrics *admin.Metrics) accesslog.Observers {
	o := accesslog.Observers{metrics}
	if l.access != nil {
		metrics.Count("ostraka_access_log_lost_lines_total", "Access log lines that were dropped because the buffer was full.", l.access.lost)
		o = append(o, l.access)
	}
	if l.audit != nil {
		metrics.Count("ostraka_audit_log_lost_entries_total", "Audit log entries that were dropped because the buffer was full.", l.auditFile.Lost)
	}
	return o
}

// findings reports the logs that cannot be written.
func (l requestLogs) findings() (list []doctor.Finding) {
	check := func(problem func() error, finding func(cause string) doctor.Finding) {
		if err := problem(); err != nil {
			list = append(list, finding(err.Error()))
		}
	}
	if l.audit != nil {
		check(l.auditFile.Problem, doctor.UnwritableAuditLog)
	}
	if l.access != nil {
		check(l.access.problem, doctor.UnwritableAccessLog)
	}
	if l.serverLogProblem != nil {
		check(l.serverLogProblem, doctor.UnwritableServerLog)
	}
	return list
}

// close flushes and closes the logs.
func (l requestLogs) close() error {
	var failed []error
	if l.access != nil {
		failed = append(failed, l.access.close())
	}
	if l.audit != nil {
		l.audit.Close()
		failed = append(failed, l.auditFile.Close())
	}
	return errors.Join(failed...)
}
