//go:build linux || darwin

package simulation

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/commands"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/shardtest"
)

// steppedCommand is a command that rewrites drives, together with a store that needs it.
type steppedCommand struct {
	name     string
	profile  erasure.Profile // The server has one drive for each shard.
	prepare  preparation
	versions int // the number of versions in the store
	// addedDisks is the number of further disks, which the preparation adds.
	addedDisks int
	// run performs or repeats the command, and reports whether it has finished.
	run func(*stepTrial) bool

	configure      func(*config.Server) // If set, it changes the server's settings.
	release        func(*stepTrial)     // If set, it lets the server delete what the command has kept.
	online         bool                 // The server starts before the first step.
	restoresParity bool                 // The objects must be readable without the last drive.
	slow           bool                 // Short tests skip the command.
}

// preparation lists the functions that create a store.
type preparation []func(*stepTrial)

const (
	minioVolumes = "../../../../migration/miniovolume/volumetest/testdata/"
	// minioFiles selects a few keys of a volume, and the settings of their buckets.
	minioFiles = `sys/format.json|/(plain|versions)/(.metadata.bin|inline|multipart-single|history)/`
)

func steppedCommands() []steppedCommand {
	single := erasure.Profile{Data: 1}
	withParity := erasure.Profile{Data: 2, Parity: 1}
	fill := (*stepTrial).fill
	return []steppedCommand{{
		name:     "repair",
		profile:  single,
		prepare:  preparation{fill, (*stepTrial).flipBit},
		versions: filledVersions,
		run:      (*stepTrial).repair,
		release:  (*stepTrial).releaseAfterRepair,
	}, {
		name:           "repair-with-parity",
		profile:        withParity,
		prepare:        preparation{fill, (*stepTrial).flipBit, destroyRecords("d2")},
		versions:       filledVersions,
		run:            (*stepTrial).repair,
		release:        (*stepTrial).releaseAfterRepair,
		restoresParity: true,
		slow:           true,
	}, {
		name:     "move-metadata",
		profile:  single,
		prepare:  preparation{fill, (*stepTrial).addSSD},
		versions: filledVersions,
		run:      func(x *stepTrial) bool { return x.moveMetadata() },
	}, {
		name:     "move-metadata-back",
		profile:  single,
		prepare:  preparation{fill, (*stepTrial).addSSD, func(x *stepTrial) { x.moveMetadata() }},
		versions: filledVersions,
		run:      func(x *stepTrial) bool { return x.moveMetadata("--back") },
		slow:     true,
	}, {
		name:     "conversion",
		profile:  single,
		prepare:  preparation{unpack(minioVolumes+"2025-01-1.tar.zst", minioFiles)},
		versions: 6,
		run:      (*stepTrial).serve,
		configure: func(cfg *config.Server) {
			cfg.Compat = "minio"
			cfg.ConvertDeleteMinIOFiles = true
		},
	}, {
		name:           "attach",
		profile:        withParity,
		prepare:        preparation{fill, (*stepTrial).swapDisk, (*stepTrial).replaceWithLoss},
		versions:       filledVersions,
		run:            (*stepTrial).attach,
		online:         true,
		restoresParity: true,
	}, {
		name:           "replace",
		profile:        withParity,
		prepare:        preparation{fill, (*stepTrial).swapDisk},
		versions:       filledVersions,
		run:            (*stepTrial).replace,
		online:         true,
		restoresParity: true,
	}, {
		name:       "move",
		profile:    single,
		prepare:    preparation{fill, (*stepTrial).addDrive},
		versions:   filledVersions,
		run:        (*stepTrial).move,
		addedDisks: 1,
		online:     true,
	}, {
		name:           "rebuild",
		profile:        withParity,
		prepare:        preparation{fill, destroyRecords("d1")},
		versions:       filledVersions,
		run:            (*stepTrial).rebuild,
		online:         true,
		restoresParity: true,
	}, {
		// The archive has the store of "move-metadata", which -steps.save wrote with that release.
		name:     "upgrade",
		profile:  single,
		prepare:  preparation{unpack("testdata/store-0.7.0.tar.gz", "d1/")},
		versions: filledVersions,
		run:      (*stepTrial).upgrade,
	}}
}

// repair runs the command on a terminal. While a fault can be the cause, the operator declines a
// plan with additional losses, so no trial may lose anything.
func (x *stepTrial) repair() bool {
	ctx, cancel := context.WithTimeout(context.Background(), simPatience)
	defer cancel()
	var output bytes.Buffer
	code := commands.Run(ctx, cli.Process{
		Args:        append([]string{"repair"}, x.machine.paths...),
		Stdin:       promptAnswer(func() bool { return x.acceptsPlan(output.String()) }),
		Stdout:      &output,
		Stderr:      &output,
		Terminal:    func() (int, bool) { return 100, true },
		Interrupted: func() {},
	})
	x.tracef("ostraka repair: exit code %d: %s", code, &output)
	x.remountAll()
	return code == 0
}

