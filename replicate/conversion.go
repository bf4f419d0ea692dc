package replicate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/ranges"
)

// A volume that was committed before its cluster had a leaf key is converted in pieces. An ordinary
// commit advances the boundary of the volume's scheme, and carries no content for that. Both sides
// hash their own copy of the piece, and the commit's state hash proves that the copies are equal. If
// they are not, no node can ingest the point, and a resync sends the blocks that differ. See
// docs/dev/decisions/keyed-leaves.md.

const (
	pieceBytes = 1 << 30 // the most data in one piece, which every node stores again

	// Each piece begins a segment of the journal, and a group may begin only 60 in an hour.
	pieceInterval = 2 * time.Minute

	admitTimeout = 10 * time.Second
)

// ConversionAdmitter is implemented by a Provider that issues leaf keys.
type ConversionAdmitter interface {
	// AdmitConversion returns the cluster's leaf key, which is zero if it has none yet. refusal is
	// empty if a commit may convert n bytes.
	AdmitConversion(ctx context.Context, group ident.GroupID, term uint64, n int64) (key leaf.Key, refusal string, err error)
}

var _ ConversionAdmitter = (*Remote)(nil)

// AdmitConversion implements ConversionAdmitter.
func (r *Remote) AdmitConversion(ctx context.Context, group ident.GroupID, term uint64, n int64) (leaf.Key, string, error) {
	reply, err := r.calls.AdmitConversion(ctx, &rpc.AdmitConversionRequest{Group: group.UUID[:], Term: term, Bytes: n})
	if err != nil {
		return leaf.Key{}, "", err
	}

	key, err := leaf.KeyOf(reply.GetLeafKey())
	return key, reply.GetRefusal(), err
}

// converter prepares the pieces of a group in the background, so that no commit waits for their
// data to be read. It also replaces the group's stale leaves. It is safe for concurrent use.
type converter struct {
	opt        *Options
	admitter   ConversionAdmitter // nil: the provider has no key
	pieceBytes int64              // the constant pieceBytes, except in tests
	interval   time.Duration      // likewise pieceInterval
	retry      backoff.Policy
	wake       chan struct{} // signalled when a scheme may have changed
	lastPiece  time.Time     // owned by run

	mu      sync.Mutex
	piece   *piece // being prepared, or ready; nil: none
	waiting error  // why the last attempt has failed
}

func newConverter(opt *Options) *converter {
	admitter, _ := opt.Provider.(ConversionAdmitter)
	return &converter{
		opt:        opt,
		admitter:   admitter,
		pieceBytes: pieceBytes,
		interval:   pieceInterval,
		retry:      backoff.Policy{First: time.Second, Max: time.Minute},
		wake:       make(chan struct{}, 1),
	}
}

// run works for one session, until ctx ends.
func (c *converter) run(ctx context.Context, term uint64) {
	defer c.setObstacle(nil) // the next session may have another

	var pause time.Duration
	for ctx.Err() == nil {
		err := c.step(ctx, term)
		if ctx.Err() != nil {
			return
		}

		c.setObstacle(err)
		if err != nil {
			pause = c.retry.Next(pause)
			_ = backoff.Sleep(ctx, pause) // the loop checks ctx
			continue
		}

		var due <-chan time.Time
		if pause = 0; c.unfinished() {
			due = time.After(c.interval - time.Since(c.lastPiece))
		}

		select {
		case <-ctx.Done():
		case <-c.wake:
		case <-due:
		}
	}
}

// unfinished reports whether the group lacks a key, or has a volume that may not be converted.
func (c *converter) unfinished() bool {
	group := c.opt.Group
	unconverted := slices.ContainsFunc(group.Volumes(), func(v *intercept.Volume) bool { return !v.Scheme().Keyed() })
	movesIn := slices.ContainsFunc(group.HiddenVolumes(), func(v intercept.HiddenVolume) bool { return !v.Left })
	return c.admitter != nil && (group.LeafKey().IsZero() || unconverted || movesIn)
}

// step replaces the stale leaves, and offers the next piece if one is due. Without a local copy,
// stale leaves make rounds send more, so they hold up the next piece.
func (c *converter) step(ctx context.Context, term uint64) error {
	var rehashErr, pieceErr error
	for _, v := range c.opt.Group.Volumes() {
		if v.NeedsProviderLeaves() {
			if err := c.fetchLeaves(ctx, v); err != nil {
				return fmt.Errorf("volume %s: %w", v.Name(), err)
			}
		} else if err := v.Rehash(ctx); err != nil {
			rehashErr = err
		}
	}

	if c.unfinished() && time.Since(c.lastPiece) >= c.interval {
		pieceErr = c.convert(ctx, term)
	}
	return cmp.Or(pieceErr, rehashErr)
}

// fetchLeaves replaces the stale leaves of a volume without content by the provider's.
func (c *converter) fetchLeaves(ctx context.Context, v *intercept.Volume) error {
	there := PointView{content: c.opt.Content, point: c.opt.Group.Ledger().Committed, volume: v.ID(), size: v.Size()}
	return v.RestoreLeaves(there.point, func(scheme leaf.Scheme, first, count int64) ([]leaf.Leaf, error) {
		ctx, cancel := context.WithTimeout(ctx, pieceCallTimeout)
		defer cancel()
		return there.In(scheme).Leaves()(ctx, first, count)
	})
}

