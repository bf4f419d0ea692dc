package protectservice

import (
	"bytes"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestDiskDisappearsAfterInterruptedRound(t *testing.T) {
	// interrupt grows and overwrites disk a, and returns its sealed content.
	interrupt := func(r *rig) []byte {
		sealed, disks := r.content("a"), disksNamed("a", "b")
		r.fake.committed.Store("web-a", sealed)
		disks[0].Size *= 2
		round, err := r.beginWith(disks)
		r.must(err)
		r.must(r.write(diskIn(round, "a"), filled(2, diskBytes), 4096))
		return sealed
	}

	cases{
		"restored": func(r *rig) {
			before, want := r.commit(), append(interrupt(r), make([]byte, diskBytes)...)
			round, err := r.beginWith(disksNamed("b"))
			r.must(err)
			r.expect(bytes.Equal(r.content("a"), want), "the volume does not have its sealed content")
			r.expect(r.commit() == before, "part of a round was committed")
			r.must(r.trySeal(round))
		},
		"provider fails": func(r *rig) {
			r.commit()
			interrupt(r)
			r.refuse("CommittedVolume")
			r.fails(api.ErrConflict, r.tryRound("b"))
			r.must(r.path.DeleteVolume("web-a"))
			r.must(r.tryRound("b"))
		},
		"back while the provider is behind": func(r *rig) {
			r.written("a", 2)
			r.fails(api.ErrUnavailable, r.tryRound("b"))
			r.expect(r.begun().Disks[0].Since == "", "the disk is not compared")
		},
		"never sealed": func(r *rig) {
			r.commit()
			r.must(r.tryRound("a", "b", "c"))
			r.begun()
			r.expect(r.volume("c") == nil, "an incomplete volume stays")
		},
	}.run(t, protected)
}
