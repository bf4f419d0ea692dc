package recoveryplan

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

var site = Site{
	Groups:      []string{"gw1/dc1", "gw1/db", "gw1/web1", "gw1/wiki", "gw1/mail"},
	Planned:     map[string]string{"gw1/db": "shop", "gw1/mail": "office"},
	Hypervisors: []string{"kvm1", "kvm2"},
	Hooks:       []string{"smoke"},
	Hosts:       []string{"gw1", "gw2"},
	Others:      map[string]string{"gw2": "office"},
}

func sample(t testing.TB) string {
	b, err := os.ReadFile("testdata/shop.yaml")
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestParse(t *testing.T) {
	want := api.RecoveryPlan{
		Name:             "shop",
		Networks:         map[string]string{"VLAN20": "br20", "DMZ": "br30"},
		ObjectiveSeconds: 900,
		DrillSpace:       10 << 30,
		SameNetworks:     true,
		Drill:            &api.Timetable{At: "02:00", Days: []string{"mon", "thu"}, Zone: "UTC"},
		Machines: []api.PlanMachine{
			{
				Group:         "gw1/dc1",
				Step:          1,
				Hypervisor:    "kvm1",
				WithinSeconds: 300,
				Checks:        []api.PlanCheck{{Kind: "agent"}, {Kind: "port", Argument: "10.0.20.5:389"}},
			},
			{
				Group:         "gw1/db",
				Step:          2,
				Hypervisor:    "kvm1",
				WithinSeconds: 600,
				Checks:        []api.PlanCheck{{Kind: "run", Argument: "pg_isready -q"}},
			},
			{
				Group:         "gw1/web1",
				Step:          3,
				Hypervisor:    "kvm1",
				WithinSeconds: 300,
				CPUs:          2,
				Checks:        []api.PlanCheck{{Kind: "hook", Argument: "smoke"}},
			},
			{
				Group:         "gw1/wiki",
				Step:          3,
				Hypervisor:    "kvm2",
				WithinSeconds: 300,
				Memory:        2 << 30,
				WaitSeconds:   30,
				Optional:      true,
			},
		},
	}

	for _, source := range []string{sample(t), "\ufeff" + strings.ReplaceAll(sample(t), "\n", "\r\n")} {
		if got, err := Parse([]byte(source), site); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v\nwant %+v", got, err, want)
		}
	}
}

func TestShortForms(t *testing.T) {
	long := "name: shop\non: kvm1\ndrill: {at: '02:00'}\nsteps: [[{group: gw1/dc1}], [{group: gw1/db, check: [agent]}, {group: gw1/wiki, check: [agent]}]]"
	short := "name: shop\non: kvm1\ndrill: 02:00\nsteps:\n- gw1/dc1\n- - &db {group: gw1/db, check: Agent}\n  - {<<: *db, group: gw1/wiki}"
	want, err := Parse([]byte(long), site)
	if got, gotErr := Parse([]byte(short), site); err != nil || gotErr != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v\nwant %+v, %v", got, gotErr, want, err)
	}
	if p, err := Parse([]byte(strings.Replace(short, "02:00", "off", 1)), site); err != nil || p.Drill != nil {
		t.Errorf("drill: off gives %+v, %v", p.Drill, err)
	}
}

func TestErrorsGiveLineAndCause(t *testing.T) {
	for _, c := range [][3]string{
		{"name: shop", "name: My Shop", `line 1: plan name "My Shop"`},
		{"name: shop", "", "the plan has no name"},
		{"on: kvm1\n", "", "line 1: the plan does not say where its machines start"},
		{"on: kvm1", "on: kvm3", `line 2: hypervisor "kvm3" is not known; the setting hypervisors of this node lists kvm1, kvm2`},
		{"br30", "", `line 3: network "DMZ" needs the name of a bridge`},
		{"objective: 15m", "objective: 15", `line 4: "15" is not a duration`},
		{"objective", "objectives", `line 4: "objectives" is not known here; is "objective" meant?`},
		{"objective: 15m", "drill_space: 20", "line 4: drill_space is 20 bytes"},
		{"02:00", "2am", `line 5: drill: "2am" is not a time of day`},
		{"zone: UTC", "every: 1ms", "line 5: drill: the interval must be whole minutes"},
		{"10.0.20.5:389", "389", `line 7: check "port 389": want the machine's IPv4 address`},
		{"[agent,", "[ping,", `line 7: check "ping": want agent`},
		{"gw1/db", "db", `line 8: the cluster has no recovery point of group "db"; is gw1/db meant?`},
		{"gw1/db", "gw1/mail", "line 8: group gw1/mail is already in plan office"},
		{"within: 10m", "within: 2d", "line 8: within is 48h0m0s, and the limit is 24h"},
		{"hook smoke", "hook /bin/sh", `line 9: check "hook /bin/sh": the setting check_hooks of this node lists smoke`},
		{"gw1/wiki", "gw1/db", "line 10: group gw1/db is already in line 8"},
		{"group: gw1/db", "others: gw3", `line 8: gateway "gw3" is not known`},
		{"group: gw1/db", "others: [gw1, gw2]", "line 8: plan office already has the other machines of gateway gw2"},
		{"group: gw1/db", "others: []", "line 8: others is empty"},
		{"within: 10m", "others: all", "line 8: give either others or one machine"},
		{"steps:\n", "steps:\n  - others: all\n  - others: gw1\n", "line 8: the plan already has an entry others"},
		{"within: 10m", "start: no", `line 8: start is "no": want always or never`},
		{"objective: 15m", "exclude: gw1/db", "line 4: machine gw1/db is excluded, but is also in line 8"},
		{"objective: 15m", "exclude: [typo]", `line 4: the cluster has no machine "typo"`},
		{"objective: 15m", "other_networks: br0", "want same or none"},
		{"2G", "2048", "line 10: memory is 2048 bytes"},
		{"2G", "17T", "line 10: memory is 18691697672192 bytes, and the limit is 16T"},
		{"cpus: 2", "cpus: 256", "line 9: cpus is 256: want 1 to 255"},
		{"steps:\n", "steps:\n  -\n", "line 7: step 1 has no machine"},
		{"steps:\n", "steps:\n  - [" + strings.Repeat("a,", MachinesMax) + "]\n", "line 8: the plan has more than 100 machines"},
		{"steps:\n", strings.Repeat("#", SourceBytesMax), "more than 65536 bytes"},
	} {
		if _, err := Parse([]byte(strings.Replace(sample(t), c[0], c[1], 1)), site); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("with %.40q: %v\nwant %s", c[1], err, c[2])
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sample(f))
	f.Add("name: a\non: kvm1\n<<: {steps: [[{group: gw1/dc1}]]}")
	f.Add("name: a\non: kvm1\nsteps: &s [*s, {group: gw1/dc1, check: [~, x]}]")

	f.Fuzz(func(t *testing.T, source string) {
		p, err := Parse([]byte(source), site)
		if err != nil {
			return
		}
		if CheckName(p.Name) != nil || len(p.Machines) == 0 && p.Others == nil || len(p.Machines) > len(site.Groups) {
			t.Errorf("accepted %+v", p)
		}

		for _, m := range p.Machines {
			if m.Hypervisor == "" || m.WithinSeconds <= 0 || len(m.Checks) > checksMax {
				t.Errorf("accepted %+v", m)
			}
		}
	})
}
