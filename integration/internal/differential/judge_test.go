package differential

import (
	"net/http"
	"testing"
)

func observed(status int, f facts) observation {
	return observation{response: response{status: status}, facts: f}
}

// Even a list that accepts everything must not accept more access or a wrong result.
func TestNoRuleAcceptsMoreAccessOrAWrongResult(t *testing.T) {
	everything := on(".*", ".*")
	list := []acceptedDifference{{rules: []rule{
		everything.rejects(".*"),
		everything.rejectsEntries(".+"),
		everything.fails(".*", ".*"),
		everything.differs(".*", ".*", ".*"),
		everything.keepsMoreVersions(),
		everything.renewsNullMarker(),
		everything.listsCorrectly(".*"),
		everything.copiesCorrectly(".*"),
		everything.servesPlainly(),
		everything.servesAsPublic(),
	}}}
	put := newCall("PutObject", newRequest(http.MethodPut, place{"plain", "k"}).with(setUser("basic")))
	put.variations = []variation{{"tags:plain", setHeader("x-amz-tagging", "a=b")}}

	rejectedAfterChange := observed(400, nil)
	rejectedAfterChange.hasChanged = true

	part := func(etag string) observation {
		o := observed(200, nil)
		o.header = http.Header{"Etag": {etag}}
		return o
	}
	hidden := func(history, versions string) observation {
		return observed(204, facts{"then history": history, "then versions": versions})
	}
	readable := func(history string) observation {
		o := hidden(history, "1")
		o.facts["then data"] = "a"
		return o
	}
	const oldMarker = "Version id | DeleteMarker null"
	const newMarker = "DeleteMarker null | Version id"

	for name, c := range map[string]struct {
		minio, ostraka observation
		isAccepted     bool
	}{
		"a rejection":            {observed(200, nil), observed(400, nil), true},
		"the tags that are sent": {observed(200, facts{}), observed(200, facts{"then tags": "a=b"}), true},
		"a further version":      {observed(200, facts{"then versions": "1"}), observed(200, facts{"then versions": "1 | 2"}), true},
		"a renewed null marker":  {readable(oldMarker), hidden(newMarker, "1"), true},
		"the right part":         {observed(400, nil), part("right"), true},

		"a wrong part":                  {observed(400, nil), part("wrong"), false},
		"a denied part":                 {observed(403, nil), part("right"), false},
		"a part with a false condition": {observed(412, nil), part("right"), false},
		"a hidden object":               {readable("Version id"), hidden(newMarker, "1"), false},
		"a replaced null version":       {readable("Version null"), hidden(nullMarker, ""), false},
		"a loss behind a marker":        {readable(oldMarker), hidden(newMarker, ""), false},
		"a denied request":              {observed(403, nil), observed(200, facts{"entries": "right"}), false},
		"a false condition":             {observed(412, nil), observed(200, nil), false},
		"a rejection with a change":     {observed(200, nil), rejectedAfterChange, false},
		"other data":                    {observed(200, facts{"data": "a"}), observed(200, facts{"data": "b"}), false},
		"a public object":               {observed(200, facts{"then public": "false"}), observed(200, facts{"then public": "true"}), false},
		"lost tags":                     {observed(200, facts{"then tags": "a=b"}), observed(200, nil), false},
		"a lost version":                {observed(200, facts{"then versions": "1 | 2"}), observed(200, facts{"then versions": "1"}), false},
		"a wrong listing":               {observed(200, facts{"entries": "right"}), observed(200, facts{"entries": "wrong"}), false},
	} {
		j := judge{
			list:            list,
			observe:         func(call) observation { return c.minio },
			expectedEntries: func(request) string { return "right" },
			expectedPart:    func(call) string { return "right" },
		}
		v := j.decide(exchange{call: put, minio: c.minio, ostraka: c.ostraka})
		if isAccepted := len(v.unlisted) == 0; isAccepted != c.isAccepted {
			t.Errorf("%s: accepted is %t, want %t", name, isAccepted, c.isAccepted)
		}
	}
}
