package machine

import (
	"fmt"
	"log/slog"
	"os"
	"syscall"

	"github.com/ostraka/ostraka/internal/config"
)

// WarnReadable logs a warning for each secret file that other users of this machine can read or
// change. These files belong to the operator, who may have reasons for the permissions, so they are
// still used. The server's own files are checked elsewhere: root-keys.json by package rootkeys,
// which rejects it, and a drive's metadata by package disk.
func WarnReadable(cfg *config.Server, log *slog.Logger) {
	for _, f := range []struct{ setting, path, gives string }{
		{"cluster-secret-file", cfg.SecretFile, "anyone with the cluster secret can join the cluster, and read and change all data"},
		{"master-key-file", cfg.MasterKeyFile, "anyone with the master keys can decrypt every secret on a drive"},
		{"tls-key", cfg.TLSKey, "anyone with the TLS key can impersonate this server"},
		{"metrics-token-file", cfg.MetricsTokenFile, "anyone with the token can read the metrics"},
		{"alert-url-file", cfg.AlertURLFile, "anyone with the URLs can send messages, and use their credentials"},
		{"heartbeat-url-file", cfg.HeartbeatURLFile, "anyone with the URL can send heartbeats, and so hide an outage"},
		{"config", cfg.SecretsFrom, "anyone with the root keys or alert URLs in this file can use them"},
	} {
		WarnReadableFile(log, f.setting, f.path, f.gives)
	}
}

// WarnReadableFile is like WarnReadable, for one file. gives describes the access that the file grants.
func WarnReadableFile(log *slog.Logger, setting, path, gives string) {
	if path == "" {
		return
	}
	if mode := insecureMode(path); mode != "" {
		log.Warn("a secret file is accessible to other users of this machine: "+gives, "setting", setting, "file", path, "mode", mode, "remedy", "chmod 600 "+path)
	}
}

// insecureMode returns the mode of a file if users other than its owner can access it. It returns
// "" if they cannot, or if the file does not exist. A file owned by root may be group-readable,
// because that is how a service is given access to it.
func insecureMode(path string) string {
	st, err := os.Stat(path)
	if err != nil || !st.Mode().IsRegular() {
		return ""
	}
	allowed := os.FileMode(0o700)
	if sys, ok := st.Sys().(*syscall.Stat_t); ok && sys.Uid == 0 && os.Geteuid() != 0 {
		allowed = 0o740
	}
	if st.Mode().Perm()&^allowed == 0 {
		return ""
	}
	return fmt.Sprintf("%#o", st.Mode().Perm())
}
