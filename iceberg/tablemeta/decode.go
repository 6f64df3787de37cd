package tablemeta

import (
	"encoding/json"
	"strconv"

	"github.com/ostraka/ostraka/internal/jsonscan"
)

// This file decodes commits in bounded memory.

const (
	// MaxElements limits the JSON elements of a request, apart from a commit's removals.
	MaxElements = 1 << 17
	// maxUpdates limits the requirements of a commit, and its updates other than removals.
	maxUpdates = 20000
	// maxCommitElements is enough to remove every snapshot and statistics file that a table can have.
	maxCommitElements = 1 << 20
)

// ParseCommit parses the body of a request that changes a table or a view.
//
// Java clients expire each snapshot with up to three updates. ParseCommit merges these removals as it
// reads them, so they cost little and do not count against maxUpdates.
func ParseCommit(raw []byte) (*Commit, error) {
	var body struct{ Requirements, Updates array }
	if err := jsonscan.Check(raw, maxCommitElements); err != nil {
		return nil, err
	}
	if err := Decode("request", raw, &body); err != nil {
		return nil, err
	}
	if body.Updates == nil {
		return nil, invalid(`the request has no "updates"`)
	}
	d := commitDecoder{elementsLeft: MaxElements, merged: map[string]int{}}
	for text := range jsonscan.Elements(body.Requirements) {
		if err := appendItem(&d, &d.Requirements, "requirement", text); err != nil {
			return nil, err
		}
	}
	for text := range jsonscan.Elements(body.Updates) {
		if err := d.addUpdate(text); err != nil {
			return nil, err
		}
	}
	return &Commit{d.Requirements, d.Updates}, nil
}

// array is the text of a JSON array. It shares memory with the input of json.Unmarshal.
type array []byte

// UnmarshalJSON implements json.Unmarshaler.
func (a *array) UnmarshalJSON(raw []byte) error {
	switch raw[0] {
	case '[':
		*a = raw
	case 'n':
		*a = nil
	default:
		return invalid("expected a JSON array, not %.40s", raw)
	}
	return nil
}

type commitDecoder struct {
	Commit
	elementsLeft int
	// merged has the index in Updates of each action in the current run of removals. These commute.
	merged map[string]int
	// removal is the update that is being decoded. Reusing it saves an allocation.
	removal struct {
		Action    string          `json:"action"`
		Snapshot  json.RawMessage `json:"snapshot-id"`
		Snapshots array           `json:"snapshot-ids"`
	}
}

func appendItem[T any](d *commitDecoder, l *list[T], subject string, text []byte) error {
	elements, _ := jsonscan.Count(text)
	if d.elementsLeft -= elements; d.elementsLeft < 0 || len(*l) == maxUpdates {
		return invalid("apart from removals of snapshots and statistics, a commit can have at most "+
			"%d updates, %[1]d requirements and %d JSON elements", maxUpdates, MaxElements)
	}
	*l = append(*l, item[T]{})
	return explainDecoding(subject, (*l)[len(*l)-1].UnmarshalJSON(text))
}

func (d *commitDecoder) addUpdate(text []byte) error {
	r := &d.removal
	r.Action, r.Snapshot, r.Snapshots = "", r.Snapshot[:0], nil
	if err := Decode("update", text, r); err != nil {
		return err
	}
	single := len(r.Snapshot) > 0 && (r.Action == "remove-statistics" || r.Action == "remove-partition-statistics")
	if !single && (r.Action != "remove-snapshots" || r.Snapshots == nil) {
		clear(d.merged)
		return appendItem(d, &d.Updates, "update", text)
	}
	i, ok := d.merged[r.Action]
	if !ok {
		i, d.merged[r.Action] = len(d.Updates), len(d.Updates)
		if err := appendItem(d, &d.Updates, "update", []byte(`{"action":"`+r.Action+`","snapshot-id":0,"snapshot-ids":[]}`)); err != nil {
			return err
		}
	}
	u := &d.Updates[i].v
	if single {
		return u.addSnapshotID(r.Snapshot)
	}
	for id := range jsonscan.Elements(r.Snapshots) {
		if err := u.addSnapshotID(id); err != nil {
			return err
		}
	}
	return nil
}

func (u *update) addSnapshotID(text []byte) error {
	id, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil {
		return invalid("%s has the invalid snapshot ID %.40s", u.Action, text)
	}
	u.SnapshotIDs = append(u.SnapshotIDs, id)
	return nil
}
