package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"go.yaml.in/yaml/v3"
)

// renderChart returns the objects of a chart by KIND/NAME.
func renderChart(t *testing.T, chart, release string, args ...string) (map[string]kubeObject, error) {
	t.Helper()
	if _, err := exec.LookPath("helm"); err != nil {
		t.Skip("NOT RUN: helm is not installed")
	}
	cmd := exec.CommandContext(t.Context(), "helm", append([]string{"template", release, chart}, args...)...)
	cmd.Env = []string{"HOME=" + t.TempDir()}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, out)
	}
	objects := map[string]kubeObject{}
	for text := range strings.SplitSeq(string(out), "\n---\n") {
		var o kubeObject
		if err := yaml.Unmarshal([]byte(text), &o); err != nil {
			t.Fatalf("%v:\n%s", err, text)
		}
		if o != nil {
			objects[fmt.Sprint(o["kind"], "/", o["metadata"].(kubeObject)["name"])] = o
		}
	}
	return objects, nil
}

func TestChartValues(t *testing.T) {
	t.Parallel()
	const first, others, controller = "StatefulSet/store-ostraka-first", "StatefulSet/store-ostraka", "Deployment/store-ostraka-rollout"
	const state = `state={"users": {"a": {"keys": {"one": "secret:app/one", "two": "secret:app/two"}}}}`
	const monitor = `serviceMonitor={"enabled": true}`
	const sharedList = "--join=store-ostraka-first-0.store-ostraka-nodes:7000,store-ostraka-0.store-ostraka-nodes:7000," +
		"store-ostraka-1.store-ostraka-nodes:7000 --expect=3"
	for _, c := range []struct {
		values, object string // If object is empty, rendering must fail.
		has, lacks     string
	}{
		{`openshift=true`, first, "runAsNonRoot:true", "10001"},
		{`openshift=true`, controller, "runAsNonRoot:true", "10001"},
		{`securityContext={"readOnlyRootFilesystem": false}`, first, "capabilities:map[drop:[ALL]] readOnlyRootFilesystem:false", ""},
		{`imagePullSecrets=["a", {"name": "b"}]`, controller, "imagePullSecrets:[map[name:a] map[name:b]]", ""},
		{`strictPlacement=true,affinity={"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "rack"}]}}`, others,
			"[map[topologyKey:rack] map[labelSelector:", ""},
		{`nodes=3`, others, "podAntiAffinity", ""},
		{`strictPlacement=false`, others, "", "podAntiAffinity"},
		{`nodes=3`, first, sharedList, ""},
		{`nodes=3`, others, sharedList, ""},
		{`sharedJoinList=false`, first, "--expect=3", "--join"},
		{`strictPlacement=true`, controller, "", "podAntiAffinity"},
		{`firstNode={"join": true, "port": 7100},profile="4+2"`, first,
			"-nodes:7100 --cluster-secret-file=/etc/ostraka/cluster/secret --join=store-ostraka-0.", "--expect"},
		{`firstNode={"port": 7100}`, others, "--join=store-ostraka-first-0.store-ostraka-nodes:7100", ""},
		{`serviceMonitor={"enabled": true, "endpoint": {"interval": "1m"}},tlsSecret="tls"`, "ServiceMonitor/store-ostraka", "interval:1m", "scheme:http]"},
		{monitor, "ServiceMonitor/store-ostraka", "authorization:map[credentials:map[key:token name:store-ostraka-metrics]]", ""},
		{monitor, "Secret/store-ostraka-metrics", "data:map[token:", ""},
		{monitor, first, "OSTRAKA_METRICS_TOKEN_FILE value:/etc/ostraka/metrics-token/token", "PUBLIC_METRICS"},
		{monitor, others, "mountPath:/etc/ostraka/metrics-token name:metrics-token", ""},
		{monitor, others, "name:metrics-token secret:map[defaultMode:288 secretName:store-ostraka-metrics]", ""},
		{monitor + `,settings={"public-metrics": true}`, first, "OSTRAKA_PUBLIC_METRICS value:true", "metrics-token"},
		{monitor + `,settings={"metrics-token-file": "/own"}`, "ServiceMonitor/store-ostraka", "", "authorization"},
		{`serviceMonitor={"enabled": true, "endpoint": {"authorization": {"credentials": {"name": "own"}}}}`, first, "", "metrics-token"},
		{state, first, "secretName:app", "state-secret-1"},
		{state, others, "", "--apply"},
		{state, "ConfigMap/store-ostraka-state", "two: file:/etc/ostraka/secrets/app/two", ""},
		{`state={"users": {"a": {"keys": {"one": "secret:app"}}}}`, "", "secret:NAME/KEY", ""},
		{state + `,settings={"apply": "/state.yaml"}`, "", "remove one of them", ""},
		{`alerts={"secret": "pager"}`, others, "OSTRAKA_ALERT_URL_FILE value:/etc/ostraka/alerts/alert-url", "HEARTBEAT"},
		{`alerts={"secret": "pager"}`, first, "name:alerts secret:map[defaultMode:288 secretName:pager]", ""},
		{`alerts={"secret": "pager", "urlsKey": "", "heartbeatKey": "ping"}`, first, "/etc/ostraka/alerts/ping", "ALERT_URL"},
		{`alerts={"heartbeatKey": "ping"}`, "", "requires alerts.secret", ""},
		{`nodes=1`, first, "map[emptyDir:map[] name:markers]", "metadata:map[name:markers]"},
		{`markerVolume={"claim": true}`, others, "metadata:map[name:markers]", "map[emptyDir:map[] name:markers]"},
		{`ingress={"enabled": true}`, "", "ingress.host", ""},
		{`nodes=1,firstNode={"join": true}`, "", "no cluster to join", ""},
	} {
		objects, err := renderChart(t, chartDir, "store", "--set-json", c.values)
		got := fmt.Sprint(objects[c.object], err)
		if (objects[c.object] == nil) != (c.object == "") || !strings.Contains(got, c.has) || c.lacks != "" && strings.Contains(got, c.lacks) {
			t.Errorf("with %s, %s is %s; want %q and not %q", c.values, c.object, got, c.has, c.lacks)
		}
	}
}

