package integration

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/signer"
)

// provider is an S3 server of another project.
type provider struct {
	name           string
	start          func(*testing.T) *replicationSite
	versions, tags bool
	// cannotList holds the characters that the provider replaces with others in its listings.
	cannotList string
}

var providers = []provider{
	{name: "MinIO", start: func(t *testing.T) *replicationSite { return minioSite(t, startMinIO(t)) }, versions: true, tags: true},
	{name: "Garage", start: func(t *testing.T) *replicationSite { site, _ := startGarage(t); return site }},
	{name: "SeaweedFS", start: startSeaweedFS, versions: true, tags: true, cannotList: "\x01"},
	{name: "rclone", start: startRcloneServer, cannotList: "\x01\t"},
	{name: "Ceph", start: startCeph, versions: true, tags: true},
}

// awkwardKeys returns keys that change if they are decoded once too often or too rarely, and keys whose
// order depends on whether a store sorts by bytes or by directories.
func (p provider) awkwardKeys() (keys []string) {
	for _, name := range []string{
		"a-b", "a.b/c", "a/b", "a/c d", "a0", "b c", "b+c", "b%20c", "b%2Bc", "b%zz", "b&<c>", "b=c?d#e", "b'\"c", "b\tc", "b\x01c", "_under", "é", "日本語/😀",
	} {
		if !strings.ContainsAny(name, p.cannotList) {
			keys = append(keys, name)
		}
	}
	for i := range 12 { // With pages this short, SeaweedFS would skip keys if deletions left several empty folders.
		keys = append(keys, fmt.Sprintf("events/ts=2024-05-06 %02d%%3A00/part+%d", i/6, i%6))
	}
	return keys
}

// bucketModel holds the data that a test has written to each key, oldest first. "" is a deletion.
type bucketModel struct {
	bucket          string
	versioned, tags bool
	untagged        string // a key that is uploaded without tags
	history         map[string][]string
}

const modelAuthor = "=?UTF-8?Q?Gr=C3=B6=C3=9Fe?="

// write changes some of the keys in each round. Round 0 writes all of them.
func (m *bucketModel) write(c importClient, keys []string, round int) {
	c.t.Helper()
	written := make([]*string, len(keys))
	inParallel(c.t, len(keys), func(i int) (err error) {
		switch key := keys[i]; {
		case round > 0 && i%5 == round && key != "parts":
			written[i] = new("")
			return c.RemoveObject(c.t.Context(), m.bucket, key, minio.RemoveObjectOptions{})
		case round == 0 || i%3 == 0 && key != "parts":
			o := minio.PutObjectOptions{ContentType: "text/plain", UserMetadata: map[string]string{"author": modelAuthor}, PartSize: 5 << 20}
			if m.tags && key != m.untagged {
				o.UserTags = map[string]string{"team": "a/b"}
			}
			if written[i] = new(fmt.Sprint(round, key)); key == "parts" {
				written[i] = new(string(newBody(1, 5<<20+9).bytes()))
			}
			_, err = c.tryPut(m.bucket, key, *written[i], o)
		}
		return err
	})
	for i, data := range written {
		if data != nil {
			m.history[keys[i]] = append(m.history[keys[i]], *data)
		}
	}
}

// verify reads every key. It lists one key at a time, so that it does not depend on the store's paging.
func (m *bucketModel) verify(c importClient, withTags bool) {
	c.t.Helper()
	ctx, keys := c.t.Context(), slices.Collect(maps.Keys(m.history))
	inParallel(c.t, len(keys), func(i int) error {
		key, want := keys[i], m.history[keys[i]]
		read := func(id string) (string, error) {
			body, info, _, err := minio.Core{Client: c.Client}.GetObject(ctx, m.bucket, key, minio.GetObjectOptions{VersionID: id})
			if err != nil {
				return "", err
			}
			defer body.Close()
			if author := info.Metadata.Get("X-Amz-Meta-Author"); info.ContentType != "text/plain" || author != modelAuthor && author != "Größe" {
				return "", fmt.Errorf("%q has the attributes %v", key, info.Metadata)
			}
			data, err := io.ReadAll(body)
			return string(data), err
		}
		current, err := read("")
		if err != nil && minio.ToErrorResponse(err).Code != "NoSuchKey" || current != want[len(want)-1] {
			return fmt.Errorf("%s/%q has %.40q, %v; want %.40q", m.bucket, key, current, err, want[len(want)-1])
		}
		if withTags && current != "" {
			if set, err := c.GetObjectTagging(ctx, m.bucket, key, minio.GetObjectTaggingOptions{}); err != nil || set.ToMap()["team"] != "a/b" {
				return fmt.Errorf("%s/%q has the tags %v, %v", m.bucket, key, set, err)
			}
		}
		if !m.versioned {
			return nil
		}
		ids, err := listVersionIDs(c, m.bucket, key)
		got := make([]string, len(ids))
		for i, id := range ids {
			if id != "" && err == nil {
				got[i], err = read(id)
			}
		}
		if err != nil {
			return fmt.Errorf("%s/%q, versions %q: %w", m.bucket, key, ids, err)
		}
		if slices.Reverse(got); !slices.Equal(got, want) {
			return fmt.Errorf("%s/%q has the versions %.40q, want %.40q", m.bucket, key, got, want)
		}
		return nil
	})
}

