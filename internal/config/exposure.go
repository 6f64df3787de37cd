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

// IsS3Exposed reports whether other machines can reach the S3 address, directly or through a declared proxy.
func (s *Server) IsS3Exposed() bool {
	return !isLoopbackAddress(s.Address) || len(s.PublicHosts)+len(s.TrustedProxies) > 0
}

// IsExposed is like IsS3Exposed, but also covers the console, which accepts the same credentials.
func (s *Server) IsExposed() bool {
	hasOwnAddress := s.ConsoleAddress != "" && s.ConsoleAddress != ConsoleOff
	return s.IsS3Exposed() || hasOwnAddress && !isLoopbackAddress(s.ConsoleAddress)
}

func isLoopbackAddress(address string) bool {
	host, _, _ := net.SplitHostPort(address) // Validate rejects an invalid address.
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
