//go:build !linux && !darwin

package devices

func placeOf(string) Place { return Place{} }

func describe(p Place) Device { return Device{Place: p} }

func fileSystemOf(string, string) FileSystem { return FileSystem{} }
