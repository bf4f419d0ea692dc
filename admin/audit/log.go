package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/crc32c"
)

const (
	formatVersion = 1
	segmentBytes  = 4 << 20 // a new segment begins at this size
	segmentsKept  = 16      // always kept, regardless of age
	segmentsMax   = 256     // upper limit, even for segments younger than keptFor
	keptFor       = 90 * 24 * time.Hour
	suffix        = ".log"
)

// line is the content of one line.
type line struct {
	Version int             `json:"v"`
	Begin   *api.AuditEntry `json:"begin,omitempty"`
	Seq     uint64          `json:"seq,omitempty"`
	End     *end            `json:"end,omitempty"`
}

// end is the outcome of a change.
type end struct {
	Time    time.Time       `json:"time"`
	Status  int             `json:"status"`
	Problem string          `json:"problem,omitempty"`
	After   json.RawMessage `json:"after,omitempty"`
}

// Log is the audit log. Safe for concurrent use.
type Log struct {
	fs    vfs.FS
	dir   string
	now   func() time.Time
	limit int64 // segmentBytes

	dropped func(first, last uint64) // called for removed entries; see OnDrop

	mu struct {
		sync.Mutex
		segments []uint64 // the first entry of each segment, oldest first
		file     vfs.File // the newest segment; nil after an error until it can be opened again
		size     int64
		last     uint64 // newest entry
	}
}

// Open opens the log in dir, and creates dir if necessary.
func Open(files durable.Files, dir string, now func() time.Time) (*Log, error) {
	if err := files.MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("audit log: %w", err)
	}

	l := &Log{fs: files.FS(), dir: dir, now: now, limit: segmentBytes}
	list, err := segments(dir)
	if err != nil {
		return nil, err
	}

	l.mu.segments = list
	if len(list) == 0 {
		return l, l.beginLocked(1)
	}

	newest := list[len(list)-1]
	if l.mu.last, l.mu.size, err = recoverEnd(l.path(newest)); err != nil {
		return nil, err
	}

	l.mu.last = max(l.mu.last, newest-1)
	return l, l.reopenLocked()
}

func (l *Log) path(first uint64) string {
	return filepath.Join(l.dir, fmt.Sprintf("%020d%s", first, suffix))
}

// segments lists the files by their first entry.
func segments(dir string) (out []uint64, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("audit log: %w", err)
	}

	for _, e := range entries {
		name, ok := strings.CutSuffix(e.Name(), suffix)
		if n, err := strconv.ParseUint(name, 10, 64); ok && err == nil && len(name) == 20 {
			out = append(out, n)
		}
	}

	slices.Sort(out)
	return out, nil
}

// recoverEnd truncates a file after its last complete line, and returns its newest entry and its
// size.
func recoverEnd(path string) (last uint64, size int64, err error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return 0, 0, fmt.Errorf("audit log: %w", err)
	}

	n := bytes.LastIndexByte(b, '\n') + 1
	if n == len(b) && n > 0 {
		start := bytes.LastIndexByte(b[:n-1], '\n') + 1
		if _, ok := parse(b[start : n-1]); !ok {
			n = start // a torn write whose end reached the disk; only one line at a time is unsynced
		}
	}

	b = b[:n]
	for text := range strings.Lines(string(b)) {
		if x, ok := parse([]byte(strings.TrimSuffix(text, "\n"))); ok && x.Begin != nil {
			last = max(last, x.Begin.Seq)
		}
	}

	return last, int64(len(b)), nil
}

// reopenLocked opens the newest segment for appending after its last complete line.
func (l *Log) reopenLocked() error {
	f, err := l.fs.Open(l.path(l.mu.segments[len(l.mu.segments)-1]))
	if err != nil {
		return fmt.Errorf("audit log: %w", err)
	}

	err = f.Truncate(l.mu.size)
	if err == nil {
		err = f.Datasync()
	}
	if err != nil {
		return errors.Join(fmt.Errorf("audit log: %w", err), f.Close())
	}

	l.mu.file = f
	return nil
}

