package peer

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/gossip"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/rpc"
)

func TestFinalizeWaitsForMembersThatAreOrMayBeOlder(t *testing.T) {
	one, two := disk.ID{1}, disk.ID{2}
	is := func(id disk.ID, state gossip.State, newest uint32) gossip.Member {
		return gossip.Member{State: state, Tags: gossip.Tags{Node: id, Name: "name", Protocol: gossip.Versions{Oldest: 1, Newest: newest}}}
	}
	const current = rpc.NewestVersion
	const storage, gateway = cluster.RoleStorage, cluster.RoleGateway
	for _, c := range []struct {
		name  string
		role  cluster.Roles // roles of the second node; 0 if it is not registered yet
		seen  []gossip.Member
		never []disk.ID
		says  string // expected part of the error; empty if finalization is allowed
	}{
		{"all are new", storage, []gossip.Member{is(two, gossip.Alive, current)}, nil, ""},
		{"one is older", storage, []gossip.Member{is(two, gossip.Alive, current-1)}, nil, "second (02000000) runs an older version"},
		{"an offline node was last seen upgraded", storage, []gossip.Member{is(two, gossip.Failed, current)}, nil, ""},
		{"one that stopped was seen to be new", storage, []gossip.Member{is(two, gossip.Left, current+1)}, nil, ""},
		{"an offline node was older", storage, []gossip.Member{is(two, gossip.Left, current-1)}, nil, "second (02000000) runs an older version"},
		{"an offline node was never seen", storage, nil, nil, "second (02000000) is offline"},
		{"one never comes back", storage, nil, []disk.ID{two}, ""},
		{"a gateway is older", gateway, []gossip.Member{is(two, gossip.Alive, current-1)}, nil, "second (02000000) runs an older version"},
		{"a gateway that failed was older", gateway, []gossip.Member{is(two, gossip.Failed, current-1)}, nil, "second (02000000) runs an older version"},
		{"a gateway that left was older", gateway, []gossip.Member{is(two, gossip.Left, current-1)}, nil, ""},
		{"an older one joins just now", 0, []gossip.Member{is(two, gossip.Alive, current-1)}, nil, "name (02000000) runs an older version"},
		{"an older one tried to join", 0, []gossip.Member{is(two, gossip.Failed, current-1)}, nil, ""},
	} {
		nodes := []cluster.Node{{ID: one, Name: "first", Roles: storage}}
		if c.role != 0 {
			nodes = append(nodes, cluster.Node{ID: two, Name: "second", Roles: c.role})
		}
		list := olderMembers(nodes, &gossip.View{Members: append([]gossip.Member{is(one, gossip.Alive, current)}, c.seen...)}, c.never)
		if said := strings.Join(list, "; "); (c.says == "") != (said == "") || !strings.Contains(said, c.says) {
			t.Errorf("%s: %q, want %q", c.name, said, c.says)
		}
	}
}
