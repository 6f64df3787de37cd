//go:build !linux && !darwin

package devices

func placeOf(string) Place { return Place{} }
