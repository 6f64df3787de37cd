package integration

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/tags"
)

// replicationSite is a store that takes part in replication.
type replicationSite struct {
	importClient
	url, key, secret string
	kill, start      func()
	server           *server // nil unless the store is Ostraka
}

func ostrakaSite(t *testing.T, s *server) *replicationSite {
	return &replicationSite{newImportClient(t, s.addr, accessKey, secretKey), s.url(), accessKey, secretKey, s.kill, func() { s.start() }, s}
}

func minioSite(t *testing.T, m *realMinIO) *replicationSite {
	client := newImportClient(t, m.addr, minioRootUser, minioRootPassword)
	return &replicationSite{client, m.url(), minioRootUser, minioRootPassword, m.kill, m.start, nil}
}

// connect creates the remote "far", which leads to the given site through url.
func (s *replicationSite) connect(to *replicationSite, url string) {
	s.t.Helper()
	s.server.adminExit(0, "remote", "set", "far", url, "--credentials-file", credentialsFile(s.t, to.key, to.secret))
}

func (s *replicationSite) addRule(bucket string, flags ...string) {
	s.t.Helper()
	s.server.adminExit(0, append([]string{"replication", "add", bucket, "far/" + bucket}, flags...)...)
}

// awaitReplication waits generously, because the delay between retries grows to 30 seconds.
func (s *replicationSite) awaitReplication(bucket string) {
	s.t.Helper()
	poll(s.t, 2*importTimeout(), 100*time.Millisecond, "the replication of "+bucket, func() error {
		out, stderr, err := s.server.ostraka("admin", "replication", "wait", bucket)
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() { // Otherwise its time was up.
			s.t.Fatalf("replication wait %s: %v\n%s%s", bucket, err, out, stderr)
		}
		return err
	})
}

// wantNoDifference waits for replication, and compares the bucket with its destination.
func (s *replicationSite) wantNoDifference(bucket string) {
	s.t.Helper()
	s.awaitReplication(bucket)
	s.server.adminExit(0, "compare", "far/"+bucket, bucket, "--data")
}

// destinationStatus is a destination in the output of `admin replication status --json`.
type destinationStatus struct {
	Pending, Failed  int
	Error            string
	Failures, Misses []struct{ Key, Problem string }
	ExpiryDays       int `json:"expiry_days"`
}

func (s *replicationSite) awaitStatus(bucket, what string, done func(destinationStatus) bool) (found destinationStatus) {
	s.t.Helper()
	poll(s.t, importTimeout(), 300*time.Millisecond, what, func() error {
		out, stderr, err := s.server.ostraka("admin", "replication", "status", bucket, "--json")
		var status struct {
			Buckets []struct{ Destinations []destinationStatus }
		}
		if json.Unmarshal([]byte(out), &status) != nil || len(status.Buckets) != 1 || len(status.Buckets[0].Destinations) != 1 {
			return fmt.Errorf("%v: %s%s", err, out, stderr)
		}
		if found = status.Buckets[0].Destinations[0]; !done(found) {
			return errors.New(out)
		}
		return nil
	})
	return found
}

// contents returns a line for each version and delete marker, or for each current object, with the
// properties that every destination keeps.
func (c importClient) contents(bucket string, versions, withTags bool) (lines []string) {
	c.t.Helper()
	ctx := c.t.Context()
	for v := range c.ListObjectsIter(ctx, bucket, minio.ListObjectsOptions{Recursive: true, WithVersions: versions}) {
		if c.ok(v.Err); v.IsDeleteMarker {
			lines = append(lines, v.Key+" is deleted")
			continue
		}
		body, _, header, err := minio.Core{Client: c.Client}.GetObject(ctx, bucket, v.Key, minio.GetObjectOptions{VersionID: v.VersionID})
		c.ok(err)
		sum := sha256.New()
		_, err = io.Copy(sum, body)
		c.ok(errors.Join(err, body.Close()))
		line := fmt.Sprintf("%s %.8x %q %q", v.Key, sum.Sum(nil), header.Get("Content-Type"), header.Get("X-Amz-Meta-Color"))
		if withTags && header.Get("X-Amz-Tagging-Count") != "" {
			set, err := c.GetObjectTagging(ctx, bucket, v.Key, minio.GetObjectTaggingOptions{VersionID: v.VersionID})
			c.ok(err)
			line += fmt.Sprint(set.ToMap())
		}
		lines = append(lines, line)
	}
	// Not every store lists keys in byte order.
	slices.SortStableFunc(lines, func(a, b string) int { return strings.Compare(strings.Fields(a)[0], strings.Fields(b)[0]) })
	return lines
}

func (c importClient) tag(bucket, key, versionID string, values map[string]string) {
	c.t.Helper()
	set, err := tags.NewTags(values, true)
	c.ok(err)
	c.ok(c.PutObjectTagging(c.t.Context(), bucket, key, set, minio.PutObjectTaggingOptions{VersionID: versionID}))
}

