package remote

import (
	"bytes"
	"net/http"
	"testing"

	"github.com/ostraka/ostraka/internal/checksum"
)

func TestGoogleHashProvidesTheChecksum(t *testing.T) {
	const md5 = "md5=JfnnlDI7RTiF9RgfG2JNCw=="
	want := checksum.CRC32C.Sum([]byte("123456789"))
	for _, values := range [][]string{{"crc32c=4waSgw=="}, {md5, "crc32c=4waSgw=="}, {md5 + ", crc32c=4waSgw=="}} {
		a, err := ParseAttributes(http.Header{"X-Goog-Hash": values})
		if err != nil || a.Checksum == nil || a.Checksum.Algorithm != uint8(checksum.CRC32C) || !bytes.Equal(a.Checksum.Value, want) {
			t.Errorf("%q: got %+v, %v; want the CRC32C %x", values, a, err, want)
		}
	}
	for _, value := range []string{md5, "crc32c=", "crc32c=AAAA"} {
		if a, err := ParseAttributes(http.Header{"X-Goog-Hash": {value}}); err != nil || a.Checksum != nil {
			t.Errorf("%q: got %+v, %v; want no checksum", value, a, err)
		}
	}
}

func TestEventHoldBecomesALegalHold(t *testing.T) {
	const date = "2030-01-02T03:04:05Z"
	for _, c := range []struct {
		hold, date string
		want       bool
	}{{"ON", date, true}, {"ON", "", true}, {"OFF", date, false}, {"", date, false}} {
		a, err := ParseAttributes(http.Header{
			"X-Amz-Object-Lock-Mode": {"COMPLIANCE"}, "X-Amz-Object-Lock-Retain-Until-Date": {c.date}, "X-Amz-Object-Lock-Legal-Hold": {"OFF"},
			"X-Amz-Object-Lock-Event-Hold": {c.hold}, "X-Amz-Object-Lock-Event-Hold-Duration-Days": {"30"}})
		if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		if l := a.LocalLock(); l.LegalHold != c.want || l.HoldOff == c.want || (l.RetainMode != 0) != (c.date != "") || c.want && a.EventHoldDays != 30 {
			t.Errorf("%+v: got the lock %+v and a duration of %d days", c, l, a.EventHoldDays)
		}
	}
}
