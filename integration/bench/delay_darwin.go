package main

import (
	"errors"
	"os"
	"time"
)

func (r *relay) openDevice(*network, int, int) (*os.File, error) {
	return nil, errors.New("delaying packets needs Linux")
}

func sleepUntil(t time.Time) { time.Sleep(time.Until(t)) }
