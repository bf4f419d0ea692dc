package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/cloud"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target/ratelimit"
)

// damagesMax limits the damaged ranges that one scrub lists.
const damagesMax = 4096

// damagePointsMax limits the points that are listed for one damaged range.
const damagePointsMax = 256

// Damage is a range of a volume that this node cannot read at some points.
type Damage struct {
	Group    ident.GroupID
	Volume   ident.VolumeID
	Off, Len int64         // in bytes
	Points   []ident.Point // the retained points that are affected, oldest first
	Err      error
}

// Report is the result of a scrub.
type Report struct {
	Packs    int   // store packs that were read
	Bytes    int64 // their total size
	Damages  []Damage
	Omitted  int   // damaged ranges that are not listed
	Repaired int64 // bytes of volumes that were repaired

	DisksRepaired int64 // bytes of standby disks that were repaired
	DisksFailed   int   // standby disks that could not be read, or that differ and were not repaired

	JournalDamaged int64 // points of the journal that were damaged, and are gaps now

	// Locked lists errors about missing keys. Data encrypted with these keys was not checked. It
	// does not count as damaged and is not repaired; the key ring must be restored.
	Locked []error
}

// Scrubber finds and repairs damage. It is safe for concurrent use.
type Scrubber struct {
	s      *store.Store
	groups *group.Table
	bucket *cloud.Objects
	outage atomic.Pointer[time.Time] // when Rescue last found the bucket unreachable
}

// New returns a Scrubber. bucket is nil if there is no bucket.
func New(s *store.Store, groups *group.Table, bucket *cloud.Objects) *Scrubber {
	return &Scrubber{s: s, groups: groups, bucket: bucket}
}

// Options configure one scrub.
type Options struct {
	BytesPerSecond int64              // 0 means no limit
	Local          bool               // only those objects of the bucket are read that are known to be damaged
	After          uint32             // the same holds for the packs up to this number, which an interrupted scrub has read
	Progress       func(after uint32) // receives the value of After with which the scrub could be resumed
}

// Scrub checks all stored data, repairs what it can and reports the rest.
func (s *Scrubber) Scrub(ctx context.Context, opt Options) (Report, error) {
	k := s.newPass(ctx, opt)
	if err := k.readPacks(opt); err != nil {
		return k.report, err
	}
	if err := k.readObjects(); err != nil {
		return k.report, err
	}
	if err := k.readIndex(); err != nil {
		return k.report, err
	}
	if err := k.resolve(true); err != nil {
		return k.report, err
	}
	if err := s.s.LostNotes.Restore(ctx); err != nil {
		return k.report, err
	}

	for no, bad := range k.bad {
		if bad && !k.unresolved[no] {
			s.s.DamagedPacks.Remove(no)
		}
	}

	return k.report, k.incomplete
}

func (s *Scrubber) newPass(ctx context.Context, opt Options) *pass {
	return &pass{
		s:          s.s,
		groups:     s.groups,
		bucket:     s.bucket,
		ctx:        ctx,
		local:      opt.Local,
		findable:   map[uint32]map[storepack.Ref]bool{},
		limiter:    ratelimit.New(opt.BytesPerSecond),
		bad:        s.s.DamagedPacks.All(),
		ends:       map[uint32]uint32{},
		unresolved: map[uint32]bool{},
		unusable:   map[uint32]error{},
		known:      map[storepack.Ref]error{},
	}
}

// pass is the state of one scrub or repair.
type pass struct {
	s         *store.Store
	groups    *group.Table
	bucket    *cloud.Objects // nil if there is no bucket
	ctx       context.Context
	local     bool // read only the objects in the bucket that are known to be damaged
	offered   bool // the content for repairs comes from a source that the source site can change
	listsOnly bool // nothing is repaired, so a readable frame behind a destroyed header does not count
	limiter   ratelimit.Limiter
	bad       map[uint32]bool         // for each pack that was read, whether any part is damaged, referenced or not
	known     map[storepack.Ref]error // results of reading single frames of damaged packs
	ends      map[uint32]uint32       // for each local pack that was read, the end of its last frame
	found     []suspect
	repairs   repairQueue
	report    Report

	unusable   map[uint32]error                  // objects with a damaged catalogue; even their readable blocks are stored again
	findable   map[uint32]map[storepack.Ref]bool // for each damaged local pack, the frames that a rebuild of the index would find
	unresolved map[uint32]bool                   // packs that still have unreadable blocks
	incomplete error                             // why a damaged object could not be checked again
}

