//go:build ignore

// Command gen generates iamapi/data.go and stsapi/data.go from the IAM and STS models in version 1
// of the AWS SDK for Go:
//
//	go run gen.go "$(go mod download -json github.com/aws/aws-sdk-go@latest | jq -r .Dir)"
//
// It generates only the operations listed here and the types that they need. It fails if a model
// uses a feature that awsquery does not support, such as a map in a request.
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/format"
	"log"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// iamOperations lists the IAM operations that apply to an object store. Those on the last line
// always return empty lists; tools call them before deleting a user or role.
var iamOperations = strings.Fields(`
	CreateUser GetUser ListUsers UpdateUser DeleteUser
	CreateGroup GetGroup ListGroups UpdateGroup DeleteGroup AddUserToGroup RemoveUserFromGroup ListGroupsForUser
	CreateRole GetRole ListRoles UpdateRole UpdateRoleDescription UpdateAssumeRolePolicy DeleteRole
	CreateAccessKey ListAccessKeys UpdateAccessKey DeleteAccessKey GetAccessKeyLastUsed
	CreateLoginProfile GetLoginProfile UpdateLoginProfile DeleteLoginProfile ChangePassword
	PutUserPolicy GetUserPolicy ListUserPolicies DeleteUserPolicy
	PutGroupPolicy GetGroupPolicy ListGroupPolicies DeleteGroupPolicy
	PutRolePolicy GetRolePolicy ListRolePolicies DeleteRolePolicy
	CreatePolicy GetPolicy ListPolicies DeletePolicy ListEntitiesForPolicy
	CreatePolicyVersion GetPolicyVersion ListPolicyVersions SetDefaultPolicyVersion DeletePolicyVersion
	AttachUserPolicy DetachUserPolicy ListAttachedUserPolicies
	AttachGroupPolicy DetachGroupPolicy ListAttachedGroupPolicies
	AttachRolePolicy DetachRolePolicy ListAttachedRolePolicies
	PutUserPermissionsBoundary DeleteUserPermissionsBoundary PutRolePermissionsBoundary DeleteRolePermissionsBoundary
	TagUser UntagUser ListUserTags TagRole UntagRole ListRoleTags TagPolicy UntagPolicy ListPolicyTags
	TagOpenIDConnectProvider UntagOpenIDConnectProvider ListOpenIDConnectProviderTags
	CreateOpenIDConnectProvider GetOpenIDConnectProvider ListOpenIDConnectProviders DeleteOpenIDConnectProvider
	AddClientIDToOpenIDConnectProvider RemoveClientIDFromOpenIDConnectProvider UpdateOpenIDConnectProviderThumbprint
	SimulatePrincipalPolicy SimulateCustomPolicy GetContextKeysForPrincipalPolicy GetContextKeysForCustomPolicy
	GetAccountSummary GetAccountAuthorizationDetails CreateAccountAlias DeleteAccountAlias ListAccountAliases
	GetAccountPasswordPolicy UpdateAccountPasswordPolicy DeleteAccountPasswordPolicy
	ListInstanceProfilesForRole ListMFADevices ListVirtualMFADevices ListSigningCertificates ListSSHPublicKeys ListServiceSpecificCredentials`)

// expressions replaces the patterns that Go's regexp package cannot compile.
var expressions = map[string]string{
	// No consecutive hyphens; Min and Max limit the length.
	"accountAliasType": `[a-z0-9]+(-[a-z0-9]+)*`,
}

// accessKeyIDLimit replaces the model's limit on access key IDs, which is 16 to 128 letters and
// digits. Requests only ever name existing keys, and imported or declared keys have IDs such as
// "app" or "ann@example.net".
const accessKeyIDLimit = "Min: 3, Max: 128, Pattern: `[\\u0021-\\u007E]+`"

// extensions adds fields that AWS does not have, by structure name. They describe service accounts,
// disabled identities, suspended keys and the age and identity of passwords.
// AWS's SDKs ignore unknown elements of a response.
var extensions = map[string]string{
	"AccessKeyMetadata": "ServiceAccount *ServiceAccount\nSuspended *bool",
	"Group":             "Disabled *bool",
	"GroupDetail":       "Disabled *bool",
	"LoginProfile":      "PasswordChangeDate *time.Time\nPasswordId *string",
	"UpdateUserRequest": "Disabled *bool",
	"User":              "Disabled *bool",
	"UserDetail":        "Disabled *bool",
}

type ref struct{ Shape string }

type shape struct {
	Type      string
	Members   members
	Required  []string
	Member    ref
	Key       ref
	Value     ref
	Min, Max  int
	Pattern   string
	Enum      []string
	Box       bool
	Sensitive bool
	Flattened bool
	Error     struct {
		Code           string
		HTTPStatusCode int
		SenderFault    bool
	}
}

// members preserves the order of the model, which is the order in AWS's responses.
type members []member

