package config

import (
	"strings"

	"github.com/spf13/pflag"
)

// topics groups the settings by subject, in the order of the help text and the configuration
// reference. Every setting belongs to exactly one topic.
var topics = []struct {
	title string
	names []string
}{
	{"Network", []string{"address", "region", "domain", "website-domain", "public-host", "trusted-proxy"}},
	{"HTTPS", []string{"tls-cert", "tls-key", "tls-self-signed", "acme-name", "acme-directory", "acme-email"}},
	{"Drives and erasure coding", []string{"drives", "profile", "rrs-profile", "class-profile", "metadata-dir", "accept-metadata-risk", "spare", "spare-after",
		"state-directory", "new-store", "accept-upgrade-risks"}},
	{"Cluster", []string{"node-address", "advertise", "gossip-address", "join", "cluster-secret-file", "name", "zone", "expect",
		"accept-expired-authority"}},
	{"Authentication", []string{"root-access-key", "root-secret-key", "sigv2", "sigv2-presigned", "iceberg-insecure-oauth",
		"private-issuers", "kubernetes-issuer", "ldap-file"}},
	{"Encryption", []string{"master-key-file", "kms-file", "encrypt-buckets"}},
	{"Buckets and users", []string{"open-buckets", "quick-etags", "buckets", "apply"}},
	{"Backup", []string{"backup-dir", "backup-recipient"}},
	{"MinIO compatibility", []string{"compat", "minio-defaults", "convert-skip-unreadable", "convert-format-drive",
		"convert-ignore-unknown-fields", "convert-delete-minio-files", "convert-ignore-changes"}},
	{"Web console", []string{"console-address", "console-url", "console-oidc-issuer", "console-oidc-client", "console-oidc-role"}},
	{"Memory", []string{"cache-size", "metadata-cache-size", "memory-limit"}},
	{"Logging", []string{"log-level", "log-format", "access-log", "access-log-format", "audit-log"}},
	{"Alerts", []string{"alert-url", "alert-url-file", "heartbeat-url", "heartbeat-url-file", "alert-name"}},
	{"Metrics and tracing", []string{"operator-address", "metrics-token-file", "public-metrics", "trace-endpoint", "trace-sample", "trace-from"}},
	{"Shutdown", []string{"shutdown-delay", "shutdown-timeout"}},
}

// FlagUsages returns the help text of the flags in fs, grouped by subject and wrapped at width
// columns. Flags that are not settings, such as --config, come first.
func FlagUsages(fs *pflag.FlagSet, width int) string {
	titles, titleOf := []string{"General"}, map[string]string{}
	for _, topic := range topics {
		titles = append(titles, topic.title)
		for _, name := range topic.names {
			titleOf[name] = topic.title
		}
	}
	var sections []string
	for i, title := range titles {
		group := pflag.NewFlagSet(title, pflag.ContinueOnError)
		fs.VisitAll(func(f *pflag.Flag) {
			if t, ok := titleOf[f.Name]; t == title || !ok && i == 0 {
				group.AddFlag(f)
			}
		})
		if group.HasAvailableFlags() {
			sections = append(sections, title+" flags:\n"+group.FlagUsagesWrapped(width))
		}
	}
	return strings.Join(sections, "\n")
}
