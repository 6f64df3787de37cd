package vfsx

// MakePrivate durably creates a new OS file that only the current user can access.
func MakePrivate(path, text string) error {
	f, err := createPrivate(path)
	if err != nil {
		return err
	}
	if err := writeAndClose(f, []byte(text)); err != nil {
		return err
	}
	return SyncParent(path)
}
