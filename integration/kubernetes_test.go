package integration

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// The control plane listens on loopback, in the test's private network namespace.
const (
	kubePort       = "6443"
	kubeURL        = "https://127.0.0.1:" + kubePort
	kubeIssuerHost = "kubernetes.default.svc.cluster.local"
	kubePods       = "/api/v1/namespaces/default/pods"
)

// kubeCluster is a real etcd, kube-apiserver and kube-controller-manager, with the default RBAC rules.
type kubeCluster struct {
	t      *testing.T
	dir    string
	token  string // of a cluster administrator
	ca     []byte
	client *http.Client
}

type kubeObject = map[string]any

// startKubernetes starts the control plane. Call it only after inOwnNetwork has returned true.
func startKubernetes(t *testing.T) *kubeCluster {
	t.Helper()
	c := &kubeCluster{t: t, dir: t.TempDir(), token: rand.Text()}
	if out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		t.Fatalf("ip: %v: %s", err, out)
	}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	keyFile := c.write("accounts.key", pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}))
	c.daemon("etcd", "--data-dir", c.path("etcd"), "--unsafe-no-fsync")
	c.daemon("kube-apiserver", "--etcd-servers", "http://127.0.0.1:2379", "--cert-dir", c.dir, "--secure-port", kubePort,
		"--bind-address", "127.0.0.1", "--advertise-address", "127.0.0.1", "--endpoint-reconciler-type", "none",
		"--service-cluster-ip-range", "10.96.0.0/24", "--authorization-mode", "RBAC",
		"--token-auth-file", c.write("tokens", []byte(c.token+",admin,1,system:masters\n")),
		"--service-account-issuer", "https://"+kubeIssuerHost,
		"--service-account-key-file", keyFile, "--service-account-signing-key-file", keyFile)
	poll(t, 3*time.Minute, 200*time.Millisecond, "the API server", func() (err error) {
		if c.ca, err = os.ReadFile(c.path("apiserver.crt")); err != nil {
			return err
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(c.ca)
		c.client = &http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
		return c.call(http.MethodGet, "/readyz", nil, nil)
	})
	config := c.write("kubeconfig", fmt.Appendf(nil, `{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"clusters": [{"name": "test", "cluster": {"server": %q, "certificate-authority": %q}}],
		"users": [{"name": "test", "user": {"token": %q}}],
		"contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}`, kubeURL, c.path("apiserver.crt"), c.token))
	c.daemon("kube-controller-manager", "--kubeconfig", config, "--leader-elect=false", "--secure-port=0",
		"--controllers", "statefulset,deployment,replicaset,job,disruption,serviceaccount,garbagecollector")
	return c
}

func (c *kubeCluster) path(name string) string { return filepath.Join(c.dir, name) }

func (c *kubeCluster) write(name string, content []byte) string {
	c.t.Helper()
	if err := os.WriteFile(c.path(name), content, 0o600); err != nil {
		c.t.Fatal(err)
	}
	return c.path(name)
}

// daemon runs a program until the test ends.
func (c *kubeCluster) daemon(name string, args ...string) {
	startDaemon(c.t, exec.Command(name, args...))
}

// call sends a request as the administrator. A PATCH is a JSON merge patch.
func (c *kubeCluster) call(method, path string, body, result any) error {
	var payload bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&payload).Encode(body); err != nil {
			return err
		}
	}
	r, err := http.NewRequest(method, kubeURL+path, &payload)
	if err != nil {
		return err
	}
	r.Header.Set("Authorization", "Bearer "+c.token)
	r.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		r.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := c.client.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return err
	case resp.StatusCode/100 != 2:
		return fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, raw)
	case result == nil:
		return nil
	}
	return json.Unmarshal(raw, result)
}

// accountToken returns a token of a service account, by default for the API server.
func (c *kubeCluster) accountToken(account string, audiences ...string) (string, error) {
	var result struct{ Status struct{ Token string } }
	request := kubeObject{"spec": kubeObject{"audiences": audiences, "expirationSeconds": 4 * 3600}}
	err := c.call(http.MethodPost, "/api/v1/namespaces/default/serviceaccounts/"+account+"/token", request, &result)
	return result.Status.Token, err
}

// secret returns the data of a Secret.
func (c *kubeCluster) secret(name string) (map[string][]byte, error) {
	var secret struct{ Data map[string][]byte }
	err := c.call(http.MethodGet, "/api/v1/namespaces/default/secrets/"+name, nil, &secret)
	return secret.Data, err
}

// helm runs Helm against this cluster only.
func (c *kubeCluster) helm(args ...string) string {
	c.t.Helper()
	out, err := c.tryHelm(args...)
	if err != nil {
		c.t.Fatalf("helm %q: %v\n%s", args, err, out)
	}
	return out
}

func (c *kubeCluster) tryHelm(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 35*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "helm", args...)
	cmd.Env = []string{"HOME=" + c.dir, "KUBECONFIG=" + c.path("kubeconfig")}
	out, err := cmd.CombinedOutput()
	return string(out), err
}
