package metadata

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

// damagedKV fails like a table with unreadable blocks: an iterator stops at a damaged key.
type damagedKV struct {
	KV
	damaged [][]byte
}

func (d damagedKV) isDamaged(key []byte) bool {
	return slices.ContainsFunc(d.damaged, func(k []byte) bool { return bytes.Equal(k, key) })
}

func (d damagedKV) Get(key []byte) ([]byte, error) {
	if d.isDamaged(key) {
		return nil, errInjected
	}
	return d.KV.Get(key)
}

func (d damagedKV) NewIter(lower, upper []byte) (Iter, error) {
	it, err := d.KV.NewIter(lower, upper)
	return &damagedIter{Iter: it, kv: d}, err
}

type damagedIter struct {
	Iter
	kv  damagedKV
	err error
}

func (i *damagedIter) check(ok bool) bool {
	if ok && i.kv.isDamaged(i.Key()) {
		i.err = errInjected
	}
	return ok && i.err == nil
}

func (i *damagedIter) First() bool { return i.check(i.Iter.First()) }
func (i *damagedIter) Last() bool  { return i.check(i.Iter.Last()) }
func (i *damagedIter) Next() bool  { return i.check(i.Iter.Next()) }
func (i *damagedIter) Prev() bool  { return i.check(i.Iter.Prev()) }
func (i *damagedIter) Err() error  { return i.err }

func TestRowMergerContinuesAfterDamage(t *testing.T) {
	keyOf := func(name rune) []byte {
		return headKey(&Address{Kind: KindObject, Bucket: 7, Key: []byte{byte(name)}})
	}
	// In the description of a database, an uppercase letter is a damaged record.
	database := func(records string) KV {
		kv, b := damagedKV{KV: new(memKV)}, new(Batch)
		for i, name := range strings.ToLower(records) {
			ballot := Ballot{Counter: 1, Proposer: 1}
			b.Set(keyOf(name), encodeRow(keyOf(name), &Row{Ballot: ballot, State: State{ID: ballot}}))
			if rune(records[i]) != name {
				kv.damaged = append(kv.damaged, keyOf(name))
			}
		}
		if err := kv.Apply(b, true); err != nil {
			t.Fatal(err)
		}
		return kv
	}
	for _, c := range []struct {
		databases []string
		want      string // for each key, whether each database has it (+), lacks it (-) or is unreadable (?)
	}{
		{[]string{"ab", "bc"}, "a+- b++ c-+"},
		{[]string{"aBcd"}, "a+ c+ d+"},
		{[]string{"Ab"}, "b+"},
		{[]string{"aB", "abc"}, "a++ b?+ c-+"},
		{[]string{"aBcDe", "abcde"}, "a++ b?+ c++ d?+ e++"},
	} {
		var databases []KV
		for _, records := range c.databases {
			databases = append(databases, database(records))
		}
		m := NewRowMerger(databases, 7, nil)
		var got []string
		for a, copies, ok := m.Next(); ok; a, copies, ok = m.Next() {
			line := string(a.Key)
			for _, found := range copies {
				line += map[[2]bool]string{{true, false}: "+", {false, false}: "-", {false, true}: "?"}[[2]bool{found.Row != nil, found.Err != nil}]
			}
			got = append(got, line)
		}
		m.Close()
		all := strings.Join(c.databases, "")
		if damaged := all != strings.ToLower(all); strings.Join(got, " ") != c.want || m.Damaged() != damaged {
			t.Errorf("%q: got %q and damage %v, want %q and %v", c.databases, got, m.Damaged(), c.want, damaged)
		}
	}
}
