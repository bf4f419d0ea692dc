package protectservice

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group/disks"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

// cases are subtests by name.
type cases map[string]func(r *rig)

func (c cases) run(t *testing.T, setUp func(*testing.T) *rig) {
	for name, test := range c {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(setUp(t)) }) })
	}
}

func TestStartRefusals(t *testing.T) {
	create := func(r *rig, name, image string) {
		r.must(errorOf(r.path.CreateVolume(intercept.VolumeSpec{Name: name, Size: chunk, Adopt: image})))
	}

	all := cases{
		"without reuse": func(r *rig) {
			create(r, "web-a", "")
			r.fails(api.ErrConflict, r.protect(false))
			r.must(r.protect(true))
			r.expect(r.stored.Load().Rounds.PartialUpTo == 0, "half a round may replace the earlier copy at the provider")
		},
		"foreign volume": func(r *rig) {
			create(r, "db", "")
			r.fails(api.ErrConflict, r.protect(true))
		},
		"adopted image": func(r *rig) {
			r.must(errors.Join(r.fs.MkdirAll("/images"), durable.On(r.fs).Replace("/images/a", filled(1, chunk))))
			create(r, "web-a", "/images/a")
			r.fails(api.ErrConflict, r.protect(true))
		},
	}

	for _, method := range []string{"CheckReplicating", "BeginStart", "CheckFirstSync", "Reserve"} {
		all[method] = func(r *rig) {
			create(r, "web-a", "")
			r.refuse(method)
			r.fails(errRefused, r.protect(true))
		}
	}

	all.run(t, newRig)
}

func TestBeginRefusals(t *testing.T) {
	cases{
		"other machine": func(r *rig) {
			r.restart()
			r.fails(api.ErrConflict, errorOf(r.begin(r.t.Context(), r.fake, api.RoundBegin{Identity: "second", Disks: disksNamed("a", "b")})))
		},
		"invalid": func(r *rig) {
			for _, in := range []api.RoundBegin{
				{Disks: disksNamed("a")}, {Identity: "first", Disks: disksNamed("a"), Lease: 1e6}, {Identity: "first"},
				{Identity: "first", Disks: disksNamed("a", "a")}, {Identity: "first", Disks: disksNamed("a b")},
				{Identity: "first", Disks: []api.SourceDisk{{Name: "a", Size: 100, BlockSize: 512}}},
			} {
				r.fails(api.ErrInvalid, errorOf(r.begin(r.t.Context(), r.fake, in)))
				r.expect(r.volume("a") != nil, "an invalid round has deleted a volume")
			}
		},
		"read-only": func(r *rig) {
			r.refuse("CheckWritable")
			r.fails(errRefused, r.tryRound("a", "b"))
		},
		"name in use": func(r *rig) {
			r.refuse("CheckNameFree")
			r.fails(errRefused, r.tryRound("a", "b", "c"))
		},
		"stopped": func(r *rig) {
			r.must(r.stop())
			r.fails(api.ErrConflict, r.tryRound("a", "b"))
		},
		"closed": func(r *rig) {
			r.must(r.Stop())
			r.fails(api.ErrUnavailable, r.tryRound("a", "b"))
		},
		"promoted and taken back": func(r *rig) {
			r.refuse("Promoted")
			r.restart()
			r.fails(api.ErrConflict, r.tryRound("a", "b"))
		},
		"held": func(r *rig) {
			release, err := r.HoldSealed(r.t.Context())
			r.must(err)
			r.fails(api.ErrUnavailable, r.tryRound("a", "b"))
			release()
			r.begun()
		},
		"half-copied disk missing": func(r *rig) {
			r.written("b", 2)
			r.fails(api.ErrUnavailable, r.tryRound("a"))
			r.restart()
			r.fails(api.ErrUnavailable, r.tryRound("a"))
		},
		"returned disk missing": func(r *rig) {
			round, err := r.beginWith(disksNamed("a"))
			r.must(errors.Join(err, r.trySeal(round)))
			r.written("b", 2)
			r.fails(api.ErrUnavailable, r.tryRound("a"))
		},
	}.run(t, protected)
}

