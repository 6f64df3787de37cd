package rpc

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// The protocol versions that this build supports. The package comment describes each version.
const (
	OldestVersion uint32 = upgrade.Oldest + versionOffset
	NewestVersion uint32 = upgrade.Version + versionOffset
)

// versionOffset is the difference between a protocol version and its cluster version.
const versionOffset = 2

// ForCluster returns the first protocol version whose nodes support the given cluster version. Each
// cluster version has its own protocol version.
func ForCluster(version uint64) uint32 { return uint32(version) + versionOffset }

// Identity describes one end of a connection.
type Identity struct {
	Cluster [16]byte
	Node    [16]byte
	// Oldest and Newest are the range of protocol versions to offer. Zero means this build's limit.
	// Tests and finalized upgrades narrow the range.
	Oldest, Newest uint32
	// Floor, if set, returns a minimum version that applies in addition to Oldest. Peers that
	// support only older versions are rejected. It is called for each new connection.
	Floor func() uint32
	// Start, if set, returns a description of the node's recent process starts, at most 1 KiB long.
	// The description is sent in the handshake and passed to the peer's Allow function. Start is
	// called for each new connection.
	Start func() string
}

func (i Identity) start() string {
	if i.Start == nil {
		return ""
	}
	return i.Start()
}

func (i Identity) versions() (oldest, newest uint32) {
	oldest, newest = i.Oldest, i.Newest
	if oldest == 0 {
		oldest = OldestVersion
	}
	if newest == 0 {
		newest = NewestVersion
	}
	if i.Floor != nil {
		oldest = max(oldest, i.Floor())
	}
	return oldest, newest
}

var helloMagic = [8]byte{'O', 'S', 'T', 'R', 'K', 'R', 'P', 'C'}

const (
	helloVersion  = 1
	maxHello      = 4096
	knownFeatures = 0 // mandatory feature bits that this build understands
)

// hello is the handshake message of one side.
type hello struct {
	oldest, newest uint32
	features       uint64
	cluster, node  [16]byte
	refusal        error
	bulk           bool
	start          string
	maxData        int  // 0 if the field is absent
	receipts       bool // Release 0.8.0 measures a link only if its peer sets this.
}

// Fields of a hello.
const (
	helloOldest   = 1
	helloNewest   = 2
	helloFeatures = 3
	helloCluster  = 4
	helloNode     = 5
	helloKind     = 6
	helloText     = 7
	helloBulk     = 8
	helloStart    = 1000 // Fields from 1000 up are optional.
	helloMaxData  = 1001
	helloReceipts = 1002
)

func (h *hello) appendTo(b []byte) []byte {
	b = append(b, helloMagic[:]...)
	b = append(b, helloVersion, 0, 0)
	at := len(b)
	b = fields.AppendUint(b, helloOldest, uint64(h.oldest))
	b = fields.AppendUint(b, helloNewest, uint64(h.newest))
	b = fields.AppendUint(b, helloFeatures, h.features)
	b = fields.AppendAnyBytes(b, helloCluster, h.cluster[:])
	b = fields.AppendAnyBytes(b, helloNode, h.node[:])
	if h.refusal != nil {
		b = fields.AppendUint(b, helloKind, uint64(errs.KindOf(h.refusal))+1)
		b = fields.AppendAnyString(b, helloText, clip(errs.Public(h.refusal)))
	}
	b = fields.AppendBool(b, helloBulk, h.bulk)
	b = fields.AppendString(b, helloStart, h.start)
	b = fields.AppendUint(b, helloMaxData, uint64(h.maxData))
	b = fields.AppendBool(b, helloReceipts, h.receipts)
	binary.LittleEndian.PutUint16(b[at-2:], uint16(len(b)-at))
	return b
}

// parseHello parses the fields of a hello.
func parseHello(b []byte) (h hello, err error) {
	refused := errs.Error{Op: "rpc.hello"}
	f := fields.Read(&format, b)
	for f.Next() {
		switch f.Num {
		case helloOldest:
			h.oldest = uint32(f.Uint(1 << 31))
		case helloNewest:
			h.newest = uint32(f.Uint(1 << 31))
		case helloFeatures:
			h.features = f.Uint64()
		case helloCluster:
			h.cluster = f.ID()
		case helloNode:
			h.node = f.ID()
		case helloKind:
			refused.Kind, _ = kindOf(f.Uint64())
			h.refusal = &refused
		case helloText:
			refused.Msg = clip(f.String(maxHello))
		case helloBulk:
			h.bulk = f.Uint64() == 1
		case helloStart:
			h.start = f.String(maxHello)
		case helloMaxData:
			h.maxData = int(f.Uint(MaxMessage))
		case helloReceipts:
			h.receipts = f.Uint64() == 1
		default:
			f.Unknown()
		}
	}
	return h, f.Err()
}

