package backup

import (
	"bytes"
	"encoding/hex"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
)

// sample returns a backup that contains a control plane state encoded by an earlier version.
func sample(t testing.TB) *Backup {
	t.Helper()
	raw, err := os.ReadFile("../../cluster/testdata/encodings.txt")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(raw), "state finalized, of a second generation: ")
	line, _, _ := strings.Cut(rest, "\n")
	state, err := hex.DecodeString(line)
	if err != nil {
		t.Fatal(err)
	}
	s, err := cluster.DecodeState(state)
	if err != nil {
		t.Fatal(err)
	}
	return &Backup{Made: time.Unix(1790000000, 0).UTC(), State: s, Keys: crypt.NewKeyring(crypt.NewKey()), Operator: Operator{strings.Repeat("1", 12), strings.Repeat("a", 64)}}
}

func TestBackupRoundTrips(t *testing.T) {
	b := sample(t)
	file := string(b.Encode())
	for what, text := range map[string]string{
		"as it is":               file,
		"by an editor":           "\ufeff" + strings.ReplaceAll(file, "\n", "\r\n"),
		"without the last line":  strings.TrimSuffix(file, "\n"),
		"quoted in a mail":       strings.ReplaceAll(file, "\n", " \n"),
		"with a line before it":  "\n" + file,
		"with other words in it": strings.Replace(file, "It contains no objects.", "", 1),
	} {
		got, err := Parse([]byte(text))
		if err != nil {
			t.Errorf("%s: %v", what, err)
			continue
		}
		if !bytes.Equal(got.State.Encode(), b.State.Encode()) || !bytes.Equal(got.Keys.Encode(), b.Keys.Encode()) || got.Operator != b.Operator || !got.Made.Equal(b.Made) {
			t.Errorf("%s: the file is decoded with different content", what)
		}
	}
}

func TestCorruptBackupIsRejected(t *testing.T) {
	file := sample(t).Encode()
	lines := strings.SplitAfter(string(file), "\n")
	at := 1 + strings.Count(string(file[:bytes.Index(file, []byte("\ndata\n"))]), "\n") + 1
	for what, text := range map[string]string{
		"empty":              "",
		"a photo":            "\xff\xd8\xff\xe0\x00\x10JFIF",
		"of a later version": strings.Replace(string(file), "backup 1", "backup 2", 1),
		"cut in its sum":     string(file[:len(file)-20]),
		"without a line":     strings.Join(append(append([]string{}, lines[:at]...), lines[at+1:]...), ""),
		"with lines swapped": strings.Join(append(append(append([]string{}, lines[:at]...), lines[at+1], lines[at]), lines[at+2:]...), ""),
	} {
		if _, err := Parse([]byte(text)); !errs.Is(err, errs.Invalid) {
			t.Errorf("%s: %v", what, err)
		}
	}
	for n := len(title) + 1; n < len(file)-80; n++ {
		// Truncate the file at every offset before the checksum line.
		if _, err := Parse(file[:n]); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), "truncated") {
			t.Fatalf("a file truncated to %d of %d bytes returned %v, want Invalid", n, len(file), err)
		}
	}
}

func FuzzParse(f *testing.F) {
	file := sample(f).Encode()
	f.Add(file)
	f.Add(file[:len(file)/2])
	f.Add([]byte(title + "\ndata\nsha256 "))
	f.Fuzz(func(t *testing.T, file []byte) {
		b, err := Parse(file)
		if err != nil {
			return
		}
		if again, err := Parse(b.Encode()); err != nil || !bytes.Equal(again.State.Encode(), b.State.Encode()) {
			t.Errorf("encoding and parsing again gave a different state: %v", err)
		}
	})
}

func TestRenamingReplacesOnlyAccountIDs(t *testing.T) {
	from, to := Operator{"111111111111", strings.Repeat("a", 64)}, Operator{"222222222222", strings.Repeat("b", 64)}
	rename := (&Backup{Operator: from}).renaming(to)
	for text, want := range map[string]string{
		"111111111111": "222222222222",
		`{"id":"111111111111","canonical":"` + from.Canonical + `"}`:            `{"id":"222222222222","canonical":"` + to.Canonical + `"}`,
		`{"text":"{\"AWS\":\"111111111111\"}"}`:                                 `{"text":"{\"AWS\":\"222222222222\"}"}`,
		`"arn:aws:iam::111111111111:user/ann","arn:aws:iam::111111111111:root"`: `"arn:aws:iam::222222222222:user/ann","arn:aws:iam::222222222222:root"`,
		`"arn:aws:s3:::logs-111111111111/*"`:                                    `"arn:aws:s3:::logs-111111111111/*"`,
		`"arn:aws:s3:::111111111111"`:                                           `"arn:aws:s3:::111111111111"`,
		`"1111111111111"`:                                                       `"1111111111111"`,
		`"arn:aws:iam::333333333333:root"`:                                      `"arn:aws:iam::333333333333:root"`,
	} {
		if got := rename(text); got != want {
			t.Errorf("%s\nbecomes %s,\nwant    %s", text, got, want)
		}
	}
}
