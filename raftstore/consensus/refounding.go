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

// RaftBefore is the folder, in a node's, to which Recover moves what is left of Raft's; with a number after it if that is taken.
const RaftBefore = "raft.before"

// RaftThere reports whether the node's folder has something that the cluster has agreed on, or what can not be read.
func (d *Folder) RaftThere() (bool, error) {
	if _, err := os.Stat(d.Path("raft")); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	log := raftLogger(d.log)
	wal, err := raftdisk.Open(raftdisk.Options{Dir: d.Path("raft/log"), Logger: log})
	if err != nil {
		return true, nil
	}
	snaps, err := raft.NewFileSnapshotStoreWithLogger(d.Path("raft"), snapshotsKept, log)
	there := true
	if err == nil {
		there, err = agreed(wal, snaps)
	}
	return there, errors.Join(err, wal.Close())
}

// FoundFrom founds a cluster with this node as its only member that has agreed on s: by a snapshot of Raft, which is there whole or not
// at all. What was there of Raft is put aside.
func (d *Folder) FoundFrom(s *meta.State, address string) error {
	if err := d.putRaftAside(); err != nil {
		return fmt.Errorf("put Raft's folder aside: %w", err)
	}
	log := raftLogger(d.log)
	if err := d.keepOwnName(log); err != nil {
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
	return errors.Join(snapshot{s}.Persist(sink), durable.SyncFolder(d.dir))
}

// keepOwnName begins a log that knows whose it is.
func (d *Folder) keepOwnName(log hclog.Logger) error {
	wal, err := raftdisk.Open(raftdisk.Options{Dir: d.Path("raft/log"), Logger: log})
	if err != nil {
		return err
	}
	return errors.Join(keepIdentity(wal, d.Identity), wal.Close())
}

// aside is a name that nothing has yet.
func (d *Folder) aside() string {
	name := d.Path(RaftBefore)
	for i := 2; ; i++ {
		if _, err := os.Lstat(name); errors.Is(err, fs.ErrNotExist) {
			return name
		}
		name = fmt.Sprintf("%s.%d", d.Path(RaftBefore), i)
	}
}

// putRaftAside prepares for another cluster's log.
func (d *Folder) putRaftAside() error {
	if err := d.moveRaftAside(); err != nil {
		return err
	}
	// How far deletions had come in a log that is not there any more.
	return removeIfThere(d.Path("freed"))
}

// moveRaftAside leaves no folder of Raft's. One that has something is kept under another name.
func (d *Folder) moveRaftAside() error {
	there, err := d.RaftThere()
	if err != nil {
		return err
	}
	if there {
		return durable.Rename(d.Path("raft"), d.aside())
	}
	return os.RemoveAll(d.Path("raft"))
}