func TestChartShortensOnlyNamesThatCannotStart(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for _, length := range []int{38, 39, 52, 53} {
		release := strings.Repeat("a", length)
		objects, err := renderChart(t, chartDir, release, "--set=nodes=1")
		if err != nil {
			t.Fatal(err)
		}
		for key := range objects {
			name, ok := strings.CutPrefix(key, "StatefulSet/")
			if ok && (len(name) > 52 || seen[name] || length == 38 && name != release+"-ostraka-first") {
				t.Errorf("a release name of %d characters gives the StatefulSet %s", length, name)
			}
			seen[name] = true
		}
	}
}

// removeMarkerVolume removes the emptyDir for the markers from the pods of a StatefulSet.
func removeMarkerVolume(set kubeObject) {
	remove := func(from kubeObject, list, name string) {
		from[list] = slices.DeleteFunc(from[list].([]any), func(entry any) bool { return entry.(kubeObject)["name"] == name })
	}
	pod := set["spec"].(kubeObject)["template"].(kubeObject)["spec"].(kubeObject)
	container := pod["containers"].([]any)[0].(kubeObject)
	remove(pod, "volumes", "markers")
	remove(container, "volumeMounts", "markers")
	remove(container, "env", "XDG_STATE_HOME")
}

// With the same image and values, an upgrade of the chart must only add a place for the markers to the
// pods. In particular, it must add no volume claim.
func TestChartKeepsTheDefaultsOfTheLastRelease(t *testing.T) {
	t.Parallel()
	old := releasedChart(t, previousRelease)
	// Chart.yaml selects the image, and its version is a label of the pods.
	chart, err := os.ReadFile(chartDir + "/Chart.yaml")
	if err := errors.Join(err, os.WriteFile(old+"/Chart.yaml", chart, 0o644)); err != nil {
		t.Fatal(err)
	}
	for _, values := range []string{"nodes=1", "nodes=4,profile=4+2,tlsSecret=tls,rootKeysSecret=root,settings.cache-size=16777216,nodeSelector.disk=ssd"} {
		before, err1 := renderChart(t, old, "store", "--set", values)
		after, err2 := renderChart(t, chartDir, "store", "--is-upgrade", "--set", values)
		if err := errors.Join(err1, err2); err != nil {
			t.Fatal(err)
		}
		if got, want := slices.Sorted(maps.Keys(after)), slices.Sorted(maps.Keys(before)); !slices.Equal(got, want) {
			t.Errorf("with %s, the objects are %q, want %q", values, got, want)
		}
		for key, o := range before {
			if strings.HasPrefix(key, "StatefulSet/") {
				removeMarkerVolume(after[key])
			}
			if !strings.HasPrefix(key, "Deployment/") && !reflect.DeepEqual(after[key]["spec"], o["spec"]) {
				t.Errorf("with %s, %s is\n%v, want\n%v", values, key, after[key]["spec"], o["spec"])
			}
		}
	}
}

