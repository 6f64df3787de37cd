package config

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/ostraka/ostraka/internal/errs"
)

// Role is the function of a process in a deployment.
type Role string

// The roles.
const (
	ServerRole  Role = "server"  // Serves S3 and has drives.
	GatewayRole Role = "gateway" // Serves S3 using the drives of other nodes.
	NodeRole    Role = "node"    // Has drives but does not serve S3.
)

// Cluster contains the cluster settings. The zero value describes a standalone server.
type Cluster struct {
	NodeAddress   string   `koanf:"node-address"`   // Listen address; empty if standalone.
	GossipAddress string   `koanf:"gossip-address"` // Load sets the default.
	Advertise     string   `koanf:"advertise"`      // Load defaults it to NodeAddress.
	Join          []string `koanf:"join"`           // Node addresses of members, or of all nodes.
	SecretFile    string   `koanf:"cluster-secret-file"`
	// AcceptExpiredAuthority lets the node start although the cluster's CA has expired.
	AcceptExpiredAuthority bool   `koanf:"accept-expired-authority"`
	Name                   string `koanf:"name"` // Display name.
	Zone                   string `koanf:"zone"`
	Expect                 int    `koanf:"expect"` // Number of nodes that a new cluster waits for.
}

// InCluster reports whether the process is a node of a cluster.
func (c *Cluster) InCluster() bool { return c.NodeAddress != "" }

// SharesJoinList reports whether the node has a --join list that is the same on all nodes, and from which
// the cluster is created if it does not exist yet.
func (c *Cluster) SharesJoinList() bool { return c.Expect > 0 && len(c.Join) > 0 }

// IsOwnAddress reports whether other nodes reach this process at a node address. It recognizes no aliases.
func (c *Cluster) IsOwnAddress(address string) bool { return strings.EqualFold(address, c.Advertise) }

// GossipAdvertised returns the gossip address that other nodes use to reach this process.
func (c *Cluster) GossipAdvertised() string {
	host, _, _ := net.SplitHostPort(c.Advertise)
	_, port, _ := net.SplitHostPort(c.GossipAddress)
	return net.JoinHostPort(host, port)
}

// MaxName is the maximum length of a node's name or zone in bytes.
const MaxName = 48

const maxExpect = 256 // nodes

// foreign maps each role to the settings that are not available in that role.
var foreign = map[Role][]string{
	GatewayRole: {"profile", "rrs-profile", "class-profile", "expect", "state-directory", "new-store", "master-key-file", "apply",
		"metadata-dir", "metadata-cache-size", "accept-metadata-risk", "accept-upgrade-risks", "spare", "spare-after", "accept-expired-authority", "buckets", "backup-dir", "backup-recipient",
		"alert-url", "alert-url-file", "heartbeat-url", "heartbeat-url-file", "alert-name"},
	// A storage node needs no operator-address, because its main address serves only operators.
	NodeRole: {"domain", "sigv2", "sigv2-presigned", "iceberg-insecure-oauth",
		"open-buckets", "encrypt-buckets", "quick-etags", "cache-size", "operator-address"},
}

// has reports whether a setting applies to the role.
func (r Role) has(name string) bool { return !slices.Contains(foreign[r], name) }

func addClusterFlags(fs *pflag.FlagSet, role Role) {
	alone := "; omit it for a standalone server"
	if role != ServerRole {
		alone = ""
	}
	fs.String("node-address", "", "`HOST:PORT` to listen on for other cluster nodes"+alone)
	fs.String("gossip-address", "", "`HOST:PORT` to listen on for gossip, over UDP and TCP (default: the --node-address port plus 1)")
	fs.String("advertise", "", "`HOST:PORT` that other nodes use to reach this node (default: --node-address)")
	fs.StringSlice("join", nil, "join the cluster through the node at `HOST:PORT` (that node's --node-address); repeatable. "+
		"With --expect, list all nodes, in the same order on each: the first one creates the cluster if none of them belongs to one")
	fs.String("cluster-secret-file", "", "`FILE` containing the cluster secret; required to create or join a cluster. "+
		"A first node without --join creates the file if it is missing")
	fs.String("name", "", "display `NAME` of this node (default: the host name)")
	fs.String("zone", "", "failure domain (`ZONE`) of this node, such as rack-2")
	if role.has("accept-expired-authority") {
		addSwitch(fs, "accept-expired-authority", false, "start even if the cluster's certificate authority has expired; check the clock first")
	}
	if role.has("expect") {
		fs.String("expect", "", "make a new cluster wait until it has this many `NODES` with drives before it accepts data "+
			"(default: use the nodes that have joined when the first bucket is created)")
	}
}

