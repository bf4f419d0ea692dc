package index

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"

	"github.com/weirstor/weir/raftstore/diskspace"
)

// database, writeBatch and iterator keep Pebble's structs out of the fields and methods of this
// package's exported types. Otherwise the compiler instantiates Pebble's generic code again in each
// of the 60 packages that can reach a DB, which is a large part of the build.
type database interface {
	writer
	Get(key []byte) ([]byte, io.Closer, error)
	LogData(data []byte, o *pebble.WriteOptions) error
	NewBatch() writeBatch
	NewIter(lower, upper []byte) (iterator, error) // nil stands for no bound
	Flush() error
}

type writeBatch interface {
	writer
	Commit(o *pebble.WriteOptions) error
	Len() int
}

type writer interface {
	io.Closer
	Set(key, value []byte, o *pebble.WriteOptions) error
	Merge(key, value []byte, o *pebble.WriteOptions) error
	Delete(key []byte, o *pebble.WriteOptions) error
	DeleteRange(start, end []byte, o *pebble.WriteOptions) error
}

type iterator interface {
	io.Closer
	First() bool
	Last() bool
	Next() bool
	SeekGE(key []byte) bool
	SeekLT(key []byte) bool
	SeekPrefixGE(key []byte) bool
	SetBounds(lower, upper []byte)
	Key() []byte
	Value() []byte
	ValueAndErr() ([]byte, error)
	Error() error
}

type pebbleDB struct{ *pebble.DB }

func (p pebbleDB) NewBatch() writeBatch { return p.DB.NewBatch() }

func (p pebbleDB) NewIter(lower, upper []byte) (iterator, error) {
	it, err := p.DB.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return nil, err
	}
	return it, nil
}

func openPebble(dir string, fs *diskspace.FS, opt Options) (database, error) {
	if err := flushOldLog(dir, pebbleOptions(fs, opt)); err != nil {
		return nil, err
	}
	db, err := pebble.Open(dir, pebbleOptions(fs, opt))
	return pebbleDB{db}, err
}

// flushOldLog flushes Pebble's write-ahead log to tables, using small memtables. A log written by a
// build from before December 2026 has a range deletion for each forgotten point. Replaying those
// into one full-size memtable takes minutes and gigabytes of memory.
func flushOldLog(dir string, o *pebble.Options) error {
	o.MemTableSize = logFlushBytes
	db, err := pebble.Open(dir, o)
	if err != nil {
		return err
	}
	return db.Close()
}

// logFlushBytes is the size of the memtables in flushOldLog.
const logFlushBytes = 64 << 10

// memTableBytes is the default size of a memtable.
const memTableBytes = 16 << 20

// pebbleFormat is the format in which every release stores its Pebble databases. Pebble upgrades a
// database to the format that it is opened with, and older builds cannot open it then. With
// pebble.FormatNewest, updating the dependency would do that unnoticed.
const pebbleFormat = pebble.FormatValueSeparation

func pebbleOptions(fs *diskspace.FS, opt Options) *pebble.Options {
	damaged := func(info pebble.DataCorruptionInfo) { // The read that hit the damage returns an error.
		if !fs.Frozen() {
			opt.Logger.Error("snapshot index: a file is damaged", "file", info.Path, "err", info.Details)
		}
	}

	o := &pebble.Options{
		FS:                          fs,
		CacheSize:                   opt.CacheBytes,
		Comparer:                    comparer,
		Merger:                      usageMerger,
		MemTableSize:                uint64(cmp.Or(opt.MemTableBytes, memTableBytes)),
		MemTableStopWritesThreshold: 4,
		FormatMajorVersion:          pebbleFormat,
		Logger:                      quietLogger{opt.Logger},
		EventListener:               &pebble.EventListener{DataCorruption: damaged},
	}

	for i := range o.Levels {
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}

	return o
}

// quietLogger forwards Pebble's errors and drops its informational messages.
type quietLogger struct{ l *slog.Logger }

func (quietLogger) Infof(string, ...any) {}
func (q quietLogger) Errorf(f string, args ...any) {
	q.l.Error("snapshot index: " + fmt.Sprintf(f, args...))
}
func (q quietLogger) Fatalf(f string, args ...any) {
	// Pebble cannot write its log, so its state is unknown. The node stops here and recovers on
	// restart. A full disk does not lead here.
	q.l.Error("snapshot index: " + fmt.Sprintf(f, args...))
	panic("snapshot index: " + fmt.Sprintf(f, args...))
}
