package harness

import (
	"errors"
	"os"
	"syscall"
)

// This file lets the integration tests compile on macOS, where only the smoke test runs. See
// system_linux.go for descriptions.

// These flags have no effect.
const (
	MountBind, MountRecursive, MountAgain, UnmountLazily = 0, 0, 0, 0
	MountNamespace, NetworkNamespace, ProcessNamespace   = 0, 0, 0
)

var errNeedsLinux = errors.New("this operation needs Linux")

// Mount always fails.
func Mount(_, _, _ string, _ uintptr, _ string) error { return errNeedsLinux }

// KillWithParent returns attr unchanged.
func KillWithParent(attr *syscall.SysProcAttr) *syscall.SysProcAttr { return attr }

// InNamespace returns attr unchanged.
func InNamespace(_ uintptr, attr *syscall.SysProcAttr) *syscall.SysProcAttr { return attr }

// UnshareNetwork always fails.
func UnshareNetwork() error { return errNeedsLinux }

// EnterNetwork always fails.
func EnterNetwork(*os.File) error { return errNeedsLinux }

// UnlockTerminal always fails.
func UnlockTerminal(*os.File) (int, error) { return 0, errNeedsLinux }
