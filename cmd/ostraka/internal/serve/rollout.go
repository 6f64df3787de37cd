//go:build linux || darwin

package serve

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/kube"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/rollout"
)

// chartPort is the port on which the nodes of the Helm chart listen.
const chartPort = "9000"

// RolloutCommand is the rollout controller of the Helm chart.
func RolloutCommand(p cli.Process) *cobra.Command {
	var sets rollout.StatefulSets
	var secret string
	c := &cobra.Command{
		Use:    "rollout --namespace NAMESPACE STATEFULSET...",
		Short:  "Restart the outdated pods of a Helm release, one node at a time",
		Args:   cobra.MinimumNArgs(1),
		Hidden: true,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if sets.API, err = kube.New(kube.Address(p.Environ), kube.AccountDir); err != nil {
				return err
			}
			sets.Names = args
			address := cmp.Or(p.Getenv(config.EnvPrefix+"ADDRESS"), ":"+chartPort) // `ostraka health` reads the same variable.
			return runRollout(cmd.Context(), &sets, address, secret, slog.New(slog.NewTextHandler(p.Stderr, nil)))
		},
	}
	c.Flags().StringVar(&sets.Namespace, "namespace", "default", "`NAMESPACE` of the release")
	c.Flags().StringVar(&secret, "create-secret", "", "`NAME` of a Secret to create with a random cluster secret, unless that Secret already exists")
	return c
}

// runRollout runs the controller and serves its readiness check until ctx is done.
func runRollout(ctx context.Context, sets *rollout.StatefulSets, address, secret string, log *slog.Logger) error {
	controller := &rollout.Controller{Workload: sets, Cluster: rollout.NewNodes(chartPort), Logger: log}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return errs.As("rollout", errs.Unavailable, err)
	}
	server := &http.Server{Handler: controller, ReadHeaderTimeout: 10 * time.Second}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) }) // If serving fails, the readiness probe reports it.
	defer serving.Wait()
	defer server.Close()
	for secret != "" {
		err := sets.CreateSecret(ctx, secret)
		if err == nil {
			break
		}
		log.Warn("failed to create the cluster secret; will retry", "secret", secret, "err", err)
		if !retry.Sleep(ctx, 5*time.Second) {
			return nil
		}
	}
	controller.Run(ctx)
	return nil
}
