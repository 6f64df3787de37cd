package mcadmin

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"sync"

	"github.com/secure-io/sio-go"
	"golang.org/x/crypto/argon2"
)

// Message bodies that contain secrets are encrypted with the secret key that signs the request. The
// format is the one that minio-py implements:
//
//	salt (32 bytes) | cipher (1 byte) | nonce (8 bytes) | sio stream
//
// The key is derived with Argon2id. Its parameters are fixed, so a message cannot choose the cost.
const (
	saltSize   = 32
	nonceSize  = 8
	headerSize = saltSize + 1 + nonceSize
	tagSize    = 16
)

// ciphers lists the algorithms by their number in the header.
var ciphers = []sio.Algorithm{sio.AES_256_GCM, sio.ChaCha20Poly1305}

// Limits of concurrent requests. Each request derives at most two keys.
const (
	maxRequests       = 64
	maxCallerRequests = 12 // of one user, so that it cannot crowd out the others
)

// hasher bounds the cost of key derivation, which takes 64 MiB of memory and tens of milliseconds.
// It derives one key at a time, in order of arrival, and limits how many requests can wait.
type hasher struct {
	turn chan struct{}

	mu       sync.Mutex // guards requests and byCaller
	requests int
	byCaller map[string]int
}

func newHasher() *hasher { return &hasher{turn: make(chan struct{}, 1), byCaller: map[string]int{}} }

// admit registers a request of an authenticated caller, or fails if there are too many.
func (h *hasher) admit(caller string) (leave func(), err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.requests >= maxRequests || h.byCaller[caller] >= maxCallerRequests {
		return nil, slowDown.Errorf("Too many admin requests are in progress. Please try again.")
	}
	h.requests++
	h.byCaller[caller]++
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.requests--
		if h.byCaller[caller]--; h.byCaller[caller] == 0 {
			delete(h.byCaller, caller)
		}
	}, nil
}

// keyFunc returns the key for a salt.
type keyFunc func(salt []byte) ([]byte, error)

// keysOf returns the function that derives keys from a password. It fails if ctx ends first.
func (h *hasher) keysOf(ctx context.Context, password string) keyFunc {
	return func(salt []byte) ([]byte, error) {
		select {
		case h.turn <- struct{}{}:
			defer func() { <-h.turn }()
			return argon2.IDKey([]byte(password), salt, 1, 64<<10, 4, 32), nil
		case <-ctx.Done():
			return nil, slowDown.Errorf("The request was canceled.")
		}
	}
}

// openStream returns the cipher that a header selects, which must exist.
func openStream(header []byte, keyOf keyFunc) (*sio.Stream, error) {
	key, err := keyOf(header[:saltSize])
	if err != nil {
		return nil, err
	}
	return ciphers[header[saltSize]].Stream(key)
}

// encrypt returns the encrypted form of a message.
func encrypt(message []byte, keyOf keyFunc) ([]byte, error) {
	header := make([]byte, headerSize)
	rand.Read(header)
	header[saltSize] = 0
	stream, err := openStream(header, keyOf)
	if err != nil {
		return nil, err
	}
	sealed, err := io.ReadAll(stream.EncryptReader(bytes.NewReader(message), header[saltSize+1:], nil))
	return append(header, sealed...), err
}

// decrypt returns the message in an encrypted body.
func decrypt(body []byte, keyOf keyFunc) ([]byte, error) {
	if len(body) < headerSize+tagSize || int(body[saltSize]) >= len(ciphers) {
		return nil, invalid.Errorf("The request body is not encrypted with Argon2id and AES-GCM or ChaCha20-Poly1305.")
	}
	stream, err := openStream(body, keyOf)
	if err != nil {
		return nil, err
	}
	message, err := io.ReadAll(stream.DecryptReader(bytes.NewReader(body[headerSize:]), body[saltSize+1:headerSize], nil))
	if err != nil {
		return nil, invalid.Errorf("The request body is damaged, or was not encrypted with the secret key that signed the request.")
	}
	return message, nil
}

// Decrypt returns the message in an encrypted response of MinIO's admin API. secret has signed the request.
func Decrypt(ctx context.Context, body []byte, secret string) ([]byte, error) {
	return decrypt(body, newHasher().keysOf(ctx, secret))
}
