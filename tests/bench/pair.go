package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

const (
	secondaryMachine = "secondary"
	linkDelay        = time.Millisecond // added to each round trip
	pairingTimeout   = 10 * time.Minute
)

// pairCells are the loads of job pair.
var pairCells = []cell{
	{"randwrite 4k qd1", []string{"--rw=randwrite", "--bs=4k", "--iodepth=1", "--refill_buffers=1"}},
	{"randwrite 4k qd32", []string{"--rw=randwrite", "--bs=4k", "--iodepth=32", "--refill_buffers=1"}},
}

// inNetwork runs a job that needs a service address. The program starts itself again in the hub of
// a new network, which then holds the host, the provider and the primary. The secondary gets a
// machine of its own.
func inNetwork(ctx context.Context, o options, job string, measure func(context.Context, options, *harness.Network) (string, error)) (_ string, err error) {
	if network := harness.InHub(secondaryMachine); network != nil {
		table, err := measure(ctx, o, network)
		fmt.Print(table)
		return table, err
	}

	if os.Geteuid() != 0 {
		return "", errors.New("it needs root, to create network namespaces")
	}

	self, err := os.Executable()
	if err != nil {
		return "", err
	}

	network, err := harness.NewNetwork(ctx, secondaryMachine)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, network.Close()) }()

	cmd := exec.CommandContext(ctx, "ip", "netns", "exec", network.Hub(), self,
		fmt.Sprint("-seconds=", o.seconds), fmt.Sprint("-rounds=", o.rounds), "-cell="+o.cells, "-images="+o.images, job)
	cmd.Env = append(os.Environ(), harness.HubVariable+"="+network.Prefix(), "WEIR_BINARY="+o.binary)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Stderr = os.Stderr
	table, err := cmd.Output()
	fmt.Printf("%s", table)
	return string(table), err
}

// pairSite is a gateway with the volume v, which can get a secondary. Only that gateway uses the
// disk: the node and the secondary keep their files in memory.
type pairSite struct {
	*twoSites
	o         options
	network   *harness.Network
	secondary *harness.Daemon // nil while none runs
	proxies   []*harness.Proxy
}

