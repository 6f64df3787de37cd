package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	countedDrives  = 12
	countedObjects = 2000 // of each size
	// The manual's worked example has 100 million objects of 2 MB at 8+4 on 24 drives.
	exampleShards, exampleDrives = 50e6, 24
)

// ioCounter measures the space and the I/O operations of one binary on twelve drives with 8+4.
type ioCounter struct {
	hardDiskServer
	fileSystem string
	client     *minio.Client
	lines      [][]string // a label and a value
}

// countIO prints a Markdown table with a column for each binary.
func countIO(ctx context.Context, binaries []string, dir, fileSystem string) error {
	if err := os.Setenv("OSTRAKA_UNSAFE_TESTING", "yes"); err != nil { // for a short grace period
		return err
	}
	var table [][]string
	head := []string{"Measure (" + fileSystem + ", 8+4)"}
	for i, binary := range binaries {
		c := &ioCounter{fileSystem: fileSystem}
		c.bed = &testbed{binary: binary, dir: filepath.Join(dir, fmt.Sprint("counts", i))}
		if err := errors.Join(c.run(ctx), c.stop(), os.RemoveAll(c.bed.dir)); err != nil {
			return fmt.Errorf("%s: %w", binary, err)
		}
		for n, line := range c.lines {
			if i == 0 {
				table = append(table, line[:1])
			}
			table[n] = append(table[n], line[1])
		}
		head = append(head, filepath.Base(binary))
	}
	fmt.Print(markdown(1, head, table))
	return nil
}

func (c *ioCounter) report(label string, value float64) {
	fmt.Fprintf(os.Stderr, "%s: %.3g\n", label, value)
	c.lines = append(c.lines, []string{label, fmt.Sprintf("%.3g", value)})
}

func (c *ioCounter) run(ctx context.Context) error {
	for i := range countedDrives {
		d, err := mountLoopDisk(filepath.Join(c.bed.dir, "alone", fmt.Sprint("d", i+1)), c.fileSystem)
		if err != nil {
			return err
		}
		c.disks = append(c.disks, d)
	}
	if err := c.start(ctx); err != nil {
		return err
	}
	if err := c.client.MakeBucket(ctx, "counts", minio.MakeBucketOptions{}); err != nil {
		return err
	}
	for _, step := range []func(context.Context) error{c.countRepairs, c.countSpace, c.countWrites} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// start starts or restarts the server, which moves the databases' logs into tables.
func (c *ioCounter) start(ctx context.Context) (err error) {
	if err := c.bed.end(); err != nil {
		return err
	}
	if c.store, err = c.bed.startStandalone(ctx, countedDrives, "--profile", "8+4", "--unsafe-test-grace=1s"); err != nil {
		return err
	}
	time.Sleep(startupWork)
	c.client, err = minio.New(strings.TrimPrefix(c.endpoint, "http://"), &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, "")})
	return err
}

func (c *ioCounter) admin(ctx context.Context, args ...string) error {
	_, err := c.bed.admin(ctx, c.endpoint, args...)
	return err
}

// each calls f for the keys with the given numbers, from 16 clients.
func each(size int, numbers []int, f func(key string) error) error {
	var clients sync.WaitGroup
	failed := make([]error, 16)
	for i := range failed {
		clients.Go(func() {
			for n := i; n < len(numbers) && failed[i] == nil; n += len(failed) {
				failed[i] = f(fmt.Sprintf("photos/%d/IMG_%05d.jpg", size, numbers[n]))
			}
		})
	}
	clients.Wait()
	return errors.Join(failed...)
}

func (c *ioCounter) put(ctx context.Context, size int) error {
	body := make([]byte, size)
	rand.Read(body)
	return each(size, mathrand.Perm(countedObjects), func(key string) error {
		_, err := c.client.PutObject(ctx, "counts", key, bytes.NewReader(body), int64(size), minio.PutObjectOptions{DisableContentSha256: true})
		return err
	})
}

// during returns the I/O per object that f causes on the first drive, and on all others together.
func (c *ioCounter) during(f func() error) (first, others diskIO, err error) {
	add := func(weight float64) {
		syscall.Sync()
		for i, d := range c.disks {
			n, failed := d.counts()
			sum := &others
			err = errors.Join(err, failed)
			if i == 0 {
				sum = &first
			}
			*sum = sum.plus(weight, n)
		}
	}
	add(-1.0 / countedObjects)
	failed := f()
	add(1.0 / countedObjects)
	return first, others, errors.Join(err, failed)
}

// exampleDays returns how long a drive of the worked example needs for the given I/Os and bytes per
// shard, if background work gets 40% of its time.
func exampleDays(ios, bytes float64) float64 {
	return exampleShards * (ios/hardDiskIOPS + bytes/150e6) / 0.4 / (24 * 60 * 60)
}

// rebuildIO is the I/O of a rebuild on the new drive, and on all other drives together.
type rebuildIO struct {
	filled, sources          diskIO
	filledSeeks, sourceSeeks float64
}

