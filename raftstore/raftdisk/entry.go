package raftdisk

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/target/crc32c"
	"github.com/weirstor/weir/target/shell"
)

// ErrDamaged means that a log entry is corrupt or missing. A node that applied it would diverge
// from the others.
var ErrDamaged = errors.New("raft log is damaged")

// Advice tells the operator how to recover from a lost log. It ends with a command, so it must be
// the last part of an error.
var Advice = shell.Step("if other nodes of the cluster are running, start this one with --join HOST:PORT of one of them and without --bootstrap; "+
	"if this is the only node, its recovery points are still in its packs; to rebuild the cluster from them, run",
	"weir provider recover --force")

// sumBytes is the length of the checksum that is appended to an entry's Extensions. Raft-wal has
// its own checksums, but verifies them only at the tail of the log. Entries written by older builds
// have no checksum.
const sumBytes = 4

func sumOf(l *raft.Log, extensions []byte) uint32 {
	b := binary.LittleEndian.AppendUint64(nil, l.Index)
	b = append(binary.LittleEndian.AppendUint64(b, l.Term), byte(l.Type))
	sum := crc32c.Update(crc32c.Sum(b), l.Data)
	return crc32c.Update(sum, extensions)
}

// withChecksum returns a copy of l with its checksum appended.
func withChecksum(l *raft.Log) *raft.Log {
	s := *l
	s.Extensions = binary.LittleEndian.AppendUint32(append(make([]byte, 0, len(l.Extensions)+sumBytes), l.Extensions...), sumOf(l, l.Extensions))
	return &s
}

// GetLog implements raft.LogStore. It returns raft.ErrLogNotFound for a missing entry and
// ErrDamaged for a corrupt one.
func (s *Store) GetLog(index uint64, l *raft.Log) error {
	if err := s.WAL.GetLog(index, l); err != nil {
		return err
	}

	n := len(l.Extensions) - sumBytes
	if len(l.Extensions) == 0 {
		return nil
	}
	if n < 0 || l.Index != index || binary.LittleEndian.Uint32(l.Extensions[n:]) != sumOf(l, l.Extensions[:n]) {
		return damaged(s.opt.Dir, fmt.Errorf("entry %d does not match its checksum", index))
	}
	if l.Extensions = l.Extensions[:n]; n == 0 {
		l.Extensions = nil
	}
	return nil
}
