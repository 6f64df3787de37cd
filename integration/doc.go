// Package integration tests the real binary from outside. It runs real clients against real
// processes on the loopback interface while it removes drives, kills processes and corrupts files.
// It imports no package of the product, so it sees only the behavior that a user sees.
//
// Pass these flags after -args:
//
//   - -ostraka PATH tests an existing binary instead of building one.
//   - -long also runs the cases that need minutes or gigabytes.
//   - -require-aws fails instead of skipping if the aws CLI is missing.
//   - -seed N repeats a random run. Each run prints its seed.
//
// Tests poll for a condition with a deadline instead of sleeping for a guessed time. They stop only
// the processes that they started, by process ID.
package integration
