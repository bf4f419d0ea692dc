package appliance

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/intercept"
)

// applyWrites gives volumes that have a choice of their own what was chosen. All others are opened as it is configured.
func (g *group) applyWrites() error {
	kept := g.shared.file.get().Writes
	for _, v := range g.path.Volumes() {
		if own, ok := kept[v.ID().UUID]; ok {
			if err := v.SetCached(own == config.WritesCached); err != nil {
				return err
			}
		}
	}
	return nil
}

func writesOf(v *intercept.Volume) string {
	if v.Cached() {
		return api.WritesCached
	}
	return api.WritesStable
}

// Writes implements admin.Answers.
func (s *volumes) Writes(_ context.Context, volume string) (api.Writes, error) {
	_, v, err := s.groups.volume(volume)
	if err != nil {
		return api.Writes{}, err
	}
	return api.Writes{Writes: writesOf(v)}, nil
}

// SetWrites implements admin.Answers.
func (s *volumes) SetWrites(_ context.Context, volume string, w api.Writes) (api.Writes, error) {
	if err := s.groups.up(); err != nil {
		return w, err
	}
	var own config.Writes
	if err := own.Set(w.Writes); err != nil {
		return w, api.At("writes", fmt.Errorf("%w: %w", api.ErrInvalid, err))
	}
	defer s.groups.beginChange()()
	g, v, err := s.groups.volume(volume)
	if err != nil {
		return w, err
	}
	if err := g.shared.file.change(func(f *gatewayFile) { f.Writes = with(f.Writes, v.ID().UUID, own) }); err != nil {
		return w, err
	}
	if err := v.SetCached(own == config.WritesCached); err != nil {
		return w, err
	}
	text := "are on stable storage before they are answered"
	if own == config.WritesCached {
		text = "are answered from memory: a loss of power takes those that no flush has covered, and a host that goes on does not notice"
	}
	g.event("info", "volume.writes", fmt.Sprintf("writes to volume %s %s", v.Name(), text))
	return w, nil
}
