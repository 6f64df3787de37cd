package declare

import (
	"context"
	"fmt"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/secretfile"
)

// This file exports a state together with its secrets.

// SecretsDirectory is the directory of an Archive's secret files, relative to its state file.
const SecretsDirectory = "secrets"

const archiveComment = `Exported by ostraka export-backup. Apply this file with ostraka admin apply.
Its secrets are in the directory secrets, which must stay beside it.`

// maxFileName limits the name of a secret file in bytes, without its suffix. File systems allow 255.
const maxFileName = 200

// Archive is a state file with the secret files that it refers to.
type Archive struct {
	State   []byte
	Secrets map[string]string // the contents of the files in SecretsDirectory, by name
	// Problems describes the secrets that no file can supply. The state refers to them by a variable.
	Problems []string

	taken map[string]bool // the names in lower case, because some file systems ignore the case
}

// ExportWithSecrets is like Export, but also returns the secrets of access keys and notification
// targets, and declares the account limits and the remotes. No API may return its result.
func (s *Store) ExportWithSecrets(ctx context.Context) (*Archive, error) {
	state, err := s.exportState(ctx, true)
	if err != nil {
		return nil, err
	}
	ids := map[string]string{}
	for account, err := range s.People.Accounts() {
		if err != nil {
			return nil, err
		}
		if account.ID != s.People.Operator().ID {
			ids[account.Name] = account.ID
		}
	}
	ids[state.Operator.Name] = s.People.Operator().ID

	archive := &Archive{Secrets: map[string]string{}, taken: map[string]bool{}}
	for _, account := range state.all() {
		s.archiveKeys(archive, account.Keys)
		for _, user := range account.Users {
			s.archiveKeys(archive, user.Keys)
		}
		for i := range account.Targets {
			if err := s.archiveTarget(archive, ids[account.Name], &account.Targets[i]); err != nil {
				return nil, err
			}
		}
	}
	archive.State, err = state.Encode(archiveComment)
	return archive, err
}

func (s *Store) archiveKeys(archive *Archive, keys []Key) {
	for i := range keys {
		key := &keys[i]
		secret, err := s.People.ExportSecret(key.ID)
		if err != nil {
			archive.Problems = append(archive.Problems, "access key "+key.ID+": cannot read its secret: "+errs.Public(err))
			continue
		}
		key.Secret = archive.add("access key "+key.ID, key.Secret, secret)
	}
}

func (s *Store) archiveTarget(archive *Archive, account string, t *Target) error {
	stored, err := s.Targets.Get(account, t.Name)
	if err != nil {
		return err
	}
	thing := targetKind + " " + t.Name
	if mayContainSecret(stored.URL) {
		t.URL = string(archive.add(thing, Reference(t.URL), stored.URL))
	}
	if t.Secret != "" {
		t.Secret = archive.add(thing, t.Secret, string(stored.Token))
	}
	if t.Key != "" {
		t.Key = archive.add(thing, t.Key, string(stored.Key))
	}
	return nil
}

// add adds a file for the secret that an exported variable stands for, and returns the new reference.
func (a *Archive) add(thing string, exported Reference, secret string) Reference {
	base := strings.TrimPrefix(string(exported), "env:SECRET_")
	base = base[:min(len(base), maxFileName)]
	name := base
	for n := 2; a.taken[strings.ToLower(name)]; n++ {
		name = fmt.Sprintf("%s.%d", base, n)
	}
	a.taken[strings.ToLower(name)] = true
	a.Secrets[name] = secret

	// Applying the file would silently set another secret, because white space around it is ignored.
	parsed, err := secretfile.Parse([]byte(secret))
	if isAltered := err != nil || parsed != secret; isAltered && !isPEM(secret) {
		a.Problems = append(a.Problems, fmt.Sprintf("%s: a file cannot supply its secret exactly: set %s to the contents of %s/%s",
			thing, strings.TrimPrefix(string(exported), "env:"), SecretsDirectory, name))
		return exported
	}
	return Reference("file:" + SecretsDirectory + "/" + name)
}
