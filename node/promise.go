package node

import (
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// Before a cluster is created, each of its nodes promises to join it. The promise is a node file without
// an owner in each empty directory:
//
//	{"cluster": "…", "drive": "…", "promise": true}
//
// Recruit replaces the file, and so does SetNode on the node that creates the cluster. Unlike an
// interrupted join, a promise does not skip Options.Begin, because it can be on the mount point of a disk.

// Promised returns the cluster that this fresh Set has promised to join, or zero.
func (s *Set) Promised() (disk.ID, error) {
	paths, err := s.Unfinished()
	if err != nil {
		return disk.ID{}, err
	}
	return s.readPromise(paths)
}

// checkNoPromise returns an error if the empty directories have promised to join a cluster.
func (s *Set) checkNoPromise(paths []string) error {
	id, err := s.readPromise(paths)
	if err != nil || id.IsZero() {
		return err
	}
	return errs.E("node.OpenSet", errs.Precondition, fmt.Sprintf("these directories have promised to join cluster %s: start again with --join. "+
		"To use them for something else, delete the file %s in each", id, disk.NodeFile))
}

// readPromise returns the cluster of the first promise in the directories, or zero.
func (s *Set) readPromise(paths []string) (disk.ID, error) {
	for _, path := range paths {
		b, err := readNodeFile(s.fs, path)
		if err != nil {
			return disk.ID{}, err
		}
		if b != nil && b.Promise {
			return b.Cluster, nil
		}
	}
	return disk.ID{}, nil
}

// Promise durably records that this fresh Set will join the given cluster. It replaces an earlier promise.
// If it fails or is interrupted, Promised returns either of the two.
func (s *Set) Promise(cluster disk.ID) error {
	if !s.Fresh() || !s.Node().IsZero() {
		return errs.E("node.Promise", errs.Conflict, "the drives already belong to a cluster")
	}
	paths, err := s.Unfinished()
	if err != nil {
		return err
	}
	// The commit point is the first path, which is written last. It is the one that Promised prefers.
	for _, path := range slices.Backward(paths) {
		if err := s.writeNodeFile(path, nodeFile{Cluster: cluster, Drive: disk.NewID(), Promise: true}); err != nil {
			return err
		}
	}
	return nil
}
