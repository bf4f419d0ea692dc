package cluster

import (
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// groupAnswer is the status of one group, and the time of its request.
type groupAnswer struct {
	group *rpc.GroupStatus
	asked time.Time
}

// RefreshGroup is like Refresh for one group. The result may omit the other groups, and their
// effects on the status of the nodes. Afterwards the cache is current for that group, and for the
// question which nodes are reachable.
func (c *Client) RefreshGroup(ctx context.Context, id ident.GroupID) (*rpc.StatusReply, error) {
	call, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()

	asked := time.Now()
	st, err := c.Calls.Status(call, &rpc.StatusRequest{Only: id.UUID[:]})
	if err != nil {
		return nil, apierr.FromCluster(err)
	}

	if !c.storeGroup(id, st, asked) {
		return c.Refresh(ctx)
	}
	return st, nil
}

// storeGroup caches the status of one group. It returns false if the cached status is outdated in
// more than that group's content.
func (c *Client) storeGroup(id ident.GroupID, st *rpc.StatusReply, asked time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	key := string(id.UUID[:])
	sameNodes := slices.EqualFunc(c.mu.status.GetNodes(), st.GetNodes(), func(a, b *rpc.NodeStatus) bool {
		return a.GetId() == b.GetId() && a.GetReachable() == b.GetReachable()
	})
	if !c.freshLocked() || !sameNodes {
		return false
	}
	if len(st.GetGroups()) != 1 {
		return c.mu.groups[key] == nil
	}
	if !asked.After(c.mu.asked) || !asked.After(c.mu.newer[key].asked) {
		return true
	}

	if c.mu.newer == nil {
		c.mu.newer = make(map[string]groupAnswer)
	}
	c.mu.newer[key] = groupAnswer{st.GetGroups()[0], asked}
	c.mu.status = withGroups(c.mu.status, c.mu.newer)
	c.indexGroupsLocked()
	return true
}

// withGroups returns st with the groups of newer, which replace or follow its own. Readers share st,
// so it is not modified.
func withGroups(st *rpc.StatusReply, newer map[string]groupAnswer) *rpc.StatusReply {
	if len(newer) == 0 {
		return st
	}

	// A deep copy would cost as much as the request for all groups.
	out := &rpc.StatusReply{}
	st.ProtoReflect().Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		out.ProtoReflect().Set(field, value)
		return true
	})

	out.Groups = slices.Clone(st.GetGroups())
	added := maps.Clone(newer)
	for i, g := range out.Groups {
		if answer, found := added[string(g.GetGroup())]; found {
			out.Groups[i] = answer.group
			delete(added, string(g.GetGroup()))
		}
	}

	for _, answer := range added {
		out.Groups = append(out.Groups, answer.group)
	}
	return out
}
