package access

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/ident"
)

// testdata/stale-hosts.json was written by the first version of its format.
func TestStoredStaleHosts(t *testing.T) {
	content, err := os.ReadFile("testdata/stale-hosts.json")
	if err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	for _, name := range []string{"stale-hosts.json", "stale-hosts.json" + recordfile.BackupSuffix} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	table := openKept(t, dir)
	for name, host := range map[string]Client{"n1": nbdAt("10.5.0.2"), "i1": initiatorAt("10.5.0.2", "iqn.2000-01.test:i1", "")} {
		if err := table.attachments.checkStale(web, name, host); err == nil {
			t.Errorf("%s is admitted under the old name of %s", host, name)
		}
		host.Generation = table.Generation(web, name)
		if err := table.attachments.checkStale(web, name, host); err != nil {
			t.Error(err)
		}
	}
}

// openKept returns a table whose attached hosts are stored in dir. A second call shows what a start
// after a crash finds.
func openKept(t *testing.T, dir string) *Table {
	t.Helper()
	table := open(t, dir, noWait)
	if err := table.KeepAttachments(recordfile.File(filepath.Join(dir, "attachments.json")), func(text string) { t.Error(text) }); err != nil {
		t.Fatal(err)
	}
	return table
}

func TestGuardAfterSessions(t *testing.T) {
	type ending struct{ loggedOut, transferred, wrote, hungUp bool }
	var (
		lost         = ending{transferred: true}
		probe        = ending{}
		readerLeaves = ending{loggedOut: true, transferred: true}
		writerLeaves = ending{loggedOut: true, transferred: true, wrote: true}
		readerCloses = ending{transferred: true, hungUp: true}
		writerCloses = ending{transferred: true, wrote: true, hungUp: true}
	)

	overISCSI, overNBD := initiatorAt("10.0.0.1", "iqn.2026-11.test:a", ""), nbdAt("10.0.0.1")
	for name, c := range map[string]struct {
		client  Client
		endings []ending
		refused bool
	}{
		"logout":                          {overNBD, []ending{readerLeaves}, false},
		"nothing cached":                  {overNBD, []ending{probe}, false},
		"lost":                            {overISCSI, []ending{lost}, true},
		"reader closes its connection":    {overNBD, []ending{readerCloses}, false},
		"writer closes its connection":    {overNBD, []ending{writerCloses}, true},
		"writer returns and only reads":   {overISCSI, []ending{writerCloses, readerCloses}, true},
		"lost host returns and reads":     {overNBD, []ending{lost, readerCloses}, true},
		"lost again while idle":           {overISCSI, []ending{lost, probe}, true},
		"initiator returns and logs out":  {overISCSI, []ending{lost, readerLeaves}, false},
		"NBD client returns and unmounts": {overNBD, []ending{lost, writerLeaves}, false},
		"another program at the address":  {overNBD, []ending{lost, readerLeaves}, true},
		"local process is still running":  {atSocket(os.Getpid()), []ending{lost}, true},
	} {
		dir := t.TempDir()
		table := openKept(t, dir)
		for _, e := range c.endings {
			s := mustSit(t, table, c.client)
			if len(openKept(t, dir).Hosts(web)) == 0 {
				t.Errorf("%s: a crash loses the attached host", name)
			}
			if e.hungUp {
				s.HungUp()
			}
			s.Ending(e.loggedOut, e.transferred, e.wrote)
			s.Detach()
		}

		for _, table := range []*Table{table, openKept(t, dir)} {
			if _, err := table.GuardAfterLogout(t.Context(), "is moved", web); errors.Is(err, api.ErrConflict) != c.refused {
				t.Errorf("%s: got %v, want refused = %v", name, err, c.refused)
			}
		}
	}
}

