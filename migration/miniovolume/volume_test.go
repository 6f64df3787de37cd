package miniovolume

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/migration/miniovolume/volumetest"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t testing.TB, dirs []string) *Volume {
	t.Helper()
	v, err := Open(dirs, Options{RootUser: volumetest.RootUser})
	must(t, err)
	t.Cleanup(v.Close)
	return v
}

// findings returns the findings other than notes, as "KIND BUCKET/KEY: TEXT".
func findings(t *testing.T, v *Volume) (list []string) {
	t.Helper()
	_, err := v.Inspect(t.Context(), func(f Finding) {
		if kinds := []string{"unsupported", "object", "setting", "restriction", "field"}; f.Kind != Note && f.Kind != Loss {
			list = append(list, fmt.Sprintf("%s %s/%s: %s", kinds[f.Kind], f.Bucket, f.Key, f.Text))
		}
	})
	must(t, err)
	return list
}

func wantFindings(t *testing.T, v *Volume, prefixes ...string) {
	t.Helper()
	if got := findings(t, v); !slices.EqualFunc(got, prefixes, strings.HasPrefix) {
		t.Errorf("findings:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(prefixes, "\n"))
	}
}

func remove(t *testing.T, path string, drives ...string) {
	t.Helper()
	for _, drive := range drives {
		_, err := os.Stat(filepath.Join(drive, path))
		must(t, errors.Join(err, os.RemoveAll(filepath.Join(drive, path))))
	}
}

// flip inverts one bit in each file that matches a pattern. A negative offset counts from the end.
func flip(t *testing.T, pattern string, offset int) {
	t.Helper()
	files, _ := filepath.Glob(pattern)
	if len(files) == 0 {
		t.Fatal("no file matches", pattern)
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		must(t, err)
		data[(offset+len(data))%len(data)] ^= 4
		must(t, os.WriteFile(file, data, 0o600))
	}
}

// wantRecorded compares a volume with the responses of the server that wrote it.
func wantRecorded(t *testing.T, v *Volume, want volumetest.Recording) {
	t.Helper()
	got := volumetest.Read(t, v)
	for name, b := range got {
		if quota, err := v.BucketQuota(t.Context(), name); quota != want.Quotas[name] || err != nil {
			t.Errorf("the quota of %s is %d (%v), want %d", name, quota, err, want.Quotas[name])
		}
		if want.Buckets[name] == nil {
			continue
		}
		if g, w := normalizeDocuments(b), normalizeDocuments(want.Buckets[name]); !maps.Equal(g, w) {
			t.Errorf("the settings of %s are\n%q, want\n%q", name, g, w)
		}
	}
	volumetest.Compare(t, got, want.Buckets)
	export, err := v.exportIdentities(t.Context(), func(key string, err error) { t.Errorf("%s: %v", key, err) })
	must(t, err)
	var ignored []string
	if !strings.Contains(fmt.Sprint(identitiesIn(t, want.IAMExport)), "expiration") {
		ignored = []string{"expiration", "name", "description"} // The export of 2023 omits them.
	}
	if g, w := identitiesIn(t, export, ignored...), identitiesIn(t, want.IAMExport); !reflect.DeepEqual(g, w) {
		t.Errorf("the identities are\n%v, want\n%v", g, w)
	}
}

// normalizeDocuments removes what MinIO changes in each response: the order of sets, and a timestamp.
func normalizeDocuments(b *volumetest.Bucket) map[string]string {
	documents := maps.Clone(b.Documents)
	documents["policy"] = declare.SortPolicyValues(documents["policy"])
	documents["tagging"] = strings.Join(slices.Sorted(slices.Values(regexp.MustCompile(`<Tag>.*?</Tag>`).FindAllString(documents["tagging"], -1))), "")
	documents["lifecycle"] = regexp.MustCompile(`<ExpiryUpdatedAt>.*</ExpiryUpdatedAt>`).ReplaceAllString(documents["lifecycle"], "")
	return documents
}

// identitiesIn returns the content of an IAM export with sorted lists, without the fields that imports ignore.
func identitiesIn(t *testing.T, export []byte, ignored ...string) map[string]any {
	t.Helper()
	ignored = append(ignored, "accessKey", "claims", "groups", "updatedAt", "version")
	var normalize func(x any)
	normalize = func(x any) {
		switch x := x.(type) {
		case map[string]any:
			maps.DeleteFunc(x, func(name string, value any) bool {
				normalize(value)
				return value == "" || slices.Contains(ignored, name)
			})
		case []any:
			for _, value := range x {
				normalize(value)
			}
			slices.SortFunc(x, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		}
	}
	z, err := zip.NewReader(bytes.NewReader(export), int64(len(export)))
	must(t, err)
	all := map[string]any{}
	for _, f := range z.File {
		data, err := fs.ReadFile(z, f.Name)
		must(t, err)
		var member map[string]any
		if must(t, json.Unmarshal(data, &member)); len(member) > 0 && !strings.Contains(f.Name, "stsgroup") {
			all[f.Name] = member
		}
	}
	normalize(all)
	return all
}

func TestVolumesReadAsMinIOServedThem(t *testing.T) {
	for _, name := range append(volumetest.Complete(), "two-sets", "decommissioned", "2021-format") {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dirs := volumetest.Extract(t, name)
			slices.Reverse(dirs)
			v := open(t, dirs)
			wantFindings(t, v)
			wantRecorded(t, v, volumetest.Recorded(t, dirs))
		})
	}
}

