package policy

import (
	"slices"
	"strings"
)

// Keys provides the condition keys of one request on one resource. Values are computed on demand.
type Keys interface {
	// ConditionKey returns the values of a key, or none if the request does not have it. unread is
	// true if the value is in the object's record, which has not been read yet. ConditionKey is not
	// called for keys that are derived from Request and Principal.
	//
	// name is spelled as in AWS's documentation (aws:SourceIp, s3:VersionId), regardless of the
	// policy's spelling. The exceptions are tag keys after the slash and identity provider keys
	// (accounts.google.com:aud), which are spelled as in the policy and must be matched
	// case-insensitively.
	//
	// If a header or parameter is repeated, ConditionKey must return only the value that the server
	// acts on, because one matching value is enough for an Allow.
	ConditionKey(name string) (values []string, unread bool)
}

// key is a condition key.
type key struct {
	name string
	many bool // multivalued
	tag  bool // the name is followed by a tag key
	// actions is the set of actions whose requests can have this key. If it is nil, all can.
	actions *actionSet
	facts   fact
}

// fact identifies a key whose value is derived from the Request itself.
type fact uint8

const (
	factNone fact = iota
	factPrincipalARN
	factPrincipalAccount
	factPrincipalType
	factUserID
	factUserName
	factPrincipalTag
	factResourceAccount
	factIsService
	factServiceName
	factNever // always false on this server
)

// globalKeys lists AWS's global condition keys, in the notation of serviceKeys. Keys for
// organizations, VPCs and calls by other services are always absent, as on AWS when those features
// are not used.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_condition-keys.html
const globalKeys = `
aws:PrincipalArn aws:PrincipalAccount aws:PrincipalOrgPaths[] aws:PrincipalOrgID aws:PrincipalTag/ aws:PrincipalIsAWSService
aws:PrincipalServiceName aws:PrincipalServiceNamesList[] aws:PrincipalType aws:userid aws:username
aws:AssumedRoot aws:FederatedProvider aws:TokenIssueTime aws:MultiFactorAuthAge aws:MultiFactorAuthPresent aws:ChatbotSourceArn
aws:Ec2InstanceSourceVpc aws:Ec2InstanceSourcePrivateIPv4 aws:SourceIdentity
aws:SourceIp aws:SourceVpc aws:SourceVpcArn aws:SourceVpce aws:VpceAccount aws:VpceOrgPaths[] aws:VpceOrgID aws:VpcSourceIp
aws:ResourceAccount aws:ResourceOrgID aws:ResourceOrgPaths[] aws:ResourceTag/
aws:CalledVia[] aws:CalledViaFirst aws:CalledViaLast aws:ViaAWSService aws:CurrentTime aws:EpochTime aws:Referer
aws:RequestedRegion aws:RequestTag/ aws:TagKeys[] aws:SecureTransport aws:SourceArn aws:SourceAccount aws:SourceOwner
aws:SourceOrgPaths[] aws:SourceOrgID aws:UserAgent`

var facts = map[string]fact{
	"aws:PrincipalArn":              factPrincipalARN,
	"aws:PrincipalAccount":          factPrincipalAccount,
	"aws:PrincipalType":             factPrincipalType,
	"aws:userid":                    factUserID,
	"aws:username":                  factUserName,
	"aws:PrincipalTag/":             factPrincipalTag,
	"aws:ResourceAccount":           factResourceAccount,
	"s3:ResourceAccount":            factResourceAccount,
	"aws:PrincipalIsAWSService":     factIsService,
	"aws:PrincipalServiceName":      factServiceName,
	"aws:PrincipalServiceNamesList": factServiceName,
	"aws:ViaAWSService":             factNever,
}