func withPairSite(ctx context.Context, o options, network *harness.Network, use func(*pairSite) error) (err error) {
	if o.nodeDir, err = os.MkdirTemp("/dev/shm", "weir-bench-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(o.nodeDir)) }()

	return withTwoSites(ctx, o, nil, []string{"--volume", fmt.Sprint("v:", o.export)}, func(sites *twoSites) (err error) {
		s := &pairSite{twoSites: sites, o: o, network: network}
		if _, err = s.gateway.Client.Wait(ctx, "v", time.Minute, nil); err == nil {
			err = use(s)
		}
		if s.secondary != nil {
			err = errors.Join(err, s.secondary.Kill())
		}
		for _, p := range s.proxies {
			err = errors.Join(err, p.Close())
		}
		return err
	})
}

func (s *pairSite) secondaryData() string { return filepath.Join(s.o.nodeDir, secondaryMachine) }

// pair adds the secondary, and waits until it is in sync.
func (s *pairSite) pair(ctx context.Context, delay time.Duration) error {
	primary, secondary := harness.HubAddress+":8482", s.network.Address(secondaryMachine)+":8482"
	if delay > 0 {
		primary, secondary = "127.0.0.2:8482", "127.0.0.3:8482"
		if err := s.delayLink(primary, secondary, delay); err != nil {
			return err
		}
	}

	token, err := client.Do(ctx, s.gateway.Client, calls.InitPair, calls.With[api.PairInit]{Body: api.PairInit{Address: harness.SpareAddress + "/24", Link: primary}})
	if err != nil {
		return err
	}
	if _, err := harness.Run(ctx, s.network.On(secondaryMachine, s.o.binary, "pair", "join", token.Token, "--link", secondary, "--data", s.secondaryData())...); err != nil {
		return err
	}
	return s.startSecondary(ctx)
}

// delayLink connects two loopback addresses through proxies: each gateway finds a proxy at its
// partner's address.
func (s *pairSite) delayLink(primary, secondary string, delay time.Duration) error {
	add := func(l net.Listener, dial func(context.Context) (net.Conn, error)) {
		p := harness.NewProxy(l, dial)
		p.Set(harness.Trouble{Delay: delay, OneWay: true})
		s.proxies = append(s.proxies, p)
	}

	l, err := net.Listen("tcp4", secondary)
	if err != nil {
		return err
	}

	add(l, func(ctx context.Context) (net.Conn, error) { return s.network.Dial(ctx, secondaryMachine, secondary) })
	if l, err = s.network.Listen(secondaryMachine, primary); err != nil {
		return err
	}

	add(l, func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp4", primary) })
	return nil
}

// startSecondary starts the secondary, and waits until it is in sync. It cannot reach the provider,
// which only a takeover would need.
func (s *pairSite) startSecondary(ctx context.Context) (err error) {
	argv := s.network.On(secondaryMachine, s.o.binary, "gateway", "--admin", "127.0.0.1:0", "--nbd", "127.0.0.1:0", "--iscsi", "off")
	if s.secondary, err = (harness.Spec{
		Binary: argv[0],
		Args:   argv[1:],
		Data:   s.secondaryData(),
		Log:    s.secondaryData() + ".log",
	}).Launch(); err != nil {
		return err
	}
	return s.await(ctx, api.PairPaired)
}

func (s *pairSite) await(ctx context.Context, state string) error {
	ctx, cancel := context.WithTimeout(ctx, pairingTimeout)
	defer cancel()
	return testenv.Poll(ctx, func() error {
		p, err := s.gateway.Client.Pair(ctx)
		if err == nil && p.State != state {
			err = fmt.Errorf("the pair is not %s: %s", state, p.Summary())
		}
		return err
	})
}

// write runs c, and returns the rate and the processor time of the gateways. It fails if a pair has
// not stayed in sync throughout.
func (s *pairSite) write(ctx context.Context, c cell) (figure, error) {
	before, err := s.gateway.Client.Pair(ctx)
	if err != nil {
		return figure{}, err
	}

	var secondary figure
	load := func() (float64, time.Duration, error) { return fioLoad(ctx, uriOf(s.gateway), c, s.o.seconds) }
	both := load
	if s.secondary != nil {
		both = func() (requests float64, took time.Duration, err error) {
			secondary, err = (&process{pid: s.secondary.PID()}).watch(func() (float64, time.Duration, error) {
				requests, took, err = load()
				return requests, took, err
			})
			return requests, took, err
		}
	}

	f, err := ours("weir", s.gateway, true).turn(ctx, both)
	if err != nil {
		return f, err
	}

	f.cpu += secondary.cpu
	after, err := s.gateway.Client.Pair(ctx)
	if err == nil && (after.State != before.State || after.Generation != before.Generation) {
		err = fmt.Errorf("the pair did not stay in sync: %s", after.Summary())
	}
	return f, err
}

// measurePair compares the rate of stable writes in a pair with that of a single gateway.
func measurePair(ctx context.Context, o options, network *harness.Network) (string, error) {
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -seconds %d -rounds %d pair`, %s\n\n", o.seconds, o.rounds, machine())
	row(&b, []string{"stable writes/s (µs of processor time per write, all gateways)", "single", "pair", "pair, 1 ms more per round trip", "pair ÷ single", "with 1 ms ÷ single"})
	b.WriteString("|---" + strings.Repeat("|---:", 5) + "|\n")

	setups := []struct {
		paired bool
		delay  time.Duration
	}{{false, 0}, {true, 0}, {true, linkDelay}}

	for _, c := range pairCells {
		if !strings.Contains(c.name, o.cells) {
			continue
		}

		figures, err := takeTurns(o.rounds, len(setups), func(i int) (f figure, err error) {
			err = withPairSite(ctx, o, network, func(s *pairSite) (err error) {
				if setups[i].paired {
					if err := s.pair(ctx, setups[i].delay); err != nil {
						return err
					}
				}
				f, err = s.write(ctx, c)
				return err
			})
			return f, err
		})
		if err != nil {
			return "", err
		}

		line := []string{c.name}
		for _, f := range figures {
			line = append(line, fmt.Sprintf("%.0f (%.0f)", median(each(f, figure.getRate)), median(each(f, figure.getCPU))))
		}

		row(&b, append(line, ratio(figures[1], figures[0], figure.getRate), ratio(figures[2], figures[0], figure.getRate)))
	}

	return b.String(), nil
}

// measurePairResync counts the bytes that a secondary gets after a restart, for two amounts of data
// and several amounts of change.
func measurePairResync(ctx context.Context, o options, network *harness.Network) (string, error) {
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench pair-resync`, %s\n\n", machine())
	changes := []int64{0, 4 << 20, 16 << 20}
	head := []string{"MiB copied to the secondary", "first pairing"}
	for _, n := range changes {
		head = append(head, fmt.Sprintf("restart, %d MiB written meanwhile", n>>20))
	}

	row(&b, head)
	b.WriteString("|---" + strings.Repeat("|---:", len(head)-1) + "|\n")

	for _, o.export = range []int64{128 << 20, 512 << 20} {
		line := []string{fmt.Sprintf("full volume of %d MiB", o.export>>20)}
		err := withPairSite(ctx, o, network, func(s *pairSite) error {
			var total int64
			count := func() error {
				p, err := s.gateway.Client.Pair(ctx)
				line, total = append(line, fmt.Sprintf("%.1f", float64(p.CopiedBytes-total)/(1<<20))), p.CopiedBytes
				return err
			}

			if err := s.writeAndSettle(ctx, o.export, "--rw=write", "--bs=1m"); err != nil {
				return err
			}
			if err := errors.Join(s.pair(ctx, 0), count()); err != nil {
				return err
			}

			for _, n := range changes {
				if err := errors.Join(s.restartSecondary(ctx, n), count()); err != nil {
					return err
				}
			}

			found, err := client.Do(ctx, s.gateway.Client, calls.VerifyPair, calls.None{})
			if err == nil && len(found.Differ) > 0 {
				err = fmt.Errorf("the copies differ: %v", found.Differ)
			}
			return err
		})
		if err != nil {
			return "", err
		}

		row(&b, line)
	}

	return b.String(), nil
}

// restartSecondary stops the secondary, writes n bytes in random blocks of 4 KiB, and starts it
// again.
func (s *pairSite) restartSecondary(ctx context.Context, n int64) error {
	if err := s.secondary.Stop(); err != nil {
		return err
	}
	if err := s.await(ctx, api.PairAlone); err != nil {
		return err
	}
	if n > 0 {
		if err := s.writeAndSettle(ctx, n, "--rw=randwrite", "--bs=4k"); err != nil {
			return err
		}
	}
	return s.startSecondary(ctx)
}

// writeAndSettle writes n bytes, and waits until they are replicated and have left the log.
func (s *pairSite) writeAndSettle(ctx context.Context, n int64, args ...string) error {
	args = append(args, "--iodepth=16", "--refill_buffers=1", fmt.Sprint("--size=", s.o.export), fmt.Sprint("--io_size=", n))
	if _, err := runFio(ctx, uriOf(s.gateway), cell{"write", args}, 0); err != nil {
		return err
	}
	return settled(ctx, s.gateway, true)
}
