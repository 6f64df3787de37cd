package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/spf13/pflag"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rootkeys"
)

// This file finds the credentials and endpoint that the user did not specify. Credentials come from
// the first of these sources: flags, the environment, the profile in AWS_PROFILE, the local
// server's drives (from --server-drive or its configuration, if they are readable), the default AWS
// profile, MinIO's root user variables, and the packaged service's settings. The endpoint defaults
// to the local server.

// packagedEnvFile is the name of the service's EnvironmentFile, beside its configuration file.
const packagedEnvFile = "environment"

// findKeys sets the credentials from the first source that has any, and records that source.
func (e *Endpoint) findKeys(p Process) error {
	if e.Access != "" || e.Secret != "" {
		e.source = "--access-key and --secret-key"
		return nil
	}
	if e.useVariables(p, "OSTRAKA_ACCESS_KEY", "OSTRAKA_SECRET_KEY") ||
		e.useVariables(p, "OSTRAKA_ROOT_ACCESS_KEY", "OSTRAKA_ROOT_SECRET_KEY") {
		return nil
	}
	if e.useVariables(p, "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY") {
		e.Session = p.Getenv("AWS_SESSION_TOKEN")
		if e.Session != "" {
			e.source += ", with AWS_SESSION_TOKEN"
		}
		return nil
	}
	if profile := p.Getenv("AWS_PROFILE"); profile != "" {
		v, err := credentials.NewFileAWSCredentials("", profile).GetWithContext(nil)
		if err != nil || v.AccessKeyID == "" {
			return &errs.Error{Op: "admin", Kind: errs.Invalid, Msg: "the AWS profile " + profile + " (AWS_PROFILE) has no usable credentials", Err: err}
		}
		e.Access, e.Secret, e.Session = v.AccessKeyID, v.SecretAccessKey, v.SessionToken
		e.source = "the AWS profile " + profile + ", which AWS_PROFILE selects"
		return nil
	}
	cfg, err := p.LocalServer()
	drive := cmp.Or(e.ServerDrive, p.Getenv(config.EnvPrefix+"SERVER_DRIVE"))
	if finder := NewKeyFinder(cfg); drive != "" || len(finder.configured) > 0 {
		// If all drives are out of service, their keys are the only way to release one. The server
		// rejects them if they are outdated.
		var k rootkeys.Keys
		if k, err = finder.Find(drive).Keys(); err == nil && !k.IsZero() {
			e.Access, e.Secret = k.Access, k.Secret
			e.source = "the drives of the local server"
			return nil
		}
	}
	if errors.Is(err, fs.ErrPermission) {
		e.denied = err
	}
	file := p.Getenv("AWS_SHARED_CREDENTIALS_FILE")
	if home := cmp.Or(p.Getenv("HOME"), p.Getenv("USERPROFILE")); file == "" && home != "" {
		file = filepath.Join(home, ".aws", "credentials")
	}
	if file != "" {
		// If this fails, Endpoint.Usable reports the missing credentials later.
		if v, err := credentials.NewFileAWSCredentials(file, "default").GetWithContext(nil); err == nil {
			e.Access, e.Secret, e.Session = v.AccessKeyID, v.SecretAccessKey, v.SessionToken
			e.source = "the default profile in " + file
		} else if e.denied == nil && errors.Is(err, fs.ErrPermission) {
			e.denied = err
		}
	}
	if e.Access == "" {
		e.useVariables(p, "MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD")
	}
	if e.Access == "" {
		e.useVariables(p, "MINIO_ACCESS_KEY", "MINIO_SECRET_KEY")
	}
	if e.Access == "" {
		e.useServiceKeys(p, drive)
	}
	return nil
}

// useServiceKeys takes the credentials from the packaged service's settings, if those have any.
func (e *Endpoint) useServiceKeys(p Process, drive string) {
	if k := p.serviceKeys(drive); !k.IsZero() {
		e.Access = k.Access
		e.Secret = k.Secret
		e.Session = ""
		e.source = "the settings of the service in " + filepath.Dir(p.Config)
	}
}

