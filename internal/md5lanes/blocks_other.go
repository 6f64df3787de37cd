//go:build !amd64

package md5lanes

// Lanes returns how many of the given number of streams should be hashed together on one core.
func Lanes(int) int { return 1 }

func blocks([]*body, int) { panic("not supported on this processor") }
