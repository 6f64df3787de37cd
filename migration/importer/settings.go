package importer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
)

// Bucket settings are copied by sending the source's documents to the local S3 API, which validates them.

// setting records how a bucket setting was last copied.
type setting struct {
	// Digest identifies the source's document that was stored, or is empty. A pass stores a document only if
	// it has changed at the source, so it does not undo the operator's corrections. It is setLocally
	// if the operator has deleted the copy, and the source has since removed its document too.
	Digest string `json:"digest,omitempty"`
	// Stored is the digest of the local document as the import left it, or setLocally.
	Stored string `json:"stored,omitempty"`
	// Notes starts with Dropped notes about dropped rules, followed by Warnings warnings.
	Notes    []string `json:"notes,omitempty"`
	Dropped  int      `json:"dropped,omitempty"`
	Warnings int      `json:"warnings,omitempty"`
	// AwaitedTargets lists the missing targets of MinIO's notification rules. See AwaitsTarget.
	AwaitedTargets []string `json:"awaited_targets,omitempty"`
}

// setLocally is the value of setting.Stored for a setting that the operator has chosen.
const setLocally = "local"

func digestOf(document []byte) string {
	if document == nil {
		return ""
	}
	sum := sha256.Sum256(document)
	return hex.EncodeToString(sum[:16])
}

// settingKind describes a kind of bucket setting.
type settingKind struct {
	subresource string
	element     string // of the XML document, or "" for JSON
	document    string // the name of the stored form
	title       string
	// protects means that data or access could be at risk without the setting. If it cannot be copied, the
	// bucket is closed and a finish fails.
	protects bool
	rules    bool // the setting consists of rules on which applications depend
	// reset is the document that removes the setting. If it is empty, DELETE does.
	reset string
	// sort, if set, puts a document from MinIO into a fixed order. MinIO returns sets in varying order, which
	// would otherwise count as a change at the source.
	sort func(document []byte) []byte
	// translate, if set, returns the document to store, or nil for none. It adds notes to the run.
	translate func(r *settingsRun, document []byte) ([]byte, error)
	// weaker, if set, reports whether a protects less than b in any respect. If it is nil, settings that
	// differ are each taken to be weaker than the other.
	weaker func(a, b *bucket.Config) bool
}

const (
	lockSetting       = "object-lock"
	lockElement       = "ObjectLockConfiguration"
	blockSetting      = "publicAccessBlock"
	policySetting     = "policy"
	ownershipSetting  = "ownershipControls"
	versioningSetting = "versioning"

	notificationSetting = "notification"
	uploadsSetting      = "uploads" // has only notes
)

// settingKinds returns the settings in the order in which they are usually stored.
func settingKinds() []settingKind {
	return []settingKind{
		{subresource: lockSetting, element: lockElement, document: bucket.LockDocument, title: "Object Lock configuration",
			protects: true, translate: (*settingsRun).lock, weaker: weakerRetention},
		{subresource: "encryption", element: "ServerSideEncryptionConfiguration", document: bucket.EncryptionDocument, title: "default encryption",
			protects: true, translate: (*settingsRun).encryption, weaker: weakerEncryption},
		{subresource: ownershipSetting, element: "OwnershipControls", document: bucket.OwnershipDocument, title: "object ownership setting",
			translate: (*settingsRun).ownership, weaker: func(a, b *bucket.Config) bool { return a.Ownership() > b.Ownership() }},
		{subresource: blockSetting, element: "PublicAccessBlockConfiguration", document: bucket.PublicAccessBlockDocument, title: "public access block",
			protects: true, reset: string(blockDocument(bucket.AllBlocked)), translate: (*settingsRun).block,
			weaker: func(_, _ *bucket.Config) bool { return false }}, // The translation includes the local block.
		{subresource: policySetting, document: bucket.PolicyDocument, title: "bucket policy",
			protects: true, sort: sortPolicy, translate: (*settingsRun).policy, weaker: differentPolicies},
		{subresource: "cors", element: "CORSConfiguration", document: bucket.CORSDocument, title: "CORS configuration", translate: (*settingsRun).cors},
		{subresource: "website", element: "WebsiteConfiguration", document: bucket.WebsiteDocument, title: "website configuration"},
		{subresource: "tagging", element: "Tagging", document: bucket.TagsDocument, title: "tag set",
			sort: sortTags, translate: unlessEmpty("<Tag>"), weaker: differentTags},
		{subresource: "lifecycle", element: "LifecycleConfiguration", document: bucket.LifecycleDocument, title: "lifecycle configuration",
			rules: true, translate: (*settingsRun).lifecycle},
		{subresource: "logging", element: "BucketLoggingStatus", document: bucket.LoggingDocument, title: "access log configuration",
			reset: "<BucketLoggingStatus/>", translate: (*settingsRun).logging},
		{subresource: "notification", element: "NotificationConfiguration", document: bucket.NotificationDocument, title: "notification configuration",
			rules: true, reset: "<NotificationConfiguration/>", translate: (*settingsRun).notification},
		{subresource: "acl", element: "AccessControlPolicy", title: "access control list", translate: (*settingsRun).acl},
		{subresource: "replication", element: "ReplicationConfiguration", title: "replication configuration",
			rules: true, translate: (*settingsRun).replication},
		{subresource: "inventory", element: "ListInventoryConfigurationsResult", title: "inventory configuration",
			translate: notCopied("<Id>", "inventory reports")},
	}
}

