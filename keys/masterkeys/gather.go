package masterkeys

import (
	"errors"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
)

// Gather merges the master keys from copies of the control plane, the key files on the drives at
// dirs, a key file and extra, without writing anything. file may be empty, and extra may be nil. It
// skips damaged copies on the drives, and returns nil if it finds no key. If it finds only keys
// that are wrapped with a key other than those in wrapping, the error wraps ErrWrapped.
func Gather(states []State, dirs []string, file string, extra *crypt.Keyring, wrapping config.WrappingKeys) (all *crypt.Keyring, err error) {
	onDrives, unusable := readDrives(dirs, wrapping)
	rings := []*crypt.Keyring{extra, onDrives}
	for _, st := range states {
		if is, _ := documentOf(st); is != nil && is.Ring != "" {
			ring, err := parseStored(is.Ring, wrapping)
			if errors.Is(err, ErrWrapped) {
				unusable = err
			}
			rings = append(rings, ring)
		}
	}
	if file != "" {
		ring, err := load(file)
		if err == nil && ring == nil {
			err = errs.E("masterkeys", errs.Invalid, "the master key file "+file+" does not exist")
		}
		if err != nil {
			return nil, err
		}
		rings = append(rings, ring)
	}
	for _, ring := range rings {
		if all == nil {
			all = ring
		} else if ring != nil {
			if all, err = all.Merge(ring); err != nil {
				return nil, err
			}
		}
	}
	if all == nil && errors.Is(unusable, ErrWrapped) {
		return nil, unusable
	}
	return all, nil
}
