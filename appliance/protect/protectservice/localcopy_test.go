package protectservice

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/intercept"
)

func (r *rig) keep(mode string) error {
	return r.start(r.t.Context(), r.fake, api.ProtectionStart{ProtectionSettings: r.stored.Load().ProtectionSettings, LocalCopy: mode})
}

func TestLocalCopyIsEvictedAndRefilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := protected(t)
		end := r.commit()
		r.refuse("BeginWithoutCopy")
		r.fails(errRefused, r.keep(api.LocalCopyNone))
		r.restart()
		r.must(r.keep(api.LocalCopyNone))
		time.Sleep(time.Second)
		r.restart()
		r.fails(intercept.ErrNotKept, r.volume("a").ReadAt(make([]byte, 512), 0))
		r.fails(api.ErrInvalid, r.write(diskIn(r.begun(), "a"), filled(2, 512), 0))

		r.fake.used.Store(200 << 20)
		r.fails(api.ErrConflict, r.keep(api.LocalCopyFull))
		r.fake.used.Store(0)
		r.must(r.keep(api.LocalCopyFull))
		r.restart()
		time.Sleep(time.Second)
		r.expect(r.describe().LocalCopy == api.LocalCopyRefilling, "the copy counts as full before a round has read it")
		at := diskIn(r.begun(), "a")
		scheme := r.round.hashKey.Scheme()
		hashes, err := r.hashes(t.Context(), at, 0, chunk)
		r.must(err)
		r.expect(hashes[0] != 0 && hashes[0] != protect.ChunkHash(scheme, 0, filled(1, chunk)), "a comparison would not send the missing chunk")
		r.expect(r.sealed(r.written("a", 1), api.RoundSeal{}).End == end, "the refill is replicated")
		time.Sleep(time.Second)
		r.expect(r.describe().LocalCopy == api.LocalCopyFull && r.content("a")[chunk-1] == 1, "the copy is not full")
	})
}

func TestSkippedRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := protected(t)
		r.commit()
		time.Sleep(5 * time.Second)
		first := r.begun()
		r.sealed(first, api.RoundSeal{Skipped: true, Age: 1})
		r.restart()
		r.expect(r.PointAge(time.Now()) == time.Second, "the skipped round is no evidence")
		r.expect(r.begun().Disks[0].Since == first.Disks[0].Since, "the disk has lost its bitmap")
		fewer, err := r.beginWith(disksNamed("a"))
		r.expect(err == nil && !fewer.MaySkip, "the removal of a disk may be skipped")
		r.fails(api.ErrInvalid, errorOf(r.seal(r.written("a", 2).ID, api.RoundSeal{Skipped: true})))
		r.expect(!r.begun().MaySkip, "the round after an interrupted one may be skipped")
		r.sealed(r.begun(), api.RoundSeal{})
		time.Sleep(time.Minute)
		r.expect(!r.begun().MaySkip, "a due comparison may be skipped")
	})
}
