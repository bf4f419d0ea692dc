package vm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/intercept/durable"
)

// Source is the protect.Source, protect.Opener, protect.Quiescer and protect.Releaser of one VM.
type Source struct {
	// CheckEncrypted may refuse a round. It gets the names of the disks that libvirt or QEMU
	// encrypts. If it is set at all, that must happen before the first round.
	CheckEncrypted func(ctx context.Context, disks []string) error

	machine string
	config  Config
	files   durable.Files
	dir     string
	state   state
	pace    pace
	images  imageReader
	log     *slog.Logger

	starts   startTracker
	restored atomic.Pointer[map[string]baseline] // by disk, from NoteWritten

	offPeriod  offPeriod
	endServers func()  // of the latest Open, or nil; the call can be repeated
	parking    parking // what Sealed stores for the present round

	patience   time.Duration // for the guest's shutdown in a cutover
	poweredOff bool          // that shutdown has ended QEMU

	copied      bool      // the first copy is known to be complete
	ran         bool      // the VM was running in the latest round that has begun
	tidy        bool      // no round has left anything behind
	described   inventory // by the latest Describe
	parts       parts     // from that until the end of Copy
	describedAt time.Time // before that began to inspect the VM
	identities  identities
	warnings    []string // from the latest round
}

// NewSource returns the source of a machine. dir is an existing directory for its state, which no
// other Source uses.
func NewSource(machine string, c Config, files durable.Files, dir string, log *slog.Logger) *Source {
	st, err := loadState(files, dir, func(repair string) { log.Warn(repair, "machine", machine) })
	if err != nil {
		log.Warn("the state of a protected VM is lost; if the VM is shut off, rounds may fail until it runs", "machine", machine, "err", err)
		st = state{Seen: seenLeaving}
	}

	return &Source{
		machine:  machine,
		config:   c,
		files:    files,
		dir:      dir,
		state:    st,
		pace:     defaultPace,
		patience: shutdownPatience,
		log:      log,
		starts:   startTracker{armed: make(chan struct{}, 1)},
	}
}

// Close ends the watch over a parked VM. It must not be called during a round.
func (s *Source) Close() { s.offPeriod.end() }

// inspectHypervisor returns the VM as far as its hypervisor knows it.
func (s *Source) inspectHypervisor(ctx context.Context) (inv inventory, err error) {
	err = withHypervisor(ctx, s.config, func(ctx context.Context, h hypervisor) (err error) {
		if inv, err = h.inspect(ctx); err != nil || !inv.Running {
			return err
		}
		inv.Busy = h.busy(ctx)
		return checkIOThreads(ctx, h)
	})
	return inv, err
}

// inspect returns the VM as it is.
func (s *Source) inspect(ctx context.Context) (inventory, error) {
	inv, err := s.inspectHypervisor(ctx)
	switch {
	case err != nil:
		return inv, err
	case !inv.Running && s.config.QMP != "" && s.state.Last == nil:
		return inv, fmt.Errorf("no QEMU listens at %s; start the VM", s.config.QMP)
	case !inv.Running && s.config.QMP != "":
		inv = *s.state.Last
		inv.Running, inv.Busy, inv.Ending = false, false, endAssumed
		inv.exclude(s.config.Exclude)
	}

	if len(inv.Disks) == 0 {
		return inv, errNoDisk
	}
	if !inv.Running {
		err = inspectImages(ctx, s.config, &inv)
	}
	return inv, err
}

// locate is like inspect, but fails if the VM may have left this host, and records where it is.
func (s *Source) locate(ctx context.Context) (inventory, error) {
	inv, err := s.inspect(ctx)
	if errors.Is(err, errMigrated) {
		recordErr := s.update(func(st *state) { st.Seen = seenMigrated })
		return inv, errors.Join(err, recordErr)
	}
	if errors.Is(err, errBusy) {
		recordErr := s.recordLeaving()
		return inv, errors.Join(err, recordErr)
	}

	if errors.Is(err, protect.ErrParked) {
		if absent := s.checkPresence(inv); absent != nil {
			return inv, absent
		}
		s.described = inv
		return inv, cmp.Or(s.recordPresence(inv), err)
	}

	if err == nil && !inv.Running {
		if err = s.checkPresence(inv); err == nil {
			err = cleanImages(ctx, &inv)
		}
	}

	if err != nil {
		return inv, err
	}
	return inv, s.recordPresence(inv)
}

// Describe implements protect.Source. It first removes what an interrupted round has left behind.
func (s *Source) Describe(ctx context.Context) (protect.Machine, error) {
	var warnings []string
	if err := s.Tidy(ctx); errors.Is(err, errFrozen) {
		warnings = append(warnings, err.Error())
	} else if err != nil {
		return protect.Machine{}, err
	}

	s.describedAt = time.Now()
	mayStart := len(s.starts.images()) > 0
	inv, err := s.locate(ctx)
	if err == nil && inv.Running && mayStart {
		_ = s.TrackStart(ctx) // the round reads the disks that get no bitmap
		inv, err = s.locate(ctx)
	}

	if err == nil && s.identify(ctx, inv) {
		inv, err = s.locate(ctx)
	}
	if err == nil && s.CheckEncrypted != nil {
		err = s.CheckEncrypted(ctx, inv.encrypted())
	}
	if err == nil {
		s.parking, err = s.parkingAfter(ctx, inv)
	}
	if err != nil {
		return protect.Machine{Uncopied: inv.Uncopied}, err // a parked VM gets no round that could report them
	}

	s.described = inv
	s.images.setDisks(inv.Disks)

	var leftOut []string
	s.parts, leftOut = s.readParts(ctx, inv)
	m := protect.Machine{
		Identity: inv.Identity,
		Disks:    append(inv.sourceDisks(), s.parts.disks()...),
		Warnings: slices.Concat(warnings, inv.Warnings, leftOut, s.identities.warnings(s.config)),
		Uncopied: inv.Uncopied,
	}

	if !inv.Running {
		provable := slices.DeleteFunc(slices.Clone(inv.Disks), func(d disk) bool { return !d.showsAllChanges() })
		_ = s.starts.expect(provable) // a disk that cannot be watched is read again after the start
		m.MayRestart = s.ran && len(provable) < len(inv.Disks)
	}

	if !s.copied {
		m.Allocated = inv.allocated()
	}
	return m, nil
}

