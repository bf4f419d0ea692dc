package intercept

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
)

// While a volume moves, two volume tables have its ID, and hosts see one entry at most. The other is hidden by its name, which says the stage
// and the move: docs/format-write-log.md, 5.5.

// leftPrefix begins the name of what a volume leaves in its former group.
const leftPrefix = "left/"

func hiddenName(prefix, move, name string) string { return prefix + move + "/" + name }

// splitName returns the move, "" for an entry that is not hidden, and the volume's own name.
func splitName(stored string) (move, name string) {
	if parts := strings.SplitN(stored, "/", 3); len(parts) == 3 {
		return parts[1], parts[2]
	}
	return "", stored
}

// nameInPoints is what commits call an entry. What was left is a whole volume there, as it was when it left.
func nameInPoints(stored string) string {
	if ident.Arriving(stored) {
		return stored
	}
	_, name := splitName(stored)
	return name
}

// Hidden is a copy of a volume that moves into a group, or has left it.
type Hidden struct {
	ID   ident.VolumeID
	Name string // of the volume
	Left bool   // the content with which the volume left; otherwise it is being filled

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

// stillLocked refuses a copy that was dropped or shown since it was listed.
func (h Hidden) stillLocked() error {
	if now := h.catalog.stacks.table.Load().find(h.entry.Number); now == nil || now.Name != h.entry.Name {
		return fmt.Errorf("copy of volume %q: %w", h.Name, ErrNotFound)
	}
	return nil
}

// Drop deletes the copy as DeleteVolume does a volume. One that was left keeps the volume in its group's points: drop it when the new group has
// committed the volume.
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

// Show makes the copy a volume of its group; durable on return. No other group may have the volume.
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

// rename gives entry another name, here and in the table.
func (c *catalog) rename(entry *checkpoint.Volume, name string) error {
	entry.Name = name
	return c.change(tableChange{op: tableRename, volume: *entry})
}

// RecoverMoves decides the moves that a crash has cut off among groups that were just opened: a volume that had left arrives, all others
// stay where they were, and are returned. That loses nothing even if a group is missing, since no host has written to a hidden copy. What
// was left stays, for Drop.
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
