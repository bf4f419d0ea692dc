package index

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
)

// An index starts at format version 1. The version is raised before the store gets something that
// older builds cannot read, so that they reject the index.
const (
	versionLoose      = 2 // frames of storepack.TypeLoose
	versionLinked     = 3 // linked packs
	versionReferences = 4 // entries that point to frames which do not name them
	versionDeltas     = 5 // blocks that are stored as deltas
	versionKeyed      = 6 // keyed leaves

	FormatVersion = versionKeyed // the newest version that this build reads
)

// ErrNoPoint means that a point is not in the index.
var ErrNoPoint = errors.New("point is not in the snapshot index")

// Options configure a DB. The zero value is usable.
type Options struct {
	FS            vfs.FS // default: the operating system's
	CacheBytes    int64  // default 32 MiB
	MemTableBytes int64  // default 16 MiB
	SpareBytes    int64  // space reserved in the file DIR.spare, released when the disk fills up
	Logger        *slog.Logger
}

// DB is the snapshot index of one node. It handles slot entries itself, and has a component for
// each other kind of key. It is safe for concurrent use, but at most one PointWriter, Relocator or
// Forget may work on a group at a time.
type DB struct {
	Points  *Points
	Volumes *Volumes
	Packs   *Packs
	Sizes   *Sizes
	Objects *Objects
	Digests *Digests

	*kv
	logger *slog.Logger
	mark   commitMark

	checkpointMu sync.Mutex // keeps the serial numbers of checkpoints in order
}

// Open opens the index in dir, creating it if necessary. It returns storepack.ErrFull if the disk
// is too full to open it.
func Open(dir string, opt Options) (*DB, error) {
	if opt.CacheBytes <= 0 {
		opt.CacheBytes = 32 << 20
	}
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}

	k := &kv{}
	d := &DB{
		kv:      k,
		logger:  opt.Logger,
		Points:  &Points{kv: k, records: map[ident.GroupID]*records{}},
		Volumes: &Volumes{kv: k, named: map[uint32]bool{}, firstUses: map[uint32]uint64{}},
		Packs:   &Packs{kv: k, usage: map[uint32]Usage{}, dead: map[uint32]bool{}},
		Sizes:   &Sizes{groups: map[ident.GroupID]*counted{}},
		Digests: &Digests{kv: k},
		Objects: &Objects{kv: k},
	}

	if opt.FS == nil {
		opt.FS = vfs.Default
	}
	if err := durable.RereadStore(opt.FS, dir, inPlace); err != nil {
		return nil, fmt.Errorf("open snapshot index: %w", err)
	}
	if err := d.openFS(dir, opt); err != nil {
		return nil, err
	}

	db, err := openPebble(dir, d.fs, opt)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open snapshot index: %w", err), d.checkNotLost())
	}

	d.db = db
	err = d.Volumes.checkFormat()
	if err == nil {
		err = d.Packs.load()
	}
	if err == nil {
		err = d.Digests.load()
	}
	if err == nil {
		err = d.Volumes.loadNames()
	}
	if err == nil {
		err = d.mark.open(k, opt.FS, dir)
	}
	if err := errors.Join(err, d.checkNotLost()); err != nil {
		return nil, errors.Join(err, d.Close())
	}

	d.fs.ResumeWaiting()
	return d, nil
}

// inPlace reports whether Pebble keeps appending to a file, as it does to logs and manifests.
// Tables are excluded: there are many, and each is synced before a manifest refers to it.
func inPlace(name string) bool {
	return strings.HasSuffix(name, ".log") || strings.HasPrefix(name, "MANIFEST-")
}

// Sync makes everything that was committed before durable.
func (d *DB) Sync() error {
	if err := d.db.LogData(nil, pebble.Sync); err != nil {
		return fmt.Errorf("snapshot index: sync: %w", err)
	}
	return d.checkNotLost()
}

// Close closes the database. All Readers must be closed first.
func (d *DB) Close() error {
	d.StopWaiting()
	d.mark.close()
	if err := d.db.Close(); err != nil {
		return fmt.Errorf("close snapshot index: %w", err)
	}
	return nil
}

var _ io.Closer = (*DB)(nil)
