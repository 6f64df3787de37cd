package metadata

// arena stores the bytes of a page in a few allocations. Slices taken from it are never reused.
type arena struct{ b []byte }

const (
	arenaLeast = 2 << 10 // size of the first block; each further block doubles
	arenaMost  = 64 << 10
)

// reserve ensures that n bytes can be appended to a.b. Slices taken earlier must not be appended
// to.
func (a *arena) reserve(n int) {
	if cap(a.b)-len(a.b) < n {
		a.b = make([]byte, 0, max(min(max(2*cap(a.b), arenaLeast), arenaMost), n))
	}
}
