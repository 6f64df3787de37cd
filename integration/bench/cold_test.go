package main

import "testing"

func TestColdRowIsDistinctFromTheRepeatedOne(t *testing.T) {
	cold := &row{Op: "GET once", Size: coldGet.size}
	repeated := &row{Op: "GET", Size: coldGet.size}
	if got, want := cold.name(), "GET 64 MiB, cold"; got != want || cold.under(condition{}, []*row{repeated, cold}) != cold {
		t.Errorf("the row is named %q, want %q, or is confused with the repeated GET", got, want)
	}
}
