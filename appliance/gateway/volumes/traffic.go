package volumes

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept/durable"
)

const (
	// The files are in the admin directory; see docs/dev/formats/admin.md.
	trafficFile      = "traffic.json"
	activityFile     = "activity.json"
	trafficFileBytes = 64 << 20

	trafficSampleEvery = 10 * time.Second
	samplesPerSave     = 30 // a crash loses the figures of at most five minutes
)

// StartTrafficLog loads the figures of VolumeTraffic and GatewayTraffic, and keeps them up to date
// until the process stops. The groups must be open.
func (s *Service) StartTrafficLog() {
	s.traffic.restore(loadStatistics[map[string][]trafficHour](s, trafficFile))
	s.activity.start(s.proc.Clock.Now(), loadStatistics[[]api.TrafficMinute](s, activityFile))
	s.proc.Closers.Add("traffic statistics", func() error {
		s.saveTraffic()
		return nil
	})

	samples := 0
	s.proc.Closers.Every("sampling of traffic statistics", trafficSampleEvery, func(context.Context) {
		if samples%samplesPerSave == 0 { // the first one is saved, so that an early crash also shows as a gap
			s.saveTraffic()
		} else {
			s.sampleAll()
		}
		samples++
	})
}

// loadStatistics returns the content of a file, or the zero value if it cannot be read.
func loadStatistics[T any](s *Service, name string) T {
	var saved, none T
	err := durable.ReadJSON(s.statisticsPath(name), trafficFileBytes, &saved)
	if err == nil {
		return saved
	}
	if !errors.Is(err, fs.ErrNotExist) {
		s.proc.Log.Warn("the traffic statistics cannot be read, and start again at zero", "err", err)
	}
	return none
}

// GatewayTraffic implements admin.Volumes.
func (s *Service) GatewayTraffic(context.Context) (api.GatewayTraffic, error) {
	if err := s.groups.Up(); err != nil {
		return api.GatewayTraffic{}, err
	}
	s.sampleAll()
	return api.GatewayTraffic{VolumeTraffic: s.traffic.dayOfAll(s.proc.Clock.Now()), Minutes: s.activity.day()}, nil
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

// sampleAll reads the counters of all groups for both logs.
func (s *Service) sampleAll() {
	s.sampleTraffic("")
	s.activity.record(s.proc.Clock.Now, func() map[counters]groupReading {
		readings := map[counters]groupReading{}
		for _, entry := range s.groups.All() {
			state := entry.Current()
			if state.Group != nil {
				readings[counters{entry.Name, state.Opened.UnixNano()}] = readGroup(state.Group)
			}
		}
		return readings
	})
}

func readGroup(g *group.Group) groupReading {
	reading := groupReading{sent: g.Home.Traffic.Sent.Load()}
	if g.Diverged.Get() == nil { // the writes of a group that was failed over are never sent
		reading.lag = g.Lag()
	}
	for _, v := range g.Path.Volumes() {
		reading.written += v.Stats().Writes.Bytes
	}
	return reading
}

func (s *Service) saveTraffic() {
	s.sampleAll()
	err := s.proc.Files.ReplaceJSON(s.statisticsPath(activityFile), s.activity.day())
	if hours := s.traffic.takeUnsaved(s.proc.Clock.Now()); hours != nil {
		saveErr := s.proc.Files.ReplaceJSON(s.statisticsPath(trafficFile), hours)
		err = errors.Join(err, saveErr)
	}
	if err != nil {
		s.proc.Log.Warn("cannot save the traffic statistics", "err", err)
	}
}

func (s *Service) statisticsPath(name string) string {
	return filepath.Join(s.proc.Config.Data, daemon.AdminDir, name)
}
