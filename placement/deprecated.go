package placement

// FormerAt is the previous name of SourceAt.
//
// Deprecated: Use SourceAt.
func (g Group) FormerAt(position int) (drive uint16, ok bool) { return g.SourceAt(position) }

// FormerOf is the previous name of MovesFrom.
//
// Deprecated: Use MovesFrom.
func (l *Layout) FormerOf(drive uint16) []Move { return l.MovesFrom(drive) }