// settingsRun copies the settings of a bucket to its namesake in store, once.
type settingsRun struct {
	*service
	ctx     context.Context
	store   *declare.Store
	dryRun  bool // store is a draft
	from    Source
	source  *remote.Bucket // a bucket of from
	options bucketOptions
	// mayRemove, if set, is called before a copied setting is removed. If it returns false, the setting stays.
	mayRemove func() (bool, error)
	// settings holds the result of the previous run at first, and is updated by run.
	settings map[string]setting
	failures []settingFailure // those that the operator has not accepted
	losses   []string         // the notes about settings that were not copied
	plan     *replicationPlan // If nil, the bucket's replication rules stay as they are.

	documents map[string][]byte // the source's documents, by subresource
	public    publicAccess
	// The following fields describe the current setting.
	notes, warnings []string
	awaitedTargets  []string
	keepLocal       bool // The local setting is the operator's, and must not be weakened.
}

// run copies the settings. An error means that some settings were not examined.
func (r *settingsRun) run() (err error) {
	previous := r.settings
	r.settings, r.documents = map[string]setting{}, map[string][]byte{}
	maps.Copy(r.settings, previous)
	if err := r.versioning(); err != nil {
		return err
	}
	kinds, unreadable := settingKinds(), map[string]error{}
	for _, kind := range kinds {
		document, err := r.source.Document(r.ctx, kind.subresource, kind.element)
		if isTemporary(r.ctx, err) {
			return err
		}
		if document != nil && kind.sort != nil && r.source.MinIO {
			document = kind.sort(document)
		}
		r.documents[kind.subresource], unreadable[kind.subresource] = document, err
	}
	if r.public, err = r.planPublicAccess(); err != nil {
		return err
	}
	// A block that restricts public policies precedes the policy. One that does not follows it, so that it
	// cannot expose the previous policy.
	if r.public.block != nil && !r.public.block.RestrictPublicBuckets {
		i := slices.IndexFunc(kinds, func(k settingKind) bool { return k.subresource == blockSetting })
		kinds[i], kinds[i+1] = kinds[i+1], kinds[i]
	}
	for i := range kinds {
		if err := r.copyAndRecord(&kinds[i], unreadable[kinds[i].subresource]); err != nil {
			return err
		}
	}
	return r.reportUploads()
}

// copyAndRecord copies one setting, and records the outcome. It returns only temporary errors.
func (r *settingsRun) copyAndRecord(kind *settingKind, unreadable error) (err error) {
	r.notes, r.warnings = nil, nil
	r.awaitedTargets = nil
	s := r.settings[kind.subresource]
	// Even if the source's block is unknown, the local one must not expose a public policy without proof.
	if unreadable == nil || kind.subresource == blockSetting {
		err = r.copy(kind, &s)
	}
	switch err = cmp.Or(err, unreadable); {
	case isTemporary(r.ctx, err):
		return err
	case err != nil && kind.protects:
		r.fail(kind, err)
	case err != nil:
		r.noteLoss("the %s was not copied: %s", kind.title, errs.Public(err))
	}
	s.AwaitedTargets = r.awaitedTargets
	if more := len(r.notes) - maxBucketNotes; more > 0 {
		r.notes = append(r.notes[:maxBucketNotes], fmt.Sprintf("%d more notes about the %s are omitted", more, kind.title))
	}
	if s.Notes, s.Dropped, s.Warnings = slices.Concat(r.warnings, r.notes), 0, len(r.warnings); kind.rules {
		s.Dropped, s.Warnings = len(s.Notes), 0
	}
	if r.settings[kind.subresource] = s; s.Digest == "" && s.Stored == "" && s.Notes == nil {
		delete(r.settings, kind.subresource)
	}
	return nil
}

