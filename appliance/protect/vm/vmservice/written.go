package vmservice

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/appliance/protect/vm"
)

// NoteWritten reports that the disks of a machine equal its newest round, whose point ends at end,
// outside the ranges that a restore has written. The VM must be shut off, and the protection
// paused. NoteRestored and BeginSave discard the report. An error only says why the next round
// reads whole disks.
func (s *Service) NoteWritten(ctx context.Context, machine string, end uint64, disks map[string]vm.Written) error {
	source, err := s.activeSource(machine)
	if err != nil {
		return err
	}
	since, err := s.protections.RoundsAt(machine, end)
	if err != nil {
		return err
	}
	return source.NoteWritten(ctx, since, disks)
}

// TrackStart adds the bitmaps to a VM that was started paused after NoteWritten. An error only says
// why the next round reads whole disks.
func (s *Service) TrackStart(ctx context.Context, machine string) error {
	source, err := s.activeSource(machine)
	if err != nil {
		return err
	}
	return source.TrackStart(ctx)
}

// CompareSoon has the rounds after the next one compare the whole machine with its copy, in the
// time between recovery points.
func (s *Service) CompareSoon(machine string) error { return s.protections.CompareSoon(machine) }

// WhyFullRead returns why the next round of a machine would read a whole disk, or "".
func (s *Service) WhyFullRead(ctx context.Context, machine string) string {
	source, err := s.activeSource(machine)
	if err != nil {
		return err.Error()
	}
	return source.WhyFullRead(ctx, s.protections.Rounds(machine))
}

func (s *Service) activeSource(machine string) (*vm.Source, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.active(machine); p != nil {
		return p.source, nil
	}
	return nil, fmt.Errorf("machine %s is not protected by this gateway", machine)
}
