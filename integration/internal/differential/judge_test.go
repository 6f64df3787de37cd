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
		everything.listsCorrectly(".*"),
		everything.servesPlainly(),
		everything.servesAsPublic(),
	}}}
	put := newCall("PutObject", newRequest(http.MethodPut, place{"plain", "k"}).with(setUser("basic")))
	put.variations = []variation{{"tags:plain", setHeader("x-amz-tagging", "a=b")}}

	rejectedAfterChange := observed(400, nil)
	rejectedAfterChange.hasChanged = true

	for name, c := range map[string]struct {
		minio, ostraka observation
		isAccepted     bool
	}{
		"a rejection":            {observed(200, nil), observed(400, nil), true},
		"the tags that are sent": {observed(200, facts{}), observed(200, facts{"then tags": "a=b"}), true},
		"a further version":      {observed(200, facts{"then versions": "1"}), observed(200, facts{"then versions": "1 | 2"}), true},

		"a denied request":          {observed(403, nil), observed(200, facts{"entries": "right"}), false},
		"a false condition":         {observed(412, nil), observed(200, nil), false},
		"a rejection with a change": {observed(200, nil), rejectedAfterChange, false},
		"other data":                {observed(200, facts{"data": "a"}), observed(200, facts{"data": "b"}), false},
		"a public object":           {observed(200, facts{"then public": "false"}), observed(200, facts{"then public": "true"}), false},
		"lost tags":                 {observed(200, facts{"then tags": "a=b"}), observed(200, nil), false},
		"a lost version":            {observed(200, facts{"then versions": "1 | 2"}), observed(200, facts{"then versions": "1"}), false},
		"a wrong listing":           {observed(200, facts{"entries": "right"}), observed(200, facts{"entries": "wrong"}), false},
	} {
		j := judge{
			list:            list,
			observe:         func(call) observation { return c.minio },
			expectedEntries: func(request) string { return "right" },
		}
		v := j.decide(exchange{call: put, minio: c.minio, ostraka: c.ostraka})
		if isAccepted := len(v.unlisted) == 0; isAccepted != c.isAccepted {
			t.Errorf("%s: accepted is %t, want %t", name, isAccepted, c.isAccepted)
		}
	}
}
