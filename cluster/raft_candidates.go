package cluster

import (
	"slices"

	"github.com/hashicorp/raft"
)

// This file lets a Raft server vote for a candidate that is not a voter in its latest
// configuration.
//
// The raft library rejects such a candidate. If a voter has missed a change of the voters and the
// leader then fails, that rule can block every election although a majority is running: the voter
// rejects the new voter, and the other servers reject it, because its log is older.
//
// Raft does not need the rule for safety (Ongaro, "Consensus: Bridging Theory and Practice",
// section 4.1). A server that has missed its own removal cannot win a pre-vote, because its log is
// older. TimeoutNow skips the pre-vote, so if it reaches a removed server, it can cost one extra
// election. A server of another generation cannot reach this one: requests are routed by the
// receiver's ID, and a recovery gives all voters new IDs.

// admitCandidate returns the command that the transport's server must receive instead of the given
// one. The library uses the ID in a vote request only for the rule above, and records the vote
// under the candidate's address. The result therefore carries the ID of a known voter.
// TestRaftLibraryIdentifiesCandidatesByTheirAddress fails if the library changes that.
func (t *transport) admitCandidate(command any) any {
	// Servers in one process share the request, so it must be copied.
	switch request := command.(type) {
	case *raft.RequestPreVoteRequest:
		admitted := *request
		admitted.ID = t.knownVoter(request.ID)
		return &admitted
	case *raft.RequestVoteRequest:
		admitted := *request
		admitted.ID = t.knownVoter(request.ID)
		return &admitted
	default:
		return command
	}
}

// admitAtLocalServer applies admitCandidate to a request that t sends to a server of a standalone
// process. Such a server receives its requests directly, and not through transport.forwardRequests.
func admitAtLocalServer[Request any](t *transport, target raft.ServerAddress, request *Request) *Request {
	receiver := t.localTransport(target)
	if t.remote != nil || receiver == nil {
		return request
	}
	return receiver.admitCandidate(request).(*Request)
}

// knownVoter returns the ID of any voter in the server's latest configuration. If there is none, it
// returns the candidate's ID.
func (t *transport) knownVoter(candidate []byte) []byte {
	server := t.server.Load()
	if server == nil {
		return candidate
	}
	servers := server.GetConfiguration().Configuration().Servers
	i := slices.IndexFunc(servers, func(s raft.Server) bool { return s.Suffrage == raft.Voter })
	if i < 0 {
		return candidate
	}
	return []byte(servers[i].ID)
}
