package monitor

import (
	"context"
	"io"
	"runtime"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/backup"
	"github.com/weirstor/weir/appliance/doctor"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/lab"
	"github.com/weirstor/weir/appliance/monitor/support"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate"
)

// Counters implements admin.Overview.
func (s *Overview) Counters() api.Status {
	st := api.Status{Now: s.proc.Clock.Now()}
	if s.proc.CheckStarted() != nil {
		return st
	}

	seen, _, _ := s.cluster.Latest()
	if seen != nil {
		c := describe.Cluster(seen)
		st.Cluster = &c
	}

	if !s.proc.HasGateway() {
		st.Volumes = make([]api.Volume, 0, len(seen.GetGroups()))
		for _, g := range seen.GetGroups() {
			for _, v := range g.GetVolumes() {
				st.Volumes = append(st.Volumes, api.Volume{ID: describe.UUID(v.GetVolume()), Chunks: describe.Counts(describe.ClassCounts(v))})
			}
		}
		return st
	}

	groups := s.groups.Serving()
	st.Groups, st.Volumes = make([]api.Group, 0, len(groups)), make([]api.Volume, 0, len(groups))
	for _, g := range groups {
		addCounters(g, &st)
	}

	return st
}

// addCounters adds the counters of a group and its volumes to st.
func addCounters(g *group.Group, st *api.Status) {
	var sent replicate.Status
	var wire api.Wire
	if g.Shipper != nil {
		sent, wire.SentBytes = g.Shipper.Status(), g.Home.Traffic.Sent.Load()
	}

	for _, v := range g.Path.Volumes() {
		out := api.Volume{
			ID:      v.ID().String(),
			Host:    group.DescribeHost(v.Stats()),
			Latency: make([]api.Latency, 0, intercept.NumOperations),
		}

		for op := range intercept.NumOperations {
			all, _ := v.Latency(op)
			out.Latency = append(out.Latency, api.Latency{
				Operation: op.String(),
				Ops:       all.Ops(),
				Seconds:   all.Sum.Seconds(),
			})
		}

		if n, ok := sent.Encodings[v.ID()]; ok {
			out.Chunks = lab.Counts(&n)
		}

		wire.HostBytes += out.Host.WrittenBytes
		st.Volumes = append(st.Volumes, out)
	}

	st.Groups = append(st.Groups, api.Group{ID: g.Path.ID().String(), Wire: wire})
}

// SupportBundle implements admin.SupportBundler.
func (s *Overview) SupportBundle(ctx context.Context, w io.Writer, metrics, events []byte) error {
	now := time.Now()
	conf, err := yaml.Marshal(support.Redact(s.proc.Config))
	if err != nil {
		return err
	}

	files := []support.File{{Name: "config.yaml", Content: conf}, {Name: "metrics.txt", Content: metrics}, {Name: "events.json", Content: events}}
	add := func(f support.File, err error) error {
		files = append(files, f)
		return err
	}

	if err := add(support.JSON("version.json", map[string]string{
		"version": s.version,
		"go":      runtime.Version(),
		"os":      runtime.GOOS,
		"arch":    runtime.GOARCH,
	})); err != nil {
		return err
	}
	if err := add(support.JSON("status.json", api.Filled(s.Status()))); err != nil {
		return err
	}
	if err := add(support.JSON("sessions.json", s.hosts.Sessions())); err != nil {
		return err
	}
	if err := add(support.JSON("alerts.json", api.Filled(s.alerts.Alerts()))); err != nil {
		return err
	}
	if err := add(support.JSON("doctor.json", doctor.Examine(ctx, doctor.Options{Config: s.proc.Config}))); err != nil {
		return err
	}
	if err := add(support.Goroutines()); err != nil {
		return err
	}

	for _, g := range s.groups.Serving() {
		name := "lag.json"
		if g.Name != api.DefaultGroup {
			name = "lag-" + g.Name + ".json"
		}
		if err := add(support.JSON(name, g.ExplainLag())); err != nil {
			return err
		}
	}

	for i := range files {
		files[i].Content = support.Text(files[i].Content)
	}

	return support.Write(w, "weir-support-"+now.UTC().Format("20060102T150405Z"), now, files)
}

// Backup implements admin.BackupExporter.
func (s *Overview) Backup(w io.Writer) error {
	s.BeforeBackup(context.Background())
	return backup.Save(w, s.proc.Config.Data, daemon.CertsDir(s.proc.Config), s.proc.Clock.Now())
}
