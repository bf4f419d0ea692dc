package intercept

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/backoff"
)

const (
	regroupRestBytes = 1 << 20                // remainder that is small enough to copy while writes are blocked
	regroupHoldMax   = 250 * time.Millisecond // longest hold, not counting the two log records that complete the move
	regroupPause     = 50 * time.Millisecond  // between two holds
)

// RegroupOptions holds the lock and the callback that Regroup needs from the owner of the groups.
type RegroupOptions struct {
	Lists  sync.Locker              // held while the volume passes from one group's list to the other's
	Report func(copied, left int64) // reports progress in bytes; never called while writes are blocked
}

// RegroupStats holds the statistics of a move.
type RegroupStats struct {
	Copied int64         // bytes
	Held   time.Duration // longest time for which writes were blocked
}

// regrouping is the state of one call of Regroup.
type regrouping struct {
	opt     RegroupOptions
	id      string
	from    *Volume
	to      *Group
	entry   checkpoint.Volume // table entry of the copy
	copier  *copier
	held    time.Duration
	inDoubt bool // the source log has failed and may record that the volume has left
}

// Regroup moves v to another group while hosts continue to use it. The volume keeps its ID and its
// Handle. Both groups must be replicating, because the move waits for their commits. The content is
// written to a hidden copy in the destination as fast as that group commits, and writes are blocked
// only while the last part is copied.
//
// On success the move is durable, calls on v fail, and v's last content remains in the former group
// as a Hidden. After an error the volume stays where it was, unless a log has failed; in that case
// RecoverRegroupings decides. Errors include ErrBusy, ErrExists, ErrArgument and target.ErrNoSpace.
func (v *Volume) Regroup(ctx context.Context, to *Group, opt RegroupOptions) (RegroupStats, error) {
	todo, err := v.group.catalog.beginRegroup(v, to)
	if err != nil {
		return RegroupStats{}, err
	}
	defer v.handle.regrouping.Store(nil)

	m := &regrouping{opt: opt, id: ident.NewUUID().String(), from: v, to: to, copier: &copier{from: v, todo: todo}}
	if err := m.prepare(ctx); err != nil {
		return RegroupStats{}, err
	}

	err = m.run(ctx)
	if err != nil && !m.inDoubt && to.Err() == nil {
		dropErr := to.catalog.hidden(m.entry).Drop()
		err = errors.Join(err, dropErr)
	}
	return RegroupStats{Copied: m.copier.copied, Held: m.held}, err
}

// beginRegroup starts tracking the writes to v, and prevents v from being resized or deleted.
func (c *catalog) beginRegroup(v *Volume, to *Group) (*dirtyBlocks, error) {
	c.changing.Lock()
	defer c.changing.Unlock()

	if err := errors.Join(v.checkWrite(0, 0), v.checkNotRegrouping()); err != nil {
		return nil, err
	}
	if _, partial := v.FirstSync(); partial {
		return nil, fmt.Errorf("first sync of volume %q: %w", v.name, ErrBusy)
	}
	if slices.ContainsFunc(to.stacks.table.Load().volumes, func(o checkpoint.Volume) bool { return o.ID == v.id }) {
		return nil, fmt.Errorf("volume %q in the group that it is to move to: %w", v.name, ErrExists)
	}

	todo := &dirtyBlocks{size: v.Size()}
	v.handle.regrouping.Store(todo)
	return todo, nil
}

// checkNotRegrouping returns ErrBusy if the volume is being moved.
func (v *Volume) checkNotRegrouping() error {
	if v.handle.regrouping.Load() != nil {
		return fmt.Errorf("volume %q moves to another group: %w", v.name, ErrBusy)
	}
	return nil
}

// prepare creates the empty hidden copy.
func (m *regrouping) prepare(ctx context.Context) error {
	v := m.from
	spec := VolumeSpec{
		ID:        v.id,
		Name:      hiddenName(ident.IncomingPrefix, m.id, v.name),
		Size:      v.Size(),
		BlockSize: v.blockSize,
		scheme:    new(v.Scheme()), // the provider finds the blocks that it already stores by their leaves
	}

	if len(spec.Name) > checkpoint.NameBytesMax {
		return fmt.Errorf("the name of volume %q is too long for a move: %w", v.name, ErrArgument)
	}
	if err := m.copier.markAllocated(ctx); err != nil {
		return err
	}
	if err := m.awaitOldCopyRemoved(ctx); err != nil {
		return err
	}
	if err := checkSpaceForCopy(m.to, m.copier.todo.bytes()); err != nil {
		return err
	}

	to, err := m.to.catalog.make(spec)
	if err != nil {
		return err
	}

	m.entry, m.copier.to = *m.to.stacks.table.Load().find(to.number), to
	return nil
}

