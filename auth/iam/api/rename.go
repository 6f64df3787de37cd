package api

// rename changes an entity's name and, if path is not nil, its path. The operation is authorized on
// both the old and the new ARN, so that a caller cannot gain control of a user by moving it into a
// path that the caller manages.
func (h holders[T]) rename(c *call, name, to string, path *string) error {
	v, err := h.get(c, name)
	if err != nil {
		return err
	}
	e, _, _ := h.parts(v)
	was := e.Name
	_, err = h.identities(c.store()).Rename(c.ctx, c.account(), name, to, func(v *T) error {
		e, _, _ := h.parts(v)
		e.Name = was
		if err := h.allow(c, v, name, nil); err != nil {
			return err
		}
		e.Name = to
		if path != nil {
			e.Path = *path
		}
		return h.allow(c, v, to, nil)
	})
	return h.absent(c, err, name, nil)
}
