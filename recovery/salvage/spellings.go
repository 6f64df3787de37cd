package salvage

import (
	"hash/maphash"
	"io/fs"
	"os"
	"strings"
	"sync"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
)

// spellings tracks the paths of a target that ignores case or Unicode normalization, as macOS does
// by default. Without it, the key a.txt could be mistaken for an earlier copy of A.txt, and photos/b
// would be stored as Photos/b. It stores hashes, which need about 40 bytes per path.
type spellings struct {
	seed maphash.Seed

	mu    sync.Mutex
	exact map[uint64]uint64 // hash of a path's spelling, by the hash of the folded path
}

// foldsNames reports whether different names may refer to one file in root. It leaves a file whose
// name starts with partialPrefix.
func foldsNames(root *os.Root) bool {
	err := root.WriteFile(partialPrefix+"a\u00e9", nil, 0o600)
	_, otherCase := root.Lstat(partialPrefix + "A\u00e9")
	_, decomposed := root.Lstat(partialPrefix + "ae\u0301")
	return err != nil || otherCase == nil || decomposed == nil
}

// loadSpellings reads the existing paths, so that a repeated run chooses the same names.
func loadSpellings(root *os.Root) (*spellings, error) {
	s := &spellings{seed: maphash.MakeSeed(), exact: map[uint64]uint64{}}
	return s, walk(root, func(name string, _ fs.DirEntry) error {
		s.claim(name)
		return nil
	})
}

// claim records the spelling of name and its parent directories. It returns false if one of them is
// already spelled differently.
func (s *spellings) claim(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, c := range name + "/" {
		if c != '/' {
			continue
		}
		// FAT file systems also ignore trailing dots and spaces.
		folded := norm.NFD.String(cases.Fold().String(norm.NFD.String(strings.TrimRight(name[:i], ". "))))
		key, spelling := maphash.String(s.seed, folded), maphash.String(s.seed, name[:i])
		if first, ok := s.exact[key]; ok && first != spelling {
			return false
		}
		s.exact[key] = spelling
	}
	return true
}