func TestChartAsASubchartWithDeclaredState(t *testing.T) {
	r := newChartRelease(t, nil)
	if r == nil {
		return
	}
	parent := t.TempDir()
	if err := errors.Join(os.CopyFS(parent, os.DirFS("testdata/parent-chart")), os.CopyFS(parent+"/charts/ostraka", os.DirFS(chartDir))); err != nil {
		t.Fatal(err)
	}
	upgrade := []string{"upgrade", "--install", "shop", parent, "--wait", "--timeout=10m"}
	r.helm(upgrade...)
	put := func(secret, bucket, key string) error {
		_, err := minioGoClient(t, r.address(), "shop-key", secret).PutObject(t.Context(), bucket, key, strings.NewReader("x"), 1, minio.PutObjectOptions{})
		return err
	}
	const firstSecret, secondSecret = "the-first-secret-of-the-shop", "the-second-secret-of-the-shop"
	if err := put(firstSecret, "uploads", "shop/a"); err != nil {
		t.Fatal(err)
	}
	if other, prefix := put(firstSecret, "invoices", "shop/a"), put(firstSecret, "uploads", "a"); minioCode(other) != "AccessDenied" ||
		minioCode(prefix) != "AccessDenied" {
		t.Errorf("the limited key gets %v in another bucket and %v under another prefix, want AccessDenied", other, prefix)
	}

	r.watch()
	upgrade = append(upgrade, "--set=secretKey="+secondSecret)
	r.helm(upgrade...)
	r.eventually("the new secret", func() error { return put(secondSecret, "uploads", "shop/b") })
	if err := put(firstSecret, "uploads", "shop/c"); minioCode(err) != "SignatureDoesNotMatch" {
		t.Errorf("the old secret gets %v, want SignatureDoesNotMatch", err)
	}
	upgrade = append(upgrade, `--set-json=objectStore.state.buckets={"reports": {}, "invoices": null}`)
	r.helm(upgrade...)
	r.eventually("a new bucket in addition to the old ones", func() error {
		list, err := minioGoClient(t, r.address(), accessKey, secretKey).ListBuckets(t.Context())
		if err == nil && len(list) != 3 {
			err = fmt.Errorf("the buckets are %v", list)
		}
		return err
	})

	// Volumes change only after the StatefulSet has been deleted without its pods.
	for _, change := range []string{"drives.count=2", "drives.size=2Ti", "drives.storageClass=fast", "metadataVolumes.count=0"} {
		if out, err := r.tryHelm(append(upgrade, "--set=objectStore."+change)...); err == nil || !strings.Contains(out, "cannot change the volumes") {
			t.Errorf("an upgrade with %s: %v: %s", change, err, out)
		}
	}
	const set = "/apis/apps/v1/namespaces/default/statefulsets/shop-objectstore-first"
	if err := r.call(http.MethodDelete, set, kubeObject{"propagationPolicy": "Orphan"}, nil); err != nil {
		t.Fatal(err)
	}
	r.eventually("the StatefulSet to be deleted", func() error {
		if r.call(http.MethodGet, set, nil, nil) == nil {
			return errors.New("it exists")
		}
		return nil
	})
	r.helm(append(upgrade, "--set=objectStore.drives.size=2Ti")...)
	if _, stops, _ := r.observed(); len(stops) > 0 {
		t.Errorf("the pods %q were restarted", stops)
	}
}

