// Package statefile reads the file of --apply, watches it and its secret files, and applies it.
package statefile

import (
	"crypto/sha256"
	"encoding/hex"
	"path/filepath"
	"slices"

	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
)

// File is the parsed file of --apply.
type File struct {
	state   *declare.State
	sum     string // SHA-256 of the normalized state
	secrets declare.Secrets
	watch   fileWatch // the file itself and its secret files
	// blanks describes the fields that appear in the file without a value, and were therefore left
	// out of state. It is nil if there are no such fields.
	blanks error
}

// DeclaresBuckets reports whether any account in the file has a bucket.
func (f *File) DeclaresBuckets() bool {
	hasBuckets := func(a declare.Account) bool { return len(a.Buckets) > 0 }
	return hasBuckets(f.state.Operator) || slices.ContainsFunc(f.state.Accounts, hasBuckets)
}

// Read reads the file of --apply. It returns nil if the flag is not set.
func Read(cfg *config.Server, getenv func(string) string) (*File, error) {
	if cfg.Apply == "" {
		return nil, nil
	}
	dir := filepath.Dir(cfg.Apply)
	f := &File{secrets: declare.SecretsOf(getenv, dir)}
	f.watch.add(cfg.Apply)
	raw, err := declare.ReadFile(cfg.Apply)
	if err != nil {
		return nil, err
	}
	if f.state, f.blanks, err = declare.ParseSkippingBlanks(raw); err != nil {
		return nil, errs.E("server", errs.Invalid, "--apply "+cfg.Apply+": "+errs.Public(err))
	}
	for _, r := range f.state.References() {
		if path, ok := r.File(dir); ok {
			f.watch.add(path)
		}
	}
	raw, err = f.state.Encode("")
	sum := sha256.Sum256(raw)
	f.sum = hex.EncodeToString(sum[:])
	return f, err
}
