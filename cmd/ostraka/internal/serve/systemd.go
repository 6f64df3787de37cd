//go:build linux || darwin

package serve

import (
	"fmt"
	"os/user"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

// packagedConfig is the configuration file that deploy/systemd/ostraka.service uses.
const packagedConfig = "/etc/ostraka/ostraka.yaml"

// AsService adds SIGHUP handling, systemd notification and the packaged configuration file to p.
func AsService(p cli.Process) cli.Process {
	p.Hangups, p.Notify, p.Config, p.Tune = hangups, notifySystemd, packagedConfig, tuneScheduler
	p.Home = homeDirectory
	return p
}

// homeDirectory returns the current user's home directory, or "" if the user database has none.
func homeDirectory() string {
	account, err := user.Current()
	if err != nil {
		return ""
	}
	return account.HomeDir
}

// The states that notifySystemd reports.
const (
	ready    = daemon.SdNotifyReady
	stopping = daemon.SdNotifyStopping
)

// waiting returns the state of a server that is waiting for its drives. It extends the start timeout,
// because a restart would postpone the alert.
func waiting(reason string) string {
	const extension = 15 * time.Minute
	return fmt.Sprintf("STATUS=%s\nEXTEND_TIMEOUT_USEC=%d", cli.SingleLine.Replace(reason), extension.Microseconds())
}

// notifySystemd reports the service state if systemd started the process with Type=notify, and
// otherwise does nothing. See sd_notify(3).
func notifySystemd(state string) {
	daemon.SdNotify(false, state) // A lost notification does not affect the server.
}

func notifyState(p cli.Process, state string) {
	if p.Notify != nil {
		p.Notify(state)
	}
}
