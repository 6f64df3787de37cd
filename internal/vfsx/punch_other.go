//go:build !linux || portable

package vfsx

import "errors"

func punch(int, int64, int64) error { return errors.ErrUnsupported }

func probePunch(int) (bool, error) { return false, nil }
