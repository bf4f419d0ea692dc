package intercept

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/wal"
)

// Create durably creates an empty group in dir, and creates dir if necessary. It returns ErrExists
// if dir holds a group, and ErrInUse if another process has it open.
func Create(dir string, opt Options) (*Group, error) {
	return CreateWithID(dir, opt, ident.GroupID{UUID: ident.NewUUID()})
}

// CreateWithID is like Create for a group that replaces one of which the provider has no point.
func CreateWithID(dir string, opt Options, id ident.GroupID) (*Group, error) {
	opt = opt.withDefaults()
	if opt.SegmentBytes < 16*wal.PageBytes || opt.SegmentBytes%wal.PageBytes != 0 {
		return nil, fmt.Errorf("segments of %d bytes, a multiple of %d from %d on wanted: %w", opt.SegmentBytes,
			wal.PageBytes, 16*wal.PageBytes, ErrArgument)
	}

	if err := opt.FS.MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("group directory: %w", err)
	}

	f, err := lockGroupDir(dir, opt)
	if err != nil {
		return nil, err
	}

	g := newGroup(f, opt)
	if err := g.create(id); err != nil {
		f.unlock()
		return nil, err
	}

	return g, nil
}

// newGroup returns a group with only the components that do not need the log.
func newGroup(f *groupDir, opt Options) *Group {
	return &Group{
		opt:      opt,
		dir:      f,
		stacks:   newStacks(),
		bases:    newBases(f),
		meter:    new(rateMeter),
		wanted:   newDamageLog(opt.Logger),
		activity: newActivity(),
		disk:     opt.Pool.disk.Join(),
		done:     make(chan struct{}),
	}
}

// create initializes the directory. It first removes the log segments of an earlier Create that
// crashed. Such an attempt had no volumes, so if volume files exist, the checkpoint of a real group
// was lost. Those files and the log are then the only copy of the data, and create fails without
// touching them.
func (g *Group) create(id ident.GroupID) error {
	f := g.dir
	names, err := f.listIfNotGroup()
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(names, volumeFilePattern.MatchString); i >= 0 {
		return &DamageError{Path: filepath.Join(f.path, checkpoint.FileName), Err: fmt.Errorf("%w, and %s is there", fs.ErrNotExist, names[i])}
	}
	if err := f.remove(names, isSegment); err != nil {
		return err
	}

	state := checkpoint.State{
		Group:        id,
		Timeline:     ident.Timeline{UUID: ident.NewUUID()},
		SegmentBytes: g.opt.SegmentBytes,
	}

	if g.log, state.Start, err = wal.Create(g.logOptions(&state)); err != nil {
		return err
	}

	store, err := checkpoint.Create(f.fs, f.path, &state)
	if err != nil {
		return errors.Join(err, g.log.Abandon())
	}
	if err := f.fs.SyncDir(filepath.Dir(f.path)); err != nil {
		return errors.Join(fmt.Errorf("group directory: %w", err), g.log.Abandon(), store.Close())
	}

	g.assemble(store, state)
	g.begin(newReplay(&state))
	return nil
}

// Open opens the group in dir. It replays the part of the log that is not destaged and continues in
// a new segment. Data that a power loss left after the last complete record is discarded. Open
// repairs the damaged files that can be rebuilt, and fails with a *DamageError for other damage
// that it meets. Other errors include ErrNotGroup and ErrInUse.
func Open(dir string, opt Options) (*Group, error) {
	opt = opt.withDefaults()
	f, err := lockGroupDir(dir, opt)
	if err != nil {
		return nil, err
	}
	g := newGroup(f, opt)
	if err := g.open(); err != nil {
		f.unlock()
		return nil, fmt.Errorf("group in %s: %w", dir, err)
	}
	return g, nil
}

