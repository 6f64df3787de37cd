// Package config defines the settings of `ostraka server`, `gateway` and `node`: their names,
// defaults, help texts and limits. In order of precedence, values come from flags, the environment
// (OSTRAKA_…), the YAML file given by --config, and the defaults. A setting has the same name in
// every source: --cache-size is OSTRAKA_CACHE_SIZE and `cache-size:`.
//
// The caller supplies the environment and reads files. This package starts nothing and prints
// nothing. An unknown setting in the file or an invalid value is an error that names the setting.
// Unknown OSTRAKA_ variables cause only a warning, because orchestrators inject such variables for
// a service named ostraka.
package config

import (
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/knadh/koanf/providers/confmap"
	"github.com/knadh/koanf/providers/rawbytes"
	"github.com/knadh/koanf/v2"
	"github.com/spf13/pflag"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/kube"
)

// EnvPrefix is the prefix of the program's environment variables.
const EnvPrefix = "OSTRAKA_"

// TestingEnv is the variable that must be "yes" to enable the unsafe test settings.
const TestingEnv = "OSTRAKA_UNSAFE_TESTING"

// Length limits of root credentials, chosen to work with common S3 clients.
const (
	MinAccessKey = 3
	MaxAccessKey = 128
	MinSecretKey = 8
	// MinNewSecretKey applies to new deployments and replacement secrets. Existing shorter secrets
	// remain valid.
	MinNewSecretKey = 16
	MaxSecretKey    = 128
)

