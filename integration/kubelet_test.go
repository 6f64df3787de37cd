package integration

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ostraka/ostraka/integration/harness"
)

// kubePod holds the fields of a pod that the kubelet stand-in uses.
type kubePod struct {
	Metadata struct {
		Name, UID, DeletionTimestamp string
	}
	Spec struct {
		Subdomain, ServiceAccountName, RestartPolicy string
		TerminationGracePeriodSeconds                int
		SecurityContext                              struct{ RunAsUser, FSGroup int }
		Containers                                   []struct {
			Image          string
			Args           []string
			Env            []struct{ Name, Value string }
			EnvFrom        []struct{ SecretRef struct{ Name string } }
			VolumeMounts   []struct{ Name, MountPath string }
			ReadinessProbe struct{ Exec struct{ Command []string } }
		}
		Volumes []kubeVolume
	}
}

type kubeVolume struct {
	Name                  string
	Secret                *struct{ SecretName string }
	ConfigMap             *struct{ Name string }
	PersistentVolumeClaim *struct{ ClaimName string }
	Projected             *struct{} // the service account
}

// kubelet is a stand-in for the scheduler, the kubelet and cluster DNS. It runs each pod's container
// in a chroot, as the pod's user. Every pod gets a new loopback address, which replaces the wildcard
// in its listen addresses.
type kubelet struct {
	*kubeCluster
	dir    string
	images map[string]string // binaries by image name; other images cannot be pulled
	// fixedImage is the image that must tolerate outdated DNS records, and file modes that are
	// changed at every start.
	fixedImage string

	mu      sync.Mutex // guards the fields below
	started int
	stuck   string            // name of a pod that cannot start, as if its volumes were lost
	hosts   map[string]string // DNS records
	up      map[string]string // addresses of the nodes that are ready and not stopping, by pod name
	stops   []string          // names of the nodes that were stopped while ready, in order
	minUp   int               // lowest number of nodes in up since the last call of watch
}

// dnsDelay is how long DNS returns the previous address of a pod.
const dnsDelay = 8 * time.Second

func startKubelet(c *kubeCluster, images map[string]string, fixedImage string) *kubelet {
	k := &kubelet{kubeCluster: c, dir: c.t.TempDir(), images: images, fixedImage: fixedImage}
	k.hosts, k.up = map[string]string{}, map[string]string{}
	k.publish("localhost", "127.0.0.1")
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		stop := map[string]context.CancelFunc{} // by pod UID
		for pauseFor(ctx, 200*time.Millisecond) {
			var list struct{ Items []kubePod }
			if k.call(http.MethodGet, kubePods, nil, &list) != nil {
				continue
			}
			for _, p := range list.Items {
				if stop[p.Metadata.UID] == nil {
					podCtx, cancel := context.WithCancel(ctx)
					stop[p.Metadata.UID] = cancel
					running.Go(func() { k.runPod(podCtx, p) })
				}
			}
			for uid, cancel := range stop {
				if !slices.ContainsFunc(list.Items, func(p kubePod) bool { return p.Metadata.UID == uid && p.Metadata.DeletionTimestamp == "" }) {
					cancel()
				}
			}
		}
	})
	c.t.Cleanup(func() {
		cancel()
		running.Wait()
		logs, _ := filepath.Glob(filepath.Join(k.dir, "*.log"))
		for _, name := range logs {
			if text, err := os.ReadFile(name); err == nil && (c.t.Failed() || testing.Verbose() && strings.Contains(name, "rollout")) {
				c.t.Logf("the end of %s:\n%s", filepath.Base(name), text[max(0, len(text)-2500):])
			}
		}
	})
	return k
}

