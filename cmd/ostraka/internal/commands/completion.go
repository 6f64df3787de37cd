package commands

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/bench"
)

// This file completes the values of arguments and flags in a shell. Cobra completes the names of
// commands and flags.

// defaultCompletionTimeout limits how long a completion can block the user's shell.
const defaultCompletionTimeout = time.Second

// fileValues are the placeholders of the values that complete as local file names.
var fileValues = []string{"FILE", "DIRECTORY", "DIR", "ZIP", "BACKUP", "TARGET", "DRIVE"}

// flagChoices returns the values of the flags that take an enumeration, by flag name.
func flagChoices() map[string][]string {
	return map[string][]string{
		"access-log-format": {"aws", "json"},
		"compat":            {"aws", "minio"},
		"events":            bucket.NotificationEvents,
		"format":            {"aws", "minio"},
		"log-format":        {"text", "json"},
		"log-level":         {"debug", "info", "warn", "error"},
		"minio-defaults":    {"on", "off"},
		"ops":               bench.Operations(),
		"remote-addressing": {"path", "virtual", "auto"},
		"replicas":          {"forward", "skip", "verify"},
		"sort":              {"requests", "bytes", "errors", "time"},
		"times":             {adminapi.RewindOriginalTimes, adminapi.RewindArrivalTimes},
	}
}

// completer completes values. It queries the server that the admin commands would call.
type completer struct {
	p cli.Process
	e *cli.Endpoint
}

// addCompletions sets up the completion of values if p is a shell's request for completions. Other
// runs skip it, because Cobra keeps the functions in a global table.
func addCompletions(root *cobra.Command, p cli.Process, e *cli.Endpoint) {
	if len(p.Args) == 0 || p.Args[0] != cobra.ShellCompRequestCmd && p.Args[0] != cobra.ShellCompNoDescRequestCmd {
		return
	}
	x := completer{p: p, e: e}
	eachCommand(root, func(c *cobra.Command) {
		c.ValidArgsFunction = func(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			return x.forArgument(c, len(args))(c, args, typed)
		}
		c.NonInheritedFlags().VisitAll(func(f *pflag.Flag) {
			_ = c.RegisterFlagCompletionFunc(f.Name, x.forFlag(c, f)) // The flag exists, and is visited once.
		})
	})
}

// adminPath returns the path of c below "ostraka admin", and false if c is not an admin command.
func adminPath(c *cobra.Command) (string, bool) {
	return strings.CutPrefix(c.CommandPath(), "ostraka admin ")
}

// forArgument returns the function that completes c's argument i.
func (x completer) forArgument(c *cobra.Command, i int) cobra.CompletionFunc {
	placeholder := argumentPlaceholder(c, i)
	path, isAdmin := adminPath(c)
	if !isAdmin && strings.HasSuffix(c.Use, "DRIVE...") {
		return completeFiles
	}

	switch path + " " + placeholder {
	case "remote set NAME", "remote remove NAME", "remote grant NAME", "remote revoke NAME":
		return x.query(remoteNames)
	case "notify set NAME", "notify remove NAME", "notify test NAME":
		return x.query(targetNames)
	case "keys named rotate NAME":
		return x.query(namedKeyNames)
	case "remote grant BUCKET", "remote revoke BUCKET", "import start BUCKET": // These buckets are on the remote.
		return cobra.NoFileCompletions
	case "drive drain NUMBER":
		return x.query(driveNumbers)
	case "drive quarantine DRIVE", "drive release DRIVE", "drive reopen DRIVE", "scrub start DRIVE":
		return x.completeDrive
	case "drive replace PATH", "drive add PATH":
		return x.completeDrivePath
	case "drive attach PATH":
		return completeFiles
	}

	switch {
	case placeholder == "BUCKET":
		return x.completeBucket
	case placeholder == "BUCKET/KEY", placeholder == "BUCKET/PREFIX":
		return withSlash(x.completeBucket)
	case placeholder == "REMOTE":
		return x.query(remoteNames)
	case placeholder == "REMOTE/BUCKET":
		return withSlash(x.query(remoteNames))
	case placeholder == "NODE":
		return x.query(nodeNames)
	case placeholder == "ZONE" && c.Name() == "zone":
		return x.query(zoneNames)
	case placeholder == "ACCOUNT":
		return x.query(accountNames)
	case strings.Contains(placeholder, "|"):
		return completeChoice(strings.Split(placeholder, "|"))
	case slices.Contains(fileValues, placeholder):
		return completeFiles
	}
	return cobra.NoFileCompletions
}