// Server contains all settings of `ostraka server`, `gateway` and `node`.
type Server struct {
	// Role identifies the command that runs.
	Role    Role `koanf:"-"`
	Cluster `koanf:",squash"`
	Front   `koanf:",squash"`
	Tracing `koanf:",squash"`
	Alerts  `koanf:",squash"`

	Drives         []string `koanf:"drives"`
	Address        string   `koanf:"address"`
	Region         string   `koanf:"region"`
	Domains        []string `koanf:"domain"`
	WebsiteDomains []string `koanf:"website-domain"`
	SigV2          bool     `koanf:"sigv2"` // Accept Signature Version 2.
	// Accept Signature Version 2 in presigned object URLs.
	SigV2Presigned bool `koanf:"sigv2-presigned"`
	// SigV2Disabled is true if sigv2 or sigv2-presigned is explicitly false. MinIO compatibility mode
	// then does not accept Signature Version 2 in the Authorization header.
	SigV2Disabled bool `koanf:"-"`
	// RegionConfigured is true if Region comes from a setting or from one of MinIO's variables.
	RegionConfigured bool `koanf:"-"`
	// IcebergInsecureOAuth accepts the OAuth2 client secrets of Iceberg clients over plain HTTP.
	IcebergInsecureOAuth bool `koanf:"iceberg-insecure-oauth"`
	// OpenBuckets makes new buckets allow ACLs and public access.
	OpenBuckets    bool   `koanf:"open-buckets"`
	QuickETags     bool   `koanf:"quick-etags"`     // Skip MD5 for single-part uploads.
	EncryptBuckets bool   `koanf:"encrypt-buckets"` // New buckets encrypt by default.
	Profile        string `koanf:"profile"`         // If empty, chosen by drive count.
	RRSProfile     string `koanf:"rrs-profile"`     // If empty, derived from Profile.
	// ClassProfile lists the erasure profiles of storage classes as CLASS=K+M, separated by commas
	// or spaces.
	ClassProfile string `koanf:"class-profile"`
	TLSCert      string `koanf:"tls-cert"`
	TLSKey       string `koanf:"tls-key"`
	// Generate the certificate and key files if they are missing.
	TLSSelfSigned     bool          `koanf:"tls-self-signed"`
	ACMENames         []string      `koanf:"acme-name"`      // Host names for the ACME certificate.
	ACMEDirectory     string        `koanf:"acme-directory"` // CA URL. If empty, Let's Encrypt.
	ACMEEmail         string        `koanf:"acme-email"`
	CacheSize         Size          `koanf:"cache-size"`
	MemoryLimit       Size          `koanf:"memory-limit"`        // If zero, based on the machine's memory.
	MetadataCacheSize Size          `koanf:"metadata-cache-size"` // If zero, based on the memory and CPUs.
	LogLevel          string        `koanf:"log-level"`
	LogFormat         string        `koanf:"log-format"`
	ShutdownTimeout   time.Duration `koanf:"shutdown-timeout"`
	// StateDirectory is an optional directory, outside the drives, for the marker files that detect
	// unmounted disks.
	StateDirectory string `koanf:"state-directory"`
	// MarkerDirectory is the user's directory for those markers. It is empty if StateDirectory is set.
	MarkerDirectory string `koanf:"-"`
	// MetadataDirs lists optional directories, on other disks, for the drives' metadata databases.
	MetadataDirs []string `koanf:"metadata-dir"`
	// AcceptMetadataRisk allows a setup in which the loss of one metadata disk loses data.
	AcceptMetadataRisk bool `koanf:"accept-metadata-risk"`
	// AcceptUpgradeRisks lets the start raise an old cluster version even if that does harm.
	AcceptUpgradeRisks bool `koanf:"accept-upgrade-risks"`
	// Spares lists the hot spares: empty directories that replace a drive once it has failed for SpareAfter.
	Spares     []string      `koanf:"spare"`
	SpareAfter time.Duration `koanf:"spare-after"`
	// MasterKeyFile is the file that stores the master keys. If it is empty, the keys are stored on
	// the drives.
	MasterKeyFile string `koanf:"master-key-file"`
	Apply         string `koanf:"apply"` // Optional state file.
	// BackupDir, if set, receives backups of the control plane, encrypted to the age keys in BackupRecipients.
	BackupDir        string   `koanf:"backup-dir"`
	BackupRecipients []string `koanf:"backup-recipient"`
	// Buckets lists the buckets to create at startup, as NAME or NAME:public. See StartupBuckets.
	Buckets []string `koanf:"buckets"`
	// Format empty directories even if they used to contain drives.
	NewStore       bool   `koanf:"new-store"`
	KMSFile        string `koanf:"kms-file"`        // Optional KMS configuration.
	LDAPFile       string `koanf:"ldap-file"`       // Optional LDAP configuration.
	PrivateIssuers bool   `koanf:"private-issuers"` // Allow private and HTTP OIDC issuers.
	// KubernetesIssuer makes the server fetch the keys of its own Kubernetes cluster from the API server.
	KubernetesIssuer bool   `koanf:"kubernetes-issuer"`
	KubernetesAPI    string `koanf:"-"` // host:port of the API server, from the pod's environment
	// Time to keep serving after SIGTERM while the readiness check fails.
	ShutdownDelay time.Duration `koanf:"shutdown-delay"`

	// Compat selects the compatibility mode of the cluster: CompatAWS or CompatMinIO. If it is
	// empty, the stored mode stays in effect.
	Compat string `koanf:"compat"`
	// MinIODefaults is "on" or "off". If it is empty, the stored setting stays in effect.
	MinIODefaults string `koanf:"minio-defaults"`
	// UploadExpiry and UploadCheckInterval come from MinIO's variables. Zero selects the default. If
	// UploadExpiry is negative, uploads do not expire.
	UploadExpiry        time.Duration `koanf:"-"`
	UploadCheckInterval time.Duration `koanf:"-"`
	// ConvertSkipUnreadable lets the conversion of a MinIO volume continue without unreadable objects.
	ConvertSkipUnreadable bool `koanf:"convert-skip-unreadable"`
	// ConvertFormatDrives lists the drive paths that a conversion may use although they hold no MinIO drive.
	ConvertFormatDrives []string `koanf:"convert-format-drive"`
	// ConvertIgnoreUnknownFields lets a conversion drop the fields that a fork of MinIO has added.
	ConvertIgnoreUnknownFields bool `koanf:"convert-ignore-unknown-fields"`
	// ConvertDeleteMinIOFiles makes a conversion delete MinIO's files as it proceeds.
	ConvertDeleteMinIOFiles bool `koanf:"convert-delete-minio-files"`
	// ConvertIgnoreChanges identifies the changes of a converted volume despite which the server
	// starts.
	ConvertIgnoreChanges string `koanf:"convert-ignore-changes"`
	// MinIORandomETags is set by MinIO's --no-compat flag. The ETags of its volume are then no digests.
	MinIORandomETags bool `koanf:"-"`
	// MinIOIdleTimeout is the value of MinIO's --idle-timeout flag, or zero.
	MinIOIdleTimeout time.Duration `koanf:"-"`
	// WrappingKeys come from MINIO_KMS_SECRET_KEY. MasterKeyFile takes precedence.
	WrappingKeys WrappingKeys `koanf:"-"`
	// MinIOEnv contains the MINIO_ variables of the environment that are not empty, by name. It is
	// nil unless the process starts in MinIO compatibility mode.
	MinIOEnv map[string]Secret `koanf:"-"`
	// CORSOrigins lists the origin patterns of MINIO_API_CORS_ALLOW_ORIGIN. They apply while the
	// cluster is in MinIO compatibility mode. It is nil if the variable is not set.
	CORSOrigins  []string        `koanf:"-"`
	minioBuckets []StartupBucket `koanf:"-"` // from MINIO_DEFAULT_BUCKETS
	// minioRestrictions lists the variables for CheckMinIORestrictions, also outside the mode.
	minioRestrictions []string `koanf:"-"`
	// Quiet suppresses the startup banner. It is set by MinIO's --quiet flag.
	Quiet     bool `koanf:"-"`
	minioRoot bool `koanf:"-"` // The root keys come from MinIO's variables, and have been validated.

	// Optional second listener for health checks, metrics and the admin API.
	OperatorAddress  string `koanf:"operator-address"`
	MetricsTokenFile string `koanf:"metrics-token-file"` // Protects metrics and readiness details.
	PublicMetrics    bool   `koanf:"public-metrics"`     // Serves them to other machines without a token.
	// Name of the --config file, if it contains the root secret key or the URLs of alerts.
	SecretsFrom string `koanf:"-"`

	// RootAccessKey and RootSecretKey have no flags, because every local user can see command-line
	// arguments. Either both are set or neither is.
	RootAccessKey string `koanf:"root-access-key"`
	RootSecretKey Secret `koanf:"root-secret-key"`

	// The following settings exist only for the project's tests. Zero selects the production value.
	TestMinPartSize Size `koanf:"unsafe-test-min-part-size"`
	TestChunkSize   Size `koanf:"unsafe-test-chunk-size"`
	// TestPatience is how long a client may stall.
	TestPatience time.Duration `koanf:"unsafe-test-patience"`
	// TestClock is the name of a file that contains a clock offset for certificate validation, such
	// as -336h.
	TestClock string `koanf:"unsafe-test-clock"`
	// TestSnapshotAfter is the number of control plane changes between snapshots. If set, snapshots
	// are taken within seconds.
	TestSnapshotAfter int `koanf:"unsafe-test-snapshot-after"`
	// TestDay is the length of a day for lifecycle rules, in whole seconds. It is also the
	// delay of the check that follows an import.
	TestDay time.Duration `koanf:"unsafe-test-day"`
	// TestGrace sets both how long deleted data remains available to readers and the interval
	// between garbage collection and repair passes.
	TestGrace time.Duration `koanf:"unsafe-test-grace"`
	// TestOrphanAge sets both the age at which an unreferenced shard counts as an orphan and the
	// interval between orphan and tombstone collection passes.
	TestOrphanAge time.Duration `koanf:"unsafe-test-orphan-age"`
	// TestQuietPeriod has no flag. It replaces the time without writes after which a conversion takes
	// MinIO to be stopped.
	TestQuietPeriod time.Duration `koanf:"-"`
	// TestNetwork and TestLayoutBits have no flags. They let a simulation replace the network, and
	// create a store with fewer partitions.
	TestNetwork    Network `koanf:"-"`
	TestLayoutBits uint8   `koanf:"-"`
}