// sortedNotes returns the notes of settings by their importance.
func sortedNotes(settings map[string]setting) (dropped, warnings, others []string) {
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		s := settings[name]
		dropped = append(dropped, s.Notes[:s.Dropped]...)
		warnings = append(warnings, s.Notes[s.Dropped:][:s.Warnings]...)
		others = append(others, s.Notes[s.Dropped+s.Warnings:]...)
	}
	return dropped, warnings, others
}

func isTemporary(ctx context.Context, err error) bool {
	return err != nil && (ctx.Err() != nil || errs.Is(err, errs.Unavailable))
}

func (r *settingsRun) notef(format string, args ...any) {
	r.notes = append(r.notes, fmt.Sprintf(format, args...))
}

// noteLoss is like notef, for a setting that was not copied.
func (r *settingsRun) noteLoss(format string, args ...any) {
	r.notef(format, args...)
	r.losses = append(r.losses, fmt.Sprintf(format, args...))
}

func (r *settingsRun) warnf(format string, args ...any) {
	r.warnings = append(r.warnings, fmt.Sprintf(format, args...))
}

// send stores a document in store, or deletes it if it is empty.
func (r *settingsRun) send(store *declare.Store, subresource string, document []byte) error {
	method, header := http.MethodPut, []string(nil)
	if len(document) == 0 {
		method = http.MethodDelete
	}
	if subresource == "notification" { // This suppresses the test event.
		header = []string{"X-Amz-Skip-Destination-Validation", "true"}
	}
	return store.SendS3(r.ctx, &r.Operator, method, r.source.Name, "?"+subresource, document, header...)
}

// copy stores one setting unless s shows that it is stored already, and updates s.
func (r *settingsRun) copy(kind *settingKind, s *setting) (err error) {
	local := r.local().Config
	existing, knownLocal := local.Document(kind.document), s.Stored == setLocally
	switch {
	case s.Stored == "" && s.Digest != "" && (!kind.protects || hasPolicyWithDigest(local, s.Digest)):
		s.Stored = digestOf(existing) // Earlier releases did not record Stored.
	case digestOf(existing) != s.Stored && kind.subresource == policySetting && isRepairedPolicy(r.local(), s.Stored):
		s.Stored = digestOf(existing)
	case digestOf(existing) != s.Stored:
		s.Stored = setLocally
	}
	// Without a document, the block and the ownership have their strictest values, and other settings are off.
	r.keepLocal = s.Stored == setLocally && !r.options.Overwrite &&
		(existing != nil || kind.subresource == blockSetting || kind.subresource == ownershipSetting)
	staysDeleted := existing == nil && r.keepsDeleted(kind, s)
	document := r.documents[kind.subresource]
	if kind.translate != nil {
		if document, err = kind.translate(r, document); err != nil {
			return err
		}
	}
	digest, publicPolicy := digestOf(document), kind.subresource == policySetting && r.public.policyIsPublic
	switch {
	case digest == s.Digest:
		return nil
	case staysDeleted && document == nil:
		s.Digest = setLocally
		return nil
	case staysDeleted:
		// This is an error, because a policy may have gained a Deny statement.
		return errs.E(op, errs.Precondition, "its earlier copy was deleted from the local bucket; "+overwriteHint)
	case document == nil && r.keepLocal:
		s.Digest = ""
		return nil
	case document == nil:
		// Public access must end with the source's, even if the source has lost its data.
		if r.mayRemove != nil && !(kind.subresource == policySetting && local.PolicyIsPublic()) {
			if remove, err := r.mayRemove(); !remove {
				return err
			}
		}
		document = []byte(kind.reset)
	case r.keepLocal:
		source, err := r.parse(kind.subresource, document)
		if err != nil {
			return err
		}
		if !knownLocal && bytes.Equal(source.Document(kind.document), existing) {
			r.keepLocal = false // A pass stored it, and was interrupted before it recorded that.
		} else if replace, err := r.mayReplace(kind, local, source); !replace {
			return err
		}
	}
	if publicPolicy {
		err = r.storePublicPolicy(document)
	} else {
		err = r.send(r.store, kind.subresource, document)
	}
	if err != nil {
		return err
	}
	if s.Digest = digest; !r.keepLocal {
		s.Stored = digestOf(r.local().Config.Document(kind.document))
	}
	return nil
}

