package daemon

import (
	"context"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/release"
)

// oldestUnkeyed is the oldest release that can open everything that this build stores until its
// cluster has a leaf key. It is the previous release, to which an appliance returns by itself if an
// update fails its trial. TestDowngrade goes back to it.
const oldestUnkeyed = "0.8.0"

// keyedName is the empty file that says that the daemon's cluster has, or has had, a leaf key.
const keyedName = "keyed-leaves"

// IsKeyed reports whether the data directory may hold keyed leaves.
func IsKeyed(data string) bool {
	exists, _ := Exists(filepath.Join(data, keyedName)) // a directory that cannot be read opens in no release
	return exists
}

// OldestRelease returns the oldest release that can open all of the given data directories.
func OldestRelease(data ...string) string {
	for _, dir := range data {
		if IsKeyed(dir) {
			return release.FirstKeyed
		}
	}
	return oldestUnkeyed
}

// MarkKeyed durably makes IsKeyed true for the data directory. A pair mirrors the mark.
func (s *Process) MarkKeyed() error {
	if IsKeyed(s.Config.Data) {
		return nil
	}
	return s.Files.Replace(filepath.Join(s.Config.Data, keyedName), nil)
}

// MayGoBack reports whether the computer may run another version after its next restart, as an
// appliance on trial does. The cluster must not create its leaf key meanwhile.
func (s *Process) MayGoBack() bool { return s.OnAppliance() && !s.versionSettled.Load() }

const (
	// versionPoll is the pause after which an appliance's daemon asks again for the versions on its
	// system disk.
	versionPoll = 5 * time.Second

	// versionTimeout is long, because the maintenance service runs at a low priority and finishes
	// even abandoned requests. With a short timeout, they would pile up on a busy appliance.
	versionTimeout = 2 * time.Minute
)

// WatchVersion keeps MayGoBack up to date until the process closes, or its data is keyed.
func (s *Process) WatchVersion() {
	if !s.OnAppliance() {
		return
	}

	s.Closers.Run("version of the appliance", func(ctx context.Context) {
		for !IsKeyed(s.Config.Data) {
			s.versionSettled.Store(s.nextVersionIsRunning(ctx))
			if backoff.Sleep(ctx, versionPoll) != nil {
				return
			}
		}
		s.versionSettled.Store(true)
	})
}

// nextVersionIsRunning reports whether the appliance has confirmed the running version, and neither
// a rollback nor an update is pending.
func (s *Process) nextVersionIsRunning(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()

	system, err := client.Do(ctx, client.OnSocket(s.SystemSocket()), calls.GetSystem, calls.None{})
	if err != nil {
		s.Log.Debug("cannot ask for the versions of the appliance", "err", err)
		return false
	}
	return !system.Versions.OnTrial && system.Versions.Next == system.Versions.Running
}
