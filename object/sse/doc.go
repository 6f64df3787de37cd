// Package sse implements server-side encryption. It selects the key for an object and defines the
// encryption metadata in its record.
//
//	method    data key                    wrapped by        stored in the record
//	S3        per bucket, for one minute  the master key    the wrapped key
//	KMS       the same, or one per write  a named key       the wrapped key and the key's name
//	Customer  provided by the client      not wrapped       a proof that identifies the key
//
// Package crypt encrypts each object or part with a key derived from the data key and a unique
// salt, so one data key can protect any number of objects. The ciphertext is bound to the bucket
// and object key and cannot be decrypted under any other.
//
// Read settings.go (the stored metadata), then keymanager.go (data keys) and
// encryption.go (the transform).
//
// The package does no authorization, caches data keys for at most a minute, and never logs them.
// Healing and re-encoding do not need it.
package sse