// The test upgrades the last release, and then follows "Rebuilding a node" in the Kubernetes page.
func TestChartUpgradesInPlaceAndRebuildsTheFirstNode(t *testing.T) {
	r := newChartRelease(t, previousRelease)
	if r == nil {
		return
	}
	r.apply(r.oldChart, "old", "--wait")
	stopLoad := r.startLoad()
	before := r.names()
	r.watch()
	r.apply(chartDir, "new", "--reuse-values", "--wait") // The new values are missing, not default.
	r.expectStops("after the upgrade", chartNodes)
	if after := r.names(); !slices.Equal(after, before) {
		t.Errorf("the upgrade changed names or the secret:\n%q, want\n%q", after, before)
	}
	stopLoad()

	const pod = "store-ostraka-first-0"
	var list struct{ Nodes []struct{ ID, Name string } }
	if out, err := r.admin("node", "list", "--json"); err != nil || json.Unmarshal([]byte(out), &list) != nil {
		t.Fatalf("node list: %v: %s", err, out)
	}
	lost := list.Nodes[slices.IndexFunc(list.Nodes, func(n struct{ ID, Name string }) bool { return n.Name == pod })].ID
	r.eventually("the first node to fail", func() error { return r.recreate(pod, true) })
	r.eventually("the first node to stop", func() error {
		if up, _, _ := r.observed(); up[pod] != "" {
			return errors.New("it is up")
		}
		return nil
	})
	rejoin := "--set=firstNode.join=true"
	r.apply(chartDir, "new", rejoin)
	r.eventually("the pod to get the new values", func() error {
		var p kubePod
		err := r.call(http.MethodGet, kubePods+"/"+pod, nil, &p)
		if err == nil && !slices.Contains(p.Spec.Containers[0].Args, "--join=store-ostraka-0.store-ostraka-nodes:7000") {
			err = fmt.Errorf("its arguments are %q", p.Spec.Containers[0].Args)
		}
		return err
	})
	for _, claim := range []string{"d1-", "d2-"} {
		if err := os.Rename(filepath.Join(r.kubelet.dir, claim+pod), filepath.Join(r.kubelet.dir, "lost-"+claim)); err != nil {
			t.Fatal(err)
		}
	}
	r.eventually("the pod to be deleted", func() error { return r.recreate(pod, false) })
	r.eventually("the rebuilt node to join", func() error {
		if up, _, _ := r.observed(); len(up) < chartNodes {
			return fmt.Errorf("%v are up", up)
		}
		return nil
	})
	for _, args := range [][]string{{"node", "drain", lost, "--dead", "--yes"}, {"node", "remove", lost}} {
		r.eventually(strings.Join(args, " "), func() error {
			_, err := r.admin(args...)
			return err
		})
	}
	r.apply(chartDir, "new", rejoin, "--wait")
	r.eventually("a drain to be allowed", r.evict)
	if err := exerciseChartNode(r.address(), 1); err != nil { // It reads object 0, from before the upgrade.
		t.Error(err)
	}
}
