package cluster

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

// This file confirms changes of access and bucket settings. A change is confirmed once n−R+1
// members of every partition have stored it, because every quorum then includes a node that reports
// it. Here, n is the number of the partition's members, and R is its read quorum. See
// docs/internals/decisions/0032-current-settings.md.

// UnconfirmedCollection has one empty document while an acknowledged change is unconfirmed. The
// document's revision is above that of every such change.
const UnconfirmedCollection = "unconfirmed"

const (
	unconfirmedKey = "settings"
	// confirmTimeout is how long a change waits for drives that are online but slow.
	confirmTimeout = 4 * time.Second
)

// HasUnconfirmedSettings reports whether too few drives have stored an acknowledged change of
// access or bucket settings. A node that is cut off from the others may then still use the old
// value.
func (s *State) HasUnconfirmedSettings() bool {
	_, ok := s.Document(UnconfirmedCollection, unconfirmedKey)
	return ok
}

// settingCollections lists the collections, other than IAM's, that decide the outcome of requests:
// bucket settings, root keys, master keys, named encryption keys, the compatibility mode, which
// changes access rules, and MinIO's defaults, which change the key that a request addresses. A test
// in package server fails for a collection that is neither confirmed nor exempt.
var settingCollections = []string{bucketCollection, "keys", "master", "named-keys", "compat", "compat-defaults"}

// ConfirmsCollection reports whether a change of the collection's documents is confirmed before it
// is acknowledged.
func ConfirmsCollection(collection string) bool {
	name := strings.TrimPrefix(collection, SecretCollection)
	isIAM := strings.HasPrefix(name, "iam-") && !strings.HasPrefix(name, "iam-used-")
	return isIAM || slices.Contains(settingCollections, name)
}

// changesSettings reports whether c changes access or a bucket's settings.
func (c *command) changesSettings() bool {
	switch c.op {
	case opCreateBucket, opFinishDelete, opSetVersioning, opSetConfig, opPutKey, opDeleteKey:
		return true
	case opPutDocument:
		return ConfirmsCollection(c.collection)
	case opTransaction:
		return c.transaction.writesAny(ConfirmsCollection)
	}
	return false
}

// ConfirmSettings makes the changes that this process has applied take effect like a change of
// settings: a later request on any process sees them. It is for documents that only rarely need
// this.
//
// It waits until the leader has confirmed the local state, or has recorded that it cannot.
// Otherwise the error is of kind Unknown.
func (c *Control) ConfirmSettings(ctx context.Context) error {
	s := c.State()
	if !c.isClustered() || s.AtVersionZero() {
		return nil
	}
	oneNodeHasAllDrives := len(s.DrivesOf(s.nodes[0].ID)) == len(s.layout.Drives())
	if oneNodeHasAllDrives {
		return nil // Every quorum reports that node's state.
	}

	gen := s.gen.generationID
	local := func(*voter, time.Duration) error { return c.confirmOnLeader(ctx, gen, s.Applied) }
	remote := func(node disk.ID, timeout time.Duration) (done bool, err error) {
		response, err := c.callLeader(ctx, node, methodConfirm, encodeLogPosition(gen, s.Applied), max(timeout, callTimeout))
		if err != nil || !response.isLeader {
			return false, err
		}
		return true, response.err
	}
	if err := c.withLeader(ctx, local, remote); err != nil {
		return &errs.Error{
			Op:   "cluster.confirm",
			Kind: errs.Unknown,
			Err:  err,
			Msg:  "the change was accepted, but might not be in effect on all servers yet; repeat the request",
		}
	}
	return nil
}

// handleConfirm confirms a log index if this process is the leader.
func (c *Control) handleConfirm(ctx context.Context, payload []byte, response *reply) error {
	gen, index, err := decodeLogPosition(payload)
	if err == nil && c.localLeader() != nil {
		c.setReplyResult(response, c.confirmOnLeader(ctx, gen, index))
	}
	return err
}

