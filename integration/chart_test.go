package integration

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/signer"
)

const (
	chartDir   = "../deploy/helm/ostraka"
	chartNodes = 3
	chartGrace = time.Minute // the pods' terminationGracePeriodSeconds
)

// chartRelease is the release named "store" in a test cluster.
type chartRelease struct {
	*kubelet
	oldChart string // the chart of an earlier release
}

// releasedChart returns the directory of an earlier release's chart.
func releasedChart(t *testing.T, r *release) string {
	t.Helper()
	dir := t.TempDir()
	unpack := exec.Command("sh", "-c", `git -C .. archive "$0" deploy/helm | tar -x -C "$1"`, r.commit, dir)
	if out, err := unpack.CombinedOutput(); err != nil {
		lacking(t, fmt.Sprintf("the Git history does not contain the released chart: %v: %s", err, out))
	}
	return filepath.Join(dir, "deploy/helm/ostraka")
}

// newChartRelease starts Kubernetes with the image ostraka:new. If old is not nil, that release is
// the image ostraka:old. It returns nil if the test has already run in a child process.
func newChartRelease(t *testing.T, old *release) *chartRelease {
	needLong(t, "runs a Kubernetes control plane")
	for _, program := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "helm"} {
		if _, err := exec.LookPath(program); err != nil {
			lacking(t, program+" is not installed")
		}
	}
	if !inOwnNetwork(t) {
		return nil
	}
	images, oldChart := map[string]string{"ostraka:new": *exe}, ""
	if old != nil {
		images["ostraka:old"], oldChart = old.binary(t), releasedChart(t, old)
	}
	c := startKubernetes(t)
	keys := kubeObject{"OSTRAKA_ROOT_ACCESS_KEY": accessKey, "OSTRAKA_ROOT_SECRET_KEY": secretKey}
	if err := c.call(http.MethodPost, "/api/v1/namespaces/default/secrets", kubeObject{"metadata": kubeObject{"name": "root"}, "stringData": keys}, nil); err != nil {
		t.Fatal(err)
	}
	return &chartRelease{startKubelet(c, images, "ostraka:new"), oldChart}
}

// apply installs or upgrades the release.
func (r *chartRelease) apply(chart, tag string, args ...string) {
	r.t.Helper()
	r.helm(append([]string{"upgrade", "--install", "store", chart, "--timeout=30m", "--set=drives.count=2,rootKeysSecret=root,image.tag=" + tag}, args...)...)
}

// address returns the address of a node that is up.
func (r *chartRelease) address() string {
	up, _, _ := r.observed()
	for _, ip := range up {
		return ip + ":9000"
	}
	return "127.0.0.1:9000" // Nothing listens here.
}

func (r *chartRelease) admin(args ...string) (string, error) {
	cmd := exec.CommandContext(r.t.Context(), *exe, append([]string{"admin", "--endpoint", "http://" + r.address()}, args...)...)
	cmd.Env = []string{"OSTRAKA_ACCESS_KEY=" + accessKey, "OSTRAKA_SECRET_KEY=" + secretKey}
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("ostraka admin %q: %w: %s", args, err, out)
	}
	return string(out), err
}

func (r *chartRelease) eventually(what string, check func() error) {
	r.t.Helper()
	poll(r.t, 10*time.Minute, 500*time.Millisecond, what, check)
}

// names returns the names that an upgrade must preserve, and the cluster secret.
func (r *chartRelease) names() (names []string) {
	r.t.Helper()
	var nodes struct{ Nodes []struct{ ID, Name string } }
	var claims struct {
		Items []struct{ Metadata struct{ Name, UID string } }
	}
	out, err := r.admin("node", "list", "--json")
	secret, missing := r.secret("store-ostraka-cluster")
	err = errors.Join(err, missing, json.Unmarshal([]byte(out), &nodes), r.call(http.MethodGet, "/api/v1/namespaces/default/persistentvolumeclaims", nil, &claims))
	if err != nil {
		r.t.Fatal(err)
	}
	up, _, _ := r.observed()
	return append(slices.Sorted(maps.Keys(up)), fmt.Sprint(nodes, claims), string(secret["secret"]))
}

