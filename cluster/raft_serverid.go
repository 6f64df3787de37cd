package cluster

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/disk"
)

// This file defines the IDs of Raft servers. An ID names the server's drive and, in a cluster, its
// node.

// firstVoterID returns the Raft ID of a drive's first voter. Later voters append a random suffix to
// it.
func firstVoterID(num uint16) string { return fmt.Sprintf("drive-%d-1", num) }

// newVoterID returns an ID that no earlier voter on the drive has had.
func newVoterID(num uint16) raft.ServerID {
	return raft.ServerID(firstVoterID(num) + "-" + rand.Text())
}

// driveOf returns the number of the drive that stores a voter, or 0 if the ID contains none.
func driveOf(id raft.ServerID) uint16 {
	rest, hasPrefix := strings.CutPrefix(string(id), "drive-")
	digits, _, hasSuffix := strings.Cut(rest, "-")
	num, err := strconv.ParseUint(digits, 10, 16)
	if !hasPrefix || !hasSuffix || err != nil {
		return 0
	}
	return uint16(num)
}

// memoryIDPrefix is the ID prefix of an in-memory Raft server on a node without drives.
const memoryIDPrefix = "memory-"

// withNode appends '@' and the node ID to a server ID, unless the process is standalone. That
// suffix lets a peer locate the server before it knows which node owns the server's drive.
func withNode(id raft.ServerID, node disk.ID) raft.ServerID {
	if node == (disk.ID{}) {
		return id
	}
	return id + "@" + raft.ServerID(hex.EncodeToString(node[:]))
}

// embeddedNode returns the node ID embedded in a server ID, or zero if there is none.
func embeddedNode(id raft.ServerID) (node disk.ID) {
	_, text, _ := strings.Cut(string(id), "@")
	if b, err := hex.DecodeString(text); err == nil && len(b) == len(node) {
		copy(node[:], b)
	}
	return node
}

// nodeOf returns the node that a Raft server runs on. The drive's owner in the state takes
// precedence over the node embedded in the server ID, because a drive may have moved. The result is
// zero in a store that has always been standalone.
func (s *State) nodeOf(id raft.ServerID) disk.ID {
	if node, ok := s.NodeOfDrive(driveOf(id)); ok && node != (disk.ID{}) {
		return node
	}
	return embeddedNode(id)
}