func (c importClient) wantNoUploads(bucket string) {
	c.t.Helper()
	list, err := minio.Core{Client: c.Client}.ListMultipartUploads(c.t.Context(), bucket, "", "", "", "", 10)
	if c.ok(err); len(list.Uploads) > 0 {
		c.t.Errorf("unfinished uploads remain in %s: %+v", bucket, list.Uploads)
	}
}

// writeSamples stores objects of every size class, and keys with a short history.
func (c importClient) writeSamples(bucket string) {
	c.t.Helper()
	c.put(bucket, "empty", "")
	c.put(bucket, "odd key+%&?é", "odd", minio.PutObjectOptions{
		ContentType: "text/plain", UserMetadata: map[string]string{"color": "red"}, UserTags: map[string]string{"a b": "c+d"},
	})
	c.put(bucket, "streamed", string(newBody(1, 300<<10).bytes()))
	c.put(bucket, "parts", string(newBody(2, 5<<20+9).bytes()), minio.PutObjectOptions{PartSize: 5 << 20})
	c.put(bucket, "again", "one")
	c.remove(bucket, "again", "")
	c.put(bucket, "again", "two")
	c.put(bucket, "twins", "same")
	c.put(bucket, "twins", "same")
	c.put(bucket, "removed", "one")
	c.remove(bucket, "removed", "")
}

// replicateWithKills writes to a versioned bucket and to a mirror, and kills both stores while changes
// are pending. The destination's bucket "history" is versioned if versions is set.
func replicateWithKills(t *testing.T, from, to *replicationSite, versions, withTags bool) {
	buckets := []string{"history", "mirror"}
	from.bucket("history", true, false)
	from.bucket("mirror", false, false)
	from.put("history", "existing", "old")
	from.put("mirror", "existing", "old")
	from.connect(to, to.url)
	from.addRule("history", "--delete-markers", "--existing")
	from.addRule("mirror", "--deletes", "--existing")
	objects := importSize() / 25
	for round, victim := range []*replicationSite{to, from, to, from} {
		if round == 1 {
			from.writeSamples("history")
			from.writeSamples("mirror")
		}
		inParallel(t, 2*objects, func(i int) error {
			bucket, n := buckets[i%2], i/2
			if round > 0 && (n+round)%3 == 0 {
				return from.RemoveObject(t.Context(), bucket, importKey(n), minio.RemoveObjectOptions{})
			}
			_, err := from.tryPut(bucket, importKey(n), importData(n, round), minio.PutObjectOptions{})
			return err
		})
		if victim.kill(); victim == to {
			from.put("history", "outage", fmt.Sprint(round))
			from.remove("mirror", "existing", "")
		}
		victim.start()
	}
	for _, bucket := range buckets {
		from.awaitReplication(bucket)
		from.tag(bucket, "streamed", "", map[string]string{"added": "later"})
		from.awaitReplication(bucket)
		all := versions && bucket == "history"
		wantSameVersions(t, from.contents(bucket, all, withTags), to.contents(bucket, all, withTags))
		from.wantNoDifference(bucket)
	}
}

func TestReplicationToOstrakaWithKills(t *testing.T) {
	t.Parallel()
	from, to := ostrakaSite(t, start(t, 1)), ostrakaSite(t, start(t, 1))
	to.bucket("history", true, false)
	to.bucket("mirror", false, false)
	replicateWithKills(t, from, to, true, true)
	wantSameVersions(t, from.versions("history"), to.versions("history"))
}