// unsafeTest lists the settings that only tests may use.
var unsafeTest = []string{"unsafe-test-min-part-size", "unsafe-test-chunk-size", "unsafe-test-patience", "unsafe-test-snapshot-after", "unsafe-test-clock", "unsafe-test-day",
	"unsafe-test-grace", "unsafe-test-orphan-age"}

// Secret is a string that is redacted when printed or logged.
type Secret string

// String hides the secret from logs and %v.
func (s Secret) String() string {
	if s == "" {
		return ""
	}
	return "[hidden]"
}

// GoString hides the secret from %#v.
func (s Secret) GoString() string { return s.String() }

// LogValue hides the secret from slog.
func (s Secret) LogValue() slog.Value { return slog.StringValue(s.String()) }

// defaults contains the default values of settings.
var defaults = map[string]any{
	"address":          "127.0.0.1:9000",
	"region":           "us-east-1",
	"cache-size":       "64MiB",
	"log-level":        "info",
	"log-format":       "text",
	"shutdown-timeout": "30s",
	"sigv2-presigned":  true,
	"shutdown-delay":   "5s",
}

// withoutFlag lists the settings that are available only in the environment and the file.
var withoutFlag = []string{"drives", "root-access-key", "root-secret-key"}

// outside lists the OSTRAKA_ variables that are not server settings, such as those of the admin and
// bench commands.
var outside = map[string]bool{
	EnvPrefix + "CONFIG": true, TestingEnv: true, EnvPrefix + "ENDPOINT": true, EnvPrefix + "CA": true,
	EnvPrefix + "ACCESS_KEY": true, EnvPrefix + "SECRET_KEY": true, EnvPrefix + "SERVER_DRIVE": true,
	// By convention, service files pass extra arguments in these variables.
	EnvPrefix + "OPTS": true, EnvPrefix + "VOLUMES": true,
}

