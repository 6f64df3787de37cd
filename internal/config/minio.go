package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/pflag"

	"github.com/ostraka/ostraka/internal/duration"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/textenc"
)

// This file decides whether a process starts in MinIO compatibility mode, and maps MinIO's
// variables and flags to settings. docs/reference/minio-compatibility.md lists them.

// The values of the compat setting.
const (
	CompatAWS   = "aws"
	CompatMinIO = "minio"
)

// DriveState is what the drive directories reveal about the compatibility mode. The stored mode is
// in the control plane, which cannot be opened before the settings are known.
type DriveState uint8

// The drive states.
const (
	DrivesInUse       DriveState = iota // The directories belong to a store that is not in the mode.
	DrivesNew                           // No store has been created in the directories.
	DrivesInMinIOMode                   // The store was in the mode when it last ran.
)

const (
	minioPrefix  = "MINIO_"
	minioAddress = ":9000" // MinIO's default
	minioEnvFile = "MINIO_CONFIG_ENV_FILE"
	minioOrigins = "MINIO_API_CORS_ALLOW_ORIGIN"
	// secretsDirectory is where container runtimes mount secrets.
	secretsDirectory = "/run/secrets"
)

var (
	// minioFlags lists the flags of `minio server` that are not settings.
	minioFlags = []string{"quiet", "json", "certs-dir", "anonymous", "config-dir", "ftp", "sftp", "no-compat", "idle-timeout"}
	// passedOn matches the variables that features read from Server.MinIOEnv.
	passedOn = regexp.MustCompile(`^MINIO_NOTIFY_(WEBHOOK|KAFKA|NATS|AMQP)_`)
	// assignment matches the start of a line of an environment file, up to the value.
	assignment = regexp.MustCompile(`^(?:export\s+)?([A-Za-z_][A-Za-z0-9_.-]*)\s*=`)
	// injected matches the variables that Kubernetes sets for a service named minio.
	injected = regexp.MustCompile(`^MINIO_(.*_)?(SERVICE_(HOST|PORT.*)|PORT(_\d+_.*)?)$`)
)

// minioAlternatives contains advice for common variables that are ignored.
var minioAlternatives = map[string]string{
	"MINIO_STORAGE_CLASS_STANDARD": "use --profile",
	"MINIO_STORAGE_CLASS_RRS":      "use --rrs-profile",
	"MINIO_COMPRESSION_ENABLE":     "use `ostraka admin compression on BUCKET`",
	"MINIO_KMS_KES_ENDPOINT":       "use --kms-file",
	"MINIO_DEFAULT_BUCKETS":        "set it on a node with drives",

	"MINIO_IDENTITY_LDAP_SERVER_ADDR":  "use --ldap-file",
	"MINIO_IDENTITY_OPENID_CONFIG_URL": "use --console-oidc-issuer and an IAM identity provider",
}

// StartsInMinIOMode reports whether the process starts in MinIO compatibility mode, because of the
// compat setting or automatically.
func (s *Server) StartsInMinIOMode() bool { return s.Compat == CompatMinIO || s.MinIOEnv != nil }

// addMinIOFlags defines the flags of the conversion, and minioFlags. The latter are hidden, because
// they work only in the mode.
func addMinIOFlags(flags *pflag.FlagSet) {
	addSwitch(flags, "convert-skip-unreadable", false, "convert a MinIO volume even if some objects are unreadable, "+
		"and list them in .ostraka/conversion-report.txt. Unreadable policies and bucket settings always stop the conversion")
	flags.StringSlice("convert-format-drive", nil, "convert a MinIO volume although its drive at `DIRECTORY` is lost, "+
		"and create a new drive there; repeatable")
	addSwitch(flags, "convert-ignore-unknown-fields", false, "convert a volume even if its identities or bucket settings have fields "+
		"that MinIO does not store. A fork of MinIO may use such a field to restrict access")
	addSwitch(flags, "convert-delete-minio-files", false, "delete MinIO's files while its volume is converted, so that no space for a "+
		"second copy is needed. MinIO must be stopped, and you cannot return to it afterward")
	flags.String("convert-ignore-changes", "", "serve the converted store although MinIO has changed its volume since. "+
		"The server prints the `ID` of the changes when it refuses to start")
	const usage = "accepted for compatibility with `minio server`; requires --compat minio"
	flags.BoolP("quiet", "q", false, usage)
	flags.Bool("json", false, usage)
	flags.Bool("anonymous", false, usage)
	flags.Bool("no-compat", false, usage)
	flags.StringP("certs-dir", "S", "", usage)
	flags.StringP("config-dir", "C", "", usage)
	flags.Var(new(duration.Flag), "idle-timeout", usage)
	flags.StringArray("ftp", nil, usage)
	flags.StringArray("sftp", nil, usage)
	for _, name := range minioFlags {
		flags.Lookup(name).Hidden = true
	}
}

