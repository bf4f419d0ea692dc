package status

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// big is a system with more of everything than a screen holds, and with problems.
func big(groups, volumes, disks, nodes, alerts int) api.Status {
	s := api.Status{
		Role: api.RoleAll,
		Node: "gateway-of-the-first-house",
		Addresses: api.Addresses{
			NBD:      "192.168.100.100:10809",
			ISCSI:    "192.168.100.100:3260",
			Provider: "192.168.100.100:8481",
			Page:     "https://192.168.100.100:8480/",
		},
		Health: api.Health{
			State:  api.HealthDegraded,
			Reason: strings.Repeat("node n2 does not answer and ", 9),
			Action: strings.Repeat("start node n2 again or replace it ", 7),
		},
		Store:   &api.Store{StorePackBytes: 1 << 40},
		Cluster: &api.Cluster{},
	}

	for i := range groups {
		g := api.Group{
			Name:        fmt.Sprintf("group-%d", i),
			Volumes:     []string{"v"},
			Replication: "on",
			LagSeconds:  3,
			Pending:     api.Pending{Epochs: 4, Bytes: 1 << 30},
			Rates:       api.Rates{Overflow: true, DirtyingBytes: 1e9, DrainingBytes: 1e8},
			Wire:        api.Wire{HostBytes: 1 << 30, SentBytes: 1 << 20},
		}

		if i == groups-1 {
			g.Bottleneck, g.BottleneckText, g.BottleneckAction = "link", strings.Repeat("the link carries 12 MiB/s ", 8), "give it a faster link"
			g.Error = "the connection was cut"
		}

		s.Groups = append(s.Groups, g)
	}

	for i := range volumes {
		s.Volumes = append(s.Volumes, api.Volume{
			Name:      fmt.Sprintf("volume-with-a-long-name-%02d", i),
			Size:      10 << 40,
			FirstSync: &api.FirstSync{TotalBytes: 100, LeftBytes: 50},
			Chunks:    []api.ChunkCount{{Class: "MetadataOnly", Bytes: 1 << 30}, {Class: "SmallData", Bytes: 1 << 31}, {Class: "LargeData", Bytes: 1 << 32}},
		})
	}

	for i := range disks {
		d := api.Disk{
			Kind:   "raw",
			Volume: fmt.Sprintf("v%d", i),
			Node:   "n1",
			Place:  "/srv/standby/machines/" + strings.Repeat("x", 60),
			State:  "clean",
			ID:     "5d7c0c1e",
		}

		if i == disks-1 {
			d.Volume, d.State, d.Error = "vbad", "conflict", "changed by another program"
		}

		s.Disks = append(s.Disks, d)
	}

	for i := range nodes {
		s.Cluster.Nodes = append(s.Cluster.Nodes, api.Node{
			Name:      fmt.Sprintf("n%d", i+1),
			Address:   "192.168.100.101:8481",
			Voter:     true,
			Reachable: i != 1,
		})
	}

	for range alerts {
		s.Alerts = append(s.Alerts, api.Alert{
			Level:  "warning",
			Rule:   "node_down",
			Text:   strings.Repeat("node n2 has not answered ", 6),
			Action: "start it",
		})
	}

	return s
}

func onScreen(s api.Status, width, height int) string {
	var b bytes.Buffer
	_ = output.Text(&b, func(p *output.Printer) { showStatusWithin(p, s, width, height-1) })
	return b.String()
}

