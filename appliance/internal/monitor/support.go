package monitor

import (
	"context"
	"errors"
	"io"
	"runtime"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/doctor"
	"github.com/weirstor/weir/appliance/support"
)

// SupportBundle implements admin.Supporter.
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
	err = errors.Join(
		add(support.JSON("version.json", map[string]string{"version": s.version, "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH})),
		add(support.JSON("status.json", api.Filled(s.Status()))),
		add(support.JSON("sessions.json", s.hosts.Sessions())),
		add(support.JSON("alerts.json", api.Filled(s.alerts.Alerts()))),
		add(support.JSON("doctor.json", doctor.Examine(ctx, doctor.Options{Config: s.proc.Config}))),
		add(support.Goroutines()),
	)
	if err != nil {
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
