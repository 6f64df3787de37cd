package config

import (
	"io/fs"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/spf13/pflag"
)

const minioRootVariables = "MINIO_ROOT_USER=admin MINIO_ROOT_PASSWORD=8letters "

// loadMinIO calls Load with a command line and an environment that are separated by spaces.
func loadMinIO(t *testing.T, state DriveState, args, env string) (*Server, string, error) {
	t.Helper()
	files := map[string]string{
		"/run/secrets/user": "\ufefffiled\r\n", "/password": "two words\n", "/empty": "",
		"/certs/public.crt": "certificate", "/home/.minio/certs/public.crt": "certificate",
		"/broken.env":  "# comment\n\nMINIO_ROOT_USER admin\nMINIO_ROOT_PASSWORD: top=secret\nMINIO_REGION=x\n",
		"/comment.env": "MINIO_ROOT_USER=admin\nMINIO_ROOT_PASSWORD=long-enough # change this\n",
		"/config.env":  "# MINIO_REGION=no\r\nexport MINIO_ROOT_USER=\"quoted\"\r\nMINIO_ROOT_PASSWORD='pass=word'\r\nMINIO_VOLUMES=/v{1...2}\r\n",
	}
	flags := pflag.NewFlagSet("server", pflag.ContinueOnError)
	AddFlags(flags, ServerRole)
	if err := flags.Parse(strings.Fields(args)); err != nil {
		t.Fatal(err)
	}
	s, warnings, err := Load(Sources{Flags: flags, Environ: strings.Fields(env), Args: flags.Args(),
		Inspect: func([]string) DriveState { return state },
		Read: func(name string) ([]byte, error) {
			if text, ok := files[name]; ok {
				return []byte(text), nil
			}
			return nil, fs.ErrNotExist
		}})
	return s, strings.Join(warnings, "\n"), err
}

func TestWhenAProcessStartsInMinIOMode(t *testing.T) {
	for _, c := range []struct {
		name      string
		state     DriveState
		args, env string
		want      bool
	}{
		{"new store", DrivesNew, "", minioRootVariables, true},
		{"new store with the legacy variables", DrivesNew, "", "MINIO_ACCESS_KEY=admin MINIO_SECRET_KEY=8letters", true},
		{"existing store with the legacy variables", DrivesInUse, "", "MINIO_ACCESS_KEY=admin MINIO_SECRET_KEY=8letters", false},
		{"existing store with an unreadable file", DrivesInUse, "", "MINIO_CONFIG_ENV_FILE=/missing", false},
		{"new store without the root user", DrivesNew, "", "MINIO_REGION=x", false},
		{"new store with Ostraka's root keys", DrivesNew, "", minioRootVariables + "OSTRAKA_ROOT_ACCESS_KEY=abc OSTRAKA_ROOT_SECRET_KEY=12345678", false},
		{"new store with --compat aws", DrivesNew, "--compat aws", minioRootVariables, false},
		{"new cluster", DrivesNew, "--node-address 127.0.0.1:7000", minioRootVariables, false},
		{"new cluster with the flag", DrivesNew, "--node-address 127.0.0.1:7000 --compat minio", minioRootVariables, true},
		{"existing store", DrivesInUse, "", minioRootVariables, false},
		{"store in the mode", DrivesInMinIOMode, "", minioRootVariables, true},
		{"store that leaves the mode", DrivesInMinIOMode, "--compat aws", minioRootVariables, false},
	} {
		s, warnings, err := loadMinIO(t, c.state, c.args+" /data", c.env)
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		if s.StartsInMinIOMode() != c.want || (s.RootAccessKey == "admin") != c.want || strings.Contains(warnings, "require --compat minio") == c.want {
			t.Errorf("%s: mode %v, root user %q, warnings %q; want mode %v", c.name, s.StartsInMinIOMode(), s.RootAccessKey, warnings, c.want)
		}
	}
}

