package intercept

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/firstsync"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
)

// TestAhead keeps two epochs in flight during an initial sync while a host writes and the log
// overflows. Then the epochs are returned or power is lost. Each epoch must start from the previous
// one's state, and in the end the provider has everything.
func TestAhead(t *testing.T) {
	for seed := range uint64(3) {
		rng, fs := rand.New(rand.NewPCG(seed, 1)), vfstest.NewMem(seed)
		image := fill(9, 9*firstsync.UnitBytesMin)
		putImage(t, fs, image)
		opt := scenarioOptions(fs)
		opt.SpaceWait = time.Minute

		g, err := Create(scenarioDir, opt)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := g.CreateVolume(VolumeSpec{Name: "v", BlockSize: 512, Adopt: imagePath}); err != nil {
			t.Fatal(err)
		}

		write := func(times int) {
			for range times {
				p, off := fill(byte(rng.Uint32()), 6000), rng.IntN(len(image)-6000)
				mustWrite(t, volume(t, g, "v"), int64(off), p)
				copy(image[off:], p)
			}
			if err := g.log.Sync(seal(t, g, "")); err != nil {
				t.Fatal(err)
			}
		}

		f, e, promoted := &follower{t: t, content: map[string][]byte{}}, next(t, g), 0
		for round := range uint64(14) {
			write(2)
			ahead, err := g.NextAfter(t.Context(), e)
			if err != nil || ahead != nil && !errors.Is(g.Promote(ahead), ErrArgument) {
				t.Fatalf("seed %d, round %d: an epoch is handed out before the commit of the one before, or: %v", seed, round, err)
			}
			if round%5 == seed {
				write(80) // more than the log holds
			}

			switch {
			case round == 6:
				fs.PowerOff()
				_ = g.Close() // fails without power
				opt.FS, ahead = fs.AfterPowerLoss(), nil
				if g, err = Open(scenarioDir, opt); err != nil {
					t.Fatal(err)
				}
			case round%8 == 2 && ahead != nil:
				g.Requeue(ahead)
				g.Requeue(e)
				ahead = nil
			default:
				f.take(e)
				commit(t, g, e)
			}

			if e = ahead; e == nil {
				e = next(t, g)
			} else if promoted++; g.Promote(e) != nil {
				t.Fatalf("seed %d, round %d: the epoch ahead is not handed out", seed, round)
			}
		}

		f.take(e)
		commit(t, g, e)
		write(1)

		for last := seal(t, g, ""); e.end < last; { // an epoch that is being destaged is not merged with later ones
			e = next(t, g)
			f.take(e)
			commit(t, g, e)
		}

		if same(t, "the provider", f.content["v"], image); promoted == 0 {
			t.Errorf("seed %d: no epoch was taken ahead", seed)
		}

		closeGroup(t, g)
	}
}
