package peer

import (
	"context"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
)

func TestUnreachableNodeIsExplained(t *testing.T) {
	dial := func(err error) error {
		return errs.As("rpc.connect", errs.Unavailable, errs.As("trust.Dial", errs.Unavailable, &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", err)}))
	}
	for _, c := range []struct {
		err  error
		says string
	}{
		{dial(syscall.ECONNREFUSED), "connection refused at n:7000"},
		{dial(syscall.EHOSTUNREACH), "no route to n:7000"},
		{dial(syscall.ETIMEDOUT), "timed out waiting for n:7000"},
		{errs.Wrap("rpc.Call", context.DeadlineExceeded), "timed out waiting for n:7000"},
		{errs.E("rpc.connect", errs.Unavailable, "the peer's certificate is good from then to then, and the clock here says now"), "clock"},
		{errs.Wrap("rpc.Call", context.DeadlineExceeded), "MTU"},
		{dial(&net.DNSError{Name: "n", IsTimeout: true}), "DNS cannot resolve n:7000"},
		{nil, "not responded yet"},
	} {
		if got := describeUnreachable(c.err, "n:7000"); !strings.Contains(got, c.says) {
			t.Errorf("%v is described as %q, want %q", c.err, got, c.says)
		}
	}
}
