package bench

import (
	"context"
	"fmt"
	"net/http"
	"sort"

	"github.com/minio/minio-go/v7"
)

// A dataset is a set of objects that is kept between runs, so that reads can be measured on more
// data than the server's caches hold. Its keys depend only on the object size and the encryption.

const (
	maxDataset = 1_000_000_000
	// datasetBatch is the number of objects that are written concurrently before the last of them.
	datasetBatch = 1000
)

func (s *set) datasetPrefix() string {
	if s.r.o.Encrypt {
		return fmt.Sprintf("bench-%d-encrypted-dataset/", s.size)
	}
	return fmt.Sprintf("bench-%d-dataset/", s.size)
}

func (s *set) datasetKey(i int) string { return fmt.Sprintf("%s%09d", s.datasetPrefix(), i) }

// completeDataset writes the objects that the dataset lacks. Objects are written in batches, and the
// last object of a batch is written after all others. If that object exists, the batch and all
// earlier batches are therefore complete, and an interrupted run can be resumed.
func (s *set) completeDataset(ctx context.Context) (err error) {
	n := s.r.o.Dataset
	end := func(batch int) int { return min((batch+1)*datasetBatch, n) }
	batches := (n + datasetBatch - 1) / datasetBatch
	missing := func(batch int) bool {
		failed := s.head(ctx, s.datasetKey(end(batch)-1))
		if failed != nil && minio.ToErrorResponse(failed).StatusCode != http.StatusNotFound {
			err = failed
		}
		return failed != nil
	}
	for batch := sort.Search(batches, missing); batch < batches && err == nil; batch++ {
		first, last := batch*datasetBatch, end(batch)-1
		if err = s.write(ctx, last-first, s.size, func(i int) string { return s.datasetKey(first + i) }); err == nil {
			err = s.put(ctx, s.datasetKey(last))
		}
	}
	return err
}
