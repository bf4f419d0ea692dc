package system

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/remote"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/stamp/numbered"
)

// simulatedLayout puts each numbered write on the disks "a" and "b" of a simulatedMachine into a
// chunk of its own.
var simulatedLayout = numbered.Layout{Stride: protect.ChunkBytes, Slots: 8}

// simulatedMachine is a protect.Source with its disks in memory. Unless it is stopped, it makes a
// few numbered writes before each round. It copies one disk after the other, so its copy is
// inconsistent in the middle of every round.
type simulatedMachine struct {
	definition *api.MachineDefinition // optional; set before the first round

	identity string

	mu       sync.Mutex
	disks    map[string]*simulatedDisk
	writer   numbered.Writer
	rounds   map[string]int // the clock at the moment of each round that it knows
	clock    int
	midRound func(*protect.Round) func() error // returns what a round runs after its first disk, or nil
	stopped  bool
	removed  bool
	compared int   // disks
	sent     int64 // bytes
}

type simulatedDisk struct {
	clock   *int
	content []byte
	changed map[int64]int // the clock at the last write to each chunk
}

func (d *simulatedDisk) WriteAt(p []byte, off int64) (int, error) {
	for at := off / protect.ChunkBytes * protect.ChunkBytes; at < off+int64(len(p)); at += protect.ChunkBytes {
		d.changed[at] = *d.clock
	}
	return copy(d.content[off:], p), nil
}

func newSimulatedMachine(identity string, size int) *simulatedMachine {
	m := &simulatedMachine{identity: identity, disks: map[string]*simulatedDisk{}, rounds: map[string]int{}}
	m.addDisk("a", size)
	m.addDisk("b", size)
	m.writer.Layout, m.writer.Disks = simulatedLayout, []io.WriterAt{m.disks["a"], m.disks["b"]}
	return m
}

func (m *simulatedMachine) addDisk(name string, size int) {
	m.disks[name] = &simulatedDisk{clock: &m.clock, content: make([]byte, size), changed: map[int64]int{}}
}

// locked runs f while the machine does nothing else.
func (m *simulatedMachine) locked(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *simulatedMachine) Describe(context.Context) (out protect.Machine, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(m.disks)) {
		out.Disks = append(out.Disks, api.SourceDisk{
			Name:      name,
			Size:      int64(len(m.disks[name].content)),
			BlockSize: 512,
		})
	}
	out.Identity = m.identity
	return out, nil
}

// capture makes the writes before a round, and returns a function for each disk that copies its
// present content.
func (m *simulatedMachine) capture(r *protect.Round) (copies []func(context.Context) error, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	for i := 0; i < 5 && !m.stopped && err == nil; i++ {
		err = m.writer.Write()
	}

	m.clock++
	m.rounds[r.ID] = m.clock

	for _, d := range r.Disks {
		disk := m.disks[d.Name]
		if disk == nil || int64(len(disk.content)) != d.Size {
			return nil, io.ErrUnexpectedEOF
		}

		content := bytes.NewReader(slices.Clone(disk.content))
		since, known := m.rounds[d.Since]
		if !known {
			m.compared++
			copies = append(copies, func(ctx context.Context) error { return d.Compare(ctx, content, "the machine was restarted") })
			continue
		}

		var ranges []target.Range
		for off, at := range disk.changed {
			if at >= since {
				ranges = append(ranges, target.Range{Off: off, Len: protect.ChunkBytes})
			}
		}

		copies = append(copies, func(ctx context.Context) error {
			if err := errors.Join(d.Send(ctx, content, ranges), d.Send(ctx, content, d.Lost)); err != nil {
				return err
			}
			return d.Check(ctx, content, d.Size, nil)
		})
	}

	return copies, err
}

func (m *simulatedMachine) Copy(ctx context.Context, r *protect.Round) (protect.Result, error) {
	moment := time.Now()

	copies, err := m.capture(r)
	for i := 0; i < len(copies) && err == nil; i++ {
		if err = copies[i](ctx); i > 0 || err != nil {
			continue
		}

		var pause func() error
		m.locked(func() {
			if m.midRound != nil {
				pause = m.midRound(r)
			}
		})

		if pause != nil {
			err = pause()
		}
	}

	return protect.Result{Moment: moment, Application: r.Last, Definition: m.definition}, err
}

