package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth/iam/directory"
	"github.com/ostraka/ostraka/feature/alerts"
	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/tlsfiles"
	"github.com/ostraka/ostraka/keys/kms"
	"github.com/ostraka/ostraka/server/frontend"
)

// startObstacles returns the reasons why this process could not start again, each with its remedy.
func startObstacles(s *stack, cfg *config.Server) []string {
	list := append(unusableFiles(cfg, s.process.pair), s.process.problems.StartObstacles()...)
	if s.keys.Master != nil {
		if err := s.keys.Master.CheckFile(); errs.Is(err, errs.Precondition) {
			list = append(list, errs.Public(err))
		}
	}
	return list
}

// unusableFiles describes the files that a start needs, but that have become unusable. It omits the master
// key file, which keys.Monitor watches. pair may be nil.
func unusableFiles(cfg *config.Server, pair *tlsfiles.Pair) (list []string) {
	check := func(flags string, err error) {
		if err != nil && !errs.Is(err, errs.Busy) { // Busy means that the process is out of file descriptors.
			list = append(list, fmt.Sprintf("the process could not start again, because it cannot use %s (%s): restore or correct the file",
				flags, audit.RedactURLs(adminapi.Explain(err))))
		}
	}
	willGenerate := cfg.TLSSelfSigned && isMissing(cfg.TLSCert) && isMissing(cfg.TLSKey)
	if pair != nil && !willGenerate && canReread(cfg.TLSCert) && canReread(cfg.TLSKey) {
		check("--tls-cert and --tls-key", pair.CheckFiles())
	}
	if canReread(cfg.KMSFile) {
		_, err := kms.Read(cfg.KMSFile)
		check("--kms-file", err)
	}
	if canReread(cfg.LDAPFile) {
		_, err := directory.Read(cfg.LDAPFile)
		check("--ldap-file", err)
	}
	if canReread(cfg.MetricsTokenFile) {
		_, err := frontend.ReadToken(cfg.MetricsTokenFile, os.ReadFile)
		check("--metrics-token-file", err)
	}
	_, err := alerts.Reread(&cfg.Alerts)
	check("--alert-url-file or --heartbeat-url-file", err)
	return list
}

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// canReread reports whether a setting names a file other than a pipe, which can be read only once.
func canReread(path string) bool {
	info, err := os.Stat(path)
	return path != "" && (err != nil || info.Mode()&os.ModeNamedPipe == 0)
}
