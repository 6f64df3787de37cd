package compat

import (
	"context"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/feature"
)

// Silo is a fork of MinIO on which s3:DeleteObject does not allow erasing versions. Setup jobs send their
// policies again at every start, so a store that has replaced Silo must keep translating them as Silo's.

// siloKey is the key of a document in collection that exists only in such a store.
const siloKey = "silo"

// RecordSilo records that the store has been converted from a volume of Silo.
func RecordSilo(ctx context.Context, control feature.Control) error {
	return collection.Set(ctx, docstore.On(control), siloKey, new([]byte("on")))
}

// FollowsSilo reports whether the policies that MinIO's clients send have the meaning that Silo gives them.
func FollowsSilo(state *cluster.State) bool {
	_, ok := state.Document(collection.Name, siloKey)
	return ok
}