func TestDamageWithinParityChangesNothing(t *testing.T) {
	for name, damage := range map[string]func(t *testing.T, dirs []string){
		"a drive is missing": func(t *testing.T, dirs []string) { remove(t, ".", dirs[1]) },
		"every file of a drive has a flipped bit": func(t *testing.T, dirs []string) {
			n := 0
			must(t, filepath.WalkDir(dirs[0], func(path string, e fs.DirEntry, err error) error {
				if data, _ := os.ReadFile(path); len(data) > 0 && e.Name() != "format.json" {
					n++
					data[n*7919%len(data)] ^= 1 << (n % 8)
					return os.WriteFile(path, data, 0o600)
				}
				return err
			}))
		},
		"each drive has another damaged block": func(t *testing.T, dirs []string) {
			for i, dir := range dirs {
				flip(t, dir+"/plain/copied/multipart/*/part.1", i<<19+1000)
			}
		},
		"format.json is damaged": func(t *testing.T, dirs []string) { flip(t, dirs[0]+"/.minio.sys/format.json", 40) },
		"a stale drive has other versions": func(t *testing.T, dirs []string) {
			// The first drive has missed an overwrite, the deletion of a user, an object and a bucket, and a delete marker.
			must(t, os.Rename(dirs[0]+"/plain/inline/xl.meta", dirs[0]+"/plain/overwritten/xl.meta"))
			must(t, os.Rename(dirs[0]+"/plain/blocks", dirs[0]+"/plain/deleted"))
			must(t, os.Rename(dirs[0]+"/public", dirs[0]+"/removed"))
			must(t, os.Rename(dirs[0]+"/"+Identities+"/users/bob", dirs[0]+"/"+Identities+"/users/removed"))
			must(t, os.Rename(dirs[0]+"/versions/history/xl.meta", dirs[0]+"/versions/deleted/xl.meta"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dirs := volumetest.Extract(t, "2025-01-4")
			digests := func(v *Volume) (list [][16]byte) {
				for _, bucket := range []string{"plain", "versions", Identities, BucketSettings} {
					for item := range v.Walk(t.Context(), bucket, "") {
						if len(item.Versions) > 0 {
							list = append(list, item.Digest)
						}
					}
				}
				return list
			}
			want, before := volumetest.Recorded(t, dirs), digests(open(t, dirs))
			damage(t, dirs)
			v := open(t, dirs)
			wantFindings(t, v)
			wantRecorded(t, v, want)
			if !slices.Equal(digests(v), before) {
				t.Error("the digests have changed")
			}
		})
	}
}

func TestItemsBelowTheQuorum(t *testing.T) {
	// Each letter is a drive: it Has the item, Lacks it, has Damaged metadata, is Missing, or is New and lacks it.
	for drives, want := range map[string]string{
		"HHLL": "exists", "HHMM": "exists", "HHDD": "exists", "HLLL": "deleted", "HLLM": "deleted", "DLLL": "deleted",
		"HLMM": "unreadable", "HLDD": "unreadable", "HDDD": "unreadable", "DDDD": "unreadable", "DLMM": "unreadable", "HLNN": "unreadable",
	} {
		t.Run(drives, func(t *testing.T) {
			dirs := volumetest.ExtractMetadata(t, "2023-08-4")
			items := [][2]string{{"plain", "inline"}, {"versions", "deleted"}, {Identities, "policies/read-plain/policy.json"}}
			for i, state := range drives {
				for _, item := range items {
					switch path := item[0] + "/" + item[1]; state {
					case 'L', 'N':
						remove(t, path, dirs[i])
					case 'D':
						flip(t, dirs[i]+"/"+path+"/xl.meta", 50)
					}
				}
				if state == 'M' {
					remove(t, ".minio.sys", dirs[i])
				} else if state == 'N' {
					must(t, os.WriteFile(dirs[i]+"/.minio.sys/buckets/.healing.bin", nil, 0o600))
				}
			}
			v := open(t, dirs)
			reported := strings.Join(findings(t, v), "\n")
			for i, item := range items {
				got := "deleted"
				if versions, err := v.lookUp(item[0], item[1]); errs.Is(err, errs.Corrupt) && errors.Is(err, remote.ErrPermanent) {
					got = "unreadable"
				} else if must(t, err); len(versions) > 0 {
					got = "exists"
				}
				finding := fmt.Sprintf("%s %s/%s:", []string{"object", "object", "setting"}[i], item[0], item[1])
				if got != want || strings.Contains(reported, finding) != (want == "unreadable") {
					t.Errorf("%s is %s, want %s; findings:\n%s", item[1], got, want, reported)
				}
			}
			if want != "unreadable" {
				return
			}
			if _, err := v.SyncIdentities(t.Context(), nil, "", false); !errs.Is(err, errs.Corrupt) {
				t.Errorf("SyncIdentities: %v", err)
			}
		})
	}
}

// readKey reads the current version of a key of the bucket "plain".
func readKey(t *testing.T, v *Volume, key string) (*remote.Object, error) {
	t.Helper()
	b, err := v.OpenBucket(t.Context(), "plain")
	must(t, err)
	current, err := b.Current(t.Context(), key)
	must(t, err)
	o, err := b.Open(t.Context(), current)
	must(t, err)
	o.Close()
	_, err = volumetest.ReadVersion(t.Context(), b, current)
	return o, err
}

func TestDamageBeyondParityFailsOnlyItsVersion(t *testing.T) {
	dirs := volumetest.Extract(t, "2025-01-4")
	for _, dir := range dirs[:3] {
		flip(t, dir+"/plain/blocks/*/part.1", -1)
		flip(t, dir+"/plain/compressed/blocks.log/*/part.1", 100)
		flip(t, dir+"/plain/inline/xl.meta", -1)
		flip(t, dir+"/.minio.sys/buckets/locked/.metadata.bin/xl.meta", -1)
		parts, _ := filepath.Glob(dir + "/plain/multipart/*/part.3")
		must(t, os.Remove(parts[0]))
	}
	remove(t, "plain/reduced", dirs[:2]...) // It has one parity shard, so two drives prove nothing.
	v := open(t, dirs)
	wantFindings(t, v, "setting locked/: only 1 of the 2", "object plain/multipart: only 1 of the 2 required shards of part 3", "object plain/reduced: too few")
	for _, key := range []string{"blocks", "compressed/blocks.log", "inline", "multipart"} {
		if _, err := readKey(t, v, key); !errs.Is(err, errs.Corrupt) || !errors.Is(err, remote.ErrPermanent) {
			t.Errorf("%s: %v", key, err)
		}
	}
	b, err := v.OpenBucket(t.Context(), "plain")
	must(t, err)
	var keys []string
	for versions, err := range b.Keys(t.Context(), "part.1") {
		must(t, err)
		keys = append(keys, fmt.Sprint(versions[0].Key[:2], " ", versions[0].Err != nil))
	}
	if want := []string{"re true", "sp false"}; !slices.Equal(keys[:2], want) {
		t.Errorf("the listing is %q, want it to start with %q", keys, want)
	}
}

func TestDataWithoutADigestIsCheckedAgainstParity(t *testing.T) {
	dirs := volumetest.Extract(t, "two-sets")
	v := open(t, dirs)
	for key, strict := range map[string]bool{"blocks": true, "multipart": true, "multipart-single": true, "wrong-etag": true, "opaque": false, "random": false} {
		if o, err := readKey(t, v, key); err != nil || o.StrictETag != strict || strings.Contains(o.VerifiedBy, "parity") == strict {
			t.Errorf("%s: StrictETag is %t, VerifiedBy is %q, error %v", key, o.StrictETag, o.VerifiedBy, err)
		}
	}
	v.options.RandomETags = true
	for _, key := range []string{"opaque", "wrong-etag"} {
		// One drive gets another's shard, whose checksums are valid.
		files, _ := filepath.Glob(filepath.Dir(dirs[0]) + "/d?/plain/" + key + "/*/part.1")
		must(t, errors.Join(os.Remove(files[0]), os.Link(files[1], files[0])))
		if _, err := readKey(t, v, key); !errs.Is(err, errs.Corrupt) || !strings.Contains(err.Error(), "parity") {
			t.Errorf("%s: %v", key, err)
		}
	}
}

func TestUnsupportedFeaturesAreNamed(t *testing.T) {
	const encrypted = ": it is encrypted"
	wantFindings(t, open(t, volumetest.Extract(t, "encrypted")), "unsupported .minio.sys/config/config.json"+encrypted,
		"unsupported "+Identities+"/users/alice/identity.json"+encrypted, "unsupported plain/sse-kms"+encrypted, "unsupported plain/sse-s3"+encrypted)
	wantFindings(t, open(t, volumetest.Extract(t, "tiered")), "restriction /api root_access", "restriction /api cors_allow_origin",
		`unsupported plain/cold: it was moved to the tier "COLD"`)
	pools := volumetest.Extract(t, "two-pools")
	wantFindings(t, open(t, pools[:2]), "unsupported .minio.sys/pool.bin: the deployment has several server pools")
	wantFindings(t, open(t, pools[2:]), "unsupported .minio.sys/pool.bin: the deployment has several server pools")

	old, single := t.TempDir(), volumetest.ExtractMetadata(t, "2025-01-1")
	must(t, os.Mkdir(old+"/.minio.sys", 0o700))
	must(t, os.WriteFile(old+"/.minio.sys/format.json", []byte(`{"version":"1","format":"fs","id":"x","fs":{"version":"2"}}`), 0o600))
	sets := volumetest.ExtractMetadata(t, "two-sets")
	for want, dirs := range map[string][]string{
		"several server pools": pools, "old fs format": {old}, "several MinIO deployments": {single[0], pools[0]},
		"fewer than 2 of the 3 drives": sets[:4], "same MinIO drive": {single[0], single[0]}, "no drive has": {t.TempDir()},
	} {
		if _, err := Open(dirs, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}

	must(t, os.CopyFS(single[0]+"/Upper_Case", os.DirFS(single[0]+"/public")))
	must(t, os.MkdirAll(single[0]+"/lost+found/x", 0o700))
	must(t, os.WriteFile(single[0]+"/plain/dir/xl.json", []byte(`{"version":"1.0.1","format":"xl","stat":{}}`), 0o600))
	must(t, os.WriteFile(single[0]+"/plain/empty/xl.meta", []byte("XL2 \x01\x00\x01\x00\xc6\x00\x00\x00\x01\x80"), 0o600))
	wantFindings(t, open(t, single), "unsupported Upper_Case/: the bucket's name", "unsupported plain/dir/xl.json: it has MinIO's old",
		"object plain/empty: too few drives are readable (xl.meta is damaged)")
}

func TestBucketWithTheNameOfAViewIsUnsupported(t *testing.T) {
	dirs := volumetest.ExtractMetadata(t, "2025-01-1")
	for _, name := range []string{"20270101t120000z-id42-s3alias", "logs-20270101t120000z-s3alias", "logs-s3alias"} {
		must(t, os.Mkdir(dirs[0]+"/"+name, 0o700))
	}
	wantFindings(t, open(t, dirs),
		"unsupported 20270101t120000z-id42-s3alias/: the bucket's name is reserved for a view",
		"unsupported logs-20270101t120000z-s3alias/: the bucket's name is reserved for a view")
}

func TestStoredSettingsThatRestrictAccess(t *testing.T) {
	for setting, want := range map[string][]FindingKind{
		"policy_plugin url=https://example.com": {Restriction}, "policy_opa url=https://example.com": {Restriction},
		"identity_ldap server_addr=example.com": {Restriction}, "identity_ldap server_addr=example.com enable=off": nil,
		"etcd endpoints=https://example.com": {Unsupported}, "identity_openid config_url=https://example.com": {Loss},
		"notify_webhook enable=on": {Loss}, "api cors_allow_origin=* root_access=on": nil,
		"site region=eu-west-1": {Loss}, "site region=": nil, "api stale_uploads_expiry=168h": {Loss}, "api stale_uploads_expiry=24h": nil,
		"compression enable=on": {Loss}, "compression enable=off": nil,
	} {
		var got []FindingKind
		words, values := strings.Fields(setting), map[string]string{}
		for _, word := range words[1:] {
			key, value, _ := strings.Cut(word, "=")
			values[key] = value
		}
		(&inspection{found: func(f Finding) { got = append(got, f.Kind) }}).checkSubsystem(words[0], "_", values)
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", setting, got, want)
		}
	}
}

func TestVersioningExclusionsAreDetected(t *testing.T) {
	for elements, want := range map[string]bool{
		"": false, "<ExcludeFolders>false</ExcludeFolders>": false, "<ExcludeFolders>true</ExcludeFolders>": true,
		"<ExcludedPrefixes><Prefix>tmp/</Prefix></ExcludedPrefixes>": true,
	} {
		if got := hasVersioningExclusions([]byte("<VersioningConfiguration><Status>Enabled</Status>" + elements + "</VersioningConfiguration>")); got != want {
			t.Errorf("%q: got %t, want %t", elements, got, want)
		}
	}
}

func TestLinksAndPipesAreNotFollowed(t *testing.T) {
	dirs, outside := volumetest.Extract(t, "2025-01-1"), volumetest.Extract(t, "2025-01-1")[0]
	drive := dirs[0]
	parts, _ := filepath.Glob(drive + "/plain/blocks/*/part.1")
	for link, target := range map[string]string{
		drive + "/linked": outside + "/plain", drive + "/public/loop": ".", drive + "/public/secrets": "../.minio.sys/config",
		drive + "/plain/inline/xl.meta": outside + "/plain/inline/xl.meta", parts[0]: strings.Replace(parts[0], drive, outside, 1),
	} {
		must(t, errors.Join(os.RemoveAll(link), os.Symlink(target, link)))
	}
	remove(t, "plain/empty/xl.meta", drive)
	must(t, syscall.Mkfifo(drive+"/plain/empty/xl.meta", 0o600))
	v := open(t, dirs)
	const link = ": it is a symbolic link"
	wantFindings(t, v, "unsupported linked//"+link, "object plain/blocks", "unsupported plain/blocks/", "object plain/empty",
		"object plain/inline", "unsupported plain/inline/xl.meta"+link, "unsupported public/loop"+link, "unsupported public/secrets"+link)
	if _, err := readKey(t, v, "blocks"); !errs.Is(err, errs.Corrupt) {
		t.Errorf("reading a part outside of the drive: %v", err)
	}
	for _, key := range []string{"secrets/config.json", "../plain/a", "/index.html", "./index.html"} {
		if versions, _ := v.lookUp("public", key); versions != nil {
			t.Errorf("%s was found", key)
		}
	}
}

func TestInventory(t *testing.T) {
	for name, parity := range map[string]int{"2025-01-1": 0, "2023-08-4": 2, "two-sets": 0} {
		dirs := volumetest.Extract(t, name)
		v := open(t, append(dirs, t.TempDir()))
		got, err := v.Inspect(t.Context(), func(Finding) {})
		must(t, err)
		var versions, size, allocated int64
		for _, bucket := range got.Buckets {
			for item := range v.Walk(t.Context(), bucket, "") {
				for _, version := range item.Versions {
					versions, size = versions+1, size+version.Size
				}
			}
			must(t, filepath.Walk(dirs[0]+"/"+bucket, func(_ string, info fs.FileInfo, err error) error {
				if err == nil && !info.IsDir() {
					allocated += allocatedSize(info)
				}
				return err
			}))
		}
		if got.Parity != parity || got.Versions != versions || got.Bytes != size || got.Allocated[0] != allocated || got.Allocated[len(dirs)] != 0 {
			t.Errorf("%s: got %+v, want parity %d, %d versions, %d bytes, and %d allocated", name, got, parity, versions, size, allocated)
		}
		if err := v.Drives[len(dirs)].Err; !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: the empty directory has the error %v", name, err)
		}
	}
}
