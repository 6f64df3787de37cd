// Command ostraka is an S3-compatible object store that erasure-codes objects across drives.
//
// The packages in internal implement the command line. They turn flags into a configuration for
// package server, and print the responses of the admin API. They contain no storage logic. Only
// the command line reads the environment or exits the process.
//
//   - commands assembles the tree of commands, and runs a command line.
//   - serve runs a server.
//   - monitor, drives, buckets, accounts, replication and recovery each implement one section of
//     `ostraka admin --help`, and the other commands of that subject.
//   - cli contains what the commands have in common.
//   - simulation tests servers and commands in virtual time.
package main

import (
	"context"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/commands"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/serve"
)

// nextRelease is the number of the coming release. A build without a Git tag reports it.
const nextRelease = "v0.9.0"

// version is a Git tag or a commit that the linker sets. main replaces it with the result of
// versionOf.
var version = unknown

const unknown = "unknown"

// pseudoVersion matches the module versions that Go derives from a commit without a tag.
var pseudoVersion = regexp.MustCompile(`\d{14}-([0-9a-f]{12})(\+dirty)?$`)

func main() {
	info, _ := debug.ReadBuildInfo()
	version = versionOf(version, info)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	p := cli.Process{Name: filepath.Base(os.Args[0]), Version: version, Args: os.Args[1:], Environ: cli.Environ(),
		Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Interrupted: stop, Terminal: cli.Terminal}
	code := commands.Run(ctx, serve.AsService(p))
	stop()
	os.Exit(code)
}

// versionOf returns the tag of a build, or else nextRelease and the commit, such as
// v0.9.0-dev+0123abcd. It prefers the linker's value to the one that the Go toolchain recorded in
// info, which may be nil.
func versionOf(linked string, info *debug.BuildInfo) string {
	if linked == unknown && info != nil && strings.HasPrefix(info.Main.Version, "v") {
		linked = info.Main.Version
		if m := pseudoVersion.FindStringSubmatch(linked); m != nil {
			linked = m[1] + strings.Replace(m[2], "+", "-", 1)
		}
	}
	switch {
	case strings.HasPrefix(linked, "v"):
		return linked
	case linked == unknown:
		return nextRelease + "-dev"
	}
	return nextRelease + "-dev+" + linked
}
