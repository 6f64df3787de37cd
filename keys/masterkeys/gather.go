package masterkeys

import (
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
)

// Gather merges the master keys from copies of the control plane, the key files on the drives at
// dirs, a key file and extra, without writing anything. file may be empty, and extra may be nil. It
// skips damaged copies on the drives, and returns nil if it finds no key.
func Gather(states []State, dirs []string, file string, extra *crypt.Keyring) (all *crypt.Keyring, err error) {
	onDrives, _ := readDrives(dirs)
	rings := []*crypt.Keyring{extra, onDrives}
	for _, st := range states {
		if is, _ := documentOf(st); is != nil && is.Ring != "" {
			ring, _ := crypt.ParseKeyring([]byte(is.Ring))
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
	return all, nil
}
