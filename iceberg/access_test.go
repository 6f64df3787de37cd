package iceberg

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/policy"
	"github.com/ostraka/ostraka/s3api/s3access/accesstest"
)

// as returns the process with other permissions.
func (p process) as(decider auth.Decider) process {
	p.service = New(Config{Env: feature.Env{Settings: &config.Server{}}})
	p.service.decider = decider
	return p
}

func TestConditionKeysMatchTheOtherInterfaces(t *testing.T) {
	accesstest.Check(t, func(d auth.Decider) {
		c := newProcess(t, newMemory()).as(d).newCall("GET namespaces?prefix=other")
		accesstest.SetHeaders(c.r)
		c.record.ClientAddr = accesstest.Address
		c.bucket.Region = accesstest.Location
		c.bucket.Config = bucket.Parse(map[string][]byte{
			bucket.TagsDocument:       bucket.EncodeTags([]policy.Tag{{Key: "team", Value: "blue"}}),
			bucket.EncryptionDocument: (&bucket.Encryption{Algorithm: bucket.AES256}).Encode(),
		})
		err := errors.Join(
			c.allowSee(accesstest.Prefix),
			c.allow(getObject, "home/a", &object.Info{Tags: []metadata.Field{{Name: "class", Value: "secret"}}}),
			c.allowLocation(accesstest.Prefix, putObject, deleteObject))
		if err != nil {
			t.Error(err)
		}
	})
}

func TestReaderOfOneTableReachesItAndLearnsNoOtherNames(t *testing.T) {
	_, p := withTable(t)
	p.want(200, `POST namespaces {"namespace":["a","in"],"properties":{"hidden":"x"}}`, `POST namespaces {"namespace":["a","other"]}`,
		createTable("a%1Fin", "mine", "mine"), createTable("a%1Fin", "secret", "secret"),
		`POST namespaces {"namespace":["a","in","mine"]}`, createTable("a%1Fin%1Fmine", "files", "files"))
	reader := p.as(prefixDecider("mine/"))
	for request, want := range map[string]string{
		"GET namespaces":               `{"namespaces":[["a"]],"next-page-token":null}`,
		"GET namespaces?parent=a":      `{"namespaces":[["a","in"]],"next-page-token":null}`,
		"GET namespaces?parent=a%1Fin": `{"namespaces":[],"next-page-token":null}`,
		"GET namespaces/a%1Fin":        `{"namespace":["a","in"],"properties":{}}`,
		"GET namespaces/a/tables":      `{"identifiers":[],"next-page-token":null}`,
		"GET namespaces/a%1Fin/views":  `{"identifiers":[],"next-page-token":null}`,
		"GET namespaces/a%1Fin/tables": `{"identifiers":[{"namespace":["a","in"],"name":"mine"}],"next-page-token":null}`,
	} {
		if got := reader.want(200, request); got != want {
			t.Errorf("%s: got %s, want %s", request, got, want)
		}
	}
	reader.want(404, "GET namespaces/a%1Fin%1Fmine/tables/snapshots", "GET namespaces/a%1Fin%1Fmine/tables/files",
		"HEAD namespaces/a%1Fin/views/mine$files")
	for _, format := range []string{"GET namespaces/a%%1Fin/tables/%s", "GET namespaces/a%%1Fin%%1F%s/tables/snapshots", "GET namespaces/a%%1Fin/tables/%s$files"} {
		if existing, missing := reader.want(403, fmt.Sprintf(format, "secret")), reader.want(403, fmt.Sprintf(format, "absent")); existing != missing {
			t.Errorf("%s reveals the table: %q and %q", format, existing, missing)
		}
	}
	reader.want(403, "HEAD namespaces/b", "HEAD namespaces/absent", "HEAD namespaces/a%1Fother", "GET namespaces/b/tables?pageToken=YQ")
}

// A malformed body would get 400.
func TestRequestsAreAuthorizedBeforeTheyAreDecoded(t *testing.T) {
	_, p := withTable(t)
	p.as(prefixDecider("nothing/")).want(403, "POST namespaces/a/tables/t {", "POST namespaces/a/views/v {", "POST namespaces/a/properties {",
		"POST namespaces/a/tables/t/metrics {")
}