// minioSources applies MinIO's variables and flags to the settings.
type minioSources struct {
	Sources
	s        *Server
	set      origins
	vars     map[string]Secret
	used     map[string]bool // the variables that have been read
	fileErr  error           // from reading MINIO_CONFIG_ENV_FILE
	badLines []int           // the lines of that file that cannot be parsed
	warnings []string
}

// readMinIOSources collects the MINIO_ variables that are not empty. As in MinIO, the file of
// MINIO_CONFIG_ENV_FILE overrides the environment.
func readMinIOSources(src Sources, s *Server, set origins) *minioSources {
	m := &minioSources{Sources: src, s: s, set: set, vars: map[string]Secret{}, used: map[string]bool{}}
	if m.Flags == nil {
		m.Flags = pflag.NewFlagSet("", pflag.ContinueOnError)
	}
	if m.Read == nil {
		m.Read = func(string) ([]byte, error) { return nil, fs.ErrNotExist }
	}
	add := func(environ []string) {
		for _, e := range environ {
			name, value, _ := strings.Cut(e, "=")
			if value = strings.TrimRight(value, "\r\n"); value != "" && strings.HasPrefix(name, minioPrefix) && !injected.MatchString(name) {
				m.vars[name] = Secret(value)
			}
		}
	}
	add(src.Environ)
	if _, file := m.get(minioEnvFile); file != "" {
		text, err := readDecoded(file, m.Read)
		environ, badLines := parseEnvFile(text)
		add(environ)
		m.badLines = badLines
		if err != nil {
			m.fileErr = &errs.Error{Op: "config.Load", Kind: errs.Invalid, Msg: "cannot read the file specified by " + minioEnvFile, Err: err}
		}
	}
	return m
}

// parseEnvFile returns the NAME=value pairs of an environment file. A line can start with "export",
// and a value can be quoted. badLines has the numbers of the other lines, except blank ones and
// comments.
func parseEnvFile(text []byte) (environ []string, badLines []int) {
	for i, line := range strings.Split(string(text), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		start := assignment.FindStringSubmatch(line)
		if start == nil {
			badLines = append(badLines, i+1)
			continue
		}
		name := start[1]
		value := line[len(start[0]):]
		if value = strings.TrimSpace(value); len(value) >= 2 && (value[0] == '"' || value[0] == '\'') && value[len(value)-1] == value[0] {
			value = value[1 : len(value)-1]
		}
		environ = append(environ, name+"="+value)
	}
	return environ, badLines
}

// ReadEnvFile returns the NAME=value pairs of an environment file, and skips its other lines.
func ReadEnvFile(name string, read func(name string) ([]byte, error)) ([]string, error) {
	text, err := readDecoded(name, read)
	if err != nil {
		return nil, err
	}
	environ, _ := parseEnvFile(text)
	return environ, nil
}

// readDecoded returns the text of a file as UTF-8.
func readDecoded(name string, read func(name string) ([]byte, error)) ([]byte, error) {
	raw, err := read(name)
	if err != nil {
		return nil, err
	}
	return textenc.Decode(raw)
}

// checkEnvFile returns an error if MINIO_CONFIG_ENV_FILE is unreadable, or if a new store would be
// created without some of its lines, which may hold the root credentials. For an existing store, it
// warns of these.
func (m *minioSources) checkEnvFile() error {
	const maxListed = 10
	if m.fileErr != nil || len(m.badLines) == 0 {
		return m.fileErr
	}
	// The text of a line may contain a secret.
	numbers := strings.Trim(fmt.Sprint(m.badLines[:min(len(m.badLines), maxListed)]), "[]")
	text := "the file specified by " + minioEnvFile + " has lines that are not of the form NAME=value (line " +
		strings.ReplaceAll(numbers, " ", ", ") + ")"
	if len(m.s.Drives) == 0 || m.Inspect != nil && m.Inspect(m.s.Drives) == DrivesNew {
		return errs.E("config.Load", errs.Invalid, text+": correct or remove them")
	}
	m.warn("%s; they were ignored", text)
	return nil
}