// TestReplicationKeepsAllAttributes sends versions of every kind through a gateway of the destination.
func TestReplicationKeepsAllAttributes(t *testing.T) {
	t.Parallel()
	node := newMember(t, "server", 1, nil, "z1")
	node.start()
	gateway := newMember(t, "gateway", 0, node, "z2")
	gateway.start()
	ctx, from, to := t.Context(), ostrakaSite(t, start(t, 1)), ostrakaSite(t, node.server)
	from.bucket("locked", true, true)
	to.bucket("locked", true, true)
	from.server.adminExit(0, "compression", "on", "locked")
	from.connect(to, gateway.url())
	wantText(t, from.server.adminExit(3, "replication", "add", "locked", "far/missing"), "missing")
	from.connect(from, from.url)
	wantText(t, from.server.adminExit(3, "replication", "add", "locked", "far/locked"), "the source bucket itself")
	from.connect(to, gateway.url())
	from.addRule("locked", "--delete-markers")

	until := time.Now().Add(48 * time.Hour).Truncate(time.Second)
	kms, err := encrypt.NewSSEKMS("", nil)
	from.ok(err)
	text, manyTags := strings.Repeat("compressible\n", 30_000), map[string]string{}
	for i := range 10 {
		manyTags[fmt.Sprint(i)] = strings.Repeat("/", 250)
	}
	options := map[string]minio.PutObjectOptions{
		"compressed": {ContentEncoding: "identity", CacheControl: "max-age=5", StorageClass: "STANDARD_IA"},
		"sse-s3":     {ServerSideEncryption: encrypt.NewSSE(), UserTags: map[string]string{"a": "b"}},
		"sse-kms":    {ServerSideEncryption: kms},
		"compliance": {Mode: minio.Compliance, RetainUntilDate: until, LegalHold: minio.LegalHoldEnabled},
		"governance": {Mode: minio.Governance, RetainUntilDate: until},
		"many tags":  {UserTags: manyTags},
	}
	for key, o := range options {
		from.put("locked", key, text, o)
	}
	options["gaps"] = minio.PutObjectOptions{}
	uploadWithGaps(t, sdkClient(from.url, accessKey, secretKey), s3.CreateMultipartUploadInput{
		Bucket: aws.String("locked"), Key: aws.String("gaps"), ChecksumAlgorithm: types.ChecksumAlgorithmSha256,
		ServerSideEncryption: types.ServerSideEncryptionAes256, Tagging: aws.String("a=b"),
	})
	wantSame := func() {
		t.Helper()
		from.wantNoDifference("locked")
		wantSameVersions(t, from.versions("locked"), to.versions("locked"))
		for key := range options {
			if got, want := fmt.Sprint(to.attributesOf("locked", key)), fmt.Sprint(from.attributesOf("locked", key)); got != want {
				t.Errorf("%s has the attributes %s, want %s", key, got, want)
			}
		}
	}
	wantSame()
	var layouts []string
	for site, want := range map[*replicationSite]string{from: "COMPLETED", to: "REPLICA"} {
		info, err := site.StatObject(ctx, "locked", "gaps", minio.StatObjectOptions{})
		if site.ok(err); info.ReplicationStatus != want {
			t.Errorf("the replication status is %q, want %q", info.ReplicationStatus, want)
		}
		out, err := sdkClient(site.url, accessKey, secretKey).GetObjectAttributes(ctx, &s3.GetObjectAttributesInput{
			Bucket: aws.String("locked"), Key: aws.String("gaps"),
			ObjectAttributes: []types.ObjectAttributes{types.ObjectAttributesChecksum, types.ObjectAttributesObjectParts},
		})
		site.ok(err)
		layout, err := json.Marshal([]any{out.Checksum, out.ObjectParts})
		site.ok(err)
		layouts = append(layouts, string(layout))
	}
	if layouts[0] != layouts[1] || !strings.Contains(layouts[0], `"PartNumber":9`) {
		t.Errorf("the parts or checksums differ:\n%s\n%s", layouts[0], layouts[1])
	}

	from.ok(from.PutObjectLegalHold(ctx, "locked", "compliance", minio.PutObjectLegalHoldOptions{Status: new(minio.LegalHoldDisabled)}))
	from.ok(from.PutObjectRetention(ctx, "locked", "governance", minio.PutObjectRetentionOptions{
		GovernanceBypass: true, Mode: new(minio.Governance), RetainUntilDate: new(until.Add(-time.Hour)),
	}))
	from.ok(from.RemoveObjectTagging(ctx, "locked", "gaps", minio.RemoveObjectTaggingOptions{}))
	wantSame()
	to.wantNoUploads("locked")
}

// TestTwoWayReplicationConverges changes the same keys at two sites during a partition, and then kills
// both sites.
func TestTwoWayReplicationConverges(t *testing.T) {
	t.Parallel()
	sites := []*replicationSite{ostrakaSite(t, start(t, 1)), ostrakaSite(t, start(t, 1))}
	var links []*replicationProxy
	for _, s := range sites {
		s.bucket("both", true, false)
	}
	for i, s := range sites {
		links = append(links, newReplicationProxy(t, sites[1-i].url))
		s.connect(sites[1-i], links[i].url)
		s.addRule("both", "--delete-markers")
	}
	shared := sites[0].put("both", "tagged", "shared")
	sites[0].put("both", "deleted", "shared")
	sites[0].awaitReplication("both")

	for _, link := range links {
		link.reject(502, "")
	}
	const keys = 5
	for i, s := range sites {
		s.remove("both", "deleted", "")
		s.tag("both", "tagged", shared, map[string]string{"site": fmt.Sprint(i)})
		for n := range keys {
			s.put("both", importKey(n), importData(n, i))
			if n%2 == i {
				s.remove("both", importKey(n), "")
			}
		}
	}
	for i, s := range sites {
		links[i].repair()
		s.kill()
		s.start()
	}
	for _, s := range sites {
		s.awaitReplication("both")
	}
	for _, s := range sites {
		s.wantNoDifference("both")
	}
	versions := sites[0].versions("both")
	wantSameVersions(t, versions, sites[1].versions("both"))
	if want := 4 + 3*keys; len(versions) != want {
		t.Errorf("the sites have %d versions, want %d: %q", len(versions), want, versions)
	}
	for i, s := range sites {
		if got := s.attributesOf("both", "tagged")["tags"]; got != "map[site:1]" {
			t.Errorf("site %d has the tags %s, want those of the later change", i, got)
		}
	}
}
