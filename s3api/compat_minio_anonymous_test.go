package s3api

import (
	"sync/atomic"
	"testing"
)

func TestAnonymousRequestsAlsoPassMinIOsRulesInTheMode(t *testing.T) {
	var on atomic.Bool
	w := overDrives(t, withPeople(people{}), func(c *Config) {
		c.MinIO = on.Load
		c.OpenBuckets = true
	})
	w.want(200, "PUT", "/bucket", "")
	w.want(200, "PUT", "/bucket/k", "x", "X-Amz-Tagging", "public=yes")
	const (
		objects = `"Resource":"arn:aws:s3:::bucket/*"`
		ifTag   = `"Condition":{"StringEquals":{"s3:ExistingObjectTag/public":"yes"}},`
		whole   = `"Resource":["arn:aws:s3:::bucket","arn:aws:s3:::bucket/*"]`
	)
	for _, c := range []struct {
		statement, method, target string
		headers                   []string
		inMode                    bool
	}{
		{`"Action":"s3:*",` + objects, "GET", "/bucket/k", nil, true},
		{`"Action":"s3:*",` + objects, "PUT", "/bucket/new", []string{"X-Amz-Acl", "public-read"}, true},
		{`"Action":"s3:*",` + objects, "GET", "/bucket/k?acl", nil, false},
		{`"Action":"s3:*",` + objects, "PUT", "/bucket/k?acl", []string{"X-Amz-Acl", "private"}, false},
		{`"Action":"s3:*",` + whole, "GET", "/bucket/k?acl", nil, true},
		{`"Action":"s3:GetObject*",` + ifTag + objects, "GET", "/bucket/k", nil, true},
		{`"Action":"s3:GetObject*",` + ifTag + objects, "GET", "/bucket/k?attributes", []string{"X-Amz-Object-Attributes", "ETag"}, false},
		{`"Action":"s3:DeleteObjectVersion",` + objects, "DELETE", "/bucket/absent?versionId=null", nil, false},
		{`"Action":"s3:GetObject","Condition":{"Null":{"aws:Referer":"true"}},` + objects, "GET", "/bucket/k", nil, false},
	} {
		w.want(204, "PUT", "/bucket?policy", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*",`+c.statement+"}]}")
		for _, mode := range []bool{false, true} {
			on.Store(mode)
			if a := w.anybody(c.method, c.target, "", c.headers...); (a.StatusCode < 300) != (c.inMode || !mode) {
				t.Errorf("%+v, in the mode %t: %d %s", c, mode, a.StatusCode, a.body)
			}
		}
	}
}

func TestAnAllowForEveryoneGivesUsersOnlyAnonymousAccessInTheMode(t *testing.T) {
	var on atomic.Bool
	w := overDrives(t, withPeople(people{}), func(c *Config) {
		c.MinIO = on.Load
		c.OpenBuckets = true
	})
	w.want(200, "PUT", "/bucket", "")
	w.want(200, "PUT", "/bucket/k", "x")
	const (
		everyone = `{"Effect":"Allow","Principal":"*","Resource":"arn:aws:s3:::bucket/*","Action":"s3:GetObject*"`
		named    = `{"Effect":"Allow","Principal":{"AWS":"222222222222"},"Resource":"arn:aws:s3:::bucket/*","Action":"s3:GetObject*"}`
	)
	for _, c := range []struct {
		statements, target string
		inMode             bool
	}{
		{everyone + `}`, "/bucket/k", true},
		{everyone + `}`, "/bucket/k?acl", false},
		{everyone + `},` + named, "/bucket/k?acl", true},
		{everyone + `,"Condition":{"Null":{"aws:Referer":"true"}}}`, "/bucket/k", false},
		{everyone + `,"Condition":{"StringEquals":{"s3:authType":"REST-HEADER"}}}`, "/bucket/k", false},
		{everyone + `,"Condition":{"StringNotEquals":{"aws:PrincipalType":"Anonymous"}}}`, "/bucket/k", false},
		{everyone + `,"Condition":{"StringEquals":{"aws:PrincipalAccount":"222222222222"}}}`, "/bucket/k", true},
	} {
		w.want(204, "PUT", "/bucket?policy", `{"Version":"2012-10-17","Statement":[`+c.statements+"]}")
		for _, mode := range []bool{false, true} {
			on.Store(mode)
			want := 403
			if c.inMode || !mode {
				want = 200
			}
			if a := w.doAs(otherKey, "GET", c.target, ""); a.StatusCode != want {
				t.Errorf("%+v, in the mode %t: status %d, want %d: %s", c, mode, a.StatusCode, want, a.body)
			}
			w.want(200, "GET", c.target, "")
		}
	}
}

func TestTheSourceOfACopyIsAlsoDecidedWithoutTagsInTheMode(t *testing.T) {
	var on atomic.Bool
	w := overDrives(t, withPeople(people{}), func(c *Config) { c.MinIO = on.Load })
	w.want(200, "PUT", "/bucket", "")
	w.want(200, "PUT", "/bucket/k", "x", "X-Amz-Tagging", "public=yes")
	for operator, allowedInMode := range map[string]bool{"StringNotEquals": false, "StringEquals": true} {
		value := map[bool]string{false: "yes", true: "no"}[allowedInMode]
		w.want(204, "PUT", "/bucket?policy", `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:GetObject",`+
			`"Resource":"arn:aws:s3:::bucket/*","Condition":{"`+operator+`":{"s3:ExistingObjectTag/public":"`+value+`"}}}]}`)
		for _, mode := range []bool{false, true} {
			on.Store(mode)
			status := 200
			if mode && !allowedInMode {
				status = 403
			}
			w.want(200, "GET", "/bucket/k", "")
			w.want(status, "PUT", "/bucket/copy", "", "X-Amz-Copy-Source", "/bucket/k")
		}
	}
}
