package vmservice

import (
	"reflect"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// TestHandover plays both gateways' passes for successive states of the VMs at the holder a and at
// b.
func TestHandover(t *testing.T) {
	type step struct {
		a, b   vm.RunState
		unsent bool
		adopt  bool
	}

	for name, steps := range map[string][]step{
		"migration":      {{a: vm.Running, b: vm.InTransit}, {a: vm.Migrated, b: vm.Running, adopt: true}},
		"unsent round":   {{a: vm.Migrated, b: vm.Running, unsent: true}, {a: vm.Migrated, b: vm.Running, adopt: true}},
		"cold move":      {{a: vm.Off, b: vm.Off}, {a: vm.Off, b: vm.Running, adopt: true}},
		"only defined":   {{a: vm.Missing, b: vm.Off}},
		"silent libvirt": {{a: vm.InTransit, b: vm.Running}},
		"clone":          {{a: vm.Running, b: vm.Running}, {a: vm.Off, b: vm.Off}, {a: vm.Off, b: vm.Running}, {a: vm.Migrated, b: vm.Running}},
		"deleted clone":  {{a: vm.Paused, b: vm.Running}, {a: vm.Off}, {a: vm.Off, b: vm.Running, adopt: true}},
	} {
		m := new(rpc.MachineRecord)
		for i, s := range steps {
			m.SetSighting("b", visitorSighting(m.SightingBy("b"), s.b), nil)
			state, clones := holderSighting(m, "a", s.a, s.unsent)
			m.SetSighting("a", state, note{Clones: clones}.encode())
			if why := obstacle(m, "a", "b", vm.Presence{State: s.b}); s.adopt != (why == "") {
				t.Errorf("%s, step %d: the obstacle is %q, want an adoption: %t", name, i, why, s.adopt)
			}
		}

		m.SetSighting("c", rpc.SightingRunning, nil)
		if obstacle(m, "a", "b", vm.Presence{State: vm.Running}) == "" {
			t.Errorf("%s: one of two candidates is adopted", name)
		}
	}
}

func TestLiveCopy(t *testing.T) {
	m := &rpc.MachineRecord{
		Home: &rpc.MachineHome{Gateway: "a", Disks: []*rpc.MachineDisk{{Path: "/both"}}},
		Live: &rpc.MachinePlace{Clone: "f", Disks: []*rpc.MachineDisk{{Volume: "web-vda", Path: "/standby"}, {Volume: "web-vdb", Path: "/both"}}},
	}

	for source, want := range map[string]bool{
		"/standby":      true,
		"web-vda@f":     true,
		"/both":         false,
		"web-vda@drill": false,
		"":              false,
	} {
		if got := isLiveCopy(m, "a", []vm.Location{{Source: source}}); got != want {
			t.Errorf("a VM on %q is the live copy: %t, want %t", source, got, want)
		}
	}
}

func TestNoteCarriesExpiries(t *testing.T) {
	var all []group.Expiry
	for i := range 500 {
		at := time.Unix(1_800_000_000+3600*int64(i), int64(i*i*i*7919)%1e9).UTC()
		all = append(all, group.Expiry{End: ident.Seq(i * 104729), Name: at.Format("hourly-20060102-1504"), At: at})
	}
	encoded := note{Settings: &settings{Group: group.Portable{Expiries: all}}}.encode()
	got := noteOf(&rpc.Sighting{Note: encoded}).Settings.Group.Expiries
	if len(encoded) > noteMax || len(got) < 100 || !reflect.DeepEqual(got, all[:len(got)]) {
		t.Errorf("a note of %d bytes has %d expiries", len(encoded), len(got))
	}
}

func FuzzNote(f *testing.F) {
	f.Add(note{Clones: map[string]int64{"b": 1}, Settings: &settings{Group: group.Portable{Expiries: []group.Expiry{{Name: "x"}}}}}.encode())
	f.Fuzz(func(_ *testing.T, b []byte) {
		if n := noteOf(&rpc.Sighting{Note: b}); n.Settings != nil {
			n.Settings.Group.Record()
			n.encode()
		}
	})
}

func TestHandoverFormats(t *testing.T) {
	for _, name := range []string{adoptionName, guardName} {
		vmtest.CheckSpecified(t, "testdata/"+name, "../../../../docs/dev/formats/vm.md")
	}
	if a, err := loadFixture[adoption](t, "testdata/"+adoptionName); err != nil || a.Holder != a.Group.UUID || a.Settings.Group.Weight != 2 {
		t.Errorf("got %+v, %v", a, err)
	}
	if g, err := loadFixture[guard](t, "testdata/"+guardName); err != nil || !g.Autostart || g.VM.UUID != "u" {
		t.Errorf("got %+v, %v", g, err)
	}
}

// A machine that returns from the standby site needs standby disks again, also if its home has lost
// its own settings.
func TestReturningMachineNeedsStandbyDisks(t *testing.T) {
	without := settings{Every: 60}
	without.Group.Standby.Mode = api.StandbyNone

	for name, c := range map[string]struct{ home, writer, want string }{
		"returning":      {home: "gw", writer: "other", want: ""},
		"chosen at home": {home: "gw", writer: "gw", want: api.StandbyNone},
		"moving":         {home: "other", writer: "other", want: api.StandbyNone},
	} {
		m := &rpc.MachineRecord{Home: &rpc.MachineHome{Gateway: c.home}}
		m.SetSighting(c.writer, rpc.SightingProtected, note{Settings: &without}.encode())
		got := recordedSettings(&rpc.GroupStatus{GatewayName: "other", Machine: m}, "gw")
		if got.Every != without.Every || got.Group.Standby.Mode != c.want {
			t.Errorf("%s: the settings are %+v, want the standby mode %q", name, got, c.want)
		}
	}
}