// serviceKeys returns the root credentials that the packaged service gets from its configuration
// file or its environment file. The result is zero if there are none, or if OSTRAKA_CONFIG or the
// optional drive selects another server.
func (p Process) serviceKeys(drive string) rootkeys.Keys {
	if p.Config == "" || cmp.Or(p.Getenv(config.EnvPrefix+"CONFIG"), p.Config) != p.Config {
		return rootkeys.Keys{}
	}
	service := Process{Config: p.Config, Environ: ServiceEnviron(p.Config)}
	cfg, _ := service.LocalServer()
	if cfg == nil {
		return rootkeys.Keys{}
	}

	isDrive := func(path string) bool { return filepath.Clean(path) == filepath.Clean(drive) }
	if drive != "" && !slices.ContainsFunc(slices.Concat(cfg.Drives, DriveDirs(cfg.Drives)), isDrive) {
		return rootkeys.Keys{}
	}
	return rootkeys.Keys{Access: cfg.RootAccessKey, Secret: string(cfg.RootSecretKey)}
}

// ServiceEnviron returns the variables that the packaged service gets from the optional environment
// file in the directory of its configuration file.
func ServiceEnviron(configFile string) []string {
	environ, _ := config.ReadEnvFile(filepath.Join(filepath.Dir(configFile), packagedEnvFile), os.ReadFile)
	return environ
}

// useVariables takes the credentials from two environment variables, and reports whether one is set.
func (e *Endpoint) useVariables(p Process, access, secret string) bool {
	e.Access = p.Getenv(access)
	e.Secret = p.Getenv(secret)
	if e.Access == "" && e.Secret == "" {
		return false
	}
	e.source = "the environment variables " + access + " and " + secret
	return true
}

// findServer sets the endpoint from the local server's configuration file and environment variables,
// like `ostraka health`. It trusts that server's certificate.
func (e *Endpoint) findServer(p Process) error {
	cfg := p.localSettings()
	at, err := LocalDialAddress(cmp.Or(cfg.Address, "127.0.0.1:9000"))
	if err != nil || !isURLHost(at) {
		msg := fmt.Sprintf("the local server's address %q is not HOST:PORT: correct OSTRAKA_ADDRESS, or use --endpoint", cfg.Address)
		return errs.E("admin", errs.Invalid, msg)
	}
	e.URL = "http://" + at
	if cfg.TLS() {
		e.URL = "https://" + at
		e.localCert = cfg.TLSCert
	}
	if cfg.TLSSelfSigned && e.CA == "" {
		e.CA = cfg.TLSCert
	}
	return nil
}

// localSettings returns as much of the local server's settings as can be found.
func (p Process) localSettings() *config.Server {
	cfg, _ := p.LocalServer()
	if cfg == nil { // There is no file, or the server has further settings on its command line.
		cfg, _ = config.LoadPartial(config.Sources{Environ: p.Environ, Read: os.ReadFile})
	}
	if cfg == nil { // Invalid settings of a server must not disable the commands that repair it.
		cfg = &config.Server{Address: p.Getenv(config.EnvPrefix + "ADDRESS")}
	}
	return cfg
}

// isURLHost reports whether a URL with this address has exactly that host and port. For example,
// "http://server" would otherwise send the request to a host named "http".
func isURLHost(address string) bool {
	u, err := url.Parse("http://" + address)
	return err == nil && u.Host == address && u.Port() != ""
}

// LocalServer returns the local server's settings from OSTRAKA_CONFIG or the package's
// configuration file. The settings are nil if there is no such file, or if it is unusable.
func (p Process) LocalServer() (*config.Server, error) {
	name := cmp.Or(p.Getenv(config.EnvPrefix+"CONFIG"), p.Config)
	if name == "" {
		return nil, nil
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddFlags(flags, config.ServerRole)
	if err := flags.Set("config", name); err != nil {
		return nil, err
	}
	cfg, _, err := config.Load(config.Sources{Role: config.ServerRole, Flags: flags, Environ: p.Environ, Read: os.ReadFile})
	if err != nil {
		return nil, err
	}
	return cfg, nil
}

// DriveDirs returns the paths, with each converted MinIO volume replaced by the drive inside it.
func DriveDirs(paths []string) []string {
	isDrive := func(dir string) bool {
		_, err := os.Stat(filepath.Join(dir, disk.IdentityFile))
		return err == nil || errors.Is(err, fs.ErrPermission)
	}
	dirs := slices.Clone(paths)
	for i, path := range paths {
		if converted := disk.ConvertedPath(path); !isDrive(path) && isDrive(converted) {
			dirs[i] = converted
		}
	}
	return dirs
}

// LocalDialAddress converts a listen address to one that a local client can dial.
func LocalDialAddress(address string) (string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", &errs.Error{Op: "address", Kind: errs.Invalid, Msg: "the address is not HOST:PORT", Err: err}
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "localhost" // Resolves to IPv4 or IPv6.
	}
	return net.JoinHostPort(host, port), nil
}
