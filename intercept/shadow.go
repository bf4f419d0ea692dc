package intercept

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target"
)

// shadow preserves the state of the bases at one point after destaging has advanced past it. It
// holds the old leaf of every block that has changed since, and the old content unless that was
// given up (shadowspace.go). Only the destager adds to it.
type shadow struct {
	id       uint32
	end      ident.Seq // end of the point
	name     string
	sealedAt time.Time
	table    *table // the volume table at the point

	mu    sync.Mutex
	files map[uint32]*base // by volume number; only the volumes that have changed have files
}

func shadowNames(dir string, shadow uint32, id ident.VolumeID) (raw, leaves string) {
	stem := filepath.Join(dir, fmt.Sprintf("%s%d-%s", shadowPrefix, shadow, id))
	return stem + rawSuffix, stem + leafSuffix
}

const shadowPrefix = "shadow-"

// openShadow returns the shadow that a checkpoint entry describes.
func openShadow(s *checkpoint.Shadow) *shadow {
	return &shadow{
		id:       s.ID,
		end:      s.End,
		name:     s.Name,
		sealedAt: time.Unix(0, s.SealedAt),
		table:    &table{next: s.NextNumber, volumes: s.Volumes},
		files:    make(map[uint32]*base),
	}
}

// file returns the shadow's files for one volume, or nil if there are none.
func (s *shadow) file(number uint32) *base {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.files[number]
}

// create is like file, but creates missing files. Only the destager calls it.
func (s *shadow) create(dir *groupDir, info *checkpoint.Volume) (*base, error) {
	if b := s.file(info.Number); b != nil {
		return b, nil
	}

	raw, leaves := shadowNames(dir.path, s.id, info.ID)
	_, _ = dir.fs.Remove(raw), dir.fs.Remove(leaves)
	b, err := createFiles(dir, raw, leaves, info.Number, info.ID, info.Size, leaf.DefaultUnknown)
	if err != nil {
		return nil, err
	}

	b.rebuildAsChanged(dir, leaves)
	s.mu.Lock()
	defer s.mu.Unlock()

	s.files[info.Number] = b
	return b, nil
}

// open opens the files that the checkpoint st lists for one volume, and replaces those that are
// lost.
func (s *shadow) open(dir *groupDir, st *checkpoint.State, info *checkpoint.Volume) error {
	mark, listed := listedMark(st, s.id, info.Number)
	if !listed && !st.Unlisted {
		return nil
	}

	raw, leaves := shadowNames(dir.path, s.id, info.ID)
	b := &base{number: info.Number, id: info.ID, hashings: dir.hashings}
	err := b.openLeaves(dir, leaves, mark, st.Unlisted)
	if st.Unlisted && errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	if errors.Is(err, errLostTable) {
		if err = b.putLeaves(dir.fs, leaves, emptyTable(leaf.DefaultBad)); err == nil {
			dir.damage.repaired(leaves, "volume "+info.Name+" is compared with the provider to find the blocks that are not sent yet")
			if f, ok := b.leafF.(wal.MirroredFile); ok && s.end > st.Committed.End { // the provider does not have this point
				f.PostponeLoss(false)
			}
		}
	}

	if err != nil {
		return err
	}

	b.rebuildAsChanged(dir, leaves)
	s.files[info.Number] = b

	f, err := dir.fs.Open(raw)
	if errors.Is(err, fs.ErrNotExist) { // its blocks then do not match their leaves
		if f, err = dir.fs.Create(raw); err == nil {
			dir.damage.repaired(raw, "replication takes the old content that it held from the provider")
		}
	}

	if err == nil {
		b.file = f
	}
	return err
}

// readRun reads blocks from b, a file of s, starting at block first, and verifies them against
// entries. It repairs damage from the partner.
func (sh *shadows) readRun(s *shadow, b *base, p []byte, first int64, entries []leaf.Entry) error {
	err := s.readRunOnce(b, p, first, entries)
	if errors.Is(err, ErrGivenUp) && s.end <= sh.ledger.committedEnd() { // no snapshot waits for this shadow
		return err
	}
	if err != nil && sh.repairFromPartner(shadowRun{of: s, file: b, first: first, entries: entries}) {
		return s.readRunOnce(b, p, first, entries)
	}
	return err
}

func (s *shadow) readRunOnce(b *base, p []byte, first int64, entries []leaf.Entry) error {
	if !slices.ContainsFunc(entries, mayHoldData) { // zeroes are not written to a shadow
		clear(p)
		return nil
	}

	off := first * leaf.BlockSize
	if err := readFull(b.file, p, off); err != nil {
		return readError(err, fmt.Sprint("shadow ", s.id), off, len(p))
	}

	for i, e := range entries {
		at := i * leaf.BlockSize
		block := p[at : at+leaf.BlockSize]
		if b.matches(e, first+int64(i), block) {
			continue
		}

		reason := errLeaf
		if leaf.IsZero(block) && b.leaves.Default() != leaf.DefaultBad {
			reason = ErrGivenUp
		}

		return &target.MediumError{
			Off: off + int64(at),
			Len: leaf.BlockSize,
			Err: fmt.Errorf("%w (shadow %d of volume %s)", reason, s.id, b.id),
		}
	}

	return nil
}

