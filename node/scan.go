package node

import (
	"context"

	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/metadata/record"
)

var _ metadata.NodeScanner = (*Remote)(nil)

// Node implements metadata.NodeScanner. The drives of one node share a client.
func (r *Remote) Node() any { return r.client }

// ScanNode implements metadata.NodeScanner. The request is addressed to the node, so it does not
// start with a drive number.
func (r *Remote) ScanNode(ctx context.Context, m *record.NodeScanRequest) (*record.NodeScanReply, error) {
	b, err := r.client.CallBulk(ctx, mScanNode, m.AppendTo(nil))
	if err != nil {
		return nil, err
	}
	reply := new(record.NodeScanReply)
	if err := reply.Unmarshal(b); err != nil {
		return nil, badResponse(err)
	}
	return reply, nil
}

// scanNode is the server side of Remote.ScanNode.
func (s *server) scanNode(ctx context.Context, _ rpc.Peer, b []byte) ([]byte, error) {
	var m record.NodeScanRequest
	if err := m.Unmarshal(b); err != nil {
		return nil, parseError(err)
	}
	defer s.o.Load.begin(ctx, mScanNode, s.o.Now)()
	reply, err := metadata.ScanNode(ctx, s, &m)
	if err != nil {
		return nil, err
	}
	return reply.AppendTo(nil), nil
}

// Replica implements metadata.Replicas for the local drives.
func (s *server) Replica(num uint16) (metadata.Replica, bool) { return s.find(num) }
