package kms

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

const (
	checkEvery = time.Minute
	// failureLife is how long Check reports a failed call to AWS KMS if no other call follows.
	failureLife = 10 * time.Minute
)

// failure records a failed call to the service.
type failure struct {
	err error
	at  time.Time
}

// record stores the outcome of a call. It ignores canceled calls and damaged ciphertexts, which do
// not indicate the health of the service.
func (k *Key) record(err error) {
	switch {
	case err == nil:
		k.failure.Store(nil)
	case errs.Is(err, errs.Unavailable), errs.Is(err, errs.NotFound):
		k.failure.Store(&failure{k.failed(err), k.s.now()})
	}
}

// Check describes the current problems of the service, and returns how soon to call Check again.
// Only one goroutine may call it.
//
// For Vault, Check renews the token and tests every key. For AWS KMS it sends no request, because
// requests are billed and key policies may allow only the contexts of real objects; it reports the
// keys whose last call failed.
func (s *Service) Check(ctx context.Context) (problems []string, next time.Duration) {
	v, isVault := s.wire.(*Vault)
	if !isVault {
		for _, name := range s.Names() {
			if f := s.keys[name].failure.Load(); f != nil && s.now().Sub(f.at) < failureLife {
				problems = append(problems, describe(f.err))
			}
		}
		return problems, checkEvery / 6
	}
	problem, next := s.renewToken(ctx, v)
	if problem != "" {
		problems = append(problems, problem)
	}
	for _, name := range s.Names() {
		k := s.keys[name]
		if err := k.test(ctx); err != nil {
			problems = append(problems, describe(err))
			next = min(next, checkEvery/6)
			if errs.Is(err, errs.Unavailable) {
				break // The other keys would probably fail for the same reason, each after its own timeout.
			}
		} else if k.ignoresAAD.Load() {
			problems = append(problems, "Vault ignores associated_data for key "+name+
				", so wrapped data keys are not bound to their objects: upgrade Vault to version 1.13 or later")
		}
	}
	for _, name := range s.ChangedKeys() {
		problems = append(problems, "KMS key "+name+" has changed, so the objects that were written before cannot be decrypted. "+
			"Objects that are written from now on need the new key. Run `ostraka doctor` before you change Vault")
		next = min(next, checkEvery/6)
	}
	return problems, next
}

// tokenResponse holds the relevant fields of the responses to lookup-self and renew-self. Durations
// are in seconds.
//
// Source: https://developer.hashicorp.com/vault/api-docs/auth/token
type tokenResponse struct {
	Data struct {
		TTL         int64      `json:"ttl"`
		CreationTTL int64      `json:"creation_ttl"`
		Expires     *time.Time `json:"expire_time"` // Nil if the token never expires.
		Renewable   bool       `json:"renewable"`
	} `json:"data"`
	Auth struct {
		Lease int64 `json:"lease_duration"`
	} `json:"auth"`
}

func (s *Service) tokenCall(ctx context.Context, v *Vault, method, operation string) (r tokenResponse, err error) {
	body, err := s.sendWithRetries(ctx, func() (*http.Request, error) { return v.newRequest(method, "auth/token/"+operation, vaultBody{}) })
	if err == nil && json.Unmarshal(body, &r) != nil { // The cause is dropped because it may quote the token.
		err = errs.E("kms", errs.Unavailable, "Vault's response to "+operation+" is malformed")
	}
	return r, err
}

// renewToken renews the Vault token once a third of its lifetime has passed. It reports a failed
// renewal, and a token that is in the last tenth of its lifetime. Testing the keys detects a token
// that has already expired.
func (s *Service) renewToken(ctx context.Context, v *Vault) (problem string, next time.Duration) {
	token, err := s.tokenCall(ctx, v, http.MethodGet, "lookup-self")
	ttl, lifetime := token.Data.TTL, token.Data.CreationTTL
	switch {
	case errors.As(err, new(networkError)): // The test of the keys reports it.
		return "", checkEvery
	case err != nil:
		// The lookup failed, but try to renew anyway: a token without Vault's default policy may be
		// allowed to renew itself although it may not look itself up.
		renewed, err := s.tokenCall(ctx, v, http.MethodPost, "renew-self")
		if err != nil {
			return "", checkEvery
		}
		ttl = renewed.Auth.Lease
	case token.Data.Expires == nil:
		return "", checkEvery
	case token.Data.Renewable && ttl <= lifetime*2/3:
		if renewed, err := s.tokenCall(ctx, v, http.MethodPost, "renew-self"); err != nil {
			problem = "failed to renew the Vault token: " + describe(err)
		} else {
			ttl = renewed.Auth.Lease
		}
	}
	if problem == "" && ttl < lifetime/10 {
		problem = fmt.Sprintf("the Vault token expires at %s and cannot be renewed beyond that: put a new token into %s",
			token.Data.Expires.UTC().Format(time.RFC3339), v.TokenFile)
	}
	return problem, min(max(time.Duration(ttl)*time.Second/4, time.Second), checkEvery)
}
