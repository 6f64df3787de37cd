package policy

import (
	"slices"
	"strings"
)

// resource is one value of a Resource or NotResource element. Wildcards do not match the colons
// that separate the parts of an ARN.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_elements_resource.html
type resource struct {
	all  bool   // *
	head string // the parts before the last, with their colons; "" if rest is the whole ARN
	rest pattern
	last pattern // the last part
}

func (r *resource) match(q *evaluation) truth {
	switch {
	case r.all:
		return yes
	case r.head == "":
		return r.rest.match(q, q.Resource, arnColons, false)
	case strings.HasPrefix(q.Resource, r.head):
		return r.rest.match(q, q.Resource[len(r.head):], 0, false)
	}
	return no
}

// arnColons is the number of colons that separate the parts of an ARN. The last part may contain
// more.
const arnColons = 5

// arn is an ARN pattern, split into its parts: arn, partition, service, region, account, resource.
type arn [arnColons + 1]pattern

func parseARN(s string, with syntax) (a arn, problem string) {
	fields := strings.SplitN(s, ":", arnColons+1)
	if len(fields) != len(a) {
		return a, quote(s) + " must be * or an ARN with six parts (arn:partition:service:region:account:resource)"
	}
	for i, f := range fields {
		if i < arnColons && strings.Contains(f, "${") {
			return a, quote(s) + " has a policy variable before its fifth colon; variables are allowed only in the resource part of an ARN"
		}
		if a[i], problem = compile(f, with); problem != "" {
			return a, problem
		}
	}
	return a, ""
}

// covers reports whether some ARN matches both patterns, a and b.
func (a *arn) covers(b *arn) bool {
	for i := range a {
		if !overlaps(a[i], b[i]) {
			return false
		}
	}
	return true
}

// kindOfResource is a resource type with its ARN pattern.
type kindOfResource struct {
	service, name string
	arn           arn
}

var kindsOfResource = func() (all []kindOfResource) {
	add := func(name, form string) {
		a, problem := parseARN(form, syntax{wildcards: true})
		if problem != "" {
			panic(problem) // The generated table of resource types is invalid.
		}
		all = append(all, kindOfResource{strings.Split(form, ":")[2], name, a})
	}
	for _, t := range resourceTypes {
		add(t.name, t.arn)
	}
	add("store", storeARN)
	return all
}()

// parseResource parses one Resource value. It rejects values that cannot match any resource of this
// server.
func parseResource(value string, with syntax) (r resource, a arn, problem string) {
	if value == "*" {
		return resource{all: true}, a, ""
	}
	with.wildcards = true
	if a, problem = parseARN(value, with); problem != "" {
		return r, a, problem
	}
	fields := strings.SplitN(value, ":", arnColons+1)
	service, partition := fields[2], "aws"
	if service == "admin" {
		partition = "ostraka"
	}
	switch {
	case fields[0] != "arn":
		return r, a, quote(value) + " is neither * nor an ARN"
	case !overlaps(a[1], text(partition)):
		return r, a, "the partition of " + quote(value) + " is not " + partition + "; the ARN must start with arn:" + partition + ":"
	case strings.ContainsAny(service, "*?"):
		return r, a, "the service of " + quote(value) + " has a wildcard"
	case fields[arnColons] == "":
		return r, a, quote(value) + " has an empty resource part"
	}
	if slices.Contains(services, service) {
		if !slices.ContainsFunc(kindsOfResource, func(k kindOfResource) bool { return k.service == service && a.covers(&k.arn) }) {
			return r, a, quote(value) + " does not match any resource type of the service " + service
		}
	} else if !isForeignService(service) {
		return r, a, "the service of " + quote(value) + " is unknown"
	}
	if head := value[:len(value)-len(fields[arnColons])]; !strings.ContainsAny(head, "*?") {
		return resource{head: head, rest: a[arnColons], last: a[arnColons]}, a, ""
	}
	r.last = a[arnColons]
	r.rest, problem = compile(value, with)
	return r, a, problem
}

// within reports whether the ARN can match the bucket itself, and whether it can match objects in
// it. An empty name means any bucket.
func (a *arn) within(bucket string) (itself, objects bool) {
	for _, i := range []int{3, 4} {
		if !overlaps(a[i], pattern{}) {
			return false, false
		}
	}
	if !overlaps(a[2], text("s3")) {
		return false, false
	}
	name := text(bucket)
	if bucket == "" {
		name = pattern{parts: []part{{kind: anyMany}}}
	}
	inside := pattern{parts: append(slices.Clone(name.parts), part{kind: literal, text: "/"}, part{kind: anyOne}, part{kind: anyMany})}
	return overlaps(a[arnColons], name), overlaps(a[arnColons], inside)
}
