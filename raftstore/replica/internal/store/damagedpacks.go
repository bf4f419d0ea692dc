package store

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// damagedPrefix starts the name of the empty file that marks a pack as damaged. The pack's number
// follows.
const damagedPrefix = "damaged."

// DamagedPacks remembers the store packs and bucket objects that are known to be damaged, also
// across restarts, until a scrub has found all their referenced blocks readable. A wrong entry only
// causes reads. It is safe for concurrent use.
type DamagedPacks struct {
	s *Store

	mu    sync.Mutex
	packs map[uint32]bool
}

// Load reads the marks, and adds the referenced packs that are missing.
func (d *DamagedPacks) Load(s *Store) error {
	d.s, d.packs = s, map[uint32]bool{}
	names, err := s.Opt.FS.List(s.Opt.Dir)
	for _, name := range names {
		number, isMark := strings.CutPrefix(name, damagedPrefix)
		if no, err := strconv.ParseUint(number, 16, 32); isMark && err == nil {
			d.packs[uint32(no)] = true
			s.damaged.Store(true)
		}
	}

	present := s.PackStore.Packs()
	for no := range s.Index.Packs.All() {
		if _, ok := present[no]; !ok && !storepack.IsShared(no) {
			d.Note(no, storepack.ErrNotFound)
			s.LostNotes.Add(no, 0)
		}
	}

	return err
}

func (d *DamagedPacks) path(no uint32) string {
	return d.s.Path(fmt.Sprintf("%s%08x", damagedPrefix, no))
}

// Note adds a pack if err, the result of reading it, reports damage. A scrub then runs soon.
func (d *DamagedPacks) Note(no uint32, err error) {
	if IsDamage(err) && d.Add(no) {
		d.s.damaged.Store(true)
	}
}

// Add adds a pack, and reports whether it is new. It ignores a pack without live blocks, which
// compaction may just have deleted.
func (d *DamagedPacks) Add(no uint32) bool {
	if d.s.Index.Packs.Usage(no).Live == 0 {
		return false
	}

	d.mu.Lock()
	defer d.mu.Unlock()

	if d.packs[no] {
		return false
	}

	d.packs[no] = true
	f, err := d.s.Opt.FS.Create(d.path(no), durable.Category)
	if err == nil {
		err = f.Close()
	}
	if err == nil {
		err = durable.SyncDir(d.s.Opt.FS, d.s.Opt.Dir)
	}
	if err != nil {
		d.s.Opt.Logger.Warn("replica: cannot mark a pack as damaged", "err", err)
	}
	return true
}

// Remove forgets a pack.
func (d *DamagedPacks) Remove(no uint32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.packs[no] {
		delete(d.packs, no)
		_ = d.s.Opt.FS.Remove(d.path(no)) // the first scrub after a restart tries again
	}
}

// All returns a copy of the set.
func (d *DamagedPacks) All() map[uint32]bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.packs)
}

// Has reports whether a pack is in the set.
func (d *DamagedPacks) Has(no uint32) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.packs[no]
}

// IsLost reports whether a block or its base is in a pack with known damage, and that frame cannot
// be read.
func (d *DamagedPacks) IsLost(k *index.Block) bool {
	return d.isLost(k.Loc.Ref) || d.isLost(k.Base.Ref)
}

func (d *DamagedPacks) isLost(ref storepack.Ref) bool {
	if !d.Has(ref.Pack) {
		return false
	}
	_, err := d.s.PackStore.ReadUncached(ref)
	return IsDamage(err) && d.s.Index.Packs.Usage(ref.Pack).Live > 0 // otherwise the block has just been moved
}
