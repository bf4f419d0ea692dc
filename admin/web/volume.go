package web

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// zeroClass includes discards, so its bytes do not count as savings.
const zeroClass = "ZeroBlock"

func (s *Site) volumesPage() *page {
	return &page{path: "/volumes", file: "volumes.html", nav: "volumes", role: RoleViewer,
		open: func(_ context.Context, v *visit) error {
			v.title, v.model = "Volumes", cmp.Or(v.http.URL.Query().Get("group"), api.DefaultGroup)
			return nil
		},
		parts: func(_ context.Context, v *visit) ([]part, error) {
			if v.status.Role == api.RoleProvider {
				return []part{{"volumes", "providervolumes", groupViews(v, v.status.Groups...)}}, nil
			}
			var rows []volumeRow
			for _, g := range groupViews(v, v.status.Groups...) {
				rows = append(rows, g.Vols...)
			}
			return []part{{"volumes", "volumelist", rows}}, nil
		}}
}

func (s *Site) volumePage() *page {
	return &page{path: "/volumes/{volume}", file: "volume.html", nav: "volumes", role: RoleViewer,
		open: openVolume, parts: volumeParts, samples: volumeSamples}
}

// volumeFrame is what the frame of a volume's page shows.
type volumeFrame struct {
	api.Volume
	Attach    attach
	Packaging api.Packaging
	New       bool        // no host has used the volume, so the attach instructions are expanded
	Access    *api.Access // nil where the rules cannot be changed
	Copied    bool        // it is the copy of a protected machine's disk
}

// HasContent reports whether the volume is known to hold data, so that the page must not suggest formatting it.
func (f volumeFrame) HasContent() bool {
	return f.Image != "" || f.Host.WrittenBytes > 0 || len(f.Chunks) > 0
}

func openVolume(ctx context.Context, v *visit) error {
	x, err := findVolume(v.status, v.http.PathValue("volume"))
	if err != nil {
		return err
	}
	v.title = x.Name
	f := volumeFrame{Volume: x, Attach: attachOf(x, v.status.Addresses, v.http.Host), New: x.Host.ReadOps+x.Host.WriteOps == 0}
	f.Packaging, _ = v.site.opt.Source.Packaging(ctx, x.Name) // a role without packaging shows no choice
	if a, err := v.site.opt.Source.Access(ctx, x.Name); err == nil {
		f.Access = &a
	}
	f.Copied = slices.ContainsFunc(v.status.Groups, func(g api.Group) bool { return g.Has(x) && isCopied(g) })
	v.model = f
	return nil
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
	Wire     uint64 // bytes in packs
	Packaged uint64 // bytes of changed data that those packs stand for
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
	view := volumeView{volumeRow: volumeRow{Volume: x, Now: v.site.history.volumeRate(x.ID, v.status.Now), Shares: barOf(x.Chunks)}}
	for _, g := range v.status.Groups {
		if g.Has(x) {
			view.Group = groupViews(v, g)[0]
		}
	}
	for _, d := range v.status.Disks {
		if d.VolumeID == x.ID {
			view.Disks = append(view.Disks, d)
		}
	}
	if v.status.Role == api.RoleProvider {
		return []part{{"state", "volumestate", view}, {"disks", "volumedisks", view}}, nil
	}
	for _, c := range x.Chunks {
		view.Wire += c.WireBytes
		if c.Class != zeroClass {
			view.Packaged += c.Bytes
		}
	}
	for _, s := range v.site.opt.Source.Sessions() {
		if of, _, _ := strings.Cut(s.Volume, "@"); of == x.Name {
			view.Sessions = append(view.Sessions, s)
		}
	}
	view.Map, _ = cachedCall(v, "map", 3*time.Second, func() (changeMap, error) { return v.site.changeMap(ctx, x) })
	return []part{
		{"state", "volumestate", view}, {"wait", "volumewait", x.Latency}, {"mix", "volumemix", view}, {"map", "volumemap", view.Map},
		{"clients", "clients", view}, {"access", "volumeaccess", accessOf(ctx, v, x.Name)}, {"disks", "volumedisks", view},
	}, nil
}

// series is the data for a volume's charts. Each row is a time in seconds, followed by the values in the chart's order.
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

// attach holds a volume's addresses, split up for use in commands.
type attach struct {
	Name      string
	NBDHost   string
	NBDPort   string
	NBDURI    string
	Portal    string // HOST:PORT
	PortHost  string
	PortPort  string
	IQN       string
	Loopback  bool // the frontends are not reachable from other machines
	AdminAddr string
}

func attachOf(v api.Volume, a api.Addresses, host string) attach {
	out := attach{Name: v.Name, NBDURI: v.Attach.NBD, AdminAddr: a.Admin}
	out.NBDHost, out.NBDPort = reachable(a.NBD, host)
	out.PortHost, out.PortPort = reachable(a.ISCSI, host)
	if out.PortHost != "" {
		out.Portal = net.JoinHostPort(out.PortHost, out.PortPort)
	}
	if u, err := url.Parse(v.Attach.ISCSI); err == nil && v.Attach.ISCSI != "" {
		out.IQN, _, _ = strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
	}
	out.Loopback = isLoopback(out.NBDHost) || isLoopback(out.PortHost)
	return out
}

// reachable splits an address into host and port. A wildcard host is replaced by the name that the browser used.
func reachable(address, asked string) (host, port string) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", ""
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = asked
		if h, _, err := net.SplitHostPort(asked); err == nil {
			host = h
		}
	}
	return host, port
}

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}