func TestForgetAndRelease(t *testing.T) {
	dir := t.TempDir()
	table := openKept(t, dir)
	mustSit(t, table, nbdAt("10.0.0.1"))

	if hosts, err := table.Forget("web", ""); len(hosts) > 0 || err != nil {
		t.Errorf("a connected host was forgotten: %v, %v", hosts, err)
	}

	table = openKept(t, dir)
	for want, host := range []string{"10.0.0.2", "10.0.0.1"} {
		if hosts, err := table.Forget("web", host); len(hosts) != want || err != nil {
			t.Errorf("forgetting %s: %v, %v", host, hosts, err)
		}
	}

	table = openKept(t, dir)
	release, err := table.Guard(t.Context(), "is replaced", web)
	if err != nil {
		t.Fatal(err)
	}

	table.Unreserve(web)
	var refusal *Refusal
	if _, err := sit(t, table, "web", nbdAt("10.0.0.1"), true); !errors.As(err, &refusal) || !refusal.Busy {
		t.Errorf("a login to a guarded volume: %v", err)
	}

	release()
	mustSit(t, table, nbdAt("10.0.0.1"))
}

func inherit(t *testing.T, table *Table, list HostList, from Predecessor) {
	t.Helper()
	if err := table.InheritHosts(map[string]ident.UUID{"web": web}, map[string]HostList{"web": list}, from); err != nil {
		t.Fatal(err)
	}
}

// A host that has followed a planned move only in the record does not hold up the way back.
func TestInheritedHostIsListedAndNotAwaited(t *testing.T) {
	dir := t.TempDir()
	list := HostList{Attached: []hostKey{hostKeyOf(nbdAt("10.0.0.1"))}}
	inherit(t, openKept(t, dir), list, Predecessor{History: Continued, Complete: true})

	table := openKept(t, dir)
	if hosts := table.Disconnected(web); len(hosts) != 1 {
		t.Errorf("the disconnected hosts are %v", hosts)
	}
	if _, err := table.GuardAfterLogout(t.Context(), "is moved", web); err != nil {
		t.Error(err)
	}
}

// Another host's write makes only a disconnected writer stale, and only when it happens.
func TestWhomAnotherWriterMakesStale(t *testing.T) {
	for name, c := range map[string]struct {
		lost             Client
		readOnly, writes bool
		other            Client
		stale            bool
	}{
		"writer":                  {nbdAt("10.0.0.1"), false, true, nbdAt("10.0.0.2"), true},
		"the other one only asks": {nbdAt("10.0.0.1"), false, false, nbdAt("10.0.0.2"), false},
		"reader":                  {nbdAt("10.0.0.1"), true, true, nbdAt("10.0.0.2"), false},
		"idle initiator":          {idleHost, false, true, realHost, false},
		"the host itself":         {nbdAt("10.0.0.1"), false, true, nbdAt("10.0.0.1"), false},
	} {
		dir := t.TempDir()
		if _, err := sit(t, openKept(t, dir), "web", c.lost, c.readOnly); err != nil {
			t.Fatal(err)
		}

		s := mustSit(t, openKept(t, dir), c.other)
		if c.writes {
			s.ClaimWrite()
		}

		if _, err := sit(t, openKept(t, dir), "web", c.lost, true); (err != nil) != c.stale {
			t.Errorf("%s: got %v, want stale = %v", name, err, c.stale)
		}
	}
}

// A live migration ends like this if the old host has lost its link.
func TestWriteAfterTheEndOfSharingMakesHostsStale(t *testing.T) {
	dir, lost := t.TempDir(), nbdAt("10.0.0.1")
	share := func(table *Table, on bool) {
		t.Helper()
		if _, err := table.Set(t.Context(), web, "web", Rules{Hosts: []Entry{{Name: "10.0.0.0/24"}}, Sharing: on}); err != nil {
			t.Fatal(err)
		}
	}

	table := openKept(t, dir)
	share(table, true)
	mustSit(t, table, lost).ClaimWrite()

	table = openKept(t, dir)
	other := mustSit(t, table, nbdAt("10.0.0.2"))
	other.ClaimWrite()
	share(table, false)
	other.ClaimWrite()

	if _, err := sit(t, openKept(t, dir), "web", lost, true); err == nil {
		t.Error("the host that has missed the write is admitted")
	}
}

