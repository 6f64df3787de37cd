package node

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// This file assigns drives to a node of a cluster. Next to its identity, each drive has a JSON file
// (disk.NodeFile) that records its owner:
//
//	{"cluster": "…", "node": "…", "drive": "…"}
//
// This node file is written before the drive is assigned a number, so that adding the drive can be
// resumed after a crash. If an empty directory already has a node file, the node requests a number
// for the drive ID in that file. If the control plane has already assigned a number to that ID, it
// returns the same one.
//
// A standalone server has no node ID. It writes the file without one, and removes it once the drive is
// formatted. In a directory that contains a drive, such a file means nothing.
//
// All drives of a process must belong to the same node. Drives of other nodes are rejected.

// nodeFile is the content of the node file.
type nodeFile struct {
	Cluster disk.ID `json:"cluster"`
	Node    disk.ID `json:"node,omitzero"`
	Drive   disk.ID `json:"drive"`
	Promise bool    `json:"promise,omitempty"` // see promise.go
}

// OwnerOf returns the ID of the node that owns the drive at path. It returns zero for a drive of a
// standalone server, and if the node file is unreadable.
func OwnerOf(path string) disk.ID {
	b, err := readNodeFile(vfs.Default, path)
	if err != nil || b == nil {
		return disk.ID{}
	}
	return b.Node
}

// hasOwner reports whether the file exists and assigns its directory to a node. b may be nil.
func (b *nodeFile) hasOwner() bool { return b != nil && !b.Node.IsZero() }

// describes reports whether the file belongs to the drive with the given identity. During a rebuild in
// place, the file refers to the successor before the identity does.
func (b *nodeFile) describes(id *disk.Identity) bool {
	return b.Cluster == id.Cluster && (b.Drive == id.Drive || b.Drive == id.Successor)
}

// maxNodeFileSize is the maximum size of the node file in bytes.
const maxNodeFileSize = 4 << 10

// PendingDrive is an empty directory that is about to become a drive.
type PendingDrive struct {
	Path     string
	Drive    disk.ID
	Capacity uint64 // size of its file system in bytes, or 0 if unknown
}

// Node returns the ID of the node that the drives belong to. It is zero for a standalone server
// that has never been part of a cluster.
func (s *Set) Node() disk.ID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.node
}

// readNodeFile reads the node file. It returns nil if there is none.
func readNodeFile(fsys vfs.FS, path string) (*nodeFile, error) {
	name := fsys.PathJoin(path, disk.NodeFile)
	raw, err := vfsx.ReadFile(fsys, name, maxNodeFileSize)
	if vfsx.IsNotExist(err) {
		return nil, nil
	}
	b := new(nodeFile)
	if err == nil {
		err = json.Unmarshal(raw, b)
	}
	if err == nil && (b.Cluster.IsZero() || b.Drive.IsZero()) {
		err = fmt.Errorf("the cluster ID or drive ID is missing")
	}
	if err != nil {
		return nil, &errs.Error{Op: "node.OpenSet", Kind: errs.Corrupt, Msg: name + " is not a valid node identity file", Err: err}
	}
	return b, nil
}

func (s *Set) writeNodeFile(path string, b nodeFile) error {
	raw, err := json.Marshal(b)
	if err == nil {
		err = vfsx.ReplaceFile(s.fs, s.fs.PathJoin(path, disk.NodeFile), append(raw, '\n'))
	}
	if err != nil {
		return &errs.Error{Op: "node.SetNode", Kind: errs.Drive, Msg: "cannot write the node identity file to " + path, Err: err}
	}
	return nil
}

