//go:build !linux || portable

package httpfront

import "net"

func queued(net.Conn) int { return -1 }

func limitUnsent(net.Conn, int) {}

func limitUnread(net.Conn, int) {}
