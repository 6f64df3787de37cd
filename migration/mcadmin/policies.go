package mcadmin

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/jsonscan"
	"github.com/ostraka/ostraka/internal/textenc"
	"github.com/ostraka/ostraka/migration/compat"
)

// A MinIO policy is a managed policy that contains the translation, and remembers the original for
// display. One of MinIO's built-in policies is created in an account when it is first attached.

var (
	malformedPolicy = awsquery.Kind{Code: "XMinioMalformedIAMPolicy", Status: http.StatusBadRequest}
	policyInUse     = awsquery.Kind{Code: "XMinioIAMPolicyInUse", Status: http.StatusBadRequest}
	// mc treats alreadyApplied as success.
	alreadyApplied = awsquery.Kind{Code: "XMinioAdminPolicyChangeAlreadyApplied", Status: http.StatusBadRequest}
)

// managed is a policy that a name refers to.
type managed struct {
	name, arn string
	stored    *iam.Managed // nil unless it is a policy of the account
	text      string       // for display; empty if the policy does not exist
}

// findPolicy looks up a name among the account's policies, MinIO's built-in ones and IAM's.
func (c *call) findPolicy(name string) (managed, error) {
	m, err := c.IAM.Policies.Get(c.account, name)
	if err == nil {
		return c.storedPolicy(m), nil
	} else if !errs.Is(err, errs.NotFound) {
		return managed{}, err
	}
	if p, ok := providedPolicy(iam.ProvidedPrefix + name); ok {
		return p, nil
	}
	return managed{name: name, arn: c.arn("policy", name), text: declare.MinIOPolicies()[name]}, nil
}

func (c *call) storedPolicy(m *iam.Managed) managed {
	p := managed{name: m.Name, arn: iam.ARN(c.account, "policy", &m.Entity), stored: m}
	if v := m.Version(m.Default); v != nil {
		p.text = cmp.Or(v.Source, v.Text)
	}
	return p
}

func providedPolicy(arn string) (managed, bool) {
	for _, p := range iam.ProvidedPolicies() {
		if p.ARN == arn {
			return managed{name: p.Name, arn: p.ARN, text: p.Text}, true
		}
	}
	return managed{}, false
}

// attached returns the managed policies of a user or group.
func (c *call) attached(g *iam.Grants) (list []managed) {
	for _, ref := range g.Attached {
		if p, ok := providedPolicy(ref); ok {
			list = append(list, p)
		} else if m, err := c.IAM.Policies.ByID(c.account, ref); err == nil { // Otherwise it was deleted.
			list = append(list, c.storedPolicy(m))
		}
	}
	return list
}

func noPolicy(name string) error {
	return iamapi.NoSuchEntity.Errorf("The policy %s does not exist.", name)
}

// translation is a MinIO policy with its equivalent in IAM.
type translation struct {
	source, text string
	notes        []string
}

// maxPolicyElements allows one JSON element for every 22 characters of the largest stored policy. Parsing
// an element takes about 700 bytes.
const maxPolicyElements = 3000

func (h *Handler) translate(what string, document []byte) (translation, error) {
	document, err := textenc.Decode(document)
	if err != nil {
		return translation{}, malformedPolicy.Errorf("%s: %s", what, errs.Public(err))
	}
	t := translation{source: strings.TrimSpace(string(document))}
	if elements, _ := jsonscan.Count(document); elements > maxPolicyElements {
		return t, malformedPolicy.Errorf("%s has more than %d JSON elements: split it, or use wildcards", what, maxPolicyElements)
	}
	if !json.Valid([]byte(t.source)) {
		return t, malformedPolicy.Errorf("%s is not valid JSON", what)
	}
	if t.text, t.notes, err = declare.TranslateMinIOPolicy(what, t.source, compat.FollowsSilo(h.Control.State())); err != nil {
		return t, malformedPolicy.Errorf("%s", errs.Public(err))
	}
	return t, nil
}

// logNotes reports how a stored policy differs from its meaning on MinIO. The protocol has no way to
// show a warning to the client.
func (h *Handler) logNotes(notes []string) {
	for _, note := range notes {
		h.Logger.Warn("a policy behaves differently in Ostraka than in MinIO", "difference", note)
	}
}

// addPolicy creates a policy or replaces its document.
func addPolicy(c *call) (any, error) {
	p, err := c.findPolicy(c.query.Get("name"))
	if err == nil {
		err = checkJSON(c.Body)
	}
	if err != nil {
		return nil, err
	}
	return nil, c.putPolicy(c.Delegate, p, c.query.Get("name"), c.Body)
}

