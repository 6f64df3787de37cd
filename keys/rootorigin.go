package keys

import (
	"context"
	"slices"
	"strconv"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/rootkeys"
)

// This file binds the root user's sessions and jobs to the root secret; see auth.Origin. A root secret
// is represented by its givenDigest, because that is all that a node knows of the keys in the settings
// of another node.

// changedPrefix precedes an access key ID in the key of a document in givenCollection. The document
// holds the time at which that key's secret last changed in the settings, in Unix milliseconds.
const changedPrefix = "/changed/"

// RootSecrets implements iam.Config.RootSecrets. In a cluster, a session is valid on every node if the
// keys that created it are this node's, the cluster's, or those in the settings of another node.
func (m *Manager) RootSecrets(access string) (digests []string, set int64) {
	r := m.Root
	st := r.state()
	add := func(source *rootSource) {
		if secret, _, ok := source.Secret(context.Background(), access); ok {
			digests = append(digests, givenDigest(st.ClusterID, rootkeys.Keys{Access: access, Secret: secret}))
		}
	}
	add(&r.rootSource)
	if m.c.Node.IsZero() {
		return digests, r.secretSetAt(st, access)
	}
	add(&r.stored)
	if latest := recordedDigest(st, access, r.master); latest != "" && !slices.Contains(digests, latest) {
		if slices.ContainsFunc(st.Nodes(), func(n cluster.Node) bool {
			return n.ID != m.c.Node && recordedDigest(st, nodePrefix+n.ID.String(), r.master) == latest
		}) {
			digests = append(digests, latest)
		}
	}
	return digests, r.secretSetAt(st, access)
}

// secretSetAt returns the time at which the secret of a root access key last changed in the settings,
// in Unix milliseconds, or 0.
func (r *Root) secretSetAt(st *cluster.State, access string) int64 {
	if access == r.given.Access && r.hasUnrecordedSecret(st) {
		return r.opened.UnixMilli()
	}
	at, _ := strconv.ParseInt(recordedDigest(st, changedPrefix+access, r.master), 10, 64)
	return at
}

// hasUnrecordedSecret reports whether this process is the first to start with a new secret for an
// existing root access key, and recordGiven has yet to record that.
func (r *Root) hasUnrecordedSecret(st *cluster.State) bool {
	if !r.FromSettings() || r.m.isGateway() {
		return false
	}
	digest, previous := givenDigest(st.ClusterID, r.given), recordedDigest(st, r.given.Access, r.master)
	if node := r.m.c.Node; !node.IsZero() {
		own := recordedDigest(st, nodePrefix+node.String(), r.master)
		return own != "" && own != digest && previous != "" && previous != digest
	}
	if previous == "" { // The server may have used the keys on its drives until now.
		stored, _ := StoredRootKeys(st, r.master)
		return stored.Access == r.given.Access && stored != r.given
	}
	return previous != digest
}

// cachedOrigin is the Origin of a root key pair. It is valid until any document changes.
type cachedOrigin struct {
	mark   any
	keys   rootkeys.Keys
	origin *auth.Origin
}

// originOf returns the Origin of requests that are signed with the given root keys.
func (r *Root) originOf(keys rootkeys.Keys) *auth.Origin {
	st := r.state()
	c := r.origin.Load()
	if c == nil || c.mark != st.DocumentsMark() || c.keys != keys {
		o := r.m.iam.KeyOrigin(r.operator.ID, "", keys.Access, givenDigest(st.ClusterID, keys), r.secretSetAt(st, keys.Access))
		c = &cachedOrigin{st.DocumentsMark(), keys, o}
		r.origin.Store(c)
	}
	return c.origin
}
