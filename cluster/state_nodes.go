package cluster

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/placement"
)

// Roles is a set of node roles.
type Roles uint8

// The roles; a node has one or both.
const (
	RoleGateway Roles = 1 << iota // serves S3
	RoleStorage                   // serves drives to other nodes
)

// Node is a process of the cluster. A store that has always been standalone has no nodes.
type Node struct {
	ID      disk.ID
	Name    string // human-readable
	Zone    string // failure domain above the node; "" is an ordinary zone name
	Roles   Roles
	Address string // host:port for node-to-node traffic
	Gossip  string // host:port
	S3      string // host:port; empty if the node does not serve S3
	Since   int64  // time of first registration, in Unix nanoseconds
	// ZoneSet is true if an operator set the zone with SetZone, which overrides the zone that the
	// node reports.
	ZoneSet bool
}

// NewDrive is a drive that has no number yet.
type NewDrive struct {
	ID       disk.ID
	Capacity uint64 // bytes
	Class    string
}

// Limits on the data that nodes register.
const (
	maxNodes     = 4096
	maxNodeText  = 255     // bytes per string field of a Node
	maxTrust     = 1 << 20 // bytes
	maxNewDrives = placement.MaxDrives
)

// Nodes returns the nodes, sorted by ID. A standalone store has none. The caller must not modify
// the result.
func (s *State) Nodes() []Node { return s.nodes }

// Node returns the node with the given ID.
func (s *State) Node(id disk.ID) (Node, bool) {
	i, ok := s.searchNode(id)
	if !ok {
		return Node{}, false
	}
	return s.nodes[i], true
}

// DrivesOf returns the drives of the layout that belong to a node, ascending by number.
func (s *State) DrivesOf(node disk.ID) (list []placement.Drive) {
	if s.layout == nil {
		return nil
	}
	for _, d := range s.layout.Drives() {
		if d.Node == node {
			list = append(list, d)
		}
	}
	return list
}

// Trust returns the cluster's encoded certificate state (nil if there is none) and its revision.
// The caller must not modify it.
func (s *State) Trust() (b []byte, revision uint64) { return s.trust, s.trustRevision }

// NodeOfDrive returns the node that owns a drive of the layout. The ID is zero in a store that has
// always been standalone.
func (s *State) NodeOfDrive(num uint16) (disk.ID, bool) {
	if s.layout == nil {
		return disk.ID{}, false
	}
	d, ok := s.layout.Drive(num)
	return d.Node, ok
}

// searchNode returns the index that a node has or would have in s.nodes, and whether it is present.
func (s *State) searchNode(id disk.ID) (int, bool) {
	return slices.BinarySearchFunc(s.nodes, id, func(n Node, id disk.ID) int { return bytes.Compare(n.ID[:], id[:]) })
}

// highestDriveNum returns the highest drive number ever assigned.
func (s *State) highestDriveNum() uint16 {
	highest := s.lastDrive
	for _, d := range s.layout.Drives() {
		highest = max(highest, d.Num)
	}
	if n := len(s.retired); n > 0 {
		highest = max(highest, s.retired[n-1])
	}
	return highest
}

// applyNodes applies the node, drive and trust commands.
func (s *State) applyNodes(next *State, cmd *command) (any, error) {
	reject := func(kind errs.Kind, format string, args ...any) (any, error) {
		return nil, errs.E("cluster.apply", kind, fmt.Sprintf(format, args...))
	}
	index, known := s.searchNode(cmd.node.ID)
	switch cmd.op {
	case opBecomeCluster:
		if len(s.nodes) > 0 && !known {
			return reject(errs.Exists, "these drives already belong to a cluster that does not include this node")
		}
		zone := cmd.node.Zone
		if known && s.nodes[index].ZoneSet {
			zone = s.nodes[index].Zone
		}
		if err := next.assignDrives(s.DrivesOf(disk.ID{}), cmd.node.ID, zone); err != nil {
			return nil, err
		}
		return nil, next.putNode(index, known, cmd)
	case opPutNode:
		if len(s.nodes) == 0 {
			return reject(errs.Precondition, "this server is standalone, not part of a cluster")
		}
		if !known && len(s.nodes) == maxNodes {
			return reject(errs.Invalid, "a cluster can have at most %d nodes", maxNodes)
		}
		return nil, next.putNode(index, known, cmd)
	case opSetZone:
		if !known {
			return reject(errs.NotFound, "no such node")
		}
		n := s.nodes[index]
		n.Zone = cmd.node.Zone
		n.ZoneSet = true
		next.nodes = slices.Clone(s.nodes)
		next.nodes[index] = n
		return nil, next.assignDrives(s.DrivesOf(n.ID), n.ID, n.Zone)
	case opRemoveNode:
		if drives := s.DrivesOf(cmd.node.ID); len(drives) > 0 {
			return reject(errs.Precondition, "the node still has %d drives in the layout", len(drives))
		}
		if known {
			next.nodes = slices.Delete(slices.Clone(s.nodes), index, index+1)
		}
		return nil, nil
	case opAddDrives:
		isStandalone := len(s.nodes) == 0 && cmd.node.ID.IsZero() && !s.follows(noStandaloneLayouts)
		if !known && !isStandalone {
			return reject(errs.NotFound, "no such node")
		}
		return s.addDrives(next, cmd)
	}
	// The only remaining command is opPutTrust.
	return nil, s.putTrust(next, cmd.value, cmd.epoch)
}

