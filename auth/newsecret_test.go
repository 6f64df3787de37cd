package auth

import (
	"context"
	"encoding/base64"
	"io"
	"maps"
	"testing"
	"time"
)

func TestSignatureWithANewSecretIsVerifiedAfterAnUpdate(t *testing.T) {
	policy := base64.StdEncoding.EncodeToString([]byte(`{"expiration":"2099-01-01T00:00:00Z","conditions":[["starts-with","$bucket",""],` +
		`["starts-with","$x-amz-algorithm",""],["starts-with","$x-amz-credential",""],["starts-with","$x-amz-date",""]]}`))
	for name, verify := range map[string]func(*testing.T, *Verifier, Credentials) error{
		"IAM request": func(t *testing.T, v *Verifier, c Credentials) error {
			const form = "Action=ListUsers"
			r := newRequest(t, "POST", "http://h/", form)
			if err := SignRequest(r, c, "us-east-1", "iam", HashPayload([]byte(form)), exampleTime); err != nil {
				t.Fatal(err)
			}
			signed, err := v.VerifyService(received(t, r), "iam")
			if err == nil {
				if body, err := io.ReadAll(signed.Body); err != nil || string(body) != form {
					t.Errorf("body %q, error %v", body, err)
				}
			}
			return err
		},
		"presigned URL": func(t *testing.T, v *Verifier, c Credentials) error {
			u, err := Presign(newRequest(t, "GET", "http://h/b/k", ""), c, "us-east-1", "s3", time.Minute, exampleTime)
			if err != nil {
				t.Fatal(err)
			}
			_, err = v.Verify(received(t, newRequest(t, "GET", u, "")))
			return err
		},
		"version 2": func(t *testing.T, v *Verifier, c Credentials) error {
			date := exampleTime.Format(time.RFC1123Z)
			_, err := v.Verify(raw(t, "GET", "/b/k", "", "Host: h", "Date: "+date,
				"Authorization: AWS "+c.AccessKeyID+":"+hmacSHA1(c.Secret, "GET\n\n\n"+date+"\n/b/k")))
			return err
		},
		"POST form": func(t *testing.T, v *Verifier, c Credentials) error {
			s := scope{exampleTime.Format(dayFormat), "us-east-1", "s3"}
			_, err := v.VerifyPostPolicy(t.Context(), "b", map[string]string{"policy": policy, "x-amz-algorithm": algorithmV4,
				"x-amz-date": exampleTime.Format(timeFormat), "x-amz-credential": c.AccessKeyID + "/" + s.String(),
				"x-amz-signature": signature(signingKey(c.Secret, s), policy)})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, c := range []struct {
				secret  string
				valid   bool
				updates int
			}{{"old", true, 0}, {"new", true, 1}, {"wrong", false, 1}} {
				source, updates := keys{"KEY": {secret: "old"}}, 0
				v := newVerifier(exampleTime, func(config *Config) {
					config.Keys, config.V2, config.HostBucket = source, true, v2Bucket
					config.UpdateKeys = func(context.Context) {
						maps.Copy(source, keys{"KEY": {secret: "new"}})
						updates++
					}
				})
				err := verify(t, v, Credentials{AccessKeyID: "KEY", Secret: c.secret})
				if c.valid && err != nil || !c.valid && ReasonOf(err) != ReasonSignatureDoesNotMatch || updates != c.updates {
					t.Errorf("secret %q: error %v after %d updates, want valid=%v after %d", c.secret, err, updates, c.valid, c.updates)
				}
			}
		})
	}
}
