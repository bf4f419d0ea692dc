package replicate

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// A restore gives up unreadable points, or a volume in its first sync, only by force or as it was
// decided for that newest point.
func TestPlannedMoveLosesNothing(t *testing.T) {
	self, timeline := ident.NewUUID(), ident.Timeline{UUID: ident.NewUUID()}
	earlier, newest := ident.Point{Timeline: timeline, End: 10}, ident.Point{Timeline: timeline, End: 20}
	whole, partial := chain.VolumeState{Name: "old"}, chain.VolumeState{Name: "new", Partial: true}
	damaged := Head{
		Point:    newest,
		Volumes:  []chain.VolumeState{whole},
		Readable: RetainedPoint{earlier, []chain.VolumeState{whole}},
	}

	stalled := damaged
	stalled.Stall = "the provider's disk is full"
	taken := stalled
	taken.Gateway = self

	for name, c := range map[string]struct {
		head    Head
		planned error
		from    ident.Point // if the loss is accepted; zero: it is refused even then
	}{
		"readable":         {Head{Point: newest, Volumes: []chain.VolumeState{whole}}, nil, newest},
		"damaged":          {damaged, ErrUnreadable, earlier},
		"stalled":          {stalled, ErrUnreadable, earlier},
		"already taken":    {taken, rpc.ErrStalled, earlier},
		"first sync":       {Head{Point: newest, Volumes: []chain.VolumeState{whole, partial}}, chain.ErrPartial, newest},
		"only first syncs": {Head{Point: newest, Volumes: []chain.VolumeState{partial}}, chain.ErrPartial, ident.Point{}},
	} {
		for _, opt := range []RestoreOptions{{Gateway: self}, {Gateway: self, LossAccepted: earlier}} {
			if _, err := opt.chooseStart(c.head); !errors.Is(err, c.planned) {
				t.Errorf("%s, loss accepted at %d: %v, want %v", name, opt.LossAccepted.End, err, c.planned)
			}
		}

		for _, opt := range []RestoreOptions{{Gateway: self, Force: true}, {Gateway: self, LossAccepted: newest}} {
			start, err := opt.chooseStart(c.head)
			if (err != nil) != c.from.IsZero() {
				t.Errorf("%s, force %v: %v", name, opt.Force, err)
			}
			if err != nil {
				continue
			}

			var f Filled
			start.noteLoss(&f)
			reported := !f.Unreadable.IsZero() || len(f.LeftOut) > 0
			if start.point != c.from || len(start.volumes) != 1 || reported != (c.planned != nil) {
				t.Errorf("%s, force %v: starts from %+v, and reports %+v", name, opt.Force, start, f)
			}
		}
	}
}
