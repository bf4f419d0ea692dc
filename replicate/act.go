package replicate

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/rpc"
)

// Act is an operator's decision about a group that the gateway is not allowed to resume on its own.
type Act string

const (
	None      Act = ""          // nothing was decided
	Takeover  Act = "takeover"  // take the group from the gateway that owns it; the histories must be the same
	Overwrite Act = "overwrite" // take the group and make this gateway's content the next point, whatever the head contains
	// Restored is a takeover by a gateway that Restore has just filled from the head.
	Restored Act = "restored"
)

// overwrittenHead describes the provider's head that is being overwritten with the gateway's
// content.
type overwrittenHead struct {
	head    ident.Point
	volumes []chain.VolumeState
}

// errOverwritePartial means that an overwrite needs the whole content of a volume whose first sync
// is not complete.
var errOverwritePartial = fmt.Errorf("the cluster's content cannot be overwritten: %w", chain.ErrPartial)

// CheckNotShrunk returns an error if a volume of group is smaller than in head, the volumes of the
// cluster's newest point. An overwrite is then impossible, because a volume cannot shrink from one
// point to the next. The error wraps rpc.ErrHistory.
func CheckNotShrunk(group *intercept.Group, head []chain.VolumeState) error {
	for _, there := range head {
		for _, v := range group.Volumes() {
			if there.Volume == v.ID() && there.Size > v.Size() {
				return grownError{v.Name(), there.Size, v.Size()}
			}
		}
		for _, v := range group.HiddenVolumes() { // points include them too
			if there.Volume == v.ID && there.Size > v.Size {
				return grownError{v.Name, there.Size, v.Size}
			}
		}
	}

	return nil
}

// grownError describes a volume that is larger in the cluster than at the gateway.
type grownError struct {
	volume      string
	there, here int64 // sizes in bytes
}

func (e grownError) Error() string {
	return fmt.Sprintf("volume %s has grown to %d bytes in the cluster, and has %d here; an overwrite cannot shrink it", e.volume, e.there, e.here)
}

func (grownError) Unwrap() error { return rpc.ErrHistory }

// checkOverwritable repeats the check of the decision, which may have been made while the cluster
// was unreachable. It runs before the session is opened, so that an impossible overwrite leaves the
// group with its present gateway.
func (s *Shipper) checkOverwritable(ctx context.Context) error {
	provider, ok := s.opt.Provider.(headReader)
	if !ok || s.act != Overwrite {
		return nil
	}
	head, _ := provider.Head(ctx, s.opt.Group.ID()) // it has no volumes after an error, and open checks again
	return CheckNotShrunk(s.opt.Group, head.Volumes)
}

// finishAct durably records that the operator's Act has been carried out. It does nothing while an
// overwrite is pending.
func (s *Shipper) finishAct() error {
	if s.act == None || s.overwriting != nil {
		return nil
	}
	if s.opt.OnAct != nil {
		if err := s.opt.OnAct(); err != nil {
			return fmt.Errorf("remembering that %q is done: %w", s.act, err)
		}
	}
	s.opt.Logger.Info("the operator's decision is carried out", "group", s.opt.GroupName, "act", s.act)
	s.act = None
	return nil
}