// listVersionIDs returns the version IDs of a key, newest first, with "" for a delete marker. It reads one
// page itself, because minio-go rejects the listings of a Ceph tenant.
func listVersionIDs(c importClient, bucket, key string) (ids []string, err error) {
	signed, err := c.Presign(c.t.Context(), http.MethodGet, bucket, "", time.Hour, url.Values{"versions": {""}, "prefix": {key}, "encoding-type": {"url"}})
	if err != nil {
		return nil, err
	}
	resp, err := (&http.Client{Timeout: importTimeout()}).Get(signed.String())
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return nil, errors.Join(err, fmt.Errorf("the listing returned %s: %s", resp.Status, body))
	}
	var page struct {
		EncodingType string
		Entries      []struct {
			XMLName xml.Name
			Key     string
			ID      string `xml:"VersionId"`
		} `xml:",any"`
	}
	// Ceph does not encode the prefix, which may then be invalid XML.
	err = xml.Unmarshal(regexp.MustCompile(`<Prefix>[^<]*</Prefix>`).ReplaceAll(body, nil), &page)
	for _, e := range page.Entries {
		if page.EncodingType == "url" && err == nil {
			e.Key, err = url.QueryUnescape(e.Key)
		}
		if e.XMLName.Local == "DeleteMarker" {
			e.ID = ""
		}
		if e.Key == key {
			ids = append(ids, e.ID)
		}
	}
	return ids, err
}

// withShortPages returns the URL of a proxy that limits listings to a few entries per page, so that most
// keys are next to a page boundary. Buckets whose names end in "large" keep the provider's page size.
func withShortPages(t *testing.T, site *replicationSite) string {
	proxy := newReplicationProxy(t, site.url)
	var pages atomic.Int64
	proxy.set(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if q := r.URL.Query(); (q.Has("versions") || q.Has("list-type")) && r.Header.Get("Authorization") != "" && !strings.HasSuffix(r.URL.Path, "large/") {
			q.Set("max-keys", strconv.FormatInt(2+pages.Add(1)%4, 10))
			r.URL.RawQuery = q.Encode()
			r = signer.SignV4(*r, site.key, site.secret, "", region)
		}
		next.ServeHTTP(w, r)
	})
	return proxy.url
}

// TestProviders imports from each provider, replicates to it, and compares the buckets. The results are
// verified against a model, with a client that shares no listing code with the server.
func TestProviders(t *testing.T) {
	t.Parallel()
	for _, p := range providers {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			far := p.start(t)
			local := ostrakaSite(t, start(t, 1))
			local.connect(far, withShortPages(t, far))
			kinds := map[string][]string{"plain": append(p.awkwardKeys(), "parts")}
			if p.versions {
				kinds["history"] = kinds["plain"]
			}
			for i := 0; *long && i < 1140; i++ {
				kinds["large"] = append(kinds["large"], fmt.Sprintf("ts=%02d%%3A%02d a+b", i/60, i%60))
			}
			for kind, keys := range kinds {
				model := func(direction string) *bucketModel {
					return &bucketModel{direction + "-" + kind, p.versions && kind != "plain", p.tags, "", map[string][]string{}}
				}
				testImportFrom(far, local, model("import"), keys)
				testReplicationTo(far, local, model("replica"), keys)
			}
		})
	}
}

func testImportFrom(far, local *replicationSite, m *bucketModel, keys []string) {
	far.bucket(m.bucket, m.versioned, false)
	m.write(far.importClient, keys, 0)
	if m.tags && m.history["parts"] != nil { // Ceph 16 ignores the tags of a multipart upload.
		far.tag(m.bucket, "parts", "", map[string]string{"team": "a/b"})
	}
	m.write(far.importClient, keys, 1)
	local.server.adminExit(0, "import", "start", "far", m.bucket, "--skip-identities", "--wait")
	m.verify(local.importClient, m.tags)
	m.write(far.importClient, keys, 2)
	wantText(local.t, local.server.adminExit(3, "compare", "far/"+m.bucket, m.bucket), strconv.Quote(m.bucket+"/"+keys[2]))
	local.server.adminExit(0, "import", "finish", "far", m.bucket)
	m.verify(local.importClient, m.tags)
	want := 0
	for _, history := range m.history {
		if m.versioned {
			want += len(history)
		} else if history[len(history)-1] != "" {
			want++
		}
	}
	if got := local.versions(m.bucket); len(got) != want {
		local.t.Errorf("%s has %d versions, want %d: %q", m.bucket, len(got), want, got)
	}
	wantText(local.t, strings.ReplaceAll(local.server.adminExit(0, "compare", "far/"+m.bucket, m.bucket, "--exact", "--data"), ",", ""),
		fmt.Sprintf("no differences in %d versions", want))
}

func testReplicationTo(far, local *replicationSite, m *bucketModel, keys []string) {
	keepsTags := m.tags
	far.bucket(m.bucket, m.versioned, false)
	local.bucket(m.bucket, m.versioned, false)
	m.tags, m.untagged = true, keys[4]
	m.write(local.importClient, keys, 0)
	local.addRule(m.bucket, "--existing", map[bool]string{false: "--deletes", true: "--delete-markers"}[m.versioned])
	m.write(local.importClient, keys, 1)
	local.awaitReplication(m.bucket)
	m.write(local.importClient, keys, 2)
	// A store that ignores ?tagging would replace the object with the request's XML.
	local.tag(m.bucket, keys[4], "", map[string]string{"team": "a/b", "added": "later"})
	local.wantNoDifference(m.bucket)
	m.verify(far.importClient, keepsTags)
	local.server.adminExit(0, "compare", "far/"+m.bucket, m.bucket, "--current")

	far.put(m.bucket, keys[0], "X"+keys[0])
	far.remove(m.bucket, keys[3], "")
	wantText(local.t, local.server.adminExit(3, "compare", "far/"+m.bucket, m.bucket, "--current"),
		strconv.Quote(m.bucket+"/"+keys[0]), strconv.Quote(m.bucket+"/"+keys[3]), "differ in 2 keys")
}
