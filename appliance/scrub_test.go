package appliance

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/tests/testenv"
)

// scrubStored repeats the scrub until it sees a pack, because store packs are written after their
// commit.
func scrubStored(t *testing.T, s *System) api.ScrubResult {
	t.Helper()
	var r api.ScrubResult
	testenv.Until(t, "a pack is stored", func() bool {
		var err error
		if r, err = s.scrubber.Scrub(t.Context(), 1<<30, quiet); err != nil {
			t.Fatal(err)
		}
		return len(r.Nodes) > 0 && r.Nodes[0].Packs > 0
	})
	return r
}

// TestScrub damages the store packs of a system. Scrub must report the volume, the range and the
// points.
func TestScrub(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 1 << 20, BlockSize: 512}}
	s := start(t, api.RoleAll, c)
	put(t, s, "v", bytes.Repeat([]byte("content "), 8192), 0)

	if _, err := s.verifier.Wait(t.Context(), "v", quiet); err != nil {
		t.Fatal(err)
	}

	r := scrubStored(t, s)
	if !r.Sound || len(r.Nodes) != 1 {
		t.Errorf("scrub: %+v", r)
	}

	stop(t, s)
	packs, err := filepath.Glob(filepath.Join(c.Data, "provider", "replica", "store", "*.pack"))
	if err != nil || len(packs) == 0 {
		t.Fatalf("store packs: %v, %v", packs, err)
	}

	for _, name := range packs {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for i := len(b) / 4; i < len(b); i += 100 {
			b[i] ^= 0xff
		}
		if err := os.WriteFile(name, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	c.Replication = false // nothing is written to the packs meanwhile
	s = start(t, api.RoleAll, c)
	defer stop(t, s)

	put(t, s, "v", bytes.Repeat([]byte("another "), 8192), 0) // the old content is gone, so it cannot be repaired
	r, err = s.scrubber.Scrub(t.Context(), 0, quiet)
	if err != nil || r.Sound || len(r.Nodes) != 1 || len(r.Nodes[0].Damages) == 0 {
		t.Fatalf("scrub of damaged packs: %+v, %v", r, err)
	}

	for _, d := range r.Nodes[0].Damages {
		if d.Volume != "v" || d.Range.Len == 0 || d.Range.Off >= 65536 || len(d.Points) == 0 || d.Error == "" {
			t.Errorf("damage %+v", d)
		}
	}
}

// After a restart, a gateway's scrub continues at its saved position. Its first report therefore
// has only the second damaged block.
func TestGatewayScrubResumes(t *testing.T) {
	c, ok := testConfig(t), ending(t, nil)
	c.Volumes, c.Replication = []config.Volume{{Name: "v", Size: 8 << 20, BlockSize: 512}}, false
	s := start(t, api.RoleAll, c)
	defer func() { stop(t, s) }()

	put(t, s, "v", blockOf(1), 2<<20) // a start reads the first blocks to find a file system
	put(t, s, "v", blockOf(1), 6<<20)
	base, err := os.OpenFile(destaged(t, s, "v"), os.O_WRONLY, 0)
	ok(nil, err)
	defer base.Close()

	path, id := filepath.Join(s.main().Home.Dir(), "scrub.json"), s.main().Path.Volumes()[0].ID()
	stop(t, s)
	ok(base.WriteAt([]byte{0xff}, 2<<20))
	ok(base.WriteAt([]byte{0xff}, 6<<20))
	ok(nil, os.WriteFile(path, fmt.Appendf(nil, `{"due": "2020-01-01T00:00:00Z", "volume": %q, "offset": %d}`, id, 4<<20), 0o600))

	c.ScrubEvery = config.Duration(300 * time.Millisecond)

	s = start(t, api.RoleAll, c)
	testenv.Until(t, "the damage is reported", func() bool {
		events := s.proc.EventLog.Since(0)
		i := slices.IndexFunc(events, func(e api.Event) bool { return e.Kind == "volume.damaged" })
		if i >= 0 && !strings.Contains(events[i].Text, fmt.Sprint("offset ", 6<<20)) {
			t.Fatalf("the scrub has started over: %s", events[i].Text)
		}
		return i >= 0
	})
}
