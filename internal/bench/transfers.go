package bench

import (
	"bytes"
	"context"
	"fmt"

	"github.com/minio/minio-go/v7"
)

// rangeSize returns the number of bytes that getRange reads.
func rangeSize(s *set) int64 { return min(s.r.o.RangeSize, s.size) }

// getRange reads a range that starts at a random offset.
func getRange(ctx context.Context, s *set, c *client, _ int) error {
	size := rangeSize(s)
	first := c.rng.Int64N(s.size - size + 1)
	var options minio.GetObjectOptions
	if err := options.SetRange(first, first+size-1); err != nil {
		return err
	}
	return s.download(ctx, s.pick(c), options, size)
}

// putSigned uploads an object with minio-go's defaults, which sign each chunk over HTTP.
func putSigned(ctx context.Context, s *set, _ *client, i int) error {
	return s.putSigned(ctx, fmt.Sprintf("%ssigned/%08d", s.prefix, i))
}

func (s *set) putSigned(ctx context.Context, key string) error {
	options := minio.PutObjectOptions{ServerSideEncryption: s.encryption()}
	_, err := s.r.core.PutObject(ctx, s.r.o.Bucket, key, bytes.NewReader(s.body), s.size, "", "", options)
	return err
}

// copyObject copies a random object to a new key.
func copyObject(ctx context.Context, s *set, c *client, i int) error {
	source := minio.CopySrcOptions{Bucket: s.r.o.Bucket, Object: s.pick(c)}
	destination := minio.CopyDestOptions{Bucket: s.r.o.Bucket, Object: fmt.Sprintf("%scopy/%08d", s.prefix, i), Encryption: s.encryption()}
	_, err := s.r.core.Client.CopyObject(ctx, destination, source)
	return err
}
