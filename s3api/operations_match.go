package s3api

import (
	"net/http"
	"slices"
	"strings"
)

// This file finds the operation of a request in the operation table, and rejects the parameters and
// headers that the operation does not support.

// row is an operation with its parameters and headers indexed for fast matching.
type row struct {
	*operation
	weight  int // how specific the match is: 2 for each required parameter, and 1 for a required header
	params  map[string]bool
	headers map[string]bool
	// resources is the set of parameters that select any operation: S3's subresources.
	resources map[string]bool
}

// table maps requests to operations. Its rows are grouped by HTTP method and level, and each group
// is sorted with the most specific operation first.
type table struct {
	rows   map[string][5][]*row // by method, and then by level
	levels map[string]level     // level of each operation, keyed by operation name
}

// newTable indexes the given operations.
func newTable(ops []operation) *table {
	t := &table{rows: map[string][5][]*row{}, levels: map[string]level{}}
	resources := map[string]bool{}
	for i := range ops {
		op := &ops[i]
		r := &row{
			operation: op,
			weight:    2 * len(op.query),
			params:    set(op.params...),
			headers:   set(op.headers...),
			resources: resources,
		}
		t.levels[op.name] = op.level
		if op.header != "" {
			r.weight++
		}
		for _, q := range op.query {
			name, _, _ := strings.Cut(q, "=")
			r.params[name] = true
			if !weakSelectors[name] {
				resources[name] = true
			}
		}
		byLevel := t.rows[op.method]
		byLevel[op.level] = append(byLevel[op.level], r)
		t.rows[op.method] = byLevel
	}

	for _, byLevel := range t.rows {
		for _, rows := range byLevel {
			slices.SortStableFunc(rows, func(a, b *row) int { return b.weight - a.weight })
		}
	}
	return t
}

// find returns the operation that matches a request, or nil if the method is not allowed on the
// resource.
func (t *table) find(method string, l level, q query, h http.Header) *row {
	for _, r := range t.rows[method][l] {
		if r.matches(q, h) {
			return r
		}
	}
	return nil
}

// allowed returns the HTTP methods that are valid at level l, formatted for the Allow header.
func (t *table) allowed(l level) string {
	var names []string
	for m, byLevel := range t.rows {
		if len(byLevel[l]) > 0 {
			names = append(names, m)
		}
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// readsObjectWith reports whether any operation that reads an object supports the parameter.
func (t *table) readsObjectWith(param string) bool {
	return slices.ContainsFunc(t.rows[http.MethodGet][levelObject], func(r *row) bool { return r.params[param] })
}

// matches reports whether a request has the parameters and the header that select the operation.
func (r *row) matches(q query, h http.Header) bool {
	for _, want := range r.query {
		name, value, exact := strings.Cut(want, "=")
		got, ok := q.lookup(name)
		if !ok || exact && got != value {
			return false
		}
	}
	if r.header == "" {
		return true
	}
	name, prefix, _ := strings.Cut(r.header, "=")
	v := h.Get(name)
	return v != "" && strings.HasPrefix(strings.ToLower(v), prefix)
}

// check rejects unsupported parameters and headers that would change the request's meaning.
// Parameters unknown to S3 are ignored.
func (r *row) check(q query, h http.Header) error {
	for _, p := range q {
		if err := r.checkParam(p); err != nil {
			return err
		}
	}
	for name := range h {
		if err := r.checkHeader(h, name); err != nil {
			return err
		}
	}
	return r.checkConditions(h)
}

// checkParam implements check for one query parameter.
func (r *row) checkParam(p param) error {
	if r.params[p.name] || commonParams[p.name] {
		return nil
	}
	if p.name == "versionId" {
		return fail("InvalidArgument", "This operation does not accept a version-id.").
			with("ArgumentName", "versionId").
			with("ArgumentValue", p.value)
	}

	// A parameter without a value may name a subresource that S3 added after this table was
	// written. Reject it, or a DELETE of that subresource would delete the object itself.
	mayBeNewSubresource := p.value == "" && r.method != http.MethodGet && r.method != http.MethodHead
	unknownListType := p.name == "list-type" && r.name == "ListObjects"
	if mayBeNewSubresource || r.resources[p.name] || unknownListType || strings.HasPrefix(strings.ToLower(p.name), "x-amz-") {
		return fail("NotImplemented", "A query parameter you provided implies functionality that is not implemented.").
			with("Parameter", p.name)
	}
	return nil
}

// checkHeader implements check for one header of h.
func (r *row) checkHeader(h http.Header, name string) error {
	if name == "" || name[0] != 'X' && name[0] != 'x' {
		return nil // Return early, because converting the name allocates.
	}
	name = strings.ToLower(name)

	switch {
	case strings.HasPrefix(name, "x-minio-"): // MinIO's extensions are rejected below.
	case !strings.HasPrefix(name, "x-amz-"), strings.HasPrefix(name, "x-amz-meta-"):
		return nil
	case commonHeaders[name], r.headers[name], !mayRequestFeature(name):
		return nil
	case strings.HasPrefix(name, "x-amz-server-side-encryption"):
		return unsupportedHeader(name, h.Get(name))
	}
	return fail("NotImplemented", "A header you provided implies functionality that is not implemented.").with("Header", name)
}
