package main

import (
	"cmp"
	"errors"
	"io/fs"
	"net"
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
// server's drives (if they and the server's configuration are readable), the default AWS
// profile, and MinIO's root user variables. The endpoint defaults to the local server.

// findKeys searches for credentials if neither flags nor environment variables provide them.
func (e *endpoint) findKeys(p process) error {
	if profile := p.getenv("AWS_PROFILE"); profile != "" {
		v, err := credentials.NewFileAWSCredentials("", profile).GetWithContext(nil)
		if err != nil || v.AccessKeyID == "" {
			return &errs.Error{Op: "admin", Kind: errs.Invalid, Msg: "the AWS profile " + profile + " (AWS_PROFILE) has no usable credentials", Err: err}
		}
		e.access, e.secret, e.session = v.AccessKeyID, v.SecretAccessKey, v.SessionToken
		return nil
	}
	cfg, err := p.localServer()
	if cfg != nil {
		var k rootkeys.Keys
		if k, _, err = rootkeys.Read(driveDirs(cfg.Drives)); err == nil && !k.IsZero() {
			e.access, e.secret = k.Access, k.Secret
			return nil
		}
	}
	if errors.Is(err, fs.ErrPermission) {
		e.denied = err
	}
	file := p.getenv("AWS_SHARED_CREDENTIALS_FILE")
	if home := cmp.Or(p.getenv("HOME"), p.getenv("USERPROFILE")); file == "" && home != "" {
		file = filepath.Join(home, ".aws", "credentials")
	}
	if file != "" {
		// If this fails, endpoint.keys reports the missing credentials later.
		if v, err := credentials.NewFileAWSCredentials(file, "default").GetWithContext(nil); err == nil {
			e.access, e.secret, e.session = v.AccessKeyID, v.SecretAccessKey, v.SessionToken
		} else if e.denied == nil && errors.Is(err, fs.ErrPermission) {
			e.denied = err
		}
	}
	if e.access == "" {
		e.access, e.secret = p.getenv("MINIO_ROOT_USER"), p.getenv("MINIO_ROOT_PASSWORD")
	}
	if e.access == "" {
		e.access, e.secret = p.getenv("MINIO_ACCESS_KEY"), p.getenv("MINIO_SECRET_KEY")
	}
	return nil
}

// findServer sets the endpoint from the local server's configuration, or to the default address. It
// trusts that server's self-signed certificate.
func (e *endpoint) findServer(p process) {
	e.url = "http://127.0.0.1:9000"
	cfg, _ := p.localServer()
	if cfg == nil {
		return
	}
	at, err := fromHere(cfg.Address)
	if err != nil {
		return
	}
	e.url = "http://" + at
	if cfg.TLS() {
		e.url = "https://" + at
	}
	if cfg.TLSSelfSigned && e.ca == "" {
		e.ca = cfg.TLSCert
	}
}

// localServer returns the local server's settings from OSTRAKA_CONFIG or the package's
// configuration file. The settings are nil if there is no such file, or if it is unusable.
func (p process) localServer() (*config.Server, error) {
	name := cmp.Or(p.getenv(config.EnvPrefix+"CONFIG"), p.config)
	if name == "" {
		return nil, nil
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddFlags(flags, config.ServerRole)
	if err := flags.Set("config", name); err != nil {
		return nil, err
	}
	cfg, _, err := config.Load(config.Sources{Role: config.ServerRole, Flags: flags, Environ: p.environ, Read: os.ReadFile})
	if err != nil {
		return nil, err
	}
	return cfg, nil
}

// driveDirs returns the paths, with each converted MinIO volume replaced by the drive inside it.
func driveDirs(paths []string) []string {
	isDrive := func(dir string) bool {
		_, err := os.Stat(filepath.Join(dir, disk.IdentityFile))
		return err == nil || errors.Is(err, fs.ErrPermission)
	}
	dirs := slices.Clone(paths)
	for i, path := range paths {
		if converted := filepath.Join(path, config.NotesDirectory, "drive"); !isDrive(path) && isDrive(converted) {
			dirs[i] = converted
		}
	}
	return dirs
}

// fromHere converts a listen address to one that a local client can dial.
func fromHere(address string) (string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", &errs.Error{Op: "address", Kind: errs.Invalid, Msg: "the address is not HOST:PORT", Err: err}
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "localhost" // Resolves to IPv4 or IPv6.
	}
	return net.JoinHostPort(host, port), nil
}
