package attach

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/nbd/client"
)

const (
	pauseMin     = 250 * time.Millisecond // first pause after a failed attempt to connect
	pollInterval = 5 * time.Second        // longest pause, and the interval at which the export's size is checked
)

var (
	errOtherContent = errors.New("the server now has other content under this name; to use it, unmount and detach the device, and attach it again")
	errReadOnly     = errors.New("the device is writable, but the server now offers the export read-only")
)

// unavailableError is a failure of the server or the network, which a later attempt may not meet.
type unavailableError struct{ error }

func (e unavailableError) Unwrap() error { return e.error }

// Stay keeps an export attached until ctx ends or the device is detached, and then returns nil. It
// continues with a device that an earlier process has attached to the same export at the same
// address. Otherwise it waits for the server and attaches one. It calls ready once, as soon as
// there is a device. From then on, it replaces broken connections and grows the device with the
// export.
//
// Stay never connects a device to other content than it was attached to. It keeps trying instead,
// and logs the reason. The device remains when Stay returns, except that Stay disconnects it if an
// unavailable server holds up the computer's shutdown.
func Stay(ctx context.Context, opt Options, log *slog.Logger, ready func(Device) error) error {
	index, err := opt.check()
	if err != nil {
		return err
	}

	commands, err := openKernel()
	if err != nil {
		return err
	}
	defer commands.close()

	events, err := openKernel()
	if err != nil {
		return err
	}
	defer events.close()

	if err := events.listen(); err != nil { // before there is a device, so that no broken connection is missed
		return err
	}
	defer context.AfterFunc(ctx, events.close)()

	s := &supervisor{opt: opt, commands: commands, events: events, log: log.With("export", opt.Export)}
	err = s.run(ctx, index, ready)
	if ctx.Err() != nil || errors.Is(err, errAbandoned) {
		return nil
	}
	return err
}

// supervisor holds the state of one call of Stay.
type supervisor struct {
	opt      Options
	commands *kernel
	events   *kernel // subscribed to broken connections
	log      *slog.Logger

	device  *attached // nil until there is one
	missing int       // upper bound of the device's broken connections
	problem string    // the last failure that was logged; empty if the last attempt succeeded

	outage      outage
	resizeWaits bool // the log already says that a resize waits for a flush
}

func (s *supervisor) run(ctx context.Context, index int, ready func(Device) error) error {
	if err := s.takeOver(index); err != nil {
		return err
	}

	retry := backoff.Policy{First: pauseMin, Max: pollInterval}
	for pause := time.Duration(0); s.device == nil; pause = retry.Next(pause) {
		if err := backoff.Sleep(ctx, pause); err != nil {
			return err
		}
		if err := s.report(ctx, s.connect(ctx, index)); err != nil {
			return err
		}
	}

	s.log = s.log.With("device", s.device.Path)
	if err := ready(s.device.Device); err != nil {
		return err
	}
	return s.maintain(ctx, retry)
}

// takeOver continues with a device of an earlier process, if there is one. It does not need the
// server.
func (s *supervisor) takeOver(index int) error {
	d, err := s.opt.findAttached(index)
	if err != nil || d == nil {
		return err
	}

	err = s.commands.resume(d, s.opt.Timeout, s.opt.Reconnect)
	if err != nil && d.isDetached() {
		return nil
	}
	if err != nil {
		return fmt.Errorf("take over %s: %w", d.Path, err)
	}

	s.device = d
	s.missing = d.Connections // the kernel does not say which connections have broken in the meantime
	s.log.Info("took over the attached device", "device", d.Path)
	return nil
}

// connect makes one attempt to attach a new device.
func (s *supervisor) connect(ctx context.Context, index int) error {
	sockets, info, err := s.opt.dial(ctx)
	if errors.Is(err, ErrTLS) {
		return err
	}
	if err != nil {
		return unavailableError{err}
	}
	defer closeFiles(sockets)
	s.device, err = s.opt.create(s.commands, index, sockets, info)
	return err
}

// maintain repairs the device after each broken connection, and at intervals, until it is detached.
func (s *supervisor) maintain(ctx context.Context, retry backoff.Policy) error {
	pause := retry.First
	for !s.device.isDetached() { // the kernel sends no notification for a detach
		err := s.repair(ctx)
		if err != nil && s.device.isDetached() {
			break
		}

		wait := pollInterval
		if err == nil {
			pause = retry.First
		} else {
			wait = pause
			pause = retry.Next(pause)
		}

		if err := s.report(ctx, err); err != nil {
			return err
		}
		if err := s.limitShutdown(ctx, err); err != nil {
			return err
		}
		if err := s.countBroken(wait); err != nil {
			return err
		}
	}

	return nil
}

// countBroken waits for broken connections, at most for the given time, and adds them to missing.
func (s *supervisor) countBroken(wait time.Duration) error {
	broken, err := s.events.awaitBroken(s.device.index, wait)
	if errors.Is(err, unix.ENOBUFS) { // notifications were dropped
		broken = s.device.Connections
	} else if err != nil {
		return fmt.Errorf("watch of %s: %w", s.device.Path, err)
	}

	if broken > 0 {
		s.log.Warn("a connection has broken")
		s.outage.broken = true
		s.missing = min(s.missing+broken, s.device.Connections)
	}
	return nil
}

// repair makes one attempt to give the device all its connections and the export's size.
func (s *supervisor) repair(ctx context.Context) error {
	if s.missing == 0 && s.opt.isPoint() { // recovery points and clones never grow
		return nil
	}

	// Unlike a connection, the query does not count as a host that uses the volume, which may turn
	// out to be the wrong one.
	info, err := s.opt.query(ctx)
	if err == nil {
		err = s.device.accept(info)
	}
	if err != nil {
		return unavailableError{err}
	}

	for s.missing > 0 {
		if err := s.reconnect(ctx); err != nil {
			return err
		}
		s.missing--
	}

	return s.grow(ctx, info)
}

// reconnect offers the device one new connection. The kernel drops it if none is broken.
func (s *supervisor) reconnect(ctx context.Context) error {
	socket, info, err := s.opt.dialOne(ctx)
	if err != nil {
		return unavailableError{err}
	}
	defer socket.Close()

	if err := s.device.accept(info); err != nil {
		return unavailableError{err}
	}
	if err := s.commands.reconnect(s.device, socket); err != nil {
		return fmt.Errorf("reconnect %s: %w", s.device.Path, err)
	}
	return nil
}

// report logs the outcome of an attempt if it differs from the previous one. It returns err unless
// another attempt may succeed.
func (s *supervisor) report(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil && s.problem != "":
		s.problem = ""
		s.log.Info("connected")
	case !errors.As(err, new(unavailableError)):
		return err
	case err.Error() != s.problem:
		s.problem = err.Error()
		s.log.Warn("cannot connect, and will keep trying", "err", err)
	}

	return nil
}

// accept returns nil if the device may be connected to the export that info describes. If the
// device was attached while the server sent no identity, accept remembers the first one that it
// sees.
func (d *attached) accept(info client.Info) error {
	offered := contentOf(info)
	bothKnown := d.content != "" && offered != ""
	switch {
	case bothKnown && offered != d.content:
		return errOtherContent
	case info.Size < d.Size || blockSize(info) != d.blockSize: // a volume never shrinks
		return errOtherContent
	case isReadOnly(info) && !d.ReadOnly:
		return errReadOnly
	}

	if d.content == "" {
		d.content = offered
	}
	return nil
}
