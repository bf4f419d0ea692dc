package monitor

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/sitereport"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestReportIsDueInTheMorning(t *testing.T) {
	for _, c := range [][3]string{
		{"2027-01-04 06:59:59", api.ReportDaily, "2027-01-03 07:00:00"},
		{"2027-01-04 06:59:59", api.ReportWeekly, "2026-12-28 07:00:00"},
		{"2027-01-04 07:00:00", api.ReportWeekly, "2027-01-04 07:00:00"},
	} {
		now, _ := time.Parse(time.DateTime, c[0])
		if got := lastDue(now, c[1]).Format(time.DateTime); got != c[2] {
			t.Errorf("%q: due at %s", c, got)
		}
	}
}

func TestReportCoversAllHosts(t *testing.T) {
	now := time.Date(2027, 1, 4, 7, 0, 0, 0, time.UTC)
	st := &api.Status{
		Now:     now,
		Groups:  []api.Group{{ID: "1", Quota: &api.Quota{Held: 3 << 30}}},
		Volumes: []api.Volume{{GroupID: "1", Size: 4 << 30}, {GroupID: "1", Size: 1 << 30}},
	}

	list := api.MachineList{
		Hosts: []api.MachineHost{{Gateway: "kvm2", Unprotected: []api.UnprotectedVM{{Name: "new"}}}},
		Items: []api.MachineStatus{{
			Name:      "web",
			GroupID:   "1",
			State:     api.MachineOverdue,
			Live:      api.MachinePlace{Gateway: "kvm1"},
			LastDrill: api.ResultPassed,
			Drilled:   now,
			Recovery:  api.Recovery{Loss: api.Loss{Known: true, Seconds: 20, AsOf: now.Add(-time.Hour)}},
		}},
	}

	storage := hostStorage([]*rpc.HostRecord{{
		Name: "kvm1",
		Report: &rpc.HostReport{Space: []*rpc.HostSpace{{Path: "/idle"}, {
			Path:         "/busy",
			Free:         12 << 30,
			GrowthPerDay: 1 << 30,
		}}},
	}})

	text := sitereport.Text(siteReport(st, list, storage))
	for _, want := range []string{"web kvm1 overdue 1h0m20s passed 2027-01-04 5.0 GiB 3.0 GiB", "kvm2: VM new is not protected", "Storage: kvm1: /busy", "full in about 12 days"} {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
}
