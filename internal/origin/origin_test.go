package origin

import (
	"crypto/tls"
	"net/http"
	"testing"
)

func TestClient(t *testing.T) {
	p, err := Parse([]string{"10.0.0.0/8", " 192.0.2.7 ", "fd00::/8", "[::1]"})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, peer string
		by, proto  []string
		tls        bool
		want       Client
	}{
		{name: "no proxy", peer: "198.51.100.1:5", want: Client{Addr: "198.51.100.1"}},
		{name: "the header of an untrusted peer is ignored", peer: "198.51.100.1:5", by: []string{"1.2.3.4"}, proto: []string{"https"}, want: Client{Addr: "198.51.100.1", Hidden: true}},
		{name: "a trusted proxy is", peer: "10.1.1.1:5", by: []string{"203.0.113.9"}, proto: []string{"https"}, want: Client{Addr: "203.0.113.9", HTTPS: true}},
		{name: "addresses that the client forged are on the left", peer: "10.1.1.1:5", by: []string{"1.1.1.1, 203.0.113.9"}, proto: []string{"http"}, want: Client{Addr: "203.0.113.9"}},
		{name: "two proxies, both add", peer: "10.1.1.1:5", by: []string{"1.1.1.1", "203.0.113.9, 192.0.2.7"}, proto: []string{"https, http"}, want: Client{Addr: "203.0.113.9", HTTPS: true}},
		{name: "two proxies, the first sets the protocol", peer: "10.1.1.1:5", by: []string{"203.0.113.9, 192.0.2.7"}, proto: []string{"https"}, want: Client{Addr: "203.0.113.9", HTTPS: true}},
		{name: "an invented protocol", peer: "10.1.1.1:5", by: []string{"203.0.113.9"}, proto: []string{"https, http"}, want: Client{Addr: "203.0.113.9"}},
		{name: "nothing but proxies", peer: "10.1.1.1:5", by: []string{"10.2.2.2"}, want: Client{Addr: "10.2.2.2"}},
		{name: "nonsense ends it", peer: "10.1.1.1:5", by: []string{"1.1.1.1, unknown, 10.3.3.3"}, want: Client{Addr: "10.3.3.3", Hidden: true}},
		{name: "ports, and IPv6", peer: "[::1]:5", by: []string{"[2001:db8::1]:443"}, want: Client{Addr: "2001:db8::1"}},
		{name: "a mapped address", peer: "[::ffff:10.1.1.1]:5", by: []string{"203.0.113.9:8080"}, want: Client{Addr: "203.0.113.9"}},
		{name: "a proxy without a header", peer: "10.1.1.1:5", tls: true, want: Client{Addr: "10.1.1.1", HTTPS: true}},
	} {
		r := &http.Request{RemoteAddr: c.peer, Header: http.Header{"X-Forwarded-For": c.by, "X-Forwarded-Proto": c.proto}}
		if c.tls {
			r.TLS = new(tls.ConnectionState)
		}
		if got := p.Client(r); got != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
	if _, err := Parse([]string{"proxy.example.net"}); err == nil {
		t.Error("a host name is accepted as an address")
	}
}

func TestProxiesHideTheClientUnlessTheyAreTrustedToReportIt(t *testing.T) {
	trusted, err := Parse([]string{"10.0.0.1"})
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		peer   string
		header http.Header
		hidden bool
	}{
		{"10.0.0.2", http.Header{}, false},
		{"10.0.0.2", http.Header{"X-Forwarded-Proto": {"https"}}, false},
		{"10.0.0.2", http.Header{"X-Forwarded-For": {"192.0.2.1"}}, true},
		{"10.0.0.2", http.Header{"X-Real-Ip": {"192.0.2.1"}}, true},
		{"10.0.0.2", http.Header{"Forwarded": {"for=192.0.2.1"}}, true},
		{"10.0.0.1", http.Header{}, false},
		{"10.0.0.1", http.Header{"X-Real-Ip": {"192.0.2.1"}}, true},
		{"10.0.0.1", http.Header{"Forwarded": {"for=192.0.2.1"}}, true},
		{"10.0.0.1", http.Header{"X-Forwarded-For": {""}}, true},
		{"10.0.0.1", http.Header{"X-Forwarded-For": {"192.0.2.1"}, "X-Real-Ip": {"192.0.2.1"}}, false},
		{"10.0.0.1", http.Header{"X-Forwarded-For": {"10.0.0.2"}}, false},
		{"10.0.0.1", http.Header{"X-Forwarded-For": {"192.0.2.1, 10.0.0.2"}}, true},
	} {
		client := trusted.Client(&http.Request{RemoteAddr: c.peer, Header: c.header})
		if client.Hidden != c.hidden {
			t.Errorf("%v from %s: got %+v, want Hidden = %t", c.header, c.peer, client, c.hidden)
		}

		relayed := &http.Request{RemoteAddr: client.Addr, Header: client.RelayHeader(c.header)}
		for _, receiver := range []Proxies{nil, trusted} {
			if got := receiver.Client(relayed); got != client {
				t.Errorf("%v from %s, relayed: got %+v, want %+v", c.header, c.peer, got, client)
			}
		}
	}
}

func FuzzClient(f *testing.F) {
	f.Add("10.0.0.1:1", "1.2.3.4, 10.0.0.2", "https,http")
	f.Add("[::1]:1", "[2001:db8::1%eth0]:443,,", "")
	f.Fuzz(func(t *testing.T, peer, chain, proto string) {
		r := &http.Request{RemoteAddr: peer, Header: http.Header{"X-Forwarded-For": {chain}, "X-Forwarded-Proto": {proto}}}
		stranger := Proxies{}.Client(r)
		trusted, err := Parse([]string{"10.0.0.0/8"})
		if err != nil {
			t.Fatal(err)
		}
		a, ok := address(peer)
		if got := trusted.Client(r); (!ok || !trusted.trusts(a)) && got != stranger {
			t.Errorf("the untrusted peer %q is trusted: got %+v, want %+v", peer, got, stranger)
		}
	})
}
