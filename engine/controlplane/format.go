package controlplane

import (
	"fmt"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
)

// ParseProfile parses an erasure profile such as "4+2".
func ParseProfile(text string) (erasure.Profile, error) {
	k, m, err := config.ParseProfile(text)
	p := erasure.Profile{Data: uint8(k), Parity: uint8(m)}
	if err == nil && !p.Valid() {
		err = errs.E("server", errs.Invalid, fmt.Sprintf("erasure profile %s has too many shards: data and parity shards must total at most 32", text))
	}
	return p, err
}

// NodeName formats a node for display: its name, if any, and the start of its ID.
func NodeName(n cluster.Node) string {
	if n.Name == "" {
		return n.ID.String()[:8]
	}
	return fmt.Sprintf("%s (%s)", n.Name, n.ID.String()[:8])
}
