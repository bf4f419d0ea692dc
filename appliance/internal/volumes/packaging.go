package volumes

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/classify/engine"
)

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
