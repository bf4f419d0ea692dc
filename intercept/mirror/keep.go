package mirror

import (
	"bytes"
	"math"
	"path/filepath"
	"strings"
	"time"
)

// keptMark is part of the name of a directory that Keep has set aside.
const keptMark = "+kept-"

func (e entry) isKept() bool { return strings.Contains(e.rel, keptMark) }

// Keep protects the secondary's copy of a directory whose content the primary has lost. If that
// copy has any data that the primary's lacks, Keep durably renames it, and returns the new path. No
// resync or verification considers that path. Keep must be called before Resync. If dir names a
// file, Keep compares only that file, and renames its directory.
func (l *Link) Keep(dir string) (kept string, err error) {
	all, err := l.list(l.slowTimeout())
	if err != nil {
		return "", err
	}

	for _, e := range all.remote {
		if e.kind != kindFile || !within(e.rel, dir) {
			continue
		}

		if more, err := l.holdsMore(e.rel); err != nil {
			return "", err
		} else if !more {
			continue
		}

		if e.rel == dir {
			dir = filepath.Dir(dir)
		}

		kept = dir + keptMark + time.Now().UTC().Format("20060102-150405.000")
		if _, err = l.call(message{op: opRename, payload: []byte(dir + "\x00" + kept)}, l.slowTimeout()); err == nil {
			_, err = l.call(message{op: opSyncDir, payload: []byte(filepath.Dir(dir))}, l.slowTimeout())
		}
		return kept, err
	}

	return "", nil
}

// holdsMore reports whether the secondary's file has a block other than zeroes that the primary
// cannot read at the same place.
func (l *Link) holdsMore(rel string) (bool, error) {
	local, err := l.fs.local.Open(l.fs.scope.join(rel))
	if err != nil {
		return true, nil
	}
	defer local.Close()

	handle := l.lastHandle.Add(1)
	if _, err := l.call(message{op: opOpen, handle: handle, payload: []byte(rel)}, l.slowTimeout()); err != nil {
		return false, err
	}
	defer l.lanes[logLane].put(message{op: opClose, handle: handle})

	for off := int64(0); ; off += chunkBytes {
		next, err := l.call(message{op: opSeek, handle: handle, off: off}, l.slowTimeout())
		if err != nil || next.off == math.MaxInt64 {
			return false, err
		}

		off = max(off, alignDown(next.off))
		theirs, err := l.call(message{op: opHash, handle: handle, off: off, n: chunkBytes}, l.slowTimeout())
		if err != nil {
			return false, err
		}

		ours, err := l.hash.blocks(local, off, chunkBytes)
		if err != nil || len(ours) != len(theirs.payload) {
			return true, nil
		}

		for i := 0; i < len(ours); i += hashBytes {
			if hash := theirs.payload[i:][:hashBytes]; !isZero(hash) && !bytes.Equal(hash, ours[i:][:hashBytes]) {
				return true, nil
			}
		}
	}
}
