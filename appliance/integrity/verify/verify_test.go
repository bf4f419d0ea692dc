package verify

import (
	"errors"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// A verification fails instead of waiting if the only replica cannot ingest. With a second node it
// waits, because that node may make progress.
func TestStuckProvider(t *testing.T) {
	group := ident.GroupID{UUID: ident.NewUUID()}
	st := &rpc.StatusReply{
		Nodes:  []*rpc.NodeStatus{{Name: "n1"}},
		Groups: []*rpc.GroupStatus{{Group: group.UUID[:], IngestError: "a pack is gone"}},
	}

	if err := stuck(st, group); !errors.Is(err, api.ErrUnavailable) || !strings.Contains(err.Error(), "a pack is gone") {
		t.Errorf("got %v", err)
	}
	if err := stuck(st, ident.GroupID{UUID: ident.NewUUID()}); err != nil {
		t.Errorf("another group: %v", err)
	}

	st.Nodes = append(st.Nodes, &rpc.NodeStatus{Name: "n2"})
	if err := stuck(st, group); err != nil {
		t.Errorf("with two nodes: %v", err)
	}
}
