package failbackservice

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
)

func TestLocalName(t *testing.T) {
	const id, qualified = "abababab-0000-4000-8000-000000000001", "dns.id-abababab"
	for name, c := range map[string]struct {
		ids  map[string]string
		want string
	}{
		"at home":                     {map[string]string{"dns": id}, "dns"},
		"while its group opens":       {map[string]string{"dns": ident.GroupID{}.String()}, "dns"},
		"beside its namesake":         {map[string]string{"dns": "other", qualified: id}, qualified},
		"after its namesake":          {map[string]string{qualified: id}, qualified},
		"an empty replacement":        {nil, "dns"},
		"at the home of its namesake": {map[string]string{"dns": "other"}, qualified},
	} {
		for _, ordered := range []string{"dns", qualified} {
			if got := localName(ordered, id, c.ids); got != c.want {
				t.Errorf("%s: %s is called %s, want %s", name, ordered, got, c.want)
			}
		}
	}
}

func TestPlaceBeside(t *testing.T) {
	for other, want := range map[string]string{
		"/srv/dns-vda.raw":     "/srv/dns-vdb.raw",
		"/srv/gw2-dns-vda.raw": "/srv/gw2-dns-vdb.raw",
		"/srv/system.img":      "/srv/dns-vdb.raw",
	} {
		if got := stemBeside(api.Disk{Volume: "dns-vda", Place: other}, "dns-vdb") + ".raw"; got != want {
			t.Errorf("beside %s: got %s, want %s", other, got, want)
		}
	}
}
