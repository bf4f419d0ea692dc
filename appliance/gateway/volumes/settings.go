package volumes

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/classify/engine"
)

// Writes implements admin.WritePolicy.
func (s *Service) Writes(_ context.Context, volume string) (api.Writes, error) {
	_, v, err := s.groups.Volume(volume)
	if err != nil {
		return api.Writes{}, err
	}
	return api.Writes{Writes: group.WritesOf(v)}, nil
}

// SetWrites implements admin.WritePolicy.
func (s *Service) SetWrites(_ context.Context, volume string, w api.Writes) (api.Writes, error) {
	if err := s.groups.Up(); err != nil {
		return w, err
	}

	var own config.Writes
	if err := own.Set(w.Writes); err != nil {
		return w, api.At("writes", fmt.Errorf("%w: %w", api.ErrInvalid, err))
	}

	admitted, err := s.proc.BeginUnmirrored(daemon.CachedWrites, own == config.WritesCached)
	if err != nil {
		return w, api.At("writes", err)
	}
	defer admitted()
	defer s.groups.BeginChange()()

	g, v, err := s.groups.Volume(volume)
	if err != nil {
		return w, err
	}
	if err := g.Shared.File.Change(func(f *group.GatewayFile) { f.Writes = group.With(f.Writes, v.ID().UUID, own) }); err != nil {
		return w, err
	}
	if err := v.SetCached(own == config.WritesCached); err != nil {
		return w, err
	}

	text := "are on stable storage before they are acknowledged"
	if own == config.WritesCached {
		text = "are acknowledged from memory: a power loss discards those since the last flush, and a host that keeps running does not notice"
	}

	g.Event("info", "volume.writes", fmt.Sprintf("writes to volume %s %s", v.Name(), text))
	return w, nil
}

// Packaging implements admin.Packaging.
func (s *Service) Packaging(_ context.Context, volume string) (api.Packaging, error) {
	g, v, err := s.groups.Volume(volume)
	if err != nil {
		return api.Packaging{}, err
	}
	f := g.Shared.File.Get()
	if own, ok := f.Sensitivity[v.ID().UUID]; ok {
		return api.Packaging{Sensitivity: own.String()}, nil
	}
	return api.Packaging{Sensitivity: s.proc.Config.Sensitivity.String()}, nil
}

// SetPackaging implements admin.Packaging.
func (s *Service) SetPackaging(_ context.Context, volume string, p api.Packaging) (api.Packaging, error) {
	g, v, err := s.groups.Volume(volume)
	if err != nil {
		return p, err
	}

	var own engine.Sensitivity
	if err := own.UnmarshalText([]byte(p.Sensitivity)); err != nil {
		return p, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	err = g.Shared.File.Change(func(f *group.GatewayFile) { f.Sensitivity = group.With(f.Sensitivity, v.ID().UUID, own) })
	if err != nil {
		return p, err
	}
	if f := g.Shared.File.Get(); g.Shipper != nil {
		g.Shipper.SetSensitivity(f.Sensitivities())
	}

	g.Event("info", "volume.sensitivity", fmt.Sprintf("volume %s is packaged at sensitivity %v from the next epoch on", v.Name(), own))
	return p, nil
}
