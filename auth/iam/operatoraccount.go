package iam

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"strconv"
)

// OperatorAccount returns the operator's account in the cluster with the given ID. Its IDs are derived
// from the cluster's, so that the account exists before anything can be stored. Stored records refer
// to them, so the derivation must never change.
func OperatorAccount(clusterID [16]byte) Account {
	sum := sha256.Sum256(append([]byte("ostraka root account "), clusterID[:]...))
	number := binary.BigEndian.Uint64(sum[:])%9e11 + 1e11 // always 12 digits
	return Account{ID: strconv.FormatUint(number, 10), Canonical: hex.EncodeToString(sum[:]), Name: "root"}
}
