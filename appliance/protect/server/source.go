package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"reflect"
	"runtime/debug"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/server/freeze"
	"github.com/weirstor/weir/appliance/protect/server/host"
	"github.com/weirstor/weir/appliance/protect/server/marks"
	"github.com/weirstor/weir/appliance/protect/server/pass"
	"github.com/weirstor/weir/appliance/protect/server/tracker"
)

const (
	bufferBytes = 96 << 20 // the most that the last passes of a round can read without waiting for the network
	workers     = 16
)

// freezer is the command line of the process that calls freeze.Serve.
var freezer = []string{"/proc/self/exe", "protect", "server", "--freezer"}

// source implements protect.Source for the server on which it runs.
type source struct {
	installation
	host host.Host
	log  *slog.Logger

	definition api.MachineDefinition // from the latest Describe
	listings   listings
	stop       *stop // nil outside a cutover

	// These fields are set together, by the first Describe and whenever the disks have changed.
	disks   []host.Disk
	tracker *tracker.Tracker
	copier  *pass.Copier
}

func (s *source) inspect() (inventory, []host.Disk, error) {
	inv, err := inspect(s.host)
	if err != nil {
		return inv, nil, err
	}
	disks, err := inv.find(s.selection)
	if err == nil {
		err = inv.checkWhole(s.host, s.Machine, disks)
	}
	return inv, disks, err
}

// followDisks finds the disks that are new, have no ID or were replaced, and stores how to
// recognize them after the next reboot.
func (s *source) followDisks() error {
	inv, err := inspect(s.host)
	if err != nil {
		return err
	}

	s.selection = inv.follow(s.host, s.selection)
	stored, err := load(s.host) // weir protect server may have changed the settings since the agent started
	if located := inv.follow(s.host, stored.selection); err == nil && !located.equal(stored.selection) {
		stored.selection = located
		err = stored.save(s.host)
	}

	if err != nil {
		s.log.Warn("cannot update the agent's settings; a disk without a serial number may not be recognized after a reboot", "err", err)
	}
	return nil
}

// Describe implements protect.Source.
func (s *source) Describe(ctx context.Context) (protect.Machine, error) {
	if s.stop != nil {
		return s.stop.machine, nil
	}
	if err := s.followDisks(); err != nil {
		return protect.Machine{}, err
	}

	inv, disks, err := s.inspect()
	if err != nil {
		return protect.Machine{}, err
	}

	if !reflect.DeepEqual(disks, s.disks) {
		if err := s.track(disks, inv.mounts); err != nil {
			return protect.Machine{}, err
		}
	}

	plan := inv.planCopy(ctx, s.host, disks, &s.listings)
	if err := plan.preparation.Refresh(); err != nil {
		plan.warnings = append(plan.warnings, fmt.Sprintf("The copy may not keep the names of its disks and interfaces: %v.", err))
	}

	s.definition = inv.definition(s.host, s.installation, disks, plan)
	m := protect.Machine{Identity: s.Identity, Warnings: inv.gaps(disks), Uncopied: inv.uncopied(s.selection)}
	for i, d := range disks {
		m.Disks = append(m.Disks, api.SourceDisk{Name: s.Disks[i].Name, Size: d.Size, BlockSize: d.BlockSize})
	}

	return m, nil
}

// track takes over the pinned tracker, or replaces it if it is not for these disks.
func (s *source) track(disks []host.Disk, mounts []host.Mount) error {
	s.close()
	defer debug.FreeOSMemory() // the kernel's type information is large

	t, why := tracker.Resume(s.host.Path(pinDir), trackedDisks(disks))
	if t == nil {
		var tested []string
		var err error
		if t, tested, err = attach(s.host, disks, mounts); err != nil {
			return err
		}
		t.Marks.Invalidate(why)
		if err := t.Pin(s.host.Path(pinDir)); err != nil {
			t.Close()
			return err
		}
		s.log.Info("change tracking has started", "self-test passed in", tested)
	}

	s.disks, s.tracker = disks, t
	s.copier = pass.New(pass.Options{Marks: t.Marks, Tracker: s, Workers: workers, Logger: s.log})
	if s.MaxPause > 0 {
		s.copier.Freeze = s.freeze
	}
	return nil
}

func (s *source) close() {
	if s.tracker != nil {
		s.tracker.Close()
	}
	s.disks, s.tracker, s.copier = nil, nil, nil
}

// MissedIssues implements pass.Tracker.
func (s *source) MissedIssues() (uint64, error) { return s.tracker.MissedIssues() }

// Audit implements pass.Tracker.
func (s *source) Audit() error {
	_, disks, err := s.inspect()
	if err != nil {
		return err
	}
	if !reflect.DeepEqual(disks, s.disks) {
		s.tracker.Marks.Invalidate(marks.DisksChanged)
		return errors.New("the server's disks changed during the round")
	}
	return s.tracker.Audit()
}

func (s *source) freeze(ctx context.Context) error {
	inv, err := inspect(s.host)
	if err != nil {
		return err
	}
	mounts := inv.writableMounts(s.disks)
	slices.Reverse(mounts) // the root file system last, so that it is frozen for the shortest time
	start := time.Now()
	err = freeze.Run(ctx, freezer, freeze.Request{Mounts: mounts, Limit: s.MaxPause, Records: s.host.Path(runDir)})
	s.log.Debug("the freezer has ended", "after", time.Since(start), "err", err)
	return err
}

// Copy implements protect.Source.
func (s *source) Copy(ctx context.Context, r *protect.Round) (protect.Result, error) {
	var readers []io.ReaderAt
	for _, d := range s.disks {
		f, err := openDisk(s.host, d)
		if err != nil {
			return protect.Result{}, err
		}
		defer f.Close()
		readers = append(readers, f)
	}

	// Only the pages that a round touches take memory, and only until it ends.
	buffer, err := unix.Mmap(-1, 0, bufferBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return protect.Result{}, fmt.Errorf("allocating the buffer: %w", err)
	}

	moment, err := s.copier.Copy(ctx, r, readers, buffer)
	return protect.Result{Moment: moment, Application: r.Last, Definition: &s.definition}, errors.Join(err, unix.Munmap(buffer))
}

// Sealed implements protect.Source.
func (s *source) Sealed(_ context.Context, round string) error {
	s.copier.Sealed(round)
	if s.stop != nil {
		s.stop.copied = true
	}
	return nil
}

// Remove implements protect.Source.
func (s *source) Remove(ctx context.Context) error {
	s.close()
	return removeFiles(ctx, s.host)
}
