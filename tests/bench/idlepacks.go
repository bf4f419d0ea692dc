package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/target/backoff"
)

const idlePacks = 120_000

// measureIdlePacks compares the processor time of an idle node that has many simulated packs with
// that of a node which has none. Both run at the same time, each with a gateway that polls it.
func measureIdlePacks(ctx context.Context, o options) (table string, err error) {
	flags := []string{"--volume", "v:64M"}
	err = withTwoSites(ctx, o, nil, flags, func(empty *twoSites) error {
		return withTwoSites(ctx, o, nil, flags, func(full *twoSites) (err error) {
			dir := filepath.Join(full.node.Data, "provider", "replica")
			if err := full.node.Stop(); err != nil {
				return err
			}
			if err := addSimulatedPacks(dir); err != nil {
				return err
			}

			restarted, err := full.node.Restart(ctx)
			if err != nil {
				return err
			}

			full.node = restarted
			ratios, err := idleRatios(ctx, o, &process{pid: full.node.PID()}, &process{pid: empty.node.PID()})
			if err != nil {
				return err
			}
			if left, err := os.ReadDir(filepath.Join(dir, "store")); len(left) < idlePacks {
				return errors.Join(err, fmt.Errorf("the node has kept only %d packs", len(left)))
			}

			table = fmt.Sprintf("An idle node with 120,000 simulated packs uses %s times the processor time of one with none\n"+
				"(`go run ./tests/bench -seconds %d -rounds %d idle-packs`, %s).\n", spread("%.2f", ratios), o.seconds, o.rounds, strings.TrimSuffix(machine(), "."))
			fmt.Print(table)
			return nil
		})
	})
	return table, err
}

// idleRatios returns the processor time of a divided by that of b, for each round.
func idleRatios(ctx context.Context, o options, a, b *process) (ratios []float64, err error) {
	var lastA, lastB time.Duration
	for round := range o.rounds + 1 { // the first period includes the start
		err := backoff.Sleep(ctx, time.Duration(o.seconds)*time.Second)
		nowA, errA := a.cpu()
		nowB, errB := b.cpu()
		if err := errors.Join(err, errA, errB); err != nil {
			return nil, err
		}
		if round > 0 {
			ratios = append(ratios, float64(nowA-lastA)/float64(nowB-lastB))
		}
		lastA, lastB = nowA, nowB
	}

	return ratios, nil
}

// addSimulatedPacks adds sparse files to the store of a stopped node, and a point that has one
// block in each.
func addSimulatedPacks(dir string) (err error) {
	const first, volume = 1000, 1000
	db, err := index.Open(filepath.Join(dir, "index"), index.Options{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()

	commit := chain.Commit{
		Group:    ident.GroupID{UUID: ident.NewUUID()},
		Timeline: ident.Timeline{UUID: ident.NewUUID()},
		First:    1,
		End:      1,
	}

	point, err := db.Begin(commit.Group, 1)
	for i := uint32(0); i < idlePacks && err == nil; i++ {
		path := filepath.Join(dir, "store", storepack.FileName(first+i))
		slot := index.Slot{{Leaf: 1, Loc: index.Loc{Ref: storepack.Ref{Pack: first + i, At: 16, Len: 4000}}}}
		err = cmp.Or(os.WriteFile(path, nil, 0o600), os.Truncate(path, 8<<20), point.PutSlot(volume, uint64(i), new(index.Slot), nil, &slot))
	}

	if err != nil {
		return err
	}

	return point.Commit(&index.Point{
		Point:   commit.Point(),
		Number:  1,
		Commit:  commit.Encode(),
		Volumes: []index.Volume{{ID: ident.VolumeID{UUID: ident.NewUUID()}, Number: volume, Size: 1 << 40}},
	})
}
