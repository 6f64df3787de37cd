package policy

import (
	"slices"
	"strings"

	"github.com/ostraka/ostraka/internal/upgrade"
)

// storeARN is the resource of every admin action: the whole deployment.
const storeARN = "arn:ostraka:admin:::store"

// action is an action that policies can refer to.
type action struct {
	name  string // such as s3:GetObject
	lower string
	// bucket and object report whether an S3 action applies to buckets and to objects. This server
	// has no resource policies for other resource types.
	bucket, object bool
	// requires is the feature that the cluster must support before a policy can name the action,
	// because an older node cannot parse such a policy. It is nil if all supported cluster versions
	// have the action.
	requires *upgrade.Feature
}

func adminAction(name string, requires *upgrade.Feature) action {
	return action{name: "admin:" + name, requires: requires}
}

// version returns the cluster version that a requires, or 0 if all supported versions have it.
func (a *action) version() uint64 {
	if a.requires == nil {
		return 0
	}
	return a.requires.Version()
}

// appliesTo reports whether a applies to a statement's resource types: the bucket itself or its
// objects.
func (a *action) appliesTo(itself, objects bool) bool {
	return itself && a.bucket || objects && a.object
}

// ownActions declares the actions that data.go does not list. Give a new action a feature of the
// unreleased cluster version.
var ownActions = []action{
	// These two actions are MinIO's extensions for listening to changes.
	{name: "s3:ListenBucketNotification", bucket: true},
	{name: "s3:ListenNotification"},

	// The AWS SDK documents these actions, but the source of data.go does not list them yet.
	{name: "s3:GetBucketDefaultStorageClass", bucket: true},
	{name: "s3:PutBucketDefaultStorageClass", bucket: true},
	{name: "s3:GetIncompleteUpload", object: true},

	adminAction("GetInfo", nil),
	adminAction("GetStatus", nil),
	adminAction("GetProfile", nil),
	adminAction("GetUsage", nil),
	adminAction("GetQuotas", nil),
	adminAction("SetQuota", nil),
	adminAction("GetLifecycle", nil),
	adminAction("TryLifecycle", nil),
	adminAction("InspectObject", nil),
	adminAction("VerifyObject", nil),

	adminAction("ListDrives", nil),
	adminAction("AddDrive", nil),
	adminAction("ReplaceDrive", nil),
	adminAction("QuarantineDrive", nil),
	adminAction("ReleaseDrive", nil),
	adminAction("ReopenDrive", nil),
	adminAction("GiveUpDrives", nil),

	adminAction("TraceRequests", nil),
	adminAction("GetTop", nil),

	adminAction("GetIceberg", nil),
	adminAction("SetIceberg", nil),

	adminAction("ListPausedBuckets", nil),
	adminAction("ResumeBuckets", nil),

	adminAction("GetClock", nil),
	adminAction("SetBackLockTime", nil),
	adminAction("ConfirmClockJump", upgrade.ClockJumps),
	adminAction("AdmitFutureReplicas", nil),

	adminAction("GetUndoWindows", nil),
	adminAction("SetUndoWindow", nil),

	adminAction("GetReplication", nil),
	adminAction("SetReplication", nil),
	adminAction("GrantRemote", nil),

	adminAction("ListNodes", nil),
	adminAction("SetNodeZone", nil),
	adminAction("ReadmitNode", nil),
	adminAction("RemoveNode", nil),
	adminAction("ReserveNode", nil),

	adminAction("ListLost", nil),
	adminAction("AcceptLoss", nil),
	adminAction("ReleaseLoss", nil),
	adminAction("WriteOffLoss", nil),

	adminAction("GetLayout", nil),
	adminAction("PlanLayout", nil),
	adminAction("ApplyLayout", nil),
	adminAction("RevertLayout", nil),

	adminAction("ListNotificationTargets", nil),
	adminAction("PutNotificationTarget", nil),
	adminAction("RemoveNotificationTarget", nil),
	adminAction("TestNotificationTarget", nil),

	adminAction("ListRemotes", nil),
	adminAction("SetRemote", nil),
	adminAction("RemoveRemote", nil),
	adminAction("ListImports", nil),
	adminAction("CheckImport", nil),
	adminAction("StartImport", nil),
	adminAction("FinishImport", nil),
	adminAction("CancelImport", nil),
	adminAction("CompareBuckets", nil),

	adminAction("GetHealing", nil),
	adminAction("StartCheck", nil),
	adminAction("SetHealing", nil),
	adminAction("GetScrubbing", nil),
	adminAction("StartScrub", nil),
	adminAction("SetScrubbing", nil),

	adminAction("RotateRootKeys", nil),
	adminAction("ListMasterKeys", nil),
	adminAction("ExportMasterKeys", nil),
	adminAction("ImportMasterKeys", nil),
	adminAction("RotateMasterKey", nil),

	adminAction("GetCompression", nil),
	adminAction("SetCompression", nil),

	adminAction("ListEncryptionKeys", nil),
	adminAction("CreateEncryptionKey", nil),
	adminAction("RotateEncryptionKey", nil),

	adminAction("RotateTrust", nil),
	adminAction("Finalize", nil),
	adminAction("RecoverControlPlane", nil),
	adminAction("BackUpControlPlane", nil),
	adminAction("RestoreControlPlane", nil),

	adminAction("ListAccounts", nil),
	adminAction("CreateAccount", nil),
	adminAction("CreateAccountKey", nil),
	adminAction("CloseAccount", nil),
	adminAction("OpenAccount", nil),
	adminAction("RemoveAccount", nil),
	adminAction("EndSessions", nil),
	adminAction("ExportState", nil),
	adminAction("ApplyState", nil),
}

