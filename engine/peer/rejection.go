package peer

import (
	"errors"
	"net"
	"reflect"
	"time"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
)

// If a node is restarted after its removal from the cluster, the other nodes reject its
// certificate. The removed node sees the rejection as a TLS alert on its first read from a
// connection. This file turns the alert into a message that operators can act on.

// badCertificate is the TLS alert (RFC 8446, section 6.2) with which a node rejects a certificate
// that was revoked, or whose certificate authority is no longer trusted.
const badCertificate = 42

// rejectedOurCertificate reports whether the peer rejected this node's certificate. It uses
// reflection because crypto/tls does not export the type of received alerts.
func rejectedOurCertificate(err error) bool {
	var op *net.OpError
	if !errors.As(err, &op) || op.Op != "remote error" {
		return false
	}
	alert := reflect.ValueOf(op.Err)
	return alert.IsValid() && alert.CanUint() && alert.Uint() == badCertificate
}

const removedMessage = "the other nodes reject this node's certificate: either this node's clock is wrong by days, or the node was removed from the cluster (`ostraka admin node remove`). " +
	"To rejoin a removed node, start it with new drive directories, --join and --cluster-secret-file. Keep the old files until the cluster is healthy"

// checkRejection checks whether the error from a call means that the peer rejected this node's
// certificate, and handles the rejection if so. If other nodes still respond, the cause is that
// peer's clock, so this node does not report that it was removed.
func (m *Mesh) checkRejection(err error) {
	if err == nil || !rejectedOurCertificate(err) {
		return
	}
	if manager := m.manager.Load(); manager != nil {
		manager.ReportHandshakeFailure()
	}
	if m.reach == nil || m.reach.Isolated() {
		m.handleRejection()
	}
}

// evictionSilence is how long a gateway must have had no response from any node before it
// interprets a rejection as automatic eviction rather than as removal by an operator. The cluster
// evicts a gateway after an hour without contact.
const evictionSilence = 10 * time.Minute

// ErrForgotten means that the cluster has evicted this gateway, which must join again with a new
// ID.
var ErrForgotten = errs.E("server", errs.Denied, "the cluster has removed this gateway")

// wasEvicted reports whether a gateway has been isolated for evictionSilence. It uses wall-clock
// time, so that time in which the machine was suspended counts.
func wasEvicted(now time.Time, heard int64) bool {
	return heard > 0 && now.Unix()-heard >= int64(evictionSilence/time.Second)
}

// handleRejection logs once that this node was removed. An evicted gateway is stopped instead so
// that it can rejoin, which is safe because it has no state.
func (m *Mesh) handleRejection() {
	if wasEvicted(time.Now(), m.lastReply.Load()) && m.cfg.Role == config.GatewayRole {
		m.stop(ErrForgotten)
		return
	}
	if m.rejected.CompareAndSwap(false, true) {
		m.log.Error(removedMessage)
		m.reportWaiting(removedMessage)
	}
}