// The status fits a terminal of 80 columns and 24 lines with the shell's prompt below it, whatever
// there is, and it shows what is wrong and what to do.
func TestStatusFitsOneScreen(t *testing.T) {
	for _, n := range [][5]int{{1, 0, 0, 0, 0}, {1, 2, 1, 1, 0}, {1, 30, 30, 5, 9}, {4, 6, 3, 3, 2}, {12, 100, 100, 9, 40}, {200, 200, 200, 3, 200}, {0, 0, 0, 3, 1}} {
		s := big(n[0], n[1], n[2], n[3], n[4])
		text := onScreen(s, 80, 24)
		lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
		if len(lines) > 23 {
			t.Errorf("%v: %d lines:\n%s", n, len(lines), text)
		}

		for _, l := range lines {
			if utf8.RuneCountInString(l) > 80 {
				t.Errorf("%v: %d columns: %q", n, utf8.RuneCountInString(l), l)
			}
		}

		want := []string{"weir gateway-of-the-first-house (gateway and provider): degraded", "node n2 does not answer", "do: start node n2 again"}
		if n[0] > 1 {
			want = append(want, fmt.Sprintf("group-%d", n[0]-1))
		}
		if n[2] > 0 {
			want = append(want, "vbad")
		}
		if n[1] > 6 {
			want = append(want, "more: weir volume list")
		}
		if n[3] > 1 {
			want = append(want, "n2    192.168.100.101:8481")
		}

		for _, w := range want {
			if !strings.Contains(text, w) {
				t.Errorf("%v: %q is not in\n%s", n, w, text)
			}
		}
	}
}

// What comes next is the most urgent thing, and something in any case.
func TestStatusSaysWhatNext(t *testing.T) {
	well := api.Status{
		Role:    api.RoleAll,
		Volumes: []api.Volume{{Name: "v", Host: api.HostCounters{ReadOps: 1}}},
		Disks:   []api.Disk{{}},
		Groups:  []api.Group{{Name: "main"}},
	}

	fresh := well
	fresh.Volumes = []api.Volume{{Name: "v"}}
	ill := well
	ill.Alerts = []api.Alert{{Action: "buy a disk"}}
	moved := well
	moved.Groups = []api.Group{{Name: "main", Moved: true, Elsewhere: &api.Elsewhere{From: "gw/main", Holder: "gw2"}}}

	for want, s := range map[string]api.Status{
		"weir failback gw/main":   moved,
		"nothing needs attention": well,
		"weir volume attach v":    fresh,
		"buy a disk":              ill,
		"weir volume create":      {Role: api.RoleAll},
		"weir disk add v":         {Volumes: well.Volumes},
	} {
		if text := onScreen(s, 80, 24); !strings.Contains(text, "next: ") || !strings.Contains(text[strings.Index(text, "next: "):], want) {
			t.Errorf("%q is not next in\n%s", want, text)
		}
	}
}

func TestNoStepForMovedVolumes(t *testing.T) {
	away := &api.Elsewhere{From: "gw/shop", Holder: "gw2"}
	s := api.Status{
		Groups:  []api.Group{{Name: "main"}, {Name: "shop", Moved: true, Elsewhere: away}},
		Volumes: []api.Volume{{Name: "web", Group: "shop"}},
	}
	if step := nextStep(s); step != "" {
		t.Errorf("the next step is %q", step)
	}
}

// An outage is reported once, although it makes two alerts fire, and its command can be copied from
// a narrow terminal.
func TestOneNoticePerEvent(t *testing.T) {
	command := "weir cluster replace " + strings.Repeat("n", 70)
	h := api.Health{
		State:   api.HealthDegraded,
		Rule:    api.RuleProviders,
		Reason:  "no provider",
		Action:  api.Step("start it", command),
		Runbook: "guide/outage.md",
	}

	s := api.Status{
		Health:    h,
		Addresses: api.Addresses{Page: "http://gw/"},
		Alerts: []api.Alert{
			{
				Rule:   api.RuleLag,
				Text:   "behind",
				Action: "wait",
			}, {
				Rule:   h.Rule,
				Text:   h.Reason,
				Action: h.Action,
			}, {
				Rule:  api.RuleScrambled,
				Level: "error",
				Text:  "encrypted",
			}},
	}

	var piped bytes.Buffer
	_ = output.Text(&piped, func(p *output.Printer) { showStatus(p, s) })

	for _, text := range []string{onScreen(s, 80, 24), piped.String()} {
		for part, want := range map[string]int{
			"no provider":                 1,
			"\n        " + command + "\n": 1,
			"start it":                    1,
			"behind":                      0,
			"1 related alert":             1,
			"ERROR scrambled: encrypted":  1,
			"runbook: http://gw/manual/guide/outage.md": 1,
		} {
			if got := strings.Count(text, part); got != want {
				t.Errorf("%q occurs %d times, want %d:\n%s", part, got, want, text)
			}
		}
	}
}