func TestMinIOVariablesAndFlags(t *testing.T) {
	const root = minioRootVariables
	for _, c := range []struct {
		args, env string
		ok        func(s *Server) bool
		warning   string
	}{
		{"/d", root, func(s *Server) bool { return s.Address == ":9000" && !s.TLS() }, ""},
		{"--compat minio /d", "HOME=/home", func(s *Server) bool { return s.Address == "127.0.0.1:9000" && !s.TLS() }, ""},
		{"/d", root + "OSTRAKA_ADDRESS=:9000 MINIO_ADDRESS=:1", func(s *Server) bool { return s.Address == ":1" }, ""},
		{"--address :2 /d", root + "MINIO_ADDRESS=:1", func(s *Server) bool { return s.Address == ":2" }, ""},
		{"/d", root + "MINIO_REGION_NAME=a OSTRAKA_REGION=b", func(s *Server) bool { return s.Region == "b" }, ""},
		{"/d", root + "MINIO_SITE_REGION=a MINIO_DOMAIN=a.test,b.test", func(s *Server) bool { return s.Region == "a" && len(s.Domains) == 2 }, ""},
		{"--console-address :9001 /d", root + "MINIO_BROWSER=off", func(s *Server) bool { return s.ConsoleAddress == ConsoleOff }, ""},
		{"/d", root + "MINIO_KMS_AUTO_ENCRYPTION=on", func(s *Server) bool { return s.EncryptBuckets }, ""},
		{"/d", root + "MINIO_SERVER_URL=https://s3.test MINIO_BROWSER_REDIRECT_URL=https://ui.test/",
			func(s *Server) bool { return s.ConsoleURL == "https://ui.test" && s.PublicS3() == "https://s3.test" }, ""},
		{"/d", root + "MINIO_BROWSER_REDIRECT_URL=https://s3.test/ui", func(s *Server) bool { return s.ConsoleURL == "" }, "REDIRECT_URL was ignored"},
		{"/d", "MINIO_ROOT_USER_FILE=user MINIO_ROOT_PASSWORD_FILE=/password",
			func(s *Server) bool { return s.RootAccessKey == "filed" && s.RootSecretKey == "two words" }, ""},
		{"/d", root + "MINIO_ROOT_USER_FILE=missing", func(s *Server) bool { return s.RootAccessKey == "admin" }, ""},
		{"--compat minio /d", "MINIO_ACCESS_KEY=minio MINIO_SECRET_KEY=minio123", func(s *Server) bool { return s.RootAccessKey == "minio" }, "well-known"},
		{"", "MINIO_CONFIG_ENV_FILE=/config.env", func(s *Server) bool {
			return s.RootAccessKey == "quoted" && s.RootSecretKey == "pass=word" && s.Region == "us-east-1" && slices.Equal(s.Drives, []string{"/v1", "/v2"})
		}, ""},
		{"/d", "MINIO_CONFIG_ENV_FILE=/comment.env", func(s *Server) bool { return s.RootSecretKey == "long-enough # change this" }, "is part of the value"},
		{"/d", root + `MINIO_API_CORS_ALLOW_ORIGIN="https://a.test"`, func(s *Server) bool { return len(s.CORSOrigins) == 1 }, "remove the quotes"},
		{"/d", root + "MINIO_API_CORS_ALLOW_ORIGIN=https://a.test/", func(s *Server) bool { return len(s.CORSOrigins) == 1 }, "trailing slash"},
		{"/d", root + "MINIO_API_STALE_UPLOADS_EXPIRY=72h", func(s *Server) bool { return s.UploadExpiry.Hours() == 72 }, ""},
		{"/d", root + "MINIO_API_STALE_UPLOADS_EXPIRY=off", func(s *Server) bool { return s.UploadExpiry < 0 }, ""},
		{"-S /certs /d", root, func(s *Server) bool { return s.TLSKey == "/certs/private.key" }, ""},
		{"/d", root + "HOME=/home", func(s *Server) bool { return s.TLSCert == "/home/.minio/certs/public.crt" }, ""},
		{"--certs-dir /none /d", root, func(s *Server) bool { return !s.TLS() }, "no public.crt"},
		{"--quiet --json --ftp address=:21 /d", root, func(s *Server) bool { return s.Quiet && s.LogLevel == "warn" && s.LogFormat == "json" }, "--ftp"},
		{"/d", root + "MINIO_NOTIFY_KAFKA_ENABLE_A=on MINIO_PORT=tcp://10.0.0.1:9000", func(s *Server) bool { return s.MinIOEnv["MINIO_NOTIFY_KAFKA_ENABLE_A"] == "on" }, ""},
		{"/d", root + "MINIO_NOTIFY_REDIS_ENABLE=on", func(s *Server) bool { return s.StartsInMinIOMode() }, "MINIO_NOTIFY_REDIS_ENABLE is not supported"},
	} {
		s, warnings, err := loadMinIO(t, DrivesNew, c.args, c.env)
		if err != nil || !c.ok(s) || !strings.Contains(warnings, c.warning) || c.warning == "" && warnings != "" {
			t.Errorf("%s with %s: %+v, warnings %q, %v", c.args, c.env, s, warnings, err)
		}
	}
}

