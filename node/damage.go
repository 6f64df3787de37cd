package node

import "github.com/ostraka/ostraka/disk"

// DamageOf returns the known damage in the database of d. It is zero if d is not local.
func DamageOf(d Drive) disk.DatabaseDamage {
	status, _ := LocalStatusOf(d)
	if local, ok := status.(*disk.Drive); ok {
		return local.Damage()
	}
	return disk.DatabaseDamage{}
}

// AdoptionOf is disk.Drive.Adoption. It returns false if d is not local.
func AdoptionOf(d Drive) (running bool, shards int64) {
	status, _ := LocalStatusOf(d)
	if local, ok := status.(*disk.Drive); ok {
		return local.Adoption()
	}
	return false, 0
}