// get returns the first of the variables that is set, and marks all of them as read.
func (m *minioSources) get(names ...string) (name, value string) {
	for _, n := range names {
		m.used[n] = true
		if name == "" && m.vars[n] != "" {
			name, value = n, string(m.vars[n])
		}
	}
	return name, value
}

// given reports whether a flag, an OSTRAKA_ variable or the --config file specifies a setting.
func (m *minioSources) given(setting string) bool {
	return m.set[setting] != "" || m.Flags.Changed(setting)
}

// fill passes the first of the variables that is set to store, unless the setting is given.
func (m *minioSources) fill(setting string, store func(value string), names ...string) {
	if name, value := m.get(names...); name != "" && !m.given(setting) && isSetting(m.s.Role, setting) {
		m.set[setting] = "by " + name
		store(value)
	}
}

func (m *minioSources) warn(format string, args ...any) {
	m.warnings = append(m.warnings, fmt.Sprintf(format, args...))
}

// drives returns the drive directories. If there are none, and the process would start in the mode
// with those of MINIO_VOLUMES, it returns these.
func (m *minioSources) drives() ([]string, error) {
	_, volumes := m.get("MINIO_VOLUMES")
	if len(m.s.Drives) > 0 || m.s.Role == GatewayRole || m.s.Compat == CompatAWS {
		return ExpandAll(m.s.Drives)
	}
	drives, err := ExpandAll(strings.Fields(volumes))
	if err != nil || !m.enabled(drives) {
		return nil, err
	}
	return drives, nil
}

// enabled reports whether a process with these drives starts in the mode.
func (m *minioSources) enabled(drives []string) bool {
	if m.s.Compat != "" || m.Inspect == nil || len(drives) == 0 {
		return m.s.Compat == CompatMinIO
	}
	state := m.Inspect(drives)
	return state == DrivesInMinIOMode || state == DrivesNew && m.automatic()
}

// automatic reports whether the settings enable the mode for a new store. MINIO_CONFIG_ENV_FILE
// does so even if the file is empty or unreadable. The file is meant to hold the root credentials,
// and a store that was created outside the mode would ignore them from then on.
func (m *minioSources) automatic() bool {
	s := m.s
	isSet := func(name string) bool { return m.vars[name] != "" }
	configured := slices.ContainsFunc(
		[]string{minioEnvFile, "MINIO_ROOT_USER", "MINIO_ROOT_USER_FILE", "MINIO_ACCESS_KEY", "MINIO_ACCESS_KEY_FILE"}, isSet)
	return s.Compat == "" && s.Role == ServerRole && !s.InCluster() && s.RootAccessKey == "" && s.RootSecretKey == "" &&
		(m.AsMinIO || configured)
}

// apply sets the drives and, if the process starts in the mode, the settings that MinIO's variables
// and flags specify. Ostraka's own settings take precedence.
func (m *minioSources) apply() (err error) {
	if m.s.Drives, err = m.drives(); err != nil {
		return err
	}
	if len(m.s.Drives) == 0 && m.automatic() { // The file probably sets MINIO_VOLUMES.
		if err := m.checkEnvFile(); err != nil {
			return err
		}
	}
	// A gateway or a joining node does not know the mode of its cluster yet. If it ignored this
	// variable, it could allow all origins.
	if _, origins := m.get(minioOrigins); origins != "" {
		m.s.CORSOrigins = splitList(origins)
		for _, origin := range m.s.CORSOrigins {
			if strings.ContainsAny(origin, `"'`) || strings.HasSuffix(origin, "/") {
				m.warn("%s lists %s, which matches no browser: remove the quotes or the trailing slash", minioOrigins, origin)
			}
		}
	}
	if err := m.applyWrappingKeys(); err != nil {
		return err
	}
	m.s.minioRestrictions = restrictingVariables(m.vars)
	if !m.enabled(m.s.Drives) {
		return m.reject()
	}
	if err := m.s.CheckMinIORestrictions(); err != nil {
		return err
	}
	m.s.MinIOEnv = m.vars
	if err := m.checkEnvFile(); err != nil {
		return err
	}
	if err := m.rootKeys(); err != nil {
		return err
	}
	m.network()
	if err := cmp.Or(m.certificates(), m.switches(), m.uploadExpiry()); err != nil {
		return err
	}
	m.flags()
	m.metrics()
	m.defaultBuckets()
	m.get("MINIO_OPTS", "MINIO_UPDATE") // Service files expand the first, and Ostraka never checks for updates.
	for _, name := range slices.Sorted(maps.Keys(m.vars)) {
		if !m.used[name] && !passedOn.MatchString(name) && !isWrappingVariable(name) {
			m.warn("%s is not supported and was ignored: %s", name, cmp.Or(minioAlternatives[name], "see docs/reference/minio-compatibility.md"))
		}
	}
	return nil
}