// putTrust applies opPutTrust, which replaces the trust state if it still has the given revision.
func (s *State) putTrust(next *State, trust []byte, revision uint64) error {
	alreadyApplied := revision+1 == s.trustRevision && bytes.Equal(trust, s.trust)
	if alreadyApplied {
		return nil // This is a retry after a lost response.
	}
	if revision != s.trustRevision {
		return errRejected(errs.Stale, fmt.Sprintf("the cluster's certificate and key data was modified concurrently: "+
			"its revision is now %d, but the update expected %d", s.trustRevision, revision))
	}
	next.trust = trust
	next.trustRevision = s.trustRevision + 1
	return nil
}

// putNode stores cmd.node at the given index of s.nodes. If the node's zone changed, its drives
// move to the new zone.
func (s *State) putNode(index int, known bool, cmd *command) error {
	n := cmd.node
	n.Since = cmd.time
	n.ZoneSet = false
	s.nodes = slices.Clone(s.nodes)
	if !known {
		s.nodes = slices.Insert(s.nodes, index, n)
		return nil
	}

	n.Since = s.nodes[index].Since
	if s.nodes[index].ZoneSet {
		n.Zone = s.nodes[index].Zone
		n.ZoneSet = true
	}

	zoneChanged := n.Zone != s.nodes[index].Zone
	s.nodes[index] = n
	if !zoneChanged {
		return nil
	}
	return s.assignDrives(s.DrivesOf(n.ID), n.ID, n.Zone)
}

// assignDrives sets the node and the zone of drives in the layout. s must not be published yet.
func (s *State) assignDrives(drives []placement.Drive, node disk.ID, zone string) error {
	var nums []uint16
	for _, d := range drives {
		nums = append(nums, d.Num)
	}
	if len(nums) == 0 {
		return nil
	}
	layout, err := s.layout.WithNode(nums, node, zone)
	if err == nil {
		s.layout = layout
	}
	return err
}

// addDrives assigns numbers to a node's drives. A drive that already has a number on that node
// keeps it.
func (s *State) addDrives(next *State, cmd *command) (any, error) {
	byID := map[disk.ID]placement.Drive{}
	for _, d := range s.layout.Drives() {
		byID[d.ID] = d
	}
	node, _ := s.Node(cmd.node.ID)
	layout := s.layout
	highest := s.highestDriveNum()
	var nums []uint16
	for _, d := range cmd.drives {
		if existing, ok := byID[d.ID]; ok {
			if existing.Node != node.ID {
				return nil, errs.E("cluster.apply", errs.Exists,
					fmt.Sprintf("the drive already belongs to another node, as drive %d", existing.Num))
			}
			nums = append(nums, existing.Num)
			continue
		}
		if highest == math.MaxUint16 {
			return nil, errs.E("cluster.apply", errs.Invalid, "cannot add a drive: all drive numbers have been used")
		}
		highest++
		d.Num = highest
		d.Node = node.ID
		d.Zone = node.Zone
		var err error
		if layout, err = layout.WithDrive(d); err != nil {
			return nil, err
		}
		byID[d.ID] = d
		nums = append(nums, d.Num)
	}
	next.layout = layout
	next.lastDrive = highest
	return nums, nil
}

// BecomeCluster turns a standalone store into the first node of a cluster, and assigns its drives
// to n. In a cluster that already contains n, it acts like PutNode. In any other cluster, the error
// is of kind Exists.
func (c *Control) BecomeCluster(ctx context.Context, n Node) error {
	return c.putNode(ctx, opBecomeCluster, n)
}

// PutNode adds or updates a node. An update preserves Since.
func (c *Control) PutNode(ctx context.Context, n Node) error { return c.putNode(ctx, opPutNode, n) }

