package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// openDevice creates a TUN device on the node from, and routes the packets for the node to through it.
func (r *relay) openDevice(n *network, from, to int) (device *os.File, err error) {
	name := fmt.Sprint("to", to)
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	err = n.inside(from, func() error {
		fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		// Offloading lets a large TCP segment pass in one piece.
		err = errors.Join(unix.IoctlIfreq(fd, unix.TUNSETIFF, request), unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4))
		device = os.NewFile(uintptr(fd), name)
		r.devices = append(r.devices, device)
		if err != nil {
			return err
		}
		// CUBIC is the default of Linux, but some machines are configured differently.
		return runIP("link set %s up mtu %d\naddress add %v peer %v dev %[1]s\nroute replace %[4]v dev %[1]s congctl cubic",
			name, mtu, nodeAddress(from), nodeAddress(to))
	})
	return device, err
}

// sleepUntil is more precise than time.Sleep, which can be a millisecond late in an idle process.
func sleepUntil(t time.Time) {
	for left := time.Until(t); left > 0; left = time.Until(t) {
		_ = unix.Nanosleep(new(unix.NsecToTimespec(int64(left))), nil) // The loop handles EINTR.
	}
}
