package system

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

// TestWrongHolder asks to fail back another gateway's group, which has the same name and a volume
// of the same name. That gateway's hosts must not be disturbed, and the right group must return.
//
//weir:extra
func TestWrongHolder(t *testing.T) {
	ctx := testContext(t, 4*time.Minute)
	s := startSite(t, ctx, "--volume", "v:16M")
	first := s.gateway
	write(t, first, pattern(1, 1<<20), 0)
	weir(t, ctx, first, "wait", "v")
	weir(t, ctx, first, "migrate", "start", "--handover")
	weir(t, ctx, first, "migrate", "cutover")
	second, third := s.startGateway(t, ctx, "gw2"), s.startGateway(t, ctx, "gw3", "--volume", "v:16M")
	s.grant(t, ctx, "gw2")
	weir(t, ctx, second, "group", "restore", "--from", "gw1/main")
	write(t, third, pattern(3, 1<<20), 0)
	weir(t, ctx, third, "wait", "v")

	declined(t, ctx, s.provider, 5, "failback", "gw3/main")
	write(t, third, pattern(4, 1<<20), 0)
	declined(t, ctx, third, 4, "migrate", "status") // no migration was started there

	weir(t, ctx, s.provider, "failback", "gw2/main")
	weir(t, ctx, first, "failback", "gw2/main", "--yes")
	reads(t, first, pattern(1, 1<<20), 0)
	reads(t, third, pattern(4, 1<<20), 0)
	write(t, third, pattern(5, 1<<20), 0)
}

// TestHandoverRepeated simulates a gateway that died before recording the end of a handover.
// Repeating the command must not take the group from its new gateway.
func TestHandoverRepeated(t *testing.T) {
	ctx := testContext(t, 4*time.Minute)
	s := startSite(t, ctx, "--volume", "v:16M")
	first := s.gateway
	write(t, first, pattern(1, 1<<20), 0)
	weir(t, ctx, first, "migrate", "start", "--handover")
	weir(t, ctx, first, "migrate", "cutover")
	second := s.startGateway(t, ctx, "gw2")
	s.grant(t, ctx, "gw2")
	weir(t, ctx, second, "group", "restore", "--from", "gw1/main")

	if err := first.Kill(); err != nil {
		t.Fatal(err)
	}

	path := filepath.Join(first.Data, "migration.json")
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	var m map[string]json.RawMessage
	var steps []json.RawMessage
	if err := json.Unmarshal(b, &m); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(m["steps"], &steps); err != nil {
		t.Fatal(err)
	}

	delete(m, "checksum") // A record without these members counts as edited by hand.
	delete(m, "generation")
	m["state"] = json.RawMessage(`"fenced"`)

	m["steps"], err = json.Marshal(steps[:len(steps)-2])
	if err != nil {
		t.Fatal(err)
	}

	b, err = json.Marshal(m)
	if err = errors.Join(err, os.WriteFile(path, b, 0o600)); err != nil {
		t.Fatal(err)
	}

	first = restarted(t, ctx, first)
	refusesWrites(t, first)
	weir(t, ctx, first, "migrate", "cutover")
	refusesWrites(t, first)
	write(t, second, pattern(2, 1<<20), 0)
	weir(t, ctx, second, "wait", "v")
	verified(t, ctx, second)
}

// A gateway restarts after a failback, but another gateway has taken the group meanwhile. The other
// gateway keeps the group, and the restarted one accepts no writes.
func TestReturnComesTooLate(t *testing.T) {
	ctx := testContext(t, 4*time.Minute)
	s := startSite(t, ctx, "--volume", "v:16M")
	first := s.gateway
	write(t, first, pattern(1, 1<<20), 0)
	weir(t, ctx, first, "migrate", "start", "--handover")
	weir(t, ctx, first, "migrate", "cutover")

	if err := first.Kill(); err != nil {
		t.Fatal(err)
	}

	second := s.startGateway(t, ctx, "gw2")
	s.grant(t, ctx, "gw2")
	weir(t, ctx, second, "group", "restore", "--from", "gw1/main")
	path := filepath.Join(first.Data, "gateway.json")
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	file := map[string]any{}
	if err := json.Unmarshal(b, &file); err != nil {
		t.Fatal(err)
	}

	delete(file, "checksum")
	delete(file, "generation")
	file["act"] = "restored" // the state that a failback leaves for the next process

	b, err = json.Marshal(file)
	if err = errors.Join(err, os.WriteFile(path, b, 0o600)); err != nil {
		t.Fatal(err)
	}

	first = restarted(t, ctx, first)
	testenv.Eventually(t, "the late gateway sees that it has lost the group", func() error {
		var list []api.Group
		if err := json.Unmarshal([]byte(weir(t, ctx, first, "group", "show", "--json")), &list); err != nil {
			return err
		}
		if len(list) != 1 || len(list[0].Choices) == 0 {
			return fmt.Errorf("it is %+v", list)
		}
		return nil
	})

	refusesWrites(t, first)
	write(t, second, pattern(2, 1<<20), 0)
	weir(t, ctx, second, "wait", "v")
	verified(t, ctx, second)
}
