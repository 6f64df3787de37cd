package trust

import (
	"context"
	"crypto/ecdsa"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// The supported versions of the join protocol.
const (
	oldestJoin = 1
	newestJoin = oldestJoin + upgrade.Version
)

// JoinFor returns the oldest version of the join protocol that implies support for the given
// cluster version. All protocol versions have the same messages. The version only indicates which
// cluster version the joining process supports.
func JoinFor(version uint64) byte { return oldestJoin + byte(version) }

// Messages of the join protocol; see the package doc.
const (
	msgHello    = 1
	msgWelcome  = 2
	msgRequest  = 3
	msgGrant    = 4
	msgRejected = 5
)

// Limits of the join protocol.
const (
	joinTime     = 15 * time.Second // timeout for one attempt at one address
	maxRequest   = 8 << 10          // bytes per message from a joiner
	maxGrant     = 256 << 10        // bytes per message from a member
	maxText      = 512              // bytes of rejection text
	maxAddresses = 1024             // addresses per grant; keeps a grant below maxGrant
	maxAddress   = 128              // bytes per address
	exporterName = "EXPORTER-ostraka-join"
	labelJoiner  = "ostraka join joiner"
	labelMember  = "ostraka join member"
)

// Applicant is a process that has proved that it knows the secret, and asks to join the cluster.
type Applicant struct {
	Node   [16]byte
	Full   bool // The process has drives and requests the full state.
	Remote net.Addr
	// Version is the negotiated version of the join protocol.
	Version byte
}

// Request holds the parameters of Join.
type Request struct {
	Addresses []string // node addresses (host:port) of members; tried in this order
	Secret    Secret
	Node      [16]byte // node ID of this process
	// Full is true if this process has drives. It then needs the full trust state, including the CA
	// keys, so that it can start without other nodes.
	Full bool

	Dial   DialFunc         // defaults to that of a net.Dialer
	Now    func() time.Time // defaults to time.Now
	Logger *slog.Logger     // If nil, logs are discarded.
}

// Grant is the result of a successful join.
type Grant struct {
	State       *State           // full or public, as requested
	Certificate *tls.Certificate `json:"-"` // this process's certificate and key
	Addresses   []string         // gossip addresses (host:port) returned by the member's Config.Admit
}

// Format implements fmt.Formatter without printing any key.
func (g Grant) Format(f fmt.State, _ rune) {
	fmt.Fprintf(f, "grant of %v, addresses %q", g.State, g.Addresses)
}

// LogValue implements slog.LogValuer without printing any key.
func (g Grant) LogValue() slog.Value { return slog.StringValue(fmt.Sprint(g)) }

// Join tries each address once, in order, until a member grants the request. The caller is
// responsible for retries. The error is of kind Denied if a member has a different secret or
// rejects the node, Busy if a member has seen too many failed attempts from this host, and
// Unavailable otherwise. It wraps the error from each address.
func Join(ctx context.Context, r Request) (*Grant, error) {
	const op = "trust.Join"
	switch {
	case r.Secret.IsZero():
		return nil, errs.E(op, errs.Invalid, "joining a cluster requires the cluster secret")
	case len(r.Addresses) == 0:
		return nil, errs.E(op, errs.Invalid, "joining a cluster requires the address of one of its nodes")
	case r.Node == [16]byte{}:
		return nil, errs.E(op, errs.Invalid, "the node ID must not be zero")
	}
	if r.Now == nil {
		r.Now = time.Now
	}
	if r.Logger == nil {
		r.Logger = slog.New(slog.DiscardHandler)
	}
	key, err := newKey()
	if err != nil {
		return nil, errs.As(op, errs.Internal, err)
	}
	kind := errs.Unavailable
	var all []error
	for _, address := range r.Addresses {
		g, err := r.joinAt(ctx, address, key)
		if err == nil {
			return g, nil
		}
		if ctx.Err() != nil {
			return nil, errs.As(op, errs.KindOf(ctx.Err()), err)
		}
		r.Logger.Info("failed to join the cluster", "address", address, "err", err)
		// The most severe error determines the kind of the returned error. Denied outranks Busy and
		// Unavailable, because a rejection is permanent.
		if k := errs.KindOf(err); k == errs.Denied || k == errs.Busy && kind != errs.Denied {
			kind = k
		}
		all = append(all, fmt.Errorf("%s: %w", address, err))
	}
	err = errors.Join(all...)
	return nil, &errs.Error{Op: op, Kind: kind, Msg: joinText(kind, all), Err: err}
}

// joinText returns the error message for the operator.
func joinText(kind errs.Kind, all []error) string {
	for _, err := range all {
		if errs.KindOf(err) == kind {
			return "failed to join the cluster: " + errs.Public(err)
		}
	}
	return "failed to join the cluster: no member responds"
}

// joinAt joins through the member at one address.
func (r *Request) joinAt(ctx context.Context, address string, key *ecdsa.PrivateKey) (*Grant, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTime)
	defer cancel()
	conn, hangUp, err := dialJoin(ctx, r.Dial, address)
	if err != nil {
		return nil, err
	}
	defer hangUp()
	cluster, err := r.authenticate(conn)
	if err != nil {
		return nil, err
	}
	return r.apply(conn, cluster, key)
}

