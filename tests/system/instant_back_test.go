package system

import (
	"encoding/json"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/testenv"
)

// TestInstantCutoverIsTakenBack stops an instant cutover after the fence, while the destination
// clone is served and written to. The source may take the group back only after the clone is
// deleted.
func TestInstantCutoverIsTakenBack(t *testing.T) {
	ctx := testContext(t, 4*time.Minute)
	s := startSite(t, ctx, "--volume", "v:64M")
	d := s.gateway
	want := pattern(3, writerBlock)
	write(t, d, want, 8*writerBlock)
	hook(t, d, "start", "exit 1")
	weir(t, ctx, d, "migrate", "start", "--instant", "--node", "p1", "--place", "v="+filepath.Join(s.dir, "v.img"))
	cutoverFails(t, ctx, d)

	var m api.Migration
	if err := json.Unmarshal([]byte(weir(t, ctx, d, "migrate", "status", "--json")), &m); err != nil {
		t.Fatal(err)
	}
	if m.State != "fenced" || m.Clone == nil {
		t.Fatalf("the migration is %+v", m)
	}

	c, err := client.Dial(s.provider.Addresses.NBD, "v@"+m.Clone.Name)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.WriteAt(want, 0, true); err != nil {
		t.Fatal(err)
	}

	declined(t, ctx, d, 5, "group", "takeover", "main") // a host is attached
	declined(t, ctx, d, 5, "group", "restore", "main")
	refusesWrites(t, d)

	if err := c.Close(); err != nil {
		t.Error(err)
	}

	declined(t, ctx, d, 5, "group", "takeover", "main") // the host's writes would be lost
	weir(t, ctx, s.provider, "clone", "delete", m.Clone.Name, "--force", "--yes")
	weir(t, ctx, d, "group", "takeover", "main")

	testenv.Eventually(t, "the source takes writes again", func() error {
		c, err := client.Dial(d.Addresses.NBD, printedExport(d, "v"))
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		return c.WriteAt(want, 16*writerBlock, true)
	})

	reads(t, d, want, 8*writerBlock)
}
