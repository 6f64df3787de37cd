package doctor

// LogFailing is the code of the findings about the access log and the server's own log.
const LogFailing = "LOG_FAILING"

// UnwritableAuditLog returns the finding that the audit log is blocked, or that its last write has failed.
func UnwritableAuditLog(cause string) Finding {
	return unwritableLog(AuditLogFailing, "The audit log", cause, "Check the disk of the --audit-log file, or the program that reads it.")
}

// UnwritableAccessLog is like UnwritableAuditLog, for the access log.
func UnwritableAccessLog(cause string) Finding {
	return unwritableLog(LogFailing, "The access log", cause, "Check the disk of the --access-log file, or the program that reads it.")
}

// UnwritableServerLog is like UnwritableAuditLog, for the log on standard error.
func UnwritableServerLog(cause string) Finding {
	return unwritableLog(LogFailing, "The server's log", cause, "Check the program or file that receives the process's standard error.")
}

func unwritableLog(code, name, cause, remedy string) Finding {
	return Finding{Code: code, Severity: Warning,
		Summary:  name + " cannot be written, so its entries are delayed or lost.",
		Details:  []string{cause},
		Branches: []Branch{branch(manual(Review, remedy+" If the reader of a pipe has exited, restart the process."))}}
}
