package config

import (
	"encoding/binary"
	"fmt"
	"io/fs"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/spf13/pflag"

	"github.com/ostraka/ostraka/internal/errs"
)

// load calls Load with the given command-line arguments, environment and configuration file
// content.
func load(t *testing.T, args []string, env []string, file string) (*Server, []string, error) {
	t.Helper()
	set := pflag.NewFlagSet("server", pflag.ContinueOnError)
	AddFlags(set, ServerRole)
	if err := set.Parse(args); err != nil {
		t.Fatalf("parse %q: %v", args, err)
	}
	return Load(Sources{Flags: set, Environ: env, Args: set.Args(), Read: func(name string) ([]byte, error) {
		if name != "o.yaml" {
			return nil, fs.ErrNotExist
		}
		return []byte(file), nil
	}})
}

func TestAFlagWinsOverEnvironmentOverFileOverDefault(t *testing.T) {
	file := "region: from-file\naddress: 127.0.0.1:1\nlog-level: warn\ncache-size: 1MiB\ndomain: [a.test, b.test]\n"
	env := []string{"OSTRAKA_ADDRESS=127.0.0.1:2", "OSTRAKA_LOG_LEVEL=error", "HOME=/nowhere"}
	s, warnings, err := load(t, []string{"--config", "o.yaml", "--log-level", "debug", "/d1"}, env, file)
	if err != nil {
		t.Fatal(err)
	}
	want := &Server{
		Role:   ServerRole,
		Drives: []string{"/d1"}, Region: "from-file", RegionConfigured: true, Address: "127.0.0.1:2", LogLevel: "debug", LogFormat: "text",
		CacheSize: 1 << 20, ShutdownTimeout: 30 * time.Second, Domains: []string{"a.test", "b.test"}, SigV2Presigned: true, ShutdownDelay: 5 * time.Second,
		MarkerDirectory: markerDirectory(Sources{Environ: env}),
	}
	if !reflect.DeepEqual(s, want) || len(warnings) != 0 {
		t.Errorf("got  %+v (warnings %q)\nwant %+v", s, warnings, want)
	}
}

func TestTheEnvironmentCanSetEverything(t *testing.T) {
	env := []string{"OSTRAKA_DRIVES=/a{1...2} /b", "OSTRAKA_DOMAIN=x.test,y.test", "OSTRAKA_PROFILE=2+1", "OSTRAKA_SIGV2=true", "OSTRAKA_RRS_PROFILE=3+0",
		"OSTRAKA_ROOT_ACCESS_KEY=abc", "OSTRAKA_ROOT_SECRET_KEY=12345678", "OSTRAKA_MEMORY_LIMIT=1GiB", "OSTRAKA_SHUTDOWN_TIMEOUT=5s",
		"OSTRAKA_TLS_CERT=c.pem", "OSTRAKA_TLS_KEY=k.pem", "OSTRAKA_SERVICE_HOST=10.0.0.1", "OSTRAKA_ENDPOINT=http://x"}
	s, warnings, err := load(t, nil, env, "")
	if err != nil {
		t.Fatal(err)
	}
	want := &Server{
		Role:   ServerRole,
		Drives: []string{"/a1", "/a2", "/b"}, Domains: []string{"x.test", "y.test"}, Profile: "2+1", SigV2: true, SigV2Presigned: true, RRSProfile: "3+0",
		RootAccessKey: "abc", RootSecretKey: "12345678", MemoryLimit: 1 << 30, ShutdownTimeout: 5 * time.Second,
		TLSCert: "c.pem", TLSKey: "k.pem", Address: "127.0.0.1:9000", Region: "us-east-1", CacheSize: 64 << 20, LogLevel: "info", LogFormat: "text", ShutdownDelay: 5 * time.Second,
	}
	if !reflect.DeepEqual(s, want) {
		t.Errorf("got  %+v\nwant %+v", s, want)
	}
	if len(warnings) != 1 || !strings.Contains(warnings[0], "OSTRAKA_SERVICE_HOST") {
		t.Errorf("warnings %q, want one about OSTRAKA_SERVICE_HOST", warnings)
	}
	if text := fmt.Sprintf("%v %+v %#v", s.RootSecretKey, s, *s); strings.Contains(text, "12345678") {
		t.Errorf("formatting reveals the secret: %s", text)
	}
}