// evict asks whether a drain could evict the first node's pod now.
func (r *chartRelease) evict() error {
	const pod = "store-ostraka-first-0"
	eviction := kubeObject{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": kubeObject{"name": pod}}
	return r.call(http.MethodPost, kubePods+"/"+pod+"/eviction?dryRun=All", eviction, nil)
}

// expectStops checks how many nodes have stopped since the last call of watch, and that no two were
// down at the same time.
func (r *chartRelease) expectStops(when string, want int) {
	r.t.Helper()
	if _, stops, minUp := r.observed(); len(stops) != want || minUp < chartNodes-1 {
		r.t.Fatalf("%s: %q stopped, and at times only %d nodes were up; want %d stops, one at a time", when, stops, minUp, want)
	}
	r.t.Logf("%s %s: %d stops", time.Now().Format(time.TimeOnly), when, want)
}

// expectNoStops checks for the duration d that no further node stops.
func (r *chartRelease) expectNoStops(when string, d time.Duration) {
	r.t.Helper()
	_, before, _ := r.observed()
	pauseFor(r.t.Context(), d) // Only time can show that nothing happens.
	r.expectStops(when, len(before))
}

func chartClient(address string) (*minio.Client, error) {
	return minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: region, MaxRetries: 1})
}

// exerciseChartNode writes object n through a node, and reads a recent object back.
func exerciseChartNode(address string, n int) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c, err := chartClient(address)
	if err != nil {
		return err
	}
	const size = 100_000
	if _, err := c.PutObject(ctx, "load", fmt.Sprint(n), bytes.NewReader(randomBody(uint64(n), size)), size, minio.PutObjectOptions{}); err != nil {
		return err
	}
	n -= n % 20
	o, err := c.GetObject(ctx, "load", fmt.Sprint(n), minio.GetObjectOptions{})
	if err != nil {
		return err
	}
	defer o.Close()
	if got, err := io.ReadAll(o); err != nil || !bytes.Equal(got, randomBody(uint64(n), size)) {
		return fmt.Errorf("object %d has %d bytes: %w", n, len(got), err)
	}
	return nil
}

