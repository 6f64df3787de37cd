package machine

import (
	"slices"
	"testing"
)

func TestAddedDriveInAContainerLayerIsDoubted(t *testing.T) {
	for name, c := range map[string]struct {
		layer     []string
		contained bool
		want      bool
	}{
		"only the new path is in the layer": {[]string{"/new"}, true, true},
		"every path has a volume":           {nil, true, false},
		"the whole store is disposable":     {[]string{"/new", "/data/d1"}, true, false},
		"the server is not the container's": {[]string{"/new"}, false, false},
	} {
		inLayer := func(paths []string) ([]string, bool) {
			isOutside := func(path string) bool { return !slices.Contains(c.layer, path) }
			return slices.DeleteFunc(slices.Clone(paths), isOutside), c.contained
		}
		if got := layerWarning("/new", []string{"/data/d1", "/data/d2"}, inLayer); (got != "") != c.want {
			t.Errorf("%s: got the warning %q, want a warning: %v", name, got, c.want)
		}
	}
}
