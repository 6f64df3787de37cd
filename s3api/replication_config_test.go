package s3api

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
)

// grantedRemote accepts the remote dr, where the bucket "missing" does not exist.
type grantedRemote struct{}

func (grantedRemote) CheckRule(_ context.Context, _ bucket.Bucket, r *bucket.ReplicationRule) error {
	switch {
	case r.Remote != "dr":
		return errs.E("test", errs.Denied, "not granted")
	case r.Bucket == "missing":
		return errs.E("test", errs.Precondition, "no such bucket")
	}
	return nil
}

func withGrantedRemote(c *Config) { c.Replication = grantedRemote{} }

const (
	ruleOn      = "<Status>Enabled</Status>"
	ruleOff     = "<Status>Disabled</Status>"
	toCopy      = "<Destination><Bucket>arn:aws:s3:::dr/copy</Bucket></Destination>"
	noMarkers   = "<DeleteMarkerReplication>" + ruleOff + "</DeleteMarkerReplication>"
	simpleRule  = "<ID>a</ID><Priority>1</Priority><Filter></Filter>" + ruleOn + toCopy + noMarkers
	legacyRule  = "<ID>old</ID><Prefix>logs/</Prefix>" + ruleOn + toCopy
	filterByTag = "<Filter><Tag><Key>k</Key><Value> v</Value></Tag></Filter>"
)

func replicationDoc(rules ...string) string {
	return "<ReplicationConfiguration><Role>role</Role><Rule>" + strings.Join(rules, "</Rule><Rule>") + "</Rule></ReplicationConfiguration>"
}

// changedRule returns simpleRule with pairs of old and new text replaced.
func changedRule(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(simpleRule) }

func inDestination(inner string) string { return changedRule("</Destination>", inner+"</Destination>") }

var validReplications = []string{
	replicationDoc(simpleRule),
	replicationDoc(legacyRule, strings.NewReplacer("old", "new", "logs/", "a&amp;b").Replace(legacyRule)),
	replicationDoc(changedRule("<Filter></Filter>", filterByTag),
		changedRule(">a<", ">b<", ">1<", ">0<",
			"<Filter>", "<Filter><And><Prefix></Prefix><Tag><Key>k</Key><Value></Value></Tag></And>", "copy", "two")),
	replicationDoc(inDestination("<StorageClass>STANDARD_IA</StorageClass><Metrics>"+ruleOn+"</Metrics>") +
		"<ExistingObjectReplication>" + ruleOn + "</ExistingObjectReplication><SourceSelectionCriteria><ReplicaModifications>" + ruleOff +
		"</ReplicaModifications></SourceSelectionCriteria><Bandwidth>1024</Bandwidth><Replicas>forward</Replicas>"),
	// The AWS recordings contain this disabled rule.
	replicationDoc(changedRule(ruleOn, ruleOff, "</Destination>",
		"<ReplicationTime>"+ruleOn+"<Time><Minutes>15</Minutes></Time></ReplicationTime>"+
			"<Metrics>"+ruleOn+"<EventThreshold><Minutes>15</Minutes></EventThreshold></Metrics></Destination>")),
}

func TestReplicationConfigurationIsReturnedAsSent(t *testing.T) {
	onEveryStore(t, func(t *testing.T, w *world) {
		w.want(200, "PUT", "/bucket", "")
		w.want(200, "PUT", "/bucket?versioning", versioningOn)
		for _, doc := range validReplications {
			w.wantCode(404, "ReplicationConfigurationNotFoundError", "GET", "/bucket?replication", "")
			w.want(200, "PUT", "/bucket?replication", doc)
			a := w.want(200, "GET", "/bucket?replication", "")
			if !strings.HasSuffix(a.body, strings.TrimPrefix(doc, "<ReplicationConfiguration>")) {
				t.Errorf("got %s\nwant %s", a.body, doc)
			}
			w.want(204, "DELETE", "/bucket?replication", "")
			w.want(204, "DELETE", "/bucket?replication", "")
		}
	}, withGrantedRemote)
}