// actions lists all known actions. An actionSet has one bit for each.
var actions = func() (all []action) {
	for _, group := range awsActions {
		on := " " + group.on + " "
		for _, name := range strings.Fields(group.names) {
			all = append(all, action{
				name:   group.service + ":" + name,
				bucket: strings.Contains(on, " bucket "),
				object: strings.Contains(on, " object "),
			})
		}
	}
	all = append(all, ownActions...)
	for i := range all {
		all[i].lower = strings.ToLower(all[i].name)
	}
	return all
}()

// S3Actions returns the names of the actions on buckets and objects, and s3:ListAllMyBuckets.
func S3Actions() (names []string) {
	for _, a := range actions {
		if a.bucket || a.object || a.name == "s3:ListAllMyBuckets" {
			names = append(names, a.name)
		}
	}
	return names
}

// BucketActions returns the names of the actions that apply to buckets but not to objects.
func BucketActions() (names []string) {
	for _, a := range actions {
		if a.bucket && !a.object {
			names = append(names, a.name)
		}
	}
	return names
}

// KnownAction reports whether an element of Action matches at least one action of this store.
func KnownAction(element string) bool {
	set, _, _ := matchActions(element)
	return set != actionSet{}
}

var actionByName = func() map[string]int {
	m := make(map[string]int, len(actions))
	for i := range actions {
		m[actions[i].name] = i
	}
	return m
}()

// services lists the action prefixes that this server implements. foreign lists the other AWS
// services, whose actions are accepted in policies but have no effect.
var (
	services = []string{"s3", "iam", "sts", "admin"}
	foreign  = strings.Fields(otherServices)
)

// isForeignService reports whether service is an AWS service that this server does not implement.
// As on AWS, unknown names are accepted, because new services appear regularly. A name within one
// edit of an implemented service is treated as a typo, because a Deny for s4:DeleteObject would
// silently deny nothing.
func isForeignService(service string) bool {
	if slices.Contains(foreign, service) {
		return true
	}
	return strings.Trim(service, "abcdefghijklmnopqrstuvwxyz0123456789-") == "" && !slices.ContainsFunc(services, func(own string) bool { return withinOneEdit(own, service) })
}

// withinOneEdit reports whether a and b differ by at most one insertion, deletion or substitution.
func withinOneEdit(a, b string) bool {
	if len(a) > len(b) {
		a, b = b, a
	}
	i := 0
	for i < len(a) && a[i] == b[i] {
		i++
	}
	switch len(b) - len(a) {
	case 0:
		return i == len(a) || a[i+1:] == b[i+1:]
	case 1:
		return a[i:] == b[i+1:]
	}
	return false
}