// AddFlags defines a role's flags on fs. The help text shows the defaults, but the flags do not
// apply them. Load does that, so that the environment and the file take precedence over defaults.
func AddFlags(fs *pflag.FlagSet, role Role) {
	text := func(name, value string) string {
		if d, ok := defaults[name]; ok {
			return fmt.Sprintf("%s (default %v)", value, d)
		}
		return value
	}
	address := "`HOST:PORT` for the S3 API; :9000 listens on all interfaces"
	if role == NodeRole {
		address = "`HOST:PORT` for health checks, metrics and the admin API; :9000 listens on all interfaces"
	}
	for _, f := range []struct{ name, usage string }{
		{"address", address},
		{"region", "`REGION` of buckets and request signatures"},
		{"minio-defaults", "`on` or off, stored for the whole cluster: in MinIO mode, abort abandoned multipart uploads and ignore a key's leading slash " +
			"(default: on for a store that is created in the mode)"},
		{"compat", "compatibility `MODE`, stored for the whole cluster. The value minio accepts MinIO's environment variables, flags and mc admin calls, and implies " +
			"--open-buckets, except that ACLs grant nothing. The value aws turns MinIO mode off. If you omit this flag, an existing deployment keeps its mode, " +
			"and a new standalone server uses minio if MINIO_ROOT_USER or MINIO_ACCESS_KEY is set, or if the program is named minio"},
		{"profile", "erasure profile of a new deployment, as `K+M` data and parity shards, such as 2+2 (default: based on the number of drives)"},
		{"rrs-profile", "erasure profile (`K+M`) of the REDUCED_REDUNDANCY storage class (default: one parity shard fewer than --profile)"},
		{"class-profile", "erasure profiles of other storage classes, as `CLASS=K+M`, such as STANDARD_IA=4+2,GLACIER_IR=6+2. Unlisted classes use " +
			"the STANDARD profile; CLASS=default returns a class to that profile. The setting applies to the whole cluster, " +
			"so set it on only one node, or to the same value on all nodes"},
		{"tls-cert", "PEM `FILE` containing the certificate chain; enables HTTPS. The server reloads the file when it changes"},
		{"tls-key", "PEM `FILE` containing the private key for --tls-cert"},
		{"cache-size", "`SIZE` of the memory cache for decoded blocks of object data, such as 256MiB; 0 disables it"},
		{"memory-limit", "soft memory limit (`SIZE`), excluding --cache-size. Half is for the Go heap (GOMEMLIMIT overrides this), and half for " +
			"object data in flight. Transfers wait if no memory is left for object data (default: a quarter of the machine's memory for the heap, and two fifths for object data)"},
		{"metadata-cache-size", "`SIZE` of the block cache and write buffers of all metadata databases, at most half of the Go heap " +
			"(default: based on the memory, CPUs and drives)"},
		{"log-level", "log `LEVEL`: debug, info, warn or error"},
		{"log-format", "log `FORMAT`: text or json"},
		{"operator-address", "additional `HOST:PORT` for health checks, metrics and the admin API; if set, --address no longer serves metrics or readiness details"},
		{"metrics-token-file", "`FILE` containing a token that clients must send (Authorization: Bearer TOKEN) to read metrics and readiness details"},
		{"shutdown-delay", "`TIME` to keep serving after SIGTERM. During this delay /-/ready fails, so that load balancers stop sending requests. There is no delay if no client polls /-/ready"},
		{"shutdown-timeout", "`TIME` to wait for running requests to finish during shutdown"},
	} {
		if role.has(f.name) {
			fs.String(f.name, "", text(f.name, f.usage))
		}
	}
	addSwitch(fs, "public-metrics", false, "let any client that connects without a proxy read metrics and readiness details. "+
		"By default, only loopback clients can, unless you set --metrics-token-file or --operator-address")
	addSwitch(fs, "tls-self-signed", false, "generate a self-signed certificate and serve HTTPS with it. If the --tls-cert and --tls-key files already exist, they are used instead")
	if role == ServerRole {
		fs.StringSlice("acme-name", nil, "obtain and renew a certificate for this host `NAME` from Let's Encrypt or --acme-directory. By setting this flag, you accept the CA's terms "+
			"of service. The CA must be able to reach this server on port 443. Repeatable")
		fs.String("acme-directory", "", "directory `URL` of an ACME certificate authority other than Let's Encrypt")
		fs.String("acme-email", "", "contact email `ADDRESS` for the ACME account")
	}
	if role != GatewayRole {
		fs.String("state-directory", "", "`DIRECTORY` outside the drives in which the server records which paths contain drives, "+
			"so that it does not mistake an unmounted disk for a new, empty drive (default: $STATE_DIRECTORY, set by systemd). "+
			"Without one, it records them in $XDG_STATE_HOME/ostraka/markers or ~/.local/state/ostraka/markers")
		fs.StringSlice("metadata-dir", nil, "`DIRECTORY` on an SSD for the drives' metadata; repeatable, and accepts ranges such as /mnt/ssd{1...3}. "+
			"New drives are assigned to the directories round-robin. To move the metadata of existing drives, see ostraka move-metadata "+
			"(default: each drive stores its own metadata)")
		addSwitch(fs, "accept-upgrade-risks", false, "raise the cluster version of an old store even if that extends retentions, or lets policies allow replicas. "+
			"A start without this flag lists what is affected")
		addSwitch(fs, "accept-metadata-risk", false, "proceed even if the failure of one --metadata-dir disk would cause data loss. "+
			"Use this if the disk is mirrored, for example")
		fs.StringSlice("spare", nil, "empty `DIRECTORY` onto which this node automatically rebuilds a failed drive (a hot spare); "+
			"repeatable, and accepts ranges such as /mnt/spare{1...2}")
		fs.String("spare-after", "", "`TIME` for which a drive must have failed before a --spare replaces it; 0 selects the default (default: 30m)")
		fs.String("master-key-file", "", "store the master keys in `FILE`, so that a stolen disk does not expose them; a new deployment creates the file if missing "+
			"(default: store the keys on every drive)")
		fs.String("backup-dir", "", "write an encrypted backup of users, keys and settings to this existing `DIRECTORY` after changes")
		fs.StringSlice("backup-recipient", nil, "age public `KEY` to which the files in --backup-dir are encrypted; can be repeated")
		fs.String("ldap-file", "", "YAML `FILE` that configures LDAP sign-in and maps groups to roles; must be the same on every node")
		fs.String("kms-file", "", "YAML `FILE` that configures an external KMS (Vault, OpenBao or AWS KMS) for object encryption; must be the same on every node")
		addSwitch(fs, "kubernetes-issuer", false, "verify Kubernetes service account tokens with keys from the Kubernetes API server. "+
			"Ostraka must run in a pod, and uses that pod's service account to fetch the keys")
		addSwitch(fs, "private-issuers", false, "allow OpenID Connect providers on private addresses or without HTTPS. The administrator of any account can then "+
			"make the server send requests to such addresses")
		fs.String("apply", "", "apply this YAML state `FILE` of users, policies and buckets at startup, "+
			"when it or one of its secret files changes, and on SIGHUP; items that it does not mention are kept")
		fs.StringSlice("buckets", nil, "create the buckets in this comma-separated `LIST` at startup, such as uploads,assets:public. "+
			"The suffix :public allows anonymous downloads from a new bucket. Existing buckets are never changed or deleted")
		addSwitch(fs, "new-store", false, "format empty directories that used to contain drives, and abandon the old data. "+
			"Directories that still contain a drive are never formatted")
	}
	if role != NodeRole {
		fs.StringSlice("domain", nil, "base `DOMAIN` for virtual-hosted-style requests (BUCKET.DOMAIN); repeatable")
		fs.StringSlice("website-domain", nil, "serve buckets as websites at BUCKET.`DOMAIN`. Requests to DOMAIN itself are served from the bucket whose name is DOMAIN. Repeatable")
		addSwitch(fs, "sigv2", false, "accept the obsolete Signature Version 2 for all requests. Version 2 uses SHA-1 and leaves the body and most query parameters unsigned, "+
			"so anyone who intercepts a request or presigned URL can change those unsigned parts. "+
			"MinIO compatibility mode accepts Version 2 in the Authorization header unless you set this or sigv2-presigned to false")
		addSwitch(fs, "sigv2-presigned", true, "accept Signature Version 2 in upload forms and in presigned URLs that read or write one object. By default, boto3, aws CLI version 1 "+
			"and s3cmd generate such signatures. Set to false to reject them")
		addSwitch(fs, "iceberg-insecure-oauth", false, "accept OAuth2 requests to the Iceberg catalog over plain HTTP from other machines. "+
			"These requests contain a secret key, which anyone on the network path can then read")
		addSwitch(fs, "open-buckets", false, "create buckets with ACLs enabled and without a public access block, as AWS did until 2023. A bucket stays private until an ACL or policy grants access. "+
			"This flag also makes some S3 responses follow Ceph and MinIO instead of AWS")
		addSwitch(fs, "quick-etags", false, "compute the ETags of single-part uploads with a fast checksum instead of MD5. Computing MD5 otherwise dominates the CPU cost of large uploads. "+
			"The resulting ETags end in -1, like multipart ETags, so that clients do not treat them as MD5")
		addSwitch(fs, "encrypt-buckets", false, "enable SSE-S3 default encryption on new buckets, as AWS has done since 2023; without this flag, you can still enable encryption per bucket")
	}
	addFrontFlags(fs, role)
	addTracingFlags(fs, role)
	addAlertFlags(fs, role)
	addClusterFlags(fs, role)
	if role == ServerRole {
		addMinIOFlags(fs)
	}
	fs.String("config", "", "YAML configuration `FILE`, with the flag names as keys")
	for _, hidden := range unsafeTest {
		fs.String(hidden, "", "for the project's own tests only")
		// This cannot fail, because the flag was just defined.
		if err := fs.MarkHidden(hidden); err != nil {
			panic(err)
		}
	}
}

