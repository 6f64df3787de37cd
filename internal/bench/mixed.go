package bench

import (
	"context"
	"fmt"
	"strings"
)

// mixedCycle has one letter for each request: 45% GET, 30% HEAD, 15% PUT and 10% DELETE. With a fixed
// order, even a short phase has these shares, and all servers do the same work.
const mixedCycle = "GHPGHGDGHPGHGHGPGHDG"

// mixed sends the i-th request of the mix. Like warp, it signs the chunks of uploads. A DELETE removes
// the oldest of the objects that the mix has written, which no request reads.
func mixed(ctx context.Context, s *set, c *client, i int) error {
	position := i % len(mixedCycle)
	kind := mixedCycle[position : position+1]
	earlier := i/len(mixedCycle)*strings.Count(mixedCycle, kind) + strings.Count(mixedCycle[:position], kind)
	switch kind {
	case "G":
		return s.get(ctx, s.pick(c))
	case "H":
		return s.head(ctx, s.pick(c))
	case "P":
		return s.putSigned(ctx, s.mixedKey(s.clients+earlier))
	}
	return s.delete(ctx, s.mixedKey(earlier))
}

// writeFirstToDelete writes one object per client, so that a DELETE follows long after its key's PUT.
func writeFirstToDelete(ctx context.Context, s *set) error {
	return s.write(ctx, s.clients, s.size, s.mixedKey)
}

func (s *set) mixedKey(i int) string { return fmt.Sprintf("%smixed/%08d", s.prefix, i) }