func (c *call) putPolicy(d *api.Delegate, p managed, name string, document []byte) error {
	operation := "CreatePolicyVersion"
	if p.stored == nil {
		operation, p.arn = "CreatePolicy", c.arn("policy", name)
	}
	if err := d.AllowPolicy(operation, p.arn, p.stored); err != nil {
		return err
	}
	t, err := c.translate("policy "+name, document)
	if err != nil {
		return err
	}
	d.PolicySource = t.source
	switch m := p.stored; {
	case m == nil:
		err = d.Do(operation, "PolicyName", name, "PolicyDocument", t.text)
	case m.Name != name:
		return sameCase("policy", name, m.Name)
	case p.text == t.source && m.Text() == t.text:
	default:
		if old := oldVersions(m); len(m.Versions) >= iam.MaxVersions {
			err = d.Do("DeletePolicyVersion", "PolicyArn", p.arn, "VersionId", old[0])
		}
		if err == nil {
			err = d.Do(operation, "PolicyArn", p.arn, "PolicyDocument", t.text, "SetAsDefault", "true")
		}
	}
	if err == nil {
		c.logNotes(t.notes)
	}
	return err
}

// oldVersions returns the IDs of a policy's versions other than the default, oldest first.
func oldVersions(m *iam.Managed) (ids []string) {
	for _, v := range m.Versions {
		if v.Number != m.Default {
			ids = append(ids, "v"+strconv.Itoa(v.Number))
		}
	}
	return ids
}

func removePolicy(c *call) (any, error) {
	p, err := c.findPolicy(c.query.Get("name"))
	if err != nil {
		return nil, err
	}
	if err := c.AllowPolicy("DeletePolicy", p.arn, p.stored); err != nil {
		return nil, err
	}
	switch {
	case p.stored == nil && p.text != "":
		return nil, invalid.Errorf("The policy %s is built in and cannot be removed.", p.name)
	case p.stored == nil:
		return nil, nil // As on MinIO, removing a policy twice succeeds.
	}
	attached, bounding, err := c.IAM.Usage(c.account)
	if err != nil {
		return nil, err
	}
	if attached[p.stored.ID]+bounding[p.stored.ID] > 0 {
		return nil, policyInUse.Errorf("The policy %s cannot be removed, as it is in use. Detach it first.", p.name)
	}
	for _, id := range oldVersions(p.stored) {
		if err := c.Do("DeletePolicyVersion", "PolicyArn", p.arn, "VersionId", id); err != nil {
			return nil, err
		}
	}
	return nil, c.Do("DeletePolicy", "PolicyArn", p.arn)
}

func policyInfo(c *call) (any, error) {
	p, err := c.findPolicy(c.query.Get("name"))
	if err == nil {
		err = c.AllowPolicy("GetPolicyVersion", p.arn, p.stored)
	}
	switch {
	case err != nil:
		return nil, err
	case p.text == "":
		return nil, noPolicy(p.name)
	case c.query.Get("v") != "2":
		return json.RawMessage(p.text), nil
	}
	info := struct {
		PolicyName             string
		Policy                 json.RawMessage
		CreateDate, UpdateDate time.Time `json:",omitzero"`
	}{PolicyName: p.name, Policy: json.RawMessage(p.text)}
	if p.stored != nil {
		info.CreateDate, info.UpdateDate = p.stored.Created, p.stored.Updated()
	}
	return info, nil
}

// listPolicies returns the documents by name. A document is empty if the caller may not read it.
func listPolicies(c *call) (any, error) {
	if err := c.Allow("ListPolicies", c.arn("policy", "")); err != nil {
		return nil, err
	}
	list := map[string]json.RawMessage{}
	for name, text := range declare.MinIOPolicies() {
		list[name] = json.RawMessage(text)
	}
	all, err := c.IAM.Policies.All(c.account)
	for _, m := range all {
		list[m.Name] = json.RawMessage("{}")
		if p := c.storedPolicy(m); c.AllowPolicy("GetPolicyVersion", p.arn, m) == nil {
			list[m.Name] = json.RawMessage(p.text)
		}
	}
	return list, err
}

// holder is the user or group whose policies a call changes.
type holder struct {
	kind string // User or Group
	name string
}

// grants authorizes an operation on a holder, and returns its policies.
func (c *call) grants(h holder, operation, policyARN string) (*iam.Grants, error) {
	if h.kind == "Group" {
		g, err := c.Group(operation, h.name, policyARN)
		if err != nil {
			return nil, missingAs(noSuchGroup, err)
		}
		return &g.Grants, nil
	}
	u, err := c.User(operation, h.name, policyARN)
	if err != nil {
		return nil, missingAs(noSuchUser, err)
	}
	return &u.Grants, nil
}

