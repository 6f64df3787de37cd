package recovery

import (
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/duration"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/wallclock"
)

func clockCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	status := &cobra.Command{
		Use: "status", Short: "Show the system time and the time of the Object Lock clock",
		Args: cli.Exactly(0, "status takes no argument"), Example: "  ostraka admin clock status",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "clock"}, asJSON, printClock)
		},
	}
	return cli.Group("clock", "Check the clocks, and recover from a wrong one",
		cli.JSONFlag(status, &asJSON), confirmJumpCommand(p, e), setBackCommand(p, e), admitReplicasCommand(p, e))
}

func confirmJumpCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, sure, dryRun bool
	c := &cobra.Command{
		Use: "confirm-jump", Short: "Let lifecycle rules follow the system clock after a long jump or downtime",
		Long: `Confirms that the system clock is right, after it has jumped ahead by more than an hour, or the server
was off for more than 30 days. Until then, lifecycle rules ignore that period. The command shows the
effect first.

Check the system clocks before you confirm. If they are ahead, lifecycle rules delete objects early.`,
		Args:    cli.Exactly(0, "confirm-jump takes no argument"),
		Example: "  ostraka admin clock confirm-jump --dry-run\n  ostraka admin clock confirm-jump",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var clock adminapi.Clock
			raw, err := e.Send(cmd.Context(), cli.Request{Method: http.MethodGet, Path: "clock"}, &clock)
			switch {
			case err != nil:
				return err
			case clock.Problem != "":
				return errs.E("admin", errs.Precondition, cli.OneLine(clock.Problem)+"; correct the clock first")
			case asJSON && (dryRun || clock.LifecycleDelay == 0):
				_, err = p.Stdout.Write(raw)
				return err
			case !asJSON:
				printConfirmJump(p.Stdout, &clock)
			}
			if dryRun || clock.LifecycleDelay == 0 {
				return nil
			}

			if err := p.MayGoOn(sure, asJSON); err != nil {
				return err
			}
			if err := p.Ask(sure); err != nil {
				return err
			}
			q := adminapi.ConfirmJumpRequest{Time: clock.Time}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "clock/confirm-jump", Body: q}, asJSON, printClock)
		},
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show the effect, and change nothing")
	c.Flags().BoolVarP(&sure, "yes", "y", false, "do not ask for confirmation")
	return cli.JSONFlag(c, &asJSON)
}

func printConfirmJump(w io.Writer, c *adminapi.Clock) {
	if c.LifecycleDelay == 0 {
		fmt.Fprintln(w, "lifecycle rules follow the system clock, so there is nothing to confirm")
		return
	}
	fmt.Fprintf(w, "This moves the time of lifecycle rules forward by %s, to %s.\n", lifecycleDelay(c), cli.Moment(&c.Time))
	fmt.Fprintln(w, "Their next run deletes the objects that are due by then. If that time is too late, they are deleted early.")
}

func lifecycleDelay(c *adminapi.Clock) string {
	return wallclock.Format(time.Duration(c.LifecycleDelay) * time.Second)
}

func setBackCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, sure, dryRun bool
	c := &cobra.Command{
		Use: "set-back", Short: "Set the Object Lock clock back to the system time",
		Long: `Sets the Object Lock clock back to the system time, after a fast system clock has started it in the
future. The command shows the effect first. It changes no retain-until date, and ends no lock.

Check the system clocks before you confirm. If they are behind, every retention lasts longer by that
error, and no command moves the Object Lock clock forward again.`,
		Args:    cli.Exactly(0, "set-back takes no argument"),
		Example: "  ostraka admin clock set-back --dry-run\n  ostraka admin clock set-back",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var clock adminapi.Clock
			raw, err := e.Send(cmd.Context(), cli.Request{Method: http.MethodGet, Path: "clock"}, &clock)
			switch {
			case err != nil:
				return err
			case clock.Problem != "":
				return errs.E("admin", errs.Precondition, cli.OneLine(clock.Problem)+"; correct the clock first")
			case asJSON && (dryRun || clock.LockTimeAhead == 0):
				_, err = p.Stdout.Write(raw)
				return err
			case !asJSON:
				printSetBack(p.Stdout, &clock)
			}
			if dryRun || clock.LockTimeAhead == 0 {
				return nil
			}

			if err := p.MayGoOn(sure, asJSON); err != nil {
				return err
			}
			if err := p.Ask(sure); err != nil {
				return err
			}
			q := adminapi.SetBackRequest{Seconds: clock.LockTimeAhead}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "clock/set-back", Body: q}, asJSON, printClock)
		},
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show the effect, and change nothing")
	c.Flags().BoolVarP(&sure, "yes", "y", false, "do not ask for confirmation")
	return cli.JSONFlag(c, &asJSON)
}

