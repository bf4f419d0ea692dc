package system

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
)

//weir:extra
func TestChangingOneSettingOfAVMKeepsTheOthers(t *testing.T) {
	p := newProtectedVM(t, testContext(t, 5*time.Minute), vmtest.Options{Size: 16 << 20})
	change := func(flags ...string) {
		p.weir(append([]string{"protect", "vm", "web", "--qmp", p.QMP}, flags...)...)
	}

	expect := func(every float64, scratchLimit int64, exclude ...string) {
		t.Helper()
		var got struct {
			Exclude      []string
			Scratch      string
			ScratchLimit int64 `json:"scratch_limit"`
		}
		record, err := os.ReadFile(filepath.Join(p.gateway.Data, "vms", "web", "vm.json"))
		p.must(err)
		p.must(json.Unmarshal(record, &got))

		if !slices.Equal(got.Exclude, exclude) || got.Scratch != p.Scratch || got.ScratchLimit != scratchLimit {
			t.Errorf("want the exclusions %q and the scratch space %s:%d, got %s", exclude, p.Scratch, scratchLimit, record)
		}
		if got := p.status().Every; got != every {
			t.Errorf("the interval is %g s, want %g s", got, every)
		}
	}

	p.protect("web", "--every", "1h", "--exclude", "hdb")
	change("--every", "2h")
	expect(7200, 64<<20, "hdb")
	change("--scratch", p.Scratch+":none")
	expect(7200, 0, "hdb")
	change("--exclude", "none")
	expect(7200, 0)
}
