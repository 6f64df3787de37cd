package integration

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/minio/minio-go/v7"
)

// siloImage is a converted volume of Silo, whose user job has the policy backup. The test creates it if
// -make-image is set and the file does not exist.
const siloImage = imageDir + "/converted/v22.tar.gz"

const siloBackupPolicy = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetObject","s3:DeleteObject"],` +
	`"Resource":["arn:aws:s3:::backups/*"]}]}`

func TestImageOfAVolumeFromSiloKeepsTheMeaningOfPolicies(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(siloImage); err != nil && *makeImage != "" {
		makeSiloImage(t)
	}
	s := inMinIOMode(t, 1)
	if err := unpack(siloImage, s.dirs[0]); err != nil {
		t.Fatal(err)
	}
	s.start()

	// A setup job sends the same policy again.
	root := aws.Credentials{AccessKeyID: volumeUser, SecretAccessKey: volumePassword}
	if status, body := s.sendAs(root, "s3", "PUT", "/minio/admin/v3/add-canned-policy?name=backup", siloBackupPolicy); status >= 300 {
		t.Fatalf("sending the policy: %d %s", status, body)
	}
	job := newImportClient(t, s.addr, "job", "secret-key")
	info, err := job.StatObject(t.Context(), "backups", "monday", minio.StatObjectOptions{})
	job.ok(err)
	err = job.RemoveObject(t.Context(), "backups", "monday", minio.RemoveObjectOptions{VersionID: info.VersionID})
	if minio.ToErrorResponse(err).Code != "AccessDenied" {
		t.Errorf("erasing the version %q returned %v, want AccessDenied", info.VersionID, err)
	}
}

func makeSiloImage(t *testing.T) {
	s := inMinIOMode(t, 1)
	s.imitateSilo(t, map[string]string{
		"config/iam/users/job/identity.json":            `{"version":1,"credentials":{"accessKey":"job","secretKey":"secret-key","status":"on"}}`,
		"config/iam/policies/backup/policy.json":        siloBackupPolicy,
		"config/iam/policydb/users/job.json":            `{"version":1,"policy":"backup"}`,
		"config/iam/service-accounts/old/identity.json": `{"version":1,"deleted":true,"credentials":{"parentUser":"job"}}`,
	})
	s.start()
	s.stop(time.Minute)
	if err := errors.Join(os.MkdirAll(filepath.Dir(siloImage), 0o755), pack(siloImage, s.dirs[0])); err != nil {
		t.Fatal(err)
	}
}