// Sources contains all inputs from which settings are loaded.
type Sources struct {
	Role    Role                              // If empty, ServerRole.
	Flags   *pflag.FlagSet                    // Optional. Defined by AddFlags and parsed.
	Environ []string                          // NAME=value pairs, as from os.Environ.
	Read    func(name string) ([]byte, error) // Reads the --config file.
	Args    []string                          // Drives, before range expansion.
	// ReadDir lists MinIO's certificate directory. It is optional, and used only for warnings.
	ReadDir func(name string) ([]fs.DirEntry, error)
	// Inspect examines the drive directories. If it is nil, only the compat setting enables MinIO
	// compatibility mode.
	Inspect func(drives []string) DriveState
	// AsMinIO is true if the program was started under one of MinIO's names. A new standalone store
	// then starts in MinIO compatibility mode even without MinIO's root credentials.
	AsMinIO bool
	// Home, if set, returns the user's home directory, in case Environ has none.
	Home func() string
}

// Load merges the sources and validates the result. It also returns warnings for the caller to log.
func Load(src Sources) (*Server, []string, error) {
	set := origins{}
	s, env, warnings, err := merge(src, set)
	if err != nil {
		return nil, nil, err
	}
	if err := checkStrayURLs(src); err != nil {
		return nil, nil, err
	}
	if len(src.Args) > 0 {
		s.Drives = src.Args
	}
	if s.StateDirectory == "" && s.Role != GatewayRole {
		s.StateDirectory = stateDirectory(src.Environ)
	}
	if s.StateDirectory == "" && s.Role != GatewayRole {
		s.MarkerDirectory = markerDirectory(src)
	}
	minio := readMinIOSources(src, s, set)
	if err := minio.apply(); err != nil {
		return nil, nil, err
	}
	warnings = append(warnings, minio.warnings...)
	s.RegionConfigured = minio.given("region")
	s.placeSelfSigned()
	s.KubernetesAPI = kube.Address(src.Environ)
	traces, err := s.readTraces(src.Environ)
	if err != nil {
		return nil, nil, set.refusal(err)
	}
	warnings = append(warnings, traces...)
	if err := s.check(env[TestingEnv] == "yes"); err != nil {
		return nil, nil, set.refusal(err)
	}
	return s, warnings, nil
}

