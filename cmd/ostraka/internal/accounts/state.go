package accounts

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/replication"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/textenc"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// stateTimeout limits how long applying a state file can take. Each change takes a few
// milliseconds, and a file can require many.
const stateTimeout = time.Hour

func applyCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, sure, prune, dry bool
	var root string
	c := &cobra.Command{
		Use:   "apply FILE",
		Short: "Apply a file that declares accounts, users, policies and buckets",
		Long: `Creates and updates accounts, users, policies and buckets to match the state file FILE (see
docs/guides/declared-state.md). The command is idempotent: it does not write items that already
match, and it keeps items that the file does not mention.

FILE can also be the ZIP written by "mc admin cluster iam export". The command then imports
MinIO's users, groups, policies and service accounts, with their access keys.

A state file contains no secrets. Instead, it refers to each secret as env:NAME (an environment
variable) or file:PATH (a file). The command reads these variables and files on the machine where
you run it.

--prune deletes items that the file does not mention. If the file omits a whole section, such as
users, no items of that kind are deleted. The command first lists the items to delete and asks for
confirmation. A bucket that contains objects is never deleted. With a file from
"ostraka admin export --complete", it also closes the accounts that the file does not mention, makes
the kept buckets private, and removes the passwords and secret keys that were set after the export.
Keys and users that were disabled after the export stay disabled.`,
		Example: `  ostraka admin apply state.yaml --dry-run
  ostraka admin apply state.yaml
  ostraka admin apply old-iam-info.zip --minio-root minioadmin`,
		Args: cli.Exactly(1, "missing argument: state file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			q, notes, zip, err := stateRequest(p, args[0], root)
			if err == nil && root != "" && !zip {
				err = errs.E("admin", errs.Invalid, "--minio-root requires a ZIP from `mc admin cluster iam export`, but "+args[0]+" is not a ZIP file")
			}
			if err != nil {
				return err
			}
			if zip {
				q, notes = replication.PreferWorkingImport(args[0], root, q, notes, func(trial *adminapi.StateRequest, r *declare.Report) error {
					_, err := e.Send(cmd.Context(), cli.Request{Method: http.MethodPost, Path: "state/apply", Body: trial, Timeout: stateTimeout}, r)
					return err
				})
			}
			for _, n := range notes {
				fmt.Fprintln(p.Stderr, "note:", n)
			}
			if e.InTheClear() && len(q.Secrets) > 0 {
				fmt.Fprintln(p.Stderr, "ostraka: warning: secrets are sent unencrypted; use HTTPS, or run this command on the server")
			}
			send := func(final bool) (*declare.Report, error) {
				r := new(declare.Report)
				raw, err := e.Send(cmd.Context(), cli.Request{Method: http.MethodPost, Path: "state/apply", Body: q, Timeout: stateTimeout}, r)
				if err == nil && asJSON && final {
					_, err = p.Stdout.Write(raw)
				}
				return r, err
			}
			if prune && !dry {
				if err := p.MayGoOn(sure, asJSON); err != nil {
					return err
				}
			}
			if prune { // A dry run tries the removals too, because they can fail.
				q.DryRun, q.Prune = true, true
				r, err := send(false)
				if err != nil {
					return err
				}
				for _, x := range r.Removals {
					if x.Stays == "" {
						q.Remove = append(q.Remove, x.Thing)
					}
				}
				if !dry {
					if err = printRemovals(p.Stderr, r.Removals); err == nil && len(q.Remove) > 0 {
						err = p.Ask(sure)
					}
				}
				if err != nil {
					return err
				}
			}
			q.DryRun, q.Prune = dry, dry && prune
			r, err := send(true)
			if err != nil {
				return err
			}
			if !asJSON {
				for i := range r.Changes {
					if zip { // The line numbers refer to a generated file that the user never sees.
						r.Changes[i].Line = 0
					}
				}
				err = printReport(p.Stdout, r)
			}
			if err == nil && r.Failed > 0 {
				text := "%d of %d changes failed; fix the errors and apply the file again"
				if dry {
					text = "%d of %d changes would fail"
				}
				err = errs.E("admin", errs.Internal, fmt.Sprintf(text, r.Failed, len(r.Changes)))
			}
			return err
		},
	}
	c.Flags().BoolVar(&dry, "dry-run", false, "show the changes without making them")
	c.Flags().BoolVar(&prune, "prune", false, "delete items that the file does not mention, after confirmation")
	c.Flags().BoolVarP(&sure, "yes", "y", false, "do not ask for confirmation; required with --prune outside a terminal")
	c.Flags().StringVar(&root, "minio-root", "", "`NAME` of MinIO's root user; its service accounts become keys of an administrator")
	return cli.JSONFlag(c, &asJSON)
}