// awaitOldCopyRemoved waits until the destination holds nothing from an earlier time when the
// volume was in that group. Files are named by the volume's ID, and the provider builds on the
// content that the previous point has under that ID. A restored group does not know the content of
// its previous point, so at least one point is always committed.
func (m *regrouping) awaitOldCopyRemoved(ctx context.Context) error {
	again := backoff.Policy{First: time.Millisecond, Max: time.Second}
	for pause := again.First; ; pause = again.Next(pause) {
		if err := m.to.sealer.sealEmpty(ctx); err != nil {
			return err
		}
		if err := m.to.Commit(ctx); err != nil {
			return err
		}
		if !slices.ContainsFunc(m.to.bases.all(), func(b *base) bool { return b.id == m.from.id }) {
			return nil
		}
		if err := backoff.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// Commit seals the current epoch and waits until all previously acknowledged writes are committed.
func (g *Group) Commit(ctx context.Context) error {
	end, err := g.Seal(ctx, "")
	if err != nil {
		return err
	}
	return g.awaitCommitted(ctx, end)
}

func (g *Group) awaitCommitted(ctx context.Context, end ident.Seq) error {
	failed := time.NewTicker(time.Second) // a log failure does not wake this loop, so poll for it
	defer failed.Stop()

	for {
		changed := g.stacks.next()
		if g.Ledger().Committed.End >= end {
			return nil
		}
		if err := g.Err(); err != nil {
			return deviceError(err)
		}

		select {
		case <-changed:
		case <-failed.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// run copies in rounds for as long as each round shrinks the remainder. It first copies at the
// commit rate and then, for a host that writes faster than the link, at the speed of the disk. A
// host that is faster still is slowed down by repeated holds.
func (m *regrouping) run(ctx context.Context) error {
	c := m.copier
	for _, paced := range []bool{true, false} {
		for before := c.todo.bytes(); ; {
			if err := c.round(ctx, paced, m.opt.Report); err != nil {
				return err
			}
			left := c.todo.bytes()
			if left <= regroupRestBytes || left > before/4*3 {
				break
			}
			before = left
		}
	}

	for {
		if done, err := m.tryFinish(ctx); done || err != nil {
			return err
		}
		m.opt.Report(c.copied, c.todo.bytes())
		time.Sleep(regroupPause)
	}
}

// tryFinish blocks the volume's writes and completes the move if the remainder is copied in time. A
// timer ends the hold, because the copy may stall on the destination's log.
func (m *regrouping) tryFinish(ctx context.Context) (done bool, err error) {
	defer lockCatalogs(m.from.group, m.to)()
	gate, began := &m.from.handle.gate, time.Now()
	empty, released := gate.hold(), make(chan struct{})
	release := func() {
		gate.release()
		m.held = max(m.held, time.Since(began))
		close(released)
	}

	timer := time.AfterFunc(regroupHoldMax, release)
	select {
	case <-empty:
		err = m.copier.copyRest(released)
	case <-released:
	}

	err = errors.Join(err, ctx.Err())
	if !timer.Stop() {
		<-released
		return false, err
	}
	defer release()

	if err != nil {
		return false, err
	}
	return true, m.switchGroups()
}

// lockCatalogs locks the volume tables of two groups. It uses a fixed order, so that moves in
// opposite directions cannot deadlock.
func lockCatalogs(a, b *Group) (unlock func()) {
	if byID(a, b) > 0 {
		a, b = b, a
	}
	a.catalog.changing.Lock()
	b.catalog.changing.Lock()
	return func() {
		b.catalog.changing.Unlock()
		a.catalog.changing.Unlock()
	}
}

func byID(a, b *Group) int { return slices.Compare(a.id.UUID[:], b.id.UUID[:]) }

// switchGroups hides the volume in the source group and makes its identical copy visible in the
// destination. Each step is durable before the next begins.
func (m *regrouping) switchGroups() error {
	v, from := m.from, m.from.group
	if _, err := m.to.Volume(v.name); err == nil {
		return fmt.Errorf("volume %q: %w", v.name, ErrExists)
	}
	if err := from.Err(); err != nil {
		return deviceError(err)
	}
	if err := m.to.Err(); err != nil {
		return deviceError(err)
	}
	if err := m.to.log.Sync(m.to.log.Watermark()); err != nil {
		return deviceError(err)
	}
	defer func() { m.inDoubt = from.Err() != nil }()

	left, arrived := *from.stacks.table.Load().find(v.number), m.entry
	if err := from.catalog.rename(&left, hiddenName(leftPrefix, m.id, v.name)); err != nil {
		return err
	}

	err := m.to.catalog.rename(&arrived, v.name)
	if err != nil && m.to.Err() == nil { // it did not reach the log
		if back := from.catalog.rename(&left, v.name); back != nil {
			from.log.Fail(back) // later writes by hosts would otherwise be missing from the moved volume
		}
		return err
	}

	m.relist(&arrived) // even if the log has failed, because the next start finds the volume there
	return err
}

// relist points the volume's handle at its entry in the new group.
func (m *regrouping) relist(entry *checkpoint.Volume) {
	m.opt.Lists.Lock()
	defer m.opt.Lists.Unlock()
	old, v := m.from, m.to.catalog.newVolume(entry, m.copier.to.base)
	v.handle, v.tagger = old.handle, old.tagger
	v.cached.Store(old.Cached())
	m.to.catalog.enlist(v)
	v.handle.volume.Store(v)
	old.group.catalog.unlist(old)
	old.gone.Store(true)
}

// While a volume moves, the volume tables of both groups contain its ID, but hosts see at most one
// of the entries. The other has a hidden name, which encodes the stage and the ID of the move. See
// docs/dev/formats/write-log.md, section 5.5.

// leftPrefix starts the name of the copy that a moved volume leaves in its former group.
const leftPrefix = "left/"

func hiddenName(prefix, move, name string) string { return prefix + move + "/" + name }

// splitName splits a stored name into the ID of the move and the volume's own name. The ID is empty
// if the entry is not hidden.
func splitName(stored string) (move, name string) {
	if parts := strings.SplitN(stored, "/", 3); len(parts) == 3 {
		return parts[1], parts[2]
	}
	return "", stored
}

// nameInPoints returns the name under which an entry is committed. A copy that a move left behind
// appears as an ordinary volume, with the content that it had at the move.
func nameInPoints(stored string) string {
	if ident.IsIncoming(stored) {
		return stored
	}
	_, name := splitName(stored)
	return name
}

// HiddenVolume is the copy of a volume that is moving into a group or has moved out of it.
type HiddenVolume struct {
	ID   ident.VolumeID
	Name string // the volume's own name
	Size int64  // in bytes
	Left bool   // true for the copy left behind, false for the copy that is being filled

	catalog *catalog
	move    string
	entry   checkpoint.Volume
}

// HiddenVolumes returns the copies that moves keep in the group. Volumes does not list them.
func (g *Group) HiddenVolumes() (list []HiddenVolume) {
	for _, entry := range g.stacks.table.Load().volumes {
		if strings.Contains(entry.Name, "/") {
			list = append(list, g.catalog.hidden(entry))
		}
	}
	return list
}

func (c *catalog) hidden(entry checkpoint.Volume) HiddenVolume {
	move, name := splitName(entry.Name)
	return HiddenVolume{
		ID:      entry.ID,
		Name:    name,
		Size:    entry.Size,
		Left:    !ident.IsIncoming(entry.Name),
		catalog: c,
		move:    move,
		entry:   entry,
	}
}

// stillLocked returns ErrNotFound if the copy was dropped or shown after it was listed.
func (h HiddenVolume) stillLocked() error {
	if now := h.catalog.stacks.table.Load().find(h.entry.Number); now == nil || now.Name != h.entry.Name {
		return fmt.Errorf("copy of volume %q: %w", h.Name, ErrNotFound)
	}
	return nil
}

// Drop deletes the copy in the same way as DeleteVolume. A copy that was left behind keeps the
// volume in its former group's recovery points, so drop it only after the new group has committed
// the volume.
func (h HiddenVolume) Drop() error {
	c := h.catalog
	c.changing.Lock()
	defer c.changing.Unlock()

	if err := h.stillLocked(); err != nil {
		return err
	}

	if b := c.bases.get(h.entry.Number); b.path != "" {
		if err := c.awaitImage(b); err != nil {
			return err
		}
	}

	return c.change(tableChange{op: tableDelete, volume: h.entry})
}

// Unhide durably turns the copy into a visible volume of its group. No other group may have the
// volume.
func (h HiddenVolume) Unhide() error {
	c := h.catalog
	c.changing.Lock()
	defer c.changing.Unlock()

	if err := h.stillLocked(); err != nil {
		return err
	}
	if _, err := c.find(h.Name); err == nil {
		return fmt.Errorf("volume %q: %w", h.Name, ErrExists)
	}
	if err := c.rename(&h.entry, h.Name); err != nil {
		return err
	}

	c.add(&h.entry)
	return nil
}

// rename changes the name in entry and in the volume table.
func (c *catalog) rename(entry *checkpoint.Volume, name string) error {
	entry.Name = name
	return c.change(tableChange{op: tableRename, volume: *entry})
}

// RecoverRegroupings resolves the moves that a crash interrupted, among groups that were just opened. If
// a volume had already left its source group, the move is completed. Every other move is rolled
// back, and its volume's name is returned. No data is lost even if a group is missing, because
// hosts never write to a hidden copy. Copies that were left behind remain until Drop is called.
func RecoverRegroupings(groups []*Group) (stayed []string, err error) {
	var all []HiddenVolume
	for _, g := range groups {
		all = append(all, g.HiddenVolumes()...)
	}

	for _, h := range all {
		switch {
		case h.Left:
		case slices.ContainsFunc(all, func(o HiddenVolume) bool { return o.Left && o.move == h.move }):
			unhideErr := h.Unhide()
			err = errors.Join(err, unhideErr)
		default:
			dropErr := h.Drop()
			err = errors.Join(err, dropErr)
			stayed = append(stayed, h.Name)
		}
	}

	return stayed, err
}
