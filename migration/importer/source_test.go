package importer

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/feature/remote"
)

func TestLiveSourceDecryptsServiceAccountLists(t *testing.T) {
	// This is a response of MinIO's release of 2023-08 to list-service-accounts.
	body, err := base64.StdEncoding.DecodeString("gEHqI6R0hpf2QoiSmy6hplx0KZK81LRJwrkwi2OF0cMAogetlAO+lc6k1PJyuBDNDaDybwX1jARKezXCc3jL6cI8" +
		"T1WGE50tfOjFYqcuSfy2JBfTyrF8UHtxwEnz3BLXTPyrhFWV1U1z0U0D/bPYtlTNifwK/81m8PskTpEzeAjWP3cd" +
		"XwBci1yDNhV9AoupB9C2eECpMtrnQPc+OFqoghzK0cAP157kJNPIBDtw0/bEczhnWWjw9oukL0bZCQ==")
	if err != nil {
		t.Fatal(err)
	}
	client, err := remote.NewClient(remote.Config{URL: "http://127.0.0.1:9000", Region: "us-east-1",
		Credentials: auth.Credentials{AccessKeyID: "admin", Secret: "admin-secret-1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	source := liveSource{client}.adminAPI("")
	list, err := source.Decrypt(t.Context(), body, source.Credentials.Secret)
	const want = `"accessKey":"annexp","expiration":"2027-06-01T00:00:00Z"`
	if err != nil || !strings.HasPrefix(string(list), `{"accounts":[`) || !strings.Contains(string(list), want) {
		t.Errorf("got %s, %v; want a list with %s", list, err, want)
	}
}