// findNode reads the node files to find the node and cluster that the drives belong to. It runs
// before any drive is opened. It returns true if an otherwise empty directory has a node file,
// which means that the directory was being added to a cluster.
func (s *Set) findNode(found []disk.Inspection) (joining bool, err error) {
	const op = "node.OpenSet"
	var first *nodeFile
	var at string
	for _, in := range found {
		if in.Status != disk.Empty && in.Status != disk.Identified {
			continue
		}
		b, err := readNodeFile(s.fs, in.Path)
		switch {
		case err != nil && in.Status == disk.Empty:
			return false, err
		case err != nil: // openDrive rejects this drive later.
			continue
		case b == nil, b.Promise:
			continue
		case !b.hasOwner():
			joining = joining || in.Status == disk.Empty
			continue
		case in.Identity != nil && !b.describes(in.Identity):
			continue // openDrive rejects this drive later, too.
		case first != nil && (first.Node != b.Node || first.Cluster != b.Cluster):
			return false, errs.E(op, errs.Invalid, fmt.Sprintf("the drives belong to two different nodes: %s belongs to node %s of cluster %s, and %s to node %s of cluster %s",
				at, first.Node, first.Cluster, in.Path, b.Node, b.Cluster))
		}
		if first == nil {
			first, at = b, in.Path
		}
		joining = joining || in.Status == disk.Empty
	}
	if first != nil {
		if !s.cluster.IsZero() && s.cluster != first.Cluster {
			return false, errs.E(op, errs.Invalid, fmt.Sprintf("%s belongs to cluster %s, not to %s", at, first.Cluster, s.cluster))
		}
		s.node, s.cluster = first.Node, first.Cluster
	}
	return joining, nil
}

// checkOwner returns an error if the drive's node file refers to another node or drive.
func (s *Set) checkOwner(path string, id *disk.Identity) error {
	b, err := readNodeFile(s.fs, path)
	if err != nil || !b.hasOwner() {
		return err
	}
	node := s.Node()
	switch {
	case !b.describes(id):
		return &disk.StatusError{Path: path, Status: disk.WrongDrive, Identity: id,
			Detail: fmt.Sprintf("is drive %s of cluster %s, but its %s refers to drive %s of cluster %s", id.Drive, id.Cluster, disk.NodeFile, b.Drive, b.Cluster)}
	case b.Node != node:
		return &disk.StatusError{Path: path, Status: disk.WrongDrive, Identity: id,
			Detail: fmt.Sprintf("belongs to node %s, but the other drives belong to node %s", b.Node, node)}
	}
	return nil
}

// SetNode durably assigns this process's drives to a node. It is idempotent. Offline drives get
// their node file when they return. It returns errs.Conflict if the drives belong to another node.
func (s *Set) SetNode(node disk.ID) error {
	const op = "node.SetNode"
	s.mu.Lock()
	if !s.node.IsZero() && s.node != node {
		defer s.mu.Unlock()
		return errs.E(op, errs.Conflict, fmt.Sprintf("the drives belong to node %s, not to this node", s.node))
	}
	s.node = node
	s.mu.Unlock()
	for _, d := range s.Open() {
		if err := s.ensureNodeFile(d.Path(), d.Identity()); err != nil {
			return err
		}
	}
	return nil
}

// ensureNodeFile writes a drive's node file, unless the drive has an owner.
func (s *Set) ensureNodeFile(path string, id disk.Identity) error {
	node := s.Node()
	if node.IsZero() {
		return nil
	}
	if b, err := readNodeFile(s.fs, path); err != nil || b.hasOwner() {
		return err
	}
	return s.writeNodeFile(path, nodeFile{Cluster: id.Cluster, Node: node, Drive: id.Drive})
}

// Fresh reports whether none of the directories contains a drive yet: each is empty or is about to
// become a drive. Only a fresh Set can join a cluster.
func (s *Set) Fresh() bool {
	for _, p := range s.Status() {
		if p.State != PathEmpty && !p.Spare || p.Known {
			return false
		}
	}
	return true
}

// Unfinished returns the paths that were being added as drives when the process last exited. If no
// directory contains a drive yet (see Fresh), it returns all paths except the spares.
func (s *Set) Unfinished() (paths []string, err error) {
	fresh := s.Fresh()
	for _, p := range s.Status() {
		if p.State != PathEmpty || p.Known {
			continue
		}
		b, err := readNodeFile(s.fs, p.Path)
		if err != nil {
			return nil, err
		}
		if fresh && !p.Spare || b != nil && !b.Promise {
			paths = append(paths, p.Path)
		}
	}
	return paths, nil
}

