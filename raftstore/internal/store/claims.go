package store

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	intercept "github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/target/shell"
)

// Claims records which gateway has used each file, device and NBD export for a standby disk or a
// clone, and keeps other gateways out. A claim outlasts the disk, because after a cutover the place
// holds a machine's only copy. Claims is safe for concurrent use.
type Claims struct {
	dir  string
	read func(func(*meta.State))
}

const claimBytesMax = 64 << 10

// claim is the content of a claim file. See docs/dev/formats/store.md.
type claim struct {
	Place   string        `json:"place"`
	Group   ident.GroupID `json:"group"`
	Gateway string        `json:"gateway"`
}

// Check returns disk.ErrPlace if the place of s belongs to a gateway that has no connection with
// the group of s, or if it has become a volume. isNew is set for a standby disk that is being added.
func (c *Claims) Check(s disk.Spec, isNew bool) error {
	place, empty := identify(s)
	var old claim
	err := durable.ReadJSON(c.path(place), claimBytesMax, &old)
	if empty || errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	release := shell.Step("If its content is no longer needed, run on the node", shell.Join("rm", c.path(place)))
	if err != nil {
		return fmt.Errorf("%w: the record of who uses %s is unreadable: %w. %s", disk.ErrPlace, s.Place, err, release)
	}

	related := old.Group == s.Group
	var volumes []*rpc.MachineDisk
	c.read(func(st *meta.State) {
		volumes = volumeFiles(st, old.Group, s.Group, isNew)
		_, owner := st.Owner(s.Group)
		related = related || owner != "" && (owner == old.Gateway || st.HasOwned(old.Group, owner))
	})

	if !related {
		return fmt.Errorf("%w: %s holds data of another gateway, and was left unchanged. %s", disk.ErrPlace, s.Place, release)
	}

	for _, v := range volumes {
		if other, _ := identify(disk.Spec{Kind: disk.Kind(v.GetKind()), Place: v.GetPath()}); v.GetNode() != "" && other == place {
			return fmt.Errorf("%w: %s is volume %s itself since its move, and was left unchanged. Name another file. %s", disk.ErrPlace,
				s.Place, v.GetVolume(), shell.Step("Only if that volume has been deleted, run on the node", shell.Join("rm", c.path(place))))
		}
	}
	return nil
}

// volumeFiles returns the disks that a group's gateway uses as its volumes, as far as they are closed
// to the group asking. The gateway locks them only while it runs. A failback needs the disks of its
// own group.
func volumeFiles(st *meta.State, group, asking ident.GroupID, isNew bool) []*rpc.MachineDisk {
	m := st.MachineRecord(group)
	home := m.GetHome().GetGateway()
	switch _, owner := st.Owner(group); {
	case m.GetLive() == nil && home == owner:
		return m.GetHome().GetDisks()
	case m.GetLive().GetGateway() == owner && group != asking:
		return m.GetLive().GetDisks()
	case isNew && m.GetKind() != "" && home != "" && owner != "" && owner != home: // a VM that is off holds no lock
		return m.GetLive().GetDisks()
	}
	return nil
}

// Record durably claims the place of s for its group. Call it after Check, once the place is open.
func (c *Claims) Record(s disk.Spec) error {
	old, next := claim{}, claim{Group: s.Group}
	next.Place, _ = identify(s)
	c.read(func(st *meta.State) { _, next.Gateway = st.Owner(s.Group) })
	path := c.path(next.Place)
	if durable.ReadJSON(path, claimBytesMax, &old) == nil && old == next {
		return nil
	}
	if err := durable.MkdirAll(vfs.Default, c.dir); err != nil {
		return fmt.Errorf("recording who uses %s: %w", s.Place, err)
	}
	if err := durable.ReplaceJSON(path, next); err != nil {
		return fmt.Errorf("recording who uses %s: %w", s.Place, err)
	}
	return nil
}

func (c *Claims) path(place string) string {
	sum := sha256.Sum256([]byte(place))
	return filepath.Join(c.dir, fmt.Sprintf("%x.json", sum[:16]))
}

// identify returns a name for the place of s that is the same however the place is spelled. empty
// reports a missing file or one of length zero, where a claim has nothing to protect.
func identify(s disk.Spec) (place string, empty bool) {
	if s.Kind == disk.NBD {
		server, _ := client.ParseURI(s.Place) // opening the disk reports a bad URI
		return fmt.Sprintf("nbd:%s:%s/%s", server.Network, server.Address, server.Export), false
	}
	if id, _, _ := (intercept.OS{}).Identity(s.Place); id != "" {
		return "device:" + id, false
	}
	target, _ := filepath.EvalSymlinks(s.Place)
	info, err := os.Stat(s.Place)
	return "path:" + cmp.Or(target, filepath.Clean(s.Place)), errors.Is(err, fs.ErrNotExist) || err == nil && info.Mode().IsRegular() && info.Size() == 0
}
