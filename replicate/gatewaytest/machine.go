package gatewaytest

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/tests/testenv"
)

// Machine is a gateway that replicates one disk in rounds, and keeps no local copy. Its log
// overflows at 1 MiB.
type Machine struct {
	Volume *intercept.Volume
	Stop   func() // ends the replication that Start has begun

	t     testing.TB
	id    ident.UUID
	group *intercept.Group
}

// NewMachine returns a Machine with an empty disk of size bytes. It stops when the test ends.
func NewMachine(t testing.TB, size int64) *Machine {
	m := &Machine{t: t, id: ident.NewUUID(), Stop: func() {}}
	var err error
	m.group, err = intercept.Create(t.TempDir(), intercept.Options{LogBudget: 1 << 20})
	m.must(err)

	t.Cleanup(func() {
		m.Stop()
		m.must(m.group.Close())
	})

	m.group.SetRounds(intercept.Rounds{PartialUpTo: intercept.FirstRound, Began: time.Now()}, time.Time{})
	m.must(m.group.SetLocalCopy(intercept.HashesOnly))
	m.Volume, err = m.group.CreateVolume(intercept.VolumeSpec{Name: "v", Size: size, BlockSize: 512})
	m.must(err)
	m.must(m.Volume.SetCached(true))
	return m
}

func (m *Machine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// Start replicates with a new Shipper. provider must also be a replicate.Content.
func (m *Machine) Start(provider replicate.Provider) {
	ctx, cancel := context.WithCancel(context.Background())

	ship := replicate.NewShipper(replicate.Options{
		Group:       m.group,
		GroupName:   "g",
		Provider:    provider,
		Content:     provider.(replicate.Content),
		Gateway:     m.id,
		GatewayName: "gw",
		Codec:       codec.Options{AlwaysBulk: true},
		Logger:      slog.New(slog.NewTextHandler(m.t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})),
	})

	done := make(chan error, 1)
	go func() { done <- ship.Run(ctx); close(done) }()
	m.Stop = func() { cancel(); m.must(<-done) }
}

// Update writes those blocks of disk[off:end] whose leaves differ, as a round does.
func (m *Machine) Update(disk []byte, off, end int) {
	have := make([]leaf.Leaf, (end-off)/leaf.BlockSize)
	m.group.BeginRound()
	scheme := m.Volume.Scheme()
	m.must(m.Volume.Leaves(scheme, have, int64(off/leaf.BlockSize)))
	for i, l := range have {
		at := off + i*leaf.BlockSize
		if block := disk[at:][:leaf.BlockSize]; scheme.Of(int64(at/leaf.BlockSize), block) != l {
			m.must(m.Volume.WriteAt(block, int64(at), false))
		}
	}
}

// Stage commits the writes of the open round as a staged part.
func (m *Machine) Stage() {
	testenv.Eventually(m.t, "the part is staged", func() error {
		if err := m.group.StageRound(); err != nil {
			return err
		}
		return m.committed()
	})
	if !m.group.Ledger().Staged() {
		m.t.Fatal("the part was not staged")
	}
}

// Seal ends the open round.
func (m *Machine) Seal() {
	_, err := m.group.SealRound(time.Now(), func(intercept.Rounds) error { return nil })
	m.must(err)
}

// Head waits until all rounds are committed, and returns the newest point.
func (m *Machine) Head() ident.Point {
	testenv.Eventually(m.t, "the round is committed", m.committed)
	return m.group.Ledger().Committed
}

func (m *Machine) committed() error {
	if end := m.group.Ledger().Committed.End; end < m.group.LastSeq() {
		return fmt.Errorf("%d of %d records are committed", end, m.group.LastSeq())
	}
	return nil
}
