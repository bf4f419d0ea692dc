package web

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

func (s *Site) machinePage() *page {
	return &page{
		path:  "/machines/{machine}",
		file:  "machine.html",
		nav:   "machines",
		role:  RoleViewer,
		open:  openMachine,
		parts: machineParts,
	}
}

// machineDetail is a machine on its own page.
type machineDetail struct {
	machineRow
	Own       api.Group   // its group at this daemon; zero if there is none
	Gateway   gatewayLink // the gateway that has its group
	Viewer    Viewer
	Retirable bool // by this viewer at this daemon
	Disks     []machineDisk
}

// Size returns the size of all disks.
func (m machineDetail) Size() (bytes int64) {
	for _, d := range m.Disks {
		bytes += d.Size
	}
	return bytes
}

// CopiedHere reports whether this daemon receives the machine's rounds.
func (m machineDetail) CopiedHere() bool { return isCopied(m.Own) }

// Restorable reports whether the machine's gateway can put it back to a recovery point. At the
// standby site, that is the gateway that has taken over its protection.
func (m machineDetail) Restorable() bool {
	return m.Kind == api.SourceVM && m.State != api.MachineRetired && (!m.Away || m.Protector != "" && m.Protector != m.Home.Gateway)
}

// CanFailBack reports whether the machine is a VM at the standby site.
func (m machineDetail) CanFailBack() bool { return canFailBack(m.MachineStatus) }

// machine returns the machine that the page is about.
func (v *visit) machine() (machineDetail, error) {
	if opened, ok := v.model.(machineDetail); ok { // its VM may be renamed while the page is open
		return v.machineCalled(opened.GroupID)
	}
	return v.machineCalled(v.http.PathValue("machine"))
}

func (v *visit) machineCalled(name string) (machineDetail, error) {
	list, err := v.site.opt.Source.MachineList()
	if err != nil {
		return machineDetail{}, err
	}

	m, err := v.site.opt.Source.MachineStatus(name)
	if err != nil {
		return machineDetail{}, err
	}

	gateway, _, _ := strings.Cut(m.Group, "/")
	own, _ := v.status.Group(m.GroupID) // a gateway also lists machines that have left it
	return machineDetail{
		machineRow: v.machineRow(m),
		Own:        own,
		Gateway:    v.gatewayLink(list, gateway),
		Viewer:     v.viewer,
		Disks:      v.disksOf(own),
		Retirable:  v.status.Role != api.RoleGateway && v.viewer.MayAdminister(),
	}, nil
}

func openMachine(_ context.Context, v *visit) error {
	m, err := v.machine()
	v.title = m.Title()
	v.model = m
	return err
}

// machineParts keeps changing figures out of the part "manage", so that its forms are not replaced
// while in use.
func machineParts(_ context.Context, v *visit) ([]part, error) {
	m, err := v.machine()
	if err != nil {
		return []part{{"alerts", "problem", api.ProblemOf(err)}}, nil
	}

	return []part{
		{"alerts", "banners", m.banners(v.status)},
		{"activity", "activity", activityOf(v.status, m.GroupID)},
		{"state", "machinestate", m},
		{"actions", "machineactions", m},
		{"manage", "managemachine", m},
	}, nil
}

// banners returns the machine's problems. If an incident concerns it, the site's situation takes
// the place of those that it explains.
func (m machineDetail) banners(st api.Status) banners {
	s := situationOf(st)
	if s == nil || !s.isIncident() || !slices.Contains(s.Machines, m.Name) {
		return groupBanners(m.Own, st.Alerts)
	}
	st.Alerts = slices.DeleteFunc(slices.Clone(st.Alerts), func(a api.Alert) bool { return a.Group == "" || !m.Own.Called(a.Group) })
	return s.banners(st)
}

// restorePreview is the confirmation of a restore.
type restorePreview struct {
	api.MachineRestored
	Group   string
	Request api.MachineRestore
}

// restoreFragment describes what a restore would do, with the form that carries out exactly that
// request.
func (s *Site) restoreFragment() *page {
	return &page{
		path:     "/machines/{machine}/restore/review",
		file:     "restorereview.html",
		nav:      "machines",
		role:     RoleAdmin,
		fragment: true,
		long: func(ctx context.Context, v *visit, _ func(api.Progress)) (any, error) {
			m, err := v.machine()
			if err != nil {
				return nil, err
			}

			in := api.MachineRestore{
				Point:     v.query("point"),
				Digest:    v.query("digest"),
				As:        v.query("as"),
				Start:     v.query("start") != "",
				Quick:     v.query("quick") != "",
				Directory: v.query("directory"),
				Only:      v.query("only"),
			}

			if in.Point == "" { // the confirmation is for the reviewed point, even if a newer one arrives
				p, err := v.newestPoint(ctx, m.GroupID)
				if err != nil {
					return nil, err
				}
				in.Point, in.Digest = fmt.Sprint(p.Point.End), p.Point.Digest
			}

			plan, err := s.opt.Source.PreviewRestore(ctx, m.Own.Name, in)
			in.Stop = plan.Running && in.As == ""
			return restorePreview{plan, m.Own.Name, in}, err
		},
	}
}
