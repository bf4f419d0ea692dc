package space

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/forecast"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/raftstore/disk"
)

// Place is a file or directory to which the daemon writes. Devices, network addresses and missing
// files are ignored.
type Place struct {
	Path, Use   string
	OutageBytes uint64 // see api.Space
}

// Configured returns the places that a configuration names, the data directory first. Its large
// subdirectories may be mount points.
func Configured(c config.Config) []Place {
	places := []Place{{Path: c.Data, Use: api.SpaceData}, {Path: filepath.Join(c.Data, "groups"), Use: api.SpaceData}, {Path: filepath.Join(c.Data, "provider"), Use: api.SpaceData},
		{Path: filepath.Join(c.Data, "clones"), Use: api.SpaceClones}, {Path: c.Scratch, Use: api.SpaceScratch}}
	for _, path := range c.DiskPlaces {
		if path != disk.WholeDisks {
			places = append(places, Place{Path: path, Use: api.SpaceStandby})
		}
	}
	return places
}

// patience is how long Measure waits for the file systems. A network file system may not answer for
// hours.
const patience = time.Second

// Watch keeps the latest measurements. The zero value is ready.
type Watch struct {
	probes  map[string]*probe         // by path
	trends  map[uint64]forecast.Trend // by device
	hourly  map[uint64]forecast.Trend // likewise, with one sample an hour
	sampled time.Time                 // when hourly got its last samples

	mu       sync.Mutex // also guards the fields of the probes
	latest   []api.Space
	longTerm []api.Space
}

// probe is the latest measurement of one path.
type probe struct {
	running bool
	device  uint64
	space   reserve.Space
}

// Latest returns the result of the latest Measure, which the caller must not modify. It is safe for
// concurrent use.
func (w *Watch) Latest() []api.Space {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.latest
}

// LongTerm is like Latest, with the growth of up to ten days, in which nightly jobs and the expiry
// of points even out.
func (w *Watch) LongTerm() []api.Space {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.longTerm
}

// Measure describes each file system once, under the first of its places. Calls must not overlap.
func (w *Watch) Measure(now time.Time, places []Place) {
	select {
	case <-w.startProbes(places):
	case <-time.After(patience):
	}

	w.mu.Lock()
	defer w.mu.Unlock()

	var all []api.Space
	index, trends := map[uint64]int{}, map[uint64]forecast.Trend{}
	for _, place := range places {
		p := w.probes[place.Path]
		switch i, listed := index[p.device]; {
		case p.space.Size == 0:
		case !listed:
			s, trend := p.space, w.trends[p.device]
			trend.Add(now, uint64(s.Size-s.Free))
			index[p.device], trends[p.device] = len(all), trend
			all = append(all, trend.Extrapolate(api.Space{
				Path:         s.Path,
				Uses:         []string{place.Use},
				SizeBytes:    uint64(s.Size),
				FreeBytes:    uint64(s.Free),
				ReserveBytes: uint64(s.Reserve()),
			}))
		case !slices.Contains(all[i].Uses, place.Use):
			all[i].Uses = append(all[i].Uses, place.Use)
		}

		if p.space.Size > 0 {
			all[index[p.device]].OutageBytes += place.OutageBytes
		}
	}

	w.latest, w.trends = all, trends
	w.extrapolateHourly(now, index)
}

// extrapolateHourly derives longTerm from latest. index has the position of each device in them.
func (w *Watch) extrapolateHourly(now time.Time, index map[uint64]int) {
	due, hourly := now.Sub(w.sampled) >= time.Hour, map[uint64]forecast.Trend{}
	w.longTerm = make([]api.Space, len(w.latest))

	for device, i := range index {
		s, trend := w.latest[i], w.hourly[device]
		if due {
			trend.Add(now, s.SizeBytes-s.FreeBytes)
			w.sampled = now
		}
		s.GrowthBytes, s.FullSeconds = 0, 0
		w.longTerm[i], hourly[device] = trend.Extrapolate(s), trend
	}

	w.hourly = hourly
}

// startProbes measures each path in a goroutine of its own, unless the previous one is still
// blocked in the kernel.
func (w *Watch) startProbes(places []Place) (finished <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()

	var started sync.WaitGroup
	probes, done := map[string]*probe{}, make(chan struct{})
	for _, place := range places {
		p := cmp.Or(probes[place.Path], w.probes[place.Path], new(probe))
		if probes[place.Path] = p; p.running {
			continue
		}
		p.running = true
		started.Go(func() {
			result := measure(place.Path)
			w.mu.Lock()
			defer w.mu.Unlock()
			*p = result
		})
	}

	w.probes = probes
	go func() {
		started.Wait()
		close(done)
	}()

	return done
}

func measure(path string) probe {
	info, err := os.Stat(path)
	if err != nil || !info.IsDir() && !info.Mode().IsRegular() {
		return probe{}
	}
	if info.IsDir() && strings.HasPrefix(path+"/", "/dev/") && !strings.HasPrefix(path, "/dev/shm") { // such as that of a volume group
		return probe{}
	}

	p := probe{device: info.Sys().(*syscall.Stat_t).Dev, space: reserve.Measure(path)}
	if !info.IsDir() { // an alert keeps its subject when files come and go
		p.space.Path = filepath.Dir(path)
	}
	return p
}
