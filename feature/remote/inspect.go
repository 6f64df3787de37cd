package remote

import (
	"archive/zip"
	"bufio"
	"bytes"
	"compress/flate"
	"context"
	"encoding/binary"
	"encoding/json"
	"io"
	"net/url"
	"strings"

	"github.com/secure-io/sio-go"

	"github.com/ostraka/ostraka/internal/errs"
)

// This file has the requests to MinIO's admin API. Their formats were taken from the responses of
// the release of 2025-01.

// Identity returns a text that distinguishes the bucket's store from other stores: the deployment ID
// of MinIO, or else the bucket's owner. It returns "" if the store reveals none.
func (b *Bucket) Identity(ctx context.Context) (string, error) {
	if !b.IsLive() {
		return "", nil
	}
	if !b.MinIO { // All MinIO servers report the same owner.
		owner, err := b.Owner(ctx)
		if owner == "" {
			return "", err
		}
		return "owner " + owner, nil
	}

	_, body, err := b.client.fetch(ctx, b.adminRequest("info", nil))
	if err != nil && (ctx.Err() != nil || errs.Is(err, errs.Unavailable)) {
		return "", err
	}
	var info struct{ DeploymentID string }
	if json.Unmarshal(body, &info) != nil || info.DeploymentID == "" {
		return "", nil
	}
	return "deployment " + info.DeploymentID, nil
}

func (b *Bucket) adminRequest(call string, query url.Values) request {
	return request{url: b.client.URL + "/minio/admin/v3/" + call, region: b.Region, query: query}
}

var errInspection = errs.E(op, errs.Unsupported, "the response of MinIO's inspect-data call is incomplete or has an unknown format")

// inspectFunc receives a file or directory. path starts with the drive's address, and ends with a
// slash for a directory. start holds the first bytes of a file. It returns false to stop the search.
type inspectFunc func(path string, start []byte) (more bool)

// inspect calls found for each file and directory of the bucket that matches a glob pattern, on each
// drive, and for a few files that describe the deployment.
//
// The response is the byte 1, a key of 32 bytes, and a ZIP file in an sio stream with a zero nonce.
// The stream's authentication detects a truncated response.
func (b *Bucket) inspect(ctx context.Context, pattern string, found inspectFunc) error {
	r := b.adminRequest("inspect-data", url.Values{"volume": {b.Name}, "file": {pattern}})
	return b.client.Retry(ctx, func() error {
		resp, err := b.client.sendOnce(ctx, r)
		if err != nil {
			return err
		}
		defer resp.Body.Close()

		var header [1 + 32]byte
		if _, err := io.ReadFull(resp.Body, header[:]); err != nil || header[0] != 1 {
			return errInspection
		}
		stream, err := sio.AES_256_GCM.Stream(header[1:])
		if err != nil {
			return errInspection
		}
		archive := stream.DecryptReader(resp.Body, make([]byte, stream.NonceSize()), nil)
		if readArchive(bufio.NewReader(archive), found) != nil {
			return errInspection
		}
		return nil
	})
}

// readArchive reads a ZIP file as a stream, because it can be large: it includes the data of small
// objects. Package zip needs random access. See the sections 4.3.7 and 4.3.9 of PKWARE's APPNOTE.TXT.
func readArchive(r *bufio.Reader, found inspectFunc) error {
	const (
		headerSize     = 30
		descriptorSize = 16
		hasDescriptor  = 1 << 3
		startSize      = 32
	)
	for {
		signature, err := r.Peek(4)
		if err != nil {
			return err
		}
		if string(signature) == "PK\x01\x02" { // The central directory follows the last file.
			_, err := io.Copy(io.Discard, struct{ io.Reader }{r}) // The WriteTo method of sio returns io.EOF.
			return err
		}

		var header [headerSize]byte
		if _, err := io.ReadFull(r, header[:]); err != nil {
			return err
		}
		field := func(offset int) int { return int(binary.LittleEndian.Uint16(header[offset:])) }
		nameAndExtra := make([]byte, field(26)+field(28))
		if _, err := io.ReadFull(r, nameAndExtra); err != nil {
			return err
		}
		name := string(nameAndExtra[:field(26)])
		if !bytes.HasPrefix(header[:], []byte("PK\x03\x04")) {
			return zip.ErrFormat
		}
		if strings.HasSuffix(name, "/") { // A directory has no data.
			if !found(name, nil) {
				return nil
			}
			continue
		}
		if field(8) != int(zip.Deflate) || field(6)&hasDescriptor == 0 {
			return zip.ErrFormat
		}

		file := flate.NewReader(r)
		start, err := io.ReadAll(io.LimitReader(file, startSize))
		if err != nil {
			return err
		}
		if !found(name, start) {
			return nil
		}
		if _, err := io.Copy(io.Discard, file); err != nil {
			return err
		}
		if _, err := r.Discard(descriptorSize); err != nil {
			return err
		}
	}
}