func (g *Group) open() error {
	f := g.dir
	written := onClock(logWritten(f.fs, f.path), g.opt.Now())
	if err := durable.Reread(f.fs, f.path, inPlaceFilePattern.MatchString); err != nil {
		return err
	}

	store, state, err := checkpoint.OpenOrRestore(f.fs, f.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return ErrNotGroup
	case errors.Is(err, checkpoint.ErrCorrupt):
		return &DamageError{Path: filepath.Join(f.path, checkpoint.FileName), Err: err}
	case err != nil:
		return err
	}

	f.localCopy.Store(uint32(state.LocalCopy))
	f.hashings.Store(new(state.Hashings))
	if store.FromBackup() {
		f.damage.repaired(filepath.Join(f.path, checkpoint.FileName), "it was restored from "+checkpoint.BackupName+", and no data was lost")
	}

	r, began := newReplay(&state), time.Now()
	var found wal.Recovered
	logOptions := g.logOptions(&state)
	if logOptions.Published, logOptions.AcceptLoss = state.Committed.End, g.opt.AcceptLoss; state.Sent != nil {
		logOptions.Published = state.Sent.Point.End
	}

	if g.log, found, err = wal.Recover(logOptions, state.Start, r.record); err != nil {
		store.Close()
		return err
	}

	for _, name := range found.Patched {
		f.damage.repaired(name, "its records were identified by the second copy of their headers")
	}

	if found.Truncated != "" {
		f.damage.repaired(found.Truncated, "the writes after the damage were discarded, as the operator has confirmed")
	}

	g.assemble(store, state)
	if err := g.resume(&state, r, found.Cuts); err != nil {
		_ = g.log.Abandon()
		g.closeFiles()
		return err
	}

	g.opt.Logger.Info("write log read", "group", g.id, "records", found.Records, "bytes", found.Bytes,
		"dropped", found.Dropped, "took", time.Since(began))
	g.outbox.restoreResumeEnd()
	r.restoreWriteTimes(g.arrivals, state.Committed.End, written)
	g.begin(r)
	return nil
}

// resume opens the files that the checkpoint s and the log refer to, durably records where the log
// was cut, and finishes the block writes that the previous process left incomplete.
func (g *Group) resume(s *checkpoint.State, r *replay, cuts []wal.Cut) (err error) {
	for number, id := range r.bases {
		b, err := openBase(g.dir, s, number, id, r.table.size(number), g.opt.AcceptLoss)
		if err != nil {
			return err
		}
		g.bases.put(b)
	}

	if err := g.shadows.open(s); err != nil {
		return err
	}
	if err := g.firstSyncs.load(s); err != nil {
		return err
	}

	// No file may be written or removed before the checkpoint lists the converted and rebuilt ones.
	// The synced end of the log is lower than before if a loss was accepted.
	g.ledger.noteSynced()
	if err := g.ledger.update(func(s *checkpoint.State) { s.Start.Cuts, s.Start.Synced = cuts, g.log.Synced() }); err != nil {
		return err
	}
	if err := g.removeOrphans(); err != nil {
		return err
	}

	for _, rec := range r.damaged {
		g.dir.damage.suspect(rec.Volume, rec.Off, rec.Len)
	}

	r.layers, err = g.destager.writer.resume(r.layers)
	return err
}

// begin starts the group with the layers of r, the last of which is open.
func (g *Group) begin(r *replay) {
	g.stacks.table.Store(r.table)
	g.stacks.install(r.layers)
	for i := range r.table.volumes {
		g.catalog.add(&r.table.volumes[i])
	}

	g.sealer.end = r.top().first - 1
	if r.since.Records > 0 {
		g.activity.note()
	}

	g.SetWeight(g.opt.Weight)
	g.log.Begin(r.top(), r.since)
	if g.bases.overwritten() {
		g.Fence(errOverwritten)
	}

	g.destager.ended = make(chan struct{})
	g.workers.Go(g.sealer.run)
	g.workers.Go(g.destager.run)
}

