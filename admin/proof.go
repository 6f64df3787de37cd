package admin

import (
	"context"
	"net/http"
	"regexp"
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
)

// While an undo window is strict, credentials alone must not be enough to destroy its versions or to
// admit a node. The requests in proofrules.go then also need proof that the caller can read a server's
// drives. The address of a connection is never such a proof, because proxies connect from loopback.

// ServerProof verifies proofs of access to this server. It is safe for concurrent use.
type ServerProof interface {
	// Verify reports whether the header of a request with a valid signature contains a proof.
	Verify(h http.Header) bool
	// WhyRequired completes the sentence "Proof is required because", or returns "" if it is not.
	WhyRequired(ctx context.Context) string
	// Drive returns the path of a drive that has the server's token, or "" if none has it.
	Drive() string
}

type (
	provenKey  struct{}
	proofOfKey struct{}
)

// WithProof returns the context for a request whose proof a storage node has verified.
func WithProof(ctx context.Context) context.Context { return context.WithValue(ctx, provenKey{}, true) }

// HasProof reports whether the caller of a POST request has proved access to a server.
func HasProof(ctx context.Context) bool { return ctx.Value(provenKey{}) != nil }

// proofCheck decides whether one request may proceed without a proof.
type proofCheck struct {
	h    *Handler
	path string
}

// withProofCheck verifies the proof of a POST request, and prepares it for checkProof and RequireProof.
func (h *Handler) withProofCheck(r *http.Request, signed *auth.Request, x Route) *http.Request {
	if h.Proof == nil {
		return r
	}
	ctx := context.WithValue(r.Context(), proofOfKey{}, proofCheck{h, x.Path})
	if !signed.Presigned && h.Proof.Verify(r.Header) {
		ctx = WithProof(ctx)
	}
	return r.WithContext(ctx)
}

// checkProof returns an error if the request with the given body needs a proof, and has none. It runs
// after the body has arrived, so that a slow request cannot outlast the start of a strict window.
func checkProof(ctx context.Context, body any) error {
	c, ok := ctx.Value(proofOfKey{}).(proofCheck)
	if !ok || HasProof(ctx) {
		return nil
	}
	command := []string{"..."} // A route without a rule is treated as dangerous.
	if rule, ok := proofRules()[c.path]; ok {
		command = rule(body)
	}
	if command == nil {
		return nil
	}
	if why := c.h.Proof.WhyRequired(ctx); why != "" {
		return c.refuse(", because "+why, command)
	}
	return nil
}

// RequireProof returns an error of kind Denied unless the caller of a POST request has proved access to
// a server, whether or not a window is strict. command holds the arguments of `ostraka admin` that send
// the request.
func RequireProof(ctx context.Context, command ...string) error {
	if HasProof(ctx) {
		return nil
	}
	c, ok := ctx.Value(proofOfKey{}).(proofCheck)
	if !ok {
		return errs.E("admin.RequireProof", errs.Denied, "this operation requires proof of access to a server: run it on a storage node")
	}
	return c.refuse("", command)
}

// refuse returns the error for a request without a proof.
func (c proofCheck) refuse(because string, command []string) error {
	where := "the server"
	if self := c.h.ownNode(); self.Name != "" {
		where = "node " + self.Name
	}
	drive := c.h.Proof.Drive()
	msg := "this operation requires proof of access to a server" + because + ". "
	if drive == "" {
		drive = "DRIVE"
		msg += "No drive of " + where + " could store its token: make one writable, or use another node. "
	}
	line := append([]string{"ostraka", "admin"}, command...)
	line = append(line, "--server-drive", drive)
	for i, argument := range line {
		line[i] = shellWord(argument)
	}
	msg += "Log in to " + where + " as a user who can read its drives, and run `" + strings.Join(line, " ") +
		"`. Send it to that server's own address, not to a load balancer or gateway"
	return errs.E("admin.Serve", errs.Denied, msg)
}

var plainWord = regexp.MustCompile(`^[\w./:=@+-]+$`)

// shellWord returns text as one argument of a shell command.
func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// StrictWindowAdvice returns the steps that an operator must take after enabling the first strict undo
// window, because secrets from before that time still work.
func StrictWindowAdvice(inCluster bool) []string {
	advice := []string{
		"Commands that can destroy data or admit a node must now run on a server. Replace remote backup scripts with automatic backups.",
	}
	if !inCluster {
		return append(advice, "Earlier backups of the control plane still contain its secrets, so keep them safe.")
	}
	return append(advice,
		"The window does not protect against earlier backups, cluster secrets or gateways. "+
			"Run `ostraka admin node list`, and remove the nodes and gateways that you do not know.",
		"Then run these commands on a node: `ostraka admin cluster rotate secret --file FILE`, "+
			"`ostraka admin cluster rotate authority --now` and `ostraka admin cluster rotate gossip-key`. Copy the new secret to all machines.")
}

// hasStrictWindow reports whether any bucket has a strict undo window.
func (h *Handler) hasStrictWindow() bool {
	return h.AllBuckets != nil && bucket.HasStrictUndoWindow(h.AllBuckets())
}