// reject handles MinIO's variables and flags in a process that does not start in the mode.
func (m *minioSources) reject() error {
	for _, name := range minioFlags {
		if m.Flags.Changed(name) {
			return errs.E("config.Load", errs.Invalid, "--"+name+" is a flag of MinIO, and requires --compat minio")
		}
	}
	if m.s.InCluster() {
		delete(m.vars, minioOrigins)
	}
	maps.DeleteFunc(m.vars, func(name string, _ Secret) bool { return isWrappingVariable(name) })
	if len(m.vars) > 0 {
		m.warn("ignoring %s, because MinIO's variables require --compat minio", strings.Join(slices.Sorted(maps.Keys(m.vars)), ", "))
	}
	return nil
}

// credential returns the first of the variables that is set, or the contents of the file that its
// _FILE form names. The file takes precedence if it exists.
func (m *minioSources) credential(names ...string) (value string, err error) {
	for _, name := range names {
		_, direct := m.get(name)
		_, file := m.get(name + "_FILE")
		if value != "" || file == "" {
			value = cmp.Or(value, direct)
			continue
		}
		text, err := readDecoded(file, m.Read)
		if errors.Is(err, fs.ErrNotExist) && !filepath.IsAbs(file) {
			text, err = readDecoded(filepath.Join(secretsDirectory, file), m.Read)
		}
		if err != nil && (direct == "" || !errors.Is(err, fs.ErrNotExist)) {
			return "", &errs.Error{Op: "config.Load", Kind: errs.Invalid, Msg: "cannot read the file specified by " + name + "_FILE", Err: err}
		}
		if value = cmp.Or(strings.TrimSpace(string(text)), direct); value == "" {
			return "", errs.E("config.Load", errs.Invalid, "the file specified by "+name+"_FILE is empty")
		}
	}
	return value, nil
}

func (m *minioSources) rootKeys() error {
	bad := func(format string, args ...any) error {
		return errs.E("config.Load", errs.Invalid, fmt.Sprintf(format, args...))
	}
	user, err := m.credential("MINIO_ROOT_USER", "MINIO_ACCESS_KEY")
	if err != nil {
		return err
	}
	password, err := m.credential("MINIO_ROOT_PASSWORD", "MINIO_SECRET_KEY")
	userName, passwordName := "MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"
	if m.vars[userName]+m.vars[userName+"_FILE"]+m.vars[passwordName]+m.vars[passwordName+"_FILE"] == "" {
		userName, passwordName = "MINIO_ACCESS_KEY", "MINIO_SECRET_KEY"
	}
	switch {
	case err != nil:
		return err
	case user == "" && password == "":
		if (m.AsMinIO || m.vars[minioEnvFile] != "") && m.s.RootAccessKey == "" && !m.s.InCluster() {
			m.warn("MINIO_ROOT_USER and MINIO_ROOT_PASSWORD are not set, so the root credentials are random, and minioadmin does not work: " +
				"set both variables, and restart the server")
		}
		return nil
	case m.s.RootAccessKey != "" || m.s.RootSecretKey != "":
		m.warn("%s and %s were ignored, because root-access-key and root-secret-key take precedence", userName, passwordName)
		return nil
	case user == "" || password == "":
		return bad("%s and %s must be set together", userName, passwordName)
	case len(password) < MinSecretKey || len(password) > MaxSecretKey || strings.ContainsFunc(password, unicode.IsControl):
		return bad("%s must have %d to %d characters, and no control characters", passwordName, MinSecretKey, MaxSecretKey)
	}
	// Only the user is checked here, because MinIO's passwords can contain spaces and any letters.
	if err := CheckKeys(user, strings.Repeat("x", MinSecretKey)); err != nil {
		return bad("%s is invalid: %s", userName, errs.Public(err))
	}
	if IsWellKnownPassword(user, password) {
		m.warn("%s is a well-known default or equals the user name; change it before others can reach this server", passwordName)
	}
	if m.vars[minioEnvFile] != "" && strings.Contains(password, " #") && !slices.Contains(m.Environ, passwordName+"="+password) {
		m.warn(`%s contains " #": as on MinIO, a comment after a value in %s is part of the value`, passwordName, minioEnvFile)
	}
	m.s.RootAccessKey, m.s.RootSecretKey, m.s.minioRoot = user, Secret(password), true
	return nil
}