func (c *Control) putNode(ctx context.Context, op opCode, n Node) error {
	if err := n.validate(); err != nil {
		return err
	}
	_, _, err := c.submitIdempotent(ctx, &command{op: op, node: n, time: time.Now().UnixNano()})
	return err
}

func (n *Node) validate() error {
	if n.ID == (disk.ID{}) {
		return errs.E("cluster.PutNode", errs.Invalid, "a node requires an ID")
	}
	for _, text := range []string{n.Name, n.Zone, n.Address, n.Gossip, n.S3} {
		if len(text) > maxNodeText {
			return errs.E("cluster.PutNode", errs.Invalid,
				fmt.Sprintf("a node's name, zone and addresses must not exceed %d bytes each", maxNodeText))
		}
	}
	return nil
}

// SetZone sets the failure domain of a node and all of its drives. From then on, it overrides the
// zone that the node reports. The error is of kind NotFound if the node does not exist.
func (c *Control) SetZone(ctx context.Context, id disk.ID, zone string) error {
	n := Node{ID: id, Zone: zone}
	if err := n.validate(); err != nil {
		return err
	}
	_, _, err := c.submitIdempotent(ctx, &command{op: opSetZone, node: n})
	return err
}

// RemoveNode removes a node. If the node still has drives in the layout, the error is of kind
// Precondition. Removing an unknown node is not an error.
func (c *Control) RemoveNode(ctx context.Context, id disk.ID) error {
	_, _, err := c.submitIdempotent(ctx, &command{op: opRemoveNode, node: Node{ID: id}})
	if err == nil {
		c.deleteStartRecords(ctx, id)
	}
	return err
}

// AddDrives adds a node's drives to the layout without assigning them partitions, and returns their
// numbers in the same order. A drive that is already in the layout keeps its number. If it belongs
// to another node, the error is of kind Exists. In a standalone store, node is zero.
func (c *Control) AddDrives(ctx context.Context, node disk.ID, drives []NewDrive) ([]uint16, error) {
	const op = "cluster.AddDrives"
	if len(drives) == 0 {
		return nil, nil
	}
	if len(drives) > maxNewDrives {
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("at most %d drives can be added at a time", maxNewDrives))
	}

	cmd := &command{op: opAddDrives, node: Node{ID: node}}
	for _, d := range drives {
		if d.ID == (disk.ID{}) || len(d.Class) > maxNodeText {
			return nil, errs.E(op, errs.Invalid, "the drive has no ID, or its class name is too long")
		}
		cmd.drives = append(cmd.drives, placement.Drive{ID: d.ID, Capacity: d.Capacity, Class: d.Class})
	}

	result, _, err := c.submitIdempotent(ctx, cmd)
	if err != nil {
		return nil, err
	}
	nums, _ := result.([]uint16)
	return nums, nil
}

// PutTrust replaces the certificate state. Pass the revision that State.Trust returned. If the
// certificate state has changed since, the error is of kind Stale.
func (c *Control) PutTrust(ctx context.Context, b []byte, revision uint64) error {
	if len(b) > maxTrust {
		return errs.E("cluster.PutTrust", errs.Invalid, "the cluster's certificate and key data is too large")
	}
	_, _, err := c.submitIdempotent(ctx, &command{op: opPutTrust, value: bytes.Clone(b), epoch: revision})
	return err
}

func appendNode(b []byte, n *Node) []byte {
	b = fields.AppendBytes(b, 1, n.ID[:])
	b = fields.AppendString(b, 2, n.Name)
	b = fields.AppendString(b, 3, n.Zone)
	b = fields.AppendUint(b, 4, uint64(n.Roles))
	b = fields.AppendString(b, 5, n.Address)
	b = fields.AppendString(b, 6, n.Gossip)
	b = fields.AppendString(b, 7, n.S3)
	b = fields.AppendUint(b, 8, uint64(n.Since))
	return fields.AppendBool(b, 9, n.ZoneSet)
}

func decodeNode(b []byte) (n Node, err error) {
	err = eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			err = decodeFixed(n.ID[:], f.bytes)
		case 2:
			n.Name = string(f.bytes)
		case 3:
			n.Zone = string(f.bytes)
		case 4:
			n.Roles = Roles(f.integer)
			if f.integer > math.MaxUint8 {
				err = errMalformed()
			}
		case 5:
			n.Address = string(f.bytes)
		case 6:
			n.Gossip = string(f.bytes)
		case 7:
			n.S3 = string(f.bytes)
		case 8:
			n.Since = int64(f.integer)
		case 9:
			n.ZoneSet = f.integer != 0
		default:
			return false, nil
		}
		return true, err
	})
	return n, err
}
