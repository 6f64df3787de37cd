package integration

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	s3types "github.com/aws/aws-sdk-go-v2/service/s3/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/ostraka/ostraka/internal/shardtest"
)

// salvageLine is one line of the report of `ostraka salvage`.
type salvageLine struct {
	Status, Reason, Bucket, Key, Path, Annotation string
	Current                                       bool
	DeleteMarker                                  bool `json:"delete_marker"`
	MayBeIntact                                   bool `json:"may_be_intact"`
}

// salvage runs the command and returns its report and its messages. If wantExit is negative, the exit
// codes 0 and 1 are accepted.
func salvage(t *testing.T, wantExit int, args ...string) (lines []salvageLine, stderr string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), *exe, append([]string{"salvage"}, args...)...)
	cmd.Env = append(os.Environ(), "AWS_ACCESS_KEY_ID="+accessKey, "AWS_SECRET_ACCESS_KEY="+secretKey)
	var messages bytes.Buffer
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if code := cmd.ProcessState.ExitCode(); code != wantExit && (wantExit >= 0 || code != 0 && code != 1) {
		t.Fatalf("salvage %q: %v, want exit code %d\n%s", args, err, wantExit, &messages)
	}
	for line := range bytes.Lines(out) {
		var l salvageLine
		if err := json.Unmarshal(line, &l); err != nil {
			t.Fatalf("report line %q: %v", line, err)
		}
		lines = append(lines, l)
	}
	return lines, messages.String()
}

// fingerprint describes the mode, modification time and content of everything below the directories.
func fingerprint(t *testing.T, dirs ...string) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			info, err := d.Info()
			var content []byte
			if err == nil && d.Type().IsRegular() {
				content, err = os.ReadFile(path)
			}
			if err == nil {
				all[path] = fmt.Sprintf("%v %v %x", info.Mode(), info.ModTime(), sha256.Sum256(content))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

func readSalvaged(t *testing.T, dir string, l salvageLine) []byte {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(dir, l.Path))
	if err != nil {
		t.Fatalf("%+v: %v", l, err)
	}
	return content
}

func TestSalvageRecoversEveryImageWithMissingDrives(t *testing.T) {
	t.Parallel()
	names, err := filepath.Glob(imageDir + "/*.tar.gz")
	if err != nil || len(names) == 0 {
		t.Fatalf("images: %q, %v", names, err)
	}
	for i, name := range names {
		t.Run(filepath.Base(name), func(t *testing.T) {
			var im image
			raw, err := os.ReadFile(strings.TrimSuffix(name, ".tar.gz") + ".json")
			dir := t.TempDir()
			if err := cmp.Or(err, json.Unmarshal(raw, &im), unpack(name, dir)); err != nil {
				t.Fatal(err)
			}
			var drives, flags []string
			for _, n := range im.Nodes {
				for _, d := range n.Drives {
					drives = append(drives, filepath.Join(dir, d))
				}
				for _, d := range n.MetadataDirs {
					flags = append(flags, "--metadata-dir", filepath.Join(dir, d))
				}
			}
			parity := 2 // A standalone image uses 2+2, and a cluster image uses 2+1.
			if len(im.Nodes) > 1 {
				parity = 1
			}
			random(uint64(i)).Shuffle(len(drives), func(a, b int) { drives[a], drives[b] = drives[b], drives[a] })
			t.Logf("seed %d: without %q", *seedFlag, drives[:parity])

			before := fingerprint(t, dir)
			missing := im.missingFromSalvage(t, append(flags, drives[parity:]...))
			if len(missing) > 0 && parity == 2 { // REDUCED_REDUNDANCY has one parity shard fewer.
				missing = slices.DeleteFunc(missing, func(o shownObject) bool { return o.Head["class"] == "REDUCED_REDUNDANCY" })
				missing = append(missing, im.missingFromSalvage(t, append(flags, drives[1:]...))...)
			}
			for _, o := range missing {
				t.Errorf("%q was not salvaged with the recorded content and annotations", o.Key)
			}
			if !maps.Equal(before, fingerprint(t, dir)) {
				t.Error("salvage changed the drives")
			}
		})
	}
}

