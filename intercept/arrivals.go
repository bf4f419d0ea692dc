package intercept

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
)

const (
	arrivalsName     = "arrivals"
	arrivalsBytesMax = 64 << 10
)

// arrival is the time at which the write with a given sequence number arrived.
type arrival struct {
	Seq ident.Seq `json:"seq"`
	At  time.Time `json:"at"`
}

// arrivals stores the arrival times of uncommitted writes that cannot be recovered from the log,
// because the writes were destaged or were not sealed when the process ended. It keeps one entry
// for each position at which an epoch can begin. The file is used only to compute the lag, so a
// group works without it. Only one goroutine may add at a time; reads may be concurrent.
type arrivals struct {
	fs     vfs.FS
	name   string
	logger *slog.Logger
	list   atomic.Pointer[[]arrival] // sorted by sequence number
}

func newArrivals(fsys vfs.FS, dir string, logger *slog.Logger) *arrivals {
	a := &arrivals{fs: fsys, logger: logger, name: filepath.Join(dir, arrivalsName)}
	a.list.Store(new([]arrival))
	return a
}

func bySeq(a arrival, seq ident.Seq) int { return cmp.Compare(a.Seq, seq) }

// upTo returns the last entry at or before seq, or the zero value if there is none. The write seq
// arrived no earlier than that entry.
func (a *arrivals) upTo(seq ident.Seq) arrival {
	list := *a.list.Load()
	if i, _ := slices.BinarySearchFunc(list, seq+1, bySeq); i > 0 {
		return list[i-1]
	}
	return arrival{}
}

// add records an arrival and drops the entries that are not needed after the commit that ends at
// committed. If the file cannot be written, the entry is still kept in memory.
func (a *arrivals) add(x arrival, committed ident.Seq) error {
	needed := a.upTo(committed + 1).Seq
	list := slices.DeleteFunc(slices.Clone(*a.list.Load()), func(o arrival) bool { return o.Seq < needed || o.Seq == x.Seq })
	i, _ := slices.BinarySearchFunc(list, x.Seq, bySeq)
	list = slices.Insert(list, i, x)
	a.list.Store(&list)

	b, err := json.Marshal(list)
	if err != nil {
		return err
	}

	f, err := durable.Put(a.fs, a.name, a.name+newSuffix, func(f vfs.File) error {
		_, err := f.WriteAt(b, 0)
		return err
	})
	if err != nil {
		return err
	}
	return f.Close()
}

// note records the arrival time of the write seq, and logs a failure.
func (a *arrivals) note(committed, seq ident.Seq, at time.Time) {
	if err := a.add(arrival{seq, at}, committed); err != nil {
		a.logger.Warn("the age of the unsent writes was not saved, so the lag may be wrong after a restart", "err", err)
	}
}

// load reads the file, if there is one.
func (a *arrivals) load() error {
	f, err := a.fs.Open(a.name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()

	size, err := f.Size()
	if err != nil {
		return err
	}

	b := make([]byte, min(size, arrivalsBytesMax))
	if err := readFull(f, b, 0); err != nil {
		return err
	}

	var list []arrival
	if err := json.Unmarshal(b, &list); err != nil {
		return err
	}

	slices.SortFunc(list, func(x, y arrival) int { return bySeq(x, y.Seq) })
	a.list.Store(&list)
	return nil
}

// logWritten returns the time of the last write to the log in dir, or the current time if the file
// system does not report it.
func logWritten(fsys vfs.FS, dir string) time.Time {
	var last time.Time
	if dated, ok := fsys.(vfs.ModTimeFS); ok {
		names, _ := fsys.List(dir) // log recovery reports a directory that cannot be listed
		for _, name := range names {
			if filepath.Ext(name) != ".seg" {
				continue
			}
			if at, err := dated.Modified(filepath.Join(dir, name)); err == nil && at.After(last) {
				last = at
			}
		}
	}

	return cmp.Or(last, time.Now())
}

// onClock converts t from the system clock to the clock whose current reading is now. The zero time
// stays zero.
func onClock(t, now time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return now.Add(-max(time.Since(t), 0))
}
