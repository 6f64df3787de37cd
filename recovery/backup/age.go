package backup

import (
	"bytes"
	"errors"
	"io"
	"os"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/secretfile"
)

// Encrypt encrypts a backup file to age public keys (https://age-encryption.org/v1).
func Encrypt(file []byte, publicKeys []string) ([]byte, error) {
	const op = "backup.Encrypt"
	//lint:ignore SA1019 Most existing keys are X25519. This function also accepts post-quantum ones.
	recipients, err := age.ParseRecipients(trimLines(strings.Join(publicKeys, "\n")))
	if err != nil { // The cause could quote a private key.
		return nil, errs.E(op, errs.Invalid, "--backup-recipient must be an age public key, which starts with age1; `age-keygen` creates one")
	}
	var out bytes.Buffer
	w, err := age.Encrypt(&out, recipients...)
	if err != nil {
		return nil, &errs.Error{Op: op, Kind: errs.Invalid, Msg: "cannot encrypt to the keys of --backup-recipient", Err: err}
	}
	_, err = w.Write(file)
	err = errors.Join(err, w.Close())
	return out.Bytes(), err
}

// ReadFile returns the text of a backup file. If the file is encrypted with age, identityFile must contain
// a matching private key.
func ReadFile(path, identityFile string) ([]byte, error) {
	bad := func(msg string, err error) ([]byte, error) {
		return nil, &errs.Error{Op: "backup.ReadFile", Kind: errs.Invalid, Msg: msg, Err: err}
	}
	raw, err := os.ReadFile(path)
	if err != nil {
		return bad("cannot read the backup", err)
	}
	var encrypted io.Reader = bytes.NewReader(raw)
	if !bytes.HasPrefix(raw, []byte("age-encryption.org/")) {
		text, err := decodeText(raw)
		if err != nil || !bytes.HasPrefix(bytes.TrimSpace(text), []byte(armor.Header)) {
			return text, err
		}
		encrypted = armor.NewReader(bytes.NewReader(text))
	}
	if identityFile == "" {
		return bad("the backup is encrypted: pass the file with your age private key as --identity", nil)
	}
	keys, err := secretfile.ReadText(identityFile)
	if err != nil {
		return bad("cannot read the --identity file", err)
	}
	identities, err := age.ParseIdentities(trimLines(string(keys)))
	if err != nil { // The cause could quote a private key.
		return bad("the --identity file must contain an unencrypted age private key, which starts with AGE-SECRET-KEY-", nil)
	}
	plain, err := age.Decrypt(encrypted, identities...)
	if err == nil {
		raw, err = io.ReadAll(plain)
	}
	if err != nil {
		return bad("cannot decrypt the backup", err)
	}
	return decodeText(raw)
}

// trimLines removes the white space around each line, which age does not accept around a key.
func trimLines(text string) io.Reader {
	trimmed := new(bytes.Buffer)
	for line := range strings.Lines(text) {
		trimmed.WriteString(strings.TrimSpace(line) + "\n")
	}
	return trimmed
}

// Load reads and parses a backup file. See ReadFile.
func Load(path, identityFile string) (*Backup, error) {
	raw, err := ReadFile(path, identityFile)
	if err != nil {
		return nil, err
	}
	return Parse(raw)
}