// OnDrop registers f to receive the numbers of entries that are removed to free space. Call it
// once, before the first Begin. f must not call the Log.
func (l *Log) OnDrop(f func(first, last uint64)) { l.dropped = f }

// beginLocked begins a segment with entry first, and removes the oldest ones.
func (l *Log) beginLocked(first uint64) error {
	f, err := l.fs.Create(l.path(first))
	if err == nil {
		err = l.fs.SyncDir(l.dir)
	}

	if err != nil {
		if f != nil {
			err = errors.Join(err, f.Close(), l.fs.Remove(l.path(first)))
		}
		return fmt.Errorf("audit log: %w", err)
	}

	if l.mu.file != nil {
		_ = l.mu.file.Close() // every line of it was synced
	}

	l.mu.file, l.mu.size = f, 0
	l.mu.segments = append(l.mu.segments, first)
	return l.dropLocked()
}

// dropLocked removes segments that are too old or exceed the maximum number.
func (l *Log) dropLocked() error {
	for n := len(l.mu.segments); n > segmentsKept; n = len(l.mu.segments) {
		oldest := l.path(l.mu.segments[0])
		st, err := os.Stat(oldest)
		if err == nil && n <= segmentsMax && l.now().Sub(st.ModTime()) < keptFor {
			return nil
		}
		if err := l.fs.Remove(oldest); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("audit log: %w", err)
		}
		if l.dropped != nil {
			l.dropped(l.mu.segments[0], l.mu.segments[1]-1)
		}

		l.mu.segments = l.mu.segments[1:]
	}

	return nil
}

// Begin assigns e its number and time and writes it. The entry is on stable storage when Begin
// returns.
func (l *Log) Begin(e api.AuditEntry) (seq uint64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	e.Seq, e.Time = l.mu.last+1, l.now()
	if l.mu.size >= l.limit {
		if err := l.beginLocked(e.Seq); err != nil {
			return 0, err
		}
	}

	if err := l.appendLocked(line{Version: formatVersion, Begin: &e}); err != nil {
		return 0, err
	}

	l.mu.last = e.Seq
	return e.Seq, nil
}

// End writes the outcome of entry seq. It is on stable storage when End returns.
func (l *Log) End(seq uint64, status int, problem string, after json.RawMessage) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.appendLocked(line{
		Version: formatVersion,
		Seq:     seq,
		End:     &end{Time: l.now(), Status: status, Problem: problem, After: after},
	})
}

// appendLocked writes one line. A partial line left by an error is truncated before the next write.
func (l *Log) appendLocked(x line) error {
	b, err := encode(x)
	if err != nil {
		return fmt.Errorf("audit log: %w", err)
	}

	if l.mu.file == nil {
		if err := l.reopenLocked(); err != nil {
			return err
		}
	}

	_, err = l.mu.file.WriteAt(b, l.mu.size)
	if err == nil {
		err = l.mu.file.Datasync()
	}

	if err != nil {
		err = errors.Join(fmt.Errorf("audit log: %w", err), l.mu.file.Close())
		l.mu.file = nil
		return err
	}

	l.mu.size += int64(len(b))
	return nil
}

func encode(x line) ([]byte, error) {
	b, err := json.Marshal(x)
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, "%08x %s\n", crc32c.Sum(b), b), nil
}

// parse decodes a line without its newline.
func parse(b []byte) (x line, ok bool) {
	if len(b) < 10 || b[8] != ' ' {
		return x, false
	}
	sum, err := strconv.ParseUint(string(b[:8]), 16, 32)
	if err != nil || uint32(sum) != crc32c.Sum(b[9:]) {
		return x, false
	}
	err = json.Unmarshal(b[9:], &x)
	return x, err == nil && x.Version == formatVersion && (x.Begin != nil) != (x.End != nil)
}

// Close closes the log.
func (l *Log) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.file == nil {
		return nil
	}
	err := l.mu.file.Close()
	l.mu.file = nil
	return err
}
