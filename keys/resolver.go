package keys

import (
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/keys/kms"
	"github.com/ostraka/ostraka/keys/namedkeys"
)

// Resolver finds the key that wraps or unwraps the data key of an object. A key ID is what a client
// sends for SSE-KMS; "" selects the master keys.
type Resolver struct {
	Master docstore.Keys
	Named  *namedkeys.Keys
	KMS    *kms.Service // Nil if no external KMS is configured.
}

// ForWrapping returns the key that wraps new data keys. The error is of kind NotFound if no key has
// the ID.
//
// A named key cannot be created with the name of a KMS key, but such a collision can come from an
// earlier version, a restore, or a change of --kms-file. In a collision, the KMS key takes
// precedence.
func (r *Resolver) ForWrapping(id string) (crypt.KMS, error) {
	name := namedkeys.Name(id)
	if name == "" {
		return r.Master()
	}
	if key := r.listed(id); key != nil {
		return key, nil
	}

	ring, err := r.Named.Ring(name)
	if errs.Is(err, errs.NotFound) {
		if key := externalKey(r.KMS, name); key != nil {
			return key, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return ring, nil
}

// ForUnwrapping returns the key that produced a wrapped data key, regardless of which key the ID
// selects for new objects. The error is of kind NotFound if that key no longer exists.
func (r *Resolver) ForUnwrapping(id string, wrapped []byte) (crypt.KMS, error) {
	name := namedkeys.Name(id)
	if name == "" {
		return r.Master()
	}
	ring, err := r.Named.Ring(name)
	version, builtIn := crypt.WrappedBy(wrapped)
	switch {
	case builtIn && err == nil && ring.Has(version):
		return ring, nil
	case builtIn && err != nil && !errs.Is(err, errs.NotFound):
		return nil, err
	}
	if key := r.external(id); key != nil {
		return key, nil
	}
	if builtIn {
		return nil, errs.E("keys", errs.NotFound, "version "+version.String()+" of named key "+name+" is missing")
	}
	return nil, errs.E("keys", errs.NotFound, "KMS key "+name+" is not listed in --kms-file")
}

// listed returns the KMS key that the KMS configuration lists either under id or under the key name
// that id contains. It returns nil if there is none.
func (r *Resolver) listed(id string) *kms.Key {
	if r.KMS == nil {
		return nil
	}
	for _, as := range []string{id, namedkeys.Name(id)} {
		if key, err := r.KMS.Key(as); err == nil {
			return key
		}
	}
	return nil
}

// external returns the KMS key that id refers to, whether the key is listed by name, alias or ARN.
// It returns nil if there is none.
func (r *Resolver) external(id string) *kms.Key {
	if key := r.listed(id); key != nil {
		return key
	}
	return externalKey(r.KMS, namedkeys.Name(id))
}

// externalKey returns the KMS key with the given name, even if it is listed as an alias or an ARN.
// It returns nil if there is none.
func externalKey(service *kms.Service, name string) *kms.Key {
	if service == nil {
		return nil
	}
	for _, id := range service.Names() {
		if key, err := service.Key(id); err == nil && namedkeys.Name(id) == name {
			return key
		}
	}
	return nil
}

// IsExternal reports whether the KMS provides a key with the given name.
func (r *Resolver) IsExternal(name string) bool { return externalKey(r.KMS, name) != nil }
