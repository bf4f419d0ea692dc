package system

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

// journalRound is a round of a VM whose point has no name.
type journalRound struct {
	time  string
	end   uint64
	model string // a file with the content of the disk
}

// unnamedRound writes to the VM, and has a round committed. It returns when the second of that
// commit is over.
func (v *tinyVM) unnamedRound(n int) journalRound {
	v.write(v.home, v.model, int64(2+n)<<20, textBlocks("round", n))
	point := answerOf[api.Snapshot](v.t, v.ctx, v.home.Daemon, "snapshot", "create", v.name+"-vda@round")
	_, err := client.Do(v.ctx, v.home.Client, calls.NameSnapshot, calls.ToPoint[api.SnapshotName]{Group: v.name, Point: "round"})
	v.must(err)
	second := time.Now().Truncate(time.Second)
	time.Sleep(time.Until(second.Add(time.Second)))
	r := journalRound{time: second.Format(time.DateTime), end: point.Point.End, model: fmt.Sprint(v.model, n)}
	run(v.t, v.ctx, "cp", v.model, r.model)
	return r
}

// A drill, a restore and the failover of a plan each start a VM from a round that only the journal
// has.
//
//weir:full-only
func TestJournalOfAMachine(t *testing.T) {
	s := startFailbackSites(t, testContext(t, 20*time.Minute), nil)
	web := s.addVM("web", "qcow2", 8<<20, textBlocks("web"))
	s.awaitProtected(s.home, "web")
	s.setPlan("[[{group: gw1/web}]]")
	awaitSuccess(t, s.node, "snapshot", "retention", "web-vda", "--keep-last", "1", "--keep-journal", "1h",
		"--keep-minutely", "0", "--keep-hourly", "0", "--keep-daily", "0", "--yes")

	var rounds []journalRound
	for n := range 5 {
		rounds = append(rounds, web.unnamedRound(n))
	}

	awaitRetention(t, s.ctx, s.home.Daemon, "web-vda")

	drilled := rounds[0]
	out := s.weir(s.node, "drill", "shop", "--at", drilled.time, "--json")
	var drill api.Run
	s.must(json.Unmarshal([]byte(out[strings.Index(out, "{"):]), &drill)) // standard error names the point first

	if got := drill.Machines[0].Point.End; got != drilled.end {
		t.Errorf("the drill has started from point %d, want %d", got, drilled.end)
	}

	restored := rounds[1]
	s.home.libvirt.Virsh(t, "destroy", "web")
	wants(t, s.weir(s.home.Daemon, "restore", "web", "--at", restored.time, "--yes"), "assembled from the journal")
	s.expectEqual(web.image, restored.model)

	failedOver := rounds[2]
	s.must(s.home.Kill())
	wants(t, s.weir(s.node, "failover", "--plan", "shop", "--force", "--at", failedOver.time), "assembled from the journal")
	s.awaitProtected(s.standby, "web")
	s.weir(s.standby.Daemon, "snapshot", "create", "web-vda@away")
	exported := filepath.Join(s.dir, "away.raw")
	s.weir(s.standby.Daemon, "snapshot", "export", "web-vda@away", exported)
	s.expectEqual(exported, failedOver.model)
}

// A scrub reports a damaged journal, and the seconds before the damage remain.
//
//weir:full-only
func TestScrubReportsTheJournal(t *testing.T) {
	ctx := testContext(t, 3*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "v:1M"))
	m := newJournalModel(t, ctx, d, d, make([]byte, 1<<20))
	weir(t, ctx, d, "snapshot", "create", "v@earlier")
	m.writeSeconds(d, 4)
	awaitRetention(t, ctx, d, "v")
	m.must(d.Stop())
	files, err := filepath.Glob(filepath.Join(d.Data, "provider", "replica", "journal", "*", "*.data"))
	m.must(err)
	newest := files[len(files)-1]
	content, err := os.ReadFile(newest)
	m.must(err)
	content[len(content)-1] ^= 1
	m.must(os.WriteFile(newest, content, 0o600))

	d = start(t, ctx, d.Spec)
	wants(t, weir(t, ctx, d, "scrub"), "journal")
	wants(t, d.LogTail(), "removed from its journal")
	weir(t, ctx, d, "snapshot", "name", "v@"+m.seconds[0].text(), "kept")
	m.compareNamed(d, "kept", m.seconds[0])
}
