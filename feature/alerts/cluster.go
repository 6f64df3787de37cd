package alerts

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
)

const (
	// takeOverAfter is how long a node waits for the coordinator before it claims that role.
	takeOverAfter = time.Minute
	// claimLasts is how long a node defends the coordinator's claim against weaker ones.
	claimLasts  = takeOverAfter - checkEvery
	syncTimeout = 2 * time.Second
	// maxRelays is how many other nodes try a delivery that has failed.
	maxRelays    = 3
	relayTimeout = sendTimeout + 5*time.Second
)

// Cluster connects the storage nodes. Nodes are identified by their IDs.
type Cluster interface {
	Self() string
	// Others returns the other storage nodes that may be online.
	Others() []string
	Call(ctx context.Context, node string, request []byte) ([]byte, error)
	// Serve sets the function that responds to the calls of other nodes.
	Serve(handle func(ctx context.Context, request []byte) ([]byte, error))
}

// claim is a node's bid to be the coordinator.
type claim struct {
	Node string
	// Reach counts the nodes that accepted the node's last round, including itself. It is zero in
	// the first round, so a working coordinator keeps its role.
	Reach int
}

func (c claim) beats(other claim) bool {
	return c.Reach > other.Reach || c.Reach == other.Reach && c.Node < other.Node
}

// call is a request to another node. It has either Claim and State, or Target and Message.
//
// The history is large and rarely changes, so a call or reply omits it from State unless the
// receiver may have a different one.
type call struct {
	Claim   claim                  `json:",omitzero"`
	State   json.RawMessage        `json:",omitempty"`
	History uint64                 `json:",omitempty"` // the caller's historySum
	Target  string                 `json:",omitempty"` // the ID of the target to deliver Message to
	Message *adminapi.AlertMessage `json:",omitempty"`
	Only    []int                  `json:",omitempty"` // see target.only
}

// reply is the response to a call.
type reply struct {
	Stronger *claim          `json:",omitempty"` // set if the node rejects the claim
	State    json.RawMessage `json:",omitempty"` // set if it accepts the claim
	History  uint64          `json:",omitempty"` // its historySum, after it has merged the call's state
	Error    string          `json:",omitempty"` // why the delivery failed
	// Rejection is set if the service has rejected the message, also for only some recipients.
	Rejection *rejection `json:",omitempty"`
}

// sign prepends a MAC to a payload. The scope of a call is its receiver, and that of a reply is its
// call, so neither can be replayed elsewhere.
func (all *Targets) sign(scope, payload []byte) []byte {
	mac := hmac.New(sha256.New, all.key[:])
	scopeSum := sha256.Sum256(scope)
	mac.Write(scopeSum[:])
	mac.Write(payload)
	return append(mac.Sum(nil), payload...)
}

// verify decodes the result of sign.
func (all *Targets) verify(scope, signed []byte, to any) error {
	const op = "alerts.verify"
	if len(signed) < sha256.Size || !hmac.Equal(signed, all.sign(scope, signed[sha256.Size:])) {
		return errs.E(op, errs.Precondition, "the nodes have different alert settings")
	}
	return errs.As(op, errs.Invalid, json.Unmarshal(signed[sha256.Size:], to))
}

// callNode fails unless the node has the same targets as this one.
func (s *Service) callNode(ctx context.Context, node string, c *call, timeout time.Duration) (r reply, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	payload, err := json.Marshal(c)
	if err != nil {
		return r, errs.As("alerts.callNode", errs.Internal, err)
	}
	targets := s.targets.Load()
	request := targets.sign([]byte(node), payload)
	response, err := s.Cluster.Call(ctx, node, request)
	if err != nil {
		return r, err
	}
	err = targets.verify(request, response, &r)
	return r, err
}

// serve responds to the call of another node.
func (s *Service) serve(ctx context.Context, request []byte) ([]byte, error) {
	targets := s.targets.Load()
	var c call
	if err := targets.verify([]byte(s.Cluster.Self()), request, &c); err != nil {
		return nil, err
	}
	var r reply
	t, ok := targets.find(c.Target)
	t.only = c.Only
	if !ok {
		r = s.follow(&c)
	} else if err := s.send(ctx, t, c.Message); err != nil {
		r.Rejection, _ = errors.AsType[*rejection](err)
		if !isDelivered(err) {
			r.Error = errs.Public(err)
		}
	}
	payload, err := json.Marshal(r)
	return targets.sign(request, payload), errs.As("alerts.serve", errs.Internal, err)
}