// Defaults returns the default settings of a role.
func Defaults(role Role) (*Server, error) {
	s, _, _, err := merge(Sources{Role: role}, origins{})
	return s, err
}

// Check validates the settings.
func (s *Server) Check() error { return s.check(false) }

// merge combines the settings from all sources, validating only names and syntax. It records where
// each setting came from in the set argument.
func merge(src Sources, set origins) (*Server, map[string]string, []string, error) {
	const op = "config.Load"
	if src.Role == "" {
		src.Role = ServerRole
	}
	env := map[string]string{}
	for _, e := range src.Environ {
		if name, value, ok := strings.Cut(e, "="); ok && strings.HasPrefix(name, EnvPrefix) {
			env[name] = value
		}
	}
	k := koanf.New("\x00") // Settings are not nested, so use a delimiter that no name contains.
	if err := k.Load(confmap.Provider(defaults, ""), nil); err != nil {
		return nil, nil, nil, errs.As(op, errs.Internal, err)
	}
	from, err := loadFile(k, src, env, set)
	if err != nil {
		return nil, nil, nil, err
	}
	warnings, err := loadEnv(k, env, src.Role, set)
	if err != nil {
		return nil, nil, nil, err
	}
	if src.Flags != nil {
		given := map[string]any{}
		src.Flags.Visit(func(f *pflag.Flag) {
			if !isSetting(src.Role, f.Name) {
				return
			}
			delete(set, f.Name)
			if list, ok := f.Value.(pflag.SliceValue); ok {
				given[f.Name] = list.GetSlice()
			} else {
				given[f.Name] = f.Value.String()
			}
		})
		if err := k.Load(confmap.Provider(given, ""), nil); err != nil {
			return nil, nil, nil, errs.As(op, errs.Internal, err)
		}
	}
	s := &Server{Role: src.Role, SecretsFrom: from}
	if err := set.read(k, s); err != nil {
		return nil, nil, nil, err
	}
	s.SigV2Disabled = !s.SigV2Presigned || !s.SigV2 && k.String("sigv2") != "" // An empty value means unset.
	return s, env, warnings, nil
}

// loadFile adds the settings from the file given by --config or OSTRAKA_CONFIG, if any. It returns
// the file's name if the file contains a secret.
func loadFile(k *koanf.Koanf, src Sources, env map[string]string, from origins) (secrets string, err error) {
	name := fileName(src.Flags, env[EnvPrefix+"CONFIG"])
	if name == "" {
		return "", nil
	}
	const op = "config.Load"
	raw, err := src.Read(name)
	if err != nil {
		return "", &errs.Error{Op: op, Kind: errs.Invalid, Msg: "cannot read the --config file", Err: err}
	}
	file := koanf.New("\x00")
	if err := file.Load(rawbytes.Provider(raw), textYAML{}); err != nil {
		return "", &errs.Error{Op: op, Kind: errs.Invalid, Msg: "the --config file is not valid YAML: " + name, Err: err}
	}
	for _, key := range file.Keys() {
		if !isSetting(src.Role, strings.ReplaceAll(key, "\x00", ".")) {
			return "", errs.E(op, errs.Invalid, fmt.Sprintf("%s: unknown setting %q; valid settings are %s",
				name, strings.ReplaceAll(key, "\x00", "."), strings.Join(settings(src.Role), ", ")))
		}
	}
	for _, key := range file.Keys() {
		from[key] = "in " + name
	}
	if file.Exists("root-secret-key") || file.Exists("alert-url") || file.Exists("heartbeat-url") {
		secrets = name
	}
	return secrets, k.Merge(file)
}

// loadEnv adds the settings from the environment, and returns a warning for each unknown variable.
func loadEnv(k *koanf.Koanf, env map[string]string, role Role, from origins) (warnings []string, err error) {
	set := map[string]any{}
	for name, value := range env {
		key := strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(name, EnvPrefix)), "_", "-")
		switch {
		case outside[name]:
		case !isSetting(role, key):
			warnings = append(warnings, name+" is not a known setting and was ignored")
		default:
			from[key] = "by " + name
			// Environment files written on Windows end in CRLF.
			value = strings.TrimRight(value, "\r\n")
			set[key] = value
			if key == "drives" {
				set[key] = strings.Fields(value)
			}
		}
	}
	sort.Strings(warnings)
	if err := k.Load(confmap.Provider(set, ""), nil); err != nil {
		return nil, errs.As("config.Load", errs.Internal, err)
	}
	return warnings, nil
}

