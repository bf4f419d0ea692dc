package follow

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

// A request protects exactly the selected VMs, and a refused one protects none.
//
//weir:extra
func TestProtectSelectedVMs(t *testing.T) {
	s := newSite(t)
	db, spare, unknown := strings.Repeat("1", 32), strings.Repeat("2", 32), strings.Repeat("3", 32)
	for name, uuid := range map[string]string{"db": db, "spare": spare} {
		s.b.Define(t, fmt.Sprintf(`<domain type='qemu'><name>%s</name><uuid>%s</uuid><memory unit='MiB'>16</memory><os><type>hvm</type></os>
<devices>%s<driver type='raw'/><target dev='vda'/></disk></devices></domain>`, name, uuid, inFile(s.file(s.content[:1<<20]))))
	}

	protect := func(in api.VMProtect, refusal string, want ...string) {
		t.Helper()
		in.Libvirt, in.Scratch, in.ScratchLimit = s.b.URI, s.dir, 64<<20
		_, err := client.Do(t.Context(), s.b.gateway.Client, calls.ProtectVMs, calls.With[api.VMProtect]{Body: in})
		if (err == nil) != (refusal == "") || !strings.Contains(fmt.Sprint(err), refusal) {
			t.Fatalf("got %v, want the refusal %q", err, refusal)
		}
		list, err := client.Do(t.Context(), s.b.gateway.Client, calls.ListProtections, calls.None{})
		s.must(err)
		if !slices.EqualFunc(list.Items, want, func(p api.Protection, name string) bool { return p.Machine == name && !p.Ended() }) {
			t.Fatalf("got %+v, want %s", list.Items, want)
		}
	}

	protect(api.VMProtect{UUIDs: db + "," + unknown}, "has no VM")
	protect(api.VMProtect{UUIDs: db, All: true}, "would also protect spare")
	protect(api.VMProtect{UUIDs: db}, "", "db")

	s.await(s.b.gateway, "db has a recovery point", func(st api.Status) bool {
		return slices.ContainsFunc(st.Protections(), func(p api.Protection) bool { return p.Point != nil })
	})

	s.weir(s.b.gateway, "protect", "stop", "db")
	protect(api.VMProtect{UUIDs: db + "," + spare, All: true}, "", "db", "spare")
}