// associate attaches or detaches policies, and returns the names of those that changed. verb is
// Attach or Detach. It checks all policies before it changes one.
func (c *call) associate(h holder, verb string, names []string) (changed []string, err error) {
	operation := verb + h.kind + "Policy"
	var todo []managed
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		p, err := c.findPolicy(name)
		if err != nil {
			return nil, err
		}
		g, err := c.grants(h, operation, p.arn)
		if err != nil {
			return nil, err
		}
		if p.text == "" {
			return nil, noPolicy(name)
		}
		if has := slices.ContainsFunc(c.attached(g), func(x managed) bool { return x.arn == p.arn }); has == (verb == "Detach") {
			todo = append(todo, p)
		}
	}
	for _, p := range todo {
		if p.stored == nil && !strings.HasPrefix(p.arn, iam.ProvidedPrefix) {
			// On MinIO this policy always exists, so attaching it needs no permission to create it.
			err := c.putPolicy(c.Trusted(), p, p.name, []byte(p.text))
			if err != nil && api.ClientError(err).Kind != iamapi.EntityAlreadyExists {
				return nil, err
			}
		}
		if err := c.Do(operation, h.kind+"Name", h.name, "PolicyArn", p.arn); err != nil {
			return nil, err
		}
		changed = append(changed, p.name)
	}
	return changed, nil
}

func attachPolicies(c *call) (any, error) { return c.associateRequested("Attach") }
func detachPolicies(c *call) (any, error) { return c.associateRequested("Detach") }

func (c *call) associateRequested(verb string) (any, error) {
	var q struct {
		Policies    []string
		User, Group string
	}
	if err := c.decode(&q, true); err != nil {
		return nil, err
	}
	if len(q.Policies) == 0 || (q.User == "") == (q.Group == "") {
		return nil, invalid.Errorf("Specify at least one policy, and either a user or a group.")
	}
	h := holder{"User", q.User}
	if q.Group != "" {
		h = holder{"Group", q.Group}
	}
	changed, err := c.associate(h, verb, q.Policies)
	if err == nil && len(changed) == 0 {
		err = alreadyApplied.Errorf("The specified policy change is already in effect.")
	}
	return map[string]any{"policies" + verb + "ed": changed, "updatedAt": time.Now().UTC()}, err
}

// setPolicies replaces the policies of a user or group, as `mc admin policy set` of older releases
// and minio-py do.
func setPolicies(c *call) (any, error) {
	h := holder{"User", c.query.Get("userOrGroup")}
	if c.query.Get("isGroup") == "true" {
		h.kind = "Group"
	}
	names := strings.FieldsFunc(c.query.Get("policyName"), func(r rune) bool { return r == ',' || r == ' ' })
	g, err := c.grants(h, "ListAttached"+h.kind+"Policies", "")
	if err == nil {
		_, err = c.associate(h, "Attach", names)
	}
	if err != nil {
		return nil, err
	}
	for _, p := range c.attached(g) {
		if !slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, p.name) }) {
			if err := c.Do("Detach"+h.kind+"Policy", h.kind+"Name", h.name, "PolicyArn", p.arn); err != nil {
				return nil, err
			}
		}
	}
	return nil, nil
}

// RemovesPolicy implements s3api.PolicyDialect.
func (h *Handler) RemovesPolicy(text string) bool {
	return h.MinIOMode() && declare.IsEmptyBucketPolicy(text)
}

// StoredPolicy implements s3api.PolicyDialect.
func (h *Handler) StoredPolicy(bucket, text, current, userAgent string) string {
	if !h.MinIOMode() {
		return text
	}
	if isMinIOClient(userAgent) {
		text = declare.KeepAnonymousLimit(bucket, text, current)
	}
	stored, notes := declare.StoredBucketPolicy(bucket, text, current, compat.FollowsSilo(h.Control.State()))
	h.logNotes(notes)
	return stored
}

// ShownPolicy implements s3api.PolicyDialect.
func (h *Handler) ShownPolicy(bucket, stored, userAgent string) string {
	if !h.MinIOMode() {
		return stored
	}
	shown := declare.ShownBucketPolicy(bucket, stored)
	if isMinIOClient(userAgent) {
		return declare.HideAnonymousLimit(shown)
	}
	return shown
}

// isMinIOClient reports whether a request comes from mc or one of MinIO's SDKs. Other clients, such
// as Terraform's AWS provider, must get back the conditions that they have stored.
func isMinIOClient(userAgent string) bool { return strings.HasPrefix(userAgent, "MinIO (") }
