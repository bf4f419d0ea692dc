package access

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// trusted relies on the mode of a Unix socket, which admits only its owner and its group.
func (c Client) trusted() bool { return c.Process > 0 || c.Privileged }

// alwaysAdmitted reports whether no rule keeps the client out, so that the rules for a volume's hosts
// cannot stop a recovery. At a gateway's TCP port, a privileged process may be a proxy for hosts. A
// client with a certificate has named itself as a host.
func (c Client) alwaysAdmitted() bool {
	return c.Protocol == NBD && len(c.TLS) == 0 && (c.Process > 0 || (c.Privileged && c.AtNode))
}

// address returns the entry of Rules.Hosts that admits the client.
func (c Client) address() string {
	if !c.Addr.IsValid() {
		return Unix
	}
	return c.Addr.Unmap().WithZone("").String()
}

// refuseStranger returns the Refusal for a client that is not trusted, at a volume that has no rules or only users.
func (r *Rules) refuseStranger(volume string, c Client) error {
	set, host := "weir volume access set "+shell.Word(volume), " --host "+shell.Word(c.address())
	if r.Empty() {
		return refuse("volume %s has no access rules, and is closed to other computers and users; %s", volume,
			api.Step("to grant access, run", set+host))
	}
	return refuse("volume %s has a CHAP secret, which NBD cannot check; %s", volume,
		api.Step("attach it over iSCSI, or replace the secret by a list of addresses with", set+" --user ''"+host))
}
