package config

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func loadFront(args ...string) (*Server, error) {
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	AddFlags(fs, ServerRole)
	if err := fs.Parse(args); err != nil {
		return nil, err
	}
	s, _, err := Load(Sources{Flags: fs, Args: []string{"/d"}, Environ: []string{"OSTRAKA_TRUSTED_PROXY=10.0.0.1,fd00::/8"}})
	return s, err
}

func TestPublicHosts(t *testing.T) {
	s, err := loadFront("--public-host", "https://S3.Example.net/", "--public-host", "https://s3.example.net:443,http://a:8080", "--public-host", "plain.example.net:444")
	if err != nil {
		t.Fatal(err)
	}
	want := []PublicHost{{"https", "s3.example.net"}, {"https", "s3.example.net"}, {"http", "a:8080"}, {"", "plain.example.net:444"}}
	if !slices.Equal(s.Public, want) {
		t.Errorf("%+v, want %+v", s.Public, want)
	}
	if len(s.Proxies) != 2 {
		t.Errorf("the proxies from the environment are %v, want 2", s.Proxies)
	}
	for _, bad := range []string{"ftp://a", "https://a/path", "a b", "https://", "https://user@a", "a/b"} {
		if _, err := loadFront("--public-host", bad); err == nil || !strings.Contains(err.Error(), "public-host") {
			t.Errorf("%q: %v", bad, err)
		}
	}
	if _, err := loadFront("--trusted-proxy", "proxy"); err == nil || !strings.Contains(err.Error(), "trusted-proxy") {
		t.Errorf("a host name as a proxy returned %v, want an error about trusted-proxy", err)
	}
	if _, err := loadFront("--access-log-format", "clf"); err == nil {
		t.Error("an unknown format is accepted")
	}
}
