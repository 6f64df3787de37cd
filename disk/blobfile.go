package disk

import (
	"context"
	"slices"

	"github.com/cockroachdb/pebble/v2/sstable/blob"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"

	"github.com/ostraka/ostraka/internal/errs"
)

// This file reads Pebble's blob files without its block cache. A blob file consists of blocks of
// values in key order, an index block and a footer.

// blobIndex is the index block of a blob file.
type blobIndex struct {
	file    string
	blocks  int
	offsets colblk.UnsafeUints // of all blocks, and their end
	// In a rewritten file, the low 32 bits of these entries map the block IDs in tables to blocks.
	remapped    colblk.UnsafeUints
	isRewritten bool
}

// block returns the position of the block with the given number.
func (x *blobIndex) block(i int) fileRange {
	return fileRange{x.file, int64(x.offsets.At(i)), int64(x.offsets.At(i + 1))}
}

// blockWithID returns the position of the block that a table refers to.
func (x *blobIndex) blockWithID(id blob.BlockID) fileRange {
	if x.isRewritten {
		return x.block(int(uint32(x.remapped.At(int(id)))))
	}
	return x.block(int(id))
}

// readBlobIndex reads the index, and calls visit for the footer and the index block.
func (f *blockFile) readBlobIndex(visit func(off int64, b []byte)) (*blobIndex, error) {
	footer := make([]byte, blobFooter)
	if _, err := f.ReadAt(footer, f.size-blobFooter); err != nil {
		return nil, err
	}
	indexAt := int64(le.Uint64(footer[4:]))
	raw := make([]byte, f.size-blobFooter-indexAt)
	if _, err := f.ReadAt(raw, indexAt); err != nil {
		return nil, err
	}
	visit(f.size-blobFooter, footer)
	visit(indexAt, raw)
	contents := alignedContents(raw)
	if contents == nil {
		return nil, errs.E("disk.Scrub", errs.Unsupported, "cannot decode the index of "+f.name)
	}

	// The header has 4 bytes, with the length of the first column.
	remapped := int(le.Uint32(contents))
	columns := colblk.DecodeBlock(contents, 4)
	return &blobIndex{
		file:        f.name,
		blocks:      columns.Rows(),
		offsets:     colblk.DecodeColumn(&columns, 1, columns.Rows()+1, colblk.DataTypeUint, colblk.DecodeUnsafeUints),
		remapped:    colblk.DecodeColumn(&columns, 0, remapped, colblk.DataTypeUint, colblk.DecodeUnsafeUints),
		isRewritten: remapped > 0,
	}, nil
}

// blobIndexOf returns the index of the blob file at path, or nil if damage makes it unreadable.
func (fs databaseFS) blobIndexOf(path string) (*blobIndex, error) {
	var index *blobIndex
	f, err := fs.Open(path)
	if err == nil {
		index, err = f.(*blockFile).readBlobIndex(func(int64, []byte) {})
		_ = f.Close() // The file was only read.
	}
	if damageIn(err) != nil {
		return nil, nil
	}
	return index, err
}

// eachBlobBlock calls visit for the footer, the index and each intact block of a blob file. The
// bytes are valid only during the call.
func (f *blockFile) eachBlobBlock(ctx context.Context, visit func(off int64, b []byte)) error {
	index, err := f.readBlobIndex(visit)
	if err != nil {
		return err
	}
	var buf []byte
	for i := 0; i < index.blocks && ctx.Err() == nil; i++ {
		at := index.block(i)
		if f.fs.damage.isUnused(at) {
			continue
		}
		size := int(at.end - at.start)
		buf = slices.Grow(buf[:0], size)[:size]
		if _, err := f.ReadAt(buf, at.start); err == nil {
			visit(at.start, buf)
		} else if damageIn(err) == nil {
			return err
		}
	}
	return ctx.Err()
}

// valuesWithoutIndex returns the values in the contents of a blob file, in order. It finds the end of
// each block by its checksum, and stops at the first block that is damaged or is the index.
func valuesWithoutIndex(file []byte) (values [][]byte) {
	for n := firstBlockLength(file); n > 0; n = firstBlockLength(file) {
		found := valuesInBlock(alignedContents(file[:n]))
		if found == nil {
			break
		}
		values = append(values, found...)
		file = file[n:]
	}
	return values
}

// valuesInBlock returns the values in the contents of an intact block, or nil if it is the index.
func valuesInBlock(contents []byte) (values [][]byte) {
	const headerLength = 7
	if len(contents) < headerLength || colblk.DecodeHeader(contents).Columns != 1 {
		return nil
	}
	columns := colblk.DecodeBlock(contents, 0)
	column := columns.RawBytes(0)
	for i := range columns.Rows() {
		values = append(values, column.At(i))
	}
	return values
}
