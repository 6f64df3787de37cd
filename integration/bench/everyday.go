package main

import (
	"fmt"
	"strconv"
	"strings"
)

// This file defines the workloads with which people compare stores: the objects of 10 MiB that warp
// uses by default, and the parts and ranges of 8 MiB of the AWS CLI.

var (
	// The limit keeps the deleted objects of several rounds from filling the disk.
	uploadArgs = []string{"--clients", "8", "--max-ops", "128"}
	hotArgs    = []string{"--clients", "8", "--dataset", "48"}

	everydayWorkloads = []workload{
		{size: "10MiB", ops: "get", args: hotArgs, repeated: true},
		rangeWorkload("8MiB"),
		rangeWorkload("1MiB"),
		rangeWorkload("16KiB"),
		{size: "10MiB", ops: "put,copy", args: uploadArgs},
		{size: "10MiB", ops: "mixed", args: []string{"--clients", "20", "--dataset", "48", "--max-ops", "200"}, label: "warp's mix"},
	}

	// These workloads are not repeated over HTTPS, where clients sign no chunks.
	plainHTTPWorkloads = []workload{
		{size: "10MiB", ops: "put-signed", args: uploadArgs, label: "PUT 10 MiB, signed chunks"},
		{size: "10MiB", ops: "put", args: append([]string{"--encrypt"}, uploadArgs...), label: "PUT 10 MiB, SSE-S3"},
		{size: "10MiB", ops: "get", args: append([]string{"--encrypt"}, hotArgs...), repeated: true, label: "GET 10 MiB, SSE-S3, repeated"},
		{size: "1GiB", ops: "put", args: []string{"--clients", "1", "--max-ops", "1"}},
		{size: "1GiB", ops: "get", args: []string{"--clients", "1", "--dataset", "1"}, repeated: true},
	}

	mostOfMemory = workload{
		size:     "10MiB",
		ops:      "get",
		args:     []string{"--clients", "8", "--dataset", strconv.Itoa(serverMemory * 3 / 4 / (10 << 20))},
		repeated: true,
		label:    "GET 10 MiB, from a data set of 75% of the memory",
	}
)

func rangeWorkload(size string) workload {
	args := append([]string{"--range-size", size}, hotArgs...)
	return workload{size: "10MiB", ops: "range", args: args, repeated: true, label: "Range of " + withSpaceBeforeUnit(size)}
}

func withSpaceBeforeUnit(size string) string {
	return strings.NewReplacer("KiB", " KiB", "MiB", " MiB", "GiB", " GiB").Replace(size)
}

// everydaySetups lists the suites that share everydayTable, with their names in it.
var everydaySetups = []struct{ suite, name string }{
	{largeSuite, "2+2"}, {largeTLSSuite, "2+2, HTTPS"}, {memorySuite, "2+2, 4 GiB"},
	{oneDriveSuite, "One drive"}, {oneDriveTLSSuite, "One drive, HTTPS"}, {oneDriveMemorySuite, "One drive, 4 GiB"},
}

// everydayTable compares the CPU time of each workload with the peers'.
func everydayTable(measured report) string {
	var lines [][]string
	var all []*row
	for _, setup := range everydaySetups {
		for _, r := range measured[setup.suite] {
			all = append(all, r)
			cells := []string{setup.name, r.name(), r.figure(ostraka, rate).cell(false), diskReadCell(r, ostraka), diskReadCell(r, minioName)}
			lines = append(lines, append(append(cells, r.versus(minioName)...), r.versus(versityName)...))
		}
	}
	head := []string{"Setup", "Operation", "Requests/s", "Disk KiB", "MinIO's disk KiB"}
	for _, peer := range []string{minioName, versityName} {
		head = append(head, fmt.Sprint("Rate ÷ ", peer), fmt.Sprint("CPU ÷ ", peer))
	}
	return markdown(2, head, lines) + congestionNote(all)
}
