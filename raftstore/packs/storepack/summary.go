package storepack

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/replicate/pack"
)

// TypeHead is the type of the frames in a summary that hold the location and the Head of a frame of
// the pack.
const TypeHead = 9

func summaryFileName(no uint32) string { return fmt.Sprintf("%08x.heads", no) }

// Summary is a second copy of everything in a pack and its reference file, except the content of
// the blocks. With it, a rebuild of the index knows which blocks a damaged or missing file had, and
// can keep their points.
type Summary struct {
	Frames     []FrameAt
	Records    [][]byte // payloads of TypePoint
	References References
}

func (m *Summary) encode() (b []byte) {
	for i := range m.Frames {
		b = appendHeadFrame(b, m.Frames[i].At, m.Frames[i].Len, m.Frames[i].Head.append(nil))
	}
	for _, payload := range m.Records {
		b = pack.AppendFrame(b, TypePoint, payload)
	}
	return append(b, m.References.encode()...)
}

func appendHeadFrame(b []byte, at, length uint32, head []byte) []byte {
	start := len(b)
	b = binary.AppendUvarint(binary.AppendUvarint(pack.BeginFrame(b), uint64(at)), uint64(length))
	b = append(b, head...)
	pack.EndFrame(b, start, TypeHead)
	return b
}

func (m *Summary) add(no uint32, frame pack.Frame) (err error) {
	switch frame.Type {
	case TypePoint:
		m.Records = append(m.Records, frame.Payload)
	case TypeHead:
		var f FrameAt
		_, err = f.parse(frame.Payload, 0, pack.MaxBytes)
		m.Frames = append(m.Frames, f)
	case TypeReference:
		var r Reference
		if _, err = r.parse(frame.Payload); r.Ref.Pack == no {
			m.References = append(m.References, r)
		}
	}

	return err
}

// newFrames calls f with the frames of b that are not in seen, and adds them to it. It stops at the
// first invalid frame, and returns the length of the valid part.
func newFrames(b []byte, seen map[string]bool, f func(frame pack.Frame, encoded []byte)) (valid int) {
	for valid < len(b) {
		frame, err := pack.ParseFrame(b[valid:], uint32(valid))
		if err != nil {
			break
		}
		encoded := b[valid:][:pack.FrameHeadBytes+len(frame.Payload)]
		if !seen[string(encoded)] {
			seen[string(encoded)] = true
			f(frame, encoded)
		}
		valid += len(encoded)
	}

	return valid
}

// Summaries keeps the Summary of each pack in a file beside it. A summary is needed only if the
// pack and the index are both damaged, so it is not synced, and a failure to write it is left to
// the next scrub. It is safe for concurrent use.
type Summaries struct {
	fs  vfs.FS
	dir string
	log *slog.Logger
	mu  sync.Mutex // held while a file is changed
}

func (s *Summaries) path(no uint32) string { return s.fs.PathJoin(s.dir, summaryFileName(no)) }

// append adds encoded frames to the summary of a pack. The caller keeps the pack from being
// deleted.
func (s *Summaries) append(no uint32, b []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.appendLocked(no, b); err != nil {
		s.log.Warn("store packs: cannot write the summary of a pack; the next scrub tries again", "pack", no, "err", err)
	}
}

func (s *Summaries) appendLocked(no uint32, b []byte) error {
	if len(b) == 0 {
		return nil
	}

	f, err := s.fs.OpenReadWrite(s.path(no), durable.Category)
	if err != nil {
		return err
	}

	stat, err := f.Stat()
	if err == nil {
		_, err = f.WriteAt(b, stat.Size())
	}
	return errors.Join(err, f.Close())
}

// readFile returns nothing for a file that is missing or has a bad sector.
func (s *Summaries) readFile(no uint32) ([]byte, error) {
	b, err := durable.ReadFile(s.fs, s.path(no), math.MaxInt32)
	if durable.MeansDamage(err) {
		return nil, nil
	}
	return b, err
}

// Read returns the readable part of a pack's summary, without the references in known.
func (s *Summaries) Read(no uint32, known References) (m Summary, err error) {
	b, err := s.readFile(no)
	seen := map[string]bool{}
	newFrames(known.encode(), seen, func(pack.Frame, []byte) {})
	newFrames(b, seen, func(frame pack.Frame, _ []byte) {
		addErr := m.add(no, frame)
		err = cmp.Or(err, addErr)
	})
	if err != nil {
		return m, fmt.Errorf("%s: %w", summaryFileName(no), err)
	}
	return m, nil
}

// Repair adds the parts of found that a pack's summary lacks, and removes a damaged end. The caller
// must have pinned the pack.
func (s *Summaries) Repair(no uint32, found *Summary) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	b, err := s.readFile(no)
	if err != nil {
		return err
	}

	seen := map[string]bool{}
	valid := newFrames(b, seen, func(pack.Frame, []byte) {})
	var missing []byte
	newFrames(found.encode(), seen, func(_ pack.Frame, encoded []byte) { missing = append(missing, encoded...) })

	if valid > 0 && valid == len(b) {
		return s.appendLocked(no, missing)
	}
	if err := durable.Remove(s.fs, s.path(no)); err != nil {
		return err
	}
	return s.appendLocked(no, append(b[:valid], missing...))
}
