package object

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object/transformtest"
)

// words returns n bytes of deterministic UTF-8 text that mixes characters of different encoded
// lengths.
func words(seed uint64, n int) string {
	var b strings.Builder
	for i := seed; b.Len() < n; i++ {
		b.WriteString([]string{"a", "é", "€", "𝄞", "z "}[i*i%5])
	}
	s := strings.ToValidUTF8(b.String()[:n], "")
	return s + strings.Repeat(".", n-len(s))
}

func (s *stack) annotate(key, name, text string, o AnnotationOptions) (Annotation, error) {
	o.Size = int64(len(text))
	return s.PutAnnotation(context.Background(), "bkt", key, name, strings.NewReader(text), o)
}

// annotations reads all annotations of a version.
func (s *stack) annotations(key, id string, invert Inverter) map[string]string {
	s.t.Helper()
	ctx := context.Background()
	list, err := s.Annotations(ctx, "bkt", key, &id)
	if err != nil {
		s.t.Fatalf("%s, %s: %v", key, id, err)
	}
	all := map[string]string{}
	for i, a := range list {
		obj, err := s.GetAnnotation(ctx, "bkt", key, a.Name, GetOptions{VersionID: &id, Invert: invert})
		var b bytes.Buffer
		if err == nil {
			_, err = obj.WriteTo(&b)
		}
		if err != nil || int64(b.Len()) != a.Size || i > 0 && list[i-1].Name >= a.Name {
			s.t.Fatalf("%s, %s, %+v: %d bytes, %v", key, id, a, b.Len(), err)
		}
		all[a.Name] = b.String()
	}
	return all
}

// The test applies random puts, replacements, deletions, copies and re-encodings, and compares the
// annotations of each version with an in-memory model.
func TestAnnotationsBelongToOneVersion(t *testing.T) {
	seed := rand.Uint64()
	rnd := rand.New(rand.NewPCG(seed, 5))
	defer func() {
		if t.Failed() {
			t.Log("seed", seed)
		}
	}()
	ctx := context.Background()
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	type version struct {
		key, id string
		has     map[string]string
	}
	var all []*version
	state := Unversioned
	current := func(key string) *version {
		for _, v := range slices.Backward(all) {
			if v.key == key {
				return v
			}
		}
		return nil
	}
	created := func(i Info, has map[string]string) {
		if i.VersionID == NullVersion {
			all = slices.DeleteFunc(all, func(v *version) bool { return v.key == i.Key && v.id == NullVersion })
		}
		all = append(all, &version{i.Key, i.VersionID, has})
	}
	for step := range 140 / every(2) {
		key, name := fmt.Sprint("k", rnd.IntN(2)), fmt.Sprint("n", rnd.IntN(4))
		at := current(key)
		var v *version
		if len(all) > 0 {
			v = all[rnd.IntN(len(all))]
		}
		what, err := "", error(nil)
		switch n := rnd.IntN(16); {
		case n < 2 || at == nil:
			what = "put"
			var i Info
			if i, err = s.put("bkt", key, body(uint64(step), []int{0, 100, 9000, 300 << 10}[rnd.IntN(4)]), PutOptions{}); err == nil {
				created(i, map[string]string{})
			}
		case n < 8:
			what = "annotate"
			text := words(uint64(step), []int{1, 100, 5000, 70 << 10, 300 << 10}[rnd.IntN(5)])
			id := &v.id
			if v == current(v.key) && rnd.IntN(2) == 0 {
				id = nil
			}
			if _, err = s.annotate(v.key, name, text, AnnotationOptions{VersionID: id}); err == nil {
				v.has[name] = text
			}
		case n < 10:
			what = "delete an annotation"
			if _, err = s.DeleteAnnotation(ctx, "bkt", v.key, name, AnnotationOptions{VersionID: &v.id}); err == nil {
				delete(v.has, name)
			}
		case n < 13:
			what = "copy"
			o := CopyOptions{ReplaceMeta: true, SourceVersionID: &v.id}
			has := map[string]string{}
			if rnd.IntN(4) > 0 {
				o.Annotations, has = func(*Info) ([]Transform, bool, error) { return nil, false, nil }, maps.Clone(v.has)
			}
			var r CopyResult
			if r, err = s.Copy(ctx, "bkt", v.key, "bkt", key, o); err == nil {
				created(r.Info, has)
			}
		case n < 14:
			what = "tag"
			_, err = s.Modify(ctx, "bkt", v.key, &v.id, func(v *metadata.Version) error {
				v.Tags = tagged(fmt.Sprint(step))
				return nil
			})
		case n < 15:
			what = "delete a version"
			_, err = s.Delete(ctx, "bkt", v.key, DeleteOptions{VersionID: &v.id})
			all = slices.DeleteFunc(all, func(o *version) bool { return o == v })
		default:
			what = "versioning"
			state = []Versioning{Enabled, Suspended}[rnd.IntN(2)]
			err = s.SetVersioning(ctx, "bkt", state)
		}
		if err != nil {
			t.Fatalf("step %d, %s: %v", step, what, err)
		}
		for _, v := range all {
			if step%10 != 0 && v.key != key {
				continue
			}
			if got := s.annotations(v.key, v.id, nil); !maps.Equal(got, v.has) {
				t.Fatalf("step %d, %s: %s, %s has %d annotations, want %d", step, what, v.key, v.id, len(got), len(v.has))
			}
		}
	}
	vs, err := s.ListVersions(ctx, "bkt", ListVersionsOptions{Limit: 1000})
	if err != nil || slices.ContainsFunc(vs.Versions, func(i Info) bool { return i.Annotations > 0 }) {
		t.Errorf("a listing includes annotations, or failed: %v", err)
	}
}

