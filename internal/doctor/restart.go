package doctor

// RestartPending is the code of a process whose program file has been replaced.
const RestartPending = "RESTART_PENDING"

// ReplacedProgram returns the finding that a process does not run the installed version.
func ReplacedProgram(inCluster bool) Finding {
	const restart = "the process, for example with `sudo systemctl restart ostraka`."
	remedy := "Restart " + restart
	if inCluster {
		remedy = "On one node at a time, run `ostraka admin node can-stop NODE --wait --reserve`, and then restart " + restart
	}
	return Finding{
		Code:     RestartPending,
		Severity: Warning,
		Summary:  "Another version is installed, but the process has not been restarted.",
		Branches: []Branch{branch(manual(Review, remedy))},
	}
}
