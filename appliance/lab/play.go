package lab

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
)

// cost is the cost of packaging one epoch.
type cost struct {
	host, wire int64
	raw        int64         // incompressible part of wire
	work       time.Duration // processor time of one core
}

// allScenes returns all scenes, plus one that mixes several in an epoch.
func allScenes() []scene {
	return append(scenes[:len(scenes):len(scenes)], scene{mixed, playMixed})
}

// play runs the scenes in list for the given number of rounds, on a volume generated from seed. It
// packages each scene as one epoch and passes the cost to seen.
func play(ctx context.Context, seed uint64, list []scene, rounds int, opt codec.Options, seen func(scene string, c cost)) error {
	runtime.LockOSThread() // so that threadTime measures only this goroutine
	defer runtime.UnlockOSThread()

	s := newStage(seed)
	e := codec.NewEncoder(opt)

	ch := []codec.VolumeChange{{
		Volume: ident.VolumeID{UUID: ident.UUID{1}},
		Size:   diskBytes,
		Old:    memory(s.old),
		New:    memory(s.new),
	}}

	if err := e.Prepare(ctx, ch); err != nil {
		return err
	}

	for round := range rounds {
		for i, sc := range list {
			sc.play(s, rand.New(rand.NewPCG(seed, uint64(round*100+i))))
			ch[0].Extents = s.seal()
			c := cost{}
			for _, x := range ch[0].Extents {
				c.host += x.Len
			}

			begin := threadTime()
			sum, err := e.Encode(ctx, ch, func(p pack.Pack) error { c.wire += int64(len(p.Bytes)); return nil })
			if err != nil {
				return fmt.Errorf("scene %s: %w", sc.name, err)
			}

			e.Accept()
			c.work = threadTime() - begin
			for class := range sum.Volumes[0].Encodings {
				c.raw += int64(sum.Volumes[0].Encodings[class][codec.EncodedRaw].Wire)
			}

			s.next()
			seen(sc.name, c)
		}
	}

	return nil
}

// judgeTimes is how often each workload is timed. The minimum counts, because other load can only
// add time.
const judgeTimes = 2

// sceneCosts holds the cost of each scene under one strategy, in the order of execution.
type sceneCosts struct {
	names []string
	costs []cost
}

// play runs all scenes once more and keeps the lowest processor time of each.
func (j *sceneCosts) play(ctx context.Context, seeds, rounds int, opt codec.Options) error {
	n := 0
	for seed := range seeds {
		err := play(ctx, uint64(judgeSeed+seed), allScenes(), rounds, opt, func(scene string, c cost) {
			if n == len(j.costs) {
				j.names, j.costs = append(j.names, scene), append(j.costs, c)
			}
			j.costs[n].work = min(j.costs[n].work, c.work)
			n++
		})
		if err != nil {
			return err
		}
	}

	return nil
}

// threadTime is the processor time of this thread.
func threadTime() time.Duration {
	var t unix.Timespec
	if unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) != nil {
		return 0
	}
	return time.Duration(t.Nano())
}
