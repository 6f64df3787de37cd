package s3api

import (
	"strings"
	"testing"
)

const site = "bucket.web.test"

func websites(c *Config) { c.WebsiteDomains = []string{"web.test", "www.example.test"} }

func websiteDoc(inner string) string {
	return "<WebsiteConfiguration>" + inner + "</WebsiteConfiguration>"
}

const indexed = "<IndexDocument><Suffix>index.html</Suffix></IndexDocument>"

func TestWebsiteConfiguration(t *testing.T) {
	onEveryStore(t, func(t *testing.T, w *world) {
		w.want(200, "PUT", "/bucket", "")
		rule := func(inner string) string {
			return websiteDoc(indexed + "<RoutingRules><RoutingRule>" + inner + "</RoutingRule></RoutingRules>")
		}
		for _, c := range []struct{ doc, code, says string }{
			{websiteDoc("<IndexDocument><Suffix>/index.html</Suffix></IndexDocument>"), "InvalidArgument", "The IndexDocument Suffix is not well formed"},
			{websiteDoc("<IndexDocument><Suffix/></IndexDocument>"), "InvalidArgument", "The IndexDocument Suffix is not well formed"},
			{websiteDoc("<RedirectAllRequestsTo><HostName>h</HostName></RedirectAllRequestsTo>" + indexed), "InvalidArgument", "cannot be provided in conjunction"},
			{websiteDoc("<ErrorDocument><Key>e</Key></ErrorDocument>"), "InvalidArgument", "A value for IndexDocument Suffix must be provided"},
			{rule("<Redirect><Protocol>gopher</Protocol></Redirect>"), "InvalidRequest", "Invalid protocol"},
			{rule("<Redirect><ReplaceKeyWith>a</ReplaceKeyWith><ReplaceKeyPrefixWith>b</ReplaceKeyPrefixWith></Redirect>"), "InvalidRequest", "but not both"},
			{rule("<Condition/><Redirect><HostName>h</HostName></Redirect>"), "InvalidRequest", "Condition cannot be empty"},
			{rule("<Condition><HttpErrorCodeReturnedEquals>200</HttpErrorCodeReturnedEquals></Condition><Redirect><HostName>h</HostName></Redirect>"), "InvalidRequest", "4XX or 5XX"},
			{rule("<Redirect><HttpRedirectCode>300</HttpRedirectCode></Redirect>"), "InvalidRequest", "3XX except 300"},
			{rule("<Redirect/>"), "MalformedXML", ""},
			{rule("<Redirect><HostName>h/x</HostName></Redirect>"), "MalformedXML", ""},
			{rule("<Condition><KeyPrefixEquals>a</KeyPrefixEquals></Condition>"), "MalformedXML", ""},
			{websiteDoc(indexed + "<RoutingRules/>"), "MalformedXML", ""},
			{websiteDoc(indexed + "<Unknown/>"), "MalformedXML", ""},
			{websiteDoc(indexed + "<RoutingRules>" + strings.Repeat("<RoutingRule><Redirect><HostName>h</HostName></Redirect></RoutingRule>", 51) + "</RoutingRules>"), "InvalidRequest", "limited to 50"},
		} {
			if a := w.do("PUT", "/bucket?website", c.doc); a.StatusCode != 400 || a.code() != c.code || !strings.Contains(a.body, c.says) {
				t.Errorf("%s: %d %s, want %s %q", c.doc, a.StatusCode, a.body, c.code, c.says)
			}
		}
		if a := w.do("GET", "/bucket?website", ""); a.StatusCode != 404 || a.code() != "NoSuchWebsiteConfiguration" {
			t.Errorf("a rejected configuration was stored: %d %s", a.StatusCode, a.body)
		}
		for _, inner := range []string{
			"<RedirectAllRequestsTo><HostName>h:80</HostName><Protocol>https</Protocol></RedirectAllRequestsTo>",
			indexed + "<ErrorDocument><Key>e</Key></ErrorDocument><RoutingRules><RoutingRule><Condition>" +
				"<KeyPrefixEquals>a b</KeyPrefixEquals>" +
				"<HttpErrorCodeReturnedEquals>404</HttpErrorCodeReturnedEquals></Condition>" +
				"<Redirect><HttpRedirectCode>302</HttpRedirectCode>" +
				"<ReplaceKeyPrefixWith></ReplaceKeyPrefixWith></Redirect></RoutingRule><RoutingRule>" +
				"<Redirect><ReplaceKeyWith>x</ReplaceKeyWith></Redirect></RoutingRule></RoutingRules>",
			indexed,
		} {
			w.want(200, "PUT", "/bucket?website", websiteDoc(inner))
			if a := w.want(200, "GET", "/bucket?website", ""); !strings.HasSuffix(a.body, inner+"</WebsiteConfiguration>") {
				t.Errorf("put %s, got %s", inner, a.body)
			}
		}
		w.want(204, "DELETE", "/bucket?website", "")
		w.want(204, "DELETE", "/bucket?website", "")
		if a := w.do("GET", "/bucket?website", ""); a.StatusCode != 404 {
			t.Errorf("deleted: %d", a.StatusCode)
		}
	})
}