// adminActionSet is the set of admin actions.
var adminActionSet = func() (set actionSet) {
	for i := range actions {
		if strings.HasPrefix(actions[i].name, "admin:") {
			set.add(i)
		}
	}
	return set
}()

// replicaActionSet holds the actions that accept replicas from another site. Their caller chooses
// the ID, time and lock of a version, which the author of a wildcard such as s3:*Object did not
// intend.
var replicaActionSet = func() (set actionSet) {
	set.add(actionByName["s3:ReplicateObject"])
	set.add(actionByName["s3:ReplicateDelete"])
	return set
}()

// NeedsExplicitAllow reports whether an Allow grants action only through an element of Action that
// contains "Replicate". Other wildcards and NotAction do not grant such an action, but do deny it.
func NeedsExplicitAllow(action string) bool {
	i, known := actionByName[action]
	return known && replicaActionSet.has(i)
}

// ActionVersion returns the cluster version that the named action requires. It returns 0 if all
// supported versions have the action, or if it does not exist.
func ActionVersion(name string) uint64 {
	i, known := actionByName[name]
	if !known {
		return 0
	}
	return actions[i].version()
}

// requiredFeature returns the feature that a node needs to recognize at least one action in set. It
// returns nil if every node recognizes one. Only the actions for which counts is true are
// considered.
func requiredFeature(set *actionSet, counts func(*action) bool) *upgrade.Feature {
	var oldest *upgrade.Feature
	for i := range actions {
		a := &actions[i]
		if !set.has(i) || !counts(a) {
			continue
		}
		if a.requires == nil {
			return nil
		}
		if oldest == nil || a.version() < oldest.Version() {
			oldest = a.requires
		}
	}
	return oldest
}

// actionSet is a set of actions.
type actionSet [8]uint64

func (s *actionSet) add(i int)      { s[i/64] |= 1 << (i % 64) }
func (s *actionSet) has(i int) bool { return s[i/64]&(1<<(i%64)) != 0 }

func (s *actionSet) union(t *actionSet) {
	for i := range s {
		s[i] |= t[i]
	}
}

func (s *actionSet) subtract(t *actionSet) {
	for i := range s {
		s[i] &^= t[i]
	}
}

func (s *actionSet) invert() {
	for i := range s {
		s[i] = ^s[i]
	}
}

func (s *actionSet) meets(t *actionSet) bool {
	for i := range s {
		if s[i]&t[i] != 0 {
			return true
		}
	}
	return false
}

// unknownAction reports whether an element that matchActions rejects is a well-formed action name,
// such as s3:HeadBucket, that matches no action.
func unknownAction(element string) bool {
	const letters = "abcdefghijklmnopqrstuvwxyz0123456789-"
	service, name, _ := strings.Cut(strings.ToLower(element), ":")
	return service != "" && name != "" && strings.Trim(service, letters) == "" && strings.Trim(name, letters+"*?") == ""
}

// matchActions returns the actions that an element of Action or NotAction matches, ignoring case,
// and whether its service is implemented here.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_elements_action.html
func matchActions(element string) (set actionSet, own bool, problem string) {
	if element == "*" || element == "*:*" {
		set.invert()
		return set, true, ""
	}
	lower := strings.ToLower(element)
	service, name, ok := strings.Cut(lower, ":")
	switch {
	case !ok:
		return set, false, "the action " + quote(element) + " has no service prefix; write it like s3:GetObject"
	case name == "" || strings.Contains(name, ":"):
		return set, false, "the action " + quote(element) + " must have the form service:name"
	}
	for _, s := range services {
		own = own || s == service
	}
	if !own {
		if isForeignService(service) {
			return set, false, ""
		}
		return set, false, "the action " + quote(element) + " has an unknown service prefix"
	}
	p, problem := compile(lower, syntax{wildcards: true})
	if problem != "" {
		return set, true, "the action " + quote(element) + " contains a policy variable; variables are allowed only in resources and conditions"
	}
	for i := range actions {
		if matchParts(p.parts, nil, actions[i].lower, 0, false, new(int)) {
			set.add(i)
		}
	}
	if set == (actionSet{}) {
		return set, true, "unknown action " + quote(element)
	}
	return set, true, ""
}
