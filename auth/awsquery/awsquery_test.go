package awsquery_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/auth/awsquery/stsapi"
)

// everyOperation calls f for each operation of each service, once for each of 20 random seeds.
func everyOperation(t *testing.T, f func(t *testing.T, s *awsquery.Service, operation string, op awsquery.Operation, r random)) {
	for _, s := range services {
		for name, op := range s.Operations {
			t.Run(s.Name+"/"+name, func(t *testing.T) {
				for seed := range uint64(20) {
					t.Logf("seed %d", seed)
					f(t, s, name, op, random{rand.New(rand.NewPCG(seed, uint64(len(name)))), s.Limits})
				}
			})
		}
	}
}

func TestRequestsRoundTrip(t *testing.T) {
	everyOperation(t, func(t *testing.T, s *awsquery.Service, operation string, op awsquery.Operation, r random) {
		sent := reflect.New(op.Request)
		r.fill(sent.Elem(), "", true)
		f := form(s, operation, sent.Interface())
		name, got, err := s.Decode(f)
		if err != nil || name != operation || !reflect.DeepEqual(got, sent.Interface()) {
			t.Fatalf("%s\ngot %s %+v, %v\nwant %+v", f, name, got, err, sent)
		}
	})
}

func TestResultsRoundTrip(t *testing.T) {
	everyOperation(t, func(t *testing.T, s *awsquery.Service, operation string, op awsquery.Operation, r random) {
		if op.Result == reflect.TypeFor[awsquery.NoResult]() {
			body, err := s.Result(operation, nil, "some-id")
			if err != nil || strings.Contains(string(body), "Result") {
				t.Fatalf("got %s, %v", body, err)
			}
			readResult(t, s, operation, body)
			return
		}
		sent := reflect.New(op.Result)
		r.fill(sent.Elem(), "", true)
		body, err := s.Result(operation, sent.Interface(), "some-id")
		if err != nil {
			t.Fatal(err)
		}
		if got := readResult(t, s, operation, body); !reflect.DeepEqual(got, sent.Interface()) {
			t.Fatalf("%s\ngot  %+v\nwant %+v", body, got, sent)
		}
	})
}

func TestTagsNameLimitsThatExist(t *testing.T) {
	var visit func(s *awsquery.Service, t reflect.Type) []string
	visit = func(s *awsquery.Service, typ reflect.Type) (missing []string) {
		switch typ.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Map:
			return visit(s, typ.Elem())
		case reflect.Struct:
			for i := range typ.NumField() {
				if _, limit, _ := tags(typ.Field(i)); limit != "" && reflect.DeepEqual(s.Limits[limit], awsquery.Limit{}) {
					missing = append(missing, typ.Name()+"."+typ.Field(i).Name)
				}
				missing = append(missing, visit(s, typ.Field(i).Type)...)
			}
		}
		return missing
	}
	for _, s := range services {
		for name, op := range s.Operations {
			if missing := append(visit(s, op.Request), visit(s, op.Result)...); missing != nil {
				t.Errorf("%s: no limits for %v", name, missing)
			}
		}
	}
}

