package node

import (
	"github.com/ostraka/ostraka/internal/silence"
	"github.com/ostraka/ostraka/internal/stall"
)

var (
	_ silence.Reporter = (*Remote)(nil)
	_ silence.Reporter = (*remoteWriter)(nil)
	_ stall.Rater      = (*Remote)(nil)
	_ stall.Rater      = (*remoteWriter)(nil)
)

// IsSilent implements silence.Reporter for the drive's node.
func (r *Remote) IsSilent() bool { return r.client.IsSilent() }

// IsSilent implements silence.Reporter for the drive's node.
func (w *remoteWriter) IsSilent() bool { return w.r.IsSilent() }

// LinkRate implements stall.Rater for the drive's node.
func (r *Remote) LinkRate() stall.Rate { return r.client.LinkRate() }

// LinkRate implements stall.Rater for the drive's node.
func (w *remoteWriter) LinkRate() stall.Rate { return w.r.LinkRate() }
