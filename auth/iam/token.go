package iam

import (
	"bytes"
	"compress/flate"
	"encoding/base32"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"io"
	"strconv"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// A session token contains the entire state of temporary credentials. It is encrypted with the
// master key and bound to its access key:
//
//	base64url( Keyring.Seal( version 1 | deflate( claims as JSON ) ) )
//
// It is sent in a header or presigned URL with every request, so its length is limited and its
// characters need no escaping.

const (
	tokenVersion = 1
	// MaxToken is the maximum length of a session token. Request headers may total 8 KiB, so this
	// leaves 2 KiB for user metadata and 2 KiB for the signature and conditional headers.
	MaxToken = 4 << 10
	// maxClaims is the maximum uncompressed size of a token's claims.
	maxClaims = 256 << 10
)

// claims is the content of a session token.
type claims struct {
	Secret  string `json:"k"`           // the secret access key
	Account string `json:"a"`           // 12 digits
	Epoch   int64  `json:"e,omitempty"` // of the account; see Account.epoch
	// unique ID of the user or role, or "" for the root user
	ID      string        `json:"i,omitempty"`
	Session sealedSession `json:"s"`
}

// sealedSession is auth.Session with short JSON field names.
type sealedSession struct {
	Type       policy.PrincipalType `json:"t"`
	Name       string               `json:"n,omitempty"`
	Issued     time.Time            `json:"f"`
	Expires    time.Time            `json:"u"`
	Policies   []string             `json:"p,omitempty"`
	Managed    []string             `json:"m,omitempty"`
	Tags       []policy.Tag         `json:"g,omitempty"`
	Transitive []string             `json:"x,omitempty"`
	Source     string               `json:"o,omitempty"`
	MFA        bool                 `json:"y,omitempty"`
	Provider   string               `json:"v,omitempty"`
	Subject    string               `json:"b,omitempty"`
	Audience   string               `json:"d,omitempty"`
	Login      string               `json:"l,omitempty"`
	By         string               `json:"w,omitempty"`
	Origin     *auth.Origin         `json:"r,omitempty"`
	Generation uint64               `json:"c,omitempty"`
}

// epoch returns a number that changes whenever all sessions of the account are revoked.
func (a *Account) epoch() int64 {
	if a.ValidAfter.IsZero() {
		return 0
	}
	return a.ValidAfter.UnixNano()
}

func tokenContext(accessKey string) crypt.Context {
	return crypt.Context{"purpose": "session", "id": accessKey}
}

// tokenDictionary is the compression dictionary for tokens, with text common in policies and
// claims. Changing it makes existing tokens unreadable, and so requires a new tokenVersion.
const tokenDictionary = `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","NotAction":["s3:*","s3:GetBucketLocation","s3:ListBucketMultipartUploads",` +
	`"s3:ListMultipartUploadParts","s3:AbortMultipartUpload","s3:DeleteObject","s3:ListAllMyBuckets","s3:PutObject","s3:GetObject"],"Resource":"*",` +
	`"Condition":{"StringEquals":{"aws:PrincipalTag/":"${aws:username}"},"StringLike":{"s3:prefix":["` +
	`\"Version\":\"2012-10-17\",\"Statement\":[{\"Sid\":\"\",\"Effect\":\"Deny\",\"Effect\":\"Allow\",\"Action\":[\"s3:*\",\"s3:DeleteObject\",\"s3:ListBucket\",` +
	`\"s3:PutObject\",\"s3:GetObject\"],\"Resource\":[\"*\"],\"Resource\":[\"arn:aws:s3:::\",\"arn:aws:s3:::/*\"],\"Condition\":{\"StringLike\":{\"s3:prefix\":[\"` +
	`arn:aws:iam::aws:policy/arn:aws:iam:::oidc-provider/https://{"Key":"","Value":"":"AROAAIDA","s":{"t":1,"n":"","f":"2026-0T0:00:00Z","u":"202"},"p":["`

// pack compresses claims.
func (c *claims) pack() ([]byte, error) {
	raw, err := json.Marshal(c)
	if err != nil {
		return nil, errs.As("iam", errs.Internal, err)
	}
	b := bytes.NewBuffer([]byte{tokenVersion})
	w, err := flate.NewWriterDict(b, flate.BestCompression, []byte(tokenDictionary))
	if err == nil {
		_, err = w.Write(raw)
	}
	if err == nil {
		err = w.Close()
	}
	return b.Bytes(), errs.As("iam", errs.Internal, err)
}

func unpack(b []byte) (*claims, error) {
	const damaged = "the session token is malformed"
	if len(b) == 0 || b[0] != tokenVersion {
		return nil, errs.E("iam", errs.Unsupported, "the session token has a format that this version does not support")
	}
	raw, err := io.ReadAll(io.LimitReader(flate.NewReaderDict(bytes.NewReader(b[1:]), []byte(tokenDictionary)), maxClaims))
	c := new(claims)
	if err == nil {
		err = json.Unmarshal(raw, c)
	}
	if err != nil || c.Secret == "" || c.Account == "" {
		return nil, &errs.Error{Op: "iam", Kind: errs.Corrupt, Msg: damaged, Err: err}
	}
	return c, nil
}

// seal returns the token for an access key. packed is the percentage of the space for policies and
// tags that is used. If it is above 100, token is empty.
func (c *claims) seal(ring *crypt.Keyring, accessKey string) (token string, packed int, err error) {
	all, err := c.pack()
	if err != nil {
		return "", 0, err
	}
	bare := *c
	bare.Session.Policies, bare.Session.Managed, bare.Session.Tags, bare.Session.Transitive = nil, nil, nil, nil
	least, err := bare.pack()
	if err != nil {
		return "", 0, err
	}
	sealed := ring.Seal(all, tokenContext(accessKey))
	room := base64.RawURLEncoding.DecodedLen(MaxToken) - (len(sealed) - len(all)) - len(least)
	if used := len(all) - len(least); used > 0 {
		packed = (100*used + max(room, 1) - 1) / max(room, 1)
	}
	if token = base64.RawURLEncoding.EncodeToString(sealed); len(token) > MaxToken {
		return "", max(packed, 101), nil
	}
	return token, packed, nil
}

// openToken decrypts a session token. It returns the claims and the ID of the master key that
// encrypted them.
func openToken(ring *crypt.Keyring, k auth.KeyClaim) (c *claims, by crypt.KeyID, err error) {
	if len(k.SessionToken) > MaxToken {
		return nil, by, errs.E("iam", errs.Invalid, "the session token is too long")
	}
	sealed, err := base64.RawURLEncoding.DecodeString(k.SessionToken)
	if err != nil {
		return nil, by, errs.E("iam", errs.Invalid, "the session token is not valid base64")
	}
	b, err := ring.Open(sealed, tokenContext(k.AccessKeyID))
	if err != nil {
		return nil, by, err
	}
	if by, err = crypt.SealedBy(sealed); err == nil {
		c, err = unpack(b)
	}
	return c, by, err
}

// keyLetters is the encoding used in access key IDs.
var keyLetters = base32.StdEncoding.WithPadding(base32.NoPadding)

// accountLetters is the number of characters in a temporary access key ID that encode the account
// ID. The account is the only information that can be derived without the session token.
const accountLetters = 8

func newSessionKey(account string) string {
	n, _ := strconv.ParseUint(account, 10, 40) // 12 digits fit in 40 bits.
	id := NewID(SessionPrefix + keyLetters.EncodeToString(binary.BigEndian.AppendUint64(nil, n)[3:]))
	return id[:len(id)-5] // 60 random bits
}

// sessionKeyAccount returns the account encoded in a temporary access key ID, or "" if id is not
// such an ID.
func sessionKeyAccount(id string) string {
	if len(id) <= len(SessionPrefix)+accountLetters || id[:len(SessionPrefix)] != SessionPrefix {
		return ""
	}
	b, err := keyLetters.DecodeString(id[len(SessionPrefix) : len(SessionPrefix)+accountLetters])
	if err != nil {
		return ""
	}
	return strconv.FormatUint(binary.BigEndian.Uint64(append(make([]byte, 3, 8), b...)), 10)
}
