package declare

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/secretfile"
)

// Reference is the location of a secret: env:NAME or file:PATH. In a State imported from MinIO,
// references are keys of Imported.Secrets.
type Reference string

func (r Reference) valid() bool {
	kind, at, _ := strings.Cut(string(r), ":")
	return (kind == "env" || kind == "file") && at != "" && !strings.ContainsAny(at, "\x00\r\n")
}

// File returns the path of the file that r refers to, or false if r refers to something else. A
// relative path starts at directory.
func (r Reference) File(directory string) (path string, ok bool) {
	if path, ok = strings.CutPrefix(string(r), "file:"); ok && !filepath.IsAbs(path) {
		path = filepath.Join(directory, path)
	}
	return path, ok
}

// Secrets resolves a reference. Its error has kind NotFound if the secret does not exist.
type Secrets func(r Reference) (string, error)

// maxSecret limits the size of a secret in bytes.
const maxSecret = 4 << 10

// maxPEM limits the size of a file in PEM format in bytes.
const maxPEM = 32 << 10

// SecretsOf resolves references from the environment through getenv, and from files. Relative paths
// start at directory.
func SecretsOf(getenv func(string) string, directory string) Secrets {
	return func(r Reference) (string, error) {
		kind, at, _ := strings.Cut(string(r), ":")
		if kind == "env" {
			if s := getenv(at); s != "" {
				return s, nil
			}
			return "", noSecret(kind, at)
		}
		at, _ = r.File(directory)
		s, err := secretfile.Read(at)
		if errors.Is(err, os.ErrNotExist) {
			return "", noSecret(kind, at)
		}
		switch {
		case err != nil:
			return "", &errs.Error{Op: "declare.Secrets", Kind: errs.Invalid, Msg: "cannot read a secret file", Err: err}
		case isPEM(s) && len(s) <= maxPEM: // a certificate, a key or NATS credentials
		case s == "" || len(s) > maxSecret || strings.ContainsAny(s, "\x00\r\n"):
			return "", errs.E("declare.Secrets", errs.Invalid, "a secret file must contain only the secret, on one line: "+at)
		}
		return s, nil
	}
}

func noSecret(kind, at string) error {
	if kind == "env" {
		return errs.E("declare.Secrets", errs.NotFound, "the environment variable "+at+" is not set")
	}
	return errs.E("declare.Secrets", errs.NotFound, "secret file not found: "+at)
}

// SecretsIn resolves references from a map.
func SecretsIn(m map[Reference]config.Secret) Secrets {
	return func(r Reference) (string, error) {
		if s := m[r]; s != "" {
			return string(s), nil
		}
		kind, at, _ := strings.Cut(string(r), ":")
		return "", noSecret(kind, at)
	}
}

// References returns the state's secret references in declaration order.
func (s *State) References() (list []Reference) {
	add := func(keys []Key) {
		for _, k := range keys {
			list = append(list, k.Secret)
		}
	}
	for _, a := range s.all() {
		add(a.Keys)
		for _, u := range a.Users {
			add(u.Keys)
		}
		for _, t := range a.Targets {
			list = append(list, t.references()...)
		}
	}
	return list
}

// all returns all accounts, starting with the operator account.
func (s *State) all() []*Account {
	list := []*Account{&s.Operator}
	for i := range s.Accounts {
		list = append(list, &s.Accounts[i])
	}
	return list
}

// ReadFile returns the bytes of a state file or of an export of MinIO.
func ReadFile(name string) ([]byte, error) {
	const op = "declare.ReadFile"
	f, err := os.Open(name)
	if err != nil {
		return nil, &errs.Error{Op: op, Kind: errs.Invalid, Msg: name + " cannot be read", Err: err}
	}
	defer f.Close()
	raw, err := io.ReadAll(io.LimitReader(f, MaxFile+1))
	if err != nil {
		return nil, &errs.Error{Op: op, Kind: errs.Invalid, Msg: name + " cannot be read", Err: err}
	}
	return raw, nil
}
