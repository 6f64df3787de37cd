package harness

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// The flags of Mount and syscall.Unmount, and the kinds of namespaces.
const (
	MountBind, MountRecursive, MountAgain = unix.MS_BIND, unix.MS_REC, unix.MS_REMOUNT
	UnmountLazily                         = unix.MNT_DETACH
	MountNamespace, NetworkNamespace      = unix.CLONE_NEWNS, unix.CLONE_NEWNET
	ProcessNamespace                      = unix.CLONE_NEWPID
)

// Mount calls mount(2).
func Mount(source, target, kind string, flags uintptr, options string) error {
	return unix.Mount(source, target, kind, flags, options)
}

// KillWithParent makes the kernel kill the process when the thread that started it exits. It
// returns attr.
func KillWithParent(attr *syscall.SysProcAttr) *syscall.SysProcAttr {
	attr.Pdeathsig = syscall.SIGKILL
	return attr
}

// InNamespace makes the process start in a new namespace of the given kind. It returns attr.
func InNamespace(kind uintptr, attr *syscall.SysProcAttr) *syscall.SysProcAttr {
	if kind == ProcessNamespace {
		attr.Cloneflags |= kind // Unsharing would affect only the children of the process.
	} else {
		attr.Unshareflags |= kind
	}
	return attr
}

// UnshareNetwork moves the calling thread into a new network namespace.
func UnshareNetwork() error { return unix.Unshare(NetworkNamespace) }

// EnterNetwork moves the calling thread into an existing network namespace.
func EnterNetwork(namespace *os.File) error { return unix.Setns(int(namespace.Fd()), NetworkNamespace) }

// UnlockTerminal unlocks a pseudoterminal, and returns its number in /dev/pts.
func UnlockTerminal(master *os.File) (int, error) {
	if err := unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		return 0, err
	}
	return unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
}
