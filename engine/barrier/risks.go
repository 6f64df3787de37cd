package barrier

import (
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/lockclock"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/internal/wallclock"
	"github.com/ostraka/ostraka/policy"
)

// These cluster versions change the meaning of stored data.
const (
	// From replicasVersion, the actions s3:ReplicateObject and s3:ReplicateDelete allow requests.
	replicasVersion = 3
	// From wallClockVersion, a retention lasts until the wall clock has passed its date too.
	wallClockVersion = 6
)

// CheckRisks returns an error of kind Precondition if raising the cluster version of one of the states
// would do harm. The error lists what is affected, and how to continue. States may be nil.
func CheckRisks(now time.Time, states ...*cluster.State) error {
	for _, s := range states {
		if s == nil {
			continue
		}
		if risks := findRisks(now, s); risks != nil {
			return errs.E("barrier.CheckRisks", errs.Precondition, risks.Reason()+" Affected: "+strings.Join(risks.Affected, "; "))
		}
	}
	return nil
}

// findRisks returns the harm that raising the cluster version of s would do, or nil.
func findRisks(now time.Time, s *cluster.State) *Obstacle {
	var causes, remedies, affected []string
	if buckets := bucketsWithLateRetentions(now, s); len(buckets) > 0 {
		causes = append(causes, "the Object Lock clock is ahead of the system clock ("+doctor.LockTimeAhead+"), "+
			"so retentions would last until dates that are too late, and COMPLIANCE retentions cannot be shortened")
		remedies = append(remedies, "If the system clock is wrong, correct it. Otherwise, under release "+upgrade.OldestRelease+
			", follow the doctor's advice for "+doctor.LockTimeAhead+".")
		affected = append(affected, buckets...)
	}
	if policies := policiesThatGainReplicas(s); len(policies) > 0 {
		causes = append(causes, "policies that name s3:Replicate* actions would start to allow writing replicas, "+
			"whose sender chooses their version IDs, times and locks")
		remedies = append(remedies, "Under release "+upgrade.OldestRelease+", remove those actions from the policies.")
		affected = append(affected, policies...)
	}
	if len(affected) == 0 {
		return nil
	}
	return &Obstacle{
		Cause:    mustBeRaised + ", but " + strings.Join(causes, ". Also, ") + ".",
		Remedy:   strings.Join(remedies, " ") + " To accept the effect instead, add --accept-upgrade-risks.",
		Affected: affected,
	}
}

// bucketsWithLateRetentions describes the buckets whose versions may have been dated by a lock time
// that is ahead.
func bucketsWithLateRetentions(now time.Time, s *cluster.State) (list []string) {
	if s.Version >= wallClockVersion {
		return nil
	}
	lockTime, err := lockclock.Stored(s)
	// An unreadable lock time ends no retention at any version.
	if err != nil || lockTime.Sub(now) <= wallclock.Tolerance {
		return nil
	}

	for _, b := range s.Buckets() {
		if b.ObjectLock && !b.Deleting {
			list = append(list, "retentions in bucket "+b.Name+", by up to "+wallclock.Format(lockTime.Sub(now)))
		}
	}
	return list
}

// policiesThatGainReplicas describes the policies whose actions for replicas have had no effect so far.
func policiesThatGainReplicas(s *cluster.State) (list []string) {
	if s.Version >= replicasVersion {
		return nil
	}
	for _, b := range s.Buckets() {
		if p := b.Config.Policy(); p != nil && p.AllowsReplicas() && !b.Deleting {
			list = append(list, "policy of bucket "+b.Name)
		}
	}
	for description, text := range iam.StoredPolicies(s.AllDocuments()) {
		if p, err := policy.ParseLenient(policy.Long, text); err == nil && p.AllowsReplicas() {
			list = append(list, description)
		}
	}
	slices.Sort(list)
	return list
}