type member struct {
	Name  string
	Shape string
}

func (m *members) UnmarshalJSON(b []byte) error {
	d := json.NewDecoder(bytes.NewReader(b))
	if _, err := d.Token(); err != nil {
		return err
	}
	for d.More() {
		name, err := d.Token()
		if err != nil {
			return err
		}
		var r map[string]any
		if err := d.Decode(&r); err != nil {
			return err
		}
		if len(r) != 1 {
			return fmt.Errorf("member %v: %v must contain only the shape field", name, r)
		}
		*m = append(*m, struct{ Name, Shape string }{name.(string), r["shape"].(string)})
	}
	return nil
}

type model struct {
	Metadata   struct{ APIVersion, XMLNamespace, ServiceFullName string }
	Operations map[string]struct {
		Input  ref
		Output struct{ Shape, ResultWrapper string }
	}
	Shapes map[string]shape
}

func main() {
	log.SetFlags(0)
	version := filepath.Base(os.Args[1])
	write(os.Args[1], version, "iam", iamOperations)
	write(os.Args[1], version, "sts", nil)
}

// write generates the package of one service. If operations is nil, it includes all operations.
func write(dir, version, service string, operations []string) {
	found, err := filepath.Glob(filepath.Join(dir, "models/apis", service, "*/api-2.json"))
	check(err)
	if len(found) != 1 {
		log.Fatalf("%s: models %v, want one", service, found)
	}
	text, err := os.ReadFile(found[0])
	check(err)
	var m model
	check(json.Unmarshal(text, &m))
	if operations == nil {
		operations = sorted(m.Operations)
	}
	slices.Sort(operations)

	types, limits := map[string]bool{}, map[string]bool{}
	for _, name := range operations {
		op, ok := m.Operations[name]
		if !ok {
			log.Fatalf("%s has no operation %s", service, name)
		}
		if op.Output.Shape != "" && op.Output.ResultWrapper != name+"Result" {
			log.Fatalf("%s: result in %s", name, op.Output.ResultWrapper)
		}
		m.collect(op.Input.Shape, true, types, limits)
		m.collect(op.Output.Shape, false, types, limits)
	}

	var b bytes.Buffer
	fmt.Fprintf(&b, "// Code generated by gen.go from github.com/aws/%s; DO NOT EDIT.\n//\n", version)
	fmt.Fprintf(&b, "// AWS SDK for Go. Copyright 2015 Amazon.com, Inc. or its affiliates. All Rights Reserved.\n")
	fmt.Fprintf(&b, "// Licensed under the Apache License, Version 2.0: http://www.apache.org/licenses/LICENSE-2.0\n\n")
	fmt.Fprintf(&b, "package %sapi\n\nimport (\n\"time\"\n\n\"github.com/ostraka/ostraka/auth/awsquery\"\n)\n\n", service)
	fmt.Fprintf(&b, "// Service is the interface of %s.\n", m.Metadata.ServiceFullName)
	fmt.Fprintf(&b, "var Service = &awsquery.Service{\nName: %q,\nVersion: %q,\nNamespace: %q,\n", service, m.Metadata.APIVersion, m.Metadata.XMLNamespace)
	if service == "sts" {
		fmt.Fprintf(&b, "QuoteValues: true,\n")
	}
	fmt.Fprintf(&b, "Operations: map[string]awsquery.Operation{\n")
	for _, name := range operations {
		in, out := m.Operations[name].Input.Shape, m.Operations[name].Output.Shape
		if in == "" {
			in = "struct{}"
		}
		if out == "" {
			out = "awsquery.NoResult"
		}
		fmt.Fprintf(&b, "%q: awsquery.Op[%s, %s](),\n", name, in, out)
	}
	fmt.Fprintf(&b, "},\nLimits: map[string]awsquery.Limit{\n")
	for _, name := range sorted(limits) {
		fmt.Fprintf(&b, "%q: {%s},\n", name, m.limit(name))
	}
	fmt.Fprintf(&b, "},\n}\n\n")

	fmt.Fprintf(&b, "// Error kinds of %s, in addition to those common to all services.\nvar (\n", strings.ToUpper(service))
	for _, name := range sorted(m.Shapes) {
		e := m.Shapes[name].Error
		if e.Code == "" {
			continue
		}
		if e.SenderFault != (e.HTTPStatusCode < 500) {
			log.Fatalf("%s: HTTP status %d contradicts the error's senderFault flag", e.Code, e.HTTPStatusCode)
		}
		fmt.Fprintf(&b, "%s = awsquery.Kind{Code: %q, Status: %d}\n", strings.TrimSuffix(e.Code, "Exception"), e.Code, e.HTTPStatusCode)
	}
	fmt.Fprintf(&b, ")\n\n")

	fmt.Fprintf(&b, "type (\n")
	for _, name := range sorted(types) {
		s := m.Shapes[name]
		fmt.Fprintf(&b, "%s struct {\n", name)
		for _, f := range s.Members {
			required := slices.Contains(s.Required, f.Name)
			aws := ""
			if limits[f.Shape] {
				aws = f.Shape
			}
			if required {
				aws += ",required"
			}
			var tags []string
			if aws != "" {
				tags = append(tags, fmt.Sprintf("aws:%q", aws))
			}
			exported := strings.ToUpper(f.Name[:1]) + f.Name[1:]
			if exported != f.Name {
				tags = append(tags, fmt.Sprintf("wire:%q", f.Name))
			}
			fmt.Fprintf(&b, "%s %s", exported, m.goType(f.Shape, required))
			if tags != nil {
				fmt.Fprintf(&b, " `%s`", strings.Join(tags, " "))
			}
			fmt.Fprintln(&b)
		}
		if field := extensions[name]; field != "" && service == "iam" {
			fmt.Fprintln(&b, field)
		}
		fmt.Fprintf(&b, "}\n")
	}
	fmt.Fprintf(&b, ")\n")

	out, err := format.Source(b.Bytes())
	if err != nil {
		log.Fatalf("%v\n%s", err, b.Bytes())
	}
	check(os.WriteFile(filepath.Join(service+"api", "data.go"), out, 0o644))
}