func (x *stepTrial) acceptsPlan(plan string) bool {
	if x.suite.plan == "" {
		x.suite.plan = plan
	}
	for line := range strings.Lines(plan) {
		if strings.Contains(line, "WARNING") && !strings.Contains(x.suite.plan, line) {
			return x.mustSucceed
		}
	}
	return true
}

// promptAnswer is a standard input that answers each prompt.
type promptAnswer func() (confirms bool)

func (confirms promptAnswer) Read(p []byte) (int, error) {
	if !confirms() {
		return 0, io.EOF
	}
	return copy(p, "y\n"), nil
}

// releaseAfterRepair releases the losses that the repairs have recorded, and the old databases.
func (x *stepTrial) releaseAfterRepair() {
	for loss := 1; loss <= 3; loss++ {
		if !x.ostraka("admin", "lost", "release", fmt.Sprint(loss)) {
			break
		}
	}
	for _, path := range x.machine.paths {
		if id := x.identity(path); len(id.OldDatabases) > 0 {
			// After a lasting fault, the drive takes a while to return.
			x.await(func() bool { return x.ostraka("admin", "drive", "release-databases", fmt.Sprint(id.Num), "--yes") })
		}
	}
}

func (x *stepTrial) addSSD() { check(os.Mkdir(x.path("ssd"), 0o700)) }

func (x *stepTrial) moveMetadata(flags ...string) bool {
	x.metadataDirs = []string{x.path("ssd")}
	if x.identity(x.path("d1")).Retired != "" { // The error of the previous run advises a restart.
		x.serve()
		x.stop(x.machine)
	}
	if len(flags) == 0 {
		flags = []string{"--accept-metadata-risk"}
	}
	finished := x.ostraka(slices.Concat([]string{"move-metadata", "--metadata-dir", x.path("ssd")}, flags, x.machine.paths)...)
	x.remountAll()
	if finished && slices.Contains(flags, "--back") {
		x.metadataDirs = nil
	}
	return finished
}

// attach repeats the command until it succeeds, because a drive takes a while to return after an
// error.
func (x *stepTrial) attach() bool {
	return x.serve() && x.await(func() bool { return x.ostraka("admin", "drive", "attach", x.path("old")) })
}

func (x *stepTrial) replace() bool {
	hasStarted := func() bool {
		return x.identity(x.path("d1")).Num != 0 || x.ostraka("admin", "drive", "replace", x.path("d1"), "--yes")
	}
	return x.serve() && x.await(hasStarted) && x.await(x.isHealthy)
}

// move spreads the partitions over both drives, and waits until the first drive has deleted its old
// records. It deletes the moved shards only after those.
func (x *stepTrial) move() bool {
	hasStarted := func() bool {
		var layout adminapi.LayoutReport
		if !x.query(&layout, "layout", "show") {
			return false
		}
		var plan adminapi.PlanReport
		if layout.Plan != nil || !x.query(&plan, "layout", "plan", "--profile", "1+0") {
			return layout.Plan != nil
		}
		return plan.Moves == 0 || x.ostraka("admin", "layout", "apply", plan.Number, "--profile", "1+0")
	}
	hasEnded := func() bool {
		hasMoved := len(shardtest.Shards(x.fs.real, x.path("d2"))) > 0
		return hasMoved && len(x.shards()) == x.countShards() && x.isHealthy()
	}
	return x.serve() && x.await(hasStarted) && x.await(hasEnded)
}

// query runs an admin command, decodes its result, and reports whether both have succeeded.
func (x *stepTrial) query(result any, args ...string) bool {
	code, stdout, _ := x.command(x.machine, slices.Concat([]string{"admin"}, args, []string{"--json"})...)
	return code == 0 && json.Unmarshal([]byte(stdout), result) == nil
}

// rebuild lets the server find the damaged records, and waits until it has removed the old
// database.
func (x *stepTrial) rebuild() bool {
	hasEnded := func() bool {
		id := x.identity(x.path("d1"))
		if id.Num == 1 {
			_, _, _ = x.request(x.machine, http.MethodGet, "plain?versions", nil) // A fault may fail it.
		}
		return id.Num > 1 && len(id.OldDatabases) == 0
	}
	return x.serve() && x.await(hasEnded)
}

// upgrade starts the server, finalizes the upgrade, and waits for the startup sweep.
func (x *stepTrial) upgrade() bool {
	finalize := func() bool { return x.ostraka("admin", "cluster", "finalize") }
	if !x.serve() || !x.await(finalize) {
		return false
	}
	time.Sleep(6 * time.Second)
	return true
}