// settings returns the sorted names of all settings that the file can contain.
func settings(role Role) []string {
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	AddFlags(fs, role)
	var names []string
	for _, name := range withoutFlag {
		if role.has(name) {
			names = append(names, name)
		}
	}
	fs.VisitAll(func(f *pflag.Flag) {
		if f.Name != "config" && !f.Hidden {
			names = append(names, f.Name)
		}
	})
	sort.Strings(names)
	return names
}

func isSetting(role Role, name string) bool {
	if slices.Contains(unsafeTest, name) {
		return true
	}
	for _, s := range settings(role) {
		if s == name {
			return true
		}
	}
	return false
}

// check validates the settings. If testing is true, it allows the unsafe test settings.
func (s *Server) check(testing bool) error {
	bad := func(format string, args ...any) error {
		return errs.E("config.Load", errs.Invalid, fmt.Sprintf(format, args...))
	}
	switch {
	case s.Role == GatewayRole && len(s.Drives) > 0:
		return bad("a gateway has no drives, but %q was specified; use `ostraka server` to serve S3 from local drives", s.Drives[0])
	case s.Role != GatewayRole && len(s.Drives) == 0:
		return bad("no drives specified; pass at least one directory, for example: ostraka server /mnt/d{1...4}")
	}
	if host, port, err := net.SplitHostPort(s.Address); err != nil || port == "" || strings.ContainsAny(host, " /") {
		return bad("address %q must be HOST:PORT", s.Address)
	}
	if s.Region == "" || strings.Trim(strings.ToLower(s.Region), "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
		return bad("region %q must contain only letters, digits and hyphens", s.Region)
	}
	if s.PublicMetrics && s.restrictsMetrics() {
		return bad("public-metrics conflicts with metrics-token-file and operator-address, which restrict the metrics: remove one of the settings")
	}
	if a := s.OperatorAddress; a != "" {
		if host, port, err := net.SplitHostPort(a); err != nil || port == "" || strings.ContainsAny(host, " /") {
			return bad("operator-address %q must be HOST:PORT", a)
		}
		if a == s.Address && !strings.HasSuffix(a, ":0") {
			return bad("operator-address must differ from the address setting (--address)")
		}
	}
	for name, domains := range map[string][]string{"domain": s.Domains, "website-domain": s.WebsiteDomains} {
		for _, d := range domains {
			if d == "" || strings.Trim(strings.ToLower(d), "abcdefghijklmnopqrstuvwxyz0123456789-.") != "" || strings.HasPrefix(d, ".") {
				return bad("%s %q must be a host name without a port or leading dot", name, d)
			}
		}
	}
	if s.MinIODefaults != "" && s.MinIODefaults != "on" && s.MinIODefaults != "off" {
		return bad("minio-defaults %q must be on or off", s.MinIODefaults)
	}
	if s.Compat != "" && s.Compat != CompatAWS && s.Compat != CompatMinIO {
		return bad("compat %q must be minio or aws", s.Compat)
	}
	if s.SigV2 && !s.SigV2Presigned {
		return bad("sigv2 conflicts with sigv2-presigned=false, because sigv2 also accepts Signature Version 2 in presigned URLs: remove one of the two settings")
	}
	for name, p := range map[string]string{"profile": s.Profile, "rrs-profile": s.RRSProfile} {
		if p == "" {
			continue
		}
		if _, _, err := ParseProfile(p); err != nil {
			return bad("%s %q must be K+M, such as 2+2, with K at least 1 and M at least 0", name, p)
		}
	}
	if len(s.ACMENames) > 0 && (s.TLSCert != "" || s.TLSKey != "" || s.TLSSelfSigned) {
		return bad("acme-name cannot be combined with tls-cert, tls-key or tls-self-signed")
	}
	for _, n := range s.ACMENames {
		if net.ParseIP(n) != nil || !strings.Contains(strings.Trim(n, "."), ".") || strings.ContainsAny(n, "*:/ ") {
			return bad("acme-name %q must be a fully qualified host name, such as s3.example.net", n)
		}
	}
	if len(s.ACMENames) == 0 && s.ACMEDirectory+s.ACMEEmail != "" {
		return bad("acme-directory and acme-email require acme-name")
	}
	if s.TLSSelfSigned && s.TLSCert == "" && s.TLSKey == "" {
		return bad("tls-self-signed is set, but there is no default directory in which to save the certificate: specify the file paths with --tls-cert and --tls-key")
	}
	if (s.TLSCert == "") != (s.TLSKey == "") {
		return bad("tls-cert and tls-key must be set together")
	}
	if err := new(slog.LevelVar).UnmarshalText([]byte(s.LogLevel)); err != nil {
		return bad("log-level %q must be debug, info, warn or error", s.LogLevel)
	}
	if s.LogFormat != "text" && s.LogFormat != "json" {
		return bad("log-format %q must be text or json", s.LogFormat)
	}
	if s.ShutdownDelay < 0 {
		return bad("shutdown-delay %v is negative", s.ShutdownDelay)
	}
	if s.ShutdownTimeout < 0 {
		return bad("shutdown-timeout %v is negative", s.ShutdownTimeout)
	}
	if s.MemoryLimit != 0 && s.MemoryLimit < 64<<20 {
		return bad("memory-limit %v is below the minimum of 64MiB", s.MemoryLimit)
	}
	if !testing && (s.TestMinPartSize != 0 || s.TestChunkSize != 0 || s.TestPatience != 0 || s.TestSnapshotAfter != 0 || s.TestClock != "" || s.TestDay != 0 ||
		s.TestGrace != 0 || s.TestOrphanAge != 0) {
		return bad("the unsafe-test settings are reserved for the project's own tests, because they break S3 clients and the data layout")
	}
	if err := s.checkMetadataDirs(); err != nil {
		return err
	}
	if err := s.checkSpares(); err != nil {
		return err
	}
	if err := s.checkAlerts(); err != nil {
		return err
	}
	if err := s.checkBuckets(); err != nil {
		return err
	}
	if err := s.checkFront(); err != nil {
		return err
	}
	for _, d := range s.WebsiteDomains {
		for _, own := range append(s.Names(), append(s.Domains, "localhost")...) {
			if host, _, err := net.SplitHostPort(own); err == nil {
				own = host
			}
			if strings.HasSuffix("."+strings.ToLower(own), "."+strings.ToLower(d)) {
				return bad("website-domain %s overlaps the S3 host name %s: use a separate domain for websites, such as s3-website.%s", d, own, d)
			}
		}
	}
	if err := s.checkCluster(); err != nil {
		return err
	}
	return s.checkKeys()
}

