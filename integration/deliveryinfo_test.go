package integration

import (
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// Only the node with the key's drive tries to deliver, but every process must report the failures.
func TestInfoShowsFailingTargetsOnEveryProcess(t *testing.T) {
	t.Parallel()
	node := newMember(t, "server", 1, nil, "z1")
	node.start()
	other, gateway := newMember(t, "server", 1, node, "z2"), newMember(t, "gateway", 0, node, "z3")
	other.start()
	gateway.start()
	near, far, h := ostrakaSite(t, node.server), ostrakaSite(t, start(t, 1)), newHook(t, "")
	bucket, arn := "data", h.target(t, node.server)
	near.bucket(bucket, true, false)
	far.bucket(bucket, true, false)
	near.connect(far, far.server.url())
	near.addRule(bucket)
	_, err := node.s3().PutBucketNotificationConfiguration(t.Context(), &s3.PutBucketNotificationConfigurationInput{
		Bucket: &bucket, NotificationConfiguration: &types.NotificationConfiguration{
			TopicConfigurations: []types.TopicConfiguration{{TopicArn: &arn, Events: []types.Event{"s3:ObjectCreated:*"}}},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	h.wait(t, "s3:TestEvent")
	await := func(via *member, what string, done func(string) bool) {
		t.Helper()
		poll(t, 2*importTimeout(), 300*time.Millisecond, what, func() error {
			if out := via.adminExit(0, "info"); !done(out) {
				return errors.New(out)
			}
			return via.probe("/-/ready")
		})
	}
	working := func(out string) bool { return !strings.Contains(out, "FAILING") && !strings.Contains(out, "UNKNOWN") }
	await(other, "no failures", working)

	h.down.Store(true)
	far.server.kill()
	near.put(bucket, "key", "data")
	withErrors := regexp.MustCompile(`FAILING +replication of data to far/data: .+\nFAILING +notification target \d+/hook: .*503`)
	await(node, "failures at the sender", withErrors.MatchString)
	await(other, "failures at another node", withErrors.MatchString)
	await(gateway, "failures at a gateway", regexp.MustCompile(`to far/data\nFAILING +notification target \d+/hook\n`).MatchString)

	h.down.Store(false)
	far.server.start()
	await(other, "the recovery", working)
}