func TestLegacyReplicationPrefixSelectsObjects(t *testing.T) {
	doc, err := parseXML(replicationDoc(legacyRule))
	if err != nil {
		t.Fatal(err)
	}
	_, rules, err := parseReplication(doc)
	if err != nil || rules[0].Prefix != "logs/" || !rules[0].DeleteMarkers || rules[0].Destination() != "dr/copy" {
		t.Errorf("got %+v, %v; want the prefix logs/, with delete markers", rules, err)
	}
}

func TestInvalidReplicationConfigurationsAreRejected(t *testing.T) {
	w := newWorld(t, withGrantedRemote)
	w.want(200, "PUT", "/bucket", "")
	w.want(200, "PUT", "/bucket?versioning", strings.Replace(versioningOn, "Enabled", "Suspended", 1))
	w.wantCode(400, "InvalidRequest", "PUT", "/bucket?replication", replicationDoc(simpleRule))
	w.want(200, "PUT", "/bucket?versioning", versioningOn)
	w.wantCode(400, "MalformedXML", "PUT", "/bucket?replication", "<ReplicationConfiguration><Role>r</Role></ReplicationConfiguration>")
	for _, c := range []struct {
		code, says string
		rules      []string
	}{
		{"MalformedXML", "", []string{changedRule(ruleOn, "")}},
		{"MalformedXML", "", []string{changedRule(toCopy, "")}},
		{"MalformedXML", "", []string{simpleRule + "<Prefix>a</Prefix>"}},
		{"MalformedXML", "", []string{simpleRule + "<Color>red</Color>"}},
		{"MalformedXML", "", []string{changedRule("<Filter>", "<Filter><Prefix>a</Prefix><And></And>")}},
		{"MalformedXML", "Filter", []string{simpleRule, legacyRule}},
		{"InvalidArgument", "unique", []string{simpleRule, changedRule(">1<", ">2<")}},
		{"InvalidArgument", "REMOTE/BUCKET", []string{changedRule("dr/", "")}},
		{"InvalidArgument", "Bandwidth", []string{simpleRule + "<Bandwidth>fast</Bandwidth>"}},
		{"InvalidRequest", "forward, skip or verify", []string{simpleRule + "<Replicas>all</Replicas>"}},
		{"InvalidStorageClass", "", []string{inDestination("<StorageClass>COLD</StorageClass>")}},
		{"InvalidRequest", "duplicate priority", []string{simpleRule, changedRule(">a<", ">b<")}},
		{"InvalidRequest", "overlapping", []string{legacyRule, strings.NewReplacer("old", "new", "logs/", "l").Replace(legacyRule)}},
		{"InvalidRequest", "DeleteMarkerReplication must be", []string{changedRule(noMarkers, "")}},
		{"InvalidRequest", "Tag filter", []string{changedRule("<Filter></Filter>", filterByTag, ruleOff, ruleOn)}},
		{"InvalidRequest", "unversioned", []string{simpleRule + "<Deletes>true</Deletes>"}},
		{"InvalidRequest", "no such bucket", []string{changedRule("copy", "missing")}},
		{"AccessDenied", "not granted", []string{changedRule("dr/", "other/")}},
		{"NotImplemented", "element Not", []string{changedRule("<Filter>", "<Filter><Not><Prefix>a</Prefix></Not>")}},
		{"NotImplemented", "element Not", []string{changedRule("<Filter>", "<Filter><And><Not><Prefix>a</Prefix></Not></And>")}},
		{"NotImplemented", "Account", []string{inDestination("<Account>123456789012</Account>")}},
		{"NotImplemented", "AccessControlTranslation", []string{inDestination("<AccessControlTranslation/>")}},
		{"NotImplemented", "EncryptionConfiguration", []string{inDestination("<EncryptionConfiguration/>")}},
		{"NotImplemented", "ReplicationTime", []string{inDestination("<ReplicationTime>" + ruleOn + "</ReplicationTime>")}},
		{"NotImplemented", "DeleteReplication", []string{simpleRule + "<DeleteReplication>" + ruleOn + "</DeleteReplication>"}},
		{"NotImplemented", "SseKmsEncryptedObjects", []string{
			simpleRule + "<SourceSelectionCriteria><SseKmsEncryptedObjects>" + ruleOff + "</SseKmsEncryptedObjects></SourceSelectionCriteria>"}},
	} {
		if a := w.do("PUT", "/bucket?replication", replicationDoc(c.rules...)); a.code() != c.code || !strings.Contains(a.body, c.says) {
			t.Errorf("%s: got %s, want %s with %q", c.rules, a.body, c.code, c.says)
		}
	}
	w.want(404, "GET", "/bucket?replication", "")
}

