package policy

import (
	"slices"
	"strings"
)

// adminActions lists the actions of the admin API. Their resource is the whole deployment,
// storeARN.
const (
	adminActions = `
GetInfo GetStatus GetProfile GetUsage GetQuotas SetQuota GetLifecycle TryLifecycle InspectObject VerifyObject
ListDrives AddDrive ReplaceDrive QuarantineDrive ReleaseDrive ReopenDrive GiveUpDrives
TraceRequests GetTop
GetIceberg SetIceberg
ListPausedBuckets ResumeBuckets
GetClock SetBackLockTime AdmitFutureReplicas
GetUndoWindows SetUndoWindow
GetReplication SetReplication GrantRemote
ListNodes SetNodeZone ReadmitNode RemoveNode ReserveNode
ListLost AcceptLoss ReleaseLoss WriteOffLoss
GetLayout PlanLayout ApplyLayout RevertLayout
ListNotificationTargets PutNotificationTarget RemoveNotificationTarget TestNotificationTarget
ListRemotes SetRemote RemoveRemote ListImports CheckImport StartImport FinishImport CancelImport CompareBuckets
GetHealing StartCheck SetHealing GetScrubbing StartScrub SetScrubbing
RotateRootKeys ListMasterKeys ExportMasterKeys ImportMasterKeys RotateMasterKey GetCompression SetCompression ListEncryptionKeys CreateEncryptionKey RotateEncryptionKey RotateTrust Finalize RecoverControlPlane BackUpControlPlane RestoreControlPlane
ListAccounts CreateAccount CreateAccountKey CloseAccount OpenAccount RemoveAccount EndSessions ExportState ApplyState`
	storeARN = "arn:ostraka:admin:::store"
)

// action is an action that policies can refer to.
type action struct {
	name  string // such as s3:GetObject
	lower string
	// bucket and object report whether an S3 action applies to buckets and to objects. This server
	// has no resource policies for other resource types.
	bucket, object bool
}

// actions lists all known actions. An actionSet has one bit for each.
var actions = func() (all []action) {
	for _, group := range awsActions {
		on := " " + group.on + " "
		for _, name := range strings.Fields(group.names) {
			all = append(all, action{
				name:   group.service + ":" + name,
				lower:  strings.ToLower(group.service + ":" + name),
				bucket: strings.Contains(on, " bucket "),
				object: strings.Contains(on, " object "),
			})
		}
	}
	// These two actions are MinIO's extensions for listening to changes.
	all = append(all,
		action{name: "s3:ListenBucketNotification", lower: "s3:listenbucketnotification", bucket: true},
		action{name: "s3:ListenNotification", lower: "s3:listennotification"})
	// The AWS SDK documents these actions, but the source of data.go does not list them yet.
	all = append(all,
		action{name: "s3:GetBucketDefaultStorageClass", lower: "s3:getbucketdefaultstorageclass", bucket: true},
		action{name: "s3:PutBucketDefaultStorageClass", lower: "s3:putbucketdefaultstorageclass", bucket: true},
		action{name: "s3:GetIncompleteUpload", lower: "s3:getincompleteupload", object: true})
	for _, name := range strings.Fields(adminActions) {
		all = append(all, action{name: "admin:" + name, lower: "admin:" + strings.ToLower(name)})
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

// replicaActionSet holds the actions that accept replicas from another site. Their caller chooses the
// ID, time and lock of a version, which the author of a wildcard such as s3:*Object did not intend.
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

// newActions lists the actions that were added since cluster version 3. An older node cannot parse a
// policy that names one of them.
const newActions = `
admin:GetReplication admin:SetReplication admin:GrantRemote
admin:ListRemotes admin:SetRemote admin:RemoveRemote admin:CompareBuckets
admin:ListImports admin:CheckImport admin:StartImport admin:FinishImport admin:CancelImport
s3:ListenBucketNotification s3:ListenNotification admin:TraceRequests admin:GetTop
admin:ReserveNode ` + version4Actions + " " + version5Actions + " " + version6Actions

// version4Actions lists the actions that were added with cluster version 4.
const version4Actions = `admin:GetIceberg admin:SetIceberg admin:ListPausedBuckets admin:ResumeBuckets
admin:ListLost admin:AcceptLoss admin:ReleaseLoss`

// version5Actions lists the actions that were added with cluster version 5.
const version5Actions = `admin:WriteOffLoss`

// version6Actions lists the actions that were added with cluster version 6.
const version6Actions = `admin:GetClock admin:SetBackLockTime admin:AdmitFutureReplicas
admin:GetUndoWindows admin:SetUndoWindow
s3:GetBucketDefaultStorageClass s3:PutBucketDefaultStorageClass s3:GetIncompleteUpload`

var (
	newActionSet      = actionsNamed(newActions)
	version6ActionSet = actionsNamed(version6Actions)
)

// actionsNamed returns the set of the actions in a list that is separated by white space.
func actionsNamed(names string) (set actionSet) {
	for _, name := range strings.Fields(names) {
		set.add(actionByName[name])
	}
	return set
}

// IsVersion6Action reports whether the action with this name was added with cluster version 6.
func IsVersion6Action(name string) bool {
	i, known := actionByName[name]
	return known && version6ActionSet.has(i)
}

// onlyNew reports whether s has actions, and all of them are in newActions.
func onlyNew(s actionSet) bool {
	some := s != actionSet{}
	s.subtract(&newActionSet)
	return some && s == actionSet{}
}

// onlyAmong reports whether s has actions, and all of them are among the given names.
func onlyAmong(s actionSet, names string) bool {
	added := actionsNamed(names)
	some := s != actionSet{}
	s.subtract(&added)
	return some && s == actionSet{}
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
