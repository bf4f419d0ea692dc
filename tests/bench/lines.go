package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/weirstor/weir/tests/harness"
)

// wanLine is a line between the two sites of the jobs "link-speed" and "way-back".
type wanLine struct {
	name  string
	shape harness.LineShape
	mtu   int // of the devices at both ends
}

const ms = time.Millisecond

// The long line has large packets, because the emulator would otherwise take much of a core from
// the contenders.
var (
	dslLine    = wanLine{"DSL", harness.LineShape{Mbit: 20, RoundTrip: 30 * ms, Queue: 500 * ms}, 1500}
	mobileLine = wanLine{"Mobile", harness.LineShape{Mbit: 20, RoundTrip: 60 * ms, Queue: 50 * ms, Loss: 0.01}, 1500}
	vpnLine    = wanLine{"VPN", harness.LineShape{Mbit: 100, RoundTrip: 40 * ms, Queue: 50 * ms, Loss: 0.001}, 1500}
	longLine   = wanLine{"Long", harness.LineShape{Mbit: 500, RoundTrip: 100 * ms, Queue: 100 * ms}, 9000}
	lanLine    = wanLine{"LAN", harness.LineShape{Mbit: 1000}, 1500}
)

func (l wanLine) String() string { return fmt.Sprintf("%s %.0f Mbit/s", l.name, l.shape.Mbit) }

// The algorithms for TCP's congestion control.
const (
	cubic = "cubic" // Debian's default
	bbr   = "bbr"
)

// openLine is a wanLine that connects the sites.
type openLine struct {
	// limited calls work while the line has its rate and its loss. At other times it is fast, so
	// that a turn is prepared quickly.
	limited func(work func(context.Context) error) error

	// bytes returns the bytes that have crossed in both directions, with the packets' headers.
	bytes func() int64
}

// with calls use while the line leads to the other machine of o.network. New connections start with
// the given congestion control.
func (l wanLine) with(ctx context.Context, o options, congestion string, use func(openLine) error) (err error) {
	// Without a delay, the kernel can be the line, which takes far less processor time.
	if l.shape.RoundTrip == 0 {
		near, far := lineEnd{"br0", o.network.Address(secondaryMachine)}, lineEnd{"eth0", harness.HubAddress}
		if err := l.route(ctx, o.network, near, far, congestion); err != nil {
			return err
		}

		return use(openLine{
			limited: func(work func(context.Context) error) error {
				return withSlowLink(ctx, o, 1000*int(l.shape.Mbit), work)
			},
			bytes: bytesOnPort,
		})
	}

	// The round trip never changes, because TCP remembers the shortest one and would take the rest
	// for a queue.
	fast := harness.LineShape{Mbit: 10_000, RoundTrip: l.shape.RoundTrip, Queue: time.Second}
	line, err := o.network.NewLine(ctx, secondaryMachine, fast, 1)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, line.Close()) }()

	near, far := lineEnd{"near", o.network.Address(secondaryMachine)}, lineEnd{"far", harness.NearAddress}
	if err := l.route(ctx, o.network, near, far, congestion); err != nil {
		return err
	}

	return use(openLine{
		limited: func(work func(context.Context) error) error {
			line.Set(l.shape)
			defer line.Set(fast)
			return work(ctx)
		},
		bytes: func() int64 { return line.Out.Bytes.Load() + line.Back.Bytes.Load() },
	})
}

// bytesOnPort returns the kernel's count of the bytes that have crossed between the hub, in which
// this process runs, and the only other machine. The port exists as long as the network does.
func bytesOnPort() (sum int64) {
	for _, counter := range []string{"rx_bytes", "tx_bytes"} {
		text, _ := os.ReadFile("/sys/class/net/port0/statistics/" + counter)
		n, _ := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
		sum += n
	}
	return sum
}

// lineEnd is a network device of one site, and the address that is reached through it.
type lineEnd struct{ device, peer string }

// route sends the traffic between the hub and the other machine through the given devices. The
// congestion control belongs to the routes, so no setting of the computer changes.
func (l wanLine) route(ctx context.Context, network *harness.Network, near, far lineEnd, congestion string) error {
	script := func(end lineEnd) string {
		const commands = "ip link set %[1]s mtu %[3]d; ip route replace %[2]s dev %[1]s congctl %[4]s"
		return fmt.Sprintf(commands, end.device, end.peer, l.mtu, congestion)
	}

	if _, err := harness.Run(ctx, "ip", "netns", "exec", network.Hub(), "sh", "-ec", script(near)); err != nil {
		return err
	}
	_, err := harness.Run(ctx, network.On(secondaryMachine, "sh", "-ec", script(far))...)
	return err
}