func readHello(r io.Reader) (hello, error) {
	var b [11]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return hello{}, unavailable("rpc.hello", "the peer did not complete the handshake", err)
	}
	n := int(binary.LittleEndian.Uint16(b[9:]))
	if !bytes.Equal(b[:8], helloMagic[:]) || b[8] != helloVersion || n > maxHello {
		return hello{}, errs.E("rpc.hello", errs.Invalid, "the peer does not use the Ostraka node protocol")
	}
	body := make([]byte, n)
	if _, err := io.ReadFull(r, body); err != nil {
		return hello{}, unavailable("rpc.hello", "the peer did not complete the handshake", err)
	}
	return parseHello(body)
}

// negotiateVersion returns the protocol version to use with peer, or the reason for rejecting it.
// want is the expected node ID, or zero for any.
func negotiateVersion(self Identity, peer *hello, want [16]byte) (uint32, error) {
	const op = "rpc.hello"
	oldest, newest := self.versions()
	version := min(newest, peer.newest)
	switch {
	case peer.cluster != self.Cluster:
		return 0, errs.E(op, errs.Denied, "the peer belongs to another cluster")
	case want != [16]byte{} && peer.node != want:
		return 0, errs.E(op, errs.Denied, "the peer is not the expected node")
	case peer.features&^knownFeatures != 0:
		return 0, errs.E(op, errs.Unsupported, "the peer requires a feature that this version does not support")
	case peer.newest < OldestVersion:
		return 0, errs.E(op, errs.Unsupported, fmt.Sprintf("no common protocol version: one of the two processes runs a release before %s "+
			"(protocol version %d), which newer releases cannot work with; stop it, and upgrade it", upgrade.OldestRelease, peer.newest))
	case version < oldest || version < peer.oldest:
		return 0, errs.E(op, errs.Unsupported, fmt.Sprintf("no common protocol version: this node supports %d to %d, the peer %d to %d; upgrade the older node",
			oldest, newest, peer.oldest, peer.newest))
	}
	return version, nil
}

// greetServer performs the client side of the handshake. want is the expected node ID, or zero for
// any.
func greetServer(nc net.Conn, self Identity, want [16]byte, bulk bool, deadline time.Time) (Peer, error) {
	if err := nc.SetDeadline(deadline); err != nil {
		return Peer{}, unavailable("rpc.hello", "the connection is closed", err)
	}
	h := hello{cluster: self.Cluster, node: self.Node, features: knownFeatures, bulk: bulk, start: self.start(), maxData: largeData, receipts: true}
	h.oldest, h.newest = self.versions()
	if _, err := nc.Write(h.appendTo(nil)); err != nil {
		return Peer{}, unavailable("rpc.hello", "the peer did not complete the handshake", err)
	}
	p, err := readHello(nc)
	if err != nil {
		return Peer{}, err
	}
	if p.refusal != nil {
		return Peer{}, p.refusal
	}
	version, err := negotiateVersion(self, &p, want)
	if err != nil {
		return Peer{}, err
	}
	return Peer{Node: p.node, Version: version, Start: p.start, maxData: p.maxData}, clearDeadline(nc)
}

func clearDeadline(nc net.Conn) error {
	if err := nc.SetDeadline(time.Time{}); err != nil {
		return unavailable("rpc.hello", "the connection is closed", err)
	}
	return nil
}

// greetClient performs the server side of the handshake. peer is the authenticated node ID of the
// client.
func greetClient(nc net.Conn, self Identity, peer [16]byte, deadline time.Time) (Peer, error) {
	if err := nc.SetDeadline(deadline); err != nil {
		return Peer{}, unavailable("rpc.hello", "the connection is closed", err)
	}
	p, err := readHello(nc)
	if err != nil {
		return Peer{}, err
	}
	h := hello{cluster: self.Cluster, node: self.Node, features: knownFeatures, start: self.start(), maxData: largeData, receipts: true}
	h.oldest, h.newest = self.versions()
	version, refusal := negotiateVersion(self, &p, peer)
	if refusal != nil {
		h.refusal = refusal
	}
	if _, err := nc.Write(h.appendTo(nil)); err != nil {
		return Peer{}, errors.Join(refusal, unavailable("rpc.hello", "the peer disconnected", err))
	}
	if refusal != nil {
		return Peer{}, refusal
	}
	return Peer{Node: p.node, Version: version, Start: p.start, maxData: p.maxData}, clearDeadline(nc)
}