// removeOrphans removes the files of volumes and shadows that are in no table. A crash can leave
// such files behind.
func (g *Group) removeOrphans() error {
	names, err := g.dir.fs.List(g.dir.path)
	if err != nil {
		return fmt.Errorf("base: %w", err)
	}

	keep := make(map[string]bool)
	for _, b := range g.bases.all() {
		raw, leaves := baseNames(g.dir.path, b.id)
		keep[raw], keep[leaves], keep[deviceName(g.dir.path, b.id)] = true, true, true
	}

	g.firstSyncs.files(keep)
	for _, s := range *g.shadows.chain.Load() {
		for _, b := range s.files {
			raw, leaves := shadowNames(g.dir.path, s.id, b.id)
			keep[raw], keep[leaves] = true, true
		}
	}

	return g.dir.remove(names, func(name string) bool {
		return volumeFilePattern.MatchString(name) && !keep[filepath.Join(g.dir.path, name)]
	})
}

// replay builds the layers from the log.
type replay struct {
	table  *table // after the last record
	layers []*layer
	since  wal.Usage                 // log usage of the last layer
	bases  map[uint32]ident.VolumeID // IDs of all volumes that appear in any table
	tagger *classify.Tagger          // restores the expected sizes, which the log does not store

	damaged []wal.Record // writes whose payload may be damaged, without that payload
}

// newReplay begins with the state of the checkpoint.
func newReplay(s *checkpoint.State) *replay {
	r := &replay{
		table:  &table{next: s.NextNumber, volumes: s.Volumes},
		bases:  make(map[uint32]ident.VolumeID),
		tagger: classify.NewTagger(),
	}

	r.layers = []*layer{newLayer(s.Start.Seq, s.Start.Pos, r.table)}
	for i := range s.Shadows {
		for _, v := range s.Shadows[i].Volumes {
			r.bases[v.Number] = v.ID
		}
	}

	for _, v := range s.Volumes {
		r.bases[v.Number] = v.ID
	}

	return r
}

func (r *replay) top() *layer { return r.layers[len(r.layers)-1] }

// record applies one log record.
func (r *replay) record(rec *wal.Record) error {
	l := r.top()
	r.since.Records++
	r.since.Bytes += wal.RecordBytes(int64(len(rec.Payload)))

	switch rec.Kind {
	case wal.KindWrite, wal.KindZero:
		insert(l, rec.Volume, []wal.Record{*rec}, []classify.Tag{r.tagger.Retag(classify.Tag(rec.Tag), rec.Payload, rec.Off)})
		if rec.Damaged {
			r.damaged = append(r.damaged, wal.Record{Volume: rec.Volume, Off: rec.Off, Len: rec.Len})
		}
	case wal.KindTable:
		c, err := decodeTableChange(rec.Payload)
		if err != nil {
			return fmt.Errorf("record %d: %w", rec.Seq, err)
		}
		r.table = r.table.with(c)
		r.bases[c.volume.Number] = c.volume.ID
	case wal.KindSeal:
		end := rec.Pos + wal.Pos(wal.RecordBytes(int64(len(rec.Payload))))
		l.seal(rec.Seq, end, r.table, string(rec.Payload), time.Unix(0, int64(rec.Aux)))
		l.finish()
		r.since = wal.Usage{}
		r.layers = append(r.layers, newLayer(rec.Seq+1, end, r.table))
	}

	return nil
}

// restoreWriteTimes estimates when the first write of each replayed layer arrived. Records carry no
// time. Unless arrivals has an entry, a sealed layer uses the time of its seal, and the open layer
// uses written, the time of the last write to the log. Both are at most one epoch too late.
func (r *replay) restoreWriteTimes(a *arrivals, committed ident.Seq, written time.Time) {
	if err := a.load(); err != nil {
		a.logger.Warn("the age of the unsent writes is not known, so the reported lag may be too short", "err", err)
	}

	for _, l := range r.layers {
		switch known := a.upTo(l.first); {
		case l.end == 0 && r.since.Records == 0:
		case known.Seq == l.first:
			l.began = known.At
		case l.end == 0:
			l.began = written
			a.note(committed, l.first, written)
		}
	}

	if next, bottom := committed+1, r.layers[0]; bottom.first > next && a.upTo(next).At.IsZero() {
		a.note(committed, next, cmp.Or(bottom.began, written)) // the best estimate without the arrivals file
	}
}
