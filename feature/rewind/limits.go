package rewind

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
)

// This file limits the share of one account. Its records count against its limit on the size of its
// configuration, and may use an eighth of that limit. An account that has no space left can still rewind,
// because that may be its only way to recover: its oldest records are removed, and new records list no keys.

const (
	budgetDivisor = 8
	// An account without space can run guaranteedActive rewinds, and keeps guaranteedEnded results.
	guaranteedActive = 4
	guaranteedEnded  = 16
	// maxListBytes is the size of a record's keys: a list for each outcome that indicates a problem.
	maxListBytes = 3 * maxListedBytes
	// maxHeaderBytes limits each request header that a record stores for policy conditions. Truncating a
	// header could evade a Deny.
	maxHeaderBytes = 2 << 10
)

// accountState coordinates the rewinds of one account in this process.
type accountState struct {
	// turns limits the account's workers that hold or wait for one of service.slots. The wait of another
	// account therefore does not depend on how many rewinds this account has started.
	turns chan struct{}
	// writing is held from measuring the account's space until the record is stored.
	writing sync.Mutex
}

func (s *service) account(canonical string) *accountState {
	a, _ := s.accounts.LoadOrStore(canonical, &accountState{turns: make(chan struct{}, concurrentRewinds)})
	return a.(*accountState)
}

// freeSpace returns the number of bytes by which the records of j's account may grow, which can be
// negative, and those records.
func (s *service) freeSpace(j *job) (free int, records []cluster.Document) {
	state, id := s.Control.State(), &j.Caller.Identity
	if id.AccountID == s.Operator.Canonical {
		return math.MaxInt32, nil
	}
	limit := state.Limits(id.AccountID).Bytes
	budget := limit / budgetDivisor
	for d := range state.Documents(jobs.Name) {
		if b, ok := state.Bucket(d.Key); ok && b.Owner == id.AccountID {
			records, budget = append(records, d), budget-int64(len(d.Value))
		}
	}
	used := state.AccountUsage(cluster.Tenant{ID: id.Account, Canonical: id.AccountID}).Bytes
	return int(min(budget, limit-used, cluster.TenantCapacity-state.UsedBytes())), records
}

// makeSpace removes the oldest results of an account until the new job j fits with its keys. It fails if
// j does not fit, and the account is already running its guaranteed number of rewinds.
func (s *service) makeSpace(ctx context.Context, j *job) error {
	free, records := s.freeSpace(j)
	if free -= encodedSize(j); free >= maxListBytes {
		return nil
	}
	var ended []cluster.Document
	active := 0
	for _, d := range records {
		if d.Key == j.Status.Bucket { // j replaces this record, or fails because it is active.
			free += len(d.Value)
		} else if other, err := jobs.Decode(d.Key, d.Value); err == nil && other.Status.Active() {
			active++
		} else {
			ended = append(ended, d)
		}
	}
	slices.SortFunc(ended, func(a, b cluster.Document) int { return cmp.Compare(a.Revision, b.Revision) })
	for ; free < maxListBytes && len(ended) > guaranteedEnded; ended = ended[1:] {
		d := ended[0]
		if err := s.Control.DeleteDocument(ctx, jobs.Name, d.Key, d.Revision); err == nil {
			free += len(d.Value)
		} else if !errs.Is(err, errs.Stale) {
			return err
		}
	}
	if free < 0 && active >= guaranteedActive {
		return errs.E(op, errs.Precondition, fmt.Sprintf("the account's limit on the size of its configuration allows no more than the %d rewinds "+
			"that are running: wait until one has finished, or ask the operator to raise the limit (ostraka admin account limits set)", active))
	}
	return nil
}

// fitKeys drops listed keys from j until it fits into its account's space in place of stored. Failures
// are dropped last.
func (s *service) fitKeys(j, stored *job) {
	if len(j.Status.Keys) == 0 {
		return
	}
	free, _ := s.freeSpace(j)
	excess := encodedSize(j) - encodedSize(stored) - free
	for _, failures := range []bool{false, true} {
		for i := len(j.Status.Keys) - 1; i >= 0 && excess > 0; i-- {
			if k := j.Status.Keys[i]; (k.Outcome == adminapi.RewindKeyFailed) == failures {
				excess -= encodedSize(k) + len(",")
				j.Status.Keys = slices.Delete(j.Status.Keys, i, i+1)
			}
		}
	}
}

func encodedSize(v any) int {
	raw, _ := json.Marshal(v) // Jobs and their parts always marshal.
	return len(raw)
}
