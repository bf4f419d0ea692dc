package appliance

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/codec"
)

// codecOptions are those of all groups: the model and the sensitivity of volumes without their own.
func (s *common) codecOptions() (codec.Options, error) {
	opt := codec.Options{Sensitivity: s.proc.cfg.Sensitivity, IndexBytes: int64(s.proc.cfg.IndexBytes)}
	if s.proc.cfg.Model == "" {
		return opt, nil
	}
	m, err := engine.Load(s.proc.cfg.Model)
	if err != nil {
		return opt, api.Advise(fmt.Errorf("%w: %w", api.ErrInvalid, err), "make one with: weir train --out FILE; or leave --model away")
	}
	opt.Model = m
	return opt, nil
}

// sensitivities are those of volumes that have their own.
func (f *gatewayFile) sensitivities() map[ident.VolumeID]engine.Sensitivity {
	out := make(map[ident.VolumeID]engine.Sensitivity, len(f.Sensitivity))
	for id, s := range f.Sensitivity {
		out[ident.VolumeID{UUID: id}] = s
	}
	return out
}

// Packaging implements admin.Packaging.
func (s *volumes) Packaging(_ context.Context, volume string) (api.Packaging, error) {
	g, v, err := s.groups.volume(volume)
	if err != nil {
		return api.Packaging{}, err
	}
	f := g.shared.file.get()
	if own, ok := f.Sensitivity[v.ID().UUID]; ok {
		return api.Packaging{Sensitivity: own.String()}, nil
	}
	return api.Packaging{Sensitivity: s.proc.cfg.Sensitivity.String()}, nil
}

// SetPackaging implements admin.Packaging.
func (s *volumes) SetPackaging(_ context.Context, volume string, p api.Packaging) (api.Packaging, error) {
	g, v, err := s.groups.volume(volume)
	if err != nil {
		return p, err
	}
	var own engine.Sensitivity
	if err := own.UnmarshalText([]byte(p.Sensitivity)); err != nil {
		return p, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	err = g.shared.file.change(func(f *gatewayFile) { f.Sensitivity = with(f.Sensitivity, v.ID().UUID, own) })
	if err != nil {
		return p, err
	}
	if f := g.shared.file.get(); g.shipper != nil {
		g.shipper.SetSensitivity(f.sensitivities())
	}
	g.event("info", "volume.sensitivity", fmt.Sprintf("volume %s is packaged at sensitivity %v from the next epoch on", v.Name(), own))
	return p, nil
}
