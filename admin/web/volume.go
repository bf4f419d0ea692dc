package web

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func (s *Site) volumesPage() *page {
	return &page{
		path: "/volumes",
		file: "volumes.html",
		nav:  "volumes",
		role: RoleViewer,
		open: openVolumes,
		parts: func(_ context.Context, v *visit) ([]part, error) {
			if v.status.Role == api.RoleProvider {
				return []part{{"volumes", "providervolumes", groupViews(v, v.status.Groups...)}}, nil
			}
			var rows []volumeRow
			for _, g := range groupViews(v, v.status.Groups...) {
				rows = append(rows, g.Vols...)
			}
			return []part{{"volumes", "volumelist", rows}}, nil
		},
	}
}

func (s *Site) volumePage() *page {
	return &page{
		path:    "/volumes/{volume}",
		file:    "volume.html",
		nav:     "volumes",
		role:    RoleViewer,
		open:    openVolume,
		parts:   volumeParts,
		samples: volumeSamples,
		variant: func(v *visit) string {
			x, _ := findVolume(v.status, v.http.PathValue("volume")) // a deleted volume has other parts
			g := groupOfVolume(v, x)
			return fmt.Sprint(g.ID, g.Elsewhere != nil, len(x.Disconnected) > 0)
		},
	}
}

// volumeFrame is what the frame of a volume's page shows.
type volumeFrame struct {
	api.Volume
	GroupRef  string // identifies its group in a path
	Steps     attachView
	Offer     diskOffer
	Packaging api.Packaging
	Access    *api.Access // nil where the rules cannot be changed
	Copied    bool        // it is the copy of a protected machine's disk
	Away      bool        // its group was cut over or failed over
	Open      openSections
}

// openSections says which sections of a volume's page are expanded at first, because they need
// attention.
type openSections struct{ Attach, Disks, Hosts, Access bool }

func openVolume(ctx context.Context, v *visit) error {
	x, err := findVolume(v.status, v.http.PathValue("volume"))
	if err != nil {
		return err
	}

	v.title = x.Name
	g := groupOfVolume(v, x)
	f := volumeFrame{
		Volume:   x,
		GroupRef: groupRef(g.Group),
		Offer:    diskOfferOf(ctx, v),
		Copied:   isCopied(g.Group),
		Away:     g.Elsewhere != nil,
	}

	f.Packaging, _ = v.site.opt.Source.Packaging(ctx, x.Name) // a role without packaging shows no choice
	rules, err := v.site.opt.Source.Access(ctx, x.Name)
	if err == nil {
		f.Access = &rules
	}

	f.Steps = attachViewOf(ctx, v, x.Name, rules)

	unattached := len(sessionsOf(v, x)) == 0 && !f.Away
	standby := standbyLabel(g, x).Mark
	f.Open = openSections{
		Attach: unattached || f.Steps.Address != "" || v.query("open") == "attach",
		Disks:  !f.Away && standby != "ok" && standby != "busy",
		Hosts:  len(x.Disconnected) > 0,
		Access: v.query("open") == "access" || accessOf(ctx, v, x.Name).Exposed != "",
	}

	v.model = f
	return nil
}

func groupOfVolume(v *visit, x api.Volume) groupView {
	for _, g := range v.status.Groups {
		if g.Has(x) {
			return groupViews(v, g)[0]
		}
	}
	return groupView{}
}

// sessionsOf returns the sessions of a volume and of its points.
func sessionsOf(v *visit, x api.Volume) (sessions []api.Session) {
	for _, s := range v.site.opt.Source.Sessions() {
		if of, _, _ := strings.Cut(s.Volume, "@"); of == x.Name {
			sessions = append(sessions, s)
		}
	}
	return sessions
}

func findVolume(st api.Status, name string) (api.Volume, error) {
	for _, x := range st.Volumes {
		if x.Name == name || x.ID == name {
			return x, nil
		}
	}
	return api.Volume{}, api.Advise(fmt.Errorf("%w: volume %q", api.ErrNotFound, name), "see the list of volumes")
}

