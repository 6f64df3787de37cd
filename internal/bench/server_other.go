//go:build !linux

package bench

import (
	"errors"
	"time"
)

var errElsewhere = errors.New("measuring the server's resource use is supported only on Linux")

func measureFloor(string) (floor, error) { return floor{}, errElsewhere }

func cpuTime(pids []int) ([]time.Duration, error) {
	if len(pids) > 0 {
		return nil, errElsewhere
	}
	return nil, nil
}

func storageBytes(int) (read, written int64) { return 0, 0 }