// forFlag returns the function that completes the value of f.
func (x completer) forFlag(c *cobra.Command, f *pflag.Flag) cobra.CompletionFunc {
	if choices, ok := flagChoices()[f.Name]; ok && f.Value.Type() == "stringSlice" {
		return completeList(choices)
	} else if ok {
		return completeChoice(choices)
	}
	if placeholder, _ := pflag.UnquoteUsage(f); slices.Contains(fileValues, placeholder) {
		return completeFiles
	}
	if _, isAdmin := adminPath(c); !isAdmin || f.Value.Type() == "bool" {
		return cobra.NoFileCompletions
	}

	switch f.Name {
	case "bucket":
		return x.completeBucket
	case "node", "drain-node":
		return x.query(nodeNames)
	case "old", "drain-drive":
		return x.query(driveNumbers)
	case "account":
		return x.query(accountNames)
	case "status":
		return completeList([]string{"error", "2xx", "3xx", "4xx", "5xx"})
	}
	return cobra.NoFileCompletions
}

func completeFiles(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}

func completeChoice(choices []string) cobra.CompletionFunc {
	return func(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		return matching(choices, typed), cobra.ShellCompDirectiveNoFileComp
	}
}

// completeList completes the last item of a comma-separated list.
func completeList(choices []string) cobra.CompletionFunc {
	return func(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		last := strings.LastIndexByte(typed, ',') + 1
		return enclose(typed[:last], matching(choices, typed[last:]), ""), cobra.ShellCompDirectiveNoFileComp
	}
}

// withSlash appends a slash to each completion, and leaves the cursor behind it.
func withSlash(complete cobra.CompletionFunc) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		names, directive := complete(c, args, typed)
		return enclose("", names, "/"), directive | cobra.ShellCompDirectiveNoSpace
	}
}

// completeBucket completes BUCKET and s3://BUCKET.
func (x completer) completeBucket(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	name, isURL := strings.CutPrefix(typed, cli.S3Scheme)
	names, directive := x.query(bucketNames)(c, args, name)
	if isURL {
		names = enclose(cli.S3Scheme, names, "")
	}
	return names, directive
}

// completeDrive completes a drive's number, or its path if the user has started to type one.
func (x completer) completeDrive(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if strings.Trim(typed, "0123456789") == "" {
		return x.query(driveNumbers)(c, args, typed)
	}
	return x.completeDrivePath(c, args, typed)
}

// completeDrivePath completes the path of a drive. If no drive matches the typed text, which may be a
// relative path, the shell completes file names.
func (x completer) completeDrivePath(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	paths, _ := x.query(drivePaths)(c, args, typed)
	return paths, cobra.ShellCompDirectiveDefault
}

