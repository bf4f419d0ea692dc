package planservice

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

// The fixtures have every field of the documents of release 0.3.0, and those for the members, power
// states and networks of release 0.5.0 (docs/dev/formats/recovery.md). None may be lost when a
// document is rewritten.
func TestStoredDocuments(t *testing.T) {
	checkStoredDocuments(t, "0.3.0")
	checkStoredDocuments(t, "0.5.0")
}

func checkStoredDocuments(t *testing.T, release string) {
	s := meta.New()
	for key, file := range map[string]string{
		"plan/shop":         release + "/plan.json",
		"run/shop/0000000a": "0.3.0/drill.json",
		"run/shop/0000000b": release + "/failover.json",
	} {
		text, err := os.ReadFile(filepath.Join("testdata", file))
		var compact bytes.Buffer
		if err == nil {
			err = json.Compact(&compact, text)
		}
		if err == nil {
			err = commitChanges(s, []*rpc.DocumentChange{changeOf(s.Plans, key, compact.Bytes())})
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	p, err := decodePlan(s.Plans, "shop")
	if err != nil {
		t.Fatal(err)
	}

	got := p.summary(p.Readiness.Checked)
	if !got.NextDrill.Equal(time.Date(2026, 12, 24, 14, 0, 0, 0, time.UTC)) || got.Groups[0].Passed.End != 4711 || got.Active.ID != "0000000b" || !p.stopping(p.lastRecovery()) {
		t.Errorf("%+v", got)
	}

	p.changed = p.runs
	changes, err := changesOf(s.Plans, "shop", p)
	if err != nil || len(changes) != 3 {
		t.Fatalf("%d changes, %v", len(changes), err)
	}

	for _, c := range changes {
		if want := s.Plans.Get(c.GetKey()); string(c.GetData()) != want {
			t.Errorf("%s is rewritten as\n%s\nwant\n%s", c.GetKey(), c.GetData(), want)
		}
	}
}