// local returns the bucket in the store.
func (r *settingsRun) local() *bucket.Bucket {
	if r.dryRun {
		return bucketIn(r.store, r.source.Name)
	}
	b, _ := r.Control.State().Bucket(r.source.Name)
	return &b
}

// bucketIn returns a bucket of a store, or an empty one if it does not exist.
func bucketIn(store *declare.Store, name string) *bucket.Bucket {
	all := store.Buckets()
	if i := slices.IndexFunc(all, func(b bucket.Bucket) bool { return b.Name == name }); i >= 0 {
		return &all[i]
	}
	return &bucket.Bucket{}
}

// versioning copies the versioning state. No version can be copied without it.
func (r *settingsRun) versioning() error {
	want, local := r.source.Versioning, r.local()
	if r.settings[versioningSetting].Stored == setLocally {
		if want == bucket.Suspended && local.Versioning == bucket.Enabled && !r.options.Overwrite {
			r.settings[versioningSetting] = setting{Stored: setLocally, Warnings: 1, Notes: []string{
				"versioning stays enabled, although it is suspended at the remote; " + overwriteHint}}
			return nil
		}
		r.settings[versioningSetting] = setting{Stored: setLocally}
	}
	if want == bucket.Unversioned || want == local.Versioning {
		return nil
	}
	status := map[bucket.Versioning]string{bucket.Enabled: "Enabled", bucket.Suspended: "Suspended"}[want]
	if err := r.send(r.store, versioningSetting, []byte("<VersioningConfiguration><Status>"+status+"</Status></VersioningConfiguration>")); err != nil {
		return errs.E(op, errs.KindOf(err), "the versioning state cannot be copied: "+errs.Public(err))
	}
	return nil
}

func enablesLock(document []byte) bool {
	var config struct{ ObjectLockEnabled string }
	return xml.Unmarshal(document, &config) == nil && config.ObjectLockEnabled == "Enabled"
}

func (r *settingsRun) lock(document []byte) ([]byte, error) {
	if !enablesLock(document) {
		return nil, nil
	}
	return document, nil
}

// encryption replaces the KMS key by its namesake.
func (r *settingsRun) encryption(document []byte) ([]byte, error) {
	var config struct {
		Algorithm string `xml:"Rule>ApplyServerSideEncryptionByDefault>SSEAlgorithm"`
		Key       string `xml:"Rule>ApplyServerSideEncryptionByDefault>KMSMasterKeyID"`
	}
	if xml.Unmarshal(document, &config) != nil || config.Key == "" {
		return document, nil
	}
	id, note, err := localKey(r.Encryption, config.Key)
	if note != "" {
		r.notef("default encryption: %s", note)
	}
	element := func(key string) []byte {
		if key == "" {
			return nil
		}
		return []byte("<KMSMasterKeyID>" + key + "</KMSMasterKeyID>")
	}
	return bytes.Replace(document, element(config.Key), element(id), 1), err
}

// ownership drops a document without a value, as SeaweedFS returns it.
func (r *settingsRun) ownership(document []byte) ([]byte, error) {
	var config struct {
		Value string `xml:"Rule>ObjectOwnership"`
	}
	if xml.Unmarshal(document, &config) != nil || config.Value == "" {
		return nil, nil
	}
	return document, nil
}

// translatedPolicy returns the bucket policy to store, or "" for none.
func (r *settingsRun) translatedPolicy() (text string, notes []string, err error) {
	if text = string(r.documents[policySetting]); text == "" || !r.source.MinIO {
		return text, nil, nil
	}
	return declare.TranslateMinIOBucketPolicy(r.source.Name, text, r.MinIOMode(), r.source.Silo)
}

func (r *settingsRun) policy([]byte) ([]byte, error) {
	text, notes, err := r.translatedPolicy()
	if r.notes = append(r.notes, notes...); text == "" {
		if err == nil && r.local().Config.PolicyIsPublic() && (r.keepLocal || r.settings[policySetting].Digest == "") {
			r.warnf("the local bucket policy is public and was kept, although the remote has none; delete it if the bucket must be private")
		}
		return nil, err
	}
	return []byte(text), err
}