// Enter assigns a Set that was opened with Options.Join to an existing cluster and to a node. It is
// idempotent.
func (s *Set) Enter(cluster, node disk.ID) error {
	const op = "node.Enter"
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !s.cluster.IsZero() && s.cluster != cluster:
		return errs.E(op, errs.Conflict, fmt.Sprintf("the drives belong to cluster %s, but the other nodes belong to cluster %s", s.cluster, cluster))
	case !s.node.IsZero() && s.node != node:
		return errs.E(op, errs.Conflict, fmt.Sprintf("the drives belong to node %s, not to this node", s.node))
	}
	s.cluster, s.node, s.formed = cluster, node, true
	return nil
}

// Recruit turns empty directories into drives of this process. The callback must return a drive number
// for each new drive, in order. It must return the same numbers if it is called again. After a
// crash, call Recruit again to finish.
func (s *Set) Recruit(ctx context.Context, paths []string, number func(context.Context, []PendingDrive) ([]uint16, error)) error {
	const op = "node.Recruit"
	node, cluster := s.Node(), s.Cluster()
	if cluster.IsZero() {
		return errs.E(op, errs.Invalid, "drives cannot be added before the node has joined a cluster")
	}
	if err := s.checkMetadataDirs(paths); err != nil {
		return err
	}
	var list []PendingDrive
	for _, path := range paths {
		if !slices.ContainsFunc(s.slots, func(sl *slot) bool { return sl.path == path }) {
			return errs.E(op, errs.NotFound, path+" is not a configured drive path; add it to the configuration and restart")
		}
		if in := disk.Inspect(s.fs, path); in.Status != disk.Empty {
			if in.Err == nil {
				in.Err = errs.E(op, errs.Exists, fmt.Sprintf("%s is already drive %d", path, in.Identity.Num))
			}
			return errs.Wrap(op, in.Err)
		}
		b, err := readNodeFile(s.fs, path)
		if err != nil {
			return err
		}
		if b == nil || b.Promise {
			b = &nodeFile{Cluster: cluster, Node: node, Drive: disk.NewID()}
			// Commit point: the directory now belongs to this node and has its drive ID.
			if err := s.writeNodeFile(path, *b); err != nil {
				return err
			}
		}
		if b.Cluster != cluster || b.hasOwner() && b.Node != node {
			return errs.E(op, errs.Conflict, fmt.Sprintf("an earlier, unfinished attempt to add the directory %s assigned it to another node or server, of cluster %s; "+
				"to use it here, delete its file %s",
				path, b.Cluster, disk.NodeFile))
		}
		n := PendingDrive{Path: path, Drive: b.Drive}
		if du, err := s.fs.GetDiskUsage(path); err == nil {
			n.Capacity = du.TotalBytes
		}
		list = append(list, n)
	}
	nums, err := number(ctx, list)
	if err != nil || len(nums) != len(list) {
		if err == nil {
			err = errs.E(op, errs.Internal, "the control plane did not assign a number to every new drive")
		}
		return errs.Wrap(op, err)
	}
	for i, n := range list {
		if err := s.Adopt(ctx, n.Path, disk.Identity{Cluster: cluster, Drive: n.Drive, Num: nums[i]}); err != nil {
			return errs.Wrap(op, err)
		}
		if node.IsZero() {
			_ = s.fs.Remove(s.fs.PathJoin(n.Path, disk.NodeFile)) // If the file remains, it is ignored.
		}
		s.log.Info("added a drive to the cluster", "path", n.Path, "drive", nums[i])
	}
	return nil
}

// NoDrives returns the Set of a process that has no drives.
func NoDrives() *Set {
	s := &Set{o: Options{WatchEvery: -1}, fs: vfs.Default, log: slog.New(slog.DiscardHandler), retired: map[uint16]bool{}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}