// dialJoin opens a connection for the join protocol. It is closed once ctx is done or hangUp is called.
func dialJoin(ctx context.Context, dial DialFunc, address string) (conn *tls.Conn, hangUp func(), err error) {
	const op = "trust.joinAt"
	raw, err := dial.connect(ctx, address)
	if err != nil {
		return nil, nil, errs.As(op, errs.Unavailable, err)
	}
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	hangUp = func() {
		stop()
		raw.Close()
	}
	conn = tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{JoinProtocol},
		// There is no CA to verify the chain with yet. The proof of the secret, which is bound to
		// this channel, authenticates the peer instead.
		InsecureSkipVerify:     true,
		SessionTicketsDisabled: true,
		VerifyConnection:       negotiated,
	})
	if err := conn.HandshakeContext(ctx); err != nil {
		hangUp()
		return nil, nil, errs.As(op, errs.Unavailable, err)
	}
	return conn, hangUp, nil
}

// authenticate proves to the member that this process knows the secret, and verifies the member's
// proof. It returns the cluster ID.
func (r *Request) authenticate(conn *tls.Conn) (cluster [16]byte, err error) {
	p, typ, body, err := sendHello(conn, r.Secret)
	if err != nil {
		return cluster, err
	}
	return p.checkWelcome(typ, body)
}

// sendHello proves that this process knows the secret, and returns the peer's response.
func sendHello(conn *tls.Conn, secret Secret) (p *prover, typ byte, body []byte, err error) {
	const op = "trust.greet"
	if p, err = newProver(conn, secret.verifier()); err != nil {
		return nil, 0, nil, errs.As(op, errs.Internal, err)
	}
	hello := []byte{oldestJoin, newestJoin}
	hello = append(hello, p.proof(labelJoiner, hello)...)
	if err := writeMessage(conn, msgHello, hello); err != nil {
		return nil, 0, nil, errs.As(op, errs.Unavailable, err)
	}
	typ, body, err = readMessage(conn, maxRequest)
	return p, typ, body, errs.As(op, errs.Unavailable, err)
}

// isHello reports whether a message is a hello with a valid proof.
func (p *prover) isHello(typ byte, body []byte) bool {
	return typ == msgHello && len(body) == 2+sha256.Size && hmac.Equal(body[2:], p.proof(labelJoiner, body[:2]))
}

var errNotAuthenticated = errs.E("trust.greet", errs.Denied,
	"the process at that address does not have the cluster secret, or the connection is being intercepted")

// checkWelcome authenticates a member's response to a hello, and returns the cluster ID.
func (p *prover) checkWelcome(typ byte, body []byte) (cluster [16]byte, err error) {
	const op = "trust.greet"
	if typ == msgRejected {
		// The sender is unauthenticated, so use only the error kind and ignore the text.
		rd := reader{b: body}
		return cluster, unauthenticatedRejection(errs.Kind(rd.byte()))
	}
	rd := reader{b: body}
	version := rd.byte()
	copy(cluster[:], rd.take(16))
	proof := rd.take(sha256.Size)
	if typ != msgWelcome || rd.bad || len(rd.b) != 0 {
		return cluster, errs.E(op, errs.Unavailable, "the process at that address is not a member of a cluster")
	}
	if !hmac.Equal(proof, p.proof(labelMember, body[:1+16])) {
		return cluster, errNotAuthenticated
	}
	if version < oldestJoin || version > newestJoin {
		return cluster, errs.E(op, errs.Unsupported, "the node at the join address uses an unsupported version of the join protocol")
	}
	return cluster, nil
}

