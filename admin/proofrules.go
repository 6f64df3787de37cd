package admin

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/ostraka/ostraka/admin/adminapi"
)

// proofRule classifies the requests of one route by their body. If a request can destroy protected
// data or admit a node, the rule returns the arguments of `ostraka admin` that send it. Otherwise it
// returns nil.
type proofRule func(body any) (command []string)

// proofRules has a rule for every route, by path. To classify a new route, add it to harmlessRoutes or
// to dangerousRoutes. A POST route without a rule always needs a proof while a window is strict.
var proofRules = sync.OnceValue(func() map[string]proofRule {
	rules := dangerousRoutes()
	for _, path := range harmlessRoutes() {
		rules[path] = func(any) []string { return nil }
	}
	return rules
})

// ProofClasses returns the sorted paths of the routes that can require proof of access to a server, and
// of those that never do while a window is strict.
func ProofClasses() (dangerous, harmless []string) {
	return slices.Sorted(maps.Keys(dangerousRoutes())), slices.Sorted(slices.Values(harmlessRoutes()))
}

func dangerousRoutes() map[string]proofRule {
	return map[string]proofRule{
		// These requests override the safety check, or give up data that a drive may still hold.
		"drives/quarantine": ruleFor(quarantineCommand),
		"drives/replace":    ruleFor(replaceCommand),
		"drives/add":        ruleFor(addDriveCommand),
		"drives/give-up":    ruleFor(giveUpCommand),
		"nodes/readmit":     ruleFor(func(q *adminapi.NodeRequest) []string { return []string{"node", "readmit", q.Node} }),
		"lost/accept":       ruleFor(func(q *adminapi.AcceptLossRequest) []string { return []string{"lost", "accept", q.Number} }),
		"lost/release": ruleFor(func(q *adminapi.ReleaseLossRequest) []string {
			return []string{"lost", "release", strconv.FormatUint(q.ID, 10)}
		}),
		"lost/write-off": always("lost", "write-off"),

		// This request can delete the last copy of a protected version.
		"drives/discard-unreadable": ruleFor(discardCommand),

		// An old database can have the last copy of a version.
		"drives/release-databases": ruleFor(releaseDatabasesCommand),

		// A recovery can discard changes of the control plane, such as a window. A restore can bring
		// in any state.
		"recover": ruleFor(recoverCommand),
		"restore": always("restore", "FILE"),

		// These requests reveal or replace the secrets that admit a node, or the keys of stored data.
		"backup":             always("backup", "--file", "FILE"),
		"cluster/rotate":     ruleFor(rotateTrustCommand),
		"master-keys/export": always("keys", "export", "--file", "FILE"),
		"master-keys/import": ruleFor(importKeysCommand),
		"kms-keys/accept":    ruleFor(func(q *adminapi.KMSKey) []string { return []string{"keys", "accept", q.Name} }),
	}
}