// convert gets the key if necessary, and offers one piece.
func (c *converter) convert(ctx context.Context, term uint64) error {
	group := c.opt.Group
	if group.LeafKey().IsZero() {
		if err := c.admit(ctx, term, 0); err != nil || !c.unfinished() {
			return err
		}
	}

	// The groups of a gateway take turns, which limits the memory and the reads of all pieces.
	select {
	case c.opt.Pool.converting <- struct{}{}:
		defer func() { <-c.opt.Pool.converting }()
	case <-ctx.Done():
		return ctx.Err()
	}

	if err := c.admit(ctx, term, c.pieceBytes); err != nil {
		return err
	}
	if err := c.offer(ctx); err != nil {
		return err
	}

	c.lastPiece = time.Now()
	return nil
}

// admit returns nil if the cluster lets a commit convert n bytes. It gives the cluster's key to a
// group that has none.
func (c *converter) admit(ctx context.Context, term uint64, n int64) error {
	ctx, cancel := context.WithTimeout(ctx, admitTimeout)
	defer cancel()

	group := c.opt.Group
	key, refusal, err := c.admitter.AdmitConversion(ctx, group.ID(), term, n)
	if err == nil && group.LeafKey().IsZero() && !key.IsZero() {
		err = group.SetLeafKey(key)
		c.signal()
	}

	switch {
	case err != nil:
		return fmt.Errorf("asking the cluster whether the leaves may be converted: %w", err)
	case refusal != "":
		return errors.New(refusal)
	case key.IsZero():
		return errors.New("the cluster has not yet seen that every daemon is upgraded")
	}
	return nil
}

// errPieceUnused means that a piece was given up before an epoch could carry it.
var errPieceUnused = errors.New("the group has not made its next recovery point yet")

// offer prepares a piece, and waits until an epoch has taken it.
func (c *converter) offer(ctx context.Context) error {
	// The piece is registered before its first read, so that it learns of every later commit.
	p := &piece{written: map[ident.VolumeID]ranges.Set{}, bytes: c.pieceBytes, outcome: make(chan error, 1)}
	c.mu.Lock()
	c.piece = p
	c.mu.Unlock()
	defer c.withdraw(p)

	group := c.opt.Group
	if group.Ledger().Staged() {
		return errPieceUnused
	}

	var parts []*piecePart
	err := inBackground(func() (err error) {
		parts, err = readPiece(ctx, group, c.opt.Content, c.pieceBytes)
		return err
	})
	if err != nil {
		return err
	}

	c.mu.Lock()
	p.parts = parts
	c.mu.Unlock()

	// The piece needs an epoch, even if no host writes. The end of an open round provides one.
	if !group.RoundOpen() {
		if err := group.SealEmpty(ctx); err != nil {
			return err
		}
	}

	select {
	case err := <-p.outcome:
		return err
	case <-time.After(pieceInterval):
		return errPieceUnused
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *converter) withdraw(p *piece) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.piece == p {
		c.piece = nil
	}
}

// ready reports whether a piece waits for an epoch.
func (c *converter) ready() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.piece != nil && c.piece.parts != nil
}

// apply adds the piece that is ready, if any, to the epoch that follows the point previous. It
// advances the schemes of volumes, and changes their state hashes in states to match.
func (c *converter) apply(ctx context.Context, volumes []intercept.EpochVolume, previous ident.Point, states map[ident.VolumeID]leaf.State) {
	c.mu.Lock()
	p := c.piece
	if p == nil || p.parts == nil {
		c.mu.Unlock()
		return
	}
	c.piece = nil
	c.mu.Unlock()

	p.outcome <- p.apply(ctx, c.opt, volumes, previous, states)
}

// committed must be called for each commit, after the write path has recorded it. delta says that
// the commit has only the writes of its epoch.
func (c *converter) committed(e *intercept.Epoch, delta bool) {
	c.signal()
	c.mu.Lock()
	defer c.mu.Unlock()

	switch p := c.piece; {
	case p == nil:
	case delta && (p.parts == nil || e.Name() == ""): // a named epoch may have absorbed the one for the piece
		p.noteWrites(e.Volumes())
	default:
		c.piece = nil
		p.outcome <- errPieceUnused
	}
}

func (c *converter) signal() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func (c *converter) setObstacle(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting = err
}

// obstacle returns why the conversion waits, or nil.
func (c *converter) obstacle() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.waiting
}

// volumesAfter returns the volumes of e with the schemes that they have if e follows a point with
// the volumes head.
func (s *Shipper) volumesAfter(head []chain.VolumeState, e *intercept.Epoch) []intercept.EpochVolume {
	schemes, key := (&chain.Commit{Volumes: head}).Schemes(), s.opt.Group.LeafKey()
	volumes := slices.Clone(e.Volumes())
	for i := range volumes {
		v := &volumes[i]
		scheme, listed := schemes[v.ID]
		if !listed {
			scheme, listed = schemes[v.ID.Staging()]
		}

		// A volume that moves in keeps its scheme, so that the provider finds its stored blocks.
		movesIn := ident.IsIncoming(v.Name) && key.Scheme().Follows(v.Scheme)
		if listed {
			v.Scheme = scheme
		} else if !movesIn {
			v.Scheme = key.Scheme()
		}
	}
	return volumes
}

// currentVolumes is volumesAfter for the current epoch and the provider's newest point.
func (s *Shipper) currentVolumes() []intercept.EpochVolume {
	return s.volumesAfter(s.headVolumes, s.current.epoch)
}
