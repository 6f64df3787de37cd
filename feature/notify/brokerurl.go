package notify

import (
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// brokerURL is a parsed SCHEME://[USER@]HOST[:PORT][,HOST[:PORT]...][/PATH][?OPTIONS].
type brokerURL struct {
	user    string
	hosts   []string // HOST:PORT
	path    string   // decoded, without the leading slash
	options url.Values

	known []string // the options that have been read
	err   error    // the first invalid option
}

func parseBrokerURL(text string) (*brokerURL, error) {
	_, rest, _ := strings.Cut(text, "://")
	end := strings.IndexAny(rest+"/", "/?#")
	authority, u := rest[:end], new(brokerURL)
	// In these two cases, the path would hold a part of the authority, and the server would log in to
	// a host that the operator did not mean.
	switch path, _, _ := strings.Cut(rest[end:], "?"); {
	case strings.HasSuffix(authority, ":") && strings.HasPrefix(path, "//"):
		return nil, invalid("write the scheme only once, as in nats://HOST1,HOST2/SUBJECT")
	case strings.Contains(path, "@"):
		return nil, invalid("a target URL must not contain a password; pass the password separately, and write any @ in the path as %40")
	}
	if at := strings.LastIndexByte(authority, '@'); at >= 0 {
		user, err := url.PathUnescape(authority[:at])
		if err != nil || strings.Contains(authority[:at], ":") {
			return nil, invalid("a target URL must not contain a password; pass the password separately, so that it is stored encrypted")
		}
		u.user, authority = user, authority[at+1:]
	}
	for address := range strings.SplitSeq(authority, ",") {
		h, err := url.Parse("http://" + address)
		if err != nil || h.Hostname() == "" {
			return nil, invalid("a broker address must have the form HOST or HOST:PORT; separate several addresses with commas")
		}
		port := h.Port()
		if port == "" {
			port = schemeOf(text).port
		}
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
			return nil, invalid("the port of a broker must be a number from 1 to 65535")
		}
		u.hosts = append(u.hosts, net.JoinHostPort(h.Hostname(), port))
	}
	tail, err := url.Parse("http://host" + rest[end:])
	if err == nil {
		u.options, err = url.ParseQuery(tail.RawQuery)
	}
	if err != nil || strings.Contains(text, "#") {
		return nil, invalid("the target URL is malformed; percent-encode special characters such as # and %")
	}
	u.path = strings.TrimPrefix(tail.Path, "/")
	return u, nil
}

// option returns the value of an option, or "" if it is absent. If choices are given, the value must
// be one of them.
func (u *brokerURL) option(name string, choices ...string) string {
	u.known = append(u.known, name)
	value := u.options.Get(name)
	switch {
	case u.err != nil:
	case len(u.options[name]) > 1:
		u.err = invalid("the URL option " + name + " is given more than once")
	case u.options.Has(name) && len(choices) > 0 && !slices.Contains(choices, value):
		u.err = invalid("the URL option " + name + " must be one of: " + strings.Join(choices, ", "))
	}
	return value
}

// flag returns the value of a boolean option.
func (u *brokerURL) flag(name string, byDefault bool) bool {
	if value := u.option(name, "true", "false"); value != "" {
		return value == "true"
	}
	return byDefault
}

// checkOptions returns an error if an option was invalid, or if the URL has one that was not read.
func (u *brokerURL) checkOptions() error {
	for _, name := range slices.Sorted(maps.Keys(u.options)) {
		if !slices.Contains(u.known, name) {
			return invalid("unknown URL option " + strconv.Quote(name) + "; this target type supports: " + strings.Join(u.known, ", "))
		}
	}
	return u.err
}
