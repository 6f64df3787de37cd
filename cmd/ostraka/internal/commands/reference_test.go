//go:build linux || darwin

package commands

import (
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

var update = flag.Bool("update", false, "regenerate docs/reference/cli.md")

const cliReference = "../../../../docs/reference/cli.md"

const cliIntro = `# CLI reference

<!-- Generated from the help texts in cmd/ostraka/internal by "make docs". Do not edit. -->

This page lists every command and flag. Run a command with ~--help~ to see the same text. To
choose among similar commands, see [Checking a deployment](../operations/running.md#checking-a-deployment)
and [Choosing a procedure](../operations/recovery.md#choosing-a-procedure).

- The flags of ~server~, ~gateway~ and ~node~ are described in [Configuration](configuration.md).
- All ~admin~ commands accept the connection flags of [~ostraka admin~](#ostraka-admin), and use
  its exit codes.
- ~ostraka completion SHELL~ prints a completion script for bash, zsh, fish or PowerShell.
- The Windows build does not include ~server~, ~gateway~, ~node~, ~health~, ~move-metadata~,
  ~repair~ and ~salvage~.

`

func TestCLIReferenceIsUpToDate(t *testing.T) {
	root := Root(cli.Process{Stdout: io.Discard, Stderr: io.Discard})
	var page strings.Builder
	page.WriteString(strings.ReplaceAll(cliIntro, "~", "`"))
	writeSubcommands(&page, root)
	for _, c := range root.Commands() {
		writeCommand(&page, c, 2)
	}
	want := strings.TrimSuffix(page.String(), "\n")
	if *update {
		if err := os.WriteFile(cliReference, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(cliReference); err != nil || string(got) != want {
		t.Errorf("%s is out of date (read error: %v): run make docs", cliReference, err)
	}
}

func TestServerHelpGroupsEveryFlagBySubject(t *testing.T) {
	for _, name := range []string{"server", "gateway", "node"} {
		var out strings.Builder
		root := Root(cli.Process{Args: []string{name, "--help"}, Stdout: &out, Stderr: io.Discard})
		c, err := root.ExecuteC()
		if err != nil {
			t.Fatal(err)
		}
		_, flags, _ := strings.Cut(out.String(), "\nGeneral flags:\n")
		general, _, _ := strings.Cut(flags, "\n\n")
		_, cluster, _ := strings.Cut(flags, "\nCluster flags:\n")
		if cluster, _, _ = strings.Cut(cluster, "\n\n"); !strings.Contains(cluster, " --advertise ") {
			t.Errorf("%s --help has no cluster section:\n%s", name, &out)
		}
		c.Flags().VisitAll(func(f *pflag.Flag) {
			usage := regexp.MustCompile(" --" + f.Name + `[ \[]`) // A boolean flag continues with [=true|false].
			if listed := usage.MatchString(flags); listed == f.Hidden {
				t.Errorf("%s --help: --%s is listed: %v, hidden: %v", name, f.Name, listed, f.Hidden)
			}
			if f.Name != "config" && f.Name != "help" && usage.MatchString(general) {
				t.Errorf("%s --help: --%s has no subject", name, f.Name)
			}
		})
	}
}

// writeCommand writes the sections of c and its subcommands, starting at the given heading level.
func writeCommand(w io.Writer, c *cobra.Command, level int) {
	if c.Hidden {
		return
	}
	fmt.Fprintf(w, "%s %s\n\n%s.\n\n", strings.Repeat("#", level), c.CommandPath(), c.Short)
	if !c.HasAvailableSubCommands() || strings.Contains(c.Use, " ") {
		fmt.Fprintf(w, "```text\n%s\n```\n\n", c.UseLine())
	}
	if c.Long != "" {
		for paragraph := range strings.SplitSeq(c.Long, "\n\n") {
			if strings.HasPrefix(paragraph, "  ") && !strings.HasPrefix(paragraph, "  - ") {
				paragraph = "```text\n" + unindent(paragraph) + "\n```"
			}
			fmt.Fprintf(w, "%s\n\n", unindent(paragraph))
		}
	}
	if len(c.Aliases) > 0 {
		fmt.Fprintf(w, "Alias: `%s`\n\n", strings.Join(c.Aliases, "`, `"))
	}
	if c.Flags().Lookup("node-address") != nil {
		fmt.Fprint(w, "For the flags, see [Configuration](configuration.md#settings).\n\n")
	} else {
		writeFlags(w, c.NonInheritedFlags())
	}
	if c.Example != "" {
		fmt.Fprintf(w, "Example:\n\n```sh\n%s\n```\n\n", unindent(c.Example))
	}
	writeSubcommands(w, c)
	for _, sub := range c.Commands() {
		writeCommand(w, sub, level+1)
	}
}

func writeSubcommands(w io.Writer, c *cobra.Command) {
	if !c.HasAvailableSubCommands() {
		return
	}
	fmt.Fprint(w, "| Command | Description |\n| --- | --- |\n")
	for _, sub := range c.Commands() {
		if !sub.Hidden {
			fmt.Fprintf(w, "| [`%s`](#%s) | %s |\n", sub.Name(), strings.ReplaceAll(sub.CommandPath(), " ", "-"), sub.Short)
		}
	}
	fmt.Fprintln(w)
}

func writeFlags(w io.Writer, fs *pflag.FlagSet) {
	if !fs.HasAvailableFlags() {
		return
	}
	fmt.Fprint(w, "| Flag | Description |\n| --- | --- |\n")
	fs.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		name := strings.TrimSpace("--" + f.Name + " " + value)
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		switch f.DefValue {
		case "", "false", "0", "[]":
		default:
			usage += " (default `" + strings.Trim(f.DefValue, "[]") + "`)"
		}
		fmt.Fprintf(w, "| `%s` | %s |\n", name, strings.ReplaceAll(usage, "|", `\|`))
	})
	fmt.Fprintln(w)
}

// unindent removes the two spaces by which help texts indent examples and lists.
func unindent(text string) string {
	return strings.ReplaceAll(strings.TrimPrefix(text, "  "), "\n  ", "\n")
}
