package main

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/replica"
)

const (
	editPoints    = 12
	editsPerPoint = 2730
	editBytes     = 16
)

// writeEditedImages writes an image of hexadecimal text, and one more after each series of edits to
// distinct blocks.
func writeEditedImages(dir string, mib int) (paths []string, _ error) {
	source := rand.NewChaCha8([32]byte{})
	rng, random := rand.New(source), make([]byte, mib<<19)
	_, _ = source.Read(random) // it cannot fail

	content := hex.AppendEncode(nil, random)
	for point := range editPoints + 1 {
		paths = append(paths, filepath.Join(dir, fmt.Sprint(point, ".img")))
		if err := os.WriteFile(paths[point], content, 0o600); err != nil {
			return nil, err
		}
		blocks := rng.Perm(len(content) / leaf.BlockSize)
		for _, block := range blocks[:min(len(blocks), editsPerPoint)] {
			_, _ = source.Read(content[block*leaf.BlockSize+rng.IntN(leaf.BlockSize-editBytes):][:editBytes])
		}
	}

	return paths, nil
}

// coldStore describes a store after its cold pass. The sizes are in bytes.
type coldStore struct {
	packs, index, rewritten int64
	pass                    time.Duration // processor time
}

// measureHistory prints what the images after the first add to the store, and to the repositories
// of the peers.
func measureHistory(ctx context.Context, dir string, paths []string, withPeers bool) (err error) {
	n, err := newNode(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.opt.Packs.Close()) }()

	g := n.newGroup()
	before, err := g.addCold(ctx, paths[:1])
	if err != nil {
		return err
	}

	oldest := g.head
	after, err := g.addCold(ctx, paths[1:])
	if err != nil {
		return err
	}

	fmt.Printf("history: %d bytes of packs, %d of index\n", after.packs-before.packs, after.index-before.index)
	fmt.Printf("cold pass: %d bytes rewritten in %.2f processor seconds\n", after.rewritten, after.pass.Seconds())
	err = errors.Join(n.timeReads("newest", g.head), n.timeReads("oldest", oldest), n.with(never, n.compare))
	if err != nil || !withPeers {
		return err
	}

	first, err := backUp(ctx, dir, paths, 0, 1)
	if err != nil {
		return err
	}

	all, err := backUp(ctx, dir, paths, 1, len(paths))
	if err == nil {
		fmt.Printf("history: %d bytes with restic, %d with borg\n", all.restic-first.restic, all.borg-first.borg)
	}
	return err
}

// addCold adds images as points, and lets their packs become cold.
func (g *group) addCold(ctx context.Context, paths []string) (s coldStore, _ error) {
	n := g.node
	if err := n.with(never, func(set *replica.Set) error { return g.ingest(ctx, set, paths) }); err != nil {
		return s, err
	}

	passErr := n.with(time.Second, func(set *replica.Set) error {
		began := processorTime()
		err := awaitIdle(ctx)
		s.pass, s.rewritten = processorTime()-began, set.Usage().RewrittenBytes
		return err
	})

	flushErr := n.with(never, func(*replica.Set) error { return awaitIdle(ctx) }) // opening moves the index's log into its tables
	var packsErr, indexErr error
	s.packs, packsErr = treeBytes(n.opt.Dir + "/store")
	s.index, indexErr = treeBytes(n.opt.Dir + "/index")
	return s, errors.Join(passErr, flushErr, packsErr, indexErr)
}

// timeReads prints the median processor time for reading a whole point from a store that has just
// been opened.
func (n *node) timeReads(name string, p ident.Point) error {
	times, buf := make([]time.Duration, 5), make([]byte, 1<<20)
	for i := range times {
		err := n.with(never, func(set *replica.Set) error {
			r, err := set.Point(p)
			if err != nil {
				return err
			}
			v, began := r.Volumes()[0], processorTime()
			for off := int64(0); off < v.Size && err == nil; off += int64(len(buf)) {
				err = r.ReadAt(v.Volume, buf[:min(int64(len(buf)), v.Size-off)], off)
			}
			times[i] = processorTime() - began
			return err
		})
		if err != nil {
			return err
		}
	}

	slices.Sort(times)
	fmt.Printf("reading the %s point: %.3f processor seconds\n", name, times[len(times)/2].Seconds())
	return nil
}