// missingFromSalvage returns the image's current objects that a salvage does not recover exactly.
func (im *image) missingFromSalvage(t *testing.T, args []string) (missing []shownObject) {
	t.Helper()
	to := t.TempDir()
	lines, _ := salvage(t, -1, append([]string{"--to", to}, args...)...)
	sums := map[[3]string]string{}
	for _, l := range lines {
		if l.Status == "lost" {
			t.Logf("lost: %+v", l)
		} else if l.Current && !l.DeleteMarker || l.Annotation != "" {
			sums[[3]string{l.Bucket, l.Key, l.Annotation}] = fmt.Sprintf("%x", sha256.Sum256(readSalvaged(t, to, l)))
		}
		shown := slices.ContainsFunc(im.Shown.Buckets, func(b shownBucket) bool {
			return b.Name == l.Bucket && slices.ContainsFunc(b.Objects, func(o shownObject) bool { return o.Key == l.Key })
		})
		if l.Status == "recovered" && l.Current && !l.DeleteMarker && !shown {
			t.Errorf("%s/%s is reported as recovered, but clients did not see it", l.Bucket, l.Key)
		}
	}
	for _, b := range im.Shown.Buckets {
		for _, o := range b.Objects {
			found := sums[[3]string{b.Name, o.Key}] == o.SHA256
			for name, want := range o.Annotations {
				found = found && sums[[3]string{b.Name, o.Key, name}] == want
			}
			if !found {
				missing = append(missing, o)
			}
		}
	}
	return missing
}

