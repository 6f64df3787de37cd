package integration

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
)

const dataLossPage = "docs/operations/data-loss.md"

// The numbers of the plans in the runbook's examples.
const (
	exampleLossPlan     = "1-5f0c2a9e41d7"
	exampleWriteOffPlan = "w-2d4262814608"
)

// runbookOperator runs the admin commands of a runbook, and repeats each until it succeeds.
type runbookOperator struct {
	t       *testing.T
	s       *server
	replace []string // pairs of an example value and the real one
	objects map[string]*body
}

// stepTimeout is the time in which one command of a runbook must succeed.
const stepTimeout = 5 * time.Minute

// runCommand is like server.ostraka, but gives a command with --wait the time of a whole step. Such a
// command cannot always be repeated: a drain fails once its plan has finished.
func (o *runbookOperator) runCommand(args []string) (stdout, stderr string, err error) {
	if !slices.Contains(args, "--wait") {
		return o.s.ostraka(args...)
	}
	return o.s.ostrakaWithin(stepTimeout, args...)
}

// run runs the commands of a script, and returns the output of the last one.
func (o *runbookOperator) run(script string) (out string) {
	o.t.Helper()
	for line := range strings.Lines(script) {
		command, comment, _ := strings.Cut(strings.NewReplacer(o.replace...).Replace(line), "#")
		command, _, _ = strings.Cut(command, ">")
		poll(o.t, stepTimeout, 500*time.Millisecond, command, func() error {
			stdout, stderr, err := o.runCommand(strings.Fields(strings.ReplaceAll(command, "'", ""))[1:])
			out = stdout
			var exit *exec.ExitError
			switch {
			case strings.HasPrefix(command, "ostraka doctor") && strings.Contains(stderr, "needs attention"):
				err = nil
			case strings.HasPrefix(command, "ostraka salvage") && strings.Contains(stderr, "finished:"):
				out = stderr
				err = nil // Salvage exits with 1 if versions are lost.
			case strings.Contains(command, "recover") && errors.As(err, &exit) && exit.ExitCode() == 3:
				// Recovery is unnecessary only if the control plane accepts changes.
				_, _, err = o.s.ostraka("admin", "heal", "resume")
			case err == nil && strings.Contains(comment, "restart is complete") && !strings.Contains(out, "complete"),
				err == nil && strings.Contains(comment, "plan has finished") && strings.Contains(out, "moves done"):
				err = errors.New("not finished")
			}
			if err != nil {
				return fmt.Errorf("%w: %s%s", err, stdout, stderr)
			}
			return nil
		})
		if plan := regexp.MustCompile(`run: ostraka admin lost accept (\d+-\w+)`).FindStringSubmatch(out); plan != nil {
			wantText(o.t, out, "revert", "reappear", "absent", "legal holds")
			o.replace = append(o.replace, exampleLossPlan, plan[1])
		}
		if plan := regexp.MustCompile(`run: ostraka admin lost write-off (w-\w+)`).FindStringSubmatch(out); plan != nil {
			o.replace = append(o.replace, exampleWriteOffPlan, plan[1])
		}
	}
	return out
}