func TestRequests(t *testing.T) {
	iam, sts := iamapi.Service, stsapi.Service
	for _, c := range []struct {
		name    string
		service *awsquery.Service
		form    string
		want    any
	}{
		{"a missing value is nil", iam, "Action=CreateUser&Version=2010-05-08&UserName=ann", &iamapi.CreateUserRequest{UserName: "ann"}},
		{"an empty list is no missing one", iam, "Action=CreateUser&Version=2010-05-08&UserName=ann&Tags=", &iamapi.CreateUserRequest{UserName: "ann", Tags: []iamapi.Tag{}}},
		{"an empty value is a value", iam, "Action=TagUser&Version=2010-05-08&UserName=ann&Tags.member.1.Key=team&Tags.member.1.Value=",
			&iamapi.TagUserRequest{UserName: "ann", Tags: []iamapi.Tag{{Key: "team"}}}},
		{"members come by number, not by letter, and may have gaps", iam,
			"Action=UntagUser&Version=2010-05-08&UserName=ann&TagKeys.member.10=c&TagKeys.member.9=b&TagKeys.member.2=a",
			&iamapi.UntagUserRequest{UserName: "ann", TagKeys: []string{"a", "b", "c"}}},
		{"parameters that the operation does not have are ignored", iam,
			"Action=GetUser&Version=2010-05-08&UserName=ann&Color=red&UserName.member.1=bob&A.b.c.d.e.f.g.h.i.j=1", &iamapi.GetUserRequest{UserName: new("ann")}},
		{"a plus is a space", iam, "Action=UpdateRole&Version=2010-05-08&RoleName=r&Description=to+be%2Bor", &iamapi.UpdateRoleRequest{RoleName: "r", Description: new("to be+or")}},
		{"names on the wire may begin with a small letter", sts,
			"Action=GetFederationToken&Version=2011-06-15&Name=bob&PolicyArns.member.1.arn=arn:aws:iam::123456789012:policy/p",
			&stsapi.GetFederationTokenRequest{Name: "bob", PolicyArns: []stsapi.PolicyDescriptorType{{Arn: new("arn:aws:iam::123456789012:policy/p")}}}},
		{"lengths count characters, not bytes", iam, "Action=UntagUser&Version=2010-05-08&UserName=ann&TagKeys.member.1=" + strings.Repeat("é", 128),
			&iamapi.UntagUserRequest{UserName: "ann", TagKeys: []string{strings.Repeat("é", 128)}}},
		{"an alias may have single hyphens", iam, "Action=CreateAccountAlias&Version=2010-05-08&AccountAlias=a-b-c", &iamapi.CreateAccountAliasRequest{AccountAlias: "a-b-c"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if _, got, err := c.service.Decode(c.form); err != nil || !reflect.DeepEqual(got, c.want) {
				t.Errorf("got %+v, %v, want %+v", got, err, c.want)
			}
		})
	}
}