// The refusal at a clone's name says how to end it, and the status lists the host.
func TestStaleHostOfAClone(t *testing.T) {
	dir, host := t.TempDir(), nbdAt("10.0.0.1")
	host.Device = ident.UUID{1}
	if _, err := sit(t, openKept(t, dir), "web@test", host, false); err != nil {
		t.Fatal(err)
	}

	const remedy = "weir session forget web@test"
	table := openKept(t, dir)
	host.Device = ident.UUID{2}
	_, err := sit(t, table, "web@test", host, false)
	hosts, advice := table.RefusedHosts([]string{"web"})
	if err == nil || !strings.Contains(err.Error(), remedy) || len(hosts) != 1 || !strings.Contains(advice, remedy) {
		t.Fatalf("the refusal is %v, and the status has %q and %q", err, hosts, advice)
	}

	if _, err := table.Forget("web@test", ""); err != nil {
		t.Fatal(err)
	}
	if _, err := sit(t, table, "web@test", host, false); err != nil {
		t.Error(err)
	}
}

func TestStaleHosts(t *testing.T) {
	stale, other := nbdAt("10.0.0.1"), nbdAt("10.0.0.2")
	expect := func(table *Table, c Client, generation int, admitted bool) {
		t.Helper()
		c.Generation = generation
		s, err := sit(t, table, "web", c, true)
		if (err == nil) != admitted {
			t.Errorf("%s in generation %d: got %v, want admitted = %v", c, generation, err, admitted)
		}
		if err == nil {
			s.Detach()
		}
	}

	dir := t.TempDir()
	home := openKept(t, dir)
	mustSit(t, home, stale)
	attached, _ := home.HostList(web, "web")

	if err := openKept(t, dir).MarkStale(web); err != nil {
		t.Fatal(err)
	}

	home = openKept(t, dir)
	expect(home, stale, 0, false)
	expect(home, stale, 1, true)
	expect(home, other, 0, true)
	expect(home, other, 2, false)
	marked, _ := home.HostList(web, "web")

	for _, c := range []struct {
		list         HostList
		from         Predecessor
		stale, other bool // they are admitted under the first name
	}{
		{attached, Predecessor{History: Continued, Complete: true}, true, true},
		{marked, Predecessor{History: Continued, Complete: true}, false, true},
		{attached, Predecessor{History: Restored, Complete: true}, false, true},
		{attached, Predecessor{History: Restored}, false, false},
		{HostList{}, Predecessor{History: Restored}, false, false},
		{attached, Predecessor{History: Own, Name: "standby"}, false, false},
		{attached, Predecessor{History: Own, Name: "next"}, true, true}, // it has lost its identity
	} {
		next := openKept(t, t.TempDir())
		next.Gateway = "next"
		for range 2 {
			inherit(t, next, c.list, c.from)
		}

		expect(next, stale, 0, c.stale)
		expect(next, other, 0, c.other)
		expect(next, nbdAt("127.0.0.1"), 0, true)
		expect(next, stale, next.Generation(web, "web"), true)

		if _, err := next.Forget("web", ""); err != nil {
			t.Fatal(err)
		}
		expect(next, other, 0, true)
	}

	// After a failover, the home gateway's hosts keep their names when the volume returns.
	standby := openKept(t, t.TempDir())
	inherit(t, standby, attached, Predecessor{Name: "home", History: Restored})
	away, _ := standby.HostList(web, "web")
	for _, history := range []History{Continued, Restored, Own} {
		back := openKept(t, t.TempDir())
		back.Gateway = "home"
		inherit(t, back, away, Predecessor{Name: "standby", History: history, Complete: history == Continued, Returns: true})
		expect(back, other, 0, true)
		expect(back, stale, 0, history == Own)
		expect(back, other, away.Generation, history == Continued)
	}

	if hosts, err := home.Forget("web", ""); len(hosts) != 1 || err != nil {
		t.Fatalf("forgetting the stale host: %v, %v", hosts, err)
	}
	expect(home, stale, 0, true)
	expect(home, stale, 1, true)
}

