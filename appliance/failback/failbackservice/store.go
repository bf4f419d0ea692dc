package failbackservice

import (
	"context"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/replicate/rpc"
)

// documentKey names the failbacks among the documents of the recovery plans.
const documentKey = "failbacks"

// raftStore is the failback.Store of a node.
type raftStore struct{ cluster *cluster.Client }

func (s raftStore) Cached() string { return s.cluster.LocalNode.Plans().Get(documentKey) }

func (s raftStore) Load(ctx context.Context) (string, error) { return s.commit(ctx) }

func (s raftStore) Swap(ctx context.Context, before, after string) error {
	hash := sha256.Sum256([]byte(before))
	_, err := s.commit(ctx, &rpc.DocumentChange{Key: documentKey, Before: hash[:], Data: []byte(after)})
	if errors.Is(err, rpc.ErrExists) {
		return failback.ErrChanged
	}
	return err
}

// commit makes the changes, and returns a document that includes every earlier change.
func (s raftStore) commit(ctx context.Context, changes ...*rpc.DocumentChange) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()
	reply, err := rpc.NewPlansClient(s.cluster.Conn).ChangePlans(ctx, &rpc.ChangePlansRequest{Changes: changes})
	if err != nil {
		return "", apierr.FromCluster(err)
	}
	documents, err := s.cluster.LocalNode.AwaitPlans(ctx, reply.GetVersion())
	return documents.Get(documentKey), apierr.FromCluster(err)
}

// The files of a machine at a gateway, in DATA/failbacks/GROUP.
const (
	permitFile = "permit.json"
	imagesFile = "images.json"
	keyFile    = "key"
)

func fileOf(p *daemon.Process, group, name string) (recordfile.File, error) {
	id, err := groupID(group) // a node must not choose the path
	return recordfile.File(filepath.Join(p.Config.Data, "failbacks", id.String(), name)), err
}

// load returns the zero value for a record that was never written.
func load[R failback.Permit | imageRecord](p *daemon.Process, group, name string) (zero R, _ error) {
	file, err := fileOf(p, group, name)
	if err != nil {
		return zero, err
	}

	var r R
	object, err := file.Read()
	if err == nil {
		err = file.Decode(object, &r)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return zero, err
	}
	return r, nil
}

func store[R failback.Permit | imageRecord](p *daemon.Process, group, name string, r R) error {
	file, err := fileOf(p, group, name)
	if err == nil {
		err = p.Files.MkdirAll(filepath.Dir(string(file)))
	}
	if err != nil {
		return err
	}
	return file.Write(p.Files, r)
}

// permitFiles is the failback.Permits of a gateway.
type permitFiles struct{ Components }

func (f permitFiles) Load(group string) (failback.Permit, error) {
	return load[failback.Permit](f.Proc, group, permitFile)
}

// all returns the readable permits, and the errors of the others.
func (f permitFiles) all() (permits []failback.Permit, damage error) {
	groups, err := os.ReadDir(filepath.Join(f.Proc.Config.Data, "failbacks"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	for _, group := range groups {
		p, err := f.Load(group.Name())
		if damage = errors.Join(damage, err); err == nil {
			permits = append(permits, p)
		}
	}
	return permits, damage
}

// Store passes the group's gate with the first permit of a failback. A replacement host has no
// group yet.
func (f permitFiles) Store(p failback.Permit) error {
	earlier, _ := f.Load(p.Group) // a damaged permit is replaced
	if g, err := f.Groups.Find(p.Group); err == nil && earlier.Failback != p.Failback {
		_, end, err := g.Gate.Begin(context.Background(), operation(p.Group, p.Machine, ""))
		if err != nil {
			return err
		}
		defer end()
	}
	return store(f.Proc, p.Group, permitFile, p)
}