// unauthenticatedRejection returns the error for a rejection from a member that is not yet
// authenticated.
func unauthenticatedRejection(kind errs.Kind) error {
	const op = "trust.greet"
	switch kind {
	case errs.Denied:
		return errs.E(op, kind, "the cluster secret was rejected: it does not match this cluster's secret")
	case errs.Busy:
		return errs.E(op, kind, "too many concurrent or failed join attempts from this address; wait a minute")
	case errs.Unsupported:
		return errs.E(op, kind, "the node at the join address is a gateway or uses an unsupported version of the join protocol; join through a storage node")
	}
	return errs.E(op, errs.Unavailable, "the node at the join address is temporarily unavailable")
}

// apply sends the join request, and validates the certificate and the trust state that the member
// returns.
func (r *Request) apply(conn *tls.Conn, cluster [16]byte, key *ecdsa.PrivateKey) (*Grant, error) {
	const op = "trust.apply"
	csr, err := request(r.Node, key)
	if err != nil {
		return nil, errs.As(op, errs.Internal, err)
	}
	if err := writeMessage(conn, msgRequest, appendRequest(nil, r.Node, r.Full, csr)); err != nil {
		return nil, errs.As(op, errs.Unavailable, err)
	}
	typ, body, err := readMessage(conn, maxGrant)
	if err != nil {
		return nil, errs.As(op, errs.Unavailable, err)
	}
	if typ == msgRejected {
		return nil, decodeRejection(body)
	}
	der, encoded, addresses, ok := parseGrant(body)
	if typ != msgGrant || !ok {
		return nil, errs.E(op, errs.Unavailable, "cannot parse the response to the join request")
	}
	state, err := Decode(encoded)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	cert, err := certificate(der, key)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	return r.accept(conn, &Grant{State: state, Certificate: cert, Addresses: addresses}, cluster)
}

// decodeRejection decodes a rejection from an authenticated member.
func decodeRejection(body []byte) error {
	const op = "trust.apply"
	rd := reader{b: body}
	kind := errs.Kind(rd.byte())
	text := rd.take(int(rd.uint16()))
	if rd.bad || len(rd.b) != 0 || len(text) > maxText {
		return errs.E(op, errs.Unavailable, "cannot parse the error response to the join request")
	}
	return errs.E(op, kind, "the cluster rejected the join request: "+string(text))
}

// appendGrant appends the body of a grant. It omits addresses that do not fit, which the joiner
// learns through gossip.
func appendGrant(b, der, state []byte, addresses []string) []byte {
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(der))), der...)
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(state))), state...)
	var fit []string
	for _, a := range addresses {
		if len(a) > 0 && len(a) <= maxAddress && len(fit) < maxAddresses {
			fit = append(fit, a)
		}
	}
	b = binary.BigEndian.AppendUint16(b, uint16(len(fit)))
	for _, a := range fit {
		b = append(append(b, byte(len(a))), a...)
	}
	return b
}

// parseGrant reads what appendGrant wrote.
func parseGrant(body []byte) (der, state []byte, addresses []string, ok bool) {
	rd := reader{b: body}
	der = rd.take(int(rd.uint32()))
	state = rd.take(int(rd.uint32()))
	n := rd.uint16()
	rd.check(n <= maxAddresses)
	for ; n > 0 && !rd.bad; n-- {
		length := int(rd.byte())
		rd.check(length > 0 && length <= maxAddress)
		addresses = append(addresses, string(rd.take(length)))
	}
	return der, state, addresses, !rd.bad && len(rd.b) == 0
}