func TestAnnotationsUseTheObjectsClassAndEncryption(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	_, err := s.put("bkt", "k", body(1, 100), PutOptions{Transforms: boxed(5000), Encryption: []byte{1}})
	errOf(t, err)
	form := func(of *Info) ([]Transform, bool, error) {
		if !bytes.Equal(of.Encryption, []byte{1}) {
			t.Errorf("the callback received %+v", of)
		}
		return boxed(5000), true, nil
	}
	a, err := s.annotate("k", "a", words(1, 20_000), AnnotationOptions{Form: form})
	errOf(t, err)
	sum := bytes.Clone(a.Checksums[0].Value)
	if b, err := s.annotate("k", "a", words(1, 20_000), AnnotationOptions{Form: form}); err != nil || a.ETag == b.ETag || !bytes.Equal(b.Checksums[0].Value, sum) {
		t.Errorf("got the ETags %s and %s, want random ones; checksums %x, %x; %v", a.ETag, b.ETag, sum, b.Checksums[0].Value, err)
	}
	if got := s.annotations("k", NullVersion, opener(transformtest.Key)); got["a"] != words(1, 20_000) {
		t.Errorf("%d bytes", len(got["a"]))
	}
	if _, err := s.GetAnnotation(t.Context(), "bkt", "k", "a", GetOptions{}); err == nil {
		t.Error("the annotation was decrypted without a key")
	}
	// If the object is concurrently replaced by an object with different encryption, the annotation
	// must be rejected.
	_, err = s.annotate("k", "b", "text", AnnotationOptions{Form: func(*Info) ([]Transform, bool, error) {
		_, err := s.put("bkt", "k", body(1, 100), PutOptions{})
		return boxed(5000), true, err
	}})
	if err == nil || len(s.annotations("k", NullVersion, nil)) > 0 {
		t.Errorf("annotated: %v", err)
	}
}

func TestInvalidAnnotationsAreRejected(t *testing.T) {
	clock := &lockTime{now: time.Now().Truncate(time.Second).UTC()}
	s := newStack(t, stackOptions{tune: func(c *Config) { c.Locks = clock }})
	s.bucketFor("bkt", Enabled)
	i, err := s.put("bkt", "k", []byte("x"), PutOptions{Lock: Lock{RetainUntil: clock.now.Add(time.Hour), RetainMode: bucket.Governance}})
	errOf(t, err)
	want := func(what string, err error, r *Reason) {
		t.Helper()
		if r == nil && err != nil || r != nil && !errors.Is(err, r) {
			t.Errorf("%s: got %v, want %v", what, err, r)
		}
	}
	annotate := func(name, text string, o AnnotationOptions) error {
		_, err := s.annotate("k", name, text, o)
		return err
	}
	want("a locked object gets an annotation", annotate("a", "1", AnnotationOptions{}), nil)
	want("it is replaced", annotate("a", "2", AnnotationOptions{}), ErrLocked)
	remove := func(o AnnotationOptions) error {
		_, err := s.DeleteAnnotation(t.Context(), "bkt", "k", "a", o)
		return err
	}
	want("it is deleted", remove(AnnotationOptions{}), ErrLocked)
	want("an authorized caller replaces it", annotate("a", "3", AnnotationOptions{BypassGovernance: true}), nil)
	want("another ETag", annotate("a", "4", AnnotationOptions{BypassGovernance: true, IfMatch: []string{"x"}}), ErrPrecondition)
	want("another ETag", remove(AnnotationOptions{BypassGovernance: true, IfMatch: []string{"x"}}), ErrPrecondition)
	want("its ETag", annotate("b", "4", AnnotationOptions{IfMatch: []string{i.ETag}}), nil)
	want("no text", annotate("c", "\xff", AnnotationOptions{}), ErrAnnotationText)
	want("binary data after 100 KiB of text", annotate("c", words(1, 100<<10)+"\xe2\x82", AnnotationOptions{}), ErrAnnotationText)
	want("a missing annotation", remove(AnnotationOptions{VersionID: ptr(i.VersionID), BypassGovernance: true}), nil)
	want("a missing version", remove(AnnotationOptions{VersionID: ptr(strings.Repeat("0", 31) + "1")}), ErrNoSuchVersion)
	_, err = s.GetAnnotation(t.Context(), "bkt", "k", "a", GetOptions{})
	want("a deleted annotation", err, ErrNoSuchAnnotation)
	denied := errors.New("denied")
	if err := annotate("b", "5", AnnotationOptions{BypassGovernance: true, Allow: func(*Info) error { return denied }}); !errors.Is(err, denied) {
		t.Errorf("an unauthorized change: got %v, want denied", err)
	}
	if got := s.annotations("k", i.VersionID, nil); !maps.Equal(got, map[string]string{"b": "4"}) {
		t.Errorf("the object has %v", got)
	}

	var many []metadata.Annotation
	_, err = s.Modify(t.Context(), "bkt", "k", nil, func(v *metadata.Version) error {
		many = slices.Clone(v.Annotations)
		for i := range MaxAnnotations - 1 {
			many = append(many, metadata.Annotation{Name: fmt.Sprintf("c%04d", i), Size: 1, Data: metadata.Data{ID: erasure.NewDataID(), Profile: v.Data.Profile, Size: 1}})
		}
		v.Annotate(many)
		return nil
	})
	errOf(t, err)
	want("the 1001st annotation", annotate("a", "5", AnnotationOptions{}), ErrAnnotationLimit)
	want("replacing one of 1000 annotations", annotate("b", "5", AnnotationOptions{BypassGovernance: true}), nil)
}

