package access

import "github.com/weirstor/weir/intercept/ident"

// CloseByDefault makes a volume, with its points and clones, refuse all but trusted clients for as
// long as it has no rules. The setting is not stored, so the caller must repeat it after Open.
func (t *Table) CloseByDefault(volume ident.UUID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.closedByDefault[volume] = true
}

// ClosedByDefault reports whether CloseByDefault or CloseUntilSet was called for a volume.
func (t *Table) ClosedByDefault(volume ident.UUID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.closedByDefault[volume] || t.mu.rulesLost[volume]
}

// LocalOnly reports whether CloseByDefault or CloseUntilSet is in effect for a volume.
func (t *Table) LocalOnly(volume ident.UUID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.localOnlyLocked(volume)
}

func (t *Table) localOnlyLocked(volume ident.UUID) bool {
	r := t.rulesLocked(volume)
	return (t.mu.closedByDefault[volume] && r.open()) || t.rulesLostLocked(volume)
}

// trusted relies on the mode of a Unix socket, which admits only its owner and its group.
func (c Client) trusted() bool { return c.Process > 0 || c.Privileged }
