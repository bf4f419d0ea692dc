package harness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// throttleBurst is the size of the token bucket. With a smaller one, TCP's large segments starve.
const throttleBurst = "128kb"

// line is one direction of a machine's network link, identified by the device that sends in that
// direction.
type line struct{ namespace, device string }

func (l line) tc(ctx context.Context, args ...string) (string, error) {
	return Run(ctx, append([]string{"tc", "-n", l.namespace}, args...)...)
}

// lines returns the outgoing and incoming directions of the named machine's link.
func (n *Network) lines(name string) [2]line {
	return [2]line{{n.namespace(name), "eth0"}, {n.Hub(), fmt.Sprintf("port%d", slices.Index(n.names, name))}}
}

// Throttle limits each direction of the named machine's link to kbit kilobits per second
// (tc-tbf(8)).
func (n *Network) Throttle(ctx context.Context, name string, kbit int) error {
	var errs []error
	for _, l := range n.lines(name) {
		_, err := l.tc(ctx, "qdisc", "replace", "dev", l.device, "root", "tbf",
			"rate", fmt.Sprintf("%dkbit", kbit), "burst", throttleBurst, "latency", "400ms")
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// Throttled returns how often packets exceeded the rate limit since Throttle was called, summed
// over both directions.
func (n *Network) Throttled(ctx context.Context, name string) (int, error) {
	sum := 0
	for _, l := range n.lines(name) {
		out, err := l.tc(ctx, "-s", "qdisc", "show", "dev", l.device, "root")
		if err != nil {
			return 0, err
		}
		_, rest, found := strings.Cut(out, "overlimits ")
		word, _, _ := strings.Cut(rest, " ")
		waited, err := strconv.Atoi(word)
		if !found || err != nil {
			return 0, fmt.Errorf("tc says of %v: %s", l, out)
		}
		sum += waited
	}

	return sum, nil
}

// Unthrottle removes the rate limit from the named machine's link.
func (n *Network) Unthrottle(ctx context.Context, name string) error {
	var errs []error
	for _, l := range n.lines(name) {
		_, err := l.tc(ctx, "qdisc", "delete", "dev", l.device, "root")
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
