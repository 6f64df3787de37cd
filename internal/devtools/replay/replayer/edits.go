package main

import (
	_ "embed"
	"fmt"
	"go/version"
	"maps"
	"slices"
	"strings"
)

var (
	//go:embed overlay/runtime.go.txt
	runtimeSource []byte
	//go:embed overlay/maps.go.txt
	mapsSource []byte
)

// additions are the files that the overlay adds, by their path below GOROOT/src.
var additions = map[string][]byte{
	"runtime/replay.go":               runtimeSource,
	"internal/runtime/maps/replay.go": mapsSource,
	"sync/replay.go":                  []byte("package sync\nimport \"runtime\"\nfunc replayYield() { runtime.ReplayYield() }\n"),
}

// An edit replaces text in one function of the standard library. In the replacement, $0 stands for
// the original text. If the text is empty, the replacement becomes the function's first statement.
type edit struct {
	file     string // below GOROOT/src
	function string // such as "rand" or "Mutex.Lock"
	old, new string
}

const (
	assignment = "hash := typ.Hasher(key, m.seed)"
	startWrite = "m.writing ^= 1 // toggle"
	fixedKey   = "uint64(i+1) * 0x9e3779b97f4a7c15" // word i of a hash key that is the same in every process
	stamp      = "$0; m.replayAssign(typ, hash)"
	stampFirst = "m.replayAssign(typ, hash); $0"
)

// editsFor returns the edits for a Go version, such as "go1.27.3".
func editsFor(goVersion string) ([]edit, error) {
	specific, ok := releaseEdits[version.Lang(goVersion)]
	if !ok {
		supported := strings.Join(slices.Sorted(maps.Keys(releaseEdits)), " or ")
		return nil, fmt.Errorf("replays need %s, but the toolchain is %s; `make replay` selects a supported one", supported, goVersion)
	}
	return slices.Concat(commonEdits, specific), nil
}

// releaseEdits has an entry for each supported Go release. Its edits fix the keys of the map hashes,
// and keep new threads from drawing from the seeded generator.
var releaseEdits = map[string][]edit{
	"go1.27": {
		{"runtime/rand.go", "mrandinit", "mp.cheaprand = uint32(rand())", "mp.cheaprand = uint32(bootstrapRand())"},
		{"runtime/rand.go", "mrandinit", "mp.cheaprand64 = rand()", "mp.cheaprand64 = bootstrapRand()"},
		{"internal/runtime/maps/runtime_alg.go", "AlgInit", "bootstrapRand()", fixedKey},
		{"internal/runtime/maps/runtime_alg.go", "initAlgAES", "bootstrapRand()", fixedKey},
	},
}

// commonEdits call the code in additions. They add no lines, so stack traces match the installed source.
// Any change to the overlay recompiles every package of the simulations.
var commonEdits = []edit{
	// One goroutine of the bubble holds the turn.
	{"runtime/proc.go", "runqput", "", "if replayEnqueue(gp) { return }"},
	{"runtime/proc.go", "findRunnable", "if netpollinited() && netpollAnyWaiters() &&",
		"if gp := replayPick(); gp != nil { return gp, false, false }; $0"},
	{"runtime/proc.go", "park_m", "\n\tif bubble != nil {\n\t\tbubble.decActive()", "replayParked(gp)$0"},
	{"runtime/proc.go", "gosched_m", "", "if replayHoldsTurn(gp) { goyield_m(gp) }"},
	{"runtime/proc.go", "goyield_m", "", "replayEndTurn(gp)"},
	{"runtime/proc.go", "goexit0", "", "replayEndTurn(gp)"},
	{"runtime/coro.go", "coroswitch_m", "setGNoWB(&mp.curg, gnext)",
		"$0; if replay.active && bubble != nil { replay.turn.set(gnext) }"},

	// Schedules also differ between uncontended locks. RWMutex.Lock calls Mutex.Lock.
	{"sync/mutex.go", "Mutex.Lock", "", "replayYield()"},
	{"sync/rwmutex.go", "RWMutex.RLock", "", "replayYield()"},

	// The seed drives all random choices.
	{"runtime/rand.go", "rand", "", "if x, ok := replayRand(); ok { return x }"},
	{"runtime/select.go", "selectgo", "cheaprandn(", "replayChoice("},
	{"runtime/time.go", "timer.maybeAdd", "cheaprand()", "replayChoice(1 << 31)"},

	// Heap addresses have no effect. A select starts its timers in the order of their addresses.
	{"runtime/select.go", "selectgo", "blockTimerChan(c)\n\t\t}\n\t}\n\n", "\n\t\t}\n\t}\n" +
		"for _, i := range pollorder { if c := scases[i].c; c.timer != nil { blockTimerChan(c) } }\n"},
	{"internal/runtime/maps/runtime.go", "runtime_mapassign", assignment, stamp},
	{"internal/runtime/maps/runtime_fast32.go", "runtime_mapassign_fast32ptr", startWrite, stampFirst},
	{"internal/runtime/maps/runtime_fast64.go", "runtime_mapassign_fast64ptr", startWrite, stampFirst},
	{"internal/runtime/maps/map.go", "Map.PutSlot", assignment, stamp},
	{"internal/runtime/maps/map.go", "Map.growToTable", assignment, stamp},
	{"internal/runtime/maps/table.go", "Iter.Init", "it.clearSeq = m.clearSeq", "$0; it.replaySort()"},
	{"internal/runtime/maps/table.go", "Iter.Next", "if it.dirIdx < 0 {",
		"if it.dirIdx == replaySorted { it.replayNext(); return }; $0"},

	// Real time and the collector have no effect.
	{"runtime/sema.go", "internal_sync_nanotime", "", "if b := getg().bubble; b != nil { return b.now }"},
	{"runtime/mgc.go", "GC", "",
		"if gp := getg(); gp.bubble != nil { b := gp.bubble; gp.bubble = nil; GC(); gp.bubble = b; return }"},
	{"runtime/mgc.go", "clearpools", "poolcleanup != nil", "$0 && !replay.active"},
	{"runtime/mheap.go", "internal_weak_runtime_registerWeakPointer", "", "replayRetain(p)"},
}
