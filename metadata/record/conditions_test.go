package record

import (
	"reflect"
	"testing"
)

func TestConditionsSurviveEncoding(t *testing.T) {
	for _, want := range []*WriteConditions{nil, {IfNoneMatch: []string{"*"}}, {IfMatch: []string{"a", "b-2"}}, {IfMatch: []string{""}}} {
		upload := Version{Kind: VersionUpload, Seq: 1, Status: UploadOpen, Conditions: want}
		var got Version
		if err := got.Unmarshal(upload.AppendTo(nil)); err != nil || !reflect.DeepEqual(got.Conditions, want) {
			t.Errorf("got %+v (%v), want %+v", got.Conditions, err, want)
		}
	}
}
