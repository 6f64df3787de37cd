package config

import (
	"net"
	"slices"
)

// IsWellKnownPassword reports whether a password is a common default, or equals the user name.
func IsWellKnownPassword(user, password string) bool {
	defaults := []string{"minioadmin", "minio123", "miniosecret", "password"}
	return password != "" && (password == user || slices.Contains(defaults, password))
}

// IsExposed reports whether other machines can reach the S3 address or the console, which accepts
// the same credentials, directly or through a declared proxy.
func (s *Server) IsExposed() bool {
	hasProxy := len(s.PublicHosts)+len(s.TrustedProxies) > 0
	hasOwnAddress := s.ConsoleAddress != "" && s.ConsoleAddress != ConsoleOff
	return hasProxy || !isLoopbackAddress(s.Address) || hasOwnAddress && !isLoopbackAddress(s.ConsoleAddress)
}

// restrictsMetrics reports whether a setting limits the metrics to operators.
func (s *Server) restrictsMetrics() bool { return s.MetricsTokenFile != "" || s.OperatorAddress != "" }

func isLoopbackAddress(address string) bool {
	host, _, _ := net.SplitHostPort(address) // Validate rejects an invalid address.
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