// MinIORootUser returns the root access key ID if MinIO's variables specify it, and otherwise "".
func (s *Server) MinIORootUser() string {
	if !s.minioRoot {
		return ""
	}
	return s.RootAccessKey
}

func (m *minioSources) network() {
	s := m.s
	// The container image sets OSTRAKA_ADDRESS to MinIO's default, which must not hide MINIO_ADDRESS.
	if s.Address == minioAddress && m.set["address"] == "by "+EnvPrefix+"ADDRESS" {
		delete(m.set, "address")
	} else if s.minioRoot && !m.given("address") {
		// Only a process that is configured like MinIO gets this default. Otherwise, turning the mode
		// on would expose other processes of the cluster to the network at their next start.
		s.Address = minioAddress
	}
	m.fill("address", func(v string) { s.Address = v }, "MINIO_ADDRESS")
	m.fill("console-address", func(v string) { s.ConsoleAddress = v }, "MINIO_CONSOLE_ADDRESS")
	m.fill("region", func(v string) { s.Region = v }, "MINIO_SITE_REGION", "MINIO_REGION", "MINIO_REGION_NAME")
	m.fill("domain", func(v string) { s.Domains = splitList(v) }, "MINIO_DOMAIN")
	m.fill("public-host", func(v string) { s.PublicHosts = []string{v} }, "MINIO_SERVER_URL")
	m.fill("console-url", func(v string) {
		trial := Front{PublicHosts: s.PublicHosts, ConsoleURL: v}
		if err := trial.checkFront(); err != nil {
			m.warn("MINIO_BROWSER_REDIRECT_URL was ignored: %s (MINIO_BROWSER_REDIRECT_URL sets --console-url, and MINIO_SERVER_URL sets --public-host)", errs.Public(err))
			return
		}
		s.ConsoleURL = v
	}, "MINIO_BROWSER_REDIRECT_URL")
}

// certificates enables HTTPS if MinIO's certificate directory contains a certificate.
func (m *minioSources) certificates() error {
	dir, _ := m.Flags.GetString("certs-dir") // Empty if the role has no such flag.
	given := dir != ""
	if i := slices.IndexFunc(m.Environ, func(e string) bool { return strings.HasPrefix(e, "HOME=") }); !given && m.s.minioRoot && i >= 0 {
		dir = filepath.Join(strings.TrimPrefix(m.Environ[i], "HOME="), ".minio", "certs")
	}
	if dir == "" {
		return nil
	}
	m.warnOfIgnoredCertificates(dir)
	if m.s.TLS() {
		return nil
	}
	cert := filepath.Join(dir, "public.crt")
	switch _, err := m.Read(cert); {
	case err == nil:
		m.s.TLSCert, m.s.TLSKey = cert, filepath.Join(dir, "private.key")
	case given && errors.Is(err, fs.ErrNotExist):
		m.warn("serving HTTP without TLS, because --certs-dir has no public.crt")
	case given:
		return &errs.Error{Op: "config.Load", Kind: errs.Invalid, Msg: "cannot read the certificate in --certs-dir", Err: err}
	}
	return nil
}