// accept checks that a grant matches the request.
func (r *Request) accept(conn *tls.Conn, g *Grant, cluster [16]byte) (*Grant, error) {
	const op = "trust.accept"
	if g.State.Cluster() != cluster || g.State.Full() != r.Full {
		return nil, errs.E(op, errs.Unavailable, "the cluster's response does not match the join request")
	}
	if now, leaf := r.Now(), g.Certificate.Leaf; !inTime(leaf, now) {
		// The error is retryable, because joining succeeds once the clock is corrected.
		return nil, errs.E(op, errs.Unavailable, "the clocks differ by days: the local time is "+now.UTC().Format(time.RFC3339)+
			", but the cluster just issued a certificate that is valid from "+leaf.NotBefore.UTC().Format(time.RFC3339))
	}
	node, err := g.State.verify(g.Certificate.Leaf, r.Now())
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	if node != r.Node {
		return nil, errs.E(op, errs.Unavailable, "the cluster returned a certificate for a different node")
	}
	// The secret has already authenticated the member. Verify its certificate as a second check.
	if _, err := g.State.verify(conn.ConnectionState().PeerCertificates[0], r.Now()); err != nil {
		return nil, errs.Wrap(op, err)
	}
	return g, nil
}

// ServeJoin is the Handler for JoinProtocol. A process with a public state cannot issue
// certificates, so it rejects all requests.
func (m *Manager) ServeJoin(ctx context.Context, conn *tls.Conn, _ [16]byte) {
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, joinTime)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { conn.NetConn().Close() })
	defer stop()
	remote := conn.RemoteAddr()
	ok, first := m.joins.begin(remote, m.cfg.Now())
	if !ok {
		if first {
			m.cfg.Logger.Warn("too many failed join attempts; temporarily rejecting further attempts", "remote", remote)
		}
		// Read and discard the request. Closing with unread data would reset the connection and
		// lose the rejection.
		_ = conn.SetReadDeadline(time.Now().Add(time.Second))
		_, _, _ = readMessage(conn, maxRequest)
		sendRejection(conn, errs.E("trust.ServeJoin", errs.Busy, "too many join attempts"))
		return
	}
	a, proven, err := m.admit(ctx, conn)
	m.joins.end(remote, proven)
	if proven && errors.Is(err, io.EOF) {
		return // Probe hangs up after the welcome.
	}
	if err != nil {
		m.cfg.Logger.Warn("rejected a join request", "remote", remote, "err", err)
		sendRejection(conn, err)
		return
	}
	m.cfg.Logger.Info("a node or gateway joined the cluster", "remote", remote, "node", fmt.Sprintf("%x", a.Node), "full", a.Full)
}

// admit handles one join attempt on the member's side, and reports whether the applicant proved
// that it knows the secret. The caller sends a returned error to the joiner. If the two sides have
// not exchanged proofs yet, the joiner uses only the kind of that error and ignores its text.
func (m *Manager) admit(ctx context.Context, conn *tls.Conn) (a Applicant, proven bool, err error) {
	const op = "trust.ServeJoin"
	version, gateways, err := authenticateJoiner(conn, m.State())
	if err != nil {
		return a, false, err
	}
	a, csr, err := readRequest(conn)
	if err != nil {
		return a, true, err
	}
	if gateways && a.Full {
		return a, true, errs.E(op, errs.Denied, "the gateway secret admits only gateways; a storage node needs the cluster secret")
	}
	a.Version = version
	var addresses []string
	if m.cfg.Admit != nil {
		if addresses, err = m.cfg.Admit(ctx, a); err != nil {
			return a, true, errs.Wrap(op, err)
		}
	}
	// Admit may have changed the state, so grant the newest one.
	state := m.State()
	role := Gateway
	if a.Full {
		role = Node
	}
	der, err := m.issuer(state).Issue(csr, a.Node, role, m.cfg.Now())
	if err != nil {
		return a, true, errs.Wrap(op, err)
	}
	if !a.Full {
		state = state.Public()
	}
	grant := appendGrant(nil, der, state.AppendTo(nil), addresses)
	return a, true, errs.As(op, errs.Unavailable, writeMessage(conn, msgGrant, grant))
}

// readRequest reads a joiner's request message.
func readRequest(conn *tls.Conn) (a Applicant, csr []byte, err error) {
	const op = "trust.ServeJoin"
	typ, body, err := readMessage(conn, maxRequest)
	if err != nil {
		return a, nil, errs.As(op, errs.Invalid, err)
	}
	a, csr, ok := parseRequest(body)
	if typ != msgRequest || !ok {
		return a, nil, errs.E(op, errs.Invalid, "cannot parse the join request")
	}
	a.Remote = conn.RemoteAddr()
	return a, csr, nil
}

