package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/user"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
)

// Process gives commands access to their environment, so that tests can replace it.
type Process struct {
	Name           string // The name under which the program was started.
	Version        string // The version of the program.
	Args           []string
	Environ        []string
	Stdin          io.Reader // If nil, commands never prompt.
	Stdout, Stderr io.Writer
	// Hangups, if set, redirects SIGHUP to the returned channel. Otherwise SIGHUP terminates the
	// process.
	Hangups func() <-chan os.Signal
	Tune    func() // Tune, if set, configures the Go runtime for a server.
	Config  string // The packaged service's configuration file, if any.
	// Home, if set, returns the home directory from the user database. Service managers often do not
	// set $HOME.
	Home func() string
	// After Interrupted is called, another signal terminates the process immediately.
	Interrupted func()
	Notify      func(state string) // Notify, if set, reports the state to the service manager.
	// Terminal, if set, reports whether stdin and stdout are a terminal, and its width.
	Terminal     func() (width int, ok bool)
	PollInterval time.Duration // Progress polling interval. If zero, the default applies.
	// DialNode, if set, replaces the operating system's network for connections to a node's address.
	DialNode func(ctx context.Context, network, address string) (net.Conn, error)
	// CompletionTimeout limits the queries of a shell completion. If zero, the default applies.
	CompletionTimeout time.Duration
}

// Getenv returns the value of a variable in p.Environ.
func (p Process) Getenv(name string) string {
	for i := len(p.Environ) - 1; i >= 0; i-- {
		if e := p.Environ[i]; len(e) > len(name) && e[len(name)] == '=' && e[:len(name)] == name {
			return e[len(name)+1:]
		}
	}
	return ""
}

// WithUser adds the process's user and the path to an error that is caused by missing operating system
// permissions. It returns other errors unchanged.
func WithUser(err error) error {
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	text := adminapi.Explain(err)
	name := fmt.Sprint(os.Getuid()) // Containers often have no user database.
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	if denied := (*fs.PathError)(nil); errors.As(err, &denied) && !strings.Contains(text, denied.Path) {
		text += " for " + denied.Path
	}
	return errs.E("ostraka", errs.KindOf(err), text+" (running as user "+name+")")
}
