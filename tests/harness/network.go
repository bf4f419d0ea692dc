package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
)

// networks counts the Networks of this process, so that their namespaces have different names.
var networks atomic.Int64

// Network simulates several machines on one Ethernet segment. Each machine is a network namespace.
// One more namespace, the hub, holds the bridge and runs the test. The network is not visible from
// outside. It requires root, ip (iproute2) and nft (nftables).
type Network struct {
	prefix string
	names  []string
}

// HubVariable is the environment variable by which a test that runs in the hub finds its network.
const HubVariable = "WEIR_TEST_HUB"

const subnet = "10.77.0."

// hubMAC is fixed, because a bridge otherwise changes its address when a port is unplugged.
const hubMAC = "02:00:00:00:00:fe"

// HubAddress is the address of the hub.
const HubAddress = subnet + "254"

// SpareAddress belongs to no machine.
const SpareAddress = subnet + "50"

// NewNetwork makes the namespaces; Close removes them.
func NewNetwork(ctx context.Context, names ...string) (*Network, error) {
	n := &Network{prefix: fmt.Sprintf("weir%d-%d", os.Getpid(), networks.Add(1)), names: names}
	hub := n.Hub()
	steps := [][]string{
		{"ip", "netns", "add", hub}, {"ip", "-n", hub, "link", "set", "lo", "up"},
		{"ip", "-n", hub, "link", "add", "br0", "address", hubMAC, "type", "bridge"},
		{"ip", "-n", hub, "address", "add", HubAddress + "/24", "dev", "br0"}, {"ip", "-n", hub, "link", "set", "br0", "up"},
	}

	for i, name := range names {
		ns, port := n.namespace(name), fmt.Sprintf("port%d", i)
		steps = append(steps,
			[]string{"ip", "netns", "add", ns}, []string{"ip", "-n", ns, "link", "set", "lo", "up"},
			[]string{"ip", "-n", hub, "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", ns},
			[]string{"ip", "-n", hub, "link", "set", port, "master", "br0", "up"},
			[]string{"ip", "-n", ns, "address", "add", n.Address(name) + "/24", "dev", "eth0"},
			[]string{"ip", "-n", ns, "link", "set", "eth0", "up"},
			[]string{"ip", "netns", "exec", ns, "nft", "add table inet weir; " +
				"add chain inet weir in { type filter hook input priority 0 ; }; add chain inet weir out { type filter hook output priority 0 ; }"},
		)
	}

	for _, s := range steps {
		if _, err := Run(ctx, s...); err != nil {
			return nil, errors.Join(err, n.Close())
		}
	}

	return n, nil
}

// InHub returns the network in whose hub this process runs, or nil if it does not run in a hub.
func InHub(names ...string) *Network {
	prefix := os.Getenv(HubVariable)
	if prefix == "" {
		return nil
	}
	return &Network{prefix: prefix, names: names}
}

// Prefix is the value of HubVariable for processes in the hub.
func (n *Network) Prefix() string { return n.prefix }

// Hub is the name of the hub's namespace.
func (n *Network) Hub() string { return n.prefix + "hub" }

func (n *Network) namespace(name string) string { return n.prefix + name }

// Address is the IP address of a machine.
func (n *Network) Address(name string) string {
	for i, have := range n.names {
		if have == name {
			return fmt.Sprintf("%s%d", subnet, i+1)
		}
	}
	return ""
}

// On returns the command line that runs a program on the named machine.
func (n *Network) On(name string, program ...string) []string {
	return append([]string{"ip", "netns", "exec", n.namespace(name)}, program...)
}

// AddTap connects a new tap device in the hub to the network, for a virtual machine.
func (n *Network) AddTap(ctx context.Context, device string) error {
	_, err := Run(ctx, "ip", "-n", n.Hub(), "tuntap", "add", device, "mode", "tap")
	if err == nil {
		_, err = Run(ctx, "ip", "-n", n.Hub(), "link", "set", device, "master", "br0", "up")
	}
	return err
}

