package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// prepareCold writes the dataset of w if it is missing, and evicts the server's files from the page
// cache. Unlike drop_caches, this needs no privileges and does not affect other programs.
func (b *testbed) prepareCold(ctx context.Context, s *store, w workload) error {
	if _, err := b.phases(ctx, s, w.size, append([]string{"--ops", "head", "--max-ops", "1"}, w.args...)); err != nil {
		return err
	}
	syscall.Sync() // Dirty pages cannot be evicted.
	return filepath.WalkDir(b.dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			err = evict(path)
		}
		if errors.Is(err, fs.ErrNotExist) { // The server has deleted it.
			return nil
		}
		return err
	})
}

func evict(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return dropPages(f)
}
