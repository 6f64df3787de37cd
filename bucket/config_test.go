package bucket

import (
	"testing"

	"github.com/ostraka/ostraka/placement"
)

func TestAConfigurationIsNeverAltered(t *testing.T) {
	var none *Config
	one := none.With("cors", []byte{})
	two := one.With("policy", []byte("p")).With("cors", []byte("c"))
	without := two.With("policy", nil)
	for _, c := range []struct {
		name         string
		config       *Config
		cors, policy any
	}{
		{"without documents", none, nil, nil},
		{"with an empty document", one, "", nil},
		{"with two", two, "c", "p"},
		{"with one removed", without, "c", nil},
	} {
		for name, want := range map[string]any{"cors": c.cors, "policy": c.policy} {
			var got any
			if d := c.config.Document(name); d != nil {
				got = string(d)
			}
			if got != want {
				t.Errorf("%s: %s is %v, want %v", c.name, name, got, want)
			}
		}
	}
	if c := one.With("cors", nil); c != nil {
		t.Errorf("the last document was removed, and there is still a configuration: %v", c)
	}
}

func TestOlderBucketsMayContainReducedRedundancyData(t *testing.T) {
	var c *Config
	if !c.MayHoldReduced() || !c.With("cors", []byte("x")).MayHoldReduced() {
		t.Error("MayHoldReduced is false for a bucket without the document, want true")
	}
	if c = c.With(placement.NoReduced, []byte("1")); c.MayHoldReduced() {
		t.Error("MayHoldReduced is true for a new bucket, want false")
	}
	if !c.With(placement.NoReduced, nil).MayHoldReduced() {
		t.Error("MayHoldReduced is false after the document was removed, want true")
	}
}
