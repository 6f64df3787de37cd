package cluster

import (
	"context"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// Init creates the cluster: it chooses the voters and applies the initial state. It is idempotent,
// even after a crash partway through; the first initialization wins.
func (c *Control) Init(ctx context.Context, id [16]byte, layout *placement.Layout, account Account, key AccessKey) error {
	const op = "cluster.Init"
	if c.State().Initialized() {
		return nil
	}
	drives := slices.Clone(c.config.Drives)
	slices.SortFunc(drives, func(a, b DriveStore) int { return int(a.Num) - int(b.Num) })
	// Use three voters, or else one, because two would tolerate no failure either.
	if len(drives) >= 3 {
		drives = drives[:3]
	} else if len(drives) > 1 {
		drives = drives[:1]
	}
	if len(drives) == 0 {
		return errs.E(op, errs.Unavailable, "cannot create the control plane: no drive is online")
	}

	var conf raft.Configuration
	for _, d := range drives {
		voter := firstVoterID(d.Num)
		conf.Servers = append(conf.Servers, raft.Server{ID: raft.ServerID(voter), Address: raft.ServerAddress(voter)})
	}
	for _, d := range drives {
		// An interrupted attempt may have left a voter without a configuration, which never elects a leader.
		c.stopVoter(d.Num, nil)
		if err := bootstrap(d, conf); err != nil {
			return errs.Wrap(op, err)
		}
	}
	for _, d := range drives {
		if _, err := c.startVoter(d); err != nil {
			return errs.Wrap(op, err)
		}
	}
	c.triggerElection()

	cmd := &command{
		op:      opInit,
		cluster: id,
		layout:  layout,
		account: account,
		key:     key,
		version: Version - c.config.Behind,
	}
	// The first election may take several rounds, and slow drives may exceed ChangeTimeout.
	// Applying the command twice is harmless.
	for {
		_, err := c.submit(ctx, cmd)
		retryable := errs.Is(err, errs.Unavailable) || errs.Is(err, errs.Unknown)
		if !retryable || ctx.Err() != nil {
			return errs.Wrap(op, err)
		}
	}
}

// bootstrap writes the first Raft configuration to a drive, unless it has one. It then writes the
// row that identifies the drive as a voter.
func bootstrap(d DriveStore, conf raft.Configuration) error {
	store, err := openStorage(d.KV, func(error, <-chan error) {})
	if err != nil {
		return err
	}
	// raft.BootstrapCluster writes the term before the configuration, and rejects a store that has a
	// term. Hide the term from it, so that it can finish after a crash between the two writes.
	emptyStableStore := raft.NewInmemStore()
	hasState, err := raft.HasExistingState(store, emptyStableStore, store)
	if err != nil {
		return err
	}
	if !hasState {
		if err := storeFirstTerm(store); err != nil {
			return err
		}
		id := firstVoterID(d.Num)
		raftConfig := raft.DefaultConfig()
		raftConfig.LocalID = raft.ServerID(id)
		raftConfig.Logger = hclog.NewNullLogger()
		_, memoryTransport := raft.NewInmemTransport(raft.ServerAddress(id))
		if err := raft.BootstrapCluster(raftConfig, store, emptyStableStore, store, memoryTransport, conf); err != nil {
			return err
		}
	}

	var batch metadata.Batch
	setVoterRow(&batch, raft.ServerID(firstVoterID(d.Num)), generationID{})
	return d.KV.Apply(&batch, true)
}

// storeFirstTerm stores term 1, unless the drive already has a term.
func storeFirstTerm(s *storage) error {
	key := []byte(stableTerm)
	if term, err := s.GetUint64(key); err != nil || term > 0 {
		return err
	}
	return s.SetUint64(key, 1)
}