func TestRoundRefusals(t *testing.T) {
	cases{
		"replaced": func(r *rig) {
			old, _ := r.begun(), r.begun()
			r.fails(api.ErrConflict, r.write(diskIn(old, "a"), []byte{2}, 0))
			r.fails(api.ErrConflict, r.trySeal(old))
		},
		"expired": func(r *rig) {
			round := r.written("a", 2)
			time.Sleep(leaseDefault + time.Second)
			r.fails(api.ErrConflict, r.trySeal(round))
		},
		"invalid": func(r *rig) {
			round := r.begun()
			r.fails(api.ErrInvalid, r.write(diskIn(round, "a"), []byte{2}, diskBytes))
			r.fails(api.ErrTooLarge, r.write(diskIn(round, "a"), make([]byte, api.RoundWriteMax+1), 0))
			r.fails(api.ErrNotFound, r.zero(diskIn(round, "c"), 0, 1))
			r.fails(api.ErrInvalid, errorOf(r.hashes(r.t.Context(), diskIn(round, "b"), 512, chunk)))
		},
		"failed write": func(r *rig) {
			round := r.begun()
			r.path.Fence(errRefused)
			r.fails(errRefused, r.write(diskIn(round, "a"), []byte{2}, 0))
			r.fails(errRefused, r.trySeal(round))
		},
		"promoted": func(r *rig) {
			round := r.written("a", 2)
			r.refuse("Promoted")
			r.fails(api.ErrConflict, r.trySeal(round))
		},
		"deleted volume": func(r *rig) {
			round := r.written("a", 2)
			r.must(r.path.DeleteVolume("web-b"))
			r.fails(api.ErrConflict, r.trySeal(round))
		},
		"definition not stored": func(r *rig) {
			r.refuse("SetMachine")
			r.fails(errRefused, errorOf(r.seal(r.begun().ID, api.RoundSeal{Machine: &api.MachineDefinition{}})))
		},
		"cutover": func(r *rig) {
			r.refuse("CutoverRunning")
			r.fails(api.ErrConflict, r.stop())
			r.fails(api.ErrConflict, r.pause(api.ProtectionPause{Seconds: 60}))
			r.fails(api.ErrConflict, errorOf(r.beginWith([]api.SourceDisk{{Name: "a", Size: chunk, BlockSize: 512}})))
		},
	}.run(t, protected)
}

func TestStandbyRefusals(t *testing.T) {
	standby := api.ProtectionStandby{Directory: "/standby"}
	notAgain := func(r *rig) {
		r.must(r.setStandby(standby))
		synctest.Wait()
		r.restart()
		synctest.Wait()
		r.expect(r.fake.added.Load() == 0, "a file that was detached or refused is taken later")
	}

	cases{
		"in use": func(r *rig) {
			r.refuse("CheckStandbyPlace")
			r.fails(disks.ErrRefused, r.setStandby(standby))
		},
		"detached": notAgain,
		"refused":  func(r *rig) { r.refuse("AddStandbyDisk"); notAgain(r) },
		"promoted": func(r *rig) {
			r.must(r.change(func(rec *record) { rec.Standby, rec.Ended = &standby, api.ProtectionPromoted }))
			synctest.Wait()
			r.expect(r.fake.added.Load() == 0, "a promoted copy got a standby disk")
		},
	}.run(t, protected)
}

func TestHalfRoundStaysHidden(t *testing.T) {
	hidden := func(change func(r *rig)) func(*rig) {
		return func(r *rig) {
			before := r.commit()
			change(r)
			time.Sleep(time.Second)
			r.expect(r.commit() == before, "part of a round was committed")
		}
	}

	cases{
		"write":    hidden(func(r *rig) { r.written("a", 2) }),
		"zero":     hidden(func(r *rig) { r.must(r.zero(diskIn(r.begun(), "a"), 0, chunk)) }),
		"new disk": hidden(func(r *rig) { r.must(r.tryRound("a", "b", "c")) }),
		"restart":  hidden(func(r *rig) { r.written("a", 2); r.restart() }),
		"stop":     hidden(func(r *rig) { r.written("a", 2); r.must(r.stop()) }),
		"lost record": func(r *rig) {
			r.must(checksFile(r.dir).Remove(durable.Files{})) // as release 0.3.0 left the directory
			r.restart()
			r.written("a", 2)
			r.close()
			r.must(recordFile(r.dir).Remove(durable.Files{}))
			r.expect(r.open(intercept.Open) != nil, "the group opens as an ordinary one")
		},
		"hosts": func(r *rig) {
			for range 2 {
				_, reserved := r.fake.reserved.Load(r.volume("a").ID().UUID)
				r.expect(reserved, "a host can attach the volume")
				r.restart()
			}
		},
		"other operations": func(r *rig) {
			r.must(r.stop())
			r.expect(slices.ContainsFunc(r.unfinished(), func(op gate.Op) bool { return op.Kind == gate.MachineCopy }), "the copy can be reverted or moved")
		},
		"hold": func(r *rig) {
			r.begun()
			r.fails(api.ErrUnavailable, errorOf(r.HoldSealed(r.t.Context())))
			r.must(r.abort(r.written("a", 2).ID, api.RoundAbort{}))
			r.fails(api.ErrUnavailable, errorOf(r.HoldSealed(r.t.Context())))
		},
	}.run(t, protected)
}

