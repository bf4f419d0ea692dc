package console

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/image/firstboot"
	"github.com/weirstor/weir/appliance/image/slots"
)

// fake is an appliance that records its calls.
type fake struct {
	noRollback error
	status     func() firstboot.Status
	unset      string
	env        slots.Env
	did        []string
	got        firstboot.Settings
	fail       error
	then       error // the result if unsigned updates are allowed
}

func (f *fake) Status(context.Context) firstboot.Status {
	if status := f.status; status != nil {
		return status()
	}
	return firstboot.Status{Configured: f.unset == "", Cards: []api.NetworkCard{{Name: "eth0", Current: []string{"10.0.2.15"}}}}
}
func (f *fake) Disks() []api.SetupDisk            { return []api.SetupDisk{{Name: "vdb"}} }
func (f *fake) TrialSettings() firstboot.Settings { return new(firstboot.Machine).TrialSettings() }
func (f *fake) Reopen(context.Context) error {
	f.did = append(f.did, "reopen")
	return nil
}
func (f *fake) ResetPassword(_ context.Context, user, password string) error {
	f.did = append(f.did, user+":"+password)
	return nil
}
func (f *fake) Configure(_ context.Context, s firstboot.Settings) ([]string, error) {
	f.got = s
	return []string{"up"}, f.fail
}
func (f *fake) ReplaceNetwork(_ context.Context, cards []api.NetworkCard) error {
	f.did = append(f.did, fmt.Sprint(cards[0].Address, " ", cards[0].MTU))
	return f.fail
}
func (f *fake) Start(_ context.Context, roles []string) error {
	f.did = append(f.did, "start "+strings.Join(roles, ","))
	return nil
}
func (f *fake) ThinPoints(_ context.Context, machine string, in api.ThinRequest) (api.Thinned, error) {
	if !in.DryRun {
		f.did = append(f.did, "thin "+machine)
	}
	return api.Thinned{Deleted: 5, Unlocked: 4}, nil
}
func (f *fake) Env() (slots.Env, error) { return f.env, nil }
func (f *fake) Running() string         { return "1" }
func (f *fake) OnTrial() bool           { return true }
func (f *fake) Install(_ context.Context, _ io.Reader, agreed slots.Overrides) (slots.Manifest, error) {
	did, err := "install", f.fail
	if agreed.Unsigned {
		did, err = did+" unsigned", f.then
	}
	if agreed.Older {
		did, err = did+" older", nil
	}
	f.did = append(f.did, did)
	return slots.Manifest{Version: "2"}, err
}
func (f *fake) CheckRollback(slots.Env) error { return f.noRollback }
func (f *fake) Rollback(context.Context) (string, error) {
	f.did = append(f.did, "back")
	return f.env.Previous, f.fail
}

// TestConsole types at the console.
func TestConsole(t *testing.T) {
	for name, x := range map[string]struct {
		typed string
		on    fake
		did   []string
		says  []string
	}{
		"free space": {
			typed: "f\nweb\nno\nf\ndb\nyes\n",
			did:   []string{"thin db"},
			says:  []string{"of which 4 are locked"},
		},
		"refused rollback": {
			typed: "b\n",
			on:    fake{env: slots.Env{Current: "2", Previous: "1"}, noRollback: errors.New("it cannot open the data")},
			says:  []string{"not done: it cannot open the data"},
		},
		"nothing":        {"\n\n", fake{unset: "attach boot settings"}, nil, []string{"not set up yet", "set up a trial", "address 10.0.2.15"}},
		"no such letter": {"x\n", fake{}, nil, []string{`"x" is not one of the letters`}},
		"set up by DHCP": {"s\nyes\ngw\n\n", fake{unset: "why"}, []string{"systemctl stop weir-welcome.service", "start up"}, []string{"vdb: empty", "set up as up"}},
		"set up again":   {"s\nyes\n", fake{}, []string{"reopen"}, []string{"The data is kept"}},
		"not again":      {"s\n\n", fake{}, nil, nil},
		"password":       {"w\n\nsecret \nsecret \n", fake{}, []string{"admin:secret "}, []string{"admin can log in"}},
		"mistyped":       {"w\nbob\nsecret\nsecert\n", fake{}, nil, []string{"passwords differ"}},
		"no disk":        {"s\nno\ngw\n\n", fake{unset: "why", fail: firstboot.ErrNoDisk}, nil, []string{"not done: no data disk"}},
		"static address": {"n\n10.0.0.5/24\n10.0.0.1\n10.0.0.1 10.0.0.2\n9000\n", fake{}, []string{"10.0.0.5/24 9000"}, []string{"the network is configured"}},
		"update":         {"u\n", fake{}, []string{"install", "systemctl reboot"}, []string{"version 2 starts now"}},
		"bad update":     {"u\n", fake{fail: slots.ErrUpdate}, []string{"install"}, []string{"not done: update file"}},
		"unsigned": {"u\nunsigned\n", fake{fail: slots.ErrUnsigned}, []string{"install", "install unsigned", "systemctl reboot"},
			[]string{"is not signed by a key", "version 2 starts now"}},
		"unsigned, but no": {"u\nyes\n", fake{fail: slots.ErrUnsigned}, []string{"install"}, []string{"not done: the update file is not signed"}},
		"older": {"u\nolder\n", fake{fail: slots.ErrOlder}, []string{"install", "install older", "systemctl reboot"},
			[]string{"is older than a version", "bring back a fault", "version 2 starts now"}},
		"older, but no": {"u\nunsigned\n", fake{fail: slots.ErrOlder}, []string{"install"}, []string{"not done: the update file is older"}},
		"unsigned and older": {"u\nunsigned\nolder\n", fake{fail: slots.ErrUnsigned, then: slots.ErrOlder},
			[]string{"install", "install unsigned", "install unsigned older", "systemctl reboot"}, []string{"version 2 starts now"}},
		"back":         {"b\nyes\n", fake{env: slots.Env{Current: "1", Previous: "0"}}, []string{"back", "systemctl reboot"}, []string{"previous version: 0", "version 0 starts now"}},
		"back, but no": {"b\nno\n", fake{env: slots.Env{Current: "1", Previous: "0"}}, nil, nil},
		"no way back":  {"b\n", fake{noRollback: errors.New("there is no version before this one")}, nil, []string{"not done: there is no version before"}},
		"restart":      {"r\n", fake{}, []string{"systemctl reboot"}, nil},
		"power off":    {"p\n", fake{}, []string{"systemctl poweroff"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			f := x.on
			var out bytes.Buffer
			c := &Console{
				In:        strings.NewReader(x.typed),
				Out:       &out,
				Machine:   &f,
				Versions:  &f,
				HideInput: func() func() { return func() {} },
				Update:    func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader("")), nil },
				Run: func(_ context.Context, args ...string) error {
					f.did = append(f.did, strings.Join(args, " "))
					return nil
				},
			}

			if err := c.Serve(t.Context()); !errors.Is(err, io.EOF) {
				t.Errorf("ended with %v", err)
			}
			if !slices.Equal(f.did, x.did) {
				t.Errorf("did %q, want %q", f.did, x.did)
			}

			for _, want := range x.says {
				if !strings.Contains(out.String(), want) {
					t.Errorf("no %q in\n%s", want, out.String())
				}
			}
		})
	}
}