func TestExplicitDefaultsAreToldFromUnsetSettings(t *testing.T) {
	unset, _, err := loadMinIO(t, DrivesNew, "/d", minioRootVariables)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args, env           string
		noVersion2, regions bool
		needRestart         string
	}{
		{"/d", "", false, false, ""},
		{"/d", "OSTRAKA_SIGV2= OSTRAKA_SIGV2_PRESIGNED=", false, false, ""},
		{"--sigv2 /d", "", false, false, "sigv2"},
		{"--sigv2=false /d", "", true, false, "sigv2"},
		{"/d", "OSTRAKA_SIGV2=off", true, false, "sigv2"},
		{"--sigv2-presigned=false /d", "", true, false, "sigv2-presigned"},
		{"--region us-east-1 /d", "", false, true, "region"},
		{"/d", "MINIO_REGION=us-east-1", false, true, "region"},
		{"/d", "MINIO_SITE_REGION=home", false, true, "region"},
	} {
		s, _, err := loadMinIO(t, DrivesNew, c.args, minioRootVariables+c.env)
		if err != nil {
			t.Fatal(err)
		}
		_, later := Changes(unset, s)
		if s.SigV2Disabled != c.noVersion2 || s.RegionConfigured != c.regions || strings.Join(later, " ") != c.needRestart {
			t.Errorf("%+v: SigV2Disabled = %t, RegionConfigured = %t, and %q need a restart", c, s.SigV2Disabled, s.RegionConfigured, later)
		}
	}
	if s, _, err := load(t, []string{"--config", "o.yaml", "/d"}, nil, "sigv2: false\n"); err != nil || !s.SigV2Disabled {
		t.Errorf("sigv2: false in the file does not disable Signature Version 2: %v", err)
	}
}

func TestOnlyAnExplicitSettingMakesMetricsPublic(t *testing.T) {
	const public = "MINIO_PROMETHEUS_AUTH_TYPE=public"
	for _, c := range []struct {
		args, env string
		want      bool
	}{
		{"", "", false},
		{"--public-metrics", "", true},
		{"", "OSTRAKA_PUBLIC_METRICS=on", true},
		{"", public, true},
		{"", "MINIO_PROMETHEUS_AUTH_TYPE=jwt", false},
		{"--compat aws", public, false},
		{"--public-metrics=false", public, false},
		{"--metrics-token-file token", public, false},
		{"--operator-address :9002", public, false},
	} {
		s, _, err := loadMinIO(t, DrivesNew, c.args+" /d", minioRootVariables+c.env)
		if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		if s.PublicMetrics != c.want {
			t.Errorf("%+v: PublicMetrics is %t", c, s.PublicMetrics)
		}
	}
}

