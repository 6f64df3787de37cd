package bucket

import (
	"strings"
	"testing"
)

func rule(events, prefix, suffix string) NotificationRule {
	return NotificationRule{ID: events + prefix + suffix, Events: strings.Fields(events), Filter: []NotificationMatch{{PrefixMatch, prefix}, {SuffixMatch, suffix}}}
}

func TestNotificationRuleMatching(t *testing.T) {
	n := &Notification{Rules: []NotificationRule{rule("s3:ObjectCreated:*", "img/", ".jpg"), rule("s3:ObjectCreated:Copy s3:ObjectRemoved:Delete", "img/", ".png"), rule("s3:ObjectAcl:Put", "", "")}}
	for _, c := range []struct {
		event, key string
		want       int // index of the matching rule, or -1 if none matches
	}{
		{"ObjectCreated:Put", "img/a.jpg", 0}, {"ObjectCreated:Put", "img/a.png", -1}, {"ObjectCreated:Copy", "img/a.png", 1}, {"ObjectCreated:Put", "a.jpg", -1},
		{"ObjectRemoved:Delete", "img/a.png", 1}, {"ObjectRemoved:DeleteMarkerCreated", "img/a.png", -1}, {"ObjectAcl:Put", "x", 2}, {"", "img/a.jpg", -1},
	} {
		var want *NotificationRule
		if c.want >= 0 {
			want = &n.Rules[c.want]
		}
		if got := n.Asks(c.event, c.key); got != want {
			t.Errorf("the event %s for %s matches the wrong rules: %v", c.event, c.key, got)
		}
	}
	if (*Notification)(nil).Asks("ObjectCreated:Put", "x") != nil {
		t.Error("a nil configuration matches an event")
	}
}

func TestRulesThatOverlap(t *testing.T) {
	for _, c := range []struct {
		a, b          NotificationRule
		overlap, same bool
	}{
		{rule("s3:ObjectCreated:*", "", ""), rule("s3:ObjectCreated:Put", "", ""), true, true},
		{rule("s3:ObjectCreated:Put", "", ""), rule("s3:ObjectCreated:Copy", "", ""), false, false},
		{rule("s3:ObjectCreated:*", "a", ""), rule("s3:ObjectCreated:*", "b", ""), false, false},
		{rule("s3:ObjectCreated:*", "a", ""), rule("s3:ObjectCreated:*", "ab", ""), true, false},
		{rule("s3:ObjectCreated:*", "a", "jpg"), rule("s3:ObjectCreated:*", "a", "png"), false, false},
		{rule("s3:ObjectCreated:*", "a", "jpg"), rule("s3:ObjectCreated:*", "", "pg"), true, false},
		{rule("s3:ObjectCreated:*", "a", "jpg"), rule("s3:ObjectRemoved:*", "a", "jpg"), false, false},
	} {
		for range 2 {
			if events, same := c.a.Overlaps(&c.b); events != "" != c.overlap || same != c.same {
				t.Errorf("%s and %s: unexpected overlap %q, same target %v", c.a.ID, c.b.ID, events, same)
			}
			c.a, c.b = c.b, c.a
		}
	}
}

func FuzzParseTarget(f *testing.F) {
	for _, arn := range []string{"arn:aws:sns:us-east-1:123456789012:a", "arn:aws:sqs:eu-west-1:123456789012:b", "arn:aws:lambda:us-east-1:123456789012:function:c:7", "arn:aws:s3:::x", ""} {
		f.Add(arn)
	}
	f.Add("arn:minio:sqs::primary:kafka")
	f.Add("arn:minio:sqs:us-east-1:_:webhook")
	f.Fuzz(func(t *testing.T, arn string) {
		is, ok := ParseTarget(arn)
		if !ok {
			return
		}
		if again, ok := ParseTarget(is.ARN(is.Service)); !ok || again != is {
			t.Errorf("%q is parsed as %+v, and its ARN as %+v", arn, is, again)
		}
	})
}