// The appliance is set up with the typed answers.
func TestAnswers(t *testing.T) {
	f := &fake{unset: "why"}
	c := &Console{
		In:       strings.NewReader("s\nyes\ngw\n10.0.0.5/24\n10.0.0.1\n10.0.0.1 10.0.0.2\n"),
		Out:      io.Discard,
		Machine:  f,
		Versions: f,
		Run:      func(context.Context, ...string) error { return nil },
	}

	if err := c.Serve(t.Context()); !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}

	g := f.got
	if g.Hostname != "gw" || !g.FormatDataDisk || g.Cards[0].Address != "10.0.0.5/24" || g.Cards[0].Gateway != "10.0.0.1" || len(g.Cards[0].DNS) != 2 {
		t.Errorf("set up with %+v", g)
	}
	if _, found := g.Roles["up"]; !found {
		t.Errorf("roles %v", g.Roles)
	}
}

// The screen follows the state without a key press, and the longest texts fit on it.
func TestScreen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		long := strings.Repeat("a \x1b[2J long\ncause "+strings.Repeat("x", 90), 20)
		service := firstboot.ServiceStatus{
			Name:    "gateway",
			State:   "failed",
			Reason:  long,
			URL:     "https://10.0.0.5:8480/",
			NoUsers: true,
		}

		start := time.Now()
		f := &fake{
			env: slots.Env{Previous: "0"},
			status: func() firstboot.Status {
				if time.Since(start) == 0 {
					return firstboot.Status{}
				}
				return firstboot.Status{
					Configured:  true,
					LastError:   long,
					Fingerprint: strings.Repeat("f", 64),
					Cards:       slices.Repeat([]api.NetworkCard{{Current: []string{"10.0.0.5"}}}, 40),
					Services:    []firstboot.ServiceStatus{service, service},
				}
			},
		}

		in, keyboard := io.Pipe()
		time.AfterFunc(4*refreshInterval, func() { keyboard.Close() })
		var out bytes.Buffer
		c := &Console{In: in, Out: &out, Machine: f, Versions: f, IsScreen: true, lastMessage: long}
		if err := c.Serve(t.Context()); !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}

		screens := strings.Split(out.String(), clearScreen)[1:]
		if len(screens) != 2 || !strings.Contains(screens[0], "has no address") {
			t.Fatalf("screens %q", screens)
		}

		for _, want := range []string{"address 10.0.0.5", "gateway: failed, https://10.0.0.5:8480/", "last error: a", "type w"} {
			if !strings.Contains(screens[1], want) {
				t.Errorf("no %q in\n%s", want, screens[1])
			}
		}

		rows := strings.Split(screens[1], "\n")
		if len(rows) > 25 || slices.ContainsFunc(rows, func(row string) bool { return len(row) >= 80 || strings.Contains(row, "\x1b") }) {
			t.Errorf("%d rows do not fit:\n%s", len(rows), screens[1])
		}
	})
}

func TestConfirmedVersionIsNotOnTrial(t *testing.T) {
	for current, want := range map[string]bool{"0": true, "1": false} {
		c := &Console{Versions: &fake{env: slots.Env{Current: current}}}
		if page := c.page(firstboot.Status{}); strings.Contains(page, "on trial") != want || strings.Contains(page, "link") {
			t.Errorf("current version %s:\n%s", current, page)
		}
	}
}
