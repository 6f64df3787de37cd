package bucket

import "testing"

func TestQuotaDocumentsRoundTrip(t *testing.T) {
	if d := (Quota{}).Document(); d != nil {
		t.Errorf("an empty quota is encoded as %s, want nil", d)
	}
	q := Quota{Bytes: 1 << 40}
	if got, err := ParseQuota(q.Document()); err != nil || got != q {
		t.Errorf("%+v was decoded as %+v, %v", q, got, err)
	}
	for _, bad := range []string{"", "{}", `{"bytes":-1}`, `{"bytes":"1"}`, "7"} {
		if got, err := ParseQuota([]byte(bad)); err == nil {
			t.Errorf("the invalid document %q is parsed as %+v", bad, got)
		}
	}
}
