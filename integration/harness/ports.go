package harness

import (
	"net"
)

// FreeAddresses returns n unused loopback addresses with ports in the ephemeral range.
func FreeAddresses(n int) (addresses []string, err error) {
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close() // Close the listeners together, so that no port is returned twice.
		addresses = append(addresses, l.Addr().String())
	}
	return addresses, nil
}