// follow accepts a claim and its state, unless a stronger claim is current.
func (s *Service) follow(c *call) reply {
	s.mu.Lock()
	defer s.mu.Unlock()
	isContested := c.Claim.Node != s.coordinator.Node && time.Since(s.confirmed) < claimLasts
	if isContested && s.coordinator.beats(c.Claim) {
		return reply{Stronger: new(s.coordinator)}
	}
	if isContested {
		s.yieldTo(c.Claim)
	}
	s.coordinator = c.Claim
	s.confirmed = time.Now()
	s.observed = time.Now()
	s.adoptJSON(c.State, true)
	sum := s.state.historySum()
	return reply{State: s.stateJSON(sum != c.History), History: sum}
}

// yieldTo accepts another coordinator. If this node was on the smaller side of a partition, its
// problems describe only its own isolation, so it discards them. The caller holds mu.
func (s *Service) yieldTo(c claim) {
	if s.coordinator.Reach > 0 && c.Reach > s.coordinator.Reach {
		s.state.discard()
	}
	s.coordinator = c
	s.confirmed = time.Now()
}

// stateJSON returns the state for another node. The caller holds mu.
func (s *Service) stateJSON(withHistory bool) []byte {
	shared := s.state
	if !withHistory {
		shared.History = nil
	}
	raw, _ := json.Marshal(&shared) // If this fails, the other node ignores the empty result.
	return raw
}

// adoptJSON merges the state of another node. The caller holds mu.
func (s *Service) adoptJSON(raw []byte, winsTies bool) {
	var other state
	if json.Unmarshal(raw, &other) == nil {
		s.adopt(&other, winsTies)
	}
}

// coordinates reports whether this node is the coordinator. The caller holds mu.
func (s *Service) coordinates() bool {
	return s.Cluster == nil || s.coordinator.Node == s.Cluster.Self()
}

// synchronize claims or keeps the coordinator's role, and exchanges the state with the other nodes.
// It returns false if another node has the role.
func (s *Service) synchronize(ctx context.Context) bool {
	if s.Cluster == nil {
		return true
	}
	c, ok := s.renewClaim()
	if !ok {
		return false
	}
	others := s.Cluster.Others()
	replies := make([]reply, len(others))
	var calls sync.WaitGroup
	for i, node := range others {
		calls.Go(func() { replies[i], _ = s.callNode(ctx, node, c, syncTimeout) }) // Such a node takes no part.
	}
	calls.Wait()

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range replies {
		// A node can still defend a claim from before this node's restart.
		if r.Stronger != nil && r.Stronger.Node != c.Claim.Node && s.coordinates() {
			s.yieldTo(*r.Stronger)
		}
	}
	if !s.coordinates() {
		return false
	}
	s.coordinator.Reach = 1
	s.sharedHistory = c.History
	for _, r := range replies {
		if r.State != nil {
			s.coordinator.Reach++
			s.adoptJSON(r.State, false)
		}
		if r.State != nil && r.History != c.History {
			s.sharedHistory = 0
		}
	}
	return true
}

// renewClaim returns the call that announces this node as the coordinator, if it is or may become
// that.
func (s *Service) renewClaim() (c *call, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.coordinates() {
		if time.Since(s.confirmed) < takeOverAfter {
			return nil, false
		}
		s.coordinator = claim{Node: s.Cluster.Self()}
	}
	s.confirmed = time.Now()
	sum := s.state.historySum()
	return &call{Claim: s.coordinator, State: s.stateJSON(sum != s.sharedHistory), History: sum}, true
}

// resign lets another node take over before this one tries again.
func (s *Service) resign() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Cluster != nil && s.coordinates() {
		s.coordinator = claim{Reach: -1}
		s.confirmed = time.Now().Add(takeOverAfter)
	}
}

// deliver sends a message from this node or, if that fails, from others. It returns this node's
// error in own. If no node has succeeded, err is the service's final rejection, or else own.
func (s *Service) deliver(ctx context.Context, t target, m *adminapi.AlertMessage) (own, err error) {
	own = s.send(ctx, t, m)
	if own == nil || s.Cluster == nil || rejectionIn(own).isFinal() {
		return own, own
	}
	others := s.Cluster.Others()
	if len(others) > maxRelays { // Each attempt starts elsewhere, so that all nodes get a turn.
		first := int(s.relays.Add(maxRelays) % int64(len(others)))
		others = slices.Concat(others[first:], others[:first])[:maxRelays]
	}
	for _, node := range others {
		r, err := s.callNode(ctx, node, &call{Target: t.id, Message: m, Only: t.only}, relayTimeout)
		switch {
		case err != nil:
		case r.Rejection != nil && r.Rejection.isFinal():
			return own, r.Rejection.asError()
		case r.Error == "":
			return own, nil
		}
	}
	return own, own
}
