package cluster

import (
	"bytes"
	"math"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/placement"
)

// This file encodes and decodes the State. Field numbers are stored: never reuse one.

// encode returns the whole state, including documents, in its wire format.
func (s *State) encode() []byte { return s.documents.append(s.encodeBase()) }

// encodeBase encodes the state without its documents, which drives store as separate rows.
func (s *State) encodeBase() []byte {
	b := fields.AppendBytes(nil, 1, s.ClusterID[:])
	b = fields.AppendUint(b, 2, s.Version)
	b = fields.AppendUint(b, 3, s.Applied)
	b = fields.AppendUint(b, 4, s.nextBucketID)
	if s.layout != nil {
		b = fields.AppendBytes(b, 5, s.layout.Append(nil))
	}

	s.bucketsByName.Root().Walk(func(_ []byte, value any) bool {
		stored := value.(*bucket.Bucket)
		b = fields.AppendBytes(b, 6, appendBucketWith(nil, stored, s.inlineConfigs(stored)))
		return false
	})
	for _, id := range sortedKeys(s.accounts) {
		account := s.accounts[id]
		b = fields.AppendBytes(b, 7, appendAccount(nil, &account))
	}

	for _, id := range sortedKeys(s.keys) {
		key := s.keys[id]
		b = fields.AppendBytes(b, 8, appendKey(nil, &key))
	}
	// Older versions can read the state as long as the following fields are absent.
	b = fields.AppendBytes(b, 9, appendNumbers(nil, s.retired))
	b = fields.AppendUint(b, 10, s.lastReplacement)
	for i := range s.replacements {
		b = fields.AppendBytes(b, 11, appendReplacement(nil, &s.replacements[i]))
	}

	b = fields.AppendBytes(b, 12, appendSettings(nil, &s.settings))
	if s.gen.number != 0 {
		b = fields.AppendBytes(b, 13, appendGeneration(nil, &s.gen))
	}
	for i := range s.nodes {
		b = fields.AppendBytes(b, 14, appendNode(nil, &s.nodes[i]))
	}

	b = fields.AppendBytes(b, 15, s.trust)
	b = fields.AppendUint(b, 16, s.trustRevision)
	b = fields.AppendUint(b, 17, uint64(s.lastDrive))
	s.results.each(func(id changeID, index uint64, result []byte) {
		b = fields.AppendBytes(b, 18, appendRetainedResult(nil, id, index, result))
	})
	b = fields.AppendBytes(b, 19, s.expectation.append(nil))
	if !s.follows(withoutDocuments) {
		b = s.documents.appendCount(b)
	}
	return s.moves.append(b)
}

func decodeState(b []byte) (*State, error) { return decodeBase(b, noDocuments()) }

// decodeBase decodes a state that was encoded without its documents, and attaches docs to it. The
// caller has read those documents from separate rows.
func decodeBase(b []byte, docs documents) (*State, error) {
	s := emptyState()
	var documentCount uint64
	var inline []*Document
	err := eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			err = decodeFixed(s.ClusterID[:], f.bytes)
		case 2:
			s.Version, err = decodeVersion(f.integer)
		case 3:
			s.Applied = f.integer
		case 4:
			s.nextBucketID = f.integer
		case 5:
			s.layout, err = placement.Decode(f.bytes)
		case 6:
			err = s.addEncodedBucket(f.bytes)
		case 7:
			var account Account
			if account, err = decodeAccount(f.bytes); err == nil {
				s.accounts[account.ID] = account
			}
		case 8:
			var key AccessKey
			if key, err = decodeKey(f.bytes); err == nil {
				s.keys[key.ID] = key
			}
		case 9:
			s.retired, err = decodeNumbers[uint16](f.bytes, 1<<16, math.MaxUint16)
			if err == nil && !slices.IsSorted(s.retired) {
				err = errMalformed()
			}
		case 10:
			s.lastReplacement = f.integer
		case 11:
			err = s.addEncodedReplacement(f.bytes)
		case 12:
			s.settings, err = decodeSettings(f.bytes)
		case 13:
			s.gen, err = decodeGeneration(f.bytes)
		case 14:
			err = s.addEncodedNode(f.bytes)
		case 15:
			s.trust = bytes.Clone(f.bytes)
		case 16:
			s.trustRevision = f.integer
		case 17:
			s.lastDrive, err = decodeDriveNum(f.integer)
		case 18:
			s.results, err = s.results.withEncoded(f.bytes)
		case 19:
			s.expectation, err = decodeExpectation(f.bytes)
		case fieldDocuments:
			documentCount = f.integer
		case fieldDocument:
			var d *Document
			if d, err = decodeDocument(f.bytes, new(Document)); err == nil {
				inline = append(inline, d)
			}
		default:
			return s.moves.decodeField(f)
		}
		return true, err
	})
	if err != nil {
		return nil, err
	}

	s.documents = docs.with(inline...)
	if !s.isConsistent(documentCount) {
		return nil, errMalformed()
	}
	s.attachConfigDocuments()
	return s, nil
}

// addEncodedBucket adds a bucket to a state that is being decoded. Names and IDs must be unique.
func (s *State) addEncodedBucket(b []byte) error {
	decoded, err := decodeBucket(b)
	if err != nil {
		return err
	}
	if s.bucketByName(decoded.Name) != nil || s.bucketByID(decoded.ID) != nil || decoded.ID >= s.nextBucketID {
		return errMalformed()
	}
	s.putBucket(&decoded)
	return nil
}

