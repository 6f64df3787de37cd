//go:build !linux || portable

package bufpool

const hugePage = 2 << 20

func adviseHuge([]byte) {}
