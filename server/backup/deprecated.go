package backup

// LaidName is the previous name of [StagedFileName].
//
// Deprecated: Use [StagedFileName].
const LaidName = StagedFileName

// Lay is the previous name of [WriteStaged].
//
// Deprecated: Use [WriteStaged].
func Lay(dir string, b *Backup) error { return WriteStaged(dir, b) }

// Laid is the previous name of [ReadStaged].
//
// Deprecated: Use [ReadStaged].
func Laid(dirs []string) (b *Backup, path string, err error) { return ReadStaged(dirs) }
