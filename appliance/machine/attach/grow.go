package attach

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/target/nbd/client"
)

const (
	// probeTimeout limits the flush that precedes a resize. Broken connections are not replaced
	// during that time, and their requests wait.
	probeTimeout = 20 * time.Second

	// frozenReconnectMax limits the wait for a connection while the kernel resizes the device.
	frozenReconnectMax = 2 * time.Minute
)

// grow gives the device the size of the export, or leaves that to a later call.
//
// Linux 6.12 resizes a device only after all its requests have ended, and accepts no new connection
// in the meantime (nbd_set_size). A request that the server holds back times out on one connection
// after the other, and then waits for a new one. The resize must therefore begin only when the
// server answers flushes and no connection is broken.
func (s *supervisor) grow(ctx context.Context, info client.Info) error {
	// A server without identities may refuse requests beyond the size at which a connection was
	// opened.
	if info.Size <= s.device.Size || contentOf(info) == "" {
		return nil
	}

	if err := s.probeFlush(ctx); err != nil {
		if !s.resizeWaits {
			s.log.Warn("the device will grow when the server completes flushes", "err", err)
		}
		s.resizeWaits = true
		return nil
	}

	if err := s.countBroken(time.Millisecond); err != nil {
		return err
	}
	if s.missing > 0 {
		return nil
	}

	if err := s.resize(info.Size); err != nil {
		return fmt.Errorf("resize %s: %w", s.device.Path, err)
	}

	s.device.Size = info.Size
	s.resizeWaits = false
	s.log.Info("the device has grown", "bytes", info.Size)
	return nil
}

// probeFlush returns nil if the server completes a flush. It uses a connection of its own, because
// a flush of the device cannot be canceled, and would keep this process from exiting.
func (s *supervisor) probeFlush(ctx context.Context) error {
	if s.device.ReadOnly {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	c, err := client.Open(ctx, client.Place{Network: s.opt.Network, Address: s.opt.Address, Export: s.opt.Export})
	if err != nil {
		return err
	}

	// Closing the connection ends a flush that still waits.
	closed := make(chan struct{})
	context.AfterFunc(ctx, func() {
		defer close(closed)
		_ = c.Close()
	})

	err = c.Flush()
	cancel()
	<-closed
	return err
}

// resize sets the size of the device. The server can still stall in the instant after the probe.
// The shorter wait for a connection then ends the resize with failed requests, where the device
// would otherwise hang until Options.Reconnect has passed.
func (s *supervisor) resize(size int64) error {
	if err := s.commands.setReconnect(s.device, min(s.opt.Reconnect, frozenReconnectMax)); err != nil {
		return err
	}
	if err := s.commands.resize(s.device, size); err != nil {
		return err
	}
	return s.commands.setReconnect(s.device, s.opt.Reconnect)
}
