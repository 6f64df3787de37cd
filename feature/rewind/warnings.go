package rewind

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
)

// maxRuleWarnings limits the warnings about lifecycle rules.
const maxRuleWarnings = 10

// warnings describes the bucket's settings that affect a rewind of the keys under prefix. It gives details
// only to a caller who may read them.
func warnings(ctx context.Context, a *access, prefix string) (list []string) {
	mayRead := func(action auth.Action) bool { return a.allow(ctx, action, a.on("")) == nil }
	config := a.bucket.Config
	list = lifecycleWarnings(config.Lifecycle(), config.UndoWindow(), prefix)
	if len(list) > 0 && !mayRead("s3:GetLifecycleConfiguration") {
		list = []string{"lifecycle rules might expire or transition the versions under this prefix"}
	}
	if r := config.Retention(); r.Mode != 0 {
		text := "the bucket's default retention will lock each restored version"
		if mayRead("s3:GetBucketObjectLockConfiguration") {
			text += fmt.Sprintf(" in %s mode until %s", bucket.LockMode(r.Mode), r.From(time.Now()).UTC().Format(time.DateOnly))
		}
		list = append(list, text)
	}
	if config.Quota().Bytes > 0 {
		list = append(list, "restored versions count toward the bucket's quota with their full size; they may exceed it, unless their data or annotations must be copied")
	}
	if config.Replication() != nil {
		list = append(list, "the bucket's replication rules will apply to the restored versions and delete markers")
	}
	return list
}

// lifecycleWarnings describes the enabled rules that can match a key under prefix.
func lifecycleWarnings(l *bucket.Lifecycle, window bucket.UndoWindow, prefix string) (list []string) {
	if l == nil {
		return nil
	}
	for i := range l.Rules {
		rule := &l.Rules[i]
		if own := rule.Match().Prefix; rule.Status != bucket.RuleEnabled || !strings.HasPrefix(own, prefix) && !strings.HasPrefix(prefix, own) {
			continue
		}
		warn := func(format string, args ...any) {
			list = append(list, fmt.Sprintf("the lifecycle rule %q ", rule.ID)+fmt.Sprintf(format, args...))
		}
		switch e := rule.NoncurrentVersionExpiration; {
		case e == nil:
		case window.IsEnabled() && e.NoncurrentDays <= int(window.Days):
			warn("removes noncurrent versions once the undo window has passed: versions that were replaced before the window " +
				"might already be deleted, and the rewind can be undone only within the window")
		default:
			warn("removes versions %s after they become noncurrent: the versions to restore might already be deleted, "+
				"and the rewind can be undone only until the rule removes the replaced versions", days(e.NoncurrentDays))
		}
		switch e := rule.Expiration; {
		case e != nil && e.Days != nil:
			warn("will expire the restored versions %s after the rewind", days(*e.Days))
		case e != nil && e.Date != nil:
			warn("expires objects, including the restored versions, starting on %s", e.Date.Format(time.DateOnly))
		}
		if len(rule.Transitions)+len(rule.NoncurrentVersionTransitions) > 0 {
			warn("changes storage classes: if the rule has already transitioned an old version, the restored copy also has the new class")
		}
	}
	if more := len(list) - maxRuleWarnings; more > 0 {
		list = append(list[:maxRuleWarnings], fmt.Sprintf("number of additional lifecycle warnings not shown: %d", more))
	}
	return list
}

func days(n int) string {
	if n == 1 {
		return "1 day"
	}
	return fmt.Sprintf("%d days", n)
}
