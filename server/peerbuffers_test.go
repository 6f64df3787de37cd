package server

import (
	"bytes"
	"testing"

	"github.com/ostraka/ostraka/object"
)

// Only the pool that all streams share has several locks on a large machine, so a node must take the
// buffers for other processes' shards from it.
func TestShardsOfPeersUseTheSharedPool(t *testing.T) {
	t.Parallel()
	node, cfg := oneNode(t)
	b, err := node.engine.Objects.CreateBucket(t.Context(), "photos", object.CreateBucketOptions{Owner: node.account()})
	mustSucceed(t, err)
	gateway, data := gatewayOf(t, cfg), bytes.Repeat([]byte("shard"), 100_000)

	before := node.buffers.Stats().Gets
	_, err = gateway.engine.Objects.Put(t.Context(), b, "k", bytes.NewReader(data), object.PutOptions{Size: int64(len(data)), Owner: b.Owner})
	mustSucceed(t, err)
	written := node.buffers.Stats().Gets

	o, err := gateway.engine.Objects.Get(t.Context(), b, "k", object.GetOptions{})
	mustSucceed(t, err)
	defer o.Close()
	var got bytes.Buffer
	if _, err := o.WriteTo(&got); err != nil || !bytes.Equal(got.Bytes(), data) {
		t.Fatalf("read %d of %d bytes: %v", got.Len(), len(data), err)
	}
	if read := node.buffers.Stats().Gets; written == before || read == written {
		t.Errorf("the node took %d buffers for the write and %d for the read, want some for each", written-before, read-written)
	}
}
