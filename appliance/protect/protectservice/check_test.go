package protectservice

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/tests/testenv"
)

// Every chunk is checked within the period, and the coverage never claims a later time than the
// true one.
func TestRotation(t *testing.T) {
	rng := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	for range 200 {
		size, now := 512*(1+rng.Int64N(1<<rng.IntN(18))), time.Unix(0, 0)
		p := pace{period: time.Duration(1+rng.IntN(300)) * time.Minute, interval: time.Minute}
		c, checked := covered(ident.UUID{}, size, now), make([]int64, alignChunk(size)/chunk)
		for range 3 * p.period / p.interval {
			now = now.Add(p.interval)
			for i, at := range checked {
				if now.Unix()-at > int64(p.period/time.Second) || at < c.Spans[0].At.Unix() || len(c.Spans) > 3*spansPerDisk {
					t.Fatalf("%d bytes, %v: at %d, chunk %d was last checked at %d; %+v", size, p.period, now.Unix(), i, at, c)
				}
			}

			r := c.due(now, p)
			for off := r.Off; off < r.Off+r.Len; off += chunk {
				checked[off/chunk] = now.Unix()
			}

			if r.Len == size {
				c = covered(c.Volume, size, now)
			} else if r.Len > 0 {
				c = c.advance(r.Len, now, p)
			}
		}
	}
}

func TestUntrackedChange(t *testing.T) {
	cases{
		"rotation across restarts": func(r *rig) {
			s, good := newBlindSource(), time.Now()
			time.Sleep(time.Second)
			stop := r.run(s, false)
			r.expect(r.verify().Equal, "the machine differs from the start")
			wrong := time.Now()
			s.change(0, diskBytes-1)

			for i := range 20 { // one period
				r.expect(i > 8 || s.compared.Load() == 0, "a round has checked far more than its slice")
				stop()
				time.Sleep(29 * time.Second)
				r.restart()
				stop = r.run(s, false)
			}

			r.equals(s)
			p := r.describe()
			r.expect(s.compared.Load() == 2 && len(p.Warnings) == 1 && p.Compared.After(wrong), "not all disks were compared, or there is no alert")
			r.expect(!api.IsSuspect(r.Suspect(), good) && api.IsSuspect(r.Suspect(), p.Suspect[0].Found.Add(-time.Minute)) && api.IsSuspect(r.Suspect(), wrong) && !api.IsSuspect(r.Suspect(), p.Last.Moment), "the wrong points are marked")
		},
		"verify": func(r *rig) {
			s := newBlindSource()
			r.run(s, false)
			s.change(1, 9*chunk)
			got := r.verify()
			r.expect(!got.Equal && got.Error == "" && got.Suspect.Disk == "b" && got.Suspect.Off == 9*chunk, "the difference is not reported")
			r.equals(s)
			r.expect(len(r.describe().Warnings) == 1 && r.verify().Equal && len(r.describe().Warnings) == 0, "the alert does not last until a verification succeeds")
		},
		"verify without a protector": func(r *rig) { r.expect(!r.verify().Equal, "silence counts as evidence") },
		"upgrade": func(r *rig) {
			r.must(checksFile(r.dir).Remove(durable.Files{}))
			r.restart()
			s := newBlindSource()
			s.change(1, diskBytes-1)
			r.run(s, false)
			r.equals(s)
			r.expect(api.IsSuspect(r.Suspect(), time.Unix(1, 0)), "the points from before the upgrade are not marked")
		},
		"old protector": func(r *rig) {
			s, before := newBlindSource(), r.describe().Compared
			s.change(0, 0)
			r.run(s, true)
			time.Sleep(12 * time.Minute)
			r.expect(r.describe().Compared.Equal(before), "checks that were never made count")
			r.must(r.PrepareCutover(r.t.Context(), quiet))
			r.equals(s)
		},
		"cutover": func(r *rig) {
			s := newBlindSource()
			r.run(s, false)
			s.change(1, diskBytes-1)
			r.must(r.PrepareCutover(r.t.Context(), quiet))
			r.equals(s)
			time.Sleep(25 * time.Second)
			r.must(errorOf(r.Quiesce(r.t.Context())))
			r.expect(s.last.Load() == 0, "the stopped machine had to wait for a check")
		},
		"cutover of a busy machine": func(r *rig) {
			s := newBlindSource()
			s.busy.Store(true)
			r.run(s, false)
			r.must(r.PrepareCutover(r.t.Context(), quiet))
			s.busy.Store(false)
			r.must(errorOf(r.Quiesce(r.t.Context())))
			r.expect(s.last.Load() == 0, "the stopped machine had to wait for a check")
		},
		"rollback of a machine that stays busy": func(r *rig) {
			s := newBlindSource()
			s.busy.Store(true)
			r.run(s, false)
			r.must(r.PrepareCutover(r.t.Context(), quiet))

			ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
			defer cancel()
			resume, err := r.Quiesce(ctx)
			r.expect(err != nil && s.inLast.Load(), "the last round waits for one that cannot end")

			resume()
			time.Sleep(time.Minute)
			r.expect(!s.inLast.Load(), "the last round continues after the rollback")
		},
		"busy old protector": func(r *rig) {
			s := newBlindSource()
			s.busy.Store(true)
			r.run(s, true)
			r.expect(!r.verify().Equal, "a check that was never made counts")
		},
		"cutover after a failed round": func(r *rig) {
			s := newBlindSource()
			s.broken.Store(true)
			s.change(1, diskBytes-1)
			r.run(s, false)
			r.must(r.PrepareCutover(r.t.Context(), quiet))
			r.must(errorOf(r.Quiesce(r.t.Context())))
			r.equals(s)
		},
	}.run(t, protected)
}

