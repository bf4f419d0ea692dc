package group

import (
	"bytes"
	"cmp"
	"compress/flate"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/gateway/group/disks"
	"github.com/weirstor/weir/appliance/gateway/group/settings"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/ident"
)

// settingsBytesMax limits the JSON form of groupSettings.
const settingsBytesMax = 32 << 20

// groupSettings is what an operator or a host has set for a group, apart from the access rules. It
// accompanies the group from one gateway to the next. docs/dev/formats/settings.md specifies it.
type groupSettings struct {
	Portable
	Sync     *settings.SyncMode `json:"sync,omitempty"`
	Throttle bool               `json:"throttle,omitempty"`
	Retained []RetainedVolume   `json:"retained,omitempty"`

	Sensitivity map[ident.UUID]engine.Sensitivity `json:"sensitivity,omitempty"`
	Writes      map[ident.UUID]config.Writes      `json:"writes,omitempty"`
	Modes       map[ident.UUID]json.RawMessage    `json:"modes,omitempty"`

	Gateway   string                     `json:"gateway,omitempty"`    // the sender's name
	Hosts     map[string]access.HostList `json:"hosts,omitempty"`      // by volume name
	LastWrite ident.Seq                  `json:"last_write,omitempty"` // see Group.AnnounceLastWrite

	// Inherited means that the sender began with its predecessor's settings. Only then has an
	// absent setting been removed.
	Inherited bool `json:"inherited,omitempty"`
}

// settings returns the group's settings. It returns none for a protected machine, whose settings
// are in the cluster's record of it.
func (g *Group) settings() groupSettings {
	if g.Protector() != nil {
		return groupSettings{}
	}

	f, file := g.Record.Get(), g.Shared.File.Get()
	volumes := g.VolumeIDs()
	s := groupSettings{
		Portable:    f.Portable(),
		Sync:        f.Sync,
		Throttle:    f.Throttle,
		Inherited:   f.Arrival.Inherited,
		Sensitivity: withEntries(nil, file.Sensitivity, volumes),
		Writes:      withEntries(nil, file.Writes, volumes),
		Modes:       withEntries(nil, file.Modes, volumes),
		Gateway:     g.Shared.Access.Gateway,
		Hosts:       g.hostLists(),
		LastWrite:   ident.Seq(g.lastWrite.Load()),
	}

	s.Standby.HadDisk = false // the disks belong to a site

	for _, r := range f.Retained { // without the counts, which change all the time
		s.Retained = append(s.Retained, RetainedVolume{
			ID:      r.ID,
			Name:    r.Name,
			Size:    r.Size,
			Deleted: r.Deleted,
			Since:   r.Since,
		})
	}

	return s
}

// settingsChanges changes whenever the result of settings may have changed.
func (g *Group) settingsChanges() uint64 {
	counted := g.Record.changes.Load() + g.Shared.File.changes.Load() + g.Shared.Access.HostChanges()
	return counted<<1 | min(g.lastWrite.Load(), 1)
}

// withEntries returns a copy of m with the entries that from has for the volumes.
func withEntries[V any](m, from map[ident.UUID]V, volumes []ident.UUID) map[ident.UUID]V {
	out := make(map[ident.UUID]V, len(m))
	maps.Copy(out, m)
	for _, id := range volumes {
		if v, ok := from[id]; ok {
			out[id] = v
		}
	}
	return out
}

// Encode implements settings.Snapshot.
func (s groupSettings) Encode() ([]byte, error) {
	if reflect.ValueOf(s).IsZero() {
		return nil, nil
	}
	var b bytes.Buffer
	w, err := flate.NewWriter(&b, flate.DefaultCompression)
	if err != nil {
		return nil, err
	}
	err = errors.Join(json.NewEncoder(w).Encode(s), w.Close())
	return b.Bytes(), err
}

func decodeSettings(b []byte) (s groupSettings, err error) {
	err = json.NewDecoder(io.LimitReader(flate.NewReader(bytes.NewReader(b)), settingsBytesMax)).Decode(&s)
	if err == nil && s.Sync != nil && (s.Sync.DegradeAfter < 0 || s.Sync.DegradeAfter > settings.DegradeMax) {
		err = fmt.Errorf("mode sync cannot degrade after %v", s.Sync.DegradeAfter)
	}
	return s, err
}

// applyTo copies the settings of the whole group into its record. The bandwidth limit is left out,
// because it describes the link of the other gateway.
func (s groupSettings) applyTo(f *Record) {
	valid := s.Portable.Record()
	if s.Inherited {
		f.Schedules = nil
		f.Expiries = nil
		f.Retained = nil
		f.Throttle = false
	}

	if len(valid.Schedules) > 0 {
		f.Schedules = valid.Schedules
	}
	if len(valid.Expiries) > 0 {
		f.Expiries = valid.Expiries
	}
	if len(s.Retained) > 0 {
		f.Retained = s.Retained
	}
	if policy := valid.Standby; s.Inherited || policy.Mode != "" || len(policy.Exempt) > 0 {
		f.Standby.Mode, f.Standby.Exempt = policy.Mode, policy.Exempt[:min(len(policy.Exempt), disks.ExemptMax)]
	}

	f.Sync = cmp.Or(s.Sync, f.Sync)
	f.Objective = cmp.Or(valid.Objective, f.Objective)
	f.Weight = cmp.Or(valid.Weight, f.Weight)
	f.Throttle = s.Throttle || f.Throttle
	f.Arrival.Inherited = true
}

// adoptSettings stores the settings of the previous gateway, and puts them into effect. It reports
// and skips settings that it cannot read.
func (g *Group) adoptSettings(encoded []byte) error {
	s, err := decodeSettings(encoded)
	if err != nil {
		g.Event("warning", "group.setting_lost", fmt.Sprintf("the settings of group %s cannot be read, so set its mode and schedules again: %v", g.Name, err))
		return nil
	}

	if g.Proc.InPair() { // a pair has no cached writes
		maps.DeleteFunc(s.Writes, func(_ ident.UUID, w config.Writes) bool { return w == config.WritesCached })
	}

	volumes := g.VolumeIDs()
	err = g.Shared.File.Change(func(f *GatewayFile) {
		f.Sensitivity = withEntries(f.Sensitivity, s.Sensitivity, volumes)
		f.Writes = withEntries(f.Writes, s.Writes, volumes)
		f.Modes = withEntries(f.Modes, s.Modes, volumes)
	})
	if err != nil {
		return err
	}
	if err := g.Record.Change(s.applyTo); err != nil {
		return err
	}

	g.applyWeight()
	if g.Shipper != nil {
		file := g.Shared.File.Get()
		g.Shipper.SetSensitivity(file.Sensitivities())
	}

	settingsErr := g.Settings.Apply()
	writesErr := g.ApplyWrites()
	return errors.Join(settingsErr, writesErr)
}
