package rebalance_test

import (
	"testing"

	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// world extends upkeeptest.World with this package's test helpers.
type world struct{ *upkeeptest.World }

func newWorld(t *testing.T, versioning object.Versioning) *world {
	return &world{upkeeptest.New(t, versioning)}
}

func newWorldOf(t testing.TB, versioning object.Versioning, driveCount int) *world {
	return &world{upkeeptest.NewOf(t, versioning, driveCount)}
}
