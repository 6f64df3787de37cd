package s3api

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/httpfront"
	"github.com/ostraka/ostraka/object"
)

// This file implements CORS: bucket rules, preflight requests and response headers. The rules only
// affect browsers and are not access control.
//
// Source: Amazon S3 User Guide, "Using cross-origin resource sharing (CORS)"; the Fetch standard.

// corsMethods lists the methods allowed in rules and preflight requests.
var corsMethods = []string{http.MethodGet, http.MethodPut, http.MethodHead, http.MethodPost, http.MethodDelete}

func (h *Handler) putBucketCORS(c *call) (*response, error) {
	doc, err := c.readDocument(maxConfigBody)
	if err != nil {
		return nil, err
	}
	rules, err := parseCORS(doc)
	if err != nil {
		return nil, err
	}
	if err := c.configure(bucket.CORSDocument, rules.Encode()); err != nil {
		return nil, err
	}
	return &response{}, nil
}

func (h *Handler) getBucketCORS(c *call) (*response, error) {
	rules := c.info.Config.CORS()
	if len(rules) == 0 {
		return absent("NoSuchCORSConfiguration")(h, c)
	}
	x := newXML("CORSConfiguration", 256*(1+len(rules)))
	for i := range rules {
		r := &rules[i]
		x.open("CORSRule")
		x.elemIfSet("ID", r.ID)
		x.each("AllowedMethod", r.Methods)
		x.each("AllowedOrigin", r.Origins)
		x.each("AllowedHeader", r.Headers)
		x.each("ExposeHeader", r.Expose)
		if r.MaxAge != nil {
			x.int("MaxAgeSeconds", int64(*r.MaxAge))
		}
		x.close("CORSRule")
	}
	x.close("CORSConfiguration")
	return respond(x), nil
}

// each appends an element for each value.
func (x *xmlBuf) each(name string, values []string) {
	for _, v := range values {
		x.elem(name, v)
	}
}

// parseCORS reads a CORSConfiguration.
func parseCORS(doc string) (bucket.CORS, error) {
	root, err := parseXML(doc)
	if err != nil {
		return nil, err
	}
	if root.name != "CORSConfiguration" || len(root.children) == 0 {
		return nil, errXML
	}
	if len(root.children) > bucket.MaxCORSRules {
		return nil, fail("InvalidRequest", "The number of CORS rules should not exceed allowed limit of "+strconv.Itoa(bucket.MaxCORSRules)+" rules.")
	}
	rules := make(bucket.CORS, len(root.children))
	for i := range root.children {
		if err := parseCORSRule(&root.children[i], &rules[i]); err != nil {
			return nil, err
		}
	}
	return rules, nil
}

func parseCORSRule(e *element, r *bucket.CORSRule) error {
	if e.name != "CORSRule" {
		return errXML
	}
	once := onceSet{}
	for i := range e.children {
		kid := &e.children[i]
		text := kid.trimmed()
		if !kid.leaf() {
			return errXML
		}
		switch kid.name {
		case "AllowedOrigin":
			r.Origins = append(r.Origins, text)
		case "AllowedMethod":
			r.Methods = append(r.Methods, text)
		case "AllowedHeader":
			r.Headers = append(r.Headers, text)
		case "ExposeHeader":
			r.Expose = append(r.Expose, text)
		case "ID":
			if r.ID = text; !once.first(kid) {
				return errXML
			}
			if len(text) > 255 {
				return overLimit("The ID of a CORS rule", 255, "bytes")
			}
		case "MaxAgeSeconds":
			age, err := strconv.ParseUint(text, 10, 31)
			if err != nil || !once.first(kid) {
				return errXML
			}
			r.MaxAge = new(uint32(age))
		default:
			return errXML
		}
	}
	if len(r.Origins) == 0 || len(r.Methods) == 0 {
		return errXML
	}
	return checkCORSRule(r)
}

