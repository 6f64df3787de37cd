//go:build !linux

package bufpool

const hugePage = 2 << 20

func adviseHuge([]byte) {}