func printSetBack(w io.Writer, c *adminapi.Clock) {
	if c.LockTimeAhead == 0 {
		fmt.Fprintln(w, "the Object Lock clock is not ahead, so there is nothing to set back")
		return
	}
	fmt.Fprintf(w, "This sets the Object Lock clock back by %s, from %s to %s.\n", lockTimeLead(c), cli.Moment(c.LockTime), cli.Moment(&c.Time))
	fmt.Fprintln(w, "If the second time is too early, all retentions will last longer by that error. This cannot be undone.")
	fmt.Fprintf(w, "Versions keep their retain-until dates, which are all before %s.\n", cli.Moment(c.RetainedUntil))
}

func lockTimeLead(c *adminapi.Clock) string {
	return wallclock.Format(time.Duration(c.LockTimeAhead) * time.Second)
}

func admitReplicasCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var upTo, period string
	c := &cobra.Command{
		Use: "admit-replicas BUCKET", Short: "Let a bucket receive replicas that are dated in the future",
		Long: `Lets a bucket receive the versions that a fast clock at another site has dated in the future. Run it
at the destination, after you have corrected that clock. The error in the source's replication status
shows the date to admit. Keys that were admitted keep replicating after the admission has expired.

During the admission, every sender that may replicate into the bucket can date versions up to that
date, and so place them above later versions from other sites.`,
		Args: cli.Exactly(1, "missing argument: bucket name"),
		Example: "  ostraka admin clock admit-replicas photos --up-to 2031-05-01\n" +
			"  ostraka admin clock admit-replicas photos --for 0",
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := cli.ParseBucket(cmd, args[0])
			if err != nil {
				return err
			}
			q, err := parseAdmission(name, upTo, period)
			if err != nil {
				return err
			}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "clock/admit-replicas", Body: q}, asJSON, printClock)
		},
	}
	c.Flags().StringVar(&upTo, "up-to", "", "latest `DATE` to admit, such as 2031-05-01, in UTC")
	c.Flags().StringVar(&period, "for", "1d", "`DURATION` of the admission, up to 7d; 0 ends it")
	return cli.JSONFlag(c, &asJSON)
}

func parseAdmission(bucket, upTo, period string) (adminapi.AdmitReplicasRequest, error) {
	q := adminapi.AdmitReplicasRequest{Bucket: bucket}
	if period == "0" {
		if upTo != "" {
			return q, errs.E("admin", errs.Invalid, "--for 0 ends the admission, and takes no --up-to")
		}
		return q, nil
	}
	length, err := duration.Parse(period)
	if err != nil || length < time.Second {
		return q, errs.E("admin", errs.Invalid, fmt.Sprintf("invalid --for %q: expected a duration such as 2h or 3d", period))
	}
	q.Seconds = int64(length / time.Second)
	if q.UpTo, err = time.Parse(time.DateOnly, upTo); err != nil {
		return q, errs.E("admin", errs.Invalid, "--up-to must be a date such as 2031-05-01")
	}
	return q, nil
}

func printClock(w io.Writer, c *adminapi.Clock) error {
	t := cli.Table(w)
	fmt.Fprintf(t, "system time\t%s\n", cli.Moment(&c.Time))
	if c.Problem != "" {
		fmt.Fprintf(t, "problem\t%s\n", c.Problem)
	}
	switch {
	case c.LockTime == nil:
		fmt.Fprintln(t, "lock time\tnot started")
	case c.LockTimeAhead > 0:
		fmt.Fprintf(t, "lock time\t%s, %s ahead\n", cli.Moment(c.LockTime), lockTimeLead(c))
	default:
		fmt.Fprintf(t, "lock time\t%s\n", cli.Moment(c.LockTime))
	}
	if c.LifecycleDelay > 0 {
		fmt.Fprintf(t, "lifecycle time\t%s behind\n", lifecycleDelay(c))
	}
	for _, a := range c.Admissions {
		fmt.Fprintf(t, "bucket %s\tadmits replicas dated up to %s, until %s\n", a.Bucket, cli.Moment(&a.UpTo), cli.Moment(&a.Expires))
	}
	return t.Flush()
}
