package access

import "testing"

func TestMissingHypervisorRule(t *testing.T) {
	const socket, loopback, lan = "unix:/run/weir/clones.sock", "127.0.0.1:10810", "10.2.0.2:10810"
	for name, c := range map[string]struct {
		hosts          []Entry
		machine        bool
		listener, want string
	}{
		"open volume":               {nil, false, lan, ""},
		"machine at a socket":       {nil, true, socket, ""},
		"machine at loopback":       {nil, true, loopback, ""},
		"machine at a LAN address":  {nil, true, lan, "10.2.0.2"},
		"other host, socket":        {[]Entry{{Name: "10.1.0.5"}}, true, socket, Unix},
		"other host, loopback":      {[]Entry{{Name: "10.1.0.5"}}, false, loopback, "127.0.0.1"},
		"other host, wildcard":      {[]Entry{{Name: "10.1.0.5"}}, false, "0.0.0.0:10810", ""},
		"admitted":                  {[]Entry{{Name: "10.1.0.5"}, {Name: Unix}}, true, socket, ""},
		"admitted only for reading": {[]Entry{{Name: Unix, ReadOnly: true}}, true, socket, Unix},
	} {
		table := open(t, t.TempDir(), noWait)
		if _, err := table.Set(t.Context(), web, "web", Rules{Hosts: c.hosts}); err != nil {
			t.Fatal(err)
		}
		if got := table.MissingHypervisorRule(web, c.machine, c.listener); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