// Under a closed name, a client on this computer needs proof that it has nothing cached.
func TestClosedNamesAndLocalClients(t *testing.T) {
	// run returns a client over TCP whose program has that name.
	run := func(program string) Client {
		sleep, err := exec.LookPath("sleep")
		link := filepath.Join(t.TempDir(), program)
		process := exec.CommandContext(t.Context(), link, "600")
		process.Args[0] = "sleep"
		if err == nil {
			err = os.Symlink(sleep, link)
		}
		if err == nil {
			err = process.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = process.Wait() })

		c := nbdAt("127.0.0.1")
		c.SocketOwner = process.Process.Pid
		return c
	}

	before, after := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	for name, c := range map[string]struct {
		client     Client
		closed     time.Time
		other, any bool // it is admitted after this Doubt
	}{
		"a VM that was started later":  {run("qemu-system-x86"), before, true, true},
		"a VM that was running":        {run("qemu-system-x86"), after, false, false},
		"a tool that was started late": {run("nbdcopy"), before, true, true},
		"a tool that was running":      {run("qemu-io"), after, true, false},
		"a tunnel":                     {run("stunnel4"), before, false, false},
		"the kernel's initiator":       {run("iscsid"), before, false, false},
		"a hidden program of root":     {nbdAt("127.0.0.1"), before, true, false},
		"a hidden program of a user":   {stranger(nbdAt("127.0.0.1")), before, false, false},
	} {
		for doubt, want := range map[Doubt]bool{OtherComputers: c.other, AnyComputer: c.any} {
			unknown := staleHost{hostKey{Protocol: unknownHosts, Name: string(doubt) + "/0"}, 1000, c.closed}
			if unknown.refuses(c.client, hostKeyOf(c.client)) == want {
				t.Errorf("%s, with the doubt %q: want admitted = %v", name, doubt, want)
			}
		}
	}
}

// The file of release 0.9.0 has whole lists of hosts.
func TestStoredWitness(t *testing.T) {
	dir := t.TempDir()
	table := open(t, dir, noWait)
	table.Witness = filepath.Join(t.TempDir(), "hosts.json")
	stored := `{"web":{"generation":1,"attached":[{"protocol":"nbd","name":"10.0.0.1"}]}}`
	if err := os.WriteFile(table.Witness, []byte(stored), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := table.KeepAttachments(recordfile.File(filepath.Join(dir, "attachments.json")), func(text string) { t.Error(text) }); err != nil {
		t.Fatal(err)
	}

	if _, err := sit(t, table, "web", nbdAt("10.0.0.1"), false); err == nil {
		t.Error("the host of the lost directory is admitted")
	}
}

func TestProcessEnded(t *testing.T) {
	if p := processOf(Client{Protocol: NBD, SocketOwner: os.Getpid()}); p != (process{}) {
		t.Errorf("an unknown program at a TCP port may be a proxy, but got %+v", p)
	}

	self := processOf(atSocket(os.Getpid()))
	if self.startedAfter(time.Now().Add(time.Second)) || !self.startedAfter(time.Now().Add(-24*time.Hour)) {
		t.Errorf("the start of %+v is not within the last day", self)
	}

	for p, want := range map[process]bool{
		self: false,
		{self.Computer, self.Boot, self.PID, "1"}:                   true,
		{self.Computer, "earlier boot", self.PID, self.Start}:       true,
		{"the partner in a pair", "its boot", self.PID, self.Start}: false,
	} {
		if p.ended() != want {
			t.Errorf("%+v: want ended = %v", p, want)
		}
	}
}

// Whatever the file holds, the gateway starts, and guards the hosts that attach afterwards.
func FuzzAttachments(f *testing.F) {
	f.Add(`{"volumes":{"` + web.String() + `":[{"protocol":"nbd","name":"10.0.0.1","process":{"pid":-1}},null]}}`)
	f.Add(`{"volumes":`)

	f.Fuzz(func(t *testing.T, content string) {
		dir := t.TempDir()
		file := filepath.Join(dir, "attachments.json")
		table := open(t, dir, noWait)
		if err := errors.Join(os.WriteFile(file, []byte(content), 0o600), table.KeepAttachments(recordfile.File(file), func(string) {})); err != nil {
			t.Fatal(err)
		}
		mustSit(t, table, nbdAt("10.0.0.1"))
		if len(openKept(t, dir).Hosts(web)) == 0 {
			t.Error("the host was not stored")
		}
	})
}