func harmlessRoutes() []string {
	return strings.Fields(strings.Join([]string{
		// These routes change nothing, and return no secret that admits a node. A GET route cannot
		// require a proof.
		`accounts accounts/limits alerts buckets/mine clock compression doctor drives encryption-keys
		findings/history heal history iceberg imports info layout lifecycle lost lost/plan lost/reports
		master-keys may nodes nodes/can-stop nodes/can-stop/all notify/targets object paused profile
		quotas rate-limits remotes remotes/bucket replication rewinds scrub state status top trace undo-windows usage
		usage/history usage/mine views`,
		`alerts/test compare imports/check layout/plan lifecycle/try notify/test object/verify remotes/test
		replication/wait replication/verify replication/declare-expiry rewinds/activity rewinds/preview`,

		// These routes copy data between the drives of admitted nodes, and delete a shard only after it
		// has been stored elsewhere. They can reduce or delay redundancy, which the doctor reports.
		`drives/attach drives/release drives/reopen layout/apply layout/revert nodes/remove nodes/reserve
		nodes/unreserve nodes/zone heal/pause heal/resume heal/settings heal/start scrub/settings
		scrub/start cluster/finalize`,

		// These routes reach versions only through the object store, which enforces the window.
		`state/apply paused/resume iceberg/enable iceberg/disable rewinds/start rewinds/cancel
		imports/start imports/finish imports/open imports/acknowledge imports/confirm-deletions imports/cancel
		replication/add replication/remove replication/resync replication/retry replication/enable-versioning clock/admit-replicas`,

		// A weaker window waits, unless its route has called RequireProof. Setting the Object Lock clock
		// back only lengthens the protection.
		`undo-windows/set undo-windows/cancel clock/set-back`,

		// The versions that lifecycle rules delete stay protected by their windows and locks.
		`clock/confirm-jump`,

		// These routes add keys, and keep the previous ones.
		`master-keys/rotate encryption-keys/create encryption-keys/rotate`,

		// These routes change access and settings. A user who can write to a drive regains access with
		// `ostraka admin keys replace`.
		`keys/rotate accounts/create accounts/key accounts/close accounts/open accounts/remove
		accounts/end-sessions accounts/limits/set quotas/set rate-limits/set compression/set notify/put
		notify/remove remotes/set remotes/set-keys remotes/remove remotes/grant remotes/revoke`,

		// This route deletes only MinIO's own files, after their objects have been converted.
		`imports/delete-minio-files`,
	}, " "))
}

// ruleFor returns the rule of a route whose body has type Q.
func ruleFor[Q any](command func(*Q) []string) proofRule {
	return func(body any) []string { return command(body.(*Q)) }
}

// always returns the rule of a route whose requests are all dangerous.
func always(command ...string) proofRule { return func(any) []string { return command } }

// withOption appends an option to a command, unless its value is empty.
func withOption(command []string, option, value string) []string {
	if value == "" {
		return command
	}
	return append(command, option, value)
}

func quarantineCommand(q *adminapi.DriveRequest) []string {
	if !q.Force || q.DryRun {
		return nil
	}
	drive := q.Path
	if q.Drive != 0 {
		drive = strconv.Itoa(int(q.Drive))
	}
	return withOption([]string{"drive", "quarantine", drive, "--force"}, "--node", q.Node)
}

func replaceCommand(q *adminapi.ReplaceRequest) []string {
	if !q.Force || q.DryRun {
		return nil
	}
	command := []string{"drive", "replace", q.Path, "--force"}
	if q.Old != 0 {
		command = append(command, "--old", strconv.Itoa(int(q.Old)))
	}
	return withOption(command, "--node", q.Node)
}

func addDriveCommand(q *adminapi.AddDriveRequest) []string {
	if !q.Force {
		return nil
	}
	return withOption([]string{"drive", "add", q.Path, "--force"}, "--node", q.Node)
}

func giveUpCommand(q *adminapi.GiveUpRequest) []string {
	if !q.AcceptLoss || q.DryRun {
		return nil
	}
	command := append([]string{"node", "drain"}, q.Nodes...)
	if len(q.Nodes) == 0 {
		command = []string{"drive", "drain"}
		for _, num := range q.Drives {
			command = append(command, strconv.Itoa(int(num)))
		}
	}
	return append(command, "--dead", "--accept-loss")
}

func recoverCommand(q *adminapi.RecoverRequest) []string {
	if q.DryRun {
		return nil
	}
	command := []string{"recover"}
	if q.Rejoin {
		command = append(command, "--rejoin")
	}
	for _, name := range q.Lost {
		command = append(command, "--lost", name)
	}
	return command
}

func rotateTrustCommand(q *adminapi.TrustRequest) []string {
	command := []string{"cluster", "rotate", q.What}
	if q.Now {
		command = append(command, "--now")
	}
	return command
}

func importKeysCommand(q *adminapi.MasterKeyFile) []string {
	switch {
	case q.Wrap:
		return []string{"keys", "wrap", "--export", "FILE"}
	case q.Unwrap:
		return []string{"keys", "unwrap"}
	}
	return []string{"keys", "import", "FILE"}
}