// checkCORSRule validates a rule, using AWS's error messages.
func checkCORSRule(r *bucket.CORSRule) error {
	for _, m := range r.Methods {
		if !slices.Contains(corsMethods, m) {
			return fail("InvalidRequest", "Found unsupported HTTP method in CORS config. Unsupported method is "+m)
		}
	}
	if err := checkWildcards("AllowedOrigin", r.Origins); err != nil {
		return err
	}
	if err := checkWildcards("AllowedHeader", r.Headers); err != nil {
		return err
	}
	for _, v := range r.Expose {
		if strings.Contains(v, "*") {
			return fail("InvalidRequest", `ExposeHeader "`+v+`" contains wildcard. We currently do not support wildcard for ExposeHeader.`)
		}
		if !httpguts.ValidHeaderFieldName(strings.ToLower(v)) {
			return fail("InvalidRequest", `ExposeHeader "`+v+`" contains invalid character.`)
		}
	}
	return nil
}

func checkWildcards(element string, values []string) error {
	for _, v := range values {
		if strings.Count(v, "*") > 1 {
			return fail("InvalidRequest", element+` "`+v+`" can not have more than one wildcard.`)
		}
	}
	return nil
}

const notAllowed = "CORSResponse: This CORS request is not allowed. This is usually because the evalution of Origin, request method / " +
	"Access-Control-Request-Method or Access-Control-Request-Headers are not whitelisted by the resource's CORS spec."

// preflight handles a CORS preflight request. It only checks the request; allowOrigin adds the CORS
// headers, as it does for every response.
func (h *Handler) preflight(c *call) (*response, error) {
	if c.r.Header.Get("Origin") == "" {
		return nil, fail("BadRequest", "Insufficient information. Origin request header needed.")
	}
	if c.bucketErr != nil && !errors.Is(c.bucketErr, object.ErrNoSuchBucket) {
		return nil, c.bucketErr
	}
	if c.cors().allowedByDefault(&c.info) {
		return &response{status: http.StatusNoContent}, nil
	}
	method := c.r.Header.Get("Access-Control-Request-Method")
	forbidden := func(why, kind string) error {
		return fail("AccessForbidden", why).with("Method", cmp.Or(method, http.MethodOptions)).with("ResourceType", kind)
	}
	switch rules := c.info.Config.CORS(); {
	case c.level == levelService:
		return nil, forbidden("", "SERVICE")
	case c.bucketErr != nil:
		return nil, forbidden("CORSResponse: Bucket not found", "BUCKET")
	case len(rules) == 0:
		return nil, forbidden("", "BUCKET")
	case !slices.Contains(corsMethods, method):
		return nil, fail("BadRequest", "Invalid Access-Control-Request-Method: "+cmp.Or(method, "null"))
	}
	if rule, _ := c.cors().matchRule(&c.info); rule == nil {
		kind := "BUCKET"
		if c.level == levelObject {
			kind = "OBJECT"
		}
		return nil, forbidden(notAllowed, kind)
	}
	return &response{}, nil
}

// allowOrigin sets the CORS response headers according to the bucket's rules. It also applies to
// error responses, so that the page can read them.
func (c *call) allowOrigin(header http.Header) {
	origin := c.r.Header["Origin"]
	b := &c.info
	if c.view.hidesBucket() {
		corsRequest{r: c.r, level: c.level, defaults: c.h.DefaultOrigins}.setDefaultHeaders(header, &bucket.Bucket{})
		return
	}
	// A cache must not give a page the response to another origin, or to a request without one. If the
	// request failed before the lookup, the bucket may have rules too.
	failedEarly := b.ID == 0 && c.bucket != "" && c.bucketErr == nil && c.rec.Code != ""
	if len(b.Config.CORS()) > 0 || failedEarly {
		header["Vary"] = []string{"Origin"}
	}
	if origin == nil || origin[0] == "" || c.bucket == "" || c.bucketErr != nil {
		c.cors().setDefaultHeaders(header, b)
		return
	}
	if b.ID == 0 { // The request was rejected before the bucket lookup, or is CreateBucket.
		found, err := c.h.Store.HeadBucket(httpfront.WithUntrustedClient(c.ctx), c.bucket)
		if err != nil && !errors.Is(err, object.ErrNoSuchBucket) {
			return
		}
		b = &found
	}
	cors := c.cors()
	cors.setDefaultHeaders(header, b)
	cors.setRuleHeaders(header, b)
}
