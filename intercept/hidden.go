package intercept

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
)

// While a volume moves, the volume tables of both groups contain its ID, but hosts see at most one of the entries. The other
// has a hidden name, which encodes the stage and the ID of the move. See docs/format-write-log.md, section 5.5.

// leftPrefix starts the name of the copy that a moved volume leaves in its former group.
const leftPrefix = "left/"

func hiddenName(prefix, move, name string) string { return prefix + move + "/" + name }

// splitName splits a stored name into the ID of the move and the volume's own name. The ID is empty if the entry is not hidden.
func splitName(stored string) (move, name string) {
	if parts := strings.SplitN(stored, "/", 3); len(parts) == 3 {
		return parts[1], parts[2]
	}
	return "", stored
}

// nameInPoints returns the name under which an entry is committed. A copy that a move left behind appears as an ordinary
// volume, with the content that it had at the move.
func nameInPoints(stored string) string {
	if ident.Arriving(stored) {
		return stored
	}
	_, name := splitName(stored)
	return name
}

// Hidden is the copy of a volume that is moving into a group or has moved out of it.
type Hidden struct {
	ID   ident.VolumeID
	Name string // the volume's own name
	Left bool   // true for the copy left behind, false for the copy that is being filled

	catalog *catalog
	move    string
	entry   checkpoint.Volume
}

// Hidden returns the copies that moves keep in the group. Volumes does not list them.
func (g *Group) Hidden() (list []Hidden) {
	for _, entry := range g.stacks.table.Load().volumes {
		if strings.Contains(entry.Name, "/") {
			list = append(list, g.catalog.hidden(entry))
		}
	}
	return list
}

func (c *catalog) hidden(entry checkpoint.Volume) Hidden {
	move, name := splitName(entry.Name)
	return Hidden{ID: entry.ID, Name: name, Left: !ident.Arriving(entry.Name), catalog: c, move: move, entry: entry}
}

// stillLocked returns ErrNotFound if the copy was dropped or shown after it was listed.
func (h Hidden) stillLocked() error {
	if now := h.catalog.stacks.table.Load().find(h.entry.Number); now == nil || now.Name != h.entry.Name {
		return fmt.Errorf("copy of volume %q: %w", h.Name, ErrNotFound)
	}
	return nil
}

// Drop deletes the copy in the same way as DeleteVolume. A copy that was left behind keeps the volume in its former group's
// recovery points, so drop it only after the new group has committed the volume.
func (h Hidden) Drop() error {
	c := h.catalog
	c.changing.Lock()
	defer c.changing.Unlock()
	if err := h.stillLocked(); err != nil {
		return err
	}
	if b := c.bases.get(h.entry.Number); b.path != "" {
		if err := c.awaitImage(b); err != nil {
			return err
		}
	}
	return c.change(tableChange{op: tableDelete, volume: h.entry})
}

// Show durably turns the copy into a visible volume of its group. No other group may have the volume.
func (h Hidden) Show() error {
	c := h.catalog
	c.changing.Lock()
	defer c.changing.Unlock()
	if err := h.stillLocked(); err != nil {
		return err
	}
	if _, err := c.find(h.Name); err == nil {
		return fmt.Errorf("volume %q: %w", h.Name, ErrExists)
	}
	if err := c.rename(&h.entry, h.Name); err != nil {
		return err
	}
	c.add(&h.entry)
	return nil
}

// rename changes the name in entry and in the volume table.
func (c *catalog) rename(entry *checkpoint.Volume, name string) error {
	entry.Name = name
	return c.change(tableChange{op: tableRename, volume: *entry})
}

// RecoverMoves resolves the moves that a crash interrupted, among groups that were just opened. If a volume had already left
// its source group, the move is completed. Every other move is rolled back, and its volume's name is returned. No data is lost
// even if a group is missing, because hosts never write to a hidden copy. Copies that were left behind remain until Drop is
// called.
func RecoverMoves(groups []*Group) (stayed []string, err error) {
	var all []Hidden
	for _, g := range groups {
		all = append(all, g.Hidden()...)
	}
	for _, h := range all {
		switch {
		case h.Left:
		case slices.ContainsFunc(all, func(o Hidden) bool { return o.Left && o.move == h.move }):
			err = errors.Join(err, h.Show())
		default:
			stayed, err = append(stayed, h.Name), errors.Join(err, h.Drop())
		}
	}
	return stayed, err
}