// Otherwise, the status of a bad commit would reveal whether its table exists.
func TestDeniedCommitsDoNotRevealTheTable(t *testing.T) {
	_, p := withTable(t)
	p = p.as(prefixDecider("nothing/"))
	for _, body := range []string{"{", `{"updates":[]}`, `{"requirements":[{"type":"assert-create"}],"updates":[{"action":"magic"}]}`} {
		if existing, missing := p.want(403, "POST namespaces/a/tables/t "+body), p.want(403, "POST namespaces/a/tables/absent "+body); existing != missing {
			t.Errorf("%s: %q and %q", body, existing, missing)
		}
	}
}

func TestStagedCredentialsDoNotRevealTheTable(t *testing.T) {
	_, p := withTable(t)
	p = p.as(prefixDecider("mine/"))
	for _, location := range []string{"invalid", "s3://lake/mine/x", "s3://lake/other"} {
		request := "GET namespaces/a/tables/%s/credentials?staged-location=" + location
		if existing, missing := p.want(403, fmt.Sprintf(request, "t")), p.want(403, fmt.Sprintf(request, "absent")); existing != missing {
			t.Errorf("%s: %q and %q", location, existing, missing)
		}
	}
}

func TestInvalidLocationsDoNotRevealTheNamespace(t *testing.T) {
	_, p := withTable(t)
	p.as(prefixDecider("mine/")).want(400, createTable("a", "x", ".."), createTable("absent", "x", ".."))
}

func TestLargeBodiesWaitForTheMemoryBudget(t *testing.T) {
	p := newProcess(t, newMemory()).as(auth.RootOnly{})
	synctest.Test(t, func(t *testing.T) {
		var limits budget.Config
		limits.Limits[budget.Other].Bytes = 8 << 20
		p.service.Budget = budget.New(limits)
		run := func(name string, padding int) int {
			c := p.newCall(createNamespace(name) + strings.Repeat(" ", padding))
			c.ctx = t.Context()
			if err := c.match(); err != nil {
				t.Fatal(err)
			}
			if _, err := c.runInSlot(); err != nil {
				return explain(err, true).Code
			}
			return 200
		}
		held := p.service.Budget.Charge(budget.Other, budget.Owner{Account: "owner"}, budget.Cost{Bytes: 8 << 20})
		small, large := run("a", 0), run("b", 1<<20)
		held.Release()
		if later := run("b", 3<<20); small != 200 || large != 429 || later != 200 || p.service.Budget.Stats(budget.Other).Used.Bytes != 0 {
			t.Errorf("got %d and %d with a full budget, and then %d; want 200, 429 and 200 with nothing left in use", small, large, later)
		}
	})
}

// field returns the JSON at a path such as metadata/snapshots/0 in a response. The name # is a length.
func field(response, path string) string {
	var v any
	d := json.NewDecoder(strings.NewReader(response))
	d.UseNumber()
	_ = d.Decode(&v)
	for name := range strings.SplitSeq(path, "/") {
		switch x := v.(type) {
		case map[string]any:
			v = x[name]
		case []any:
			v = map[string]any{"#": len(x)}[name]
			for i := range x {
				if fmt.Sprint(i) == name {
					v = x[i]
				}
			}
		default:
			v = nil
		}
	}
	if text, ok := v.(string); ok {
		return text
	}
	raw, _ := json.Marshal(v)
	return string(raw)
}

func TestNamespacesWithSimilarNamesShareNoPermissions(t *testing.T) {
	_, p := withTable(t)
	p.want(200, `POST namespaces {"namespace":["my_team"]}`, `POST namespaces {"namespace":["my team"]}`)
	member := p.as(prefixDecider("my_team/"))
	member.want(200, "GET namespaces/my_team/tables")
	member.want(403, "GET namespaces/my%20team/tables", `POST namespaces {"namespace":["my+team"]}`)

	if spaced, plus := namespaceLocation("", "my team"), namespaceLocation("", "my+team"); spaced == plus {
		t.Errorf("two namespaces have the location %s", spaced)
	}
}