func TestCertificatesInSubdirectoriesCauseAWarning(t *testing.T) {
	for file, want := range map[string]string{
		"public.crt":             "",
		"..data/public.crt":      "",
		"notes/readme.txt":       "",
		"example.com/public.crt": `the certificate in "home/.minio/certs/example.com" was ignored`,
		"CAs/root.pem":           `the CA certificates in "home/.minio/certs/CAs" were ignored`,
	} {
		files := fstest.MapFS{"home/.minio/certs/CAs": {Mode: fs.ModeDir}, "home/.minio/certs/" + file: {}}
		_, warnings, err := Load(Sources{
			Args:    []string{"/d"},
			Environ: strings.Fields(minioRootVariables + "HOME=home"),
			Inspect: func([]string) DriveState { return DrivesNew },
			Read:    files.ReadFile,
			ReadDir: files.ReadDir,
		})
		got, _, _ := strings.Cut(strings.Join(warnings, "\n"), "ignored")
		if err != nil || got != strings.TrimSuffix(want, "ignored") {
			t.Errorf("with %s: warnings %q, error %v; want %q", file, warnings, err, want)
		}
	}
}

func TestMinIOSettingsAreRejectedByName(t *testing.T) {
	for _, c := range []struct{ args, env, want string }{
		{"/d", minioRootVariables + "MINIO_API_STALE_UPLOADS_EXPIRY=24", "such as 48h"},
		{"--minio-defaults maybe /d", "", "on or off"},
		{"--compat ceph /d", "", "minio or aws"},
		{"--quiet /d", "", "requires --compat minio"},
		{"http://node{1...4}/data", minioRootVariables, "ostraka admin import"},
		{"/d", "MINIO_ACCESS_KEY=admin MINIO_SECRET_KEY=short", "MINIO_SECRET_KEY must have 8"},
		{"/d", "MINIO_CONFIG_ENV_FILE=/missing", "MINIO_CONFIG_ENV_FILE"},
		{"", "MINIO_CONFIG_ENV_FILE=/missing", "MINIO_CONFIG_ENV_FILE"},
		{"--buckets abc:upload /d", "", "NAME or NAME:public"},
		{"--buckets abc,abc:public /d", "", "both private and public"},
		{"/d", "MINIO_ROOT_USER=admin", "must be set together"},
		{"/d", "MINIO_ROOT_USER=admin MINIO_ROOT_PASSWORD=short", "MINIO_ROOT_PASSWORD must have 8"},
		{"/d", "MINIO_ROOT_USER=a/b MINIO_ROOT_PASSWORD=8letters", "MINIO_ROOT_USER is invalid"},
		{"/d", "MINIO_ROOT_USER=admin MINIO_ROOT_PASSWORD_FILE=/missing", "MINIO_ROOT_PASSWORD_FILE"},
		{"/d", "MINIO_ROOT_USER_FILE=/empty", "is empty"},
		{"/d", minioRootVariables + "MINIO_BROWSER=maybe", "MINIO_BROWSER"},
		{"/d", minioRootVariables + "MINIO_REGION=a_b", "by MINIO_REGION"},
	} {
		if _, _, err := loadMinIO(t, DrivesNew, c.args, c.env); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s with %s: %v, want an error with %q", c.args, c.env, err, c.want)
		}
	}
}

func TestStartupBuckets(t *testing.T) {
	s, warnings, err := loadMinIO(t, DrivesNew, "/d",
		minioRootVariables+"OSTRAKA_BUCKETS=aaa,bbb:public, MINIO_DEFAULT_BUCKETS=ccc:download;ddd:none,eee:upload,fff")
	if err != nil {
		t.Fatal(err)
	}
	const env = "MINIO_DEFAULT_BUCKETS"
	want := []StartupBucket{{"aaa", false, "--buckets", true}, {"bbb", true, "--buckets", true},
		{"ccc", true, env, false}, {"ddd", false, env, false}, {"eee", false, env, false}, {"fff", false, env, false}}
	if got := s.StartupBuckets(); !slices.Equal(got, want) || !strings.Contains(warnings, "eee:upload") || strings.Contains(warnings, "\n") {
		t.Errorf("got %v with the warnings %q; want %v and one warning", got, warnings, want)
	}
}

func TestProbeFindsMinIOAddress(t *testing.T) {
	if address, _, err := Probe(Sources{Environ: strings.Fields(minioRootVariables + "MINIO_ADDRESS=:1")}); err != nil || address != ":1" {
		t.Errorf("got %q, %v; want :1", address, err)
	}
}