// followSection runs the sh blocks of one section of the data loss runbook. A text block is an
// excerpt of the output of the command before it. A command that only reports is repeated until it
// matches.
func (o *runbookOperator) followSection(heading string) {
	o.t.Helper()
	page, err := os.ReadFile("../" + dataLossPage)
	if err != nil {
		o.t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	blocks := regexp.MustCompile("(?ms)^```(sh|text)\n(.*?)^```$").FindAllStringSubmatch(section, -1)
	if len(blocks) == 0 {
		o.t.Fatalf("%s has no commands under the heading %q", dataLossPage, heading)
	}

	var last, out string
	for _, block := range blocks {
		if block[1] == "sh" {
			out = o.run(block[2])
			last = block[2][strings.LastIndex(block[2], "ostraka "):]
			continue
		}
		onlyReports := regexp.MustCompile(`doctor|lost list|lost report`).MatchString(last)
		poll(o.t, stepTimeout, 500*time.Millisecond, "the documented output of "+last, func() error {
			err := o.checkExcerpt(out, block[2])
			if err != nil && !onlyReports {
				o.t.Fatalf("%s%v", last, err)
			}
			if err != nil {
				out = o.run(last)
			}
			return err
		})
	}
}

// variableText matches the parts of an output that differ between runs: plans, numbers and padding.
var variableText = regexp.MustCompile(`\w+-[0-9a-f]{12}|\d+(\.\d+)?( [KM]iB)?| +`)

var versionIDText = regexp.MustCompile(`\b[0-9a-f]{32}\b`)

// checkExcerpt returns an error unless out has the lines of an excerpt, in the same order.
func (o *runbookOperator) checkExcerpt(out, excerpt string) error {
	unversioned := versionIDText.ReplaceAllString(out, "null") // The runbook's bucket has no versioning.
	rest := strings.Split(variableText.ReplaceAllString(unversioned, "_"), "\n")
	for line := range strings.SplitSeq(strings.TrimSuffix(excerpt, "\n"), "\n") {
		if strings.TrimSpace(line) == "…" {
			continue
		}
		line = strings.NewReplacer(o.replace...).Replace(line)
		i := slices.Index(rest, variableText.ReplaceAllString(line, "_"))
		if i < 0 {
			return fmt.Errorf("the output is missing the line %q:\n%s", line, out)
		}
		rest = rest[i+1:]
	}
	return nil
}

// waitForLayout waits until `layout show` prints text.
func (o *runbookOperator) waitForLayout(text string) {
	o.t.Helper()
	poll(o.t, 2*time.Minute, 500*time.Millisecond, text, func() error {
		if out := o.run("ostraka admin layout show"); !strings.Contains(out, text) {
			return errors.New(out)
		}
		return nil
	})
}

// write writes or overwrites all test objects, and waits until all of their shards exist.
func (o *runbookOperator) write(seed uint64) {
	o.t.Helper()
	o.objects = map[string]*body{}
	for i := range 24 {
		o.writeObject(fmt.Sprint("key-", i), newBody(seed+uint64(i), []int64{500, 200_000}[i%2]))
	}
}

// writeObject writes one test object, waits until all of its shards exist, and returns their
// locations.
func (o *runbookOperator) writeObject(key string, b *body) (in *inspection) {
	o.t.Helper()
	o.objects[key] = b
	c := o.s.s3()
	poll(o.t, time.Minute, 100*time.Millisecond, "a write of "+key, func() error {
		_, err := c.PutObject(o.t.Context(), &s3.PutObjectInput{Bucket: new("photos"), Key: &key, Body: bytes.NewReader(b.bytes())})
		return err
	})
	poll(o.t, 2*time.Minute, 100*time.Millisecond, "all shards of "+key, func() (err error) {
		in, err = o.s.inspect("photos", key)
		if err != nil {
			return err
		}
		return in.wholeOn(4)
	})
	return in
}

// lostKeys parses the output of `lost list --json`.
func (o *runbookOperator) lostKeys(out string) (keys []string) {
	o.t.Helper()
	for line := range strings.Lines(out) {
		var entry struct{ State, Key string }
		if err := json.Unmarshal([]byte(line), &entry); err != nil {
			o.t.Fatalf("%q: %v", line, err)
		}
		if entry.State == "lost" {
			keys = append(keys, entry.Key)
		}
	}
	return keys
}

// acceptLoss follows the runbook from the point at which the drives are retired, until all keys are
// writable.
func (o *runbookOperator) acceptLoss(afterAccept func()) {
	t := o.t
	t.Helper()
	const list = "ostraka admin lost list --json"
	lost := o.lostKeys(o.run(list))
	wantText(t, o.s.adminExit(3, "lost", "accept", "1-000000000000"), "not the number of the current plan")
	o.followSection("5. Accept the loss")
	afterAccept()
	o.followSection("6. Wait for the restart")
	wantText(t, o.s.adminExit(0, "paused", "list"), "photos")

	c := o.s.s3(func(c *s3.Options) { c.RetryMaxAttempts = 1 })
	poll(t, time.Minute, 200*time.Millisecond, "exactly the listed objects to be lost", func() error {
		if keys, err := allKeys(t.Context(), c, "photos", ""); err != nil || len(keys) != len(o.objects) {
			return errors.Join(err, fmt.Errorf("the listing has %d keys, want %d", len(keys), len(o.objects)))
		}
		for key, want := range o.objects {
			if err := check(t.Context(), c, "photos", key, want); (err != nil) != slices.Contains(lost, key) {
				return errors.Join(err, fmt.Errorf("the read of %s contradicts the lost keys %q", key, lost))
			}
		}
		return nil
	})
	if after := o.lostKeys(o.run(list)); !slices.Equal(after, lost) {
		t.Errorf("lost keys after the restart: %q, want %q", after, lost)
	}
	if h, err := o.s.healing(); err != nil || len(lost) > 0 && h.State == "healthy" {
		t.Errorf("status with %d lost objects: %+v, %v", len(lost), h, err)
	}
}

// checkReleased checks that the loss is released, and that the test objects can be overwritten.
func (o *runbookOperator) checkReleased() {
	o.t.Helper()
	wantText(o.t, o.s.adminExit(0, "lost", "report"), "released")
	o.write(100)
	wantText(o.t, o.s.adminExit(0, "lost", "list", "--verify"), "0 lost, 0 unavailable, 0 uncertain, 0 unrecorded")
}

// writeObjectsOn writes further objects until two of them have a shard on each of the given drives.
func (o *runbookOperator) writeObjectsOn(drives ...int) {
	o.t.Helper()
	found := 0
	for i := 100; found < 2; i++ {
		if i == 1000 {
			o.t.Fatalf("only %d objects have shards on all of the drives %v", found, drives)
		}
		in := o.writeObject(fmt.Sprint("key-", i), newBody(uint64(i), 200_000))
		shards := 0
		for _, shard := range in.Shards {
			if slices.Contains(drives, shard.Drive) {
				shards++
			}
		}
		if shards == len(drives) {
			found++
		}
	}
}

// createStrictBucket creates a bucket with a strict undo window. The operator's further commands prove
// access to the server.
func (o *runbookOperator) createStrictBucket(name string) {
	o.t.Helper()
	if _, err := o.s.s3().CreateBucket(o.t.Context(), &s3.CreateBucketInput{Bucket: &name, ObjectLockEnabledForBucket: new(true)}); err != nil {
		o.t.Fatal(err)
	}
	o.run("ostraka admin undo-window set " + name + " 30 --strict --yes")
	wantText(o.t, o.s.adminExit(1, "keys", "export"), "--server-drive")
	o.s.adminEnv = []string{"OSTRAKA_SERVER_DRIVE=" + o.s.dirs[0]}
}

func TestDataLossRunbookOnOneServer(t *testing.T) {
	t.Parallel()
	followRunbookOnOneServer(t, func(o *runbookOperator) { o.s.bucket(t, "photos") })
}

func TestDataLossRunbookWithAStrictWindow(t *testing.T) {
	t.Parallel()
	followRunbookOnOneServer(t, func(o *runbookOperator) { o.createStrictBucket("photos") })
}

func followRunbookOnOneServer(t *testing.T, createBucket func(*runbookOperator)) {
	s := start(t, 8, "--profile", "2+2", "--shutdown-delay", "0s")
	o := &runbookOperator{t: t, s: s, replace: []string{"/mnt", filepath.Dir(s.dirs[0])}}
	createBucket(o)
	o.write(0)
	o.writeObjectsOn(6, 7, 8)
	s.stop(time.Minute)
	for i := 5; i < 8; i++ {
		if err := cmp.Or(os.RemoveAll(s.dirs[i]), os.Mkdir(s.dirs[i], 0o700)); err != nil {
			t.Fatal(err)
		}
	}
	s.launch()
	o.followSection("1. Assess the damage")
	wantText(t, o.run("ostraka admin lost list"), "0 lost", "offline")
	wantText(t, s.adminExit(3, "lost", "accept"), "only offline (6, 7, 8)")

	s.stop(time.Minute)
	o.followSection("2. Salvage the readable objects")
	s.launch()
	o.followSection("3. Recover the control plane")
	o.followSection("4. Retire the lost drives")
	o.acceptLoss(func() {
		s.kill()
		s.launch()
	})
	o.followSection("7. Restore or write off the lost objects")
	o.followSection("8. Resume normal operation")
	o.checkReleased()
	s.waitHealthy(5 * time.Minute)
}

// fillCluster creates and fills a 2+2 cluster of the nodes n1 to n4. The operator uses n4.
func fillCluster(t *testing.T) (*runbookOperator, []*member) {
	t.Helper()
	nodes := []*member{newMember(t, "server", 1, nil, "n1", "--expect", "4", "--profile", "2+2")}
	nodes[0].launch()
	poll(t, time.Minute, 10*time.Millisecond, "the cluster secret", func() error {
		_, err := os.Stat(nodes[0].secret)
		return err
	})
	for i := 1; i < 4; i++ {
		nodes = append(nodes, newMember(t, "server", 1, nodes[0], fmt.Sprint("n", i+1)))
		nodes[i].launch()
	}
	for _, m := range nodes {
		poll(t, 2*time.Minute, 50*time.Millisecond, "the first layout", func() error { return m.probe("/-/ready") })
	}
	nodes[0].threeVoters(nodes[1:]...)
	nodes[3].makeBucket("photos")
	o := &runbookOperator{t: t, s: nodes[3].server}
	o.write(0)
	return o, nodes
}

// loseNodes fills a cluster, kills its first nodes, runs the script that recovers the control plane,
// and adds new nodes. If strict is set, another bucket has a strict undo window.
func loseNodes(t *testing.T, dead int, strict bool, recovery string) *runbookOperator {
	t.Helper()
	o, nodes := fillCluster(t)
	if strict {
		o.createStrictBucket("vault")
	}
	command := "admin recover"
	for i, m := range nodes[:dead] {
		m.kill()
		command += fmt.Sprint(" --lost n", i+1) // The runbooks' text says to add these flags.
	}
	o.run(strings.ReplaceAll(recovery, "admin recover", command))
	for i := range dead {
		newMember(t, "server", 1, nodes[3], fmt.Sprint("n", 5+i)).launch()
	}
	for i := range dead {
		o.waitForLayout(fmt.Sprint("n", 5+i))
	}
	return o
}

func TestDataLossRunbookInACluster(t *testing.T) {
	t.Parallel()
	o := loseNodes(t, 3, true, commandsOf(t, dataLossPage, "3. Recover the control plane", "4. Retire the lost drives"))
	o.followSection("Retiring dead nodes")
	o.waitForLayout("LOSS_NOT_ACCEPTED")
	o.acceptLoss(func() {})

	// The operator restores all objects, so there is nothing to write off. The doctor has a finding
	// until the nodes are removed, so the documented output of step 8 does not apply yet.
	o.write(50)
	o.run(commandsOf(t, dataLossPage, "8. Resume normal operation", "Retiring dead nodes"))
	o.checkReleased()
	o.followSection("Removing the drained nodes")
}

func TestRunbookForSeveralFailedNodes(t *testing.T) {
	needLong(t, "a second cluster of six nodes")
	t.Parallel()
	steps := strings.SplitAfterN(commandsOf(t, "docs/operations/adding-and-removing-nodes.md",
		"Replacing several failed nodes", "Expanding a single node into a cluster"), "\n", 2)
	o := loseNodes(t, 2, false, commandsOf(t, "docs/operations/replacing-drives.md", "Recovering the control plane", ""))
	o.run(steps[0])
	o.waitForLayout("blocked: ")
	o.run(steps[1])
	for key, want := range o.objects {
		fetch(t, o.s.s3(), "photos", key, want)
	}
	o.write(100)
}
