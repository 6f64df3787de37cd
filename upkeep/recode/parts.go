package recode

import (
	"bytes"
	"context"
	"slices"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/sweep"
)

// pageUploads examines the parts in one page of registers, in address order.
type pageUploads struct {
	r      *Recoding
	layout *placement.Layout

	address metadata.Address  // the upload that was read last
	upload  *metadata.Version // its record, or nil if there is none
	err     error             // the error of that read

	staleKeys []staleKey
}

// staleKey is a key with uploads whose parts have, or had, an outdated profile.
type staleKey struct {
	addr    metadata.Address
	group   placement.Group
	uploads map[metadata.UploadID]bool
}

// staleParts returns the part in row if its upload is incomplete and it needs re-encoding.
func (p *pageUploads) staleParts(ctx context.Context, g placement.Group, row *metadata.RegisterRow) ([]staleVersion, error) {
	upload, err := p.readUpload(ctx, g, &row.Address)
	if err != nil || upload == nil || upload.Status == metadata.UploadAborted {
		return nil, err
	}
	want := p.r.Recoder.ProfileOf(p.layout, upload.Class, g.Partition)
	isOpen := upload.Status == metadata.UploadOpen
	staleData := func(st *metadata.State) *metadata.Data {
		if st == nil || st.Current == nil || st.Current.Data == nil || st.Current.IsWrittenOff() {
			return nil
		}
		if st.Current.Data.Profile != want {
			return st.Current.Data
		}
		// A completion may have listed data that the part has replaced.
		i := slices.IndexFunc(st.Dead, func(d metadata.DeadData) bool { return d.Data.Profile != want })
		if isOpen || i < 0 {
			return nil
		}
		return &st.Dead[i].Data
	}
	if row.Row.Decided && staleData(&row.Row.State) == nil {
		return nil, nil
	}

	p.addStaleKey(g, &row.Address)
	if !upload.IsIncompleteUpload() {
		return nil, nil
	}
	// This drive may merely have missed the re-encoding.
	view, err := p.r.Meta.Read(ctx, g, row.Address, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	if err != nil {
		return nil, err
	}
	data := staleData(view.State)
	if data == nil {
		return nil, nil
	}
	return []staleVersion{{
		addr:      row.Address,
		size:      data.Size,
		class:     upload.Class,
		chunks:    int(data.Chunks()),
		width:     widthOf(p.layout, data),
		narrowest: widthOf(p.layout, data),
	}}, nil
}

// readUpload returns the record of a part's upload, or nil if there is none.
func (p *pageUploads) readUpload(ctx context.Context, g placement.Group, part *metadata.Address) (*metadata.Version, error) {
	a := metadata.Address{Kind: metadata.KindUpload, Bucket: part.Bucket, Key: part.Key, Upload: part.Upload}
	if sweep.Compare(&a, &p.address) == 0 {
		return p.upload, p.err
	}
	view, err := p.r.Meta.Read(ctx, g, a, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	p.address = a
	p.err = err
	p.upload = nil
	if err == nil && view.State != nil {
		p.upload = view.State.Current
	}
	return p.upload, p.err
}

func (p *pageUploads) addStaleKey(g placement.Group, part *metadata.Address) {
	last := len(p.staleKeys) - 1
	if last < 0 || p.staleKeys[last].addr.Bucket != part.Bucket || !bytes.Equal(p.staleKeys[last].addr.Key, part.Key) {
		addr := metadata.Address{Kind: metadata.KindObject, Bucket: part.Bucket, Key: part.Key}
		p.staleKeys = append(p.staleKeys, staleKey{addr: addr, group: g, uploads: make(map[metadata.UploadID]bool)})
		last++
	}
	p.staleKeys[last].uploads[part.Upload] = true
}

// eachStaleKey calls f for each key with outdated parts. It passes the versions that reference the
// uploads of those parts by now, or the error of the search. The parts of a version that was already
// re-encoded only await garbage collection.
func (p *pageUploads) eachStaleKey(ctx context.Context, f func(placement.Group, []staleVersion, error)) {
	for _, key := range p.staleKeys {
		list, err := p.r.staleVersionsOnQuorum(ctx, p.layout, key.group, key.addr)
		f(key.group, slices.DeleteFunc(list, func(v staleVersion) bool { return !key.uploads[v.upload] }), err)
	}
}