func TestInvalidRequestsAreRejected(t *testing.T) {
	iam, sts := iamapi.Service, stsapi.Service
	const user, role = "Action=GetUser&Version=2010-05-08&", "Action=AssumeRole&Version=2011-06-15&RoleArn=arn:aws:iam::123456789012:role/r&"
	for _, c := range []struct {
		name    string
		service *awsquery.Service
		form    string
		want    string
	}{
		{"an empty form", iam, "", "MissingAction: The request is missing an action."},
		{"an unknown operation", iam, "Action=MakeTea&Version=2010-05-08", "InvalidAction: Could not find operation MakeTea for version 2010-05-08"},
		{"an operation of the other service", sts, "Action=GetUser&Version=2011-06-15", "InvalidAction: Could not find operation GetUser for version 2011-06-15"},
		{"another version", iam, "Action=GetUser&Version=2009-01-01", "InvalidAction: Could not find operation GetUser for version 2009-01-01"},
		{"an empty operation", iam, "Action=&Version=2010-05-08", "InvalidAction: Could not find operation  for version 2010-05-08"},
		{"an empty version", iam, "Action=GetUser&Version=", "InvalidAction: Could not find operation GetUser for version "},
		{"a right operation after a wrong one", iam, "Action=MakeTea&Action=GetUser&Version=2010-05-08", "InvalidAction: Could not find operation MakeTea for version 2010-05-08"},
		{"no version", iam, "Action=GetUser", "InvalidAction: Could not find operation GetUser for version NO_VERSION_SPECIFIED"},
		{"broken escapes", iam, user + "UserName=%zz", "MalformedQueryString: The query string contains a syntax error."},
		{"a missing name", iam, "Action=DeleteUser&Version=2010-05-08", "ValidationError: 1 validation error detected: Value at 'userName' failed to satisfy constraint: Member must not be null"},
		{"a missing name, at STS", sts, role, "ValidationError: 1 validation error detected: Value null at 'roleSessionName' failed to satisfy constraint: Member must not be null"},
		{"a forbidden letter", iam, user + "UserName=a/b",
			`ValidationError: 1 validation error detected: Value at 'userName' failed to satisfy constraint: ` +
				`Member must satisfy regular expression pattern: [\w+=,.@-]+`},
		{"a forbidden letter, at STS", sts, role + "RoleSessionName=a:b",
			`ValidationError: 1 validation error detected: Value 'a:b' at 'roleSessionName' failed to ` +
				`satisfy constraint: Member must satisfy regular expression pattern: [\w+=,.@-]*`},
		{"a line feed at the end", iam, user + "UserName=ann%0A",
			`ValidationError: 1 validation error detected: Value at 'userName' failed to satisfy constraint: ` +
				`Member must satisfy regular expression pattern: [\w+=,.@-]+`},
		{"an empty name breaks two limits", iam, user + "UserName=",
			`ValidationError: 2 validation errors detected: Value at 'userName' failed to satisfy ` +
				`constraint: Member must satisfy regular expression pattern: [\w+=,.@-]+; Value at 'userName' ` +
				`failed to satisfy constraint: Member must have length greater than or equal to 1`},
		{"a name that is too long", iam, user + "UserName=" + strings.Repeat("a", 129),
			"ValidationError: 1 validation error detected: Value at 'userName' failed to satisfy constraint: " +
				"Member must have length less than or equal to 128"},
		{"another status", iam,
			"Action=UpdateAccessKey&Version=2010-05-08&AccessKeyId=AKIAIOSFODNN7EXAMPLE&Status=Tired",
			"ValidationError: 1 validation error detected: Value at 'status' failed to satisfy constraint: " +
				"Member must satisfy enum value set"},
		{"a number that is too large", iam, "Action=ListUsers&Version=2010-05-08&MaxItems=1001",
			"ValidationError: 1 validation error detected: Value at 'maxItems' failed to satisfy constraint: " +
				"Member must have value less than or equal to 1000"},
		{"a duration that is too short, at STS", sts,
			"Action=GetSessionToken&Version=2011-06-15&DurationSeconds=5",
			"ValidationError: 1 validation error detected: Value '5' at 'durationSeconds' failed to satisfy " +
				"constraint: Member must have value greater than or equal to 900"},
		{"no number", iam, "Action=ListUsers&Version=2010-05-08&MaxItems=many", "MalformedInput: The value at 'maxItems' is not an integer."},
		{"a number beyond 32 bits", iam, "Action=ListUsers&Version=2010-05-08&MaxItems=4294967297", "MalformedInput: The value at 'maxItems' is not an integer."},
		{"no boolean", iam, "Action=ListPolicies&Version=2010-05-08&OnlyAttached=1", "MalformedInput: The value at 'onlyAttached' is not a boolean."},
		{"a member without a number", iam, "Action=UntagUser&Version=2010-05-08&UserName=a&TagKeys.member.x=a", "MalformedInput: The value at 'tagKeys' is not a list with numbered members."},
		{"two spellings of one number", iam,
			"Action=UntagUser&Version=2010-05-08&UserName=a&TagKeys.member.1=a&TagKeys.member.01=a",
			"MalformedInput: The value at 'tagKeys' is not a list with numbered members."},
		{"a text where a list belongs", sts, role + "RoleSessionName=ab&PolicyArns=arn:aws:iam::123456789012:policy/p", "MalformedInput: The value at 'policyArns' is not a list with numbered members."},
		{"members that are not called so", sts,
			role + "RoleSessionName=ab&PolicyArns.1.arn=arn:aws:iam::123456789012:policy/p",
			"MalformedInput: The value at 'policyArns' is not a list with numbered members."},
		{"a text where a structure belongs", iam, "Action=TagUser&Version=2010-05-08&UserName=a&Tags.member.1=a", "MalformedInput: The value at 'tags' is not a list with members of the expected type."},
		{"a tag without a value", iam, "Action=TagUser&Version=2010-05-08&UserName=a&Tags.member.1.Key=a",
			"ValidationError: 1 validation error detected: Value at 'tags.1.member.value' failed to satisfy " +
				"constraint: Member must not be null"},
		{"a member that breaks a limit", sts,
			role + "RoleSessionName=ab&TransitiveTagKeys.member.1=a&TransitiveTagKeys.member.2=%3F",
			`ValidationError: 1 validation error detected: Value '[a, ?]' at 'transitiveTagKeys' failed to ` +
				`satisfy constraint: Member must satisfy constraint: [Member must have length less than or equal ` +
				`to 128, Member must have length greater than or equal to 1, Member must satisfy regular ` +
				`expression pattern: [\p{L}\p{Z}\p{N}_.:/=+\-@]+]`},
		{"a secret is not repeated", sts,
			"Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=arn:aws:iam::123456789012:role/r&" +
				"RoleSessionName=ab&WebIdentityToken=abc",
			"ValidationError: 1 validation error detected: Value at 'webIdentityToken' failed to satisfy " +
				"constraint: Member must have length greater than or equal to 4"},
		{"two hyphens in an alias", iam, "Action=CreateAccountAlias&Version=2010-05-08&AccountAlias=a--b",
			`ValidationError: 1 validation error detected: Value at 'accountAlias' failed to satisfy ` +
				`constraint: Member must satisfy regular expression pattern: ` + `^[a-z0-9]([a-z0-9]|-(?!-)){1,61}[a-z0-9]$`},
		{"a form that is too long", iam, user + "UserName=" + strings.Repeat("a", awsquery.MaxForm), "RequestEntityTooLarge: The request is longer than 1048576 bytes."},
		{"too many parameters", iam, user + strings.Repeat("&", 10000), "MalformedQueryString: The request has more than 10000 parameters."},
	} {
		t.Run(c.name, func(t *testing.T) {
			if _, got, err := c.service.Decode(c.form); got != nil || err == nil || err.Error() != c.want {
				t.Errorf("got %+v, %v\nwant %s", got, err, c.want)
			}
		})
	}
}

