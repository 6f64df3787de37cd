package config

import (
	"encoding/base64"
	"errors"
	"io/fs"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
)

// These variables hold the keys that wrap the master keys. Each also has a _FILE form.
const (
	WrappingKeyVariable         = "MINIO_KMS_SECRET_KEY"
	PreviousWrappingKeyVariable = "MINIO_KMS_SECRET_KEY_PREVIOUS"
)

const (
	wrappingKeySize = 32
	// imageKeyFile is the value of MINIO_KMS_SECRET_KEY_FILE in MinIO's container image. The file
	// exists only if the user has mounted it.
	imageKeyFile = "kms_master_key"
)

// WrappingKeys are the keys that encrypt the master keys on the drives. Each is empty, or has 32
// bytes. Previous only decrypts, while the key is being changed.
type WrappingKeys struct {
	Current, Previous Secret
	// Problem explains why Current is empty although its variable is set.
	Problem string
}

// IsSet reports whether the variable of the current key is set, even if its value is unusable.
func (k WrappingKeys) IsSet() bool { return k.Current != "" || k.Problem != "" }

// ReadWrappingKeys returns the wrapping keys that an environment specifies.
func ReadWrappingKeys(environ []string, read func(name string) ([]byte, error)) (WrappingKeys, error) {
	m := readMinIOSources(Sources{Environ: environ, Read: read}, new(Server), origins{})
	return m.readWrappingKeys()
}

// applyWrappingKeys sets Server.WrappingKeys, also outside MinIO compatibility mode: a store that
// has left the mode still needs its key, and a joining node does not know the mode yet.
//
// An unusable value prevents only a start on new drives, which would get the master keys in plaintext.
// An existing store may not need the key, and names the variable if it does.
func (m *minioSources) applyWrappingKeys() error {
	if m.s.Role == GatewayRole {
		return nil
	}
	keys, err := m.readWrappingKeys()
	m.s.WrappingKeys = keys
	if err == nil {
		return nil
	}
	isNew := m.Inspect != nil && len(m.s.Drives) > 0 && m.Inspect(m.s.Drives) == DrivesNew
	if isNew && m.s.MasterKeyFile == "" {
		return err
	}
	m.warn("%s; the variable was ignored", errs.Public(err))
	return nil
}

// readWrappingKeys returns the keys that are valid, even if it also returns an error.
func (m *minioSources) readWrappingKeys() (WrappingKeys, error) {
	current, currentErr := m.readWrappingKey(WrappingKeyVariable)
	previous, previousErr := m.readWrappingKey(PreviousWrappingKeyVariable)
	keys := WrappingKeys{Current: current, Previous: previous}
	if currentErr != nil {
		keys.Problem = errs.Public(currentErr)
		return keys, currentErr
	}
	return keys, previousErr
}

// readWrappingKey parses a variable of the form NAME:BASE64. The name is not used.
func (m *minioSources) readWrappingKey(variable string) (Secret, error) {
	value, err := m.credential(variable)
	if errors.Is(err, fs.ErrNotExist) && m.vars[variable+"_FILE"] == imageKeyFile {
		return "", nil
	}
	if err != nil || value == "" {
		return "", err
	}

	_, encoded, _ := strings.Cut(value, ":")
	key, err := base64.StdEncoding.DecodeString(strings.TrimSpace(encoded))
	if err != nil || len(key) != wrappingKeySize {
		return "", errs.E("config.Load", errs.Invalid, variable+" must have the form NAME:KEY without quotes, where KEY is 32 bytes in Base64")
	}
	return Secret(key), nil
}

// isWrappingVariable reports whether applyWrappingKeys reads the variable with the given name.
func isWrappingVariable(name string) bool {
	name = strings.TrimSuffix(name, "_FILE")
	return name == WrappingKeyVariable || name == PreviousWrappingKeyVariable
}