// startLoad sends requests without retries until stop is called. Like a Service, it uses only the
// nodes that are up.
func (r *chartRelease) startLoad() (stop func()) {
	r.t.Helper()
	r.eventually("a bucket", func() error {
		c, err := chartClient(r.address())
		if err != nil {
			return err
		}
		if err := c.MakeBucket(r.t.Context(), "load", minio.MakeBucketOptions{}); minio.ToErrorResponse(err).Code != "BucketAlreadyOwnedByYou" {
			return err
		}
		return nil
	})
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for n := 0; pauseFor(ctx, 500*time.Millisecond); {
			address := r.address()
			err := exerciseChartNode(address, n)
			if up, _, _ := r.observed(); err == nil {
				n++
			} else if slices.Contains(slices.Collect(maps.Values(up)), strings.TrimSuffix(address, ":9000")) {
				r.t.Errorf("%s: a request to %s failed: %v", time.Now().Format(time.TimeOnly), address, err)
			}
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	r.t.Cleanup(stop)
	return stop
}

// upgradeFromRelease installs the previous release, upgrades it under load, and rolls it back.
func (r *chartRelease) upgradeFromRelease(args ...string) {
	r.apply(r.oldChart, "old", append(args, "--wait")...)
	r.startLoad()
	before := r.names()
	r.watch()
	r.apply(chartDir, "new", append(args, "--wait")...)
	r.expectStops("after the upgrade from the last release", chartNodes)
	if after := r.names(); !slices.Equal(after, before) {
		r.t.Errorf("the upgrade changed names or the secret:\n%q, want\n%q", after, before)
	}
	r.watch()
	r.helm("rollback", "store", "1", "--wait", "--timeout=30m")
	r.expectStops("after the rollback", chartNodes)
}

func TestChartUpgradesWithClientSideApply(t *testing.T) {
	if r := newChartRelease(t, previousRelease); r != nil {
		r.upgradeFromRelease("--server-side=false")
	}
}

func TestChartUpgradesAndDowngrades(t *testing.T) {
	if r := newChartRelease(t, previousRelease); r != nil {
		r.upgradeFromRelease()
	}
}

// The test follows "Upgrading from 0.7.0 or earlier" in the Kubernetes page.
func TestChartUpgradesAnUnsupportedReleaseWithARestart(t *testing.T) {
	r := newChartRelease(t, unsupportedRelease)
	if r == nil {
		return
	}
	r.apply(r.oldChart, "old", "--wait")
	stopLoad := r.startLoad()
	before := r.names()

	// A StatefulSet with rolling updates, as the chart of 0.2.0 created it, is rejected.
	setStrategy := func(strategy string) {
		patch := kubeObject{"spec": kubeObject{"updateStrategy": kubeObject{"type": strategy, "rollingUpdate": nil}}}
		if err := r.call(http.MethodPatch, "/apis/apps/v1/namespaces/default/statefulsets/store-ostraka", patch, nil); err != nil {
			t.Fatal(err)
		}
	}
	setStrategy("RollingUpdate")
	if out, err := r.tryHelm("upgrade", "store", chartDir, "--reuse-values"); err == nil || !strings.Contains(out, "kubectl patch statefulset") {
		t.Fatalf("an upgrade with rolling updates: %v: %s", err, out)
	}
	setStrategy("OnDelete")

	// The first upgraded pod waits at the barrier, and the others keep serving.
	r.watch()
	r.apply(chartDir, "new")
	r.eventually("a pod to name the old nodes", func() error {
		logs, err := filepath.Glob(filepath.Join(r.kubelet.dir, "*.log"))
		for _, name := range logs {
			if text, _ := os.ReadFile(name); bytes.Contains(text, []byte("is still running on node")) {
				return nil
			}
		}
		return errors.Join(err, errors.New("no log does"))
	})
	r.expectNoStops("at the barrier", 15*time.Second)
	r.expectStops("at the barrier", 1)

	stopLoad()
	selector := url.QueryEscape("app.kubernetes.io/instance=store,app.kubernetes.io/name=ostraka")
	if err := r.call(http.MethodDelete, kubePods+"?labelSelector="+selector, nil, nil); err != nil {
		t.Fatal(err)
	}
	r.apply(chartDir, "new", "--wait")
	r.eventually("an object from before the upgrade", func() error { return exerciseChartNode(r.address(), 1) })
	if after := r.names(); !slices.Equal(after, before) {
		t.Errorf("the upgrade changed names or the secret:\n%q, want\n%q", after, before)
	}
}

func TestChartRollsOutOneNodeAtATime(t *testing.T) {
	r := newChartRelease(t, nil)
	if r == nil {
		return
	}
	if first := r.helm("template", "store", chartDir); first != r.helm("template", "store", chartDir) {
		t.Error("rendering the chart twice gives different results")
	}
	r.apply(chartDir, "new", "--wait")
	stopLoad := r.startLoad()
	r.eventually("a drain to be allowed", r.evict)
	r.assumeRoleWithAccountToken()

	// With healing paused, the restarted node cannot catch up.
	if _, err := r.admin("heal", "pause"); err != nil {
		t.Fatal(err)
	}
	r.watch()
	settings := "--set-json=settings=" + `{"domain": ["a.example", "b.example"], "cache-size": 16777216}`
	r.apply(chartDir, "new", settings)
	r.eventually("the first node to restart", func() error {
		if up, stops, _ := r.observed(); len(stops) == 0 || len(up) < chartNodes {
			return fmt.Errorf("%q stopped, and %d are up", stops, len(up))
		}
		return nil
	})
	r.expectNoStops("while a node catches up", chartGrace+15*time.Second)
	r.expectStops("while a node catches up", 1)
	if err := r.evict(); err == nil || !strings.Contains(err.Error(), "disruption budget") {
		t.Errorf("a drain while a node catches up: %v, want it to be blocked", err)
	}
	if _, err := r.admin("heal", "resume"); err != nil {
		t.Fatal(err)
	}
	r.apply(chartDir, "new", settings, "--wait")
	r.expectStops("after a change of settings", chartNodes)
	r.eventually("a drain to be allowed", r.evict)

	// An image that does not start takes down one node, and a rollback repairs it.
	r.watch()
	r.apply(chartDir, "missing", settings, "--set=rollout.image=ostraka:new")
	r.eventually("a node to stop", func() error {
		if _, stops, _ := r.observed(); len(stops) == 0 {
			return errors.New("all are up")
		}
		return nil
	})
	r.expectNoStops("with a missing image", 20*time.Second)
	r.helm("rollback", "store", "--wait", "--timeout=30m")
	r.expectStops("after the rollback", 1)

	stopLoad()
	r.watch()
	if err := r.call(http.MethodDelete, kubePods, nil, nil); err != nil {
		t.Fatal(err)
	}
	r.eventually("a cold start of all pods", func() error {
		if up, stops, _ := r.observed(); len(stops) < chartNodes || len(up) < chartNodes {
			return fmt.Errorf("%q stopped, and %d are up", stops, len(up))
		}
		return errors.Join(exerciseChartNode(r.address(), 1), r.evict())
	})
}

// assumeRoleWithAccountToken checks that a workload can exchange its service account token for
// credentials.
func (r *chartRelease) assumeRoleWithAccountToken() {
	r.t.Helper()
	call := func(service string, form url.Values, field string) string {
		r.t.Helper()
		body := form.Encode()
		req, err := http.NewRequest(http.MethodPost, "http://"+r.address()+"/", strings.NewReader(body))
		if err != nil {
			r.t.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		if service == "iam" {
			req.Header.Set("X-Amz-Content-Sha256", fmt.Sprintf("%x", sha256.Sum256([]byte(body))))
			req = signer.SignV4WithServiceType(*req, accessKey, secretKey, "", region, service)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			r.t.Fatal(err)
		}
		defer resp.Body.Close()
		raw, err := io.ReadAll(resp.Body)
		found := regexp.MustCompile("<" + field + ">([^<]+)<").FindSubmatch(raw)
		if err != nil || found == nil {
			r.t.Fatalf("%s: %s, %v: %s", form.Get("Action"), resp.Status, err, raw)
		}
		return string(found[1])
	}
	provider := call("iam", url.Values{"Action": {"CreateOpenIDConnectProvider"}, "Version": {"2010-05-08"},
		"Url": {"https://" + kubeIssuerHost}, "ClientIDList.member.1": {"ostraka"}}, "OpenIDConnectProviderArn")
	trust := fmt.Sprintf(`{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"Federated": %q},
		"Action": "sts:AssumeRoleWithWebIdentity",
		"Condition": {"StringEquals": {"%s:sub": "system:serviceaccount:default:default"}}}]}`, provider, kubeIssuerHost)
	role := call("iam", url.Values{"Action": {"CreateRole"}, "Version": {"2010-05-08"}, "RoleName": {"app"}, "AssumeRolePolicyDocument": {trust}}, "Arn")
	token, err := r.accountToken("default", "ostraka")
	if err != nil {
		r.t.Fatal(err)
	}
	call("sts", url.Values{"Action": {"AssumeRoleWithWebIdentity"}, "Version": {"2011-06-15"}, "RoleArn": {role},
		"RoleSessionName": {"app"}, "WebIdentityToken": {token}}, "SecretAccessKey")
}