// suspect is a run of blocks in an index entry that could not be read.
type suspect struct {
	index.Written
	first, count int // blocks within the slot
	err          error
}

// readPacks reads and decodes every local store pack.
func (k *pass) readPacks(opt Options) error {
	sizes := k.s.PackStore.Packs()
	for _, no := range slices.Sorted(maps.Keys(sizes)) {
		if k.s.Ctx.Err() != nil {
			return store.ErrClosed
		}

		if no <= opt.After && !k.bad[no] {
			k.bad[no], k.ends[no] = false, uint32(sizes[no])
		} else if err := k.readPack(no, sizes[no]); err != nil {
			return fmt.Errorf("scrub: %w", err)
		}

		k.report.Packs++
		k.report.Bytes += sizes[no]
		if no > opt.After && len(k.report.Locked) == 0 { // a resumed scrub must report a missing key too
			opt.Progress(no)
		}
	}

	return nil
}

func (k *pass) readPack(no uint32, bytes int64) error {
	references, err := k.s.References(k.ctx, no)
	if err != nil {
		k.s.Opt.Logger.Error("scrub: cannot check or restore a reference file", "pack", no, "err", err)
	}
	if err := k.limiter.Wait(k.ctx, bytes); err != nil {
		return err
	}

	summary := storepack.Summary{References: references}
	err = k.s.PackStore.Scan(no, func(ref storepack.Ref, typ uint8, payload []byte) error {
		k.ends[no] = ref.At + ref.Len
		if typ == storepack.TypePoint {
			summary.Records = append(summary.Records, payload)
			return nil
		}
		f, err := storepack.DecodeFrame(typ, payload)
		if err == nil {
			summary.Frames = append(summary.Frames, storepack.FrameAt{At: ref.At, Len: ref.Len, Head: f.Head})
		}
		return err
	})

	if packs := k.s.PackStore; packs.Closed(no) && packs.Pin(no) {
		if err := packs.Summaries.Repair(no, &summary); err != nil {
			k.s.Opt.Logger.Error("scrub: cannot check or restore the summary of a pack", "pack", no, "err", err)
		}
		packs.Unpin(no)
	}

	if k.keyMissing(err) {
		k.ends[no], err = math.MaxUint32, nil
	}

	k.noteRead(no, err != nil)
	if err != nil || k.ends[no] == 0 {
		k.survey(no, false)
	}
	return nil
}

// appendWait is how long survey waits for the appends to a pack. One that is in progress looks like
// damage.
const appendWait = time.Second

// survey determines what a rebuild of the index would miss in a local pack: its lost notes, and the
// intact frames behind a destroyed header. A rebuild cannot search for those frames, because the
// content of a volume may look like one. damaged says that the pack is known to have lost a frame.
func (k *pass) survey(no uint32, damaged bool) {
	packs := k.s.PackStore
	if !packs.Pin(no) {
		return // it is being deleted, or was already missing at the start
	}
	defer packs.Unpin(no)

	_ = packs.Finish(no) // even after an error, nothing more is appended behind the damage
	for end := time.Now().Add(appendWait); !packs.Closed(no) && time.Now().Before(end); {
		time.Sleep(appendWait / 100)
	}

	found := map[storepack.Ref]bool{}
	err := packs.Survey(no, func(ref storepack.Ref, _ uint8, _ []byte) error {
		found[ref] = true
		return nil
	}, func(storepack.Ref, error) { damaged = true })
	if store.IsDamage(err) || err == nil && (damaged || len(found) == 0) {
		k.findable[no] = found
		k.s.LostNotes.Add(no, uint32(len(found)))
	}
}

// noteRead records the result of reading a pack. Damage is published at once, because the repair
// may be hours away.
func (k *pass) noteRead(no uint32, damaged bool) {
	k.bad[no] = k.bad[no] || damaged
	if damaged {
		k.s.DamagedPacks.Add(no)
	}
}

// keyMissing reports whether err is about a missing key, and if so adds it to the report. Whether
// such a pack is also damaged is unknown.
func (k *pass) keyMissing(err error) bool {
	if !errors.Is(err, keys.ErrKey) {
		return false
	}
	if len(k.report.Locked) < damagesMax {
		k.report.Locked = append(k.report.Locked, err)
	}
	return true
}

// readIndex checks every referenced block whose pack is damaged or missing.
func (k *pass) readIndex() error {
	err := k.s.Index.Entries(func(e index.Written, s *index.Slot) error {
		for i := 0; i < len(s); {
			n, err := k.check(s, i)
			if err != nil {
				k.found = append(k.found, suspect{e, i, n, err})
			}
			i += n
		}
		return k.ctx.Err()
	})
	if err != nil {
		return fmt.Errorf("scrub: %w", err)
	}
	return nil
}