// addEncodedReplacement adds a replacement to a state that is being decoded. The IDs must ascend.
func (s *State) addEncodedReplacement(b []byte) error {
	r, err := decodeReplacement(b)
	if err != nil {
		return err
	}
	count := len(s.replacements)
	if r.ID == 0 || (count > 0 && r.ID <= s.replacements[count-1].ID) {
		return errMalformed()
	}
	s.replacements = append(s.replacements, r)
	return nil
}

// addEncodedNode adds a node to a state that is being decoded. The IDs must ascend.
func (s *State) addEncodedNode(b []byte) error {
	node, err := decodeNode(b)
	if err != nil {
		return err
	}
	count := len(s.nodes)
	ascends := count == 0 || bytes.Compare(s.nodes[count-1].ID[:], node.ID[:]) < 0
	if count == maxNodes || node.ID == (disk.ID{}) || !ascends {
		return errMalformed()
	}
	s.nodes = append(s.nodes, node)
	return nil
}

// isConsistent reports whether the parts of a decoded state agree with each other, and with the
// number of documents that the encoding recorded.
func (s *State) isConsistent(documentCount uint64) bool {
	if s.Applied < s.gen.initialIndex {
		return false
	}
	if uint64(s.documents.tree.Len()) != documentCount {
		return false
	}
	if documentCount > 0 && s.follows(withoutDocuments) {
		return false
	}

	// Replacements and plans both take their IDs from lastReplacement.
	if count := len(s.replacements); count > 0 && s.replacements[count-1].ID > s.lastReplacement {
		return false
	}
	return s.moves.plan == nil || s.moves.plan.ID <= s.lastReplacement
}

func appendBucket(b []byte, source *bucket.Bucket) []byte {
	return appendBucketWith(b, source, source.Config.Documents())
}

// appendBucketWith encodes a bucket with the given configuration documents inline.
func appendBucketWith(b []byte, source *bucket.Bucket, documents map[string][]byte) []byte {
	b = fields.AppendUint(b, 1, source.ID)
	b = fields.AppendString(b, 2, source.Name)
	b = fields.AppendString(b, 3, source.Owner)
	b = fields.AppendString(b, 4, source.Region)
	if !source.Created.IsZero() {
		b = fields.AppendUint(b, 5, uint64(source.Created.UnixNano()))
	}
	b = fields.AppendUint(b, 6, source.Epoch)
	b = fields.AppendBool(b, 7, source.Deleting)
	b = fields.AppendUint(b, 8, uint64(source.Versioning))
	b = fields.AppendBool(b, 9, source.ObjectLock)
	for _, name := range sortedKeys(documents) {
		entry := fields.AppendString(nil, 1, name)
		entry = fields.AppendBytes(entry, 2, documents[name])
		b = fields.AppendBytes(b, 10, entry)
	}
	return b
}

func decodeBucket(b []byte) (decoded bucket.Bucket, err error) {
	documents := map[string][]byte{}
	err = eachField(b, func(f field) (bool, error) {
		switch f.num {
		case 1:
			decoded.ID = f.integer
		case 2:
			decoded.Name = string(f.bytes)
		case 3:
			decoded.Owner = string(f.bytes)
		case 4:
			decoded.Region = string(f.bytes)
		case 5:
			decoded.Created = time.Unix(0, int64(f.integer)).UTC()
		case 6:
			decoded.Epoch = f.integer
		case 7:
			decoded.Deleting = f.integer != 0
		case 8:
			decoded.Versioning = bucket.Versioning(f.integer)
			if f.integer > uint64(bucket.Suspended) {
				return true, errMalformed()
			}
		case 9:
			decoded.ObjectLock = f.integer != 0
		case 10:
			name, value, err := decodeInlineConfig(f.bytes)
			if err != nil {
				return true, err
			}
			documents[name] = value
		default:
			return false, nil
		}
		return true, nil
	})
	decoded.Config = bucket.Parse(documents)
	return decoded, err
}

// decodeInlineConfig decodes a configuration document in a bucket record. The value is never nil.
func decodeInlineConfig(b []byte) (name string, value []byte, err error) {
	value = []byte{}
	err = eachField(b, func(f field) (bool, error) {
		switch f.num {
		case 1:
			name = string(f.bytes)
		case 2:
			value = append(value, f.bytes...)
		default:
			return false, nil
		}
		return true, nil
	})
	return name, value, err
}

func appendAccount(b []byte, a *Account) []byte {
	b = fields.AppendString(b, 1, a.ID)
	return fields.AppendString(b, 2, a.Name)
}

func decodeAccount(b []byte) (a Account, err error) {
	err = eachField(b, func(f field) (bool, error) {
		switch f.num {
		case 1:
			a.ID = string(f.bytes)
		case 2:
			a.Name = string(f.bytes)
		default:
			return false, nil
		}
		return true, nil
	})
	return a, err
}

func appendKey(b []byte, key *AccessKey) []byte {
	b = fields.AppendString(b, 1, key.ID)
	b = fields.AppendString(b, 2, key.Secret)
	b = fields.AppendString(b, 3, key.Account)
	return fields.AppendBool(b, 4, key.Root)
}

func decodeKey(b []byte) (key AccessKey, err error) {
	err = eachField(b, func(f field) (bool, error) {
		switch f.num {
		case 1:
			key.ID = string(f.bytes)
		case 2:
			key.Secret = string(f.bytes)
		case 3:
			key.Account = string(f.bytes)
		case 4:
			key.Root = f.integer != 0
		default:
			return false, nil
		}
		return true, nil
	})
	return key, err
}
