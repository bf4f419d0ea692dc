package appliance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/gate"
	"github.com/weirstor/weir/intercept/durable"
)

// deletion is noted in a group's record before its first file goes; a start finishes what it finds noted.
type deletion struct {
	Aside string `json:"aside,omitempty"` // name under which the folder is kept; empty: it has no volumes, and goes
}

// DeleteGroup implements admin.Groups. It destroys no content: points stay at the provider, and the folder of a group whose volumes
// can not be deleted, because it is read-only or damaged, is put aside.
func (gw *gateway) DeleteGroup(ctx context.Context, name string) error {
	entry, err := gw.groups.entry(name)
	if err != nil {
		return err
	}
	if entry.name == api.DefaultGroup {
		return fmt.Errorf("%w: group %s takes the volumes for which no group is named, and stays", api.ErrConflict, entry.name)
	}
	defer entry.beginDecision()()
	was := entry.current()
	if _, err := entry.serving(); err != nil && (was.err == nil || entry.unreadable) {
		return err
	}
	if g := was.group; g != nil {
		if err := lastCommit(g, ctx); err != nil {
			return err
		}
	}
	if !gw.enter() {
		return errStopping
	}
	defer gw.working.Done()
	if err := gw.noteDeletion(entry, was); err != nil {
		return err
	}
	if g := was.group; g != nil {
		if err := g.stop("is being deleted with its group"); err != nil {
			gw.proc.log.Warn("a group that is deleted was not closed in order", "group", g.name, "error", err)
		}
	}
	defer gw.groups.beginChange()()
	return gw.eraseLocked(entry)
}

// deletable says why the group is still needed.
func deletable(g *group) error {
	volumes := g.path.Volumes()
	if len(volumes) > 0 && g.parted.get() == nil {
		return api.Advise(fmt.Errorf("%w: group %s has volumes, such as %s", api.ErrConflict, g.name, volumes[0].Name()), "delete them, or move them to another group")
	}
	for _, v := range volumes {
		if g.unattached(v.ID().UUID, v.Name()) != nil {
			return api.Advise(fmt.Errorf("%w: volume %s of group %s is attached", api.ErrConflict, v.Name(), g.name), "detach it; weir session list says where")
		}
	}
	return nil
}

// lastCommit returns when the cluster has all points of a group that can be deleted, and knows that its volumes are gone.
func lastCommit(g *group, ctx context.Context) error {
	if err := cmp.Or(g.gate.Check(gate.Op{Kind: gate.DeleteGroup}), deletable(g)); err != nil || g.shipper == nil || g.stuck() != nil || len(g.record.get().Volumes) == 0 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*troubleGrace)
	defer cancel()
	if _, err := g.sealedPoint(ctx); err != nil {
		return api.Advise(fmt.Errorf("group %s is not deleted before its last changes are committed: %w", g.name, err), "try again when it has no lag")
	}
	return nil
}

// noteDeletion is the point of no return.
func (gw *gateway) noteDeletion(entry *groupEntry, was *entryState) error {
	defer gw.groups.beginChange()()
	if entry.current() != was {
		return fmt.Errorf("%w: group %s has just been opened anew", api.ErrConflict, entry.name)
	}
	d := &deletion{Aside: branchName(entry.name, time.Now())}
	if g := was.group; g != nil {
		_, end, err := g.gate.Begin(gw.life, gate.Op{Kind: gate.DeleteGroup})
		if err != nil {
			return err
		}
		defer end()
		if err := deletable(g); err != nil {
			return err
		}
		if len(g.path.Volumes()) == 0 {
			d.Aside = ""
		}
	}
	if entry.record.get().Deleted == nil {
		if err := entry.record.change(func(f *groupFile) { f.Deleted = d }); err != nil {
			return err
		}
	}
	entry.begin(was, "")
	return nil
}

// eraseLocked removes a closed group whose deletion is noted.
func (gw *gateway) eraseLocked(entry *groupEntry) error {
	entry.record.refuse(fmt.Errorf("%w: group %q was deleted", api.ErrNotFound, entry.name)) // a late call must not bring it back
	text, gone := "group "+entry.name+" was deleted", []string{entry.home.restoringFolder(), entry.home.migrationFolder(), entry.home.recordPath()}
	var err error
	if aside := entry.record.get().Deleted.Aside; aside == "" {
		gone = slices.Insert(gone, 0, entry.home.folder())
	} else {
		text += "; the content of its volumes is kept in " + gw.shared.groupFolder(aside) + " until you remove that"
		err = unlessMissing(durable.Rename(entry.home.folder(), gw.shared.groupFolder(aside)))
	}
	for _, path := range gone {
		if err == nil {
			err = errors.Join(os.RemoveAll(path), unlessMissing(durable.SyncFolder(filepath.Dir(path))))
		}
	}
	if err != nil {
		entry.setFailed(fmt.Errorf("its deletion is not finished: %w", err))
		return err
	}
	gw.groups.removeLocked(entry)
	if slices.Contains(gw.proc.cfg.GroupNames(), entry.name) {
		text += "; the configuration names it, so a start makes it anew"
	}
	entry.home.event("info", "group.deleted", text)
	return nil
}

func unlessMissing(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}