// keys maps the lowercase name of every known condition key to its definition.
var keys = func() map[string]*key {
	all := map[string]*key{}
	add := func(names string, actions *actionSet) {
		for _, name := range strings.Fields(names) {
			name, many := strings.CutSuffix(name, "[]")
			all[strings.ToLower(name)] = &key{name: name, many: many, tag: strings.HasSuffix(name, "/"), actions: actions, facts: facts[name]}
		}
	}
	add(globalKeys, nil)
	add("ldap:user ldap:username", nil) // for LDAP users, as in MinIO's policies
	// Other object stores use this one key for bucket and object tags, where AWS has three keys.
	add("s3:ResourceTag/", nil)
	for _, k := range serviceKeys {
		var only *actionSet
		if k.actions != "" {
			only = new(actionSet)
			for _, a := range strings.Fields(k.actions) {
				only.add(actionByName["s3:"+a])
			}
		}
		add(k.names, only)
	}
	return all
}()

// ConditionKeys returns the sorted names of all condition keys that policies may use, apart from
// those of identity providers and other AWS services. A name that ends in a slash takes a tag key.
func ConditionKeys() []string {
	var names []string
	for _, k := range keys {
		names = append(names, k.name)
	}
	slices.Sort(names)
	return names
}

// findKey returns the condition key with the given name, or a description of the problem with the
// name.
func findKey(name string) (*key, string) {
	if k := keys[strings.ToLower(name)]; k != nil {
		if k.tag {
			return nil, "the condition key " + k.name + " must be followed by a tag key, as in " + k.name + "team"
		}
		return k, ""
	}
	service, rest, ok := strings.Cut(name, ":")
	if !ok || rest == "" {
		return nil, "the condition key " + quote(name) + " must have the form service:key"
	}
	if i := strings.IndexByte(name, '/'); i > 0 {
		if k := keys[strings.ToLower(name[:i+1])]; k != nil {
			tagged := *k
			tagged.name, tagged.tag = k.name+name[i+1:], false
			return &tagged, ""
		}
	}
	// Identity provider claims are prefixed with the provider's address, as in
	// accounts.google.com:aud.
	service = strings.ToLower(service)
	own := service == "aws" || slices.Contains(services, service)
	if i := strings.LastIndexByte(name, ':'); !own && i+1 < len(name) && (strings.ContainsAny(name[:i], "./") || service == "saml") {
		return &key{name: name}, ""
	}
	if slices.Contains(foreign, service) {
		return &key{name: name}, "" // always absent on this server
	}
	return nil, "unknown condition key " + quote(name)
}

// value contains a request's values for a key.
type value struct {
	one    string // a single value, which avoids allocating a slice
	single bool
	many   []string
	unread bool
	hidden bool // The key has one value, which is unknown. See hiddenaddress.go.
}

func only(s string) value { return value{one: s, single: s != ""} }

func (v *value) count() int {
	if v.single {
		return 1
	}
	return len(v.many)
}

func (v *value) at(i int) string {
	if v.single {
		return v.one
	}
	return v.many[i]
}

// value returns the request's values for k.
func (q *evaluation) value(k *key) value {
	p := q.Principal
	switch k.facts {
	case factPrincipalARN:
		if p.Type == AssumedRole {
			return only(p.Issuer)
		}
		return only(p.ARN)
	case factPrincipalAccount:
		if p.Type == Anonymous {
			return only("anonymous")
		}
		return only(p.Account)
	case factPrincipalType:
		return only(p.Type.String())
	case factUserID:
		if p.Type == Anonymous {
			return only("anonymous")
		}
		return only(p.UserID)
	case factUserName:
		return only(p.UserName)
	case factPrincipalTag:
		for i := range p.Tags {
			if strings.EqualFold(p.Tags[i].Key, k.name[len("aws:PrincipalTag/"):]) {
				return value{one: p.Tags[i].Value, single: true}
			}
		}
		return value{}
	case factResourceAccount:
		return only(q.Owner)
	case factIsService:
		switch p.Type {
		case Anonymous:
			return value{} // only signed requests have it
		case Service:
			return only("true")
		}
		return only("false")
	case factServiceName:
		if p.Type == Service {
			return only(p.ARN)
		}
		return value{}
	case factNever:
		return only("false")
	}
	if q.Keys == nil {
		return value{}
	}
	many, unread := q.Keys.ConditionKey(k.name)
	return value{many: many, unread: unread, hidden: q.hidesAddress(k, many)}
}

func quote(s string) string { return `"` + s + `"` }