// cors warns if browsers will lose the access that MinIO gives to all origins by default.
func (r *settingsRun) cors(document []byte) ([]byte, error) {
	if r.source.MinIO && document == nil && !r.allowsOtherOrigins() {
		r.warnf("browser requests from other origins will fail: MinIO allows all origins by default, but this bucket has no CORS rules; " +
			"add rules if web pages use the bucket")
	}
	return document, nil
}

// allowsOtherOrigins reports whether the local bucket will allow any origin if the source has no CORS rules.
func (r *settingsRun) allowsOtherOrigins() bool {
	copied := r.settings["cors"].Digest != "" && !r.keepLocal // Such rules are about to be removed.
	return len(r.DefaultCORSOrigins()) > 0 || !copied && r.local().Config.Document(bucket.CORSDocument) != nil
}

// rule is a child element of a configuration.
type rule struct {
	XMLName xml.Name
	Inner   string `xml:",innerxml"`
	ID      string `xml:"ID"`
	// A notification rule has one of the following.
	Queue, Topic, CloudFunction string
	// Events lists the event types of a notification rule.
	Events []string `xml:"Event"`
}

func splitRules(document []byte) ([]rule, error) {
	if document == nil {
		return nil, nil
	}
	var config struct {
		Rules []rule `xml:",any"`
	}
	if xml.Unmarshal(document, &config) != nil {
		return nil, errs.E(op, errs.Invalid, "the remote returned malformed XML")
	}
	return config.Rules, nil
}

// joinRules returns a configuration with the given rules, or nil if there are none.
func joinRules(element string, rules ...rule) []byte {
	if len(rules) == 0 {
		return nil
	}
	document := fmt.Appendf(nil, "<%s>", element)
	for _, x := range rules {
		document = fmt.Appendf(document, "<%[1]s>%[2]s</%[1]s>", x.XMLName.Local, x.Inner)
	}
	return fmt.Appendf(document, "</%s>", element)
}

// lifecycle drops the rules that are rejected here, such as transitions to MinIO's tiers.
func (r *settingsRun) lifecycle(document []byte) ([]byte, error) {
	const element = "LifecycleConfiguration"
	rules, err := splitRules(document)
	rules = slices.DeleteFunc(rules, func(x rule) bool { return x.XMLName.Local != "Rule" })
	if err != nil || len(rules) == 0 {
		return nil, err
	}
	draft := r.store.Draft()
	if r.send(draft, "lifecycle", joinRules(element, rules...)) == nil {
		return joinRules(element, rules...), nil
	}
	var kept []rule
	for _, x := range rules {
		switch err := r.send(draft, "lifecycle", joinRules(element, x)); {
		case isTemporary(r.ctx, err):
			return nil, err
		case err != nil:
			r.notef("the lifecycle rule %.255q was not copied: %s", x.ID, errs.Public(err))
		default:
			kept = append(kept, x)
		}
	}
	return joinRules(element, kept...), nil
}

func (r *settingsRun) logging(document []byte) ([]byte, error) {
	rules, err := splitRules(document)
	if !slices.ContainsFunc(rules, func(x rule) bool { return x.XMLName.Local == "LoggingEnabled" }) {
		return nil, err
	}
	return document, nil
}

