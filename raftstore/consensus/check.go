package consensus

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/raftdisk"
	"github.com/weirstor/weir/target/crc32c"
)

// checkSnapshots returns the index of the newest intact snapshot, or 0 if there is none. It removes
// newer, damaged snapshots if the log can replace them, and otherwise returns raftdisk.ErrDamaged.
func (s *Server) checkSnapshots(snaps raft.SnapshotStore) (covered uint64, err error) {
	kept, err := snaps.List() // newest first
	if err != nil {
		return 0, fmt.Errorf("raft snapshots: %w", err)
	}

	var damage error
	intact := 0
	for ; intact < len(kept); intact++ {
		err := s.checkSnapshot(snaps, kept[intact])
		if err == nil {
			covered = kept[intact].Index
			break
		}
		if !durable.MeansDamage(err) {
			return 0, fmt.Errorf("raft snapshots: %w", err)
		}
		damage = errors.Join(damage, fmt.Errorf("%s: %w", s.snapshotPath(kept[intact]), err))
	}

	if damage == nil {
		return covered, nil
	}

	first, err1 := s.wal.FirstIndex()
	last, err2 := s.wal.LastIndex()
	if err := errors.Join(err1, err2); err != nil {
		return 0, err
	}
	if first == 0 || first > covered+1 || last < kept[0].Index {
		return 0, fmt.Errorf("%w: %w; %s", raftdisk.ErrDamaged, damage, raftdisk.Advice)
	}

	for _, m := range kept[:intact] {
		if _, err := os.Stat(s.snapshotPath(m)); err != nil { // its name is damaged, so Raft would keep finding it
			return 0, fmt.Errorf("%w: %w; %s", raftdisk.ErrDamaged, damage, raftdisk.Advice)
		}
		if err := os.RemoveAll(s.snapshotPath(m)); err != nil {
			return 0, err
		}
	}

	s.opt.Repaired(fmt.Sprintf("A damaged snapshot of the cluster's metadata was removed. Raft's log replaces it, so nothing is lost: %v", damage))
	return covered, nil
}

func (s *Server) snapshotPath(m *raft.SnapshotMeta) string {
	return filepath.Join(s.dataDir.Path("raft/snapshots"), filepath.Base(m.ID))
}

// checkSnapshot verifies the checksums of a snapshot's description and state. If the description
// has no checksum, its ID still repeats the term and the index.
func (s *Server) checkSnapshot(snaps raft.SnapshotStore, m *raft.SnapshotMeta) error {
	sum, _ := os.ReadFile(filepath.Join(s.snapshotPath(m), descriptionSumFile)) // only a valid file counts
	if len(sum) == 8 && bytes.Equal(sum[:4], sum[4:]) && !leaf.IsZero(sum) && !bytes.Equal(sum, descriptionSum(m)) ||
		!strings.HasPrefix(m.ID, fmt.Sprintf("%d-%d-", m.Term, m.Index)) {
		return errors.New("meta.json has changed")
	}
	_, state, err := snaps.Open(m.ID)
	if err != nil {
		return err
	}
	return state.Close()
}

// descriptionSumFile is the file in a snapshot's directory that holds the checksum of meta.json,
// which lists the members. Raft checks only the state. The file has the checksum twice, so that its
// own damage can be recognized.
const descriptionSumFile = "meta.sum"

func descriptionSum(m *raft.SnapshotMeta) []byte {
	b := fmt.Appendf(nil, "%d %d %d", m.Term, m.Index, m.ConfigurationIndex)
	for _, s := range m.Configuration.Servers {
		b = fmt.Appendf(b, " %d %s %s", s.Suffrage, s.ID, s.Address)
	}
	sum := crc32c.Sum(b)
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, sum), sum)
}

// summedSnapshots adds a descriptionSumFile to each new snapshot.
type summedSnapshots struct {
	raft.SnapshotStore
	server *Server
}

// Create implements raft.SnapshotStore.
func (s summedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64,
	transport raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, members, membersIndex, transport)
	if err != nil {
		return nil, err
	}

	return summedSink{sink, s.server, &raft.SnapshotMeta{
		Version:            version,
		ID:                 sink.ID(),
		Index:              index,
		Term:               term,
		Configuration:      members,
		ConfigurationIndex: membersIndex,
	}}, nil
}

type summedSink struct {
	raft.SnapshotSink
	server *Server
	meta   *raft.SnapshotMeta
}

// Close implements raft.SnapshotSink.
func (s summedSink) Close() error {
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(s.server.snapshotPath(s.meta), descriptionSumFile), descriptionSum(s.meta), 0o600); err != nil {
		s.server.log.Warn("a snapshot of Raft has no checksum of its description", "err", err)
	}
	return nil
}