func (m *simulatedMachine) Sealed(_ context.Context, round string) error {
	m.locked(func() { maps.DeleteFunc(m.rounds, func(id string, _ int) bool { return id != round }) })
	return nil
}

func (m *simulatedMachine) Remove(context.Context) error {
	m.locked(func() { m.removed = true })
	return nil
}

func (m *simulatedMachine) Quiesce(context.Context) error {
	m.locked(func() { m.stopped = true })
	return nil
}

func (m *simulatedMachine) Resume(context.Context) error {
	m.locked(func() { m.stopped = false })
	return nil
}

func anyRound(*protect.Round) bool { return true }

// pauseRound makes the next round that matches pause after its first disk. during waits for that
// and runs f. The round then continues, or fails with the error of f.
func (m *simulatedMachine) pauseRound(matches func(*protect.Round) bool) (during func(t *testing.T, ctx context.Context, f func() error)) {
	paused, outcome := make(chan struct{}), make(chan error, 1)
	m.locked(func() {
		m.midRound = func(r *protect.Round) func() error {
			if !matches(r) {
				return nil
			}
			m.midRound = nil
			close(paused)
			return func() error { return <-outcome }
		}
	})

	return func(t *testing.T, ctx context.Context, f func() error) {
		t.Helper()
		defer close(outcome) // also if the test fails
		select {
		case <-paused:
			outcome <- f()
		case <-ctx.Done():
			t.Fatal("no round has begun")
		}
	}
}

// inRound runs f in the middle of the next round.
func (m *simulatedMachine) inRound(t *testing.T, ctx context.Context, f func() error) {
	t.Helper()
	m.pauseRound(anyRound)(t, ctx, f)
}

// countingTarget counts the bytes that a simulatedMachine sends.
type countingTarget struct {
	protect.Target
	m *simulatedMachine
}

func (c countingTarget) WriteRound(ctx context.Context, at api.RoundDiskName, p []byte, off int64) error {
	c.m.locked(func() { c.m.sent += int64(len(p)) })
	return c.Target.WriteRound(ctx, at, p, off)
}

// protectorClient returns a client of gw that still works after gw is restarted at the same
// address.
func protectorClient(t *testing.T, ctx context.Context, gw *harness.Daemon) *client.Client {
	t.Helper()
	token := weir(t, ctx, gw, "token", "create", "simulated", "--role", "operator")
	c, err := client.New(client.Options{Address: gw.Addresses.Admin, Token: strings.Fields(token)[0]})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// startProtection starts the protection of machine "web" at the shortest interval.
func startProtection(ctx context.Context, c *client.Client, reuse bool) error {
	return startProtectionEvery(ctx, c, 100*time.Millisecond, reuse)
}

func startProtectionEvery(ctx context.Context, c *client.Client, every time.Duration, reuse bool) error {
	_, err := client.Do(ctx, c, calls.StartProtection, calls.StartProtectionIn{
		OfMachine: calls.OfMachine{Machine: "web"},
		Body:      api.ProtectionStart{ProtectionSettings: api.ProtectionSettings{Kind: api.SourceOther, Every: every.Seconds()}, Reuse: reuse},
	})
	return err
}

// run protects the machine as "web". wait returns the result of protect.Run, and kill ends it.
func (m *simulatedMachine) run(t *testing.T, ctx context.Context, c *client.Client) (wait func() error, kill func()) {
	ctx, cancel := context.WithCancel(ctx)
	result := make(chan error, 1)
	go func() {
		result <- protect.Run(ctx, protect.Options{
			Machine: "web",
			Source:  m,
			Target:  countingTarget{remote.Target{Client: c}, m},
			Logger:  slog.New(slog.NewTextHandler(t.Output(), nil)),
		})
	}()

	wait = sync.OnceValue(func() error { return <-result })
	t.Cleanup(func() {
		cancel()
		_ = wait()
	})
	return wait, cancel
}