func TestReplicationKeepsSettingsThatAWSClientsDrop(t *testing.T) {
	w := newWorld(t, withGrantedRemote)
	w.want(200, "PUT", "/mirror", "")
	const options = "<Replicas>skip</Replicas><DropTags>true</DropTags><UnversionedDestination>true</UnversionedDestination>"
	const settings = "<Deletes>true</Deletes><Bandwidth>1048576</Bandwidth>" + options
	for _, c := range []struct {
		rule string
		has  bool
	}{
		{simpleRule + "<Deletes>true</Deletes><Bandwidth>1MiB</Bandwidth>" + options, true},
		{simpleRule, true},
		{changedRule(">a<", ">renamed<"), true},
		{simpleRule + "<Deletes>false</Deletes><Bandwidth>0</Bandwidth><Replicas>verify</Replicas><DropTags/><UnversionedDestination/>", false},
		{simpleRule + settings, true},
		{changedRule("copy", "other"), false},
	} {
		w.want(200, "PUT", "/mirror?replication", replicationDoc(c.rule))
		body := w.want(200, "GET", "/mirror?replication", "").body
		some := slices.ContainsFunc(ownRuleElements, func(name string) bool { return strings.Contains(body, "<"+name+">") })
		if some != c.has || strings.Contains(body, settings) != c.has {
			t.Errorf("after %s: got %s; want the settings: %t", c.rule, body, c.has)
		}
	}
}

// readsOnlyPublic allows everything except reading objects outside the prefix public/.
type readsOnlyPublic struct{}

func (readsOnlyPublic) Decide(_ context.Context, q *auth.AccessRequest) error {
	if q.Action == "s3:GetObject" && !strings.HasPrefix(q.Resource.ARN, "arn:aws:s3:::bucket/public/") {
		return errs.E("test", errs.Denied, "denied")
	}
	return nil
}

func TestReplicationRequiresPermissionToReadTheObjects(t *testing.T) {
	w := newWorld(t, withGrantedRemote, func(c *Config) { c.Decider = readsOnlyPublic{} })
	w.want(200, "PUT", "/bucket", "")
	w.wantCode(403, "AccessDenied", "PUT", "/bucket?replication", replicationDoc(simpleRule))
	w.want(200, "PUT", "/bucket?replication", replicationDoc(changedRule("<Filter>", "<Filter><Prefix>public/</Prefix>")))
}

func FuzzReplicationConfiguration(f *testing.F) {
	for _, doc := range validReplications {
		f.Add(doc)
	}
	parse := func(text string) (*bucket.Replication, error) {
		doc, err := parseXML(text)
		if err != nil {
			return nil, err
		}
		role, rules, err := parseReplication(doc)
		r := &bucket.Replication{Role: role}
		for i := range rules {
			r.Rules = append(r.Rules, rules[i].completed(nil))
		}
		return r, err
	}
	f.Fuzz(func(t *testing.T, text string) {
		stored, err := parse(text)
		if err != nil {
			return
		}
		if again, err := parse(string(replicationXML(stored).b)); err != nil || !reflect.DeepEqual(again, stored) {
			t.Errorf("got %+v, %v; want %+v", again, err, stored)
		}
	})
}
