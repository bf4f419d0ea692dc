package storepack

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/replicate/pack"
)

// TypeReference is the type of the frames in a reference file, which lists the references to the
// frames of one local pack.
const TypeReference = 8

const (
	// guardName looks like a pack to releases that ignore reference files. Its only frame has a
	// version that they refuse, which keeps them from rebuilding an index without the shared
	// blocks.
	guardName    = "7fffffff.pack"
	guardVersion = 2

	tempName = "references.tmp"
)

func referenceFileName(no uint32) string { return fmt.Sprintf("%08x.refs", no) }

func (s *Store) referencePath(no uint32) string {
	return s.opt.FS.PathJoin(s.dir, referenceFileName(no))
}

// ReferenceFiles returns the size of each reference file in bytes, by the number of its pack. The
// pack itself may be missing.
func (s *Store) ReferenceFiles() map[uint32]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.references)
}

func (l References) encode() (b []byte) {
	for i := range l {
		at := len(b)
		b = l[i].append(pack.BeginFrame(b))
		pack.EndFrame(b, at, TypeReference)
	}
	return b
}

// ReferenceFile is the readable content of a reference file.
type ReferenceFile struct {
	References References
	End        int64 // offset after the last valid frame
	Damage     error // why a part could not be read; wraps ErrDamaged
}

// ReadReferences reads the first length bytes of the reference file of a pack. It continues after
// damage.
func (s *Store) ReadReferences(no uint32, length int64) (ReferenceFile, error) {
	b, readErr := durable.ReadFile(s.opt.FS, s.referencePath(no), math.MaxInt32)
	if readErr != nil && !durable.MeansDamage(readErr) {
		return ReferenceFile{}, readErr
	}
	f, valid, err := decodeReferences(no, b[:min(int64(len(b)), length)])
	if valid != length {
		f.Damage = errors.Join(fmt.Errorf("%w: %s has %d valid bytes, want %d", ErrDamaged, referenceFileName(no), valid, length), readErr)
	}
	return f, err
}

// decodeReferences returns the valid references to pack no, and the bytes that they take. It fails
// only for a frame that has the right checksum and cannot be decoded.
func decodeReferences(no uint32, b []byte) (f ReferenceFile, valid int64, err error) {
	for at := 0; at+pack.FrameHeadBytes <= len(b); {
		if b[at+frameTypeBytes-1] != TypeReference {
			at++
			continue
		}

		frame, err := pack.ParseFrame(b[at:], uint32(at))
		if err != nil {
			at++
			continue
		}

		var r Reference
		rest, err := r.parse(frame.Payload)
		if err != nil {
			return f, valid, fmt.Errorf("%s at %d: %w", referenceFileName(no), at, err)
		}

		n := pack.FrameHeadBytes + len(frame.Payload)
		at += n
		if len(rest) == 0 && r.Ref.Pack == no {
			f.References, f.End = append(f.References, r), int64(at)
			valid += int64(n)
		}
	}

	return f, valid, nil
}

// AppendReferences durably writes l to the reference file of a pack at offset end, and returns the
// new end. The caller keeps the pack from being deleted, and serializes all calls of
// AppendReferences and ReplaceReferences.
func (s *Store) AppendReferences(no uint32, end int64, l References) (int64, error) {
	b := l.encode()
	if err := s.prepareReferences(no, end, len(b)); err != nil {
		return 0, err
	}

	f, err := s.opt.FS.OpenReadWrite(s.referencePath(no), durable.Category)
	if err != nil {
		return 0, full(err)
	}

	_, err = f.WriteAt(b, end)
	if err == nil {
		err = f.SyncData()
	}
	err = errors.Join(err, f.Close())
	if err == nil && end == 0 {
		err = durable.SyncDir(s.opt.FS, s.dir)
	}
	if err != nil {
		return 0, fmt.Errorf("append to %s at %d: %w", referenceFileName(no), end, full(err))
	}

	s.Summaries.append(no, b)
	return end + int64(len(b)), nil
}

// ReplaceReferences is like AppendReferences, but replaces the whole file atomically.
func (s *Store) ReplaceReferences(no uint32, l References) (int64, error) {
	b := l.encode()
	if err := s.prepareReferences(no, 0, len(b)); err != nil {
		return 0, err
	}
	return int64(len(b)), s.replaceFile(s.referencePath(no), b)
}

func (s *Store) replaceFile(path string, b []byte) error {
	if err := durable.WriteFile(s.opt.FS, path, s.opt.FS.PathJoin(s.dir, tempName), b); err != nil {
		return full(err)
	}
	return nil
}

// prepareReferences must precede a write of n bytes at offset at of a reference file.
func (s *Store) prepareReferences(no uint32, at int64, n int) error {
	if err := s.room(int64(n), reserve.Last(s.opt.ReserveBytes)); err != nil { // a mostly dead pack may consist of shared blocks
		return err
	}

	payload := make([]byte, frameFixed)
	payload[0] = guardVersion

	guard, path := pack.AppendFrame(pack.AppendHeader(nil, pack.Store), TypeRaw, payload), s.opt.FS.PathJoin(s.dir, guardName)
	if found, err := durable.ReadFile(s.opt.FS, path, int64(len(guard))); err != nil || !bytes.Equal(found, guard) {
		if err := s.replaceFile(path, guard); err != nil {
			return err
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	s.bytes.add(no, at+int64(n)-s.references[no])
	s.references[no] = at + int64(n)
	return nil
}

// deleteReferences durably removes the reference file of a pack, if it has one. It precedes the
// removal of the pack, because references without their pack mean that content was lost.
func (s *Store) deleteReferences(no uint32) error {
	s.mu.Lock()
	_, exists := s.references[no]
	s.mu.Unlock()

	if !exists {
		return nil
	}
	if err := durable.Remove(s.opt.FS, s.referencePath(no)); err != nil {
		return err
	}
	if err := durable.SyncDir(s.opt.FS, s.dir); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	s.bytes.add(no, -s.references[no])
	delete(s.references, no)
	return nil
}