// visit requests a page as a browser does, and returns the status, Location, and body or error
// text.
func (w *world) visit(method, host, target string, headers ...string) string {
	a := w.anybody(method, target, "", append(headers, "Host", host)...)
	text := a.body
	if items := strings.Split(text, "<li>"); len(items) > 2 && strings.HasPrefix(text, "<html>") {
		text = ""
		for _, item := range items[1:] {
			if item, _, _ = strings.Cut(item, "</li>"); !strings.HasPrefix(item, "Message") && !strings.HasPrefix(item, "RequestId") && !strings.HasPrefix(item, "HostId") {
				text += item + ";"
			}
		}
	}
	return strings.Join(strings.Fields(strings.TrimSuffix(a.Status, " ")+" "+a.Header.Get("Location")+" "+text), " ")
}

func TestBucketsAsWebsites(t *testing.T) {
	onEveryStore(t, func(t *testing.T, w *world) {
		w.want(200, "PUT", "/bucket", "")
		w.want(200, "PUT", "/www.example.test", "")
		w.want(204, "DELETE", "/bucket?publicAccessBlock", "")
		for key, body := range map[string]string{"index.html": "home", "docs/index.html": "docs",
			"docs/a%20b.html": "a b", "error.html": "oops", "private/index.html": "secret",
			"/else.test/index.html": "here"} {
			w.want(200, "PUT", "/bucket/"+key, body, "Content-Type", "text/html")
		}
		w.want(200, "PUT", "/bucket/moved", "", "X-Amz-Website-Redirect-Location", "/docs/")
		type visit struct{ method, host, target, want string }
		check := func(when string, visits ...visit) {
			t.Helper()
			for _, v := range visits {
				if got := w.visit(v.method, v.host, v.target); got != v.want {
					t.Errorf("%s: %s http://%s%s is %q, want %q", when, v.method, v.host, v.target, got, v.want)
				}
			}
		}
		check("no website", visit{"GET", site, "/", "404 Not Found Code: NoSuchWebsiteConfiguration;BucketName: bucket;"},
			visit{"GET", "none.web.test:80", "/x", "404 Not Found Code: NoSuchBucket;BucketName: none;"},
			visit{"GET", "www.example.test", "/", "404 Not Found Code: NoSuchWebsiteConfiguration;BucketName: www.example.test;"})
		w.want(200, "PUT", "/bucket?website", websiteDoc(indexed))
		check("the bucket is private",
			visit{"GET", site, "/", "403 Forbidden Code: AccessDenied;"}, visit{"GET", site, "/docs", "403 Forbidden Code: AccessDenied;"})
		public := `"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bucket/*"`
		private := `"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bucket/private/*"`
		w.want(204, "PUT", "/bucket?policy", policyDoc(public, private))
		check("its pages are public, and its listing is not", visit{"GET", site, "/", "200 OK home"}, visit{"GET", site, "/nothing", "403 Forbidden Code: AccessDenied;"},
			visit{"GET", site, "/docs", "302 Found /docs/"}, visit{"GET", site, "/private", "403 Forbidden Code: AccessDenied;"})
		w.want(204, "PUT", "/bucket?policy", policyDoc(public, private, `"Effect":"Allow","Principal":"*","Action":"s3:ListBucket","Resource":"arn:aws:s3:::bucket"`))
		check("everything is public",
			visit{"GET", site + ":9000", "/index.html?x=1&versionId=none&uploads", "200 OK home"},
			visit{"HEAD", site, "/", "200 OK"},
			visit{"GET", site, "/docs/", "200 OK docs"},
			visit{"GET", site, "/docs/a%20b.html", "200 OK a b"},
			visit{"GET", site, "/nothing", "404 Not Found Code: NoSuchKey;Key: nothing;"},
			visit{"HEAD", site, "/nothing", "404 Not Found"},
			visit{"GET", site, "/nothing/%3Cb%3E/", "404 Not Found Code: NoSuchKey;Key: nothing/&lt;b&gt;/index.html;"},
			visit{"GET", site, "/private", "404 Not Found Code: NoSuchKey;Key: private;"},
			visit{"GET", site, "/private/", "403 Forbidden Code: AccessDenied;"},
			visit{"GET", site, "//else.test", "302 Found /%2Felse.test/"},
			visit{"GET", site, "/%2Felse.test/", "200 OK here"},
			visit{"GET", site, "/moved", "301 Moved Permanently /docs/"},
			visit{"POST", site, "/", "405 Method Not Allowed Code: MethodNotAllowed;Method: POST;ResourceType: OBJECT;"},
			visit{"DELETE", site, "/index.html", "405 Method Not Allowed Code: MethodNotAllowed;Method: DELETE;ResourceType: OBJECT;"})

		w.want(200, "PUT", "/bucket?website", websiteDoc(indexed+"<ErrorDocument><Key>error.html</Key></ErrorDocument>"))
		check("with a page for errors", visit{"GET", site, "/nothing", "404 Not Found oops"}, visit{"GET", site, "/private/", "403 Forbidden oops"},
			visit{"POST", site, "/", "405 Method Not Allowed Code: MethodNotAllowed;Method: POST;ResourceType: OBJECT;"})
		if got := w.visit("GET", site, "/nothing", "Range", "bytes=0-0", "If-None-Match", "*"); got != "404 Not Found oops" {
			t.Errorf("a condition on a missing page: %s", got)
		}
		w.want(204, "DELETE", "/bucket/error.html", "")
		check("the error page is missing",
			visit{"GET", site, "/nothing", "404 Not Found Code: NoSuchKey;Key: nothing;Code: NoSuchKey;Key: error.html;"})

		home := w.anybody("GET", "/", "", "Host", site)
		if tag := home.Header.Get(
			"ETag",
		); w.visit("GET", site, "/", "If-None-Match", tag) != "304 Not Modified" ||
			w.visit("GET", site, "/", "If-Match", `"x"`) != "412 Precondition Failed Code: PreconditionFailed;Condition: If-Match;Code: NoSuchKey;Key: error.html;" {
			t.Errorf("conditional requests with the ETag %s gave the wrong responses", tag)
		}
		if got := w.visit("GET", site, "/", "Range", "bytes=1-2"); got != "206 Partial Content om" || home.Header.Get("Content-Type") != "text/html" {
			t.Errorf("a range: %s", got)
		}
	}, withPeople(people{}), websites)
}

