package vm

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
)

//weir:full-only
func TestIOThreadsNeedQEMU9(t *testing.T) {
	withBoth(t, vmtest.Options{Formats: []string{"raw"}}, func(t *testing.T, r *rig) {
		r.round("hda")
		r.Monitor("object-add", qmp.Args{"qom-type": "iothread", "id": "io"}, nil)
		var version struct{ QEMU struct{ Major int } }
		if r.Monitor("query-version", nil, &version); version.QEMU.Major >= 9 {
			r.round()
			return
		}

		if _, err := Check(t.Context(), r.source.config, false); err == nil || !strings.Contains(err.Error(), "I/O threads") {
			t.Errorf("Check returned %v, want a refusal", err)
		}

		r.fails("I/O threads")

		t.Log("the VM has got the thread just after it was described")
		if _, err := r.source.Copy(t.Context(), r.begin()); err == nil || !strings.Contains(err.Error(), "I/O threads") {
			t.Errorf("Copy returned %v, want a refusal", err)
		}
		if r.must(r.source.Remove(t.Context())); len(r.Bitmaps()) > 0 {
			t.Errorf("bitmaps after Remove: %v", r.Bitmaps())
		}
	})
}
