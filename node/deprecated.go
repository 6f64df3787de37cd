package node

import "github.com/ostraka/ostraka/disk"

// Newcomer is the previous name of PendingDrive.
//
// Deprecated: Use PendingDrive.
type Newcomer = PendingDrive

// Answers is the previous name of IsReachable.
//
// Deprecated: Use IsReachable.
func (r *Reach) Answers(id disk.ID) (ok bool, why error) { return r.IsReachable(id) }

// OutOfRoom is the previous name of IsFull.
//
// Deprecated: Use IsFull.
func (s *Set) OutOfRoom(num uint16) bool { return s.IsFull(num) }
