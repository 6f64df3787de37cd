package bench

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
)

// Version 2 of the AWS CLI uploads a large file in parts of cliPartSize bytes, of which it sends up
// to cliConcurrency at a time. Each part has a CRC64NVME checksum.
const (
	cliPartSize    = 8 << 20
	cliConcurrency = 10
)

// cliPart is one part of a set's body. Its checksums are computed before the phase, so that the
// client takes less CPU time from a server on the same machine.
type cliPart struct {
	data          []byte
	crc64, sha256 string
}

func splitIntoCLIParts(_ context.Context, s *set) error {
	parts := slices.Collect(slices.Chunk(s.body, cliPartSize))
	if len(parts) == 0 {
		parts = [][]byte{nil} // An upload needs at least one part.
	}
	for _, data := range parts {
		s.cliParts = append(s.cliParts, cliPart{
			data:   data,
			crc64:  minio.ChecksumCRC64NVME.ChecksumBytes(data).Encoded(),
			sha256: fmt.Sprintf("%x", sha256.Sum256(data)),
		})
	}
	return nil
}

// options returns the options with which the AWS CLI sends the part. Over HTTP, it signs the data
// and sends the checksum in a header. Over HTTPS, it sends unsigned data and a trailer.
func (p cliPart) options(secure bool) minio.PutObjectPartOptions {
	checksum := http.Header{}
	checksum.Set(minio.ChecksumCRC64NVME.Key(), p.crc64)
	if secure {
		return minio.PutObjectPartOptions{Trailer: checksum, DisableContentSha256: true}
	}
	return minio.PutObjectPartOptions{CustomHeader: checksum, Sha256Hex: p.sha256, DisableContentSha256: true}
}

// uploadLikeCLI uploads one object of the set's size in the same way as `aws s3 cp`.
func uploadLikeCLI(ctx context.Context, s *set, _ *client, i int) error {
	bucket := s.r.o.Bucket
	key := fmt.Sprintf("%scli/%08d", s.prefix, i)
	algorithm := map[string]string{"X-Amz-Checksum-Algorithm": minio.ChecksumCRC64NVME.String()}
	id, err := s.r.core.NewMultipartUpload(ctx, bucket, key, minio.PutObjectOptions{UserMetadata: algorithm, ServerSideEncryption: s.encryption()})
	if err != nil {
		return err
	}

	secure := s.r.core.EndpointURL().Scheme == "https"
	done := make([]minio.CompletePart, len(s.cliParts))
	failed := make([]error, cliConcurrency)
	var next atomic.Int64
	var senders sync.WaitGroup
	for sender := range failed {
		senders.Go(func() {
			for number := int(next.Add(1)); number <= len(done); number = int(next.Add(1)) {
				p := s.cliParts[number-1]
				stored, err := s.r.core.PutObjectPart(ctx, bucket, key, id, number, bytes.NewReader(p.data), int64(len(p.data)), p.options(secure))
				if err != nil {
					failed[sender] = err
					return
				}
				done[number-1] = minio.CompletePart{PartNumber: number, ETag: stored.ETag, ChecksumCRC64NVME: stored.ChecksumCRC64NVME}
			}
		})
	}
	senders.Wait()
	if err := errors.Join(failed...); err != nil {
		return errors.Join(err, s.r.core.AbortMultipartUpload(context.WithoutCancel(ctx), bucket, key, id))
	}

	_, err = s.r.core.CompleteMultipartUpload(ctx, bucket, key, id, done, minio.PutObjectOptions{})
	return err
}