func TestSalvage(t *testing.T) {
	t.Parallel()
	s := startLoaded(t, 4)
	c, bodies := s.s3(), map[string][]byte{}
	for i, key := range []string{"a", "a/b", "a+/b", "../x", "../../../x", "dir/", "x//y", "./z", "100%", "ü\n", strings.Repeat("long", 250), "large"} {
		bodies[key] = randomBody(uint64(i), []int{0, 500, 30_000}[i%3])
		if key == "large" || key == "a/b" {
			bodies[key] = randomBody(uint64(i), 3*mib+17)
		}
		put(t, c, loadBucket, key, bodies[key], func(in *s3.PutObjectInput) { in.Metadata = map[string]string{"origin": "camera"} })
	}
	put(t, c, loadBucket, "deleted", randomBody(99, 200_000))
	if _, err := c.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: aws.String(loadBucket), Key: aws.String("deleted")}); err != nil {
		t.Fatal(err)
	}
	versioned := s.bucket(t, "versioned")
	if _, err := c.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{Bucket: &versioned,
		VersioningConfiguration: &s3types.VersioningConfiguration{Status: s3types.BucketVersioningStatusEnabled}}); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"first", "second"} {
		put(t, c, versioned, "doc", []byte(text), func(in *s3.PutObjectInput) { in.ServerSideEncryption = s3types.ServerSideEncryptionAes256 })
	}
	_, refusal := salvage(t, 3, append([]string{"--to", t.TempDir()}, s.dirs...)...)
	wantText(t, refusal, "is in use")
	s.waitHealed(slices.Collect(maps.Keys(bodies)), time.Minute)
	s.stop(time.Minute)

	t.Run("awkward keys stay inside the directory, and nothing is overwritten", func(t *testing.T) {
		top := t.TempDir()
		to, foreign := filepath.Join(top, "1", "2", "3"), filepath.Join(loadBucket, "100%")
		if err := cmp.Or(os.MkdirAll(filepath.Join(to, loadBucket), 0o700), os.WriteFile(filepath.Join(to, foreign), make([]byte, 30_000), 0o600)); err != nil {
			t.Fatal(err)
		}
		args := append([]string{"--to", to, "--bucket", loadBucket}, s.dirs...)
		lines, _ := salvage(t, 0, args...)
		if len(lines) != len(bodies) {
			t.Errorf("the report has %d lines, want %d: %+v", len(lines), len(bodies), lines)
		}
		for _, l := range lines {
			if l.Status != "recovered" || l.Path == foreign || !bytes.Equal(readSalvaged(t, to, l), bodies[l.Key]) {
				t.Errorf("%+v: want it recovered with its content under an unused name", l)
			}
		}
		files := func() map[string]string {
			all := fingerprint(t, top)
			maps.DeleteFunc(all, func(_, description string) bool { return description[0] == 'd' })
			return all
		}
		first := files()
		for path, description := range first {
			if !strings.HasPrefix(path, to+"/") || !strings.HasPrefix(description, "-rw------- ") {
				t.Errorf("%s is %s, want a private file inside %s", path, description, to)
			}
		}
		if again, _ := salvage(t, 0, args...); len(again) != len(lines) || len(first) != len(bodies)+1 || !maps.Equal(first, files()) {
			t.Errorf("a repeated run reported %d of %d lines, or changed the %d files", len(again), len(lines), len(first))
		}
	})

	t.Run("older versions are decrypted", func(t *testing.T) {
		to := t.TempDir()
		lines, _ := salvage(t, 0, append([]string{"--to", to, "--prefix", "doc"}, s.dirs...)...)
		got := map[bool]string{}
		for _, l := range lines {
			got[l.Current] = string(readSalvaged(t, to, l))
		}
		if want := (map[bool]string{true: "second", false: "first"}); len(lines) != 2 || !maps.Equal(got, want) {
			t.Errorf("salvaged %v in %d lines, want %v", got, len(lines), want)
		}
	})

	t.Run("a record without a quorum is uncertain", func(t *testing.T) {
		lines, _ := salvage(t, 1, "--to", t.TempDir(), "--bucket", loadBucket, s.dirs[0])
		for _, l := range lines {
			want := "uncertain" // Each drive has a full copy of the smallest objects.
			if body, exists := bodies[l.Key]; !exists || len(body) > 500 {
				want = "lost"
			}
			if l.Status != want || l.Reason == "" || l.MayBeIntact != (want == "lost") {
				t.Errorf("%+v: want the status %s and a reason", l, want)
			}
		}
		if len(lines) < len(bodies) {
			t.Errorf("the report has %d lines, want at least %d", len(lines), len(bodies))
		}
	})

	t.Run("only all drives prove a loss", func(t *testing.T) {
		damaged := copyOf(t, s)
		for _, dir := range damaged.dirs[:3] {
			rot(t, shardtest.OnDisk(dir)...)
		}
		for _, dirs := range [][]string{damaged.dirs, damaged.dirs[:3]} {
			lines, _ := salvage(t, 1, append([]string{"--to", t.TempDir(), "--prefix", "large"}, dirs...)...)
			if len(lines) != 1 || lines[0].Status != "lost" || lines[0].MayBeIntact != (len(dirs) == 3) {
				t.Errorf("with %d of 4 drives: got %+v", len(dirs), lines)
			}
		}
	})

	t.Run("shard files are read without any database", func(t *testing.T) {
		bare, to := copyOf(t, s), t.TempDir()
		for _, dir := range bare.dirs {
			if err := os.RemoveAll(filepath.Join(dir, "meta")); err != nil {
				t.Fatal(err)
			}
		}
		lines, _ := salvage(t, 1, append([]string{"--to", to}, bare.dirs[2:]...)...)
		for _, key := range []string{"large", "a/b"} {
			i := slices.IndexFunc(lines, func(l salvageLine) bool { return l.Key == key })
			if i < 0 || lines[i].Status != "uncertain" || !bytes.Equal(readSalvaged(t, to, lines[i]), bodies[key]) {
				t.Errorf("%s: want an uncertain line with its content, got %+v", key, lines)
			}
		}
	})

	t.Run("an S3 bucket receives the objects with their metadata", func(t *testing.T) {
		other := start(t, 1)
		rescue, c := other.bucket(t, "rescue"), other.s3()
		put(t, c, rescue, "old/"+loadBucket+"/100%", make([]byte, 30_000))
		args := append([]string{"--to", "s3://" + rescue + "/old", "--endpoint", other.url(), "--bucket", loadBucket}, s.dirs...)
		for range 2 {
			lines, _ := salvage(t, 0, args...)
			for _, l := range lines {
				content, out := get(t, c, &s3.GetObjectInput{Bucket: &rescue, Key: aws.String("old/" + l.Path)})
				if !bytes.Equal(content, bodies[l.Key]) || out.Metadata["origin"] != "camera" {
					t.Errorf("%+v: read %d bytes with the metadata %v", l, len(content), out.Metadata)
				}
			}
			if keys, err := allKeys(t.Context(), c, rescue, ""); len(lines) != len(bodies) || len(keys) != len(bodies)+1 {
				t.Errorf("%d lines and %d objects (%v), want %d and one more", len(lines), len(keys), err, len(bodies))
			}
		}
	})

	t.Run("a target inside a drive is rejected", func(t *testing.T) {
		_, refusal := salvage(t, 2, append([]string{"--to", filepath.Join(s.dirs[1], "out")}, s.dirs...)...)
		wantText(t, refusal, "never writes to the drives")
	})
}