func TestAnEmptySwitchOrNumberSetsNothing(t *testing.T) {
	env := []string{"OSTRAKA_SIGV2=", "OSTRAKA_SIGV2_PRESIGNED=", "OSTRAKA_EXPECT=", "OSTRAKA_NEW_STORE="}
	s, _, err := load(t, []string{"/d1"}, env, "")
	if err != nil {
		t.Fatal(err)
	}
	if s.SigV2 || !s.SigV2Presigned || s.Expect != 0 || s.NewStore {
		t.Errorf("got %+v", s)
	}
}

func TestInvalidSettingsAreRejectedByName(t *testing.T) {
	for _, c := range []struct {
		name, file, says string
		args, env        []string
	}{
		{name: "no drive", says: "no drive"},
		{name: "an unknown key in the file", args: []string{"--config", "o.yaml", "/d"}, file: "adress: x\n", says: `"adress"`},
		{name: "a nested key in the file", args: []string{"--config", "o.yaml", "/d"}, file: "tls:\n  cert: x\n", says: "tls.cert"},
		{name: "a file that is not YAML", args: []string{"--config", "o.yaml", "/d"}, file: "a: b: c", says: "not valid YAML"},
		{name: "a missing file", args: []string{"--config", "p.yaml", "/d"}, says: "cannot read"},
		{name: "an address without port", args: []string{"--address", "localhost", "/d"}, says: "HOST:PORT"},
		{name: "a region with a space", args: []string{"--region", "a b", "/d"}, says: "region"},
		{name: "a domain with a port", args: []string{"--domain", "a:80", "/d"}, says: "domain"},
		{name: "websites under the name of the store",
			args: []string{"--website-domain", "Example.net", "--public-host", "https://s3.example.net:444", "/d"},
			says: "overlaps the S3 host name s3.example.net"},
		{name: "websites under localhost itself", args: []string{"--website-domain", "localhost", "/d"}, says: "such as s3-website.localhost"},
		{name: "a profile without data", args: []string{"--profile", "0+2", "/d"}, says: "profile"},
		{name: "a profile that is too wide", args: []string{"--profile", "250+6", "/d"}, says: "profile"},
		{name: "a certificate without key", args: []string{"--tls-cert", "c", "/d"}, says: "must be set together"},
		{name: "a switch that is neither on nor off", env: []string{"OSTRAKA_SIGV2=perhaps"}, args: []string{"/d"}, says: "sigv2: \"perhaps\" is neither true nor false (sigv2 is set by OSTRAKA_SIGV2)"},
		{name: "public metrics with a token", args: []string{"--public-metrics", "--metrics-token-file", "t", "/d"}, says: "public-metrics conflicts"},
		{name: "version 2 on and off", args: []string{"--sigv2", "--sigv2-presigned=false", "/d"}, says: "remove one of the two settings"},
		{name: "an unknown log level", args: []string{"--log-level", "loud", "/d"}, says: "log-level"},
		{name: "an unknown log format", args: []string{"--log-format", "xml", "/d"}, says: "log-format"},
		{name: "a negative timeout", args: []string{"--shutdown-timeout", "-1s", "/d"}, says: "shutdown-timeout"},
		{name: "a timeout without unit", args: []string{"--shutdown-timeout", "soon", "/d"}, says: "shutdown-timeout: \"soon\""},
		{name: "an invalid size", args: []string{"--cache-size", "big", "/d"}, says: "cache-size: \"big\""},
		{name: "a tiny memory limit", args: []string{"--memory-limit", "1MiB", "/d"}, says: "memory-limit"},
		{name: "a secret alone", args: []string{"/d"}, env: []string{"OSTRAKA_ROOT_SECRET_KEY=12345678"}, says: "must be set together"},
		{name: "a short access key", args: []string{"/d"}, env: []string{"OSTRAKA_ROOT_ACCESS_KEY=ab", "OSTRAKA_ROOT_SECRET_KEY=12345678"}, says: "access key"},
		{name: "a short secret key", args: []string{"/d"}, env: []string{"OSTRAKA_ROOT_ACCESS_KEY=abc", "OSTRAKA_ROOT_SECRET_KEY=1234567"}, says: "secret key"},
		{name: "a slash in the access key", args: []string{"/d"}, env: []string{"OSTRAKA_ROOT_ACCESS_KEY=a/c", "OSTRAKA_ROOT_SECRET_KEY=12345678"}, says: "slash"},
		{name: "a drive twice", args: []string{"/d1", "/d{1...2}"}, says: "twice"},
		{name: "a drive inside another", args: []string{"/d", "/d/x"}, says: "inside"},
		{name: "a test setting outside of tests", args: []string{"--unsafe-test-chunk-size", "1MiB", "/d"}, says: "reserved"},
		{name: "a garbage timer outside of tests", args: []string{"--unsafe-test-grace", "1s", "/d"}, says: "reserved"},
		{name: "an orphan timer outside of tests", args: []string{"--unsafe-test-orphan-age", "1s", "/d"}, says: "reserved"},
		{name: "another test setting outside of tests", args: []string{"--unsafe-test-snapshot-after", "32", "/d"}, says: "reserved"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, _, err := load(t, c.args, c.env, c.file)
			if !errs.Is(err, errs.Invalid) {
				t.Fatalf("got error %v, want kind invalid", err)
			}
			if got := errs.Public(err); !strings.Contains(got, c.says) {
				t.Errorf("the message %q does not contain %q", got, c.says)
			}
			if strings.Contains(err.Error(), "12345678") {
				t.Errorf("the message shows the secret: %v", err)
			}
		})
	}
	if _, _, err := load(t, []string{"--unsafe-test-chunk-size", "1MiB", "/d"}, []string{TestingEnv + "=yes"}, ""); err != nil {
		t.Errorf("a test setting in a test: %v", err)
	}
	c, _, err := load(t, []string{"/d"}, []string{TestingEnv + "=yes", "OSTRAKA_UNSAFE_TEST_SNAPSHOT_AFTER=32", "OSTRAKA_UNSAFE_TEST_CLOCK=/c"}, "")
	if err != nil || c.TestSnapshotAfter != 32 || c.TestClock != "/c" {
		t.Errorf("versions 1-2: %+v, %v", c, err)
	}
}

