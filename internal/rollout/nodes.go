package rollout

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/outbound"
)

const (
	nodeTimeout     = 20 * time.Second
	maxNodeResponse = 1 << 20 // bytes
)

// Nodes queries the unsigned health endpoints of the pods. It is not safe for concurrent use.
type Nodes struct {
	port    string
	client  *http.Client
	schemes []string // The scheme that worked last comes first.
}

// NewNodes returns a Nodes for pods that listen on port, with or without TLS.
func NewNodes(port string) *Nodes {
	// A node's certificate is issued for its public names, not for the pod's address. As with the
	// kubelet's probes, it is not verified, and the requests contain no secrets.
	transport := outbound.NewTransport(outbound.Options{TLS: &tls.Config{InsecureSkipVerify: true}, HTTP1: true})
	transport.DisableKeepAlives = true
	return &Nodes{port: port, client: &http.Client{Transport: transport, Timeout: nodeTimeout}, schemes: []string{"http", "https"}}
}

// Serving implements Cluster.
func (n *Nodes) Serving(ctx context.Context, p Pod) bool {
	status, _, err := n.get(ctx, p, "/-/ready")
	return err == nil && status == http.StatusOK
}

// CanStop implements Cluster. It queries the first pod.
func (n *Nodes) CanStop(ctx context.Context, pods []Pod, name string) error {
	if len(pods) == 0 {
		return errors.New("there are no pods")
	}
	status, body, err := n.get(ctx, pods[0], "/-/can-stop?node="+url.QueryEscape(name))
	if err != nil {
		return err
	}

	var check struct {
		Safe    bool
		Reasons []string
	}
	if json.Unmarshal(body, &check) == nil && status == http.StatusOK && check.Safe {
		return nil
	}
	if len(check.Reasons) == 0 {
		return fmt.Errorf("pod %s responded with status %d; run `ostraka admin node can-stop` for the reason", pods[0].Name, status)
	}
	return errors.New(strings.Join(check.Reasons, "; "))
}

// get sends a request to a pod. It tries both schemes, because a rollout can turn TLS on or off.
func (n *Nodes) get(ctx context.Context, p Pod, path string) (status int, body []byte, err error) {
	if p.IP == "" {
		return 0, nil, fmt.Errorf("pod %s has no address", p.Name)
	}
	for range n.schemes {
		status, body, err = n.fetch(ctx, n.schemes[0]+"://"+net.JoinHostPort(p.IP, n.port)+path)
		if err == nil && status != http.StatusBadRequest { // A TLS server responds to plain HTTP with 400.
			return status, body, nil
		}
		slices.Reverse(n.schemes)
	}
	return 0, nil, fmt.Errorf("pod %s does not respond on port %s; check that no NetworkPolicy blocks traffic from the rollout controller to that pod", p.Name, n.port)
}

func (n *Nodes) fetch(ctx context.Context, target string) (status int, body []byte, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return 0, nil, err
	}
	resp, err := n.client.Do(r)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(io.LimitReader(resp.Body, maxNodeResponse))
	return resp.StatusCode, body, err
}
