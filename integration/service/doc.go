// Package service tests the release's package and container images in a virtual machine that runs
// Debian with systemd, Docker and XFS disks. The machine has no network device.
//
// `make service` builds the machine with the scripts build-root and build-files, and runs the tests.
// Each test boots its own machine, and sends it shell commands, most of which come from the manual.
// The directory guest and the program client run inside the machine.
package service