func FuzzParseEnvFile(f *testing.F) {
	for _, seed := range []string{"A=b\r\n# C=d\nexport E=\"f\"", "=\n'='\nA=\"", "\xff\xfeA\x00=\x00"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		environ, _ := parseEnvFile(raw)
		for _, e := range environ {
			if strings.IndexByte(e, '=') < 1 || e[0] == '#' || strings.Contains(e, "\n") {
				t.Errorf("%q is not a variable", e)
			}
		}
	})
}

func TestProgramNamedMinIOCreatesAStoreInTheMode(t *testing.T) {
	for state, want := range map[DriveState]bool{DrivesNew: true, DrivesInMinIOMode: true, DrivesInUse: false} {
		s, warnings, err := Load(Sources{Args: []string{"/data"}, AsMinIO: true, Inspect: func([]string) DriveState { return state }})
		if err != nil {
			t.Fatal(err)
		}
		if named := strings.Contains(strings.Join(warnings, " "), "MINIO_ROOT_USER"); s.StartsInMinIOMode() != want || named != want {
			t.Errorf("drive state %d: mode %t, warnings %q; want mode %t", state, s.StartsInMinIOMode(), warnings, want)
		}
	}
}

func TestLinesOfTheEnvironmentFileThatCannotBeParsed(t *testing.T) {
	const env, lines = "MINIO_CONFIG_ENV_FILE=/broken.env", "(line 3, 4)"
	_, _, err := loadMinIO(t, DrivesNew, "/data", env)
	if err == nil || !strings.Contains(err.Error(), lines) || strings.Contains(err.Error(), "secret") {
		t.Errorf("for a new store: got %v, want an error with only the numbers of the lines", err)
	}
	if s, warnings, err := loadMinIO(t, DrivesInMinIOMode, "/data", env); err != nil || !strings.Contains(warnings, lines) || s.Region != "x" {
		t.Errorf("for an existing store: error %v, warnings %q", err, warnings)
	}
	if s, _, err := loadMinIO(t, DrivesNew, "/data", "MINIO_CONFIG_ENV_FILE=/empty"); err != nil || !s.StartsInMinIOMode() {
		t.Errorf("an empty file does not select the mode for a new store (%v)", err)
	}
}

func TestMinIOsIdleTimeoutIsRead(t *testing.T) {
	s, warnings, err := loadMinIO(t, DrivesInMinIOMode, "--idle-timeout 10m /data", "")
	if err != nil || s.MinIOIdleTimeout.Minutes() != 10 || strings.Contains(warnings, "idle-timeout") {
		t.Errorf("got %+v, the warnings %q and %v", s, warnings, err)
	}
}

func TestRestrictingVariablesStopEveryStartInTheMode(t *testing.T) {
	for _, variable := range []string{
		"MINIO_API_ROOT_ACCESS=off",
		"MINIO_API_ROOT_ACCESS=never",
		"MINIO_POLICY_PLUGIN_URL=http://localhost/allow",
		"MINIO_POLICY_OPA_URL=http://localhost/allow",
		"MINIO_IDENTITY_LDAP_SERVER_ADDR=localhost:636",
		"MINIO_ETCD_ENDPOINTS=http://localhost:2379",
	} {
		name, _, _ := strings.Cut(variable, "=")
		for _, state := range []DriveState{DrivesNew, DrivesInMinIOMode} {
			_, _, err := loadMinIO(t, state, "/d", minioRootVariables+variable)
			if err == nil || !strings.Contains(err.Error(), name) {
				t.Errorf("%s with drive state %d: got %v, want an error that names it", variable, state, err)
			}
		}

		s, _, err := loadMinIO(t, DrivesInUse, "/d", variable)
		if err != nil {
			t.Fatalf("%s outside the mode: %v", variable, err)
		}
		if s.CheckMinIORestrictions() == nil {
			t.Errorf("%s is accepted by a process that learns the mode from its cluster", variable)
		}
	}

	if _, _, err := loadMinIO(t, DrivesNew, "/d", minioRootVariables+"MINIO_API_ROOT_ACCESS=on"); err != nil {
		t.Errorf("MINIO_API_ROOT_ACCESS=on: %v", err)
	}
}