// warnOfIgnoredCertificates warns of the certificates in the subdirectories of dir. MinIO trusts the
// files in CAs, and serves the certificate in any other subdirectory for its host names.
func (m *minioSources) warnOfIgnoredCertificates(dir string) {
	if m.ReadDir == nil {
		return
	}
	entries, _ := m.ReadDir(dir) // The directory is optional.
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		files, _ := m.ReadDir(path) // This also follows links, and fails for a file.
		isCertificate := func(file fs.DirEntry) bool { return file.Name() == "public.crt" }
		switch {
		case strings.HasPrefix(entry.Name(), ".."): // Kubernetes keeps the files of a mounted secret there.
		case entry.Name() == "CAs" && len(files) > 0:
			m.warn("the CA certificates in %q were ignored: to trust them, add them to the system's certificates, or set SSL_CERT_DIR on Linux", path)
		case slices.ContainsFunc(files, isCertificate):
			m.warn("the certificate in %q was ignored, because the server uses only one: put a certificate for all host names in %q", path, dir)
		}
	}
}

// switches applies the variables whose values are on or off.
func (m *minioSources) switches() error {
	for name, apply := range map[string]func(on bool){
		"MINIO_BROWSER": func(on bool) {
			if !on { // As in MinIO, this overrides --console-address.
				m.s.ConsoleAddress = ConsoleOff
			}
		},
		"MINIO_KMS_AUTO_ENCRYPTION": func(on bool) {
			if !m.given("encrypt-buckets") {
				m.s.EncryptBuckets = on
			}
		},
	} {
		if _, value := m.get(name); value != "" {
			on, err := ParseSwitch(value)
			if err != nil {
				return errs.E("config.Load", errs.Invalid, fmt.Sprintf("%s must be on or off, not %q", name, value))
			}
			apply(on)
		}
	}
	return nil
}

// metrics applies MINIO_PROMETHEUS_AUTH_TYPE. It always warns, because scrapers need another path.
func (m *minioSources) metrics() {
	name, value := m.get("MINIO_PROMETHEUS_AUTH_TYPE")
	switch {
	case name == "":
	case !strings.EqualFold(value, "public"):
		m.warn("%s=%s is not supported and was ignored: set --metrics-token-file, and scrape /-/metrics", name, value)
	case m.given("public-metrics") || m.s.restrictsMetrics():
		m.warn("%s was ignored, because another setting controls access to /-/metrics", name)
	default:
		m.s.PublicMetrics = true
		m.warn("%s makes the metrics public, but at /-/metrics instead of MinIO's paths", name)
	}
}

// uploadExpiry applies the variables about abandoned multipart uploads.
func (m *minioSources) uploadExpiry() error {
	const prefix = "MINIO_API_STALE_UPLOADS_"
	for name, to := range map[string]*time.Duration{prefix + "EXPIRY": &m.s.UploadExpiry, prefix + "CLEANUP_INTERVAL": &m.s.UploadCheckInterval} {
		_, value := m.get(name)
		d, err := duration.Parse(value)
		switch {
		case value == "":
		case value == "off" && to == &m.s.UploadExpiry:
			*to = -1
		case err != nil || d < time.Second:
			return errs.E("config.Load", errs.Invalid, fmt.Sprintf("%s must be a duration of at least one second, such as 48h, not %q", name, value))
		default:
			*to = d
		}
	}
	return nil
}

func (m *minioSources) flags() {
	m.s.MinIORandomETags, _ = m.Flags.GetBool("no-compat")
	m.s.MinIOIdleTimeout, _ = m.Flags.GetDuration("idle-timeout")
	if m.s.Quiet, _ = m.Flags.GetBool("quiet"); m.s.Quiet && !m.given("log-level") {
		m.s.LogLevel = "warn"
	}
	if on, _ := m.Flags.GetBool("json"); on && !m.given("log-format") {
		m.s.LogFormat = "json"
	}
	for _, name := range []string{"anonymous", "config-dir", "ftp", "sftp"} {
		if m.Flags.Changed(name) {
			m.warn("--%s is not supported and was ignored", name)
		}
	}
}

// rejectPoolURL returns an error if a drive argument is the URL of a MinIO server pool.
func rejectPoolURL(drive string) error {
	if !strings.HasPrefix(drive, "http://") && !strings.HasPrefix(drive, "https://") {
		return nil
	}
	return errs.E("config.Load", errs.Invalid, fmt.Sprintf("%q is a MinIO server pool, but drives must be local directories; nothing was changed. "+
		"Start each node with its own empty drives and --node-address (docs/getting-started/first-cluster.md), "+
		"then copy the data with `ostraka admin import` (docs/guides/migrating-from-minio.md)", drive))
}