// stateRequest reads a state file and the secrets that it refers to. If the file is a MinIO export,
// zip is true and notes describes the import.
func stateRequest(p cli.Process, name, root string) (q *adminapi.StateRequest, notes []string, zip bool, err error) {
	raw, err := declare.ReadFile(name)
	if err != nil {
		return nil, nil, false, err
	}
	if declare.IsZip(raw) {
		q, notes, err = replication.ImportRequest(declare.FromMinIO(raw, root))
		return q, notes, true, err
	}

	text, err := textenc.Decode(raw) // The request is JSON, which can carry only UTF-8.
	if err != nil {
		return nil, nil, false, errs.E("admin", errs.Invalid, name+": "+errs.Public(err))
	}
	s, err := declare.Parse(raw)
	if err != nil {
		return nil, nil, false, errs.E("admin", errs.Invalid, name+": "+errs.Public(err))
	}
	q = &adminapi.StateRequest{File: string(text), Secrets: map[declare.Reference]config.Secret{}}
	secrets := declare.SecretsOf(p.Getenv, filepath.Dir(name))
	for _, r := range s.References() {
		secret, err := secrets(r)
		if err == nil {
			q.Secrets[r] = config.Secret(secret)
		} else if !errs.Is(err, errs.NotFound) {
			// A secret is required only for a new key, and the server reports that case.
			return nil, nil, false, err
		}
	}
	return q, nil, false, nil
}

func printRemovals(w io.Writer, list []declare.Removal) error {
	var text strings.Builder
	for _, x := range list {
		if x.Stays != "" {
			fmt.Fprintf(&text, "not in the file, but kept: %s: %s\n", x.Thing, x.Stays)
		} else {
			fmt.Fprintf(&text, "not in the file, to be removed: %s\n", x.Thing)
		}
	}
	_, err := io.WriteString(w, text.String())
	return err
}

func printReport(w io.Writer, r *declare.Report) error {
	var text strings.Builder
	for _, c := range r.Changes {
		fmt.Fprintln(&text, c)
	}
	for _, n := range r.Notes {
		fmt.Fprintln(&text, "note:", n)
	}
	switch n := len(r.Changes) - r.Failed; {
	case len(r.Changes) == 0 && len(r.Removals) > 0:
		text.WriteString("all items in the file are up to date\n")
	case len(r.Changes) == 0:
		text.WriteString("everything is up to date\n")
	case r.DryRun:
		fmt.Fprintf(&text, "%d changes would be made; nothing was changed\n", n)
	default:
		fmt.Fprintf(&text, "%d changes were made\n", n)
	}
	if err := printRemovals(w, r.Removals); err != nil {
		return err
	}
	_, err := io.WriteString(w, text.String())
	return err
}

func exportCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var file, zip, root, secrets string
	var complete, asJSON bool
	c := &cobra.Command{
		Use:   "export [--complete] [--file FILE]",
		Short: "Export accounts, users, policies and buckets as a state file",
		Long: `Writes the current configuration as a state file, which you can apply to this or another
deployment with "ostraka admin apply". The file contains no objects and no secrets. In place of
each secret key, the file has the name of an environment variable. You need to set that variable
only if you apply the file to a deployment where the access key does not exist yet.

With --complete, the file also declares the settings that are absent, the account limits and the
remotes. If you later apply it with --prune, the command undoes the changes to all of these. Save
such a file outside the deployment, so that you can recover from stolen root keys.

With --minio, the command converts a ZIP from "mc admin cluster iam export" without contacting a
server, so that you can review and edit the result before you apply it.`,
		Example: `  ostraka admin export --file state.yaml
  ostraka admin export --complete --file saved-state.yaml
  ostraka admin export --minio old-iam-info.zip --file state.yaml --secrets secrets.env`,
		Args: cli.Exactly(0, "export takes no argument; use --file to specify the output file"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if zip == "" && (root != "" || secrets != "") {
				return errs.E("admin", errs.Invalid, "--minio-root and --secrets require --minio; to save the secrets of an Ostraka deployment, use `ostraka admin backup`")
			}
			if zip != "" && complete {
				return errs.E("admin", errs.Invalid, "use either --complete or --minio")
			}
			var text string
			if zip != "" {
				var err error
				if text, err = fromMinIO(p, zip, root, secrets); err != nil {
					return err
				}
			} else {
				var a adminapi.StateFile
				q := cli.Request{Method: http.MethodGet, Path: "state"}
				if complete {
					q.Query = url.Values{"complete": {"true"}}
				}
				if _, err := e.Send(cmd.Context(), q, &a); err != nil {
					return err
				}
				text = a.File
			}
			if file != "" {
				if err := vfsx.ReplacePrivate(file, text); err != nil {
					return &errs.Error{Op: "admin", Kind: errs.Invalid, Msg: "cannot write the state to " + file, Err: err}
				}
				if asJSON {
					return cli.PrintWrittenFile(p.Stdout, file, text)
				}
				return nil
			}
			if asJSON {
				return json.NewEncoder(p.Stdout).Encode(adminapi.StateFile{File: text})
			}
			_, err := io.WriteString(cli.Unescaped(p.Stdout), text)
			return err
		},
	}
	c.Flags().StringVar(&file, "file", "", "write the state to `FILE` instead of standard output")
	c.Flags().BoolVar(&asJSON, "json", false, "print a JSON object with the state's text or, with --file, the file's path and size")
	c.Flags().BoolVar(&complete, "complete", false, "also declare absent settings, so that \"apply --prune\" undoes later changes")
	c.Flags().StringVar(&zip, "minio", "", "convert this `ZIP` from \"mc admin cluster iam export\" instead of contacting a server")
	c.Flags().StringVar(&root, "minio-root", "", "`NAME` of MinIO's root user; its service accounts become keys of an administrator")
	c.Flags().StringVar(&secrets, "secrets", "", "write the ZIP's secrets to `FILE` as shell exports, readable only by you")
	return c
}

// fromMinIO converts a MinIO export to a state file. If secrets is not empty, it writes the secret
// keys to the file with that name.
func fromMinIO(p cli.Process, zip, root, secrets string) (string, error) {
	raw, err := declare.ReadFile(zip)
	if err != nil {
		return "", err
	}
	m, err := declare.FromMinIO(raw, root)
	if err != nil {
		return "", err
	}
	if secrets != "" {
		var text strings.Builder
		for _, r := range m.State.References() {
			fmt.Fprintf(&text, "export %s='%s'\n", strings.TrimPrefix(string(r), "env:"), cli.ShellQuoted(string(m.Secrets[r])))
		}
		if err := cli.ReplaceFile(p, secrets, text.String()); err != nil {
			return "", err
		}
	}
	out, err := m.State.Encode("Converted from a MinIO export. Apply this file with ostraka admin apply.\n" + strings.Join(m.Notes, "\n"))
	return string(out), err
}