// pauseFor waits for d, and returns false if ctx is done first.
func pauseFor(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// runPod runs a pod until ctx is done, and then removes it from the API server.
func (k *kubelet) runPod(ctx context.Context, p kubePod) {
	name := p.Metadata.Name
	k.mu.Lock()
	k.started++
	stuck := k.stuck == name
	ip, root := fmt.Sprintf("127.0.1.%d", k.started), filepath.Join(k.dir, fmt.Sprintf("%03d-%s", k.started, name))
	k.mu.Unlock()
	// These calls fail if the pod has been deleted already. Other failures show up as timeouts.
	_ = k.call(http.MethodPost, kubePods+"/"+name+"/binding", kubeObject{"metadata": kubeObject{"name": name}, "target": kubeObject{"name": "node"}}, nil)
	defer func() {
		<-ctx.Done()
		_ = k.call(http.MethodDelete, kubePods+"/"+name, kubeObject{"gracePeriodSeconds": 0, "preconditions": kubeObject{"uid": p.Metadata.UID}}, nil)
	}()
	if stuck || k.images[p.Spec.Containers[0].Image] == "" {
		return
	}
	env, mounts, err := k.prepare(ctx, p, root)
	defer func() {
		for _, dir := range mounts {
			_ = syscall.Unmount(dir, harness.UnmountLazily) // The mount namespace is private.
		}
	}()
	if err != nil {
		if ctx.Err() == nil {
			k.t.Errorf("preparing pod %s: %v", name, err)
		}
		return
	}
	if p.Spec.Subdomain != "" {
		k.mu.Lock()
		stale := k.hosts[name+"."+p.Spec.Subdomain] != "" && p.Spec.Containers[0].Image == k.fixedImage
		k.mu.Unlock()
		if publish := func() { k.publish(name+"."+p.Spec.Subdomain, ip) }; stale {
			defer time.AfterFunc(dnsDelay, publish).Stop()
		} else {
			publish()
		}
	}
	var syncing sync.WaitGroup
	defer syncing.Wait()
	syncing.Go(func() {
		for pauseFor(ctx, time.Second) {
			for _, v := range p.Spec.Volumes {
				// A Secret can be deleted while a pod runs. Other failures show up as timeouts.
				_ = k.project(v, root+"-"+v.Name, p.Spec.SecurityContext.RunAsUser)
			}
		}
	})
	env = append(env, "OSTRAKA_ADDRESS="+ip+":9000", "KUBERNETES_SERVICE_HOST=127.0.0.1", "KUBERNETES_SERVICE_PORT="+kubePort)
	for ctx.Err() == nil {
		err := k.runContainer(ctx, p, root, ip, env)
		if p.Spec.RestartPolicy == "Never" {
			k.report(p, ip, map[bool]string{true: "Succeeded", false: "Failed"}[err == nil], false)
			return
		}
		if ctx.Err() == nil {
			k.t.Errorf("the container of pod %s exited: %v", name, err)
			return
		}
	}
}

// prepare builds a pod's root directory, and returns its environment and mount points.
func (k *kubelet) prepare(ctx context.Context, p kubePod, root string) (env, mounts []string, err error) {
	c := p.Spec.Containers[0]
	bind := func(from, to string, isFile bool) {
		to = filepath.Join(root, to)
		if isFile {
			err = errors.Join(err, os.MkdirAll(filepath.Dir(to), 0o755), os.WriteFile(to, nil, 0o644))
		} else {
			err = errors.Join(err, os.MkdirAll(to, 0o755))
		}
		err = errors.Join(err, harness.Mount(from, to, "", harness.MountBind|harness.MountRecursive, ""))
		mounts = append(mounts, to)
	}
	secret := func(name string) map[string][]byte {
		for { // Like the kubelet, wait until the Secret exists.
			data, missing := k.secret(name)
			if missing == nil || !pauseFor(ctx, time.Second) {
				err = errors.Join(err, missing)
				return data
			}
		}
	}
	bind(k.images[c.Image], "ostraka", true)
	bind(filepath.Join(k.dir, "hosts"), "etc/hosts", true)
	bind("/proc", "proc", false)
	for _, m := range c.VolumeMounts {
		v := p.Spec.Volumes[slices.IndexFunc(p.Spec.Volumes, func(v kubeVolume) bool { return v.Name == m.Name })]
		dir, files := root+"-"+v.Name, map[string][]byte{}
		switch {
		case v.PersistentVolumeClaim != nil:
			dir = filepath.Join(k.dir, v.PersistentVolumeClaim.ClaimName)
		case v.Secret != nil:
			secret(v.Secret.SecretName)
		case v.Projected != nil:
			token, failed := k.accountToken(p.Spec.ServiceAccountName)
			files, err = map[string][]byte{"token": []byte(token), "ca.crt": k.ca}, errors.Join(err, failed)
		}
		_, absent := os.Stat(dir)
		err = errors.Join(err, os.MkdirAll(dir, 0o755))
		if len(files) == 0 && v.Secret == nil && v.ConfigMap == nil && (absent != nil || c.Image == k.fixedImage) {
			err = errors.Join(err, applyFSGroup(dir, p.Spec.SecurityContext.FSGroup))
		}
		for name, content := range files {
			name = filepath.Join(dir, name)
			err = errors.Join(err, os.WriteFile(name, content, 0o440), os.Chown(name, 0, p.Spec.SecurityContext.RunAsUser))
		}
		err = errors.Join(err, k.project(v, dir, p.Spec.SecurityContext.RunAsUser))
		bind(dir, m.MountPath, false)
	}
	for _, from := range c.EnvFrom {
		for name, value := range secret(from.SecretRef.Name) {
			env = append(env, name+"="+string(value))
		}
	}
	for _, e := range c.Env {
		env = append(env, e.Name+"="+e.Value)
	}
	return env, mounts, err
}

// project updates the volume of a Secret or ConfigMap as the kubelet does: each file is a link into
// the directory ..data, which is itself a link to the current contents.
func (k *kubelet) project(v kubeVolume, dir string, group int) (err error) {
	files := map[string][]byte{}
	switch {
	case v.Secret != nil:
		files, err = k.secret(v.Secret.SecretName)
	case v.ConfigMap != nil:
		var m struct{ Data map[string]string }
		err = k.call(http.MethodGet, "/api/v1/namespaces/default/configmaps/"+v.ConfigMap.Name, nil, &m)
		for name, text := range m.Data {
			files[name] = []byte(text)
		}
	}
	version := fmt.Sprintf("..%x", sha256.Sum256(fmt.Append(nil, files)))
	if current, _ := os.Readlink(dir + "/..data"); err != nil || len(files) == 0 || current == version {
		return err
	}
	err = os.MkdirAll(filepath.Join(dir, version), 0o755)
	for name, content := range files {
		path := filepath.Join(dir, version, name)
		err = errors.Join(err, os.WriteFile(path, content, 0o440), os.Chown(path, 0, group))
		_ = os.Symlink("..data/"+name, filepath.Join(dir, name)) // The link may exist.
	}
	return errors.Join(err, os.Symlink(version, dir+"/..next"), os.Rename(dir+"/..next", dir+"/..data"))
}

// applyFSGroup gives a group access to everything in a volume, as the kubelet does.
func applyFSGroup(dir string, group int) error {
	return filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		mode := info.Mode() | 0o660
		if info.IsDir() {
			mode |= 0o110 | fs.ModeSetgid
		}
		return errors.Join(os.Chown(path, -1, group), os.Chmod(path, mode))
	})
}