// query completes the values that list gets from the server. After an error or a timeout, it offers
// nothing and prints nothing.
func (x completer) query(list func(context.Context, *cli.Endpoint) []string) cobra.CompletionFunc {
	return func(c *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(c.Context(), cmp.Or(x.p.CompletionTimeout, defaultCompletionTimeout))
		defer cancel()

		// The search for credentials cannot be canceled, and it blocks if it reads a drive that hangs.
		// The goroutine then ends with the process.
		result := make(chan []string, 1)
		go func() {
			var values []string
			if x.e.Resolve(x.p) == nil {
				values = list(ctx, x.e)
			}
			result <- values
		}()

		select {
		case values := <-result:
			return matching(values, typed), cobra.ShellCompDirectiveNoFileComp
		case <-ctx.Done():
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
	}
}

// matching returns the distinct values that start with typed. A tab starts a value's description.
func matching(values []string, typed string) []string {
	var matches []string
	seen := map[string]bool{"": true}
	for _, value := range values {
		if strings.HasPrefix(value, typed) && !seen[value] {
			matches = append(matches, value)
			seen[value] = true
		}
	}
	return matches
}

// enclose returns the values with a prefix and a suffix.
func enclose(prefix string, values []string, suffix string) []string {
	enclosed := make([]string, len(values))
	for i, value := range values {
		enclosed[i] = prefix + value + suffix
	}
	return enclosed
}

// fetch returns the response of a GET route, or an empty response after an error.
func fetch[T any](ctx context.Context, e *cli.Endpoint, path string) *T {
	response := new(T)
	if _, err := e.Send(ctx, cli.Request{Method: http.MethodGet, Path: path}, response); err != nil {
		return new(T)
	}
	return response
}

// namesOf returns the name of each item. It omits names with control characters, which the shell
// would split or display incorrectly.
func namesOf[T any](items []T, nameOf func(T) string) []string {
	var names []string
	for _, item := range items {
		if name := nameOf(item); !strings.ContainsFunc(name, unicode.IsControl) {
			names = append(names, name)
		}
	}
	return names
}

func bucketNames(ctx context.Context, e *cli.Endpoint) []string {
	return namesOf(fetch[adminapi.UsableBuckets](ctx, e, "buckets/mine").Buckets, func(b adminapi.UsableBucket) string { return b.Bucket })
}

func nodeNames(ctx context.Context, e *cli.Endpoint) []string {
	return namesOf(fetch[adminapi.NodeList](ctx, e, "nodes").Nodes, func(n adminapi.NodeStatus) string { return n.Name })
}

func zoneNames(ctx context.Context, e *cli.Endpoint) []string {
	return namesOf(fetch[adminapi.NodeList](ctx, e, "nodes").Nodes, func(n adminapi.NodeStatus) string { return n.Zone })
}

func remoteNames(ctx context.Context, e *cli.Endpoint) []string {
	return namesOf(fetch[adminapi.RemoteList](ctx, e, "remotes").Remotes, func(r adminapi.Remote) string { return r.Name })
}

func accountNames(ctx context.Context, e *cli.Endpoint) []string {
	return namesOf(fetch[adminapi.AccountList](ctx, e, "accounts").Accounts, func(a adminapi.AccountInfo) string { return a.Name })
}

func targetNames(ctx context.Context, e *cli.Endpoint) []string {
	return namesOf(fetch[adminapi.NotifyTargets](ctx, e, "notify/targets").Targets, func(t adminapi.NotifyTarget) string { return t.Name })
}

func namedKeyNames(ctx context.Context, e *cli.Endpoint) []string {
	return namesOf(fetch[adminapi.NamedKeys](ctx, e, "encryption-keys").Keys, func(k adminapi.NamedKey) string { return k.Name })
}

func drivePaths(ctx context.Context, e *cli.Endpoint) []string {
	return namesOf(fetch[adminapi.DriveList](ctx, e, "drives").Drives, func(d adminapi.DriveStatus) string { return d.Path })
}

// driveNumbers returns the numbers of the drives, with the node and path as their description.
func driveNumbers(ctx context.Context, e *cli.Endpoint) []string {
	var numbers []string
	for _, d := range fetch[adminapi.DriveList](ctx, e, "drives").Drives {
		if d.Number != nil {
			numbers = append(numbers, cobra.CompletionWithDesc(strconv.Itoa(*d.Number), cli.OneLine(d.Node+" "+d.Path)))
		}
	}
	return numbers
}
