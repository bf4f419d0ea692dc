package access

import "testing"

func TestMissingHypervisorRule(t *testing.T) {
	const socket, loopback, lan = "unix:/run/weir/clones.sock", "127.0.0.1:10810", "10.2.0.2:10810"
	for name, c := range map[string]struct {
		hosts          []Entry
		listener, want string
	}{
		"no rules, at a socket":      {nil, socket, ""},
		"no rules, at loopback":      {nil, loopback, ""},
		"no rules, at a LAN address": {nil, lan, ""},
		"other host, socket":         {[]Entry{{Name: "10.1.0.5"}}, socket, Unix},
		"other host, loopback":       {[]Entry{{Name: "10.1.0.5"}}, loopback, "127.0.0.1"},
		"other host, wildcard":       {[]Entry{{Name: "10.1.0.5"}}, "0.0.0.0:10810", ""},
		"admitted":                   {[]Entry{{Name: "10.1.0.5"}, {Name: Unix}}, socket, ""},
		"admitted only for reading":  {[]Entry{{Name: Unix, ReadOnly: true}}, socket, Unix},
	} {
		table := open(t, t.TempDir(), noWait)
		if _, err := table.Set(t.Context(), web, "web", Rules{Hosts: c.hosts}); err != nil {
			t.Fatal(err)
		}
		if got := table.MissingHypervisorRule(web, c.listener); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
