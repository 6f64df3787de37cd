package main

import (
	"errors"
	"os"
)

// skipSlowStart lets new TCP connections between the nodes send several MiB in their first round trip,
// so that a request's latency counts only the round trips of the server. The routes last as long as
// the relay's devices, and restore resets the other settings.
func (n *network) skipSlowStart() (restore func() error, err error) {
	const buffers = "4096 16777216 33554432"
	settings := map[string]string{"tcp_slow_start_after_idle": "0", "tcp_no_metrics_save": "1", "tcp_rmem": buffers, "tcp_wmem": buffers}
	var undo []func() error
	restore = func() (err error) {
		for _, f := range undo {
			err = errors.Join(err, f())
		}
		return err
	}

	for from := range nodes {
		err := n.inside(from, func() error {
			for name, value := range settings {
				file := "/proc/sys/net/ipv4/" + name
				old, err := os.ReadFile(file)
				if err != nil {
					return err
				}
				undo = append(undo, func() error { return n.inside(from, func() error { return os.WriteFile(file, old, 0) }) })
				if err := os.WriteFile(file, []byte(value), 0); err != nil {
					return err
				}
			}
			for to := range nodes {
				if to == from {
					continue
				}
				if err := runIP("route replace %v dev to%d congctl cubic initcwnd 2000 initrwnd 2000", nodeAddress(to), to); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return nil, errors.Join(err, restore())
		}
	}
	return restore, nil
}