// discard removes and closes the files of a shadow that nothing needs any more.
func (s *shadow) discard(dir *groupDir) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.table.volumes {
		raw, leaves := shadowNames(dir.path, s.id, s.table.volumes[i].ID)
		_, _ = dir.fs.Remove(raw), dir.fs.Remove(leaves) // leftover files are removed when the group is next opened
	}
	for _, b := range s.files {
		dir.free(b)
	}
}

func (s *shadow) close() {
	for _, b := range s.files {
		b.close()
	}
}

// shadows guards the chain of shadows, ordered by their ends. To read a block at a point, use the
// first shadow at or after the point that has the block, or else the base. A shadow stays in the
// chain while the ledger lists it or a view needs it.
type shadows struct {
	dir        *groupDir
	ledger     *ledger
	stacks     *stacks
	firstSyncs *firstSyncs

	sync.Mutex // serializes changes to the chain with the matching checkpoint updates
	chain      atomic.Pointer[[]*shadow]

	reading sync.RWMutex // read-locked while the files of a loaded chain are read, because remove closes some that readers need
}

func newShadows(f *groupDir, lg *ledger, st *stacks, syncs *firstSyncs, stored []checkpoint.Shadow) *shadows {
	sh := &shadows{dir: f, ledger: lg, stacks: st, firstSyncs: syncs}
	var chain []*shadow
	for i := range stored {
		chain = append(chain, openShadow(&stored[i]))
	}
	sh.chain.Store(&chain)
	return sh
}

// open opens the files of all shadows. st is the checkpoint.
func (sh *shadows) open(st *checkpoint.State) error {
	for _, s := range *sh.chain.Load() {
		if s.end < st.Committed.End { // it was added during that commit, and may have been pruned since
			continue
		}
		for i := range s.table.volumes {
			if err := s.open(sh.dir, st, &s.table.volumes[i]); err != nil {
				return fmt.Errorf("shadow %d: %w", s.id, err)
			}
		}
	}
	return nil
}

// appendTables appends the leaf tables of all shadows to list.
func (sh *shadows) appendTables(list []checkpoint.Table) []checkpoint.Table {
	for _, s := range *sh.chain.Load() {
		s.mu.Lock()
		for number, b := range s.files {
			list = append(list, checkpoint.Table{Shadow: s.id, Volume: number, Mark: b.leaves.Mark()})
		}
		s.mu.Unlock()
	}
	return list
}

// add appends a shadow for the current state of the base. It records the shadow and applies change
// in one checkpoint update.
func (sh *shadows) add(s *shadow, change func(*checkpoint.State)) error {
	sh.Lock()
	defer sh.Unlock()

	err := sh.ledger.update(func(st *checkpoint.State) {
		s.id = st.NextShadow
		st.NextShadow++

		st.Shadows = append(st.Shadows, checkpoint.Shadow{
			ID:         s.id,
			End:        s.end,
			Name:       s.name,
			SealedAt:   s.sealedAt.UnixNano(),
			NextNumber: s.table.next,
			Volumes:    slices.Clone(s.table.volumes),
		})

		if change != nil {
			change(st)
		}
	})
	if err != nil {
		return err
	}

	chain := append(slices.Clone(*sh.chain.Load()), s)
	sh.chain.Store(&chain)
	return nil
}

// prune removes the shadows before the last commit that no view needs, and that the destager is not
// writing.
func (sh *shadows) prune() {
	sh.Lock()
	defer sh.Unlock()
	for _, s := range sh.unneeded() {
		s.discard(sh.dir)
	}
}

// unneeded removes from the chain the shadows that prune discards, and returns them. The shadows
// must be locked.
func (sh *shadows) unneeded() []*shadow {
	sh.stacks.Lock()
	defer sh.stacks.Unlock()

	needed := sh.ledger.committedEnd()
	if sh.stacks.saving > 0 {
		needed = min(needed, sh.stacks.saving)
	}

	for p := range sh.stacks.views {
		needed = min(needed, p.end)
	}

	chain := *sh.chain.Load()
	keep := 0
	for keep < len(chain) && chain[keep].end < needed {
		keep++
	}

	rest := slices.Clone(chain[keep:])
	sh.chain.Store(&rest)
	return chain[:keep]
}

// keptBeforeLocked returns the newest point before end that must stay readable. It returns 0, the
// empty state, if nothing needs to be kept. The stacks must be locked.
func (sh *shadows) keptBeforeLocked(end ident.Seq) ident.Seq {
	var kept ident.Seq
	consider := func(seq ident.Seq) {
		if seq < end {
			kept = max(kept, seq)
		}
	}

	sent, committed := sh.ledger.ends()
	consider(sent)
	consider(committed)

	for p := range sh.stacks.views {
		consider(p.end)
	}

	for _, s := range *sh.chain.Load() {
		consider(s.end)
	}

	return kept
}

