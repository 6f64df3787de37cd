package integration

import (
	"net/http"
	"strings"
	"testing"
)

func TestMinIOModeServesTheSetupOfWebApplications(t *testing.T) {
	t.Parallel()
	s := inMinIOMode(t, 1)
	s.env = append(s.env, "MINIO_NOTIFY_WEBHOOK_ENABLE_MAIN=on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_MAIN=http://"+freeAddress(t))
	s.start()
	mc := newMC(t, s.addr, volumeUser, volumePassword)
	mc.says("admin info --json s", `"sqsARN":["arn:minio:sqs::MAIN:webhook"]`)

	e := newAccessEndpoint(t, s.url())
	e.createBucket("site")
	download := accessProbe{method: "GET", target: "/site/pub/a.jpg?versionId=null"}
	for _, revoke := range []func(){
		func() { e.put("/site?policy", "", string(minioPolicy())) },
		func() { mc.says("anonymous set none s/site") },
	} {
		e.put("/site?policy", "", "\n  "+string(minioPolicy(minioStatement("Allow", "GetObject", "site/*", `"Principal":{"AWS":["*"]}`))))
		before, _ := e.send("", download)
		revoke()
		if after, _ := e.send("", download); before != http.StatusOK || after != http.StatusForbidden {
			t.Errorf("a download gets %d with the policy, and %d after its removal", before, after)
		}
	}

	const origin = "https://app.example.net"
	for form, want := range map[string]string{
		"Version=2011-06-15&Action=AssumeRoleWithWebIdentity&WebIdentityToken=expired": origin,
		"Version=2011-06-15&Action=GetSessionTokenByPassword":                          "",
		"Version=2011-06-15&Action=GetSessionTokenByPassword&UserName=a&Password=b":    "",
		"Version=2010-05-08&Action=ListUsers":                                          "",
	} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.url(), strings.NewReader(form))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Origin", origin)
		resp, _ := answer(t, e.client, r)
		if resp.Header.Get("Access-Control-Allow-Origin") != want || resp.Header["Access-Control-Allow-Credentials"] != nil {
			t.Errorf("%s: %s %v", form, resp.Status, resp.Header)
		}
	}
}
