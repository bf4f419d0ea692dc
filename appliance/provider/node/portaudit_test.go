package node

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/audit"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/replicate/rpc"
)

// Refused requests do not flood the audit log of a node without an admin port.
func TestRefusalsDoNotFloodTheAuditLog(t *testing.T) {
	s := &daemon.Process{Role: api.RoleProvider, Config: config.Config{Data: t.TempDir()}}
	a, err := newPortAudit(s, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Closers.Close()

	for range portRefusalsAtOnce + 500 {
		a.Refused(raftstore.Change{Role: "gateway", Name: "gw", Action: "status"}, rpc.ErrRevoked)
	}

	a.Refused(raftstore.Change{
		Role:    "gateway",
		Name:    "gw",
		From:    "127.0.0.1:9",
		Action:  "setAccess",
		Request: map[string]any{"secret": "sesame"},
	}, rpc.ErrRevoked)

	all, _, _, err := a.log.Query(audit.Filter{Who: "gateway/gw"}, 1000)
	if err != nil || len(all) != portRefusalsAtOnce+1 {
		t.Fatalf("%d entries, %v", len(all), err)
	}
	if e := all[0]; e.From != "127.0.0.1" || !strings.Contains(e.Problem, "500 earlier") || strings.Contains(string(e.Request), "sesame") {
		t.Errorf("the newest is from %s: %s, %s", e.From, e.Problem, e.Request)
	}
}