// appendRequest appends the body of a request.
func appendRequest(b []byte, node [16]byte, full bool, csr []byte) []byte {
	b = append(b, node[:]...)
	flag := byte(0)
	if full {
		flag = 1
	}
	b = binary.BigEndian.AppendUint16(append(b, flag), uint16(len(csr)))
	return append(b, csr...)
}

// parseRequest reads what appendRequest wrote.
func parseRequest(body []byte) (a Applicant, csr []byte, ok bool) {
	rd := reader{b: body}
	copy(a.Node[:], rd.take(16))
	full := rd.byte()
	csr = rd.take(int(rd.uint16()))
	a.Full = full == 1
	return a, csr, !rd.bad && len(rd.b) == 0 && full <= 1
}

// authenticateJoiner verifies the joiner's proof and then sends the member's own proof. It returns
// the negotiated protocol version, and whether the joiner used the gateway secret rather than the
// cluster secret.
func authenticateJoiner(conn *tls.Conn, state *State) (version byte, gateways bool, err error) {
	const op = "trust.ServeJoin"
	p, err := newProver(conn, state.verifier)
	if err != nil {
		return 0, false, errs.As(op, errs.Internal, err)
	}
	typ, body, err := readMessage(conn, maxRequest)
	if err != nil {
		return 0, false, errs.As(op, errs.Invalid, err)
	}
	if !state.Full() {
		return 0, false, errs.E(op, errs.Unsupported, "a gateway cannot issue certificates; join through a storage node")
	}
	if !p.isHello(typ, body) {
		p.verifier = gatewaySecret(state.verifier).verifier()
		gateways = true
	}
	if !p.isHello(typ, body) {
		// Use the same response for every kind of failure.
		return 0, false, errs.E(op, errs.Denied, "the peer does not have the cluster secret")
	}
	oldest := body[0]
	newest := body[1]
	version = min(newest, newestJoin)
	if version < max(oldest, oldestJoin) {
		return 0, false, errs.E(op, errs.Unsupported, "the peer uses an unsupported version of the join protocol")
	}
	response := append([]byte{version}, state.cluster[:]...)
	response = append(response, p.proof(labelMember, response)...)
	return version, gateways, errs.As(op, errs.Unavailable, writeMessage(conn, msgWelcome, response))
}

// sendRejection sends a rejection on a best-effort basis.
func sendRejection(conn *tls.Conn, err error) {
	text := errs.Public(err)
	if len(text) > maxText {
		text = text[:maxText]
	}
	body := []byte{byte(errs.KindOf(err))}
	body = binary.BigEndian.AppendUint16(body, uint16(len(text)))
	_ = writeMessage(conn, msgRejected, append(body, text...))
}

// prover computes the proofs for one TLS channel.
type prover struct {
	verifier hidden
	exporter []byte
}

func newProver(conn *tls.Conn, verifier hidden) (*prover, error) {
	cs := conn.ConnectionState()
	exporter, err := cs.ExportKeyingMaterial(exporterName, nil, 32)
	return &prover{verifier, exporter}, err
}

// proof returns a MAC that proves knowledge of the secret on this channel only, and authenticates
// body.
func (p *prover) proof(label string, body []byte) []byte {
	h := hmac.New(sha256.New, p.verifier.bytes())
	io.WriteString(h, label)
	h.Write([]byte{0})
	h.Write(p.exporter)
	h.Write(body)
	return h.Sum(nil)
}

func writeMessage(w io.Writer, typ byte, body []byte) error {
	b := binary.BigEndian.AppendUint32([]byte{typ}, uint32(len(body)))
	_, err := w.Write(append(b, body...))
	return err
}

// readMessage reads a message whose body has at most limit bytes.
func readMessage(r io.Reader, limit int) (typ byte, body []byte, err error) {
	var head [5]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, err
	}
	n := binary.BigEndian.Uint32(head[1:])
	if n > uint32(limit) {
		return 0, nil, errs.E("trust.readMessage", errs.Invalid, "a join protocol message is too long")
	}
	body = make([]byte, n)
	_, err = io.ReadFull(r, body)
	return head[0], body, err
}
