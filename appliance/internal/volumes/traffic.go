package volumes

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept/durable"
)

const (
	trafficFile      = "traffic.json" // in the admin directory; see docs/formats/admin.md
	trafficFileBytes = 64 << 20

	trafficSampleEvery = 10 * time.Second
	trafficSaveEvery   = 5 * time.Minute // a crash loses the figures of at most this time
)

// StartTrafficLog loads the figures of VolumeTraffic, and keeps them up to date until the process stops. The groups must be open.
func (s *Service) StartTrafficLog() {
	var saved map[string][]trafficHour
	if err := durable.ReadJSON(s.trafficPath(), trafficFileBytes, &saved); err == nil {
		s.traffic.restore(saved)
	} else if !errors.Is(err, fs.ErrNotExist) {
		s.proc.Log.Warn("the traffic statistics cannot be read, and start again at zero", "error", err)
	}
	s.proc.Closers.Add("traffic statistics", func() error {
		s.saveTraffic()
		return nil
	})
	s.proc.Closers.Every("sampling of traffic statistics", trafficSampleEvery, func(context.Context) { s.sampleTraffic("") })
	s.proc.Closers.Every("saving of traffic statistics", trafficSaveEvery, func(context.Context) { s.saveTraffic() })
}

// VolumeTraffic implements admin.Volumes.
func (s *Service) VolumeTraffic(_ context.Context, name string) (api.VolumeTraffic, error) {
	g, v, err := s.groups.Volume(name)
	if err != nil {
		return api.VolumeTraffic{}, err
	}
	s.sampleTraffic(g.Name)
	return s.traffic.day(v.ID().String(), s.proc.Clock.Now()), nil
}

// sampleTraffic reads the counters of the named group, or of all groups if only is empty.
func (s *Service) sampleTraffic(only string) {
	s.traffic.record(s.proc.Clock.Now(), func() map[string]trafficReading {
		readings := map[string]trafficReading{}
		for _, entry := range s.groups.All() {
			state := entry.Current()
			wanted := only == "" || only == entry.Name
			if !wanted || state.Group == nil || state.Group.Shipper == nil {
				continue
			}
			counts := state.Group.Shipper.Status().Encodings
			for _, v := range state.Group.Path.Volumes() {
				readings[v.ID().String()] = trafficReading{counters{entry.Name, state.Opened.UnixNano()}, sumsOf(counts[v.ID()])}
			}
		}
		return readings
	})
}

func (s *Service) saveTraffic() {
	s.sampleTraffic("")
	hours := s.traffic.takeUnsaved(s.proc.Clock.Now())
	if hours == nil {
		return
	}
	if err := s.proc.Files.ReplaceJSON(s.trafficPath(), hours); err != nil {
		s.proc.Log.Warn("cannot save the traffic statistics", "error", err)
	}
}

func (s *Service) trafficPath() string {
	return filepath.Join(s.proc.Config.Data, daemon.AdminDir, trafficFile)
}
