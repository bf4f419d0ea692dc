package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
)

// A burst lasts a minute. The peer runs for less time, because its rate is constant while its file
// is in the page cache.
const (
	burstSeconds = 60
	peerSeconds  = 3
	windowMax    = 10 * time.Second // window for the rates at the start and at the end of a burst
)

// bursts are the loads of a burst: fresh random data.
var bursts = []cell{
	{"randwrite 4k qd32", []string{"--rw=randwrite", "--bs=4k", "--iodepth=32", "--refill_buffers=1"}},
	{"seq write 1m qd4", []string{"--rw=write", "--bs=1m", "--iodepth=4", "--refill_buffers=1"}},
	{"mixed 4k to 1m qd16", []string{"--rw=randwrite", "--bssplit=4k/80:64k/15:1m/5", "--iodepth=16", "--refill_buffers=1"}},
}

// sample holds a server's counters at one moment of a burst.
type sample struct {
	at    time.Time
	host  uint64 // bytes that hosts wrote
	group api.Group
	cpu   time.Duration // CPU time of the server
	load  machineLoad

	diskEnd uint64 // end of the point that the first standby disk holds
}

// measureSustained writes for a minute with replication and a standby disk. It reports the write
// rate at the start and at the end, the progress of replication, and the CPU and disk utilization.
// The ratio is for all rounds, and the other figures are from the round in which Weir had its
// median rate.
func measureSustained(ctx context.Context, o options) (string, error) {
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -rounds %d -writes %s sustained`, %s\n\n", o.rounds, o.writes, machine())
	row(&b, []string{"burst of 60 s, replication on", "nbdkit file, MB/s", "weir, MB/s", "first 10 s", "last 10 s",
		"replicated, MB/s", "wire, MB/s", "log used, MiB", "lag, s", "weir, cores", "all processors busy", "disk busy", "slowest write, s", "weir ÷ nbdkit file"})
	b.WriteString("|---" + strings.Repeat("|---:", 13) + "|\n")

	for _, c := range bursts {
		if !strings.Contains(c.name, o.cells) {
			continue
		}
		line, err := burst(ctx, o, c)
		if err != nil {
			return "", err
		}
		row(&b, line)
	}

	return b.String(), nil
}

// burstTurn is one burst on a new server. Only a turn of Weir has samples.
type burstTurn struct {
	fioResult
	samples []sample
}

func (t burstTurn) megabytesPerSecond() float64 { return t.Write.Bytes / 1e6 }

// burst returns the line of the table for one load.
func burst(ctx context.Context, o options, c cell) ([]string, error) {
	starters := []starter{weirReplicating(o.writes), peer(asDurableAs(o.writes, "nbdkit file"))}
	turns, err := takeTurns(o.rounds, len(starters), func(i int) (t burstTurn, err error) {
		err = withServer(ctx, o, starters[i], func(p *process) error { return t.run(ctx, p, c) })
		return t, err
	})
	if err != nil {
		return nil, err
	}

	byRate := slices.SortedFunc(slices.Values(turns[0]), func(a, b burstTurn) int { return cmp.Compare(a.Write.Bytes, b.Write.Bytes) })
	typical := byRate[len(byRate)/2]
	line := burstLine(c.name, median(each(turns[1], burstTurn.megabytesPerSecond)), typical.samples)
	line = append(line, fmt.Sprintf("%.2f", typical.Write.Latency.Max/1e9), ratio(turns[0], turns[1], burstTurn.megabytesPerSecond))
	fmt.Println(strings.Join(line, "  "))
	return line, nil
}

func (t *burstTurn) run(ctx context.Context, p *process, c cell) (err error) {
	if p.daemon != nil {
		t.samples, err = sampled(ctx, p.daemon, func() (err error) {
			t.fioResult, err = runFio(ctx, p.uri, c, burstSeconds)
			return err
		})
		return err
	}

	if err := fill(ctx, p); err != nil {
		return err
	}

	t.fioResult, err = runFio(ctx, p.uri, c, peerSeconds)
	return err
}

// sampled takes a sample each second while work runs; the last one is taken when it ends.
func sampled(ctx context.Context, d *harness.Daemon, work func() error) ([]sample, error) {
	done := make(chan error, 1)
	go func() { done <- work() }()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()

	var list []sample
	for {
		s, err := take(ctx, d)
		if err != nil {
			return nil, errors.Join(err, <-done)
		}

		list = append(list, s)
		select {
		case err := <-done:
			if err != nil {
				return nil, err
			}
			s, err := take(ctx, d)
			return append(list, s), err
		case <-tick.C:
		}
	}
}

func take(ctx context.Context, d *harness.Daemon) (sample, error) {
	st, err := d.Client.Status(ctx)
	if err != nil {
		return sample{}, err
	}
	if len(st.Groups) != 1 || len(st.Volumes) != 1 {
		return sample{}, fmt.Errorf("%d groups and %d volumes, want one of each", len(st.Groups), len(st.Volumes))
	}

	s := sample{at: time.Now(), host: st.Volumes[0].Host.WrittenBytes, group: st.Groups[0]}
	if len(st.Disks) > 0 {
		s.diskEnd = st.Disks[0].Point.End
	}
	if s.cpu, err = (&process{pid: d.PID()}).cpu(); err != nil {
		return s, err
	}

	s.load, err = readLoad()
	return s, err
}

// burstLine computes a burst's table row from its samples.
func burstLine(name string, file float64, list []sample) []string {
	list = trim(list)
	first, last := list[0], list[len(list)-1]
	rate := func(from, to sample) float64 {
		return float64(to.host-from.host) / 1e6 / max(to.at.Sub(from.at).Seconds(), 0.001)
	}

	early, late := last, first
	for i := range list {
		if list[i].at.Sub(first.at) <= windowMax {
			early = list[i]
		}
		if k := len(list) - 1 - i; last.at.Sub(list[k].at) <= windowMax {
			late = list[k]
		}
	}

	seconds := max(last.at.Sub(first.at).Seconds(), 0.001)
	waiting := uint64(last.group.Pending.Bytes + last.group.Pending.ActiveBytes)
	all := rate(first, last)
	mb := func(v float64) string { return strconv.FormatFloat(v, 'f', 0, 64) }
	busy, disk := last.load.since(first.load)
	return []string{name, mb(file), mb(all), mb(rate(first, early)), mb(rate(late, last)),
		mb(float64(last.host-min(last.host, waiting)) / 1e6 / seconds),
		fmt.Sprintf("%.1f", float64(last.group.Wire.SentBytes-first.group.Wire.SentBytes)/1e6/seconds),
		mb(float64(last.group.Log.UsedBytes) / (1 << 20)), mb(last.group.LagSeconds),
		fmt.Sprintf("%.2f", (last.cpu-first.cpu).Seconds()/seconds), fmt.Sprintf("%.0f %%", 100*busy), fmt.Sprintf("%.0f %%", 100*disk)}
}

// trim drops the samples from before the first write and after the last, but keeps at least two.
func trim(list []sample) []sample {
	for len(list) > 2 && list[1].host == list[0].host {
		list = list[1:]
	}
	for len(list) > 2 && list[len(list)-2].host == list[len(list)-1].host {
		list = list[:len(list)-1]
	}
	return list
}
