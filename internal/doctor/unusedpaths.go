package doctor

import "fmt"

// PathUnused is the code of the finding about a drive path that contains no drive.
const PathUnused = "PATH_UNUSED"

// checkUnusedPaths covers the empty directories that a server was started with. The finding needs no
// attention, because an operator may keep such a path for a later replacement.
func (d *diagnosis) checkUnusedPaths() {
	// The path may belong to the missing or the new drive, for which other findings have the right advice.
	if len(d.Offline) > 0 || d.OfflineFull || d.Replacing {
		return
	}
	for _, unused := range d.UnusedPaths {
		x := Finding{Code: PathUnused, Severity: Info}
		where := unused.Path
		add := admin("drive", "add", unused.Path).saying("First check that its disk is mounted. The command then shows how to move data to it.")
		add.Path = unused.Path
		if name := unused.Node.Name; name != "" {
			where += " on node " + name
			x.Nodes = []string{name}
			add.Node = name
			add.Command = append(add.Command, "--node="+name)
		}
		x.Summary = fmt.Sprintf("The path %s is unused until you add it as a drive.", where)
		d.add(x, branch(add))
	}
}