// notification keeps the rules whose target has a namesake here.
func (r *settingsRun) notification(document []byte) ([]byte, error) {
	rules, err := splitRules(document)
	var kept []rule
	for _, x := range rules {
		arn := cmp.Or(x.Queue, x.Topic, x.CloudFunction)
		local, name := arn, arn[strings.LastIndex(arn, ":")+1:]
		fields := strings.Split(arn, ":")
		isMinIO := len(fields) == 6 && fields[1] == "minio"
		if isMinIO {
			name = fields[4] + "-" + fields[5] // MinIO's ARNs are accepted as they are.
		} else if target, ok := bucket.ParseTarget(arn); ok {
			target.Account, target.Region, name = r.Operator.ID, cmp.Or(r.local().Region, r.Settings.Region), target.Name
			local = target.ARN(target.Service)
		}
		switch {
		case arn == "":
			r.notef("the element %.64q of the notification configuration was not copied, because it has no target ARN", x.XMLName.Local)
		case bucket.AreNeverSent(x.Events):
			r.notef("the notification rule for %.255q was not copied, because Ostraka never sends its events, such as %s", arn, x.Events[0])
		case !r.HasTarget(local, r.Operator.Canonical) && !r.source.IsLive(): // No later pass copies the rule.
			r.notef("the notification rule for %.255q was not copied: create a target named %.255q with `ostraka admin notify set`, "+
				"and add this rule to the bucket again: %.2000s", arn, name, x.Inner)
		case !r.HasTarget(local, r.Operator.Canonical) && isMinIO:
			r.awaitedTargets = append(r.awaitedTargets, name)
			r.notef("the notification rule for %.255q was not copied: create a target named %.255q with "+
				"`ostraka admin notify set --format minio` before you finish the import", arn, name)
		case !r.HasTarget(local, r.Operator.Canonical):
			r.notef("the notification rule for %.255q was not copied: create a target named %.255q with `ostraka admin notify set` "+
				"before you finish the import, or add the rule again afterwards", arn, name)
		default:
			if isMinIO && !r.HasMinIOFormat(local, r.Operator.Canonical) {
				r.warnf("the target of the notification rule for %.255q has the message format of AWS, so receivers that expect "+
					"MinIO's format will fail: change it with `ostraka admin notify set --format minio`", arn)
			}
			x.Inner = strings.Replace(x.Inner, arn, local, 1)
			kept = append(kept, x)
		}
	}
	return joinRules("NotificationConfiguration", kept...), err
}

// acl reports grants. They name accounts of the remote, so they are not copied. Reading the grants of
// objects would take a request for each, so it reports only that they can exist.
func (r *settingsRun) acl(document []byte) ([]byte, error) {
	var list struct {
		Grants []struct{} `xml:"AccessControlList>Grant"`
	}
	if xml.Unmarshal(document, &list) == nil && len(list.Grants) > 1 {
		r.noteLoss("the bucket's access control list was not copied: replace it with a bucket policy")
	}
	enforced := bytes.Contains(r.documents[ownershipSetting], []byte("BucketOwnerEnforced"))
	if len(list.Grants) > 0 && !enforced && !r.source.MinIO { // MinIO ignores ACLs.
		r.noteLoss("object ACLs were not copied, and the remote does not show that they are disabled: " +
			"if clients rely on them, as with public-read, replace them with a bucket policy")
	}
	return nil, nil
}

// reportUploads warns about the source's incomplete multipart uploads. No object depends on them, so
// it fails only if the pass cannot continue anyway.
func (r *settingsRun) reportUploads() error {
	if !r.source.IsLive() {
		return nil
	}
	document, err := r.source.Document(r.ctx, uploadsSetting, "ListMultipartUploadsResult")
	if err != nil && (r.ctx.Err() != nil || errors.Is(err, remote.ErrOffline)) {
		return err
	}
	var list struct {
		Keys []string `xml:"Upload>Key"`
	}
	_ = xml.Unmarshal(document, &list) // One key is enough, even if the rest is malformed.

	switch {
	case err != nil:
		r.settings[uploadsSetting] = setting{Notes: []string{
			"incomplete multipart uploads are not copied, and the remote did not list them: " + errs.Public(err)}}
	case len(list.Keys) > 0:
		place := "this bucket"
		if r.source.MinIO { // MinIO 2025-01-20 lists the uploads of all buckets.
			place = "this or another bucket"
		}
		r.settings[uploadsSetting] = setting{Warnings: 1, Notes: []string{fmt.Sprintf(
			"the remote has incomplete multipart uploads in %s, such as one of %.255q; they are not copied, so "+
				"clients must complete them before the finish, or start them again afterwards", place, slices.Min(list.Keys))}}
	default:
		delete(r.settings, uploadsSetting)
	}
	return nil
}

// unlessEmpty returns a translation that drops a document without the given start tag.
func unlessEmpty(tag string) func(*settingsRun, []byte) ([]byte, error) {
	return func(_ *settingsRun, document []byte) ([]byte, error) {
		if !bytes.Contains(document, []byte(tag)) {
			return nil, nil
		}
		return document, nil
	}
}

// notCopied returns a translation that drops the document, with a note if it has the given start tag.
func notCopied(tag, title string) func(*settingsRun, []byte) ([]byte, error) {
	return func(r *settingsRun, document []byte) ([]byte, error) {
		if bytes.Contains(document, []byte(tag)) {
			r.noteLoss("the bucket's %s were not copied", title)
		}
		return nil, nil
	}
}
