package iceberg

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/ostraka/ostraka/iceberg/tablemeta"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// This file reads and writes metadata files.

const (
	maxMetadataSize = 16 << 20 // bytes, without compression
	// maxMetadataElements limits the JSON elements of a file that a client registers.
	maxMetadataElements = maxMetadataSize / 10
	// dailyBytesBeyondQuota limits what expiries in one account's buckets write beyond a quota, per process.
	dailyBytesBeyondQuota = 1 << 30
)

func digest(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

func parseMetadata(k kind, raw []byte) (tablemeta.Metadata, error) {
	if k == kindView {
		return tablemeta.ParseView(raw)
	}
	return tablemeta.ParseTable(raw)
}

// readMetadata returns the current metadata of a table or view as JSON. If the file is missing or has
// been changed, the error is of kind Corrupt.
func (w *warehouse) readMetadata(ctx context.Context, e *entry) ([]byte, *object.Info, error) {
	data, info, err := w.files.get(ctx, e.File, maxMetadataSize)
	if err == nil && info == nil {
		message := "Failed to open input stream for file: " + w.uri(e.File) + " does not exist. Restore it, or register another metadata file"
		err = &errs.Error{Op: op, Kind: errs.Corrupt, Msg: message, Err: fail(http.StatusNotFound, "NotFoundException", "%s", message)}
	} else if errs.Is(err, errs.Invalid) || err == nil && digest(data) != e.SHA256 {
		err = errs.E(op, errs.Corrupt, "the metadata file "+w.uri(e.File)+" was changed outside of the catalog")
	}
	if err != nil {
		return nil, nil, err
	}
	data, err = decompress(data)
	return data, info, err
}

// loadMetadata is like readMetadata, but authorizes the caller to read the file.
func (c tableCall) loadMetadata(e *entry) ([]byte, error) {
	if err := c.allowEntry(e, getObject); err != nil {
		return nil, err
	}
	raw, info, err := c.readMetadata(c.ctx, e)
	if err != nil {
		return nil, err
	}
	return raw, c.allow(getObject, e.File, info)
}

// writeMetadata writes the next metadata file of e, and returns the entry that points to it. The
// file of an expiry may exceed a quota.
func (c tableCall) writeMetadata(e entry, m tablemeta.Metadata, expiry bool) (*entry, []byte, error) {
	raw := m.Encode()
	if len(raw) > maxMetadataSize {
		return nil, nil, badRequest("the metadata would exceed %d MiB: expire old snapshots", maxMetadataSize>>20)
	}
	directory := e.Location + "metadata/"
	if custom := m.Head().Properties["write.metadata.path"]; custom != "" {
		var err error
		if directory, err = c.parseLocation(custom); err != nil || !strings.HasPrefix(directory, e.Location) {
			return nil, nil, badRequest("write.metadata.path must be within the location %s", c.uri(e.Location))
		}
	}
	version := uint64(0)
	if e.File != "" {
		digits, _, _ := strings.Cut(path.Base(e.File), "-")
		previous, _ := strconv.ParseUint(digits, 10, 31) // The name of a registered file may have no number.
		version = previous + 1
	}
	stored, extension := raw, ""
	if m.Head().Properties.Compressed() {
		stored, extension = compressGzip(raw), ".gz"
	}
	e.File, e.SHA256 = fmt.Sprintf("%s%05d-%s%s.metadata.json", directory, version, uuid.NewString(), extension), digest(stored)
	if err := c.allowEntry(&e, getObject, putObject); err != nil {
		return nil, nil, err
	}
	_, err := c.files.put(c.ctx, e.File, stored, object.Conditions{})
	if expiry && (errors.Is(err, object.ErrQuotaExceeded) || errors.Is(err, object.ErrAccountQuota)) {
		err = c.putBeyondQuota(e.File, stored)
	}
	return &e, raw, err
}

// putBeyondQuota writes the metadata file of an expiry, which is how a table in a full bucket frees space.
// Every expiry adds a whole file, however little it removes, so each account has a daily allowance.
func (c tableCall) putBeyondQuota(key string, data []byte) error {
	if !c.s.beyondQuota.of(c.bucket.Owner).AllowN(time.Now(), len(data)) {
		return fail(http.StatusForbidden, "ForbiddenException", "the quota is exceeded, and snapshot expiry has used its extra %d MiB per day: "+
			"delete old metadata files, raise the quota, or try again later", dailyBytesBeyondQuota>>20)
	}
	_, err := c.files.put(object.WithoutQuota(c.ctx), key, data, object.Conditions{})
	return err
}

// discard deletes a metadata file that the catalog has written and that no record can refer to.
func (c tableCall) discard(e *entry) {
	_ = c.files.delete(context.WithoutCancel(c.ctx), []object.Info{{Key: e.File}}) // At worst, an orphan file remains.
}

// deleteExpired deletes the files that have left the metadata log, if the table asks for that.
func (c tableCall) deleteExpired(e *entry, m tablemeta.Metadata, uris []string) {
	if !strings.EqualFold(m.Head().Properties["write.metadata.delete-after-commit.enabled"], "true") {
		return
	}
	var expired []object.Info
	for _, uri := range uris[:min(len(uris), object.MaxDeleteKeys)] {
		key, err := c.parseURI(uri)
		if cmp.Or(err, c.allow(deleteObject, key, nil)) == nil && strings.HasPrefix(key, e.Location) {
			expired = append(expired, object.Info{Key: key})
		}
	}
	if len(expired) > 0 {
		_ = c.files.delete(c.ctx, expired) // At worst, orphan files remain.
	}
}
