package access

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
)

// checkOutdated decides whether a client may attach an outdated volume under the volume's own name.
// The error is a Refusal.
//
// An initiator that has not logged out may, so that it can still log out, which Guard waits for;
// the target fails its commands. An NBD client would get the data, so it must be an operator's tool
// on this computer.
func (t *Table) checkOutdated(volume ident.UUID, name string, c Client) error {
	record, returning := t.attachments.find(volume, hostKeyOf(c))
	if c.Protocol == ISCSI && returning {
		return nil
	}

	wasHost := returning && !record.outdated // a tool may open several connections
	if c.Protocol == NBD && !wasHost && isLocalTool(c) {
		return nil
	}

	return &Refusal{
		Busy: true,
		Text: fmt.Sprintf("volume %s is outdated at this gateway, and closed to hosts; attach it where its group is served now. "+
			"Its old content, with the unsent writes, is readable as %[1]s@%s", name, api.UnsentPoint),
	}
}

// isLocalTool reports whether c is a known process on this computer that neither runs a VM nor
// connects for another client.
func isLocalTool(c Client) bool {
	program := statOf(cmp.Or(c.Process, c.SocketOwner)).name
	matches := func(prefix string) bool { return strings.HasPrefix(program, prefix) }
	return program != "" && !slices.ContainsFunc(hypervisors, matches) && !slices.ContainsFunc(relays, matches)
}

// isLocalProgram is like isLocalTool, but where the process is hidden, as from the package's
// services, it accepts a privileged client.
func isLocalProgram(c Client) bool {
	if statOf(cmp.Or(c.Process, c.SocketOwner)).name != "" {
		return isLocalTool(c)
	}
	return c.Process > 0 || (c.Privileged && c.Addr.IsLoopback())
}

// find returns the record of a host that has attached a volume, and has not logged out since.
func (a *attachments) find(volume ident.UUID, host hostKey) (_ attachment, found bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if x := a.findLocked(volume, host); x != nil {
		return *x, true
	}
	return attachment{}, false
}
