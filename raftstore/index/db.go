package index

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/packs/durable"
)

// FormatVersion is the newest version that this build reads. An index has version 1 until a frame of storepack.TypeLoose is to be
// written: builds that could not read one refuse it from then on.
const FormatVersion = 2

// ErrNoPoint is what a lookup says of a point that is not there.
var ErrNoPoint = errors.New("point is not in the snapshot index")

// Options configure a DB. The zero value is usable.
type Options struct {
	FS            vfs.FS // default: the operating system's
	CacheBytes    int64  // default 32 MiB
	MemTableBytes int64  // default 16 MiB
	SpareBytes    int64  // kept back in the file DIR.spare, for a disk that runs full
	Logger        *slog.Logger
}

// DB is the snapshot index of one node. It reads and writes the entries of slots itself, and owns a part for each other kind of key.
// Safe for concurrent use; at most one Intake, Mover or Forget may work on a group at a time.
type DB struct {
	Points  *Points
	Volumes *Volumes
	Packs   *Packs
	Sizes   *Sizes
	Objects *Objects

	*kv
	cache  *pebble.Cache
	logger *slog.Logger
}

// Open opens the index in dir, which it creates if absent. storepack.ErrFull: the disk has no room for what opening writes.
func Open(dir string, opt Options) (*DB, error) {
	if opt.CacheBytes <= 0 {
		opt.CacheBytes = 32 << 20
	}
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}
	k := &kv{}
	d := &DB{kv: k, logger: opt.Logger,
		Points:  &Points{kv: k, records: map[ident.GroupID]*records{}},
		Volumes: &Volumes{kv: k, named: map[uint32]bool{}, shortLists: map[uint32]bool{}},
		Packs:   &Packs{kv: k, usage: map[uint32]Usage{}, dead: map[uint32]bool{}},
		Sizes:   &Sizes{groups: map[ident.GroupID]*counted{}},
		Objects: &Objects{kv: k}}
	if opt.FS == nil {
		opt.FS = vfs.Default
	}
	if err := durable.Reread(opt.FS, dir, inPlace); err != nil {
		return nil, fmt.Errorf("open snapshot index: %w", err)
	}
	if err := d.openRoom(dir, opt); err != nil {
		return nil, err
	}
	d.cache = pebble.NewCache(opt.CacheBytes)
	err := d.takeOver(dir, opt)
	var db *pebble.DB
	if err == nil {
		db, err = pebble.Open(dir, d.options(opt))
	}
	if err != nil {
		d.cache.Unref()
		return nil, errors.Join(fmt.Errorf("open snapshot index: %w", err), d.lost())
	}
	d.db = db
	if err := errors.Join(d.Volumes.checkFormat(), d.Packs.load(), d.Volumes.loadNames(), d.lost()); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	d.fs.Stay()
	return d, nil
}

// inPlace reports whether the database goes on writing to a file: to its logs and manifests. Tables are synced before a manifest names
// them, and there are many.
func inPlace(name string) bool {
	return strings.HasSuffix(name, ".log") || strings.HasPrefix(name, "MANIFEST-")
}

// takeOver has what the log of the database has written to tables, in small pieces. Builds before December 2026 deleted a range for
// each forgotten point: read into one memtable of the full size, those take minutes and GiB of memory.
func (d *DB) takeOver(dir string, opt Options) error {
	o := d.options(opt)
	o.MemTableSize = takeOverBytes
	db, err := pebble.Open(dir, o)
	if err != nil {
		return err
	}
	return db.Close()
}

// takeOverBytes is the size of the memtables in takeOver.
const takeOverBytes = 64 << 10

// memTableBytes is how much the database collects in memory before it writes a table.
const memTableBytes = 16 << 20

func (d *DB) options(opt Options) *pebble.Options {
	o := &pebble.Options{
		FS:                          d.fs,
		Cache:                       d.cache,
		Comparer:                    comparer,
		Merger:                      usageMerger,
		MemTableSize:                uint64(cmp.Or(opt.MemTableBytes, memTableBytes)),
		MemTableStopWritesThreshold: 4,
		FormatMajorVersion:          pebble.FormatNewest,
		Logger:                      quietLogger{opt.Logger},
		EventListener:               &pebble.EventListener{DataCorruption: d.damaged},
	}
	for i := range o.Levels {
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	return o
}

// damaged is told of files of the database that are missing or do not check. Whoever wanted to read them gets an error.
func (d *DB) damaged(info pebble.DataCorruptionInfo) {
	if !d.fs.Frozen() {
		d.logger.Error("snapshot index: damage", "file", info.Path, "err", info.Details)
	}
}

// quietLogger passes on what the database finds wrong; what it does is not of interest.
type quietLogger struct{ l *slog.Logger }

func (quietLogger) Infof(string, ...any) {}
func (q quietLogger) Errorf(f string, args ...any) {
	q.l.Error("snapshot index: " + fmt.Sprintf(f, args...))
}
func (q quietLogger) Fatalf(f string, args ...any) {
	// The database can not write its log and does not know what it has: the node stops here and recovers when it is
	// started again. A disk that is full does not come to this.
	q.l.Error("snapshot index: " + fmt.Sprintf(f, args...))
	panic("snapshot index: " + fmt.Sprintf(f, args...))
}

// Sync makes everything that was committed before durable.
func (d *DB) Sync() error {
	if err := d.db.LogData(nil, pebble.Sync); err != nil {
		return fmt.Errorf("snapshot index: sync: %w", err)
	}
	return d.lost()
}

// Close closes the database. Readers must be closed before.
func (d *DB) Close() error {
	d.Leave()
	err := d.db.Close()
	d.cache.Unref()
	if err != nil {
		return fmt.Errorf("close snapshot index: %w", err)
	}
	return nil
}

var _ io.Closer = (*DB)(nil)
