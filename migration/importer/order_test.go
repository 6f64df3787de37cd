package importer

import "testing"

func TestSortingChangesOnlyTheOrderOfSets(t *testing.T) {
	const team, cost = "<Tag><Key>team</Key><Value>R&amp;D</Value></Tag>", "<Tag><Key>cost</Key><Value></Value></Tag>"
	tagging := func(tags string) string {
		return `<?xml version="1.0"?><Tagging><TagSet>` + tags + "</TagSet></Tagging>"
	}
	policy := func(actions, prefixes string) string {
		return `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":[` + actions + `]},` +
			`{"Effect":"Allow","Condition":{"StringEquals":{"s3:prefix":[` + prefixes + `]}}}]}`
	}
	for _, tt := range []struct {
		sort     func([]byte) []byte
		in, want string
	}{
		{sortTags, tagging(team + cost), tagging(cost + team)},
		{sortTags, tagging(""), tagging("")},
		{sortPolicy, policy(`"s3:PutObject","s3:GetObject"`, `"b/","a/"`), policy(`"s3:GetObject","s3:PutObject"`, `"a/","b/"`)},
		{sortPolicy, `{"Statement":["b","a"`, `{"Statement":["b","a"`},
	} {
		for _, in := range []string{tt.in, tt.want} {
			if got := string(tt.sort([]byte(in))); got != tt.want {
				t.Errorf("sorting %s:\ngot  %s\nwant %s", in, got, tt.want)
			}
		}
	}
}
