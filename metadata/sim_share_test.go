package metadata

import (
	"math/rand/v2"
	"slices"

	"github.com/ostraka/ostraka/erasure"
)

// This file simulates versions that share data: an object that is copied onto itself, deduplication
// of identical versions, and re-encoding of one or all of the sharing versions.

// drawSharing randomly decides whether this schedule copies objects onto themselves. It uses its
// own random generator, so that the schedule's other random choices are not affected.
func (s *sim) drawSharing(seed uint64) {
	s.with.shared = s.mut == (mutations{}) && rand.New(rand.NewPCG(seed, 11)).IntN(3) == 0 || s.mut.noShared
	if s.mut.noShared {
		// These features are not needed to detect this mutation.
		s.with.swap, s.with.away = false, false
	}
}

// sharingOp picks a random copy or re-encode operation and its source. It returns opGet if there is
// nothing to copy.
func (s *sim) sharingOp(reg *register) (kind opKind, src int) {
	if s.ops == 0 {
		return opGet, 0
	}
	src = 1 + s.rng.IntN(s.ops)
	if len(s.seqsOf[src]) == 0 || s.keyOf(src) != reg {
		for op := range s.ops { // Fall back to the most recent write of this key.
			if len(s.seqsOf[op+1]) > 0 && s.keyOf(op+1) == reg {
				src = op + 1
			}
		}
	}
	switch {
	case len(s.seqsOf[src]) == 0 || s.keyOf(src) != reg:
		return opGet, 0
	case s.rng.IntN(4) == 0:
		return opRecode, src
	case reg.versioned && s.rng.IntN(3) == 0:
		return opMerge, src
	case reg.versioned:
		return opCopy, src
	}
	return opTouch, src
}

// copyOf makes a copy of src the current version.
func (c *proc) copyOf(ch *Change, base *State, src *Version) error {
	if err := c.mayGo(src); err != nil {
		return err
	}
	ch.Share = []SharedData{{ID: deadOf(src).Data.ID, Seqs: []uint64{src.Seq}}}
	c.s.copied[c.op] = c.reg
	return c.put(ch, base, c.reg.versioned, Version{Kind: VersionObject, ETag: string([]byte{byte(c.op)}), Data: src.Data, Manifest: src.Manifest, Upload: src.Upload})
}

// recode simulates re-encoding. It replaces the data of src with b, and sometimes also the data of
// all loaded versions that share it.
func (c *proc) recode(b *body, ch *Change, base *State, src *Version, named []Version) error {
	if src.Data == nil {
		return errNoVersion
	}
	old, data := src.Data.ID, b.data
	for _, v := range append([]Version{*base.Current}, named...) {
		if v.Data == nil || v.Data.ID != old || v.Seq != src.Seq && c.op%2 == 0 {
			continue
		}
		next := v
		if next.Data = &data; v.Seq != src.Seq {
			// The new data is shared by versions that this change rewrites together.
			ch.Share = []SharedData{{ID: data.ID}}
		}
		if v.Seq == base.Current.Seq {
			ch.Current = &next
		} else {
			ch.Put = append(ch.Put, next)
		}
	}
	ch.Dead = append(ch.Dead, deadOf(src))
	return nil
}

// merge simulates deduplication. It makes src, and all loaded versions that share its data,
// reference the data of another version.
func (c *proc) merge(ch *Change, base *State, src *Version, named []Version) error {
	all := append([]Version{*base.Current}, named...)
	old := deadOf(src).Data.ID
	i := slices.IndexFunc(all, func(v Version) bool { return deadOf(&v).Data.ID != old })
	if i < 0 {
		return errNoVersion
	}
	to := &all[i]
	if err := c.mayGo(to); err != nil {
		return err
	}
	if err := c.mayGo(src); err != nil {
		return err
	}
	ch.Share = []SharedData{{ID: deadOf(to).Data.ID, Seqs: []uint64{to.Seq}}}
	for _, v := range all {
		if deadOf(&v).Data.ID != old || v.Seq != src.Seq && c.op%2 == 0 {
			continue
		}
		next := v
		if next.Data, next.Manifest, next.Upload = to.Data, to.Manifest, to.Upload; v.Seq == base.Current.Seq {
			ch.Current = &next
		} else {
			ch.Put = append(ch.Put, next)
		}
	}
	ch.Dead = append(ch.Dead, deadOf(src))
	return nil
}

// checkSharing verifies that st correctly records which of its versions share data.
func (s *sim) checkSharing(reg *register, st *State) {
	seqs := map[erasure.DataID][]uint64{}
	for _, v := range reg.stacks[st.ID] {
		id := deadOf(v).Data.ID
		seqs[id] = append(seqs[id], v.Seq)
	}
	for _, d := range st.Dead {
		if seqs[d.Data.ID] != nil {
			s.fail("%s: the data of op%d is listed as dead, but a version references it",
				reg.addr.Key, int(d.Data.ID[0])|int(d.Data.ID[1])<<8)
		}
	}
	for id, list := range seqs {
		i := slices.IndexFunc(st.Shared, func(d SharedData) bool { return d.ID == id })
		slices.Sort(list)
		if i < 0 && len(list) > 1 || i >= 0 && !slices.Equal(st.Shared[i].Seqs, list) {
			s.fail("%s: versions %v reference the same data, but the state lists %v as shared", reg.addr.Key, list, st.Shared)
		}
	}
	for _, d := range st.Shared {
		if seqs[d.ID] == nil {
			s.fail("%s: no version references the data that is listed as shared: %v", reg.addr.Key, st.Shared)
		}
	}
}
