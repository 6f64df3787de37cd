package admin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// Some routes act on the drives of one node. The process that receives such a request authorizes
// it, finds that node, and relays the request with the operator's signature.

// RelayFunc sends a request with the given body to a node, and returns the node's response.
type RelayFunc func(r *http.Request, body []byte, to adminapi.NodeStatus) (status int, response []byte, err error)

// driveTarget holds the fields of a request body that determine its node.
type driveTarget struct {
	Node  string `json:"node"`
	Path  string `json:"path"`
	Drive uint16 `json:"drive"`
	Old   uint16 `json:"old"`
}

// perNode makes a route run on the node that a request concerns. A GET request selects the node with
// the query parameter node, and a POST request with the fields of driveTarget.
func (h *Handler) perNode(x Route) Route {
	x.PerNode = true
	if x.Method == http.MethodGet {
		x.Query, x.handle = append(slices.Clone(x.Query), "node"), h.relayGet(x)
	} else {
		x.handle = h.relayPost(x)
	}
	return x
}

func (h *Handler) relayGet(x Route) handlerFunc {
	return func(r *http.Request, signed *auth.Request) (any, error) {
		q, err := parameters("admin.Serve", r, append(slices.Clone(x.Query), "node")...)
		if err != nil {
			return nil, err
		}
		if name := q.Get("node"); name != "" && hopOf(r) != Relayed {
			to, err := findNode(h.knownNodes(), name)
			if err != nil {
				return nil, err
			}
			if !to.Self {
				return h.relay(r, nil, to)
			}
		}
		q.Del("node")
		r = r.Clone(r.Context())
		r.URL.RawQuery = q.Encode()
		return x.handle(r, signed)
	}
}

func (h *Handler) relayPost(x Route) handlerFunc {
	return func(r *http.Request, signed *auth.Request) (any, error) {
		if hopOf(r) == Relayed || signed.PayloadSHA256 == "" {
			return x.handle(r, signed)
		}
		body, err := io.ReadAll(io.LimitReader(signed.Body, maxBody+1))
		if err != nil {
			return nil, errs.As("admin.Serve", errs.Invalid, err)
		}
		signed.Body = io.NopCloser(bytes.NewReader(body))
		var t driveTarget
		if len(body) > maxBody || len(body) > 0 && json.Unmarshal(body, &t) != nil {
			return x.handle(r, signed) // The route reports the invalid body.
		}
		auditRequest(r, body, maxBody)
		if x.Path == "scrub/start" && t == (driveTarget{}) {
			result, err := x.handle(r, signed)
			if err != nil {
				return nil, err
			}
			return result, h.relayToAll(r, body)
		}
		to, err := h.nodeOf(r, t, x.Path == "drives/replace")
		if err != nil {
			return nil, err
		}
		if to.Self {
			return x.handle(r, signed)
		}
		return h.relay(r, body, to)
	}
}

// knownNodes returns the nodes without contacting them, and so without their drives' paths.
func (h *Handler) knownNodes() []adminapi.NodeStatus {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return h.allNodes(ctx)
}

// nodeOf returns the node that a drive request concerns. If no node matches, it returns this one,
// whose route then explains what is wrong.
func (h *Handler) nodeOf(r *http.Request, t driveTarget, replacing bool) (adminapi.NodeStatus, error) {
	const op = "admin.relay"
	self, nodes := adminapi.NodeStatus{Self: true}, h.knownNodes()
	num := cmp.Or(t.Drive, t.Old)
	owner := slices.IndexFunc(nodes, func(n adminapi.NodeStatus) bool { return slices.Contains(n.Members, num) })
	switch {
	case t.Node != "":
		to, err := findNode(nodes, t.Node)
		if err == nil && owner >= 0 && nodes[owner].ID != to.ID {
			err = errs.E(op, errs.Invalid, fmt.Sprintf("drive %d belongs to node %s, not to node %s",
				num, adminapi.NameWithID(nodes[owner].Name, nodes[owner].ID), adminapi.NameWithID(to.Name, to.ID)))
		}
		return to, err
	case owner >= 0:
		return nodes[owner], nil
	case t.Path == "" || len(nodes) == 0:
		return self, nil
	}
	found := h.nodesWithPath(r.Context(), t.Path)
	if failed := slices.DeleteFunc(slices.Clone(found), func(n adminapi.NodeStatus) bool { return !awaitsReplacementAt(n, t.Path) }); replacing && len(failed) > 0 {
		found = failed
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) == 0, hopOf(r) == Direct && slices.ContainsFunc(found, func(n adminapi.NodeStatus) bool { return n.Self }):
		return self, nil
	}
	var names []string
	for _, n := range found {
		names = append(names, n.Name)
	}
	return self, errs.E(op, errs.Invalid, fmt.Sprintf("several nodes have the path %s (%s): select one with --node", t.Path, strings.Join(names, ", ")))
}