// A round may send only changes if the copy provably descends from the round that it names.
func TestSince(t *testing.T) {
	compares := func(event func(r *rig)) func(*rig) {
		return func(r *rig) {
			event(r)
			r.expect(r.begun().Disks[0].Since == "", "the disk is not compared")
		}
	}

	resized := func(size int64) func(*rig) {
		return func(r *rig) {
			before, disks := r.commit(), disksNamed("a", "b")
			disks[0].Size = size
			round, err := r.beginWith(disks)
			r.must(err)
			r.expect(round.Disks[0].Since == "" && round.Disks[1].Since != "", "not exactly the resized disk is compared")
			r.expect(r.commit() == before, "the volume's change was committed before its content")
			r.expect(r.sealed(round, api.RoundSeal{}).End == r.commit() && r.volume("a").Size() == size, "the resized disk has no point")
		}
	}

	cases{
		"interrupted comparison": compares(func(r *rig) {
			r.must(errorOf(r.hashes(r.t.Context(), diskIn(r.begun(), "a"), 0, chunk)))
			r.restart()
		}),
		"started again":  compares(func(r *rig) { r.must(errors.Join(r.stop(), r.protect(false))) }),
		"deleted volume": compares(func(r *rig) { r.must(r.path.DeleteVolume("web-a")) }),
		"lost log": compares(func(r *rig) {
			earlier := r.fs.IfPowerLost()
			r.sealed(r.written("a", 2), api.RoundSeal{})
			r.fs = earlier
			r.restart()
		}),
		"grown":  resized(2 * diskBytes),
		"shrunk": resized(chunk),
		"interrupted check": func(r *rig) {
			r.must(errorOf(r.hashes(r.t.Context(), api.RoundDiskName{
				Round: r.begun().ID,
				Disk:  "a",
				Check: true,
				Keyed: true,
			}, 0, chunk)))
			r.expect(r.begun().Disks[0].Since != "", "a check has cost a comparison")
		},
	}.run(t, protected)
}

func TestFirstCopy(t *testing.T) {
	cases{
		"lost log": func(r *rig) {
			r.must(r.protect(false))
			earlier := r.fs.IfPowerLost()
			r.sealed(r.written("a", 1), api.RoundSeal{})
			r.fs = earlier
			r.restart()
			for b := range byte(10) {
				r.written("a", b)
			}
			r.expect(r.commit() > 0 && r.InFirstCopy(), "the first copy is not sent, or its first part counts as a point")
		},
		"too large": func(r *rig) {
			r.must(r.protect(false))
			r.fails(target.ErrNoSpace, errorOf(r.begin(r.t.Context(), r.fake, api.RoundBegin{
				Identity:  "first",
				Disks:     disksNamed("a"),
				Allocated: 201 << 20,
			})))
		},
		"reserve": func(r *rig) {
			r.must(r.protect(false))
			round := r.written("a", 1)
			r.fake.used.Store(200 << 20)
			r.must(r.write(diskIn(round, "a"), filled(2, chunk), 0))
			r.fails(target.ErrNoSpace, r.write(diskIn(round, "b"), filled(2, chunk), 0))
			r.fails(target.ErrNoSpace, r.trySeal(round))
			r.fails(target.ErrNoSpace, r.tryRound("a", "b"))
			r.fake.used.Store(0)
			r.must(r.trySeal(r.written("b", 2)))
		},
	}.run(t, newRig)
}