func TestExpand(t *testing.T) {
	for in, want := range map[string][]string{
		"/d":                {"/d"},
		"d{1...4}":          {"d1", "d2", "d3", "d4"},
		"d{08...10}/x":      {"d08/x", "d09/x", "d10/x"},
		"h{1...2}/d{3...4}": {"h1/d3", "h1/d4", "h2/d3", "h2/d4"},
		"d{5...5}":          {"d5"},
	} {
		got, err := Expand(in)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("Expand(%q) = %q, %v; want %q", in, got, err, want)
		}
	}
	for _, in := range []string{"", "d{", "d}", "d{}", "d{1}", "d{1..4}", "d{4...1}", "d{a...b}", "d{1...4}}", "d{1...2}{", "d{1...99999999}", "{1...100}{1...100}", "d{-1...2}"} {
		if got, err := Expand(in); !errs.Is(err, errs.Invalid) {
			t.Errorf("Expand(%q) = %q, %v; want an error", in, got, err)
		}
	}
}

func TestTextValuesAreTakenLiterally(t *testing.T) {
	file := "region: 2026-12-18\nzone: 010\nname: 0x1F\nnode-address: 127.0.0.1:7000\nroot-access-key: 1e3\nroot-secret-key: 0123456789\n" +
		"profile: &p 2+2\nrrs-profile: *p\nsigv2: yes\ncache-size: 1g\nshutdown-timeout: 1 m\nlog-level:\ndomain: a.test, b.test\nexpect: 010\n"
	utf16File := func(order binary.AppendByteOrder, text string) string {
		raw := order.AppendUint16(nil, 0xfeff)
		for _, u := range utf16.Encode([]rune(text)) {
			raw = order.AppendUint16(raw, u)
		}
		return string(raw)
	}
	for name, text := range map[string]string{"as it is": file, "with a byte-order mark": "\ufeff" + file, "with CRLF": strings.ReplaceAll(file, "\n", "\r\n"),
		"in UTF-16, little endian": utf16File(binary.LittleEndian, file), "in UTF-16, big endian": utf16File(binary.BigEndian, file)} {
		s, _, err := load(t, []string{"--config", "o.yaml", "/d"}, nil, text)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		got := []any{s.Region, s.Zone, s.Name, s.RootAccessKey, string(s.RootSecretKey), s.RRSProfile, s.SigV2, s.CacheSize, s.ShutdownTimeout, s.LogLevel, s.Domains, s.Expect}
		want := []any{"2026-12-18", "010", "0x1F", "1e3", "0123456789", "2+2", true, Size(1 << 30), time.Minute, "info", []string{"a.test", "b.test"}, 10}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s:\ngot  %v\nwant %v", name, got, want)
		}
	}
}

