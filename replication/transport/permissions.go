package transport

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/s3api"
)

// checkPermissions returns an error if an Ostraka site does not allow the actions that a rule needs.
func (s *site) checkPermissions(ctx context.Context, rule *bucket.ReplicationRule) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	resp, err := s.read(ctx, versioningRequest(http.Header{
		s3api.ReplicaProtocolHeader: {s3api.ReplicaProtocol}, s3api.ReplicaPrefixHeader: {url.QueryEscape(rule.Prefix + "*")},
	}))
	if err != nil {
		return err
	}
	return checkMissingActions(resp.Header.Get(s3api.ReplicaMissingHeader), rule)
}

// checkMissingActions returns an error if rule needs one of the actions in the list missing.
func checkMissingActions(missing string, rule *bucket.ReplicationRule) error {
	needed := []string{s3api.ReplicateObjectAction}
	if rule.DeleteMarkers {
		needed = append(needed, s3api.ReplicateDeleteAction)
	}
	needed = slices.DeleteFunc(needed, func(action string) bool { return !slices.Contains(strings.Fields(missing), action) })
	if len(needed) == 0 {
		return nil
	}
	return errs.E(op, errs.Precondition, adviseActions(strings.Join(needed, " and ")+" on arn:aws:s3:::"+rule.Bucket+"/"+rule.Prefix+"*"))
}

func adviseActions(actions string) string {
	return "at the destination, the policy for the remote's credentials must allow " + actions + "; list each action by name, because a wildcard such as s3:* is not enough"
}

// explainRejection returns the reason for a permanent failure. The advice comes first, because the
// stored reason is truncated.
func (t *transfer) explainRejection(e *remote.ResponseError) string {
	if mentionsTags(e) && t.Version != nil && !t.Rule.DropTags {
		return "the destination rejects the tags; to send the object without them, add the rule again with --drop-tags (" + e.Error() + ")"
	}
	explained := strings.Contains(e.Message, "explicit deny") || strings.Contains(e.Message, " requires s3:")
	if t.protocol != Ostraka || e.Code != "AccessDenied" || explained {
		return e.Error()
	}
	action := s3api.ReplicateObjectAction
	if t.Version.DeleteMarker {
		action = s3api.ReplicateDeleteAction
	}
	return adviseActions(action) + " (" + e.Error() + ")"
}