// rebuild replaces the first drive, which has the given number, and returns the I/O per object.
func (c *ioCounter) rebuild(ctx context.Context, drive string) (n rebuildIO, err error) {
	if err := errors.Join(c.admin(ctx, "drive", "quarantine", drive, "--force"), c.bed.end(), c.disks[0].unmount()); err != nil {
		return n, err
	}
	replacement, err := mountLoopDisk(c.disks[0].dir, c.fileSystem)
	if err != nil {
		c.disks = c.disks[1:]
		return n, err
	}
	c.disks[0] = replacement
	if err := c.start(ctx); err != nil {
		return n, err
	}
	syscall.Sync()
	seeks, err := traceSeeks(filepath.Join(c.bed.dir, "trace"), func() (err error) {
		n.filled, n.sources, err = c.during(func() error {
			return c.admin(ctx, "drive", "replace", replacement.dir, "--old", drive, "--force", "--wait")
		})
		return err
	})
	n.filledSeeks = seeks[replacement.device] / countedObjects
	for _, d := range c.disks[1:] {
		n.sourceSeeks += seeks[d.device] / countedObjects
	}
	return n, err
}

func (c *ioCounter) countRepairs(ctx context.Context) error {
	// Formatting the new drive and changing the membership cost the same for any number of objects.
	fixed, err := c.rebuild(ctx, "1")
	if err != nil {
		return err
	}
	newDrive := fmt.Sprint(countedDrives + 1)
	if err := errors.Join(c.put(ctx, 2_000_000), c.start(ctx), os.WriteFile("/proc/sys/vm/drop_caches", []byte("2"), 0)); err != nil {
		return err
	}
	scrub, _, err := c.during(func() error {
		before, err := c.disks[0].counts()
		if err = errors.Join(err, c.admin(ctx, "scrub", "start", newDrive)); err != nil {
			return err
		}
		return until(ctx, "the scrub", func(context.Context) error {
			now, err := c.disks[0].counts()
			if read := now.bytes - before.bytes; read < countedObjects*250e3 {
				return errors.Join(err, fmt.Errorf("it has read %.0f bytes", read))
			}
			return nil
		})
	})
	if err != nil {
		return err
	}
	c.report("Reads per shard of a 2 MB object, when scrubbing", scrub.reads)
	check, _, err := c.during(func() error { return c.admin(ctx, "heal", "start", "--watch") })
	if err != nil {
		return err
	}
	c.report("Days for a check of the worked example", exampleDays(check.reads+check.writes, check.bytes))

	all, err := c.rebuild(ctx, newDrive)
	filled := all.filled.plus(-1, fixed.filled)
	sources := all.sources.plus(-1, fixed.sources)
	filledSeeks := all.filledSeeks - fixed.filledSeeks
	sourceSeeks := all.sourceSeeks - fixed.sourceSeeks
	days := func(filledIOs, sourceIOs float64) float64 {
		return max(exampleDays(filledIOs, filled.bytes), exampleDays(sourceIOs, sources.bytes)/(exampleDrives-1))
	}
	c.report("I/Os to rebuild an empty drive, which the next rows omit", countedObjects*(fixed.filled.reads+fixed.filled.writes))
	c.report("Reads per such shard on a new drive", filled.reads)
	c.report("Writes per such shard on a new drive", filled.writes)
	c.report("Seeks per such shard on a new drive", filledSeeks)
	c.report("Days for a rebuild of the worked example, by requests", days(filled.reads+filled.writes, sources.reads+sources.writes))
	c.report("Days for a rebuild of the worked example, by seeks", days(filledSeeks, sourceSeeks))
	return err
}

// usage returns the allocated bytes and the number of the drives' files. It omits the databases'
// logs, whose size is bounded.
func (c *ioCounter) usage() (allocated, files float64) {
	for _, d := range c.disks {
		_ = filepath.WalkDir(d.dir, func(name string, _ fs.DirEntry, _ error) error {
			var st syscall.Stat_t
			if syscall.Lstat(name, &st) == nil && !strings.HasSuffix(name, ".log") { // The file may have been removed.
				allocated += 512 * float64(st.Blocks)
				files++
			}
			return nil
		})
	}
	return allocated, files
}

func (c *ioCounter) countSpace(ctx context.Context) error {
	if err := c.start(ctx); err != nil {
		return err
	}
	for _, kib := range []int{65, 500} {
		empty, fewer := c.usage()
		if err := errors.Join(c.put(ctx, kib<<10), c.start(ctx)); err != nil {
			return err
		}
		full, files := c.usage()
		c.report(fmt.Sprintf("Space ÷ object size, %d KiB", kib), (full-empty)/float64(countedObjects*kib<<10))
		c.report(fmt.Sprintf("Files per shard, %d KiB", kib), (files-fewer)/(countedObjects*countedDrives))
		err := each(kib<<10, mathrand.Perm(countedObjects)[:countedObjects/2], func(key string) error {
			return c.client.RemoveObject(ctx, "counts", key, minio.RemoveObjectOptions{})
		})
		left := full
		for last := 0.0; err == nil && left != last; { // until garbage collection has finished
			time.Sleep(5 * time.Second)
			last = left
			left, _ = c.usage()
			err = ctx.Err()
		}
		if err = errors.Join(err, c.start(ctx)); err != nil {
			return err
		}
		c.report(fmt.Sprintf("Percent of the space returned by deleting half at random, %d KiB", kib), 200*(full-left)/(full-empty))
	}
	return nil
}

func (c *ioCounter) countWrites(ctx context.Context) error {
	first, others, err := c.during(func() error {
		return errors.Join(c.limit(hardDiskIOPS), c.put(ctx, 256<<10), c.limit(0))
	})
	c.report("Writes per drive and PUT of 256 KiB, with 16 clients", (first.writes+others.writes)/countedDrives)
	return err
}