func TestRequests(t *testing.T) {
	inBackground := func(call func() (func(), error)) chan error {
		done := make(chan error, 1)
		go func() { done <- errorOf(call()) }()
		synctest.Wait()
		return done
	}

	cases{
		"snapshot": func(r *rig) {
			earlier := r.begun()
			done := inBackground(func() (func(), error) { return r.HoldNewRound(r.t.Context()) })
			before := r.sealed(earlier, api.RoundSeal{})
			r.expect(r.sealed(r.begun(), api.RoundSeal{}).End > before.End, "a requested round has no point of its own")
			r.must(<-done)
			r.fails(api.ErrUnavailable, r.tryRound("a", "b"))
		},
		"last round": func(r *rig) {
			done := inBackground(func() (func(), error) { return r.Quiesce(r.t.Context()) })
			r.must(r.trySeal(r.begun()))
			orders, _ := r.orders()
			r.expect(orders.Quiesce && orders.Request != "", "a round of the running machine counts as its last one")
			round, err := r.begin(r.t.Context(), r.fake, api.RoundBegin{
				Identity: "first",
				Disks:    disksNamed("a", "b"),
				Request:  orders.Request,
			})
			r.must(errors.Join(err, r.abort(round.ID, api.RoundAbort{})))
			r.fails(api.ErrUnavailable, <-done)
		},
		"machine may be elsewhere": func(r *rig) {
			done := inBackground(func() (func(), error) { return r.Quiesce(r.t.Context()) })
			orders, _ := r.orders()
			round, err := r.begin(r.t.Context(), r.fake, api.RoundBegin{
				Identity: "first",
				Disks:    disksNamed("a", "b"),
				Request:  orders.Request,
			})
			r.must(err)
			r.sealed(round, api.RoundSeal{ShutOff: true, Doubt: "it may have moved"})
			r.fails(api.ErrUnavailable, <-done)
			r.commit()
			p := r.describe()
			r.expect(p.State == api.ProtectionShutOff && p.Reason == "it may have moved" && len(p.Problems()) == 0, "the machine is "+p.StateText())
		},
		"no protector": func(r *rig) { r.fails(api.ErrUnavailable, r.CatchUp(r.t.Context())) },
	}.run(t, protected)
}

func TestUnchangedData(t *testing.T) {
	seed := testenv.Seed(t)
	cases{
		"blocks": func(r *rig) {
			rng, at, want := rand.New(rand.NewPCG(seed, 0)), diskIn(r.begun(), "a"), r.content("a")
			for range 100 {
				off, n, before := rng.IntN(diskBytes/2), 1+rng.IntN(diskBytes/2), r.volume("a").Stats().Writes.Bytes
				for _, i := range []int{0, rng.IntN(n), n - 1} {
					want[off+i]++
				}
				r.must(r.write(at, want[off:off+n], int64(off)))
				r.expect(r.volume("a").Stats().Writes.Bytes-before <= 3*4096, "unchanged blocks were logged")
				r.expect(bytes.Equal(r.content("a"), want), "a changed block was dropped")
			}
		},
		"damaged block": func(r *rig) {
			r.damage(1)
			damaged := make([]byte, chunk)
			r.expect(r.volume("a").Inspect(damaged, 0) != nil, "the volume is not damaged")
			at := diskIn(r.begun(), "a")
			scheme := r.round.hashKey.Scheme()
			hashes, err := r.hashes(r.t.Context(), at, 0, chunk)
			r.expect(err == nil && hashes[0] != protect.ChunkHash(scheme, 0, damaged), "a comparison can skip the damaged chunk")
			r.must(r.write(diskIn(r.begun(), "a"), damaged, 0)) // even what a failed read leaves in its buffer
			r.expect(bytes.HasPrefix(r.content("a"), damaged), "the block was not replaced")
		},
		"shut off": func(r *rig) {
			off := api.RoundSeal{ShutOff: true, Machine: &api.MachineDefinition{}}
			before := r.commit()
			end := r.sealed(r.begun(), off).End
			r.expect(end > before, "a new definition has no point")

			for range 12 {
				time.Sleep(time.Minute)
				round := r.written("a", 1)
				r.must(r.zero(diskIn(round, "b"), 0, chunk))
				r.expect(r.sealed(round, off).End == end && r.commit() == end, "an identical point was added")
			}

			p := r.describe()
			r.expect(p.State == api.ProtectionShutOff && !p.Overdue && len(p.Problems()) == 0, "the machine is "+p.StateText())
		},
		"shut off long ago": func(r *rig) {
			r.commit()
			time.Sleep(2 * time.Hour)
			r.sealed(r.written("a", 2), api.RoundSeal{ShutOff: true, Age: 3600})
			e, err := r.path.Next(r.t.Context())
			r.must(err)
			defer e.Release()
			r.expect(time.Since(e.SealedAt()) >= time.Hour, "an old state has a new time")
		},
		"interrupted round": func(r *rig) {
			before := r.commit()
			r.written("a", 2)
			r.expect(r.sealed(r.written("a", 2), api.RoundSeal{}).End > before, "the writes of the interrupted round have no point")
		},
		"crash after the seal": func(r *rig) {
			before := r.stored.Load()
			end := r.sealed(r.written("a", 2), api.RoundSeal{}).End
			r.must(writeRecord(r.home, before))
			r.restart()
			r.expect(r.sealed(r.written("a", 2), api.RoundSeal{}).End >= end, "an older point is said to show the round")
		},
	}.run(t, protected)
}
