package access

import "testing"

func TestClosedWithoutRules(t *testing.T) {
	table := open(t, t.TempDir(), noWait)

	remote := stranger(nbdAt("10.0.0.1"))
	for _, c := range []Client{remote, nbdAt("127.0.0.1"), initiatorAt("10.0.0.1", "iqn.2026-11.io:one", "")} {
		if _, err := sit(t, table, "web@7", stranger(c), true); err == nil {
			t.Errorf("%s has attached a point without a rule", c)
		}
	}

	for _, c := range []Client{nbdAt("::1"), atSocket(7)} {
		if _, err := table.Check(web, "web@7", c); err != nil {
			t.Errorf("%s: %v", c, err)
		}
	}

	if _, err := table.Set(t.Context(), web, "web", Rules{Hosts: []Entry{{Name: "10.0.0.1"}}}); err != nil {
		t.Fatal(err)
	}

	granted, err := sit(t, table, "web@7", remote, true)
	if err != nil {
		t.Fatal(err)
	}

	detached := obey(granted)
	if _, err := table.Set(t.Context(), web, "web", Rules{}); err != nil || len(table.Sessions()) != 0 {
		t.Fatalf("after the last rule was removed: %v, sessions %v", err, table.Sessions())
	}

	detached.Wait()
}