func (s *Server) checkKeys() error {
	if s.minioRoot {
		return nil
	}
	return CheckKeys(s.RootAccessKey, string(s.RootSecretKey))
}

// CheckKeys rejects root credentials that clients could not use. It accepts two empty strings,
// which mean that none are configured.
func CheckKeys(access, secret string) error {
	bad := func(msg string) error { return errs.E("config.CheckKeys", errs.Invalid, msg) }
	switch {
	case access == "" && secret == "":
		return nil
	case access == "" || secret == "":
		return bad("OSTRAKA_ROOT_ACCESS_KEY and OSTRAKA_ROOT_SECRET_KEY must be set together")
	case len(access) < MinAccessKey || len(access) > MaxAccessKey:
		return bad(fmt.Sprintf("the root access key has %d characters; it needs %d to %d", len(access), MinAccessKey, MaxAccessKey))
	case len(secret) < MinSecretKey || len(secret) > MaxSecretKey:
		return bad(fmt.Sprintf("the root secret key has %d characters; it needs %d to %d", len(secret), MinSecretKey, MaxSecretKey))
	}
	for _, c := range []byte(access) {
		if c <= ' ' || c > '~' || strings.IndexByte("/,=", c) >= 0 {
			return bad("the root access key must contain only printable ASCII, without spaces, slashes, commas or equals signs")
		}
	}
	for _, c := range []byte(secret) {
		if c <= ' ' || c > '~' {
			return bad("the root secret key must contain only printable ASCII, without spaces")
		}
	}
	return nil
}

// CheckNewSecret rejects a new root secret key that is shorter than MinNewSecretKey. It accepts the
// empty string. Existing secrets need only MinSecretKey characters.
func CheckNewSecret(secret string) error {
	if n := len(secret); n > 0 && n < MinNewSecretKey {
		return errs.E("config.CheckNewSecret", errs.Invalid, fmt.Sprintf("the root secret key has %d characters; a new deployment needs %d to %d (with --compat minio, the minimum is %d)",
			n, MinNewSecretKey, MaxSecretKey, MinSecretKey))
	}
	return nil
}

// Level returns the parsed log level.
func (s *Server) Level() slog.Level {
	var l slog.LevelVar
	// Server.check has already rejected invalid levels.
	if l.UnmarshalText([]byte(s.LogLevel)) != nil {
		return slog.LevelInfo
	}
	return l.Level()
}

// TLS reports whether the server uses HTTPS.
func (s *Server) TLS() bool { return s.TLSCert != "" || s.TLSSelfSigned || len(s.ACMENames) > 0 }

// Outside returns the directory for files that the server needs before it opens its drives. This is
// the state directory if set, and otherwise a directory next to the first drive. It returns "" if
// there is neither.
func (s *Server) Outside() string {
	if s.StateDirectory == "" && len(s.Drives) > 0 {
		return filepath.Join(filepath.Dir(s.Drives[0]), NotesDirectory)
	}
	return s.StateDirectory
}

// placeSelfSigned sets the default file paths of a self-signed certificate.
func (s *Server) placeSelfSigned() {
	if dir := s.Outside(); s.TLSSelfSigned && s.TLSCert == "" && s.TLSKey == "" && dir != "" {
		s.TLSCert, s.TLSKey = filepath.Join(dir, "tls-cert.pem"), filepath.Join(dir, "tls-key.pem")
	}
}

// NotesDirectory is the name of the directory, next to a drive, for files that the server needs
// before it opens the drive.
const NotesDirectory = ".ostraka"