func TestWebsiteRedirects(t *testing.T) {
	w := newWorld(t, withPeople(people{}), websites)
	w.want(200, "PUT", "/bucket", "")
	w.want(204, "DELETE", "/bucket?publicAccessBlock", "")
	w.want(204, "PUT", "/bucket?policy", policyDoc(readsAll))
	w.want(200, "PUT", "/bucket/index.html", "home")
	w.want(200, "PUT", "/bucket/prefixed", "never seen")
	rule := func(condition, redirect string) string {
		if condition != "" {
			condition = "<Condition>" + condition + "</Condition>"
		}
		return "<RoutingRule>" + condition + "<Redirect>" + redirect + "</Redirect></RoutingRule>"
	}
	w.want(200, "PUT", "/bucket?website", websiteDoc(indexed+"<RoutingRules>"+
		rule("<KeyPrefixEquals>both/</KeyPrefixEquals><HttpErrorCodeReturnedEquals>404</HttpErrorCodeReturnedEquals>", "<ReplaceKeyWith>both.html</ReplaceKeyWith>")+
		rule("<KeyPrefixEquals>prefix</KeyPrefixEquals>", "<ReplaceKeyPrefixWith>x &amp; y/</ReplaceKeyPrefixWith><Protocol>https</Protocol>")+
		rule("<KeyPrefixEquals>index</KeyPrefixEquals>", "<HostName>else.test</HostName><HttpRedirectCode>307</HttpRedirectCode>")+
		rule("<KeyPrefixEquals>docs/</KeyPrefixEquals>", "<ReplaceKeyPrefixWith/>")+
		rule("<HttpErrorCodeReturnedEquals>404</HttpErrorCodeReturnedEquals>", "<ReplaceKeyWith>index.html</ReplaceKeyWith>")+"</RoutingRules>"))
	for target, want := range map[string]string{
		// Routing rules match the requested key, not the index document.
		"/":                "200 OK home",
		"/both/":           "301 Moved Permanently http://bucket.web.test/both.html",
		"/prefixed?a=b":    "301 Moved Permanently https://bucket.web.test/x%20%26%20y/ed?a=b",
		"/index.html":      "307 Temporary Redirect http://else.test/index.html",
		"/docs/a%0d%0ab/c": "301 Moved Permanently http://bucket.web.test/a%0D%0Ab/c",
		"/missing":         "301 Moved Permanently http://bucket.web.test/index.html",
	} {
		if got := w.visit("GET", site, target); got != want {
			t.Errorf("%s is %q, want %q", target, got, want)
		}
	}
	w.want(200, "PUT", "/bucket?website", websiteDoc("<RedirectAllRequestsTo><HostName>else.test</HostName></RedirectAllRequestsTo>"))
	if got := w.visit("GET", site, "/a/b"); got != "301 Moved Permanently http://else.test/a/b" {
		t.Errorf("all requests: %s", got)
	}
}

