package consensus

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/port"
)

// IdentityFile is the file in a data directory that holds the node's identity.
const IdentityFile = "node.json"

var errIdentityDamaged = errors.New("the node's identity file is damaged")

// DataDir is the data directory of a node, locked against other processes. It holds the node's
// identity and Raft's files.
type DataDir struct {
	Identity DirIdentity // gets a new ID before Raft starts if the votes were lost

	dir         string
	fresh       bool // the identity was created during this start
	raftDamaged bool // Raft's files could not be opened
	lock        *os.File
	log         *slog.Logger
}

// OpenDataDir locks a data directory for the node self, and creates the identity if the directory
// has none. It returns ErrNoIdentity if the directory has Raft state but has lost its identity. If
// aside is set, it moves Raft's files aside and starts with a new identity instead.
func OpenDataDir(dir string, self port.Identity, aside bool, log *slog.Logger) (*DataDir, error) {
	cluster, err := ident.ParseUUID(self.Cluster)
	if err != nil {
		return nil, fmt.Errorf("cluster in the node's certificate: %w", err)
	}

	d := &DataDir{dir: dir, log: log}
	if d.lock, err = LockDataDir(dir); err != nil {
		return nil, err
	}

	identify := func() (err error) {
		d.Identity, d.fresh, err = openIdentity(dir, self.Name, ident.ClusterID{UUID: cluster}, log)
		return err
	}

	if err = identify(); errors.Is(err, ErrNoIdentity) && aside {
		err = d.putRaftAside()
		if err == nil {
			err = removeIfThere(d.Path(IdentityFile))
		}
		if err == nil {
			err = identify()
		}
	}

	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// Path returns the path of a file in the directory.
func (d *DataDir) Path(name string) string { return filepath.Join(d.dir, name) }

// Close unlocks the directory.
func (d *DataDir) Close() error { return d.lock.Close() }

// DirIdentity is the identity of a data directory.
type DirIdentity struct {
	ID      ident.UUID      `json:"id"`
	Name    string          `json:"name"`
	Cluster ident.ClusterID `json:"cluster"`
}

// Server returns the node's Raft server ID.
func (f DirIdentity) Server() string { return f.Name + "/" + f.ID.String() }

// ReadIdentity reads the identity of a data directory. It returns fs.ErrNotExist if the file is
// missing and errIdentityDamaged if it is corrupt.
func ReadIdentity(dir string) (f DirIdentity, err error) {
	path := filepath.Join(dir, IdentityFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, syscall.EIO) {
		return f, fmt.Errorf("%w: %w", errIdentityDamaged, err)
	} else if err != nil {
		return f, err
	}

	if err = json.Unmarshal(b, &f); err == nil && f.ID.IsZero() {
		err = errors.New("it names no node")
	}
	if err != nil {
		return DirIdentity{}, fmt.Errorf("%w: %s: %w", errIdentityDamaged, path, err)
	}
	return f, nil
}

// openIdentity reads the directory's identity, or durably creates one and returns fresh = true. If
// the file is missing or damaged, the identity is restored from the copy that is stored with Raft's
// votes. If that fails too, openIdentity returns ErrNoIdentity.
func openIdentity(dir, name string, cluster ident.ClusterID, log *slog.Logger) (f DirIdentity, fresh bool, err error) {
	path := filepath.Join(dir, IdentityFile)
	f, lost := ReadIdentity(dir)
	if lost != nil {
		if f, err = identityFromRaft(dir, lost, log); err != nil {
			return DirIdentity{}, false, err
		}
		if fresh = f.ID.IsZero(); fresh {
			f = DirIdentity{ID: ident.NewUUID(), Name: name, Cluster: cluster}
		} else {
			log.Warn("the node's identity file was rebuilt from Raft's log", "file", path, "err", lost)
		}
	}

	if f.Name != name || f.Cluster != cluster {
		return DirIdentity{}, false, fmt.Errorf("%w: %s belongs to node %q of cluster %s, but the certificate is that of %q of %s; "+
			"use the right data directory, or remove this file if it is damaged", port.ErrOptions, path, f.Name, f.Cluster, name, cluster)
	}

	if lost == nil {
		return f, false, nil
	}
	return f, fresh, WriteIdentity(dir, f)
}

// WriteIdentity durably stores f as the directory's identity.
func WriteIdentity(dir string, f DirIdentity) error {
	b, err := json.Marshal(f)
	if err != nil {
		return err
	}
	return durable.Replace(filepath.Join(dir, IdentityFile), append(b, '\n'))
}

// LockDataDir locks a directory against other processes until the returned file is closed.
func LockDataDir(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("%s is in use by another process: %w", dir, err), f.Close())
	}
	return f, nil
}

func removeIfThere(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
