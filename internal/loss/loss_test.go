package loss

import "testing"

func TestClassify(t *testing.T) {
	missing := Chunk{Needed: 2, Intact: 1}
	rotten := func(d Decoding) Chunk { return Chunk{Needed: 2, Intact: 1, Damaged: 3, Decoding: d} }
	for name, c := range map[string]struct {
		facts Facts
		want  State
	}{
		"no data":                  {Facts{}, Readable},
		"enough shards":            {Facts{Worst: Chunk{Needed: 2, Intact: 2, Unanswered: 2}}, Readable},
		"missing":                  {Facts{Worst: missing, StillReferenced: true}, Lost},
		"missing after deletion":   {Facts{Worst: missing}, Unavailable},
		"one holder is silent":     {Facts{Worst: Chunk{Needed: 2, Unanswered: 1}, StillReferenced: true}, Unavailable},
		"moved meanwhile":          {Facts{Worst: Chunk{Needed: 2, Moved: true}, StillReferenced: true}, Unavailable},
		"rot in one stripe":        {Facts{Worst: rotten(TooFewBlocks), StillReferenced: true}, Lost},
		"rot in different stripes": {Facts{Worst: rotten(Decoded), StillReferenced: true}, Readable},
		"rot, and a read timeout":  {Facts{Worst: rotten(NotDecoded), StillReferenced: true}, Unavailable},
		"too few files":            {Facts{Worst: Chunk{Needed: 2, Damaged: 1}, StillReferenced: true}, Lost},
		"written off":              {Facts{Worst: Chunk{Needed: 2, Unanswered: 1}, WrittenOff: true}, WrittenOff},
		"outdated":                 {Facts{MayBeOutdated: true, NoQuorum: true}, Uncertain},
		"outdated and lost":        {Facts{Worst: missing, StillReferenced: true, MayBeOutdated: true}, Lost},
		"no quorum":                {Facts{NoQuorum: true}, Unavailable},
	} {
		if got := Classify(c.facts); got != c.want {
			t.Errorf("%s: got state %d, want %d", name, got, c.want)
		}
	}
}
