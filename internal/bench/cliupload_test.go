package bench

import (
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/minio/minio-go/v7"
)

// The expected headers are those of aws-cli 2.36.
func TestCLIUploadSendsPartsLikeTheAWSCLI(t *testing.T) {
	const checksumHeader = "x-amz-checksum-crc64nvme"
	for _, start := range []func(http.Handler) *httptest.Server{httptest.NewServer, httptest.NewTLSServer} {
		var mu sync.Mutex
		sizes := map[string]string{} // by part number
		server := start(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			part := r.URL.Query().Get("partNumber")
			payload := r.Header.Get("X-Amz-Content-Sha256")
			mu.Lock()
			defer mu.Unlock()
			switch {
			case r.URL.Query().Has("uploads"):
				if got := r.Header.Get("X-Amz-Checksum-Algorithm"); got != "CRC64NVME" {
					t.Errorf("the upload has the algorithm %q, want CRC64NVME", got)
				}
				fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>")
			case part != "" && r.TLS == nil:
				sizes[part] = fmt.Sprint(len(body))
				checksum := minio.ChecksumCRC64NVME.ChecksumBytes(body).Encoded()
				if payload != fmt.Sprintf("%x", sha256.Sum256(body)) || r.Header.Get(checksumHeader) != checksum {
					t.Errorf("part %s has the headers %v, want its SHA-256 and the checksum %s", part, r.Header, checksum)
				}
			case part != "":
				sizes[part] = r.Header.Get("X-Amz-Decoded-Content-Length")
				if payload != "STREAMING-UNSIGNED-PAYLOAD-TRAILER" || !strings.EqualFold(r.Header.Get("X-Amz-Trailer"), checksumHeader) {
					t.Errorf("part %s has the headers %v, want unsigned data with a checksum trailer", part, r.Header)
				}
			case r.Method == http.MethodPost:
				fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>bucket</Bucket></CompleteMultipartUploadResult>")
			case r.Method == http.MethodGet:
				fmt.Fprint(w, "<ListBucketResult/>")
			}
		}))
		t.Cleanup(server.Close)

		o := Options{
			Target:   Target{Endpoint: server.URL, AccessKey: "access", SecretKey: "secret", Region: "us-east-1", Roots: x509.NewCertPool()},
			Bucket:   "bucket",
			Ops:      []string{"cli-upload"},
			Sizes:    []int64{cliPartSize + 1},
			Duration: 1,
			MaxOps:   1,
		}
		if server.TLS != nil {
			o.Roots.AddCert(server.Certificate())
		}
		if _, err := Run(t.Context(), o); err != nil {
			t.Fatal(err)
		}
		if want := map[string]string{"1": "8388608", "2": "1"}; !maps.Equal(sizes, want) {
			t.Errorf("%s received parts with the sizes %v, want %v", server.URL, sizes, want)
		}
	}
}
