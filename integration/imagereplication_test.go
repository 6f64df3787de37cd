package integration

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// fillReplicated adds replicas, delivered and pending changes, and a rewind to an image.
func fillReplicated(t *testing.T, s *server) {
	t.Helper()
	// A server that opens the image keeps trying to reach this site, so no other test may use its address.
	other := newServer(t, 1)
	other.addr = "127.99.0.1:19999"
	other.start()
	here, there := ostrakaSite(t, s), ostrakaSite(t, other)
	for _, site := range []*replicationSite{here, there} {
		site.bucket("replicated", true, false)
		site.bucket("mirrored", false, false)
	}
	here.connect(there, there.url)
	there.connect(here, here.url)
	here.addRule("replicated", "--existing", "--delete-markers")
	there.addRule("replicated", "--delete-markers")
	here.addRule("mirrored", "--deletes")

	there.put("replicated", "replica", "from the other site")
	there.awaitReplication("replicated")
	here.put("replicated", "delivered", "first")
	here.put("replicated", "rewound/key", "good")
	here.put("mirrored", "deleted", "gone")
	here.awaitReplication("replicated")
	here.awaitReplication("mirrored")
	other.kill()

	good := time.Now()
	here.put("replicated", "rewound/key", "bad")
	here.put("replicated", "pending", "not delivered")
	here.tag("replicated", "replica", "", map[string]string{"changed": "here"})
	here.remove("mirrored", "deleted", "")
	s.adminExit(0, "rewind", "replicated", "--prefix", "rewound/", "--to", good.Format(time.RFC3339Nano), "--yes")
}

// fillVersionCheck adds the check of a delete marker that MinIO has stored without responding.
func (f *imageFeatures) fillVersionCheck(t *testing.T, s *server) {
	// A server that opens the image keeps trying to reach this address, so no other test may use it.
	listener, err := net.Listen("tcp", "127.99.0.1:19997")
	if err != nil {
		t.Fatal(err)
	}
	var stored atomic.Bool
	handler := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Server", "MinIO")
		fail := func(status int, code string) {
			w.WriteHeader(status)
			fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
		}
		switch {
		case r.URL.Path == "/":
			fmt.Fprint(w, "<ListAllMyBucketsResult></ListAllMyBucketsResult>")
		case r.URL.Query().Has("versioning"):
			fmt.Fprint(w, "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
		case !strings.HasSuffix(r.URL.Path, "/key"):
			fail(http.StatusForbidden, "AccessDenied")
		case r.Method == http.MethodDelete:
			stored.Store(true)
			fail(http.StatusGatewayTimeout, "GatewayTimeout")
		case stored.Load():
			fail(http.StatusMethodNotAllowed, "MethodNotAllowed")
		default:
			fail(http.StatusNotFound, "NoSuchVersion")
		}
	}
	minio := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(handler)}}
	minio.Start()
	defer minio.Close()

	site := ostrakaSite(t, s)
	site.bucket("checked", true, false)
	s.adminExit(0, "remote", "set", "minio", minio.URL, "--credentials-file", credentialsFile(t, accessKey, secretKey))
	s.adminExit(0, "replication", "add", "checked", "minio/checked", "--delete-markers")
	site.remove("checked", "key", "")
	site.awaitReplication("checked")
	f.Admin["replication status checked"] = []string{`"rechecks":1`}
}
