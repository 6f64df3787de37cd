package main

import (
	"maps"
	"strings"
	"testing"
)

func TestCountSeeks(t *testing.T) {
	const trace = `# entries-in-buffer/entries-written: 7/7   #P:2
 ostraka-812     [001] ..... 44302.1: block_rq_issue: 7,0 WS 1310720 () 278528 + 2560 be,0,4 [ostraka]
 ostraka-812     [001] ..... 44302.2: block_rq_issue: 7,1 RS 253952 () 4096 + 496 be,0,4 [ostraka]
 ostraka-812     [001] ..... 44302.3: block_rq_issue: 7,0 WS 1310720 () 281088 + 2560 be,0,4 [ostraka]
 ostraka-812     [001] ..... 44302.4: block_rq_issue: 7,0 RS 4096 () 283648 + 8 be,0,4 [ostraka]
 jbd2/loop0-8-90 [000] ..... 44302.5: block_rq_issue: 7,0 WSM 4096 () 8 + 8 be,0,4 [jbd2/loop0-8]
 kworker/0:1H-41 [000] ..... 44302.6: block_rq_issue: 7,0 FF 0 () 0 + 0 none,0,0 [kworker/0:1H]
 kworker/0:1H-41 [000] ..... 44302.7: block_rq_issue: 7,0 WSM 4096 () 16 + 8 be,0,4 [kworker/0:1H]
`
	got, err := countSeeks(trace)
	if want := map[string]float64{"7:0": 5, "7:1": 1}; err != nil || !maps.Equal(got, want) {
		t.Errorf("countSeeks = %v, %v, want %v", got, err, want)
	}
	if _, err := countSeeks(strings.Replace(trace, "7/7", "7/9", 1)); err == nil {
		t.Error("countSeeks accepted a trace that lost requests")
	}
}
