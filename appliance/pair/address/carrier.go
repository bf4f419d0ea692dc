package address

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Carrier reports whether the interface is up and has a link.
func (s *Service) Carrier() (bool, error) {
	iface, err := s.link()
	return err == nil && iface.Flags&net.FlagRunning != 0, err
}

// WatchCarrier calls changed with the current result of Carrier, and then at each change. An interface that has disappeared has no
// carrier. WatchCarrier returns nil when ctx ends.
func (s *Service) WatchCarrier(ctx context.Context, changed func(up bool)) error {
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, &netlink.Config{Groups: unix.RTMGRP_LINK})
	if err != nil {
		return fmt.Errorf("watching %s: %w", s.iface, err)
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	for first, last := true, false; ; first = false {
		if up, _ := s.Carrier(); first || up != last {
			last = up
			changed(up)
		}
		_, err := conn.Receive()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil && !errors.Is(err, unix.ENOBUFS) { // lost notifications do no harm
			return fmt.Errorf("watching %s: %w", s.iface, err)
		}
	}
}