// keptPointLocked returns the shadow of the first uncommitted point at which an epoch must end
// although the base has advanced past it, or nil. That is a named point, or the end of an upload that
// is resumed. If at most one
// more shadow fits in the checkpoint, the end of a returned epoch counts too, because any other end
// could need a shadow of its own. Points inside span are skipped, and so are rounds that a later
// point supersedes.
func (sh *shadows) keptPointLocked(span Span) *shadow {
	chain := *sh.chain.Load()
	crowded := len(chain) >= checkpoint.ShadowsMax-1
	for _, s := range chain {
		if s.end <= sh.stacks.skipped && len(chain) < checkpoint.ShadowsMax {
			continue
		}
		required := crowded || sh.stacks.rounds.resumesAt(s.end)
		if s.name == roundMark && !required && sh.namedAfterLocked(s.end) {
			continue
		}
		if (s.name != "" || required) && s.end > sh.ledger.committedEnd() && !span.splits(s.end) {
			return s
		}
	}

	return nil
}

// keptVolume reports whether a point that must stay readable has the volume.
func (sh *shadows) keptVolume(number uint32) bool {
	for _, s := range *sh.chain.Load() {
		if s.table.find(number) != nil {
			return true
		}
	}

	sh.stacks.Lock()
	defer sh.stacks.Unlock()

	for p := range sh.stacks.views {
		if p.table.find(number) != nil {
			return true
		}
	}

	return false
}

// tableAtLocked returns the volume table at the last committed point.
func (sh *shadows) tableAtLocked(committed ident.Seq) (*table, error) {
	if committed == 0 {
		return new(table), nil
	}

	for _, l := range sh.stacks.current.Load().layers {
		if l.first == committed+1 {
			return l.before, nil
		}
	}

	for _, s := range *sh.chain.Load() {
		if s.end == committed {
			return s.table, nil
		}
	}

	return nil, fmt.Errorf("the state at %d, which is committed, was not kept: %w", committed, ErrNotFound)
}

// read overwrites the blocks in data that a shadow at or after end holds, and marks them in done.
// data starts at block first and may be nil.
func (sh *shadows) read(data []byte, number uint32, first int64, end ident.Seq, done []bool) error {
	sh.reading.RLock()
	defer sh.reading.RUnlock()

	entries := make([]leaf.Entry, len(done))
	for _, s := range *sh.chain.Load() {
		b := s.file(number)
		if s.end < end || b == nil {
			continue
		}
		if err := b.leaves.LoadCached(entries, first); err != nil {
			return readError(err, fmt.Sprint("leaves of shadow ", s.id), first*leaf.BlockSize, len(done)*leaf.BlockSize)
		}

		for i := 0; i < len(entries); i++ {
			from := i
			for ; i < len(entries) && !done[i] && entries[i].Set(); i++ {
				done[i] = true
			}
			if from == i || data == nil {
				continue
			}
			if err := sh.readRun(s, b, data[from*leaf.BlockSize:i*leaf.BlockSize], first+int64(from), entries[from:i]); err != nil {
				return err
			}
		}
	}

	return nil
}

// dirty returns the blocks in a range of b's volume that destaging may have changed between the
// points that end at from and to. size is the size of the volume. lost is true if the list of
// changes was lost, so that nearly all of the range is returned.
//
// Of the blocks that existed at from, the changed ones are in the shadows between the two points.
// Blocks that were added by a later resize started as zeroes, and older shadows do not track them.
// Such a block has changed if it holds data at to. That data is either still in the base or in a
// shadow at or after to.
func (sh *shadows) dirty(b *base, within target.Range, size int64, from, to ident.Seq) (_ *extent.Sealed, lost bool, err error) {
	sh.reading.RLock()
	defer sh.reading.RUnlock()

	first, end := within.Off/leaf.BlockSize, alignUp(within.End())/leaf.BlockSize
	added := first
	for _, s := range *sh.chain.Load() {
		if s.end == from {
			added = max(first, alignUp(s.table.size(b.number))/leaf.BlockSize)
		}
	}

	var list extent.Blocks
	add := func(block, next int64) {
		if off, stop := block*leaf.BlockSize, min(next*leaf.BlockSize, size); off < stop {
			list.Add(off, stop-off, unknownTag)
		}
	}

	scan := func(of *base, begin int64, wanted func(leaf.Entry) bool) error {
		if of.leaves.Default() == leaf.DefaultBad {
			add(begin, end)
			lost = lost || begin < end
			return nil
		}
		return of.leaves.Scan(begin, end, func(block int64, e leaf.Entry) bool {
			if wanted(e) {
				add(block, block+1)
			}
			return true
		})
	}

	// Scan the base before loading the chain, so that a block which the destager discards meanwhile
	// is found in a shadow.
	if err := scan(b, added, written); err != nil {
		return nil, false, err
	}

	for _, s := range *sh.chain.Load() {
		switch saved := s.file(b.number); {
		case s.end < from || saved == nil:
		case s.end < to:
			err = scan(saved, first, leaf.Entry.Set)
		default:
			err = scan(saved, added, written)
		}
		if err != nil {
			return nil, false, err
		}
	}

	return list.Sealed(), lost, nil
}