// check checks block i of a slot. It returns the length of the run of blocks from i that are all
// readable or all unreadable.
func (k *pass) check(s *index.Slot, i int) (n int, err error) {
	err = k.block(&s[i])
	for n = 1; i+n < len(s); n++ {
		if other := k.block(&s[i+n]); (other == nil) != (err == nil) {
			break
		}
	}
	return n, err
}

// block checks the frames that a block needs.
func (k *pass) block(b *index.Block) (err error) {
	for _, at := range b.Locs() {
		if at != (index.Loc{}) {
			frameErr := k.frame(at.Ref)
			err = cmp.Or(err, frameErr)
		}
	}
	return err
}

func (k *pass) frame(ref storepack.Ref) error {
	bad, there := k.bad[ref.Pack]
	if there && !bad && (storepack.IsShared(ref.Pack) || ref.At < k.ends[ref.Pack]) { // a pack may be cut off between two frames
		return nil
	}

	err, known := k.known[ref]
	if !known {
		if _, err = k.readFrame(ref); k.keyMissing(err) {
			err = nil
		}

		k.known[ref] = err

		if store.IsDamage(err) {
			k.noteRead(ref.Pack, true)
			if k.findable[ref.Pack] == nil {
				k.survey(ref.Pack, true)
			}
			if !there && storepack.IsShared(ref.Pack) { // the object was not listed yet, so the next scrub must check all of it
				k.unresolved[ref.Pack] = true
			}
		}
	}

	return err
}

// errHidden makes a scrub store a readable block again.
var errHidden = errors.New("the frame is behind a destroyed header")

// read reads a block, bypassing the cache.
func (k *pass) read(b *index.Block) ([]byte, error) { return k.s.Content(b, k.readFrame) }

func (k *pass) readFrame(ref storepack.Ref) (*storepack.Frame, error) {
	if err := k.unusable[ref.Pack]; err != nil {
		return nil, err
	}
	f, err := k.s.PackStore.ReadUncached(ref)
	if err != nil {
		return nil, err
	}
	if found := k.findable[ref.Pack]; found != nil && !found[ref] && !k.listsOnly {
		return nil, fmt.Errorf("%w: pack %d at %d: %w", storepack.ErrDamaged, ref.Pack, ref.At, errHidden)
	}
	return f, nil
}

// resolve translates the suspects into ranges of volumes and their points, and skips those that are
// no longer referenced. With repair, it tries to repair each range, and reports only those for
// which that fails.
func (k *pass) resolve(repair bool) error {
	if len(k.found) == 0 {
		return nil
	}

	volumes, err := scrubVolumes(k.s)
	if err != nil {
		return err
	}

	for _, x := range k.found {
		unreadable, err := k.unreadable(x)
		if err != nil {
			return err
		}

		v := volumes[x.Volume]
		if len(unreadable) == 0 || v == nil {
			continue
		}

		d := Damage{
			Group:  v.group,
			Volume: v.id,
			Off:    int64(x.Slot)*index.SlotBytes + int64(x.first)*leaf.BlockSize,
			Len:    int64(x.count) * leaf.BlockSize,
			Err:    x.err,
		}

		var shows *index.Point
		for _, p := range v.points {
			if p.Number >= x.Number && (x.Newer == 0 || p.Number < x.Newer) {
				d.Points, shows = append(d.Points, p.Point), p
			}
		}

		if shows == nil {
			continue
		}

		if n := len(d.Points); n > damagePointsMax {
			d.Points = slices.Concat(d.Points[:damagePointsMax/2], d.Points[n-damagePointsMax/2:])
			d.Err = fmt.Errorf("%w; also at the %d points between the oldest and the newest that are listed", d.Err, n-damagePointsMax)
		}

		if !repair {
			k.add(d)
			continue
		}

		k.queueRepair(x, unreadable, d, v, shows)
		if err := k.ctx.Err(); err != nil {
			return fmt.Errorf("scrub: %w", err)
		}
	}

	k.finishRepairs()
	return k.ctx.Err()
}

func (k *pass) add(d Damage) {
	if last := len(k.report.Damages) - 1; last >= 0 {
		l := &k.report.Damages[last]
		if l.Volume == d.Volume && l.Off+l.Len == d.Off && slices.Equal(l.Points, d.Points) {
			l.Len += d.Len
			return
		}
	}

	if len(k.report.Damages) == damagesMax {
		k.report.Omitted++
		return
	}

	k.report.Damages = append(k.report.Damages, d)
}

