package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/minio/minio-go/v7"
	"github.com/tinylib/msgp/msgp"
)

// imitateSilo lets MinIO write a volume with one version of backups/monday, whose ID it returns. It then
// replaces system files with the given ones, which follow Silo's documentation.
func (s *server) imitateSilo(t *testing.T, files map[string]string) (versionID string) {
	m := s.startMinIOInstead(t)
	c := newImportClient(t, m.addr, volumeUser, volumePassword)
	c.bucket("backups", true, false)
	versionID = c.put("backups", "monday", "backup")
	c.bucket("staged", false, false)
	for key, text := range files {
		c.put("staged", key, text)
	}
	m.kill()
	backdateMinIO(t, s.dirs...)
	for key := range files {
		path := filepath.Join(s.dirs[0], ".minio.sys", key)
		c.ok(os.RemoveAll(path))
		c.ok(os.MkdirAll(filepath.Dir(path), 0o700))
		c.ok(os.Rename(filepath.Join(s.dirs[0], "staged", key), path))
	}
	c.ok(os.RemoveAll(filepath.Join(s.dirs[0], "staged")))
	return versionID
}

func TestConversionOfAVolumeFromSilo(t *testing.T) {
	t.Parallel()
	const (
		allow = `"Effect":"Allow","Action":["s3:GetObject","s3:DeleteObject"],"Resource":["arn:aws:s3:::backups/*"]`
		user  = `{"version":1,"credentials":{"accessKey":%q,"secretKey":"secret-key","status":"on"}}`
		cors  = `<CORSConfiguration><CORSRule><AllowedOrigin>https://app.example</AllowedOrigin><AllowedMethod>GET</AllowedMethod>` +
			`</CORSRule></CORSConfiguration>`
	)
	for _, evidence := range []string{"none", "CORS rules", "a deletion record"} {
		t.Run(evidence, func(t *testing.T) {
			t.Parallel()
			files := map[string]string{
				"config/iam/users/job/identity.json":     fmt.Sprintf(user, "job"),
				"config/iam/users/viewer/identity.json":  fmt.Sprintf(user, "viewer"),
				"config/iam/policies/backup/policy.json": `{"Version":"2012-10-17","Statement":[{` + allow + `}]}`,
				"config/iam/policydb/users/job.json":     `{"version":1,"policy":"backup"}`,
				"config/iam/policydb/users/viewer.json":  `{"version":1,"policy":"consolereadonly"}`,
			}
			settings := map[string]any{
				"VersioningConfigXML": []byte("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"),
				"PolicyConfigJSON":    []byte(`{"Version":"2012-10-17","Statement":[{"Principal":{"AWS":["*"]},` + allow + `}]}`),
			}
			switch evidence {
			case "CORS rules":
				settings["CorsConfigXML"] = []byte(cors)
			case "a deletion record":
				files["config/iam/service-accounts/old/identity.json"] = `{"version":1,"deleted":true,"credentials":{"parentUser":"job"}}`
			}
			encoded, err := msgp.AppendMapStrIntf([]byte("\x01\x00\x01\x00"), settings)
			if err != nil {
				t.Fatal(err)
			}
			files["buckets/backups/.metadata.bin"] = string(encoded)
			s := inMinIOMode(t, 1)
			version := s.imitateSilo(t, files)
			s.start()

			viewer := newImportClient(t, s.addr, "viewer", "secret-key")
			if got := viewer.versions("backups"); len(got) != 1 {
				t.Errorf("consolereadonly lists %q, want one version", got)
			}
			if evidence == "CORS rules" {
				wantText(t, s.rootAdmin(0, "export"), "https://app.example")
			}

			// A setup job sends the same policies again.
			root := aws.Credentials{AccessKeyID: volumeUser, SecretAccessKey: volumePassword}
			for path, policy := range map[string]string{
				"/minio/admin/v3/add-canned-policy?name=backup": files["config/iam/policies/backup/policy.json"],
				"/backups?policy": string(settings["PolicyConfigJSON"].([]byte)),
			} {
				if status, body := s.sendAs(root, "s3", "PUT", path, policy); status >= 300 {
					t.Fatalf("PUT %s: %d %s", path, status, body)
				}
			}

			// The bucket policy applies to the user too, so a denial shows that neither policy has gained the action.
			isSilo := evidence != "none"
			job := newImportClient(t, s.addr, "job", "secret-key")
			err = job.RemoveObject(t.Context(), "backups", "monday", minio.RemoveObjectOptions{VersionID: version})
			if isSilo && minio.ToErrorResponse(err).Code != "AccessDenied" || !isSilo && err != nil {
				t.Errorf("erasing a version returned %v", err)
			}
			report, err := os.ReadFile(filepath.Join(s.dirs[0], ".ostraka", "conversion-report.txt"))
			job.ok(err)
			for _, name := range []string{"policy backup", "the policy of bucket backups"} {
				if strings.Contains(string(report), name+" now allows s3:DeleteObjectVersion") == isSilo {
					t.Errorf("the report is wrong about %s:\n%s", name, report)
				}
			}
		})
	}
}