// confirmOnLeader waits until a log index is confirmed. If that is impossible or takes too long, it
// records the change as unconfirmed.
func (c *Control) confirmOnLeader(ctx context.Context, gen generationID, index uint64) error {
	waitCtx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	if err := c.waitForIndex(waitCtx, gen, index); err != nil {
		return err
	}

	for {
		s := c.State()
		online := c.onlineDriveNums()
		if s.gen.generationID != gen {
			return errs.E("cluster.confirm", errs.Unavailable, "the control plane has been recovered since the change")
		}
		// Nodes that have not reported yet may be online. Once they are known to be missing,
		// further changes do not wait for them.
		queried := s.unretiredDrives()
		if s.HasUnconfirmedSettings() {
			queried = online
		}
		stored, confirmed := c.storedInEveryQuorum(waitCtx, index, queried)
		if confirmed {
			return nil
		}
		if s.HasUnconfirmedSettings() || waitCtx.Err() != nil {
			return c.markUnconfirmed(index)
		}
		canBeConfirmed := newCoverage(s).add(slices.Concat(stored, c.onlineDriveNums()))
		if !canBeConfirmed {
			return c.markUnconfirmed(index)
		}
		retry.Sleep(waitCtx, baseInterval/10)
	}
}

// storedInEveryQuorum asks the nodes of the given drives once which drives have stored a log index.
// It returns the local and remote drives that have stored it, and whether they are enough to
// confirm it. It uses the layout of the current state, which must include that index.
func (c *Control) storedInEveryQuorum(ctx context.Context, index uint64,
	queried []uint16) (stored []uint16, confirmed bool) {
	covered := newCoverage(c.State())
	stored = c.driveNumbers(c.awaitCopies(index))
	if covered.add(stored) {
		return stored, true
	}
	return c.queryRemoteCopies(ctx, index, queried, stored, covered.add)
}

// markUnconfirmed makes sure that the document in UnconfirmedCollection is newer than a log index.
// It continues even if the client has disconnected.
func (c *Control) markUnconfirmed(index uint64) error {
	ctx, cancel := context.WithTimeout(context.Background(), c.config.ChangeTimeout)
	defer cancel()
	for {
		d, exists := c.State().Document(UnconfirmedCollection, unconfirmedKey)
		if d.Revision > index {
			return nil
		}
		_, err := c.submitDocumentChange(ctx, "cluster.confirm",
			&command{
				op:         opPutDocument,
				collection: UnconfirmedCollection,
				document:   unconfirmedKey,
				epoch:      d.Revision,
				value:      []byte{},
			})
		if err == nil && !exists {
			c.log.Warn("too few drives have stored a change of access or bucket settings; a node that is cut off might use the old settings")
		}
		if !errs.Is(err, errs.Stale) || ctx.Err() != nil {
			return err
		}
	}
}

// retryConfirmation deletes the document in UnconfirmedCollection once its revision is confirmed.
// The leader calls it periodically.
func (c *Control) retryConfirmation() {
	s := c.State()
	online := c.onlineDriveNums()
	d, exists := s.Document(UnconfirmedCollection, unconfirmedKey)
	if !exists || !newCoverage(s).add(online) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), c.config.ChangeTimeout)
	defer cancel()
	if _, confirmed := c.storedInEveryQuorum(ctx, d.Revision, online); !confirmed {
		return
	}
	if err := c.DeleteDocument(ctx, d.Collection, d.Key, d.Revision); err == nil {
		c.log.Info("all changes of access and bucket settings are confirmed")
	}
}

// coverage decides whether a growing set of drives intersects every read quorum of a layout.
type coverage struct {
	state          *State
	drives         []bool // by drive number
	firstUncovered uint32 // The partitions below this one are covered.
}

// newCoverage starts with the retired drives, which take part in no quorum.
func newCoverage(s *State) *coverage {
	c := &coverage{state: s, drives: make([]bool, int(s.highestDriveNum())+1)}
	c.add(s.retired)
	return c
}

// add adds drives, and reports whether the set now has n−R+1 members of every partition.
func (c *coverage) add(nums []uint16) bool {
	for _, num := range nums {
		if int(num) < len(c.drives) {
			c.drives[num] = true
		}
	}

	layout := c.state.layout
	for ; c.firstUncovered < layout.Partitions(); c.firstUncovered++ {
		group := layout.Group(c.firstUncovered)
		missing := 0
		for _, num := range group.Drives {
			if !c.drives[num] {
				missing++
			}
		}
		if missing >= group.Quorum.R {
			return false
		}
	}
	return true
}