// badBlock is an unreadable block.
type badBlock struct {
	off      int64 // in its volume
	at, base index.Loc
}

// unreadable returns the suspect's blocks that are still in the index and still unreadable. Each
// block must be checked, because the repair of another entry may have covered only some of them.
func (k *pass) unreadable(x suspect) (bad []badBlock, err error) {
	r, err := k.s.Index.NewReader()
	if err != nil {
		return nil, err
	}

	var s index.Slot
	number, err := r.Lookup(x.Volume, x.Slot, x.Number, &s)
	if err = errors.Join(err, r.Close()); err != nil || number != x.Number {
		return nil, err
	}

	frames := map[[2]storepack.Ref]error{} // each combination is read once
	for i, b := range s[x.first : x.first+x.count] {
		if b.IsZero() {
			continue
		}
		needed := [2]storepack.Ref{b.Loc.Ref, b.Base.Ref}
		if _, read := frames[needed]; !read {
			_, frames[needed] = k.read(&b)
		}
		if frames[needed] != nil {
			bad = append(bad, badBlock{int64(x.Slot)*index.SlotBytes + int64(x.first+i)*leaf.BlockSize, b.Loc, b.Base})
		}
	}

	return bad, nil
}

// scrubVolume describes the volume that has a given number in the index.
type scrubVolume struct {
	group  ident.GroupID
	id     ident.VolumeID
	points []*index.Point // the points that contain the volume, oldest first
}

func scrubVolumes(s *store.Store) (map[uint32]*scrubVolume, error) {
	groups, err := s.Index.Points.Groups()
	if err != nil {
		return nil, err
	}

	out := map[uint32]*scrubVolume{}
	for _, g := range groups {
		var before []index.Volume
		err := s.Index.Points.Numbers(g, func(number uint64, forgetting bool) error {
			if forgetting {
				return nil
			}

			p, err := s.Index.Points.Point(g, number)
			if err != nil {
				return store.IgnoreNoPoint(err)
			}
			if slices.Equal(before, p.Volumes) { // share the slice, because there may be very many points
				p.Volumes = before
			}

			before, p.Commit = p.Volumes, nil
			for _, v := range p.Volumes {
				if out[v.Number] == nil {
					out[v.Number] = &scrubVolume{group: g, id: v.ID}
				}
				out[v.Number].points = append(out[v.Number].points, p)
			}

			return nil
		})
		if err != nil {
			return nil, err
		}
	}

	return out, nil
}

// readObjects downloads every object that this node's index refers to, and checks it against its
// name. A local scrub assumes that an object without known damage is intact if the bucket lists it
// with its size.
func (k *pass) readObjects() error {
	h := k.bucket
	if h == nil {
		return nil
	}
	if err := h.RepairKeys(k.ctx); err != nil {
		k.s.Opt.Logger.Error("scrub: the data keys in the bucket could not be checked", "err", err)
	}

	numbers := h.Numbers()
	unlisted, err := h.Audit(k.ctx, numbers, !k.local)
	if err != nil {
		k.s.Opt.Logger.Error("scrub: the list of objects in the bucket could not be checked", "err", err)
	}

	for _, no := range numbers {
		if k.local && !k.bad[no] && !unlisted[no] {
			k.bad[no] = false
			continue
		}

		o, err := h.Find(no)
		if err != nil || k.s.Index.Packs.Usage(no).Live == 0 {
			continue
		}
		if err := k.limiter.Wait(k.ctx, int64(o.Size)); err != nil {
			return fmt.Errorf("scrub: %w", err)
		}

		err = h.Verify(k.ctx, o)
		switch {
		case err == nil:
		case errors.Is(err, bucket.ErrNotFound), errors.Is(err, bucket.ErrDamaged):
			k.s.Opt.Logger.Error("scrub: an object of the bucket is damaged or missing", "object", o.ID, "err", err)
			if err := h.CheckCatalogue(k.ctx, o); store.IsDamage(err) {
				k.unusable[no] = err
			}
		default:
			k.incomplete = fmt.Errorf("scrub: object %s cannot be read: %w", o.ID, err)
			if !k.local {
				return k.incomplete
			}
			k.bad[no] = false // the local packs must still be repaired
			continue
		}

		k.report.Packs++
		k.report.Bytes += int64(o.Size)
		k.noteRead(no, err != nil)
	}

	return nil
}
