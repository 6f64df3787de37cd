package integration

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// readiness returns the status and body of /-/ready.
func (s *server) readiness() (status int, r struct {
	Status   string   `json:"status"`
	Reason   string   `json:"reason"`
	Missing  []string `json:"missing"`
	NoLeader string   `json:"no_leader"`
}, err error) {
	resp, err := s.client.Get(s.url() + "/-/ready")
	if err != nil {
		return 0, r, err
	}
	defer resp.Body.Close()
	return resp.StatusCode, r, json.NewDecoder(io.LimitReader(resp.Body, 64<<10)).Decode(&r)
}

// Without a control plane leader, the server still serves objects and reports that it is ready, so
// that load balancers keep using it. It also reports which operations are unavailable.
func TestLeaderlessStoreServesAndReportsIt(t *testing.T) {
	t.Parallel()
	s := start(t, 6)
	c, err := minio.New(s.addr, &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: region})
	if err == nil {
		err = c.MakeBucket(t.Context(), "objects", minio.MakeBucketOptions{})
	}
	if err == nil {
		_, err = c.PutObject(t.Context(), "objects", "k", strings.NewReader("x"), 1, minio.PutObjectOptions{})
	}
	if err != nil {
		t.Fatal(err)
	}
	says := func(want bool) {
		t.Helper()
		poll(t, time.Minute, 50*time.Millisecond, fmt.Sprintf("the store to have no leader: %v", want), func() error {
			status, r, err := s.readiness()
			led, metric := s.metric("ostraka_control_plane_leader")
			if err = errors.Join(err, metric); err != nil {
				return err
			}
			if want && !strings.Contains(r.NoLeader, "drive 1, drive 2") {
				return fmt.Errorf("got %q, want the offline nodes", r.NoLeader)
			}
			if status != 200 || r.Status != "ready" || (r.NoLeader != "") != want || (led == 0) != want {
				return fmt.Errorf("status %d, %+v, metric %v", status, r, led)
			}
			return nil
		})
		for _, command := range []string{"info", "status"} {
			out, stderr, err := s.ostraka("admin", command)
			if err != nil || strings.Contains(out, "NO LEADER") != want {
				t.Errorf("admin %s: %v %s\n%s", command, err, stderr, out)
			}
		}
	}
	says(false)
	s.takeDrive(0) // two of the three voters
	s.takeDrive(1)
	says(true)
	o, err := c.GetObject(t.Context(), "objects", "k", minio.GetObjectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if body, err := io.ReadAll(o); err != nil || !bytes.Equal(body, []byte("x")) {
		t.Errorf("without a leader, the object reads as %q, %v; want x", body, err)
	}
	s.returnDrive(0)
	says(false)
}

// A setting stored in the control plane does not block startup while there is no leader. It is
// applied once a leader is elected.
func TestLeaderlessStartAppliesProfilesLater(t *testing.T) {
	t.Parallel()
	s := start(t, 6)
	c, bucket := s.s3(), s.bucket(t, "classes")
	s.stop(20 * time.Second)
	s.takeDrive(0) // two of the three voters
	s.takeDrive(1)
	s.args = []string{"--class-profile", "STANDARD_IA=1+4"}
	s.start()
	s.returnDrive(0)
	s.returnDrive(1)
	key := "k"
	poll(t, time.Minute, 200*time.Millisecond, "new objects to have the profile of their class", func() error {
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: strings.NewReader(strings.Repeat("x", 20_000)), StorageClass: types.StorageClassStandardIa})
		if err != nil {
			return err
		}
		out, stderr, err := s.ostraka("admin", "object", "inspect", bucket+"/"+key, "--json")
		if err != nil || !strings.Contains(out, `"1+4"`) {
			return fmt.Errorf("%v: %s%s", err, out, stderr)
		}
		return nil
	})
}
