// Package rollout restarts the pods of the Helm chart one at a time, each only when the cluster
// reports that the pod's node can stop. See docs/internals/decisions/0030-rollouts-on-kubernetes.md.
//
// The StatefulSets use the OnDelete update strategy, so a pod changes only when it is deleted. The
// controller derives every decision from the current state, and can be restarted at any time. It
// has no Ostraka credentials, and reads no Kubernetes Secrets.
package rollout

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

const (
	pollInterval = 2 * time.Second
	// recheckInterval is the time between safety checks while nothing changes.
	recheckInterval = 20 * time.Second
	// budgetDelay is the time that Kubernetes gets to notice that the controller is not ready, and
	// to stop evicting pods, before the controller deletes one.
	budgetDelay = 10 * time.Second
)

// Pod is the state of one node's pod. The pod's name is also the node's name.
type Pod struct {
	Name, UID, IP string
	Outdated      bool // The pod was created from an earlier template.
	Ready         bool
	Terminating   bool
	Restarts      int
}

// Workload provides the pods. *StatefulSets implements it.
type Workload interface {
	// Pods returns all pods. It returns an error if any is missing.
	Pods(ctx context.Context) ([]Pod, error)
	Delete(ctx context.Context, p Pod) error
}

// Cluster queries the Ostraka nodes. *Nodes implements it.
type Cluster interface {
	// Serving reports whether a pod passes its readiness check now.
	Serving(ctx context.Context, p Pod) bool
	// CanStop returns nil if the named node can stop. If name is empty, it checks every node.
	CanStop(ctx context.Context, pods []Pod, name string) error
}

// Controller replaces outdated pods.
//
// It also serves a readiness check, which passes if all pods are up to date and any one node can
// stop. The controller's pod counts toward the PodDisruptionBudget of the nodes, so Kubernetes
// evicts no node while this check fails.
type Controller struct {
	Workload Workload
	Cluster  Cluster
	Logger   *slog.Logger

	blocked atomic.Pointer[string] // why the check fails; empty if it passes; nil before the first pass

	// Only Run uses the fields below.
	settled   []Pod     // the pods at the last successful check, or nil if a later one failed
	settledAt time.Time // time of the last successful check
	readyAt   time.Time // the last time that the readiness check was known to pass
}

// Run replaces outdated pods until ctx is done.
func (c *Controller) Run(ctx context.Context) {
	c.readyAt = time.Now() // A previous controller may have been ready until now.
	for {
		reason := ""
		if err := c.step(ctx); err != nil {
			reason, c.settled = describe(err), nil
		}
		if ctx.Err() != nil {
			return
		}
		last := c.blocked.Swap(&reason)
		if reason == "" || last != nil && *last == "" {
			c.readyAt = time.Now()
		}
		switch {
		case last != nil && *last == reason:
		case reason == "":
			c.Logger.Info("all pods are up to date, and it is safe to stop any one node")
		default:
			c.Logger.Info("waiting", "reason", reason)
		}
		if !retry.Sleep(ctx, pollInterval) {
			return
		}
	}
}

// step deletes at most one pod. It returns nil if nothing remains to be done, and otherwise what the
// rollout waits for.
func (c *Controller) step(ctx context.Context) error {
	pods, err := c.Workload.Pods(ctx)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(pods, func(p Pod) bool { return p.Terminating }); i >= 0 {
		return fmt.Errorf("pod %s is stopping", pods[i].Name)
	}
	// An outdated pod that is already down cannot make anything worse. Replacing it first lets a
	// rollback repair a pod that failed to start.
	for _, p := range pods {
		if p.Outdated && !p.Ready && !c.Cluster.Serving(ctx, p) {
			return c.replace(ctx, p)
		}
	}
	if i := slices.IndexFunc(pods, func(p Pod) bool { return !p.Ready }); i >= 0 {
		return fmt.Errorf("pod %s is not ready", pods[i].Name)
	}
	next := slices.IndexFunc(pods, func(p Pod) bool { return p.Outdated })
	if next < 0 {
		return c.checkSettled(ctx, pods)
	}
	if c.settled != nil || time.Since(c.readyAt) < budgetDelay {
		return fmt.Errorf("pod %s is outdated", pods[next].Name)
	}
	if err := c.Cluster.CanStop(ctx, pods, pods[next].Name); err != nil {
		return fmt.Errorf("pod %s cannot stop yet: %s", pods[next].Name, describe(err))
	}
	// The check takes time, so make sure that no pod has changed since it began.
	if now, err := c.Workload.Pods(ctx); err != nil || !slices.Equal(now, pods) {
		return fmt.Errorf("the pods changed while the controller was checking whether pod %s can stop", pods[next].Name)
	}
	return c.replace(ctx, pods[next])
}

// replace deletes a pod, which its StatefulSet then recreates. It never returns nil.
func (c *Controller) replace(ctx context.Context, p Pod) error {
	if err := c.Workload.Delete(ctx, p); err != nil {
		return err
	}
	c.Logger.Info("deleted an outdated pod", "pod", p.Name, "was_ready", p.Ready)
	return fmt.Errorf("pod %s is stopping", p.Name)
}

// checkSettled returns nil if any one node can stop.
func (c *Controller) checkSettled(ctx context.Context, pods []Pod) error {
	if slices.Equal(pods, c.settled) && time.Since(c.settledAt) < recheckInterval {
		return nil
	}
	if err := c.Cluster.CanStop(ctx, pods, ""); err != nil {
		return fmt.Errorf("it is not yet safe to stop a node: %s", describe(err))
	}
	c.settled, c.settledAt = pods, time.Now()
	return nil
}

// ServeHTTP serves the readiness check, in the format that `ostraka health` reads.
func (c *Controller) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	status, body := http.StatusOK, map[string]string{"status": "ready"}
	if reason := c.blocked.Load(); reason == nil || *reason != "" {
		status, body["status"] = http.StatusServiceUnavailable, "not ready"
		if reason != nil {
			body["reason"] = *reason
		}
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // The client may have disconnected.
}

// describe returns an error's text for the log.
func describe(err error) string {
	if e, ok := err.(*errs.Error); ok && e.Err == nil {
		return e.Msg
	}
	return err.Error()
}