func TestTooManyTagsAreRejected(t *testing.T) {
	var f strings.Builder
	f.WriteString("Action=TagUser&Version=2010-05-08&UserName=ann")
	for i := range 51 {
		fmt.Fprintf(&f, "&Tags.member.%d.Key=%%3F", i+1)
	}
	_, _, err := iamapi.Service.Decode(f.String())
	if want := "ValidationError: 1 validation error detected: Value at 'tags' failed to satisfy constraint: Member must have length less than or equal to 50"; err == nil || err.Error() != want {
		t.Errorf("got %v\nwant %s", err, want)
	}
}

func TestResults(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 678, time.FixedZone("", 3600))
	const iam, end = ` xmlns="https://iam.amazonaws.com/doc/2010-05-08/">`, "<ResponseMetadata><RequestId>id</RequestId></ResponseMetadata>"
	for _, c := range []struct {
		operation string
		result    any
		want      string
	}{
		{"DeleteUser", nil, "<DeleteUserResponse" + iam + end + "</DeleteUserResponse>\n"},
		{"ListUsers", &iamapi.ListUsersResponse{}, "<ListUsersResponse" + iam + "<ListUsersResult><Users></Users><IsTruncated>false</IsTruncated></ListUsersResult>" + end + "</ListUsersResponse>\n"},
		{"GetUser", &iamapi.GetUserResponse{User: iamapi.User{Path: "/", UserName: "a<b", UserId: "AIDA", Arn: "arn", CreateDate: at, Tags: []iamapi.Tag{{Key: "k", Value: "v"}}}},
			"<GetUserResponse" + iam + "<GetUserResult><User><Path>/</Path><UserName>a&lt;b</UserName><UserId>AIDA</UserId><Arn>arn</Arn><CreateDate>2026-01-02T02:04:05Z</CreateDate>" +
				"<Tags><member><Key>k</Key><Value>v</Value></member></Tags></User></GetUserResult>" + end + "</GetUserResponse>\n"},
		{"GetUserPolicy", &iamapi.GetUserPolicyResponse{UserName: "a", PolicyName: "p", PolicyDocument: `{"a": "b+c"}`},
			"<GetUserPolicyResponse" + iam + "<GetUserPolicyResult><UserName>a</UserName><PolicyName>p</PolicyName><PolicyDocument>%7B%22a%22%3A%20%22b%2Bc%22%7D</PolicyDocument></GetUserPolicyResult>" +
				end + "</GetUserPolicyResponse>\n"},
		{"GetAccountSummary", &iamapi.GetAccountSummaryResponse{SummaryMap: map[string]int{"Users": 2, "Groups": 1}},
			"<GetAccountSummaryResponse" + iam +
				"<GetAccountSummaryResult><SummaryMap><entry><key>Groups</key><value>1</value></entry><entry>" +
				"<key>Users</key><value>2</value></entry></SummaryMap></GetAccountSummaryResult>" +
				end + "</GetAccountSummaryResponse>\n"},
	} {
		t.Run(c.operation, func(t *testing.T) {
			if got, err := iamapi.Service.Result(c.operation, c.result, "id"); err != nil || string(got) != c.want {
				t.Errorf("got  %s, %v\nwant %s", got, err, c.want)
			}
		})
	}
}