// checkCluster validates the cluster settings and fills in derived defaults.
func (s *Server) checkCluster() error {
	bad := func(format string, args ...any) error {
		return errs.E("config.Load", errs.Invalid, fmt.Sprintf(format, args...))
	}
	c := &s.Cluster
	if !c.InCluster() {
		if s.Role != ServerRole {
			return bad("a %s must be part of a cluster: set --node-address to the HOST:PORT on which it listens for other nodes", s.Role)
		}
		for name, set := range map[string]bool{"gossip-address": c.GossipAddress != "", "advertise": c.Advertise != "", "join": len(c.Join) > 0,
			"cluster-secret-file": c.SecretFile != "", "name": c.Name != "", "zone": c.Zone != "", "expect": c.Expect != 0,
			"accept-expired-authority": c.AcceptExpiredAuthority} {
			if set {
				return bad("%s is a cluster setting and requires --node-address", name)
			}
		}
		return nil
	}
	host, port, err := splitAddress(c.NodeAddress)
	if err != nil {
		return bad("node-address %q must be HOST:PORT with a numeric port", c.NodeAddress)
	}
	if c.Advertise == "" {
		if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
			return bad("node-address %q listens on all interfaces: set --advertise to the HOST:PORT that other nodes should use", c.NodeAddress)
		}
		c.Advertise = c.NodeAddress
	}
	if host, _, err := splitAddress(c.Advertise); err != nil || host == "" {
		return bad("advertise value %q must be HOST:PORT", c.Advertise)
	}
	if c.GossipAddress == "" {
		if port == 65535 {
			return bad("the gossip port defaults to the --node-address port plus 1, which would exceed 65535: set --gossip-address")
		}
		c.GossipAddress = net.JoinHostPort(host, strconv.Itoa(port+1))
	}
	if _, _, err := splitAddress(c.GossipAddress); err != nil {
		return bad("gossip-address %q must be HOST:PORT with a numeric port", c.GossipAddress)
	}
	for _, a := range c.Join {
		if host, _, err := splitAddress(a); err != nil || host == "" {
			return bad("join value %q must be HOST:PORT", a)
		}
	}
	if len(c.Join) > 0 && c.SecretFile == "" {
		return bad("join is set, so --cluster-secret-file is required: copy the secret file from another node, " +
			"or create one for a new cluster with `ostraka admin cluster generate-secret FILE`")
	}
	if s.Role == GatewayRole && len(c.Join) == 0 {
		return bad("a gateway is stateless, so you must set --join and --cluster-secret-file at every start")
	}
	for name, text := range map[string]string{"name": c.Name, "zone": c.Zone} {
		if len(text) > MaxName || strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r == 0x7f }) {
			return bad("%s %q must be printable and at most %d bytes long", name, text, MaxName)
		}
	}
	if c.Expect < 0 || c.Expect > maxExpect {
		return bad("expect is set to %d, but must be a number of nodes from 0 to %d", c.Expect, maxExpect)
	}
	if c.SharesJoinList() {
		// The first layout must not omit a listed node. A list that has grown since is no error.
		distinct := slices.Compact(slices.Sorted(slices.Values(c.Join)))
		c.Expect = max(c.Expect, min(len(distinct), maxExpect))
	}
	return nil
}

// splitAddress parses HOST:PORT. The port must be a positive number.
func splitAddress(a string) (host string, port int, err error) {
	host, text, err := net.SplitHostPort(a)
	if err != nil {
		return "", 0, err
	}
	n, err := strconv.ParseUint(text, 10, 16)
	if err == nil && n == 0 || strings.ContainsAny(host, " /") {
		err = fmt.Errorf("invalid node address %q", a)
	}
	return host, int(n), err
}