// Cut drops all packets between the named machine and the addresses in others, in both directions.
func (n *Network) Cut(ctx context.Context, name string, others ...string) error {
	return errors.Join(n.Deafen(ctx, name, others...), n.rule(ctx, name, "out", "daddr", others))
}

// Deafen drops the packets that the named machine receives from others. Its outgoing packets still
// arrive.
func (n *Network) Deafen(ctx context.Context, name string, others ...string) error {
	return n.rule(ctx, name, "in", "saddr", others)
}

func (n *Network) rule(ctx context.Context, name, chain, field string, others []string) error {
	_, err := Run(ctx, n.On(name, "nft", fmt.Sprintf("add rule inet weir %s ip %s { %s } counter drop", chain, field, strings.Join(others, ", ")))...)
	return err
}

// Stall lets the named machine send the given number of bytes in large packets to the address
// other, and drops later ones. Small packets, such as heartbeats, still pass.
func (n *Network) Stall(ctx context.Context, name, other string, bytes int) error {
	rule := fmt.Sprintf("add rule inet weir out ip daddr %s meta length > 1200 quota over %d bytes counter drop", other, bytes)
	_, err := Run(ctx, n.On(name, "nft", rule)...)
	return err
}

// Unplug disconnects the named machine from the network. Its interface keeps its carrier, as after
// a fault beyond the first switch.
func (n *Network) Unplug(ctx context.Context, name string) error {
	return n.setPort(ctx, name, "nomaster")
}

// DropCarrier disconnects the named machine so that its interface loses its carrier.
func (n *Network) DropCarrier(ctx context.Context, name string) error {
	return n.setPort(ctx, name, "down")
}

// Plug undoes Unplug and DropCarrier.
func (n *Network) Plug(ctx context.Context, name string) error {
	return n.setPort(ctx, name, "master", "br0", "up")
}

func (n *Network) setPort(ctx context.Context, name string, settings ...string) error {
	port := fmt.Sprintf("port%d", slices.Index(n.names, name))
	_, err := Run(ctx, append([]string{"ip", "-n", n.Hub(), "link", "set", port}, settings...)...)
	return err
}

// Heal undoes all calls of Cut, Deafen and Stall for the named machine.
func (n *Network) Heal(ctx context.Context, name string) error {
	_, err := Run(ctx, n.On(name, "nft", "flush chain inet weir in; flush chain inet weir out")...)
	return err
}

// counted matches the packet counter of a rule in nft's output.
var counted = regexp.MustCompile(`counter packets (\d+)`)

// Dropped returns the number of packets that the current Cut and Deafen rules of the named machine
// have dropped.
func (n *Network) Dropped(ctx context.Context, name string) (int, error) {
	out, err := Run(ctx, n.On(name, "nft", "list", "table", "inet", "weir")...)
	if err != nil {
		return 0, err
	}

	sum := 0
	for _, m := range counted.FindAllStringSubmatch(out, -1) {
		packets, err := strconv.Atoi(m[1])
		if err != nil {
			return 0, err
		}
		sum += packets
	}

	return sum, nil
}

// Reset resets all TCP connections of the named machine and returns their number.
func (n *Network) Reset(ctx context.Context, name string) (int, error) {
	out, err := Run(ctx, n.On(name, "ss", "-t", "-H", "-K")...)
	return strings.Count(out, "\n"), err
}

// Close removes the namespaces.
func (n *Network) Close() error {
	ctx := context.Background()
	var errs []error
	for _, ns := range append([]string{n.Hub()}, n.machines()...) {
		if _, err := os.Stat("/run/netns/" + ns); err != nil {
			continue
		}
		if _, err := Run(ctx, "ip", "netns", "delete", ns); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (n *Network) machines() []string {
	var l []string
	for _, name := range n.names {
		l = append(l, n.namespace(name))
	}
	return l
}