func TestResultRejectsFieldsOfOtherOperations(t *testing.T) {
	for _, c := range []struct {
		operation string
		result    any
	}{
		{"MakeTea", nil},
		{"GetUser", nil},
		{"GetUser", (*iamapi.GetUserResponse)(nil)},
		{"GetUser", iamapi.GetUserResponse{}},
		{"GetUser", &iamapi.GetRoleResponse{}},
		{"DeleteUser", &iamapi.GetUserResponse{}},
	} {
		if body, err := iamapi.Service.Result(c.operation, c.result, "id"); err == nil {
			t.Errorf("%s with %T: got %s", c.operation, c.result, body)
		}
	}
}

func TestFaults(t *testing.T) {
	missing := iamapi.NoSuchEntity.Errorf("The user with name %s cannot be found.", "a&b")
	_, _, unknown := iamapi.Service.Decode("Action=MakeTea&Version=2010-05-08")
	const iam, internal = "https://iam.amazonaws.com/doc/2010-05-08/", "The request processing has failed because of an unknown error, exception or failure."
	for _, c := range []struct {
		name                             string
		err                              error
		status                           int
		namespace, origin, code, message string
	}{
		{"a refusal", missing, 404, iam, "Sender", "NoSuchEntity", "The user with name a&amp;b cannot be found."},
		{"a wrapped rejection", fmt.Errorf("deleting: %w", missing), 404, iam, "Sender", "NoSuchEntity", "The user with name a&amp;b cannot be found."},
		{"an unknown operation", unknown, 400, "http://webservices.amazon.com/AWSFault/2005-15-09", "Sender", "InvalidAction", "Could not find operation MakeTea for version 2010-05-08"},
		{"the service's own failure", iamapi.ServiceFailure.Errorf("Try again."), 500, iam, "Receiver", "ServiceFailure", "Try again."},
		{"a cause that is for the log", errors.New("drive 3: secret"), 500, iam, "Receiver", "InternalFailure", internal},
	} {
		t.Run(c.name, func(t *testing.T) {
			want := fmt.Sprintf("<ErrorResponse xmlns=%q><Error><Type>%s</Type><Code>%s</Code><Message>%s</Message></Error><RequestId>id</RequestId></ErrorResponse>\n",
				c.namespace, c.origin, c.code, c.message)
			if status, body := iamapi.Service.Fault(c.err, "id"); status != c.status || string(body) != want {
				t.Errorf("got  %d %s\nwant %d %s", status, body, c.status, want)
			}
		})
	}
	if !errors.Is(missing, iamapi.NoSuchEntity.Errorf("")) || errors.Is(missing, iamapi.DeleteConflict.Errorf("")) {
		t.Error("errors.Is does not compare kinds")
	}
}

// FuzzDecode checks that accepted requests round-trip and that all rejections are client errors.
func FuzzDecode(f *testing.F) {
	for _, s := range services {
		for name, op := range s.Operations {
			r := random{rand.New(rand.NewPCG(1, uint64(len(name)))), s.Limits}
			request := reflect.New(op.Request)
			r.fill(request.Elem(), "", true)
			f.Add(form(s, name, request.Interface()))
		}
	}
	f.Add("Action=SimulatePrincipalPolicy&Version=2010-05-08&PolicySourceArn=00000000000000000000&ActionNames=&ContextEntries.member.1.Color=")
	f.Add("Action=TagUser&Version=2010-05-08&UserName=a&Tags.member.1.Key=a&Tags.member.01.Key=&Tags..=&.=&=")
	f.Fuzz(func(t *testing.T, text string) {
		for _, s := range services {
			operation, request, err := s.Decode(text)
			if err != nil {
				if e := (*awsquery.Error)(nil); !errors.As(err, &e) || e.Status < 400 || e.Status >= 500 || len(e.Message) > 1000+200*len(text) {
					t.Fatalf("got %v", err)
				}
				continue
			}
			again := form(s, operation, request)
			if _, got, err := s.Decode(again); err != nil || !reflect.DeepEqual(got, request) {
				t.Fatalf("%s\ngot  %+v, %v\nwant %+v", again, got, err, request)
			}
		}
	})
}