func TestErrorNamesSettingValueAndFile(t *testing.T) {
	for file, says := range map[string]string{
		"shutdown-timeout: 30":         `shutdown-timeout: "30" has no unit: write 30s for seconds (shutdown-timeout is set in o.yaml)`,
		"cache-size: big":              `cache-size: "big" is not a size such as 256MiB (cache-size is set in o.yaml)`,
		"address: localhost":           `address "localhost" must be HOST:PORT (address is set in o.yaml)`,
		"sigv2: 2":                     `sigv2: "2" is neither true nor false (sigv2 is set in o.yaml)`,
		"region: [a, b]":               `region: expected a single value, not a list (region is set in o.yaml)`,
		"region: a\nregion: b":         "already defined",
		"root-secret-key: [topsecret]": `root-secret-key: expected a single value, not a list (root-secret-key is set in o.yaml)`,
	} {
		_, _, err := load(t, []string{"--config", "o.yaml", "/d"}, nil, file)
		if !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), says) || strings.Contains(err.Error(), "topsecret") {
			t.Errorf("%s\ngot  %v\nwant %s", file, err, says)
		}
	}
	s, _, err := load(t, []string{"--cache-size", "64m", "/d"}, []string{"OSTRAKA_LOG_LEVEL=debug\r", "OSTRAKA_SHUTDOWN_TIMEOUT=90s\r", "OSTRAKA_DOMAIN=a.test, b.test"}, "")
	if err != nil || s.LogLevel != "debug" || s.ShutdownTimeout != 90*time.Second || s.CacheSize != 64<<20 || len(s.Domains) != 2 {
		t.Errorf("with Windows line endings, the variables give %+v, %v; want the same settings", s, err)
	}
}

func FuzzExpand(f *testing.F) {
	for _, s := range []string{"d{1...4}", "{", "}", "{01...3}x{2...2}", "{...}", "{1...4"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		out, err := Expand(s)
		if err == nil && (len(out) == 0 || len(out) > MaxDrives) {
			t.Errorf("Expand(%q) gives %d drives", s, len(out))
		}
		for _, d := range out {
			if strings.ContainsAny(d, "{}") {
				t.Errorf("Expand(%q) leaves braces in %q", s, d)
			}
		}
	})
}

