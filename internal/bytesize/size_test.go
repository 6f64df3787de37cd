package bytesize

import (
	"encoding/json"
	"testing"
)

func TestHumanReadableSizesAreParsed(t *testing.T) {
	for text, want := range map[string]Size{
		"0": 0, "1": 1, "67108864": 64 << 20, "67108864B": 64 << 20, "5b": 5, "1_000": 1000,
		"64M": 64 << 20, "64m": 64 << 20, "1g": 1 << 30, "64Mi": 64 << 20, "64MiB": 64 << 20, "64 MiB": 64 << 20, " 64mib\r": 64 << 20, "2T": 2 << 40, "1P": 1 << 50,
		"64MB": 64e6, "64mb": 64e6, "3kB": 3000, "3KB": 3000, "1GB": 1e9, "1TB": 1e12,
		"1.5G": 3 << 29, "0.1k": 102, "1e9": 1e9, "4611686018427387904": 1 << 62,
	} {
		if got, err := Parse(text); err != nil || got != want {
			t.Errorf("%q is %d, %v; want %d", text, int64(got), err, int64(want))
		}
	}
	for _, text := range []string{"", " ", "M", "-1", "-1M", "64MM", "64iB", "64i", "64BM", "big", "1,5G", "0x10", "1e99", "NaN", "inf", "5000P", "4611686018427387905", "64 M B"} {
		if got, err := Parse(text); err == nil {
			t.Errorf("%q is parsed as %d, want an error", text, int64(got))
		}
	}
}

func TestASizePrintsInTheUnitThatItWasWrittenIn(t *testing.T) {
	for _, text := range []string{"0B", "5B", "1KB", "1KiB", "25MB", "10GB", "10GiB", "1000GiB", "2TB", "2048TiB", "9765625KB"} {
		if z, err := Parse(text); err != nil || z.String() != text {
			t.Errorf("%s prints as %s, %v", text, z, err)
		}
	}
}

func TestSizesInJSON(t *testing.T) {
	for raw, want := range map[string]Size{`67108864`: 64 << 20, `"64M"`: 64 << 20, `"64MB"`: 64e6, `0`: 0, `-1`: -1} {
		var got Size
		if err := json.Unmarshal([]byte(raw), &got); err != nil || got != want {
			t.Errorf("%s is %d, %v; want %d", raw, int64(got), err, int64(want))
		}
	}
	for _, raw := range []string{`"big"`, `1.5`, `true`, `{}`} {
		if err := json.Unmarshal([]byte(raw), new(Size)); err == nil {
			t.Errorf("%s is accepted, want an error", raw)
		}
	}
}

func FuzzASizePrintsAsWhatItIs(f *testing.F) {
	for _, s := range []string{"64M", "1.5G", "3kB", "9"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		z, err := Parse(text)
		if err != nil {
			return
		}
		if back, err := Parse(z.String()); err != nil || back != z || z < 0 {
			t.Errorf("%q is %d, printed %s, which is %d, %v", text, int64(z), z, int64(back), err)
		}
	})
}