func TestLostBlockIsReadAgain(t *testing.T) {
	repaired := func(old bool, compared int64, lose func(r *rig)) func(*rig) {
		return func(r *rig) {
			s := newBlindSource()
			lose(r)
			r.run(s, old)
			time.Sleep(time.Minute)
			r.equals(s)
			r.expect(s.compared.Load() == compared && len(r.describe().Suspect) == 0, "the loss has cost a comparison, or counts as an untracked change")
		}
	}

	known := func(r *rig) {
		r.damage(1)
		r.expect(r.volume("a").ReadAt(make([]byte, chunk), 0) != nil, "the volume is not damaged")
	}

	cases{
		"known":            repaired(false, 0, known),
		"old protector":    repaired(true, 1, known),
		"found by a check": repaired(false, 1, func(r *rig) { r.damage(1) }),
		"poison": repaired(false, 1, func(r *rig) {
			p := make([]byte, 4096)
			poison.Fill(r.volume("a").ID(), p)
			r.must(r.volume("a").WriteAt(p, 4096, false))
		}),
	}.run(t, protected)
}

func TestPause(t *testing.T) {
	cases{
		"during a round": func(r *rig) {
			s := newBlindSource()
			s.busy.Store(true)
			stop := r.run(s, false)
			r.must(r.pause(api.ProtectionPause{Seconds: 120}))
			r.must(r.awaitRelease(r.t.Context()))
			r.expect(s.released.Load(), "the pause was confirmed before the machine was released")
			stop()
			r.restart()
			r.commit()
			s.busy.Store(false)
			r.run(s, false)
			r.fails(api.ErrConflict, r.tryRound("a", "b"))
			r.fails(api.ErrConflict, r.PrepareCutover(r.t.Context(), quiet))
			time.Sleep(time.Minute)
			r.expect(s.released.Load() && r.describe().State == api.ProtectionPaused, "the pause has not lasted")
			time.Sleep(time.Minute)
			r.expect(!s.released.Load() && r.describe().State == api.ProtectionActive, "the rounds have not resumed")
		},
		"unconfirmed": func(r *rig) {
			r.must(r.pause(api.ProtectionPause{Seconds: 3600}))
			r.fails(api.ErrUnavailable, r.awaitRelease(r.t.Context()))
			r.must(r.pause(api.ProtectionPause{}))
			r.begun()
		},
	}.run(t, protected)
}
