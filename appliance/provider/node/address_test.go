package node

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/appliance/config"
)

func TestListenNameStaysAName(t *testing.T) {
	const name = "p1.example:8481"
	for _, c := range []struct {
		what, listen, advertise string
		used                    bool
		want                    string
	}{
		{"a new node", name, "", false, name},
		{"a node that is known by its IP address", name, "", true, ""},
		{"that node with advertise", name, name, true, name},
		{"an IP address", "10.0.0.1:8481", "", false, ""},
		{"any port", "p1.example:0", "", false, ""},
	} {
		cfg := config.Config{Data: t.TempDir(), Listen: c.listen, Advertise: c.advertise}
		for _, used := range []bool{c.used, true} { // the second round is a restart
			if used {
				if err := os.MkdirAll(filepath.Join(cfg.Data, "provider"), 0o700); err != nil {
					t.Fatal(err)
				}
			}
			warned := false
			got, err := announcedAddress(cfg, func(string) { warned = true })
			if got != c.want || err != nil || warned != (cmp.Or(c.advertise, c.listen) == name && got == "") {
				t.Errorf("%s: %q, warned %v, %v; want %q", c.what, got, warned, err, c.want)
			}
		}
	}
}
