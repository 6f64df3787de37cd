package server

import (
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
)

func TestANewMinIORootUserRevokesTheServiceAccountsOfThePreviousOne(t *testing.T) {
	t.Parallel()
	drive := t.TempDir()
	ofRoot := auth.Credentials{AccessKeyID: "of-root", Secret: "secret-of-root-0123"}
	plain := auth.Credentials{AccessKeyID: "plain-key", Secret: "secret-of-plain-key"}
	ofUser := auth.Credentials{AccessKeyID: "of-user", Secret: "secret-of-user-0123"}

	var parentID string
	withServer(t, drive, minioRoot, func(s *Server) {
		account := s.stack.operatorAccount().ID
		addAdministrator := func(name string) string {
			user := &iam.User{Entity: iam.Entity{Name: name}}
			user.Attached = []string{iam.ProvidedPrefix + "AdministratorAccess"}
			created, err := s.stack.iam.Users.Create(t.Context(), account, user)
			mustSucceed(t, err)
			return created.ID
		}
		addKey := func(user string, keys auth.Credentials, service *iam.ServiceAccount) {
			key := iam.AccessKey{ID: keys.AccessKeyID, Service: service}
			mustSucceed(t, s.stack.iam.PutKey(t.Context(), account, user, key, keys.Secret))
		}

		parentID = addAdministrator("admin")
		addKey(parentID, ofRoot, &iam.ServiceAccount{})
		addKey(parentID, plain, nil)
		addKey(addAdministrator("ann"), ofUser, &iam.ServiceAccount{})
	})

	withServer(t, drive, "MINIO_ROOT_USER=admin MINIO_ROOT_PASSWORD=another-password", func(s *Server) {
		wantSigned(t, s, ofRoot, 200, "GET", "/", "")
	})

	const renamed = "MINIO_ROOT_USER=operator MINIO_ROOT_PASSWORD=another-password"
	withServer(t, drive, renamed, func(s *Server) {
		wantSigned(t, s, ofRoot, 403, "GET", "/", "")
		wantSigned(t, s, plain, 200, "GET", "/", "")
		wantSigned(t, s, ofUser, 200, "GET", "/", "")

		mustSucceed(t, s.stack.iam.SwitchKey(t.Context(), s.stack.operatorAccount().ID, parentID, ofRoot.AccessKeyID, false))
	})

	withServer(t, drive, renamed, func(s *Server) {
		wantSigned(t, s, ofRoot, 200, "GET", "/", "")
	})
}