// With 2+1 on six drives, some partitions have two or three members among the last three drives.
func TestSalvageReadsTheOldDisksOfAnAcceptedLoss(t *testing.T) {
	t.Parallel()
	s := newServer(t, 6, "--profile", "2+1", "--shutdown-delay", "0s")
	s.start()
	bucket, c, bodies := s.bucket(t, "photos"), s.s3(), map[string][]byte{}
	for i := range 150 { // One partition in 20 loses all its drives.
		bodies[fmt.Sprint(i)] = randomBody(uint64(i), []int{500, 30_000, 70_000}[i%3])
		put(t, c, bucket, fmt.Sprint(i), bodies[fmt.Sprint(i)])
	}
	s.stop(time.Minute)
	var old []string
	for _, dir := range s.dirs[3:] {
		if old = append(old, dir+".old"); cmp.Or(os.Rename(dir, dir+".old"), os.Mkdir(dir, 0o700)) != nil {
			t.Fatal("cannot swap the disks")
		}
	}
	s.launch()
	o := &runbookOperator{t: t, s: s}
	o.run("ostraka admin recover --yes")
	for i, dir := range s.dirs[3:] {
		o.run(fmt.Sprintf("ostraka admin drive replace %s --old %d --force --no-wait", dir, i+4))
	}
	s.adminExit(0, "lost", "accept", regexp.MustCompile(`\b1-[0-9a-f]{12}\b`).FindString(s.adminExit(0, "lost", "accept")))
	o.run("ostraka admin lost report # until the restart is complete")
	s.stop(time.Minute)

	_, messages := salvage(t, 1, append([]string{"--to", t.TempDir()}, s.dirs...)...)
	wantText(t, messages, "retired drives [4 5 6]")
	to := t.TempDir()
	lines, _ := salvage(t, 0, slices.Concat([]string{"--to", to}, s.dirs, old)...)
	for _, l := range lines {
		if l.Current && bytes.Equal(readSalvaged(t, to, l), bodies[l.Key]) {
			delete(bodies, l.Key)
		}
	}
	if len(bodies) > 0 {
		t.Errorf("salvage omitted the keys %q", slices.Sorted(maps.Keys(bodies)))
	}
}

// The server is killed, so the records are only in the write-ahead log, which is then damaged.
func TestSalvageReadsADamagedLogAndCustomerKeys(t *testing.T) {
	t.Parallel()
	s := newServer(t, 1, "--trusted-proxy", "127.0.0.0/8")
	s.start()
	bucket, key, body := s.bucket(t, "photos"), randomBody(1, 32), randomBody(2, 100_000)
	encoded, digest := base64.StdEncoding.EncodeToString(key), md5.Sum(key)
	c := s.s3(func(o *s3.Options) {
		o.APIOptions = append(o.APIOptions, smithyhttp.AddHeaderValue("X-Forwarded-Proto", "https"))
	})
	put(t, c, bucket, "secret", body, func(in *s3.PutObjectInput) {
		in.SSECustomerAlgorithm, in.SSECustomerKey = aws.String("AES256"), &encoded
		in.SSECustomerKeyMD5 = aws.String(base64.StdEncoding.EncodeToString(digest[:]))
	})
	marker := randomBody(3, 500)
	put(t, c, bucket, "torn", marker)
	for i := range 100 { // Later blocks of the log show Pebble that the damage is not a torn write.
		put(t, c, bucket, fmt.Sprint("z", i), randomBody(4, 1000))
	}
	s.kill()
	log := newestLog(t, s.dirs[0])
	raw, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	flipBytes(t, log, int64(max(bytes.Index(raw, marker[:100]), bytes.Index(raw, marker[400:]))))

	isSecret := func(l salvageLine) bool { return l.Key == "secret" && l.Current }
	lines, messages := salvage(t, 1, "--to", t.TempDir(), s.dirs[0])
	wantText(t, messages, "damaged")
	if i := slices.IndexFunc(lines, isSecret); i < 0 || lines[i].Status != "lost" || !strings.Contains(lines[i].Reason, "SSE-C") {
		t.Errorf("without its key, want the object reported as lost because of SSE-C, got %+v", lines)
	}
	to, keyFile := t.TempDir(), filepath.Join(t.TempDir(), "key.txt")
	if err := os.WriteFile(keyFile, []byte("\ufeff"+encoded+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	lines, _ = salvage(t, 1, "--to", to, "--sse-c-key-file", keyFile, s.dirs[0])
	if i := slices.IndexFunc(lines, isSecret); i < 0 || lines[i].Status != "uncertain" || !bytes.Equal(readSalvaged(t, to, lines[i]), body) {
		t.Errorf("with its key, want the object's content as uncertain, got %+v", lines)
	}
}
