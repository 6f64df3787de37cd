package node

import "github.com/ostraka/ostraka/internal/silence"

var (
	_ silence.Reporter = (*Remote)(nil)
	_ silence.Reporter = (*remoteWriter)(nil)
)

// IsSilent implements silence.Reporter for the drive's node.
func (r *Remote) IsSilent() bool { return r.client.IsSilent() }

// IsSilent implements silence.Reporter for the drive's node.
func (w *remoteWriter) IsSilent() bool { return w.r.IsSilent() }
