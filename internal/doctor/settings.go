package doctor

import (
	"fmt"
	"strings"
)

// These findings concern the settings of a process, or of the deployment.
const (
	ConfigNotApplied = "CONFIG_NOT_APPLIED"
	AuditLogFailing  = "AUDIT_LOG_FAILING"
	FileLimitLow     = "FILE_LIMIT_LOW"
	ScrubPaused      = "SCRUB_PAUSED"
)

// The findings about files omit the error, which can quote a secret.

func notApplied(severity, summary, remedy string) Finding {
	return Finding{Code: ConfigNotApplied, Severity: severity, Summary: summary, Branches: []Branch{branch(manual(Review, remedy))}}
}

// InvalidSettings returns the finding that the last reload of the settings has failed.
func InvalidSettings() Finding {
	return notApplied(Warning, "The settings could not be reloaded, so the next start would fail.",
		`Find the error in the log, under "failed to reload the settings". Correct the --config file, and send SIGHUP.`)
}

// InvalidStateFile returns the finding that the file of --apply cannot be read or parsed.
func InvalidStateFile() Finding {
	return notApplied(Warning, "The --apply file is unreadable or invalid, so the next start would fail.",
		`Find the error in the log, under "declared state". Correct the file, which the server then applies.`)
}

// UnappliedState returns the finding that the last attempt to apply the file of --apply has left something out.
func UnappliedState() Finding {
	return notApplied(Warning, "The --apply file is not fully in effect.",
		`Find the errors in the log, under "declared state". Correct the file, or fix the cause and send SIGHUP.`)
}

// RestartNeeded returns the finding that reloaded settings with the given names await a restart.
func RestartNeeded(settings []string) Finding {
	x := notApplied(Info, "Some changed settings take effect only after a restart.", "Restart the process.")
	x.Details = []string{strings.Join(settings, ", ")}
	return x
}

// ConsoleDisabled returns the finding that the web console could not listen. If the operator has not
// chosen its address, they may not want a console.
func ConsoleDisabled(addressChosen bool) Finding {
	x := notApplied(Info, "The web console is disabled, because its address was unavailable.",
		"Free the port or choose another with --console-address, and restart the process. To run without it, use --console-address off.")
	if addressChosen {
		x.Severity = Warning
	}
	return x
}

// LowFileLimit returns the finding that the open file limit restricts the number of concurrent requests.
func LowFileLimit(files, requests int) Finding {
	return Finding{Code: FileLimitLow, Severity: Info,
		Summary: fmt.Sprintf("The open file limit of %d allows only %d concurrent requests.", files, requests),
		Branches: []Branch{branch(manual(Review,
			"Raise the limit with `ulimit -n`, or with LimitNOFILE= in a systemd unit, and restart the process."))}}
}

// PausedScrub returns the finding that an operator has paused the scrub.
func PausedScrub() Finding {
	return Finding{Code: ScrubPaused, Severity: Info, Summary: "The scrub is paused, so bit rot can go unnoticed.",
		Branches: []Branch{branch(admin("scrub", "resume"))}}
}
