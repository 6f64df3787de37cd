package keys

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"strconv"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rootkeys"
)

// A new root secret must have a minimum length, but a shorter secret that is already in use keeps
// working. For keys that come from the settings, the server must therefore know whether they are
// already in use. To that end, each process records a digest of the keys that it was started with
// in givenCollection, once under the access key ID and once under the node ID.

const (
	// The document key that is used if the settings contain no root keys. No access key has this
	// ID.
	noGivenKeys = "-"
	nodePrefix  = "/" // Precedes a node ID in a document key. No access key ID contains a slash.
)

// givenDigest identifies a key pair within one cluster.
func givenDigest(clusterID [16]byte, k rootkeys.Keys) string {
	sum := sha256.Sum256([]byte("ostraka given root keys\x00" + string(clusterID[:]) + "\x00" + k.Access + "\x00" + k.Secret))
	return hex.EncodeToString(sum[:])
}

// CheckGiven validates root keys that are given in the settings. It returns an error if the secret
// is too short, unless that secret is already in use or the process starts in MinIO
// compatibility mode.
func (r *Root) CheckGiven(k rootkeys.Keys) error {
	st, master := r.state(), r.master
	tooShort := config.CheckNewSecret(k.Secret)
	if tooShort == nil || r.m.c.Settings.StartsInMinIOMode() || recordedDigest(st, k.Access, master) == givenDigest(st.ClusterID, k) {
		return nil
	}
	if stored, err := initialKeys(st, master); err == nil && stored == k {
		return nil
	}
	for range st.Documents(givenCollection.Name) {
		return errs.Wrap("server", tooShort)
	}
	return nil // Earlier versions recorded no digests, so the secret may be in use.
}

// recordedDigest returns a digest from givenCollection, or "" if it is missing or unreadable.
func recordedDigest(st *cluster.State, key string, master docstore.Keys) string {
	d, _ := st.Document(givenCollection.Name, key)
	digest, _ := givenCollection.Secret.Open(master, key, &d.Value)
	return string(digest)
}

// changedInSettings reports whether the root keys in this node's settings used to equal the
// cluster's stored keys, and have since been changed. In that case the new keys replace the stored
// keys, because an operator who changes the settings expects the previous keys to stop working
// everywhere.
func (r *Root) changedInSettings(stored rootkeys.Keys) bool {
	st := r.state()
	return r.FromSettings() && r.given != stored &&
		recordedDigest(st, nodePrefix+r.m.c.Node.String(), r.master) == givenDigest(st.ClusterID, stored)
}

// followSettings replaces the cluster's root keys if they were changed in the settings of this
// node.
func (r *Root) followSettings(ctx context.Context) error {
	if r.m.c.Node.IsZero() { // A standalone server has no members that use the stored keys.
		return nil
	}
	stored, err := StoredRootKeys(r.state(), r.master)
	if err == nil && r.changedInSettings(stored) {
		_, err = r.Replace(ctx, r.given, 0)
	}
	return err
}

// recordGiven records which keys this process was started with. It returns false if it must be
// called again later.
func (r *Root) recordGiven(ctx context.Context) bool {
	var err error
	record := func(key, value string) {
		st := r.state()
		if d, _ := st.Document(givenCollection.Name, key); err == nil && recordedDigest(st, key, r.master) != value {
			_, err = givenCollection.Put(ctx, r.control, key, d.Revision, new(r.m.encrypt(givenCollection.Secret, key, []byte(value))))
		}
	}
	if r.hasUnrecordedSecret(r.state()) { // This must precede the digests, which hide the change.
		record(changedPrefix+r.given.Access, strconv.FormatInt(r.opened.UnixMilli(), 10))
	}
	if err == nil {
		err = r.followSettings(ctx)
	}
	keys, digest := []string{noGivenKeys}, "stored"
	if r.FromSettings() {
		keys, digest = []string{r.given.Access}, givenDigest(r.state().ClusterID, r.given)
	}
	if node := r.m.c.Node; !node.IsZero() {
		keys = append(keys, nodePrefix+node.String())
	}
	for _, key := range keys {
		record(key, digest)
	}
	if err != nil {
		r.log.Debug("failed to store a hash of this process's configured root keys in the control plane; will retry", "err", err)
	}
	return err == nil
}
