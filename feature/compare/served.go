package compare

import "context"

// servedDifference examines a key whose current version the remote has stored below a version that
// does not exist locally. It describes how the served objects differ, or returns "" if they are equal
// or the difference is excluded.
func (r *replicas) servedDifference(ctx context.Context, k *Key) (string, error) {
	local := &k.Local[0]
	served := &k.Source[0]
	if r.mayBeExcluded(ctx, k) {
		r.note("for some keys, the remote does not serve the current version; use --current to count these keys as differences")
		return "", nil
	}

	const advice = "; to serve the local version there, run `ostraka admin replication resync`, and resolve the key's conflict"
	switch {
	case served.DeleteMarker:
		return "the remote hides the current version below a delete marker that does not exist locally" + advice, nil
	case local.DeleteMarker:
		return "it is deleted locally, but the remote still serves an object" + advice, nil
	}

	if same, err := r.HasSameData(ctx, served, local); same || err != nil {
		return "", err
	}
	return "the remote has the current version, but serves other data" + advice, nil
}

// mayBeExcluded reports whether a local deletion or a lifecycle rule of the remote can explain why the
// version that the remote serves does not exist locally.
func (r *replicas) mayBeExcluded(ctx context.Context, k *Key) bool {
	served := &k.Source[0]
	// Without IDs, a copy looks like a client's write. With them, only a version that has taken part in
	// replication can have existed locally.
	if !r.keepsIDs || r.Source.ReplicationStatus(ctx, served) != "" {
		return true
	}
	if !served.DeleteMarker {
		return false
	}
	rules, err := r.Source.Document(ctx, "lifecycle", "LifecycleConfiguration")
	return err != nil || rules != nil
}
