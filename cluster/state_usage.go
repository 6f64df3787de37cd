package cluster

import (
	"cmp"
	"encoding/json"
	"strings"

	iradix "github.com/hashicorp/go-immutable-radix"

	"github.com/ostraka/ostraka/bucket"
)

// Usage is an amount of control plane resources.
type Usage struct {
	Bytes   int64
	Buckets int64
}

func (u Usage) plus(v Usage) Usage {
	return Usage{Bytes: u.Bytes + v.Bytes, Buckets: u.Buckets + v.Buckets}
}
func (u Usage) minus(v Usage) Usage {
	return Usage{Bytes: u.Bytes - v.Bytes, Buckets: u.Buckets - v.Buckets}
}

// Fixed costs, in bytes.
const (
	bucketOverhead = 256 // per bucket record
	configOverhead = 32  // per bucket configuration document; covers its collection and key prefix
	// documentSlot is the number of bytes of capacity that is set aside per document. With it, a
	// single capacity in bytes also limits the number of documents.
	documentSlot = MaxDocumentsBytes / MaxDocuments
)

// ledger holds running totals by key. It is immutable, derived from the state, and never stored.
// The zero value is empty.
type ledger struct {
	tree  *iradix.Tree // key → Usage
	total Usage
}

func (l ledger) get(key string) Usage {
	if l.tree == nil {
		return Usage{}
	}
	v, _ := l.tree.Get([]byte(key))
	u, _ := v.(Usage)
	return u
}

// add returns l with delta added to the total of key.
func (l ledger) add(key string, delta Usage) ledger {
	if delta == (Usage{}) {
		return l
	}
	if l.tree == nil {
		l.tree = iradix.New()
	}
	if sum := l.get(key).plus(delta); sum == (Usage{}) {
		l.tree, _, _ = l.tree.Delete([]byte(key))
	} else {
		l.tree, _, _ = l.tree.Insert([]byte(key), sum)
	}
	l.total = l.total.plus(delta)
	return l
}

// ledgerKey returns the key under which a document's size is counted. For a document that belongs
// to an account, that is the account ID. Usually it is the last word of the collection's name, as
// in iam-user-123456789012. In a collection that all accounts share, the document names its owner.
func (d *Document) ledgerKey() string {
	var owner struct {
		Account string
		Caller  struct{ Identity struct{ Account string } }
	}
	switch d.Collection {
	case "iam-account":
		return d.Key
	case "iam-alias":
		return string(d.Value)
	case SecretCollection + "iam-key", "rewind":
		_ = json.Unmarshal(d.Value, &owner) // A damaged document has no owner.
		return cmp.Or(owner.Account, owner.Caller.Identity.Account, d.Collection)
	}
	return d.Collection[strings.LastIndexByte(d.Collection, '-')+1:]
}

// configSize returns the bytes that a bucket configuration document counts for. It is 0 if value is
// nil.
func configSize(name string, value []byte) int64 {
	if value == nil {
		return 0
	}
	return int64(configOverhead + len(name) + len(value))
}

// bucketUsage returns the usage of b, or zero if b is nil.
func bucketUsage(b *bucket.Bucket) Usage {
	if b == nil {
		return Usage{}
	}
	u := Usage{Bytes: bucketOverhead, Buckets: 1}
	for name, value := range b.Config.Documents() {
		u.Bytes += configSize(name, value)
	}
	return u
}

// AccountUsage returns the usage of an account: its buckets with their configuration, and the
// documents that it owns. At a gateway it excludes the values of secret documents.
func (s *State) AccountUsage(t Tenant) Usage {
	return s.usageByOwner.get(t.Canonical).plus(s.documents.usage.get(t.ID))
}

// UsedBytes returns the size of all documents and buckets, for comparison with TenantCapacity.
func (s *State) UsedBytes() int64 {
	nonBucketBytes := int64(s.documents.bytes) - s.documents.usage.get(bucketCollection).Bytes
	bucketBytes := s.usageByOwner.total.Bytes // includes the documents in bucketCollection
	reservedBytes := int64(s.documents.tree.Len()) * documentSlot
	return max(nonBucketBytes+bucketBytes, reservedBytes)
}