func TestObjectRedirects(t *testing.T) {
	onEveryStore(t, func(t *testing.T, w *world) {
		const header = "X-Amz-Website-Redirect-Location"
		w.want(200, "PUT", "/bucket", "")
		for _, to := range []string{"elsewhere", "ftp://x/", "/" + strings.Repeat("x", 2048)} {
			if a := w.do("PUT", "/bucket/k", "", header, to); a.StatusCode != 400 || a.code() != "InvalidRedirectLocation" {
				t.Errorf("%.20s: %d %s", to, a.StatusCode, a.body)
			}
		}
		leads := func(key, want string) {
			t.Helper()
			for _, method := range []string{"GET", "HEAD"} {
				if a := w.want(200, method, "/bucket/"+key, ""); a.Header.Get(header) != want || a.Header.Get("Content-Language") != "de" {
					t.Errorf("%s %s leads to %q, want %q", method, key, a.Header.Get(header), want)
				}
			}
		}
		w.want(200, "PUT", "/bucket/k", "x", header, "/first", "Content-Language", "de")
		leads("k", "/first")
		w.want(200, "PUT", "/bucket/copy", "", "X-Amz-Copy-Source", "bucket/k")
		leads("copy", "")
		w.want(200, "PUT", "/bucket/k", "", "X-Amz-Copy-Source", "bucket/k", header, "https://second/")
		leads("k", "https://second/")
	})
}

func TestRoutingRulesKeepQueriesAndFragments(t *testing.T) {
	w := newWorld(t, withPeople(people{}), websites)
	w.want(200, "PUT", "/bucket", "")
	for _, c := range []struct{ element, replacement, target, want string }{
		{"ReplaceKeyPrefixWith", "#!/", "/people/7", "#!/people/7"},
		{"ReplaceKeyPrefixWith", "#!/", "/people/7?tab=a", "#!/people/7?tab=a"},
		{"ReplaceKeyPrefixWith", "resize?w=1&amp;key=", "/a%26b%23c%3F?h=2", "resize?w=1&key=a%26b%23c%3F&h=2"},
		{"ReplaceKeyPrefixWith", "new/", "/a%23b%3Fc", "new/a%23b%3Fc"},
		{"ReplaceKeyWith", "page.html#top", "/old?a=b", "page.html?a=b#top"},
		{"ReplaceKeyWith", "c++ 1%25?q=a%20b 5%&#10;ü", "/old", "c%2B%2B%201%2525?q=a%20b%205%25%0A%C3%BC"},
	} {
		w.want(200, "PUT", "/bucket?website", websiteDoc(indexed+"<RoutingRules><RoutingRule><Redirect><"+c.element+">"+
			c.replacement+"</"+c.element+"></Redirect></RoutingRule></RoutingRules>"))
		if got := w.visit("GET", site, c.target); got != "301 Moved Permanently http://bucket.web.test/"+c.want {
			t.Errorf("%s with %s: got %s, want %s", c.target, c.replacement, got, c.want)
		}
	}
}