// runContainer runs a pod's container and probes it, until it exits or ctx is done.
func (k *kubelet) runContainer(ctx context.Context, p kubePod, root, ip string, env []string) error {
	c, user := p.Spec.Containers[0], uint32(p.Spec.SecurityContext.RunAsUser)
	command := func(ctx context.Context, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, "/ostraka")
		for _, a := range args {
			cmd.Args = append(cmd.Args, strings.NewReplacer("$(POD)", p.Metadata.Name, "=:", "="+ip+":").Replace(a))
		}
		cmd.Env, cmd.Dir = env, "/"
		cmd.SysProcAttr = harness.KillWithParent(&syscall.SysProcAttr{Chroot: root, Credential: &syscall.Credential{Uid: user, Gid: user}})
		return cmd
	}
	log, err := os.Create(root + ".log")
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := command(ctx, c.Args...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.WaitDelay = time.Duration(p.Spec.TerminationGracePeriodSeconds) * time.Second
	cmd.Cancel = func() error {
		k.setUp(p, "")
		return cmd.Process.Signal(syscall.SIGTERM)
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	k.report(p, ip, "Running", false)
	for ready := false; ; {
		select {
		case err := <-exited:
			k.setUp(p, "")
			return err
		case <-time.After(time.Second):
		}
		probe := c.ReadinessProbe.Exec.Command
		if len(probe) == 0 {
			continue
		}
		if passed := command(ctx, probe[1:]...).Run() == nil; passed != ready && ctx.Err() == nil {
			ready = passed
			k.setUp(p, map[bool]string{true: ip}[ready])
			k.report(p, ip, "Running", ready)
		}
	}
}

// report sets a pod's status.
func (k *kubelet) report(p kubePod, ip, phase string, ready bool) {
	condition := kubeObject{"type": "Ready", "status": map[bool]string{true: "True", false: "False"}[ready], "lastTransitionTime": time.Now().UTC()}
	status := kubeObject{"phase": phase, "podIP": ip, "podIPs": []kubeObject{{"ip": ip}}, "conditions": []kubeObject{condition}}
	if err := k.call(http.MethodPatch, kubePods+"/"+p.Metadata.Name+"/status", kubeObject{"status": status}, nil); err != nil {
		k.t.Log(err) // The pod may have been deleted.
	}
}

// publish sets a DNS record. Records have a fixed width, so that readers never see a truncated file.
func (k *kubelet) publish(host, ip string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.hosts[host] = ip
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(k.hosts)) {
		text = fmt.Appendf(text, "%-15s %s\n", k.hosts[name], name)
	}
	f, err := os.OpenFile(filepath.Join(k.dir, "hosts"), os.O_WRONLY|os.O_CREATE, 0o644)
	if err == nil {
		_, err = f.Write(text)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		k.t.Error(err)
	}
}

// setUp records that a node is up at ip, or down if ip is empty. It ignores other pods.
func (k *kubelet) setUp(p kubePod, ip string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch name := p.Metadata.Name; {
	case p.Spec.Subdomain == "":
	case ip != "":
		k.up[name] = ip
	case k.up[name] != "":
		delete(k.up, name)
		k.stops, k.minUp = append(k.stops, name), min(k.minUp, len(k.up))
	}
}

// recreate deletes a pod. If stuck is true, no pod of that name starts until the next call.
func (k *kubelet) recreate(name string, stuck bool) error {
	k.mu.Lock()
	k.stuck = map[bool]string{true: name}[stuck]
	k.mu.Unlock()
	return k.call(http.MethodDelete, kubePods+"/"+name, nil, nil)
}

// watch starts a new observation of the nodes.
func (k *kubelet) watch() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.stops, k.minUp = nil, len(k.up)
}

// observed returns the nodes that are up, and what has happened since the last call of watch.
func (k *kubelet) observed() (up map[string]string, stops []string, minUp int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.up), slices.Clone(k.stops), k.minUp
}