func TestSettingsOfANodeOfACluster(t *testing.T) {
	args := []string{"--node-address", "127.0.0.2:7000", "--join", "10.0.0.1:7000,10.0.0.2:7000", "--cluster-secret-file", "s", "--zone", "z1", "/d1"}
	s, _, err := load(t, args, []string{"OSTRAKA_NAME=one"}, "")
	if err != nil {
		t.Fatal(err)
	}
	want := Cluster{NodeAddress: "127.0.0.2:7000", GossipAddress: "127.0.0.2:7001", Advertise: "127.0.0.2:7000", Join: []string{"10.0.0.1:7000", "10.0.0.2:7000"},
		SecretFile: "s", Name: "one", Zone: "z1"}
	if !reflect.DeepEqual(s.Cluster, want) || !s.InCluster() || s.GossipAdvertised() != "127.0.0.2:7001" {
		t.Errorf("got  %+v\nwant %+v", s.Cluster, want)
	}
	for _, c := range []struct {
		name string
		args []string
		says string
	}{
		{"a zone of a process that is alone", []string{"--zone", "z", "/d"}, "zone is a cluster setting"},
		{"joining without the secret", []string{"--node-address", "127.0.0.1:7000", "--join", "127.0.0.1:8000", "/d"}, "cluster-secret-file"},
		{"every interface without another address", []string{"--node-address", ":7000", "/d"}, "advertise"},
		{"a port that is a name", []string{"--node-address", "127.0.0.1:http", "/d"}, "node-address"},
	} {
		if _, _, err := load(t, c.args, nil, ""); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: %v, want %q", c.name, err, c.says)
		}
	}
}

func TestRolesHaveTheirOwnSettings(t *testing.T) {
	loadAs := func(role Role, args ...string) error {
		set := pflag.NewFlagSet(string(role), pflag.ContinueOnError)
		AddFlags(set, role)
		if err := set.Parse(args); err != nil {
			return err
		}
		_, _, err := Load(Sources{Role: role, Flags: set, Args: set.Args()})
		return err
	}
	in := []string{"--node-address", "127.0.0.1:7000"}
	join := append(in, "--join", "127.0.0.1:8000", "--cluster-secret-file", "s")
	for _, c := range []struct {
		name string
		role Role
		args []string
		says string // expected error text, or "" if the settings are valid
	}{
		{"a gateway", GatewayRole, join, ""},
		{"a gateway with a drive", GatewayRole, append(join, "/d"), "no drives"},
		{"a gateway that joins nothing", GatewayRole, in, "join"},
		{"a gateway with a profile", GatewayRole, append(join, "--profile", "2+2"), "unknown flag"},
		{"a node", NodeRole, append(in, "/d"), ""},
		{"a node that is alone", NodeRole, []string{"/d"}, "node-address"},
		{"a node with a cache", NodeRole, append(in, "--cache-size", "1MiB", "/d"), "unknown flag"},
	} {
		err := loadAs(c.role, c.args...)
		if c.says == "" && err != nil || c.says != "" && (err == nil || !strings.Contains(err.Error(), c.says)) {
			t.Errorf("%s: %v, want %q", c.name, err, c.says)
		}
	}
}

func TestReloadableSettings(t *testing.T) {
	a := &Server{LogLevel: "info", Region: "a", TLSCert: "c", TLSKey: "k", Cluster: Cluster{Zone: "z"}}
	b := &Server{LogLevel: "debug", Region: "b", TLSCert: "d", TLSKey: "k", Cluster: Cluster{Zone: "y"}}
	now, later := Changes(a, b)
	if fmt.Sprint(now, later) != "[log-level tls-cert] [region zone]" {
		t.Errorf("the changes are %v now and %v at a restart, want [log-level tls-cert] and [region zone]", now, later)
	}
	b.TLSCert, b.TLSKey = "", ""
	if now, later = Changes(a, b); fmt.Sprint(now, later) != "[log-level] [region tls-cert tls-key zone]" {
		t.Errorf("without HTTPS: got %v and %v", now, later)
	}
	if now, later = Changes(a, a); len(now)+len(later) != 0 {
		t.Errorf("without changes: got %v and %v, want none", now, later)
	}
}

func TestSharedJoinListExpectsEveryListedNode(t *testing.T) {
	for expect, want := range map[string]int{"2": 3, "3": 3, "5": 5} {
		args := []string{"--node-address", "n1:7000", "--join", "n1:7000,n2:7000,n3:7000,n1:7000", "--cluster-secret-file", "s", "--expect", expect, "/d"}
		s, _, err := load(t, args, nil, "")
		if err != nil {
			t.Fatal(err)
		}
		if !s.SharesJoinList() || s.Expect != want {
			t.Errorf("with --expect %s, the list is shared: %v, and %d nodes are expected; want %d", expect, s.SharesJoinList(), s.Expect, want)
		}
	}
}
