//go:build !linux

package devices

func placeOf(string) Place { return Place{} }