// Tidy ends the backup job and the freeze of a round that was interrupted together with its holder.
// A gateway calls it when it starts, because the guest is at risk until then.
func (s *Source) Tidy(ctx context.Context) error {
	if s.tidy && !thawIsDue(s.dir) {
		return nil
	}

	locked, err := lock(ctx, s.dir)
	if err != nil {
		return err
	}
	defer locked.Close()

	err = cleanUp(ctx, s.config, s.dir)
	if err == nil && s.state.Parked != (parking{}) {
		err = endOwnServers(ctx, s.config)
	}

	s.tidy = err == nil
	return err
}

// Copy implements protect.Source.
func (s *Source) Copy(ctx context.Context, r *protect.Round) (result protect.Result, err error) {
	if s.endServers != nil { // before the seal, so that the VM can start as soon as a request returns
		defer s.endServers()
	}

	s.warnings = nil
	s.copied = s.copied || slices.ContainsFunc(r.Disks, func(d *protect.Disk) bool { return d.Since != "" })
	defer func() { s.parts = parts{} }() // the firmware takes megabytes

	inv := s.described
	s.ran = inv.Running
	if inv.Paused && r.Requested { // as for the last round of a failback
		r.Hurry()
	}

	restored := slices.ContainsFunc(r.Disks, func(d *protect.Disk) bool { return s.baselineOf(d.Name, d.Since).restored })
	r.MaySkip = r.MaySkip && !restored && s.parts.unchanged(ctx, r)

	switch {
	case inv.Running && s.idle(r):
		result = protect.Result{Moment: s.describedAt, Skipped: true}
	case inv.Running:
		result, inv, err = s.copyRunning(ctx, r, s.newTransfers(r, len(inv.Disks)))
	default:
		transfers := s.newTransfers(r, len(inv.images()))
		if result, err = s.copyStopped(ctx, r, transfers); errors.Is(err, errChanged) && s.continuesRunning(ctx, r, transfers) {
			result, inv, err = s.copyRunning(ctx, r, transfers[:len(inv.Disks)])
		}
	}

	if err == nil && !result.Skipped {
		err = s.parts.send(ctx, r)
	}
	if err != nil {
		return result, err
	}
	if r.Last && inv.Running && !inv.Paused {
		return result, errors.New("another program has started or resumed the VM during the cutover")
	}

	if result.Definition, err = s.definition(inv); err != nil {
		s.warnings = append(s.warnings, fmt.Sprintf("the VM's definition is not stored with its recovery points: %v", err))
	} else {
		s.identities.addTo(result.Definition, s.machine, inv)
	}

	result.Warnings = s.warnings
	return result, recordDomain(s.files, s.dir, s.described.domain)
}

// Sealed implements protect.Source. The old bitmaps are removed by the next round, which saves a
// connection.
func (s *Source) Sealed(context.Context, string) error {
	s.dropBaselines()
	return s.update(func(st *state) { st.Parked = s.parking })
}

// Release implements protect.Releaser. Without libvirt it also removes the bitmaps, because QEMU
// refuses loadvm while a disk has one. libvirt restarts QEMU for a revert.
func (s *Source) Release(ctx context.Context) error {
	if err := s.Tidy(ctx); err != nil || s.config.QMP == "" {
		return err
	}

	return withHypervisor(ctx, s.config, func(ctx context.Context, h hypervisor) error {
		if running, err := h.running(ctx); err != nil || !running {
			return err
		}
		if err := s.recordLeaving(); err != nil { // a migration needs a pause, and leaves no trace once QEMU has quit
			return err
		}
		return removeBitmaps(ctx, h, s.config.prefix(), s.config.pausedBitmap())
	})
}

// Remove implements protect.Source. A VM that was paused for a cutover stays paused.
func (s *Source) Remove(ctx context.Context) error {
	_ = s.starts.expect(nil) // no start may add a bitmap from here on
	untidy := s.Tidy(ctx)
	if untidy != nil && !errors.Is(untidy, errFrozen) {
		return untidy
	}

	var inv inventory
	err := withHypervisor(ctx, s.config, func(ctx context.Context, h hypervisor) (err error) {
		inv, err = h.inspect(ctx)
		if v, ok := h.(*libvirtVM); ok && err == nil {
			err = v.forgetProtection(ctx, inv)
		}
		if err != nil || !inv.Running {
			return err
		}
		return removeBitmaps(ctx, h, s.config.prefix())
	})
	switch {
	case errors.Is(err, errMigrated) || err == nil && !inv.Running && s.state.Seen == seenMigrated:
		return untidy // the images belong to the other host
	case err != nil && !errors.Is(err, errGone):
		return err
	case inv.Running:
		inv.Disks = nil // QEMU has cleaned them
	case s.state.Last != nil:
		inv.Disks = s.state.Last.Disks
	}

	return errors.Join(s.cleanRecordedImages(ctx, inv.Disks), untidy)
}