// nodesWithPath returns the reachable nodes that were started with a drive path.
func (h *Handler) nodesWithPath(ctx context.Context, path string) (found []adminapi.NodeStatus) {
	for _, n := range h.allNodes(ctx) {
		if n.Self {
			n.Drives = driveStatuses(h.Drives.Status(), h.Samples.Sample(ctx))
		}
		if slices.ContainsFunc(n.Drives, func(d adminapi.DriveStatus) bool { return disk.IsConfiguredAs(d.Path, path) }) {
			found = append(found, n)
		}
	}
	return found
}

// awaitsReplacementAt reports whether the node has an offline drive, and no drive in service at path.
func awaitsReplacementAt(n adminapi.NodeStatus, path string) bool {
	return len(n.Away) > 0 && !slices.ContainsFunc(n.Drives, func(d adminapi.DriveStatus) bool {
		return disk.IsConfiguredAs(d.Path, path) && d.IsOnline()
	})
}

// findNode returns the storage node with the given name or ID. If a replacement has the name of an
// offline node, the name refers to the replacement.
func findNode(nodes []adminapi.NodeStatus, name string) (adminapi.NodeStatus, error) {
	const op = "admin.relay"
	found := slices.DeleteFunc(slices.Clone(nodes), func(n adminapi.NodeStatus) bool {
		return !adminapi.RefersToNode(name, n.Name, n.ID) || !slices.Contains(n.Roles, "storage")
	})
	if alive := slices.DeleteFunc(slices.Clone(found), func(n adminapi.NodeStatus) bool { return n.State != "alive" }); len(alive) == 1 {
		found = alive
	}
	switch len(found) {
	case 0:
		return adminapi.NodeStatus{}, errs.E(op, errs.NotFound, fmt.Sprintf("no storage node is named %q; list the nodes with `ostraka admin node list`", name))
	case 1:
		return found[0], nil
	}
	return adminapi.NodeStatus{}, errs.E(op, errs.Invalid, fmt.Sprintf("several nodes are named %q: specify the node's ID instead", name))
}

// relay sends a request to another node, and returns that node's result or error.
func (h *Handler) relay(r *http.Request, body []byte, to adminapi.NodeStatus) (any, error) {
	const op = "admin.relay"
	if to.State != "alive" {
		return nil, errs.E(op, errs.Unavailable, fmt.Sprintf("this request must be handled by node %s, which is offline; start the node and try again", to.Name))
	}
	status, response, err := h.Relay(r, body, to)
	if err != nil {
		return nil, err
	}
	if status == http.StatusOK {
		return json.RawMessage(response), nil
	}
	var f adminapi.Failure
	if err := json.Unmarshal(response, &f); err != nil {
		return nil, &errs.Error{Op: op, Kind: errs.Unknown, Msg: "node " + to.Name + " returned a malformed response", Err: err}
	}
	kind := errs.Internal
	for k := range statuses {
		if k.String() == f.Error.Kind {
			kind = k
		}
	}
	return nil, errs.E(op, kind, f.Error.Message)
}

// relayToAll sends a request to every other storage node that is online. It returns the first error.
func (h *Handler) relayToAll(r *http.Request, body []byte) (first error) {
	for _, n := range h.knownNodes() {
		if !n.Self && n.State == "alive" && len(n.Members) > 0 {
			_, err := h.relay(r, body, n)
			first = cmp.Or(first, err)
		}
	}
	return first
}

// ownNode returns this process's entry in the node list. It is zero in a standalone server.
func (h *Handler) ownNode() adminapi.NodeStatus {
	for _, n := range h.knownNodes() {
		if n.Self {
			return n
		}
	}
	return adminapi.NodeStatus{}
}