// collect walks a shape, adding its structures to types and its constrained shapes to limits.
func (m *model) collect(name string, request bool, types, limits map[string]bool) {
	if name == "" {
		return
	}
	s := m.Shapes[name]
	switch s.Type {
	case "structure":
		types[name] = true
		if !request {
			// Responses never contain blobs: those in the model belong to unsupported devices.
			s.Members = slices.DeleteFunc(s.Members, func(f member) bool { return m.Shapes[f.Shape].Type == "blob" })
			m.Shapes[name] = s
		}
		for _, f := range s.Members {
			m.collect(f.Shape, request, types, limits)
		}
	case "list":
		if s.Flattened {
			log.Fatalf("%s is a flattened list", name)
		}
		m.collect(s.Member.Shape, request, types, limits)
	case "map":
		if request {
			log.Fatalf("%s: maps are not supported in requests", name)
		}
		m.collect(s.Value.Shape, request, types, limits)
	case "timestamp":
		if request {
			log.Fatalf("%s: timestamps are not supported in requests", name)
		}
	case "string", "integer", "boolean":
	default:
		log.Fatalf("%s: unsupported type %s", name, s.Type)
	}
	if request && m.limit(name) != "" || encoded(name) {
		limits[name] = true
	}
}

// encoded reports whether responses URL-encode a string shape, as they do for IAM policies.
func encoded(name string) bool { return name == "policyDocumentType" }

// limit returns the fields of the awsquery.Limit of a shape.
func (m *model) limit(name string) string {
	if name == "accessKeyIdType" {
		return accessKeyIDLimit
	}
	s, b := m.Shapes[name], strings.Builder{}
	if s.Min > 0 {
		fmt.Fprintf(&b, "Min: %d, ", s.Min)
	}
	if s.Max > 0 {
		fmt.Fprintf(&b, "Max: %d, ", s.Max)
	}
	if s.Pattern != "" {
		fmt.Fprintf(&b, "Pattern: `%s`, ", s.Pattern)
	}
	if e := expressions[name]; e != "" {
		fmt.Fprintf(&b, "Expression: `%s`, ", e)
	}
	if len(s.Enum) > 0 {
		fmt.Fprintf(&b, "Enum: %#v, ", s.Enum)
	}
	if s.Type == "list" && m.Shapes[s.Member.Shape].Type != "structure" && m.limit(s.Member.Shape) != "" {
		fmt.Fprintf(&b, "Element: %q, ", s.Member.Shape)
	}
	if b.Len() > 0 && s.Sensitive {
		fmt.Fprintf(&b, "Sensitive: true, ")
	}
	if encoded(name) {
		fmt.Fprintf(&b, "Encoded: true, ")
	}
	return strings.TrimSuffix(b.String(), ", ")
}

// goType returns the Go type of a member. Optional members are pointers, except for lists, maps,
// and booleans that default to false.
func (m *model) goType(name string, required bool) string {
	s, pointer := m.Shapes[name], "*"
	if required {
		pointer = ""
	}
	switch s.Type {
	case "list":
		return "[]" + m.goType(s.Member.Shape, true)
	case "map":
		return "map[string]" + m.goType(s.Value.Shape, true)
	case "structure":
		return pointer + name
	case "timestamp":
		return pointer + "time.Time"
	case "integer":
		return pointer + "int"
	case "boolean":
		if s.Box {
			return pointer + "bool"
		}
		return "bool"
	}
	return pointer + "string"
}

func sorted[V any](m map[string]V) []string {
	return slices.Sorted(maps.Keys(m))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