func TestUTF8ValidationAcrossReads(t *testing.T) {
	good := words(3, 1000)
	for _, wrap := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.HalfReader, iotest.DataErrReader, func(r io.Reader) io.Reader { return r }} {
		for i := range 60 {
			for _, bad := range []string{"", "\xff", "\xe2\x82", "\xc0\x80", "\xed\xa0\x80", "\x80"} {
				whole := good[:i] + bad + good[:60-i]
				got, err := io.ReadAll(&utf8Reader{body: wrap(strings.NewReader(whole)), left: int64(len(whole))})
				if valid := strings.ToValidUTF8(whole, "") == whole; valid != (err == nil) || valid && string(got) != whole {
					t.Fatalf("%q: %q, %v", whole, got, err)
				}
			}
		}
	}
}

// BenchmarkHeadAnnotated measures the cost of annotations for requests that do not read them.
func BenchmarkHeadAnnotated(b *testing.B) {
	for _, n := range []int{0, 10, 100, 1000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			s := newStack(b, stackOptions{})
			s.bucketFor("bkt", Unversioned)
			_, err := s.put("bkt", "k", []byte("x"), PutOptions{})
			errOf(b, err)
			_, err = s.Modify(b.Context(), "bkt", "k", nil, func(v *metadata.Version) error {
				var many []metadata.Annotation
				for i := range n {
					many = append(many, metadata.Annotation{Name: fmt.Sprintf("annotation-%04d", i), Size: 100, ETag: v.ETag, ModTime: v.ModTime, Data: *v.Data})
					many[i].Data.ID = erasure.NewDataID()
				}
				v.Annotate(many)
				return nil
			})
			errOf(b, err)
			for b.Loop() {
				_, err := s.Head(b.Context(), "bkt", "k", GetOptions{})
				errOf(b, err)
			}
		})
	}
}

func TestAnnotationWithMissingDataIsNotReportedAbsent(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	_, err := s.put("bkt", "k", []byte("x"), PutOptions{})
	errOf(t, err)
	_, err = s.annotate("k", "a", words(1, 20_000), AnnotationOptions{})
	errOf(t, err)
	loc, err := s.locate(t.Context(), "Test", bucketOf(s), "k", false)
	errOf(t, err)
	view, err := s.read(t.Context(), "Test", loc, loc.objectAddress(), metadata.ReadOptions{})
	errOf(t, err)
	s.vanish(map[erasure.DataID]bool{view.State.Current.Annotations[0].Data.ID: true})
	if _, err := s.GetAnnotation(t.Context(), "bkt", "k", "a", GetOptions{}); err == nil || errors.Is(err, ErrNoSuchAnnotation) {
		t.Errorf("got %v", err)
	}
}

func bucketOf(s *stack) Bucket {
	b, _ := s.control.Bucket("bkt")
	return b
}

// Clients change an object's metadata by copying it onto itself. An annotation that is added
// concurrently must survive.
func TestSelfCopyKeepsConcurrentAnnotation(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	_, err := s.put("bkt", "k", []byte("x"), PutOptions{})
	errOf(t, err)
	for i, want := range []map[string]string{{"n0": "0"}, {"n0": "0", "n1": "1"}} {
		came := false
		_, err = s.Copy(t.Context(), "bkt", "k", "bkt", "k", CopyOptions{ReplaceMeta: true, Annotations: func(*Info) ([]Transform, bool, error) { return nil, false, nil },
			CheckSource: func(Info) error {
				if came {
					return nil
				}
				came = true
				_, err := s.annotate("k", fmt.Sprint("n", i), fmt.Sprint(i), AnnotationOptions{})
				return err
			}})
		errOf(t, err)
		if got := s.annotations("k", NullVersion, nil); !maps.Equal(got, want) {
			t.Errorf("the annotations are %v, want %v", got, want)
		}
	}
}
