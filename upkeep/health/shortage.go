package health

// Shortage is the free space that a job is missing on a drive.
type Shortage struct {
	Kind  string // KindMove, KindRecode, or KindRebuild for moves off a force-removed drive
	Drive uint16
	Bytes uint64
}

// MoveMargin returns the free space that the moves of a layout plan leave for clients, on a drive
// of the given size in bytes. It is in addition to the drive's reserve.
func MoveMargin(driveSize uint64) uint64 { return driveSize / 50 }