// replace starts overwriting the session's head. The next epoch becomes a point on a new timeline
// and includes all writes so far. The old head is kept as a snapshot.
func (s *Shipper) replace(ctx context.Context, head Head) error {
	if err := CheckNotShrunk(s.opt.Group, head.Volumes); err != nil {
		return err
	}

	if !head.Point.IsZero() {
		name := fmt.Sprintf("replaced-%s-%d", head.Point.Timeline.String()[:8], head.Point.End)
		if err := s.opt.Content.Retain(ctx, head.Point, name); err != nil {
			return err
		}
	} else if s.opt.OnEmpty != nil && s.overwriting == nil {
		if err := s.opt.OnEmpty(); err != nil {
			return err
		}
	}

	if s.mustRebase() {
		return s.opt.Rebase(ctx, head)
	}

	requeued := s.overwriting != nil && s.returned
	s.overwriting = &overwrittenHead{head: head.Point, volumes: head.Volumes}
	if s.current != nil { // left from an earlier session, and not committed
		s.current.commit, s.current.inline, s.current.sent = nil, nil, false
		return nil
	}

	if requeued { // an earlier session has sealed the epoch, and given it back because of damage
		return nil
	}

	group := s.opt.Group
	if _, err := group.NewTimeline(); err != nil {
		return fmt.Errorf("beginning a new timeline: %w", err)
	}

	// While a round is open, the epoch of the next sealed round replaces the head.
	if _, err := group.Seal(ctx, "overwrite"); err != nil && !errors.Is(err, intercept.ErrRoundOpen) {
		return fmt.Errorf("sealing the epoch that replaces %s: %w", head.Point, err)
	}

	s.opt.Logger.Warn("this gateway's content replaces the cluster's head", "group", s.opt.GroupName, "head", head.Point)
	return nil
}

// packOverwrite starts packaging the current epoch as the difference between the replaced head and
// the group's content.
func (s *Shipper) packOverwrite(ctx context.Context, term uint64) error {
	states := make(map[ident.VolumeID]leaf.State)
	was := make(map[ident.VolumeID]chain.VolumeState)
	for _, v := range s.overwriting.volumes {
		was[v.Volume], states[v.Volume] = v, v.State
	}

	volumes := s.currentVolumes()
	recoverable := slices.ContainsFunc(s.overwriting.volumes, func(v chain.VolumeState) bool { return !v.Partial })
	restored := s.opt.Act == Restored // it has all of each volume that the head has
	for i := range volumes {
		if recoverable && !restored && volumes[i].Partial && !ident.IsIncoming(volumes[i].Name) {
			return fmt.Errorf("%w for volume %s; restore the group, which keeps this gateway's content as a branch", errOverwritePartial, volumes[i].Name)
		}
	}

	if stuck := s.resync.stuck(); stuck != nil { // the head cannot be read
		return s.packResync(ctx, term, stuck, s.overwriting.head)
	}

	for i := range volumes {
		if err := s.compare(ctx, &volumes[i], was[volumes[i].ID]); err != nil {
			return fmt.Errorf("volume %s: comparing with %s: %w", volumes[i].Name, s.overwriting.head, err)
		}
	}

	s.pack(ctx, s.current, s.separatePackager(remoteCrew{2}), term, volumes, s.overwriting.head, states)
	return nil
}

// separatePackager returns a packager for one epoch that does not build on the gateway's previous
// point. It has no index of earlier content, so it reads only the blocks that differ.
func (s *Shipper) separatePackager(crew codec.WorkerPool) *packager {
	opt := s.opt.Codec
	opt.IndexBytes, opt.Crew = -1, crew
	p := *s.packager
	p.encoder = codec.NewEncoder(opt)
	return &p
}

// remoteCrew is the codec.WorkerPool for an epoch whose old content is read from the provider. It
// mostly waits for replies, so it does not take worker slots from other groups.
type remoteCrew struct{ codec.Goroutines }

func (remoteCrew) Start(_ context.Context, _ int64, work func()) (func(), error) {
	goBackground(work)
	return func() {}, nil
}

// compare rewrites v to describe the change from was, the volume at the replaced head, to the
// current content. was is zero if the head does not have the volume.
func (s *Shipper) compare(ctx context.Context, v *intercept.EpochVolume, was chain.VolumeState) error {
	if was.Size > v.Size {
		return grownError{v.Name, was.Size, v.Size}
	}
	v.Created = was.Size == 0
	head := &PointView{ctx, s.opt.Content, s.overwriting.head, v.ID, was.Size, v.Scheme}
	v.Old = head
	return inBackground(func() (err error) {
		v.Extents, _, err = s.differences(ctx, v, head.source(), blocksync.Stored)
		return err
	})
}
