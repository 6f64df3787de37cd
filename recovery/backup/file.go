// Package backup defines the file format of control plane backups, and restores a backup into a
// cluster.
//
// Read it in this order: file.go (the format), restore.go (restoring into a running cluster),
// recovery.go and extract.go (the recovery file on each drive), request.go (staging a restore on drives
// that have lost their control plane), and compose.go (the state that such a restore starts from).
//
// # File format
//
//	ostraka-backup 1
//	human-readable text, which the parser ignores
//	data
//	lines of base64: the gzip-compressed contents
//	sha256 64 hex digits: the checksum of the decoded lines
//
// The contents are numbered fields (see package fields):
//
//	1  the creation time, in Unix seconds
//	2  the control plane state, in the encoding that nodes exchange (cluster.State)
//	3  the master keys, in the format of --master-key-file
//	4  the ID of the operator's account: 12 digits
//	5  the canonical ID of that account
package backup

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/internal/textenc"
)

const (
	title       = "ostraka-backup 1"
	lineBytes   = 90      // bytes of data per line of 120 characters
	maxContents = 1 << 30 // bytes
)

// Operator identifies the operator's account. It is derived from the cluster ID, so it differs in
// every cluster.
type Operator struct {
	Number    string // 12 digits
	Canonical string // 64 hex digits
}

// Backup is a snapshot of the control plane, including all its secrets.
type Backup struct {
	Made     time.Time
	State    *cluster.State
	Keys     *crypt.Keyring // nil if the cluster had no master keys
	Operator Operator
}

// Encode returns the contents of the backup file.
func (b *Backup) Encode() []byte {
	plain := fields.AppendUint(nil, 1, uint64(b.Made.Unix()))
	plain = fields.AppendBytes(plain, 2, b.State.Encode())
	if b.Keys != nil {
		plain = fields.AppendBytes(plain, 3, b.Keys.Encode())
	}
	plain = fields.AppendString(fields.AppendString(plain, 4, b.Operator.Number), 5, b.Operator.Canonical)
	var packed, out bytes.Buffer
	z := gzip.NewWriter(&packed)
	z.Write(plain) // Writes to a buffer cannot fail.
	z.Close()
	fmt.Fprintf(&out, `%s

This is a backup of the control plane of cluster %s, taken at %s. It contains %d buckets
with their configuration, all accounts, users, policies and access keys, and the master keys. It contains no objects.

ANYONE WHO HAS THIS FILE CAN READ AND CHANGE ALL DATA. Protect it like a private key. To restore it, run

    ostraka admin restore FILE

data
`, title, disk.ID(b.State.ClusterID), b.Made.UTC().Format(time.RFC3339), len(b.State.Buckets()))
	for rest := packed.Bytes(); len(rest) > 0; {
		n := min(lineBytes, len(rest))
		out.WriteString(base64.StdEncoding.EncodeToString(rest[:n]))
		out.WriteByte('\n')
		rest = rest[n:]
	}
	sum := sha256.Sum256(packed.Bytes())
	fmt.Fprintf(&out, "sha256 %s\n", hex.EncodeToString(sum[:]))
	return out.Bytes()
}

var format = fields.Format{Op: "backup.Parse", Malformed: errs.Invalid}

// decodeText returns the text of a backup file as UTF-8.
func decodeText(file []byte) ([]byte, error) {
	text, err := textenc.Decode(file)
	if err != nil {
		return nil, errs.E("backup.Parse", errs.Invalid, "the backup is damaged or has the wrong encoding: "+errs.Public(err))
	}

	// The output of `ostraka admin backup --json` must be as good as the backup that it contains.
	var response struct {
		Backup string `json:"secret_backup"`
	}
	if json.Unmarshal(text, &response) == nil && response.Backup != "" {
		return []byte(response.Backup), nil
	}
	return text, nil
}

// Parse parses a backup file. It tolerates line endings that an editor or a mail program has
// changed. The error is of kind Invalid, or Unsupported if a newer version wrote the contents.
func Parse(file []byte) (*Backup, error) {
	bad := func(text string) (*Backup, error) { return nil, errs.E("backup.Parse", errs.Invalid, text) }
	text, err := decodeText(file)
	if err != nil {
		return nil, err
	}

	var packed []byte
	began, data, broken, sum := false, false, false, ""
	for line := range bytes.Lines(text) {
		line = bytes.TrimSpace(line)
		switch {
		case !began && len(line) == 0:
		case !began && string(line) != title:
			return bad("the file is not a control plane backup, or was written by a newer version")
		case !began:
			began = true
		case !data:
			data = string(line) == "data"
		case bytes.HasPrefix(line, []byte("sha256 ")):
			sum = string(line[7:])
		case sum == "":
			n := len(packed)
			packed = append(packed, make([]byte, base64.StdEncoding.DecodedLen(len(line)))...)
			m, err := base64.StdEncoding.Decode(packed[n:], line)
			packed, broken = packed[:n+m], broken || err != nil
		}
	}
	switch is := sha256.Sum256(packed); {
	case !began:
		return bad("the backup is empty")
	case sum == "":
		return bad("the backup is truncated")
	case broken || sum != hex.EncodeToString(is[:]):
		return bad("the backup is damaged: checksum mismatch")
	}
	z, err := gzip.NewReader(bytes.NewReader(packed))
	var plain []byte
	if err == nil {
		plain, err = io.ReadAll(io.LimitReader(z, maxContents))
	}
	if err != nil {
		return bad("the backup is damaged")
	}
	return parse(plain)
}

func parse(plain []byte) (*Backup, error) {
	b := &Backup{}
	r := fields.Read(&format, plain)
	for r.Next() {
		switch r.Num {
		case 1:
			b.Made = time.Unix(int64(r.Uint(1<<40)), 0).UTC()
		case 2:
			s, err := cluster.DecodeState(r.Bytes(maxContents))
			r.FailWith(err)
			b.State = s
		case 3:
			ring, err := crypt.ParseKeyring(r.Bytes(1 << 20))
			r.FailWith(err)
			b.Keys = ring
		case 4:
			b.Operator.Number = string(r.Bytes(12))
		case 5:
			b.Operator.Canonical = string(r.Bytes(64))
		default:
			r.Unknown()
		}
	}
	if r.Err() == nil && (b.State == nil || len(b.Operator.Number) != 12 || len(b.Operator.Canonical) != 64) {
		r.Fail("the backup is incomplete")
	}
	return b, r.Err()
}