// volumeView is the live content of a volume's page.
type volumeView struct {
	volumeRow
	Group    groupView
	Safety   stateLabel
	Operator bool
	OneSite  bool // this daemon is also the provider
	Sessions []api.Session
	Disks    []api.Disk
	Map      changeMap
}

func volumeParts(ctx context.Context, v *visit) ([]part, error) {
	name := v.http.PathValue("volume")
	x, err := findVolume(v.status, name)
	if err != nil {
		return []part{{"gone", "gone", name}}, nil // shows that the volume was deleted
	}

	view := volumeView{Group: groupOfVolume(v, x), Sessions: sessionsOf(v, x), Operator: v.viewer.MayOperate()}
	view.volumeRow = volumeRow{
		Volume:  x,
		Now:     v.site.history.volumeRate(x.ID, v.status.Now),
		Standby: standbyLabel(view.Group, x),
	}

	view.OneSite = v.status.Role == api.RoleAll
	view.Safety = safetyOf(view.Group, view.Standby)

	for _, d := range v.status.Disks {
		if d.VolumeID == x.ID {
			view.Disks = append(view.Disks, d)
		}
	}

	parts := []part{{"state", "volumestate", view}, {"disks", "volumedisks", view}, {"detach", "detachdisks", view}}
	if v.atNode() {
		return parts, nil
	}

	view.Map, _ = cachedCall(v, "map", 3*time.Second, func() (changeMap, error) { return v.site.changeMap(ctx, x) })
	return append(parts, []part{
		{"classes", "volumeclasses", classTableOf(v.site.opt.Source.VolumeTraffic(ctx, x.Name))}, {"wait", "volumewait", x.Latency}, {"map", "volumemap", view.Map},
		{"clients", "clients", view}, {"access", "volumeaccess", accessOf(ctx, v, x.Name)},
	}...), nil
}

// safetyOf says in a sentence whether a volume of g would survive the loss of its gateway. standby
// is the state of its best disk.
func safetyOf(g groupView, standby stateLabel) stateLabel {
	replicates := g.Word.Mark == "ok" || g.Word.Mark == "busy"
	recoverable := g.Recovery.State == api.RecoveryReady || g.Recovery.State == api.RecoveryPointsOnly
	switch {
	case g.Word.Mark == "idle":
		return stateLabel{"busy", g.Word.Text}
	case !replicates:
		return g.Word
	case !recoverable:
		return stateLabel{"warn", sentence(cmp.Or(g.Recovery.Reason, "its protection is not known"))}
	case standby.Mark != "ok" && standby.Mark != "busy":
		return stateLabel{"warn", "Protected by recovery points, but without a usable standby disk"}
	case g.Recovery.OneComputer:
		return stateLabel{"ok", "Protected by recovery points and a standby disk, but one computer has all copies"}
	}

	return stateLabel{"ok", "Protected by recovery points and a standby disk"}
}

// series is the data for a volume's charts. Each row is a time in seconds, followed by the values
// in the chart's order.
type series struct {
	Rate [][7]float64 `json:"rate"` // time, read and written bytes, read and write operations, both waits in ms
	Mix  [][6]float64 `json:"mix"`  // time, bytes by class
}

// volumeSamples returns the samples since the last call, or all stored samples on the first call.
func volumeSamples(v *visit) any {
	out := series{Rate: [][7]float64{}, Mix: [][6]float64{}}
	x, err := findVolume(v.status, v.http.PathValue("volume"))
	if err != nil {
		return out
	}

	after := v.cursor
	for _, s := range v.site.history.samples(x.ID, after) {
		out.Rate = append(out.Rate, [7]float64{seconds(s.At), float64(s.Read), float64(s.Written), float64(s.ReadOps), float64(s.WriteOps),
			float64(s.ReadWait), float64(s.WriteWait)})
		v.cursor = s.At
	}

	for _, m := range v.site.history.mixes(x.ID, after) {
		row := [6]float64{seconds(m.At)}
		for i, n := range m.Bytes {
			row[i+1] = float64(n)
		}
		out.Mix = append(out.Mix, row)
	}

	return out
}

func seconds(t time.Time) float64 { return float64(t.UnixMilli()) / 1000 }
