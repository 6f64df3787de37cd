package record

import (
	"bytes"
	"testing"
)

func TestMarkOfAnMD5IsAnOptionalField(t *testing.T) {
	v := Version{Kind: VersionObject, Seq: 1, ETag: "d41d8cd98f00b204e9800998ecf8427e"}
	unmarked := v.AppendTo(nil)
	v.ETagIsMD5 = true
	marked := v.AppendTo(nil)
	field := []byte{0x90, 0x3f, 1} // the varint 1 in field 1010
	if want := append(bytes.Clone(unmarked), field...); !bytes.Equal(marked, want) {
		t.Errorf("the encoding is %x, want %x", marked, want)
	}

	if err := v.Unmarshal(unmarked); err != nil || v.ETagIsMD5 {
		t.Errorf("an unmarked version has the mark %v: %v", v.ETagIsMD5, err)
	}
	if err := v.Unmarshal(marked); err != nil || !v.ETagIsMD5 || v.Extra != nil {
		t.Errorf("a marked version is decoded as %+v: %v", v, err)
	}
}
