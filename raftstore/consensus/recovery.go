package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/raftdisk"
)

// OldRaftDir is the subdirectory to which Recover moves the remains of Raft's directory. A number
// is appended if the name is taken.
const OldRaftDir = "raft.before"

// HasRaftState reports whether the directory has Raft log entries or snapshots. An unreadable log
// counts as present.
func (d *DataDir) HasRaftState() (bool, error) {
	if _, err := os.Stat(d.Path("raft")); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if d.raftDamaged {
		return true, nil
	}

	log := raftLogger(d.log)
	wal, err := raftdisk.Open(raftdisk.Options{Dir: d.Path("raft/log"), Logger: log})
	if err != nil {
		return true, nil
	}

	snaps, err := raft.NewFileSnapshotStoreWithLogger(d.Path("raft"), snapshotsKept, log)
	there := true
	if err == nil {
		there, err = hasRaftState(wal, snaps)
	}
	return there, errors.Join(err, wal.Close())
}

// BootstrapFrom creates a cluster with this node as its only member and s as its state. It does so
// atomically, by writing a Raft snapshot. Existing Raft files are moved aside.
func (d *DataDir) BootstrapFrom(s *meta.State, address string) error {
	if err := d.putRaftAside(); err != nil {
		return fmt.Errorf("put Raft's directory aside: %w", err)
	}

	log := raftLogger(d.log)
	if err := d.recordIdentity(log); err != nil {
		return err
	}

	snaps, err := raft.NewFileSnapshotStoreWithLogger(d.Path("raft"), snapshotsKept, log)
	if err != nil {
		return fmt.Errorf("raft snapshots: %w", err)
	}

	at := raft.ServerAddress(address)
	_, transport := raft.NewInmemTransport(at) // encodes the address
	members := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(d.Identity.Server()), Address: at}}}
	sink, err := snaps.Create(raft.SnapshotVersionMax, 1, 1, members, 1, transport)
	if err != nil {
		return fmt.Errorf("raft snapshots: %w", err)
	}
	if err := (snapshot{s}).Persist(sink); err != nil {
		return err
	}
	return durable.SyncOSDir(d.dir)
}

// recordIdentity creates a Raft log that records the directory's identity.
func (d *DataDir) recordIdentity(log hclog.Logger) error {
	wal, err := raftdisk.Open(raftdisk.Options{Dir: d.Path("raft/log"), Logger: log})
	if err != nil {
		return err
	}
	return errors.Join(storeIdentity(wal, d.Identity), wal.Close())
}

// aside returns an unused path based on OldRaftDir.
func (d *DataDir) aside() string {
	name := d.Path(OldRaftDir)
	for i := 2; ; i++ {
		if _, err := os.Lstat(name); errors.Is(err, fs.ErrNotExist) {
			return name
		}
		name = fmt.Sprintf("%s.%d", d.Path(OldRaftDir), i)
	}
}

// putRaftAside prepares the directory for the log of a new cluster.
func (d *DataDir) putRaftAside() error {
	if err := d.moveRaftAside(); err != nil {
		return err
	}
	// This file holds the progress of pack deletions as an index into the old log.
	return removeIfThere(d.Path("freed"))
}

// moveRaftAside clears the path of Raft's directory. It renames the directory if that has any
// state, and otherwise removes it.
func (d *DataDir) moveRaftAside() error {
	there, err := d.HasRaftState()
	if err != nil {
		return err
	}
	if there {
		return durable.Rename(d.Path("raft"), d.aside())
	}
	return os.RemoveAll(d.Path("raft"))
}
