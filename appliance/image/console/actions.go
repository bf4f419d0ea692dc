package console

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/weirstor/weir/appliance/image/firstboot"
	"github.com/weirstor/weir/appliance/image/slots"
)

// setUp asks for the initial settings, applies them and starts the roles.
func (c *Console) setUp(ctx context.Context) error {
	if c.Machine.UnconfiguredReason() == "" {
		return fmt.Errorf("%w: attach a seed with another instance-id to replace its settings, or use n for the network", firstboot.ErrIsSetUp)
	}
	for _, d := range c.Machine.Disks() {
		if d.Reason == "" {
			d.Reason = "empty"
		}
		c.say("  %s: %s", d.Name, d.Reason)
	}
	a := firstboot.Answers{Roles: firstboot.DefaultRoles}
	var err error
	if a.Format, err = c.confirm("Format the empty disk as data disk?"); err != nil {
		return err
	}
	if a.Hostname, err = c.ask("Name of this machine: "); err != nil {
		return err
	}
	n, err := c.askNetwork()
	if err != nil {
		return err
	}
	if n != nil {
		a.Address, a.Gateway, a.DNS = n.Address, n.Gateway, n.DNS
	}
	s, err := firstboot.FromAnswers(a)
	if err != nil {
		return err
	}
	roles, err := c.Machine.Configure(ctx, s)
	if err != nil {
		return err
	}
	c.say("set up as %s; other roles are set up by seed or by browser", strings.Join(roles, " and "))
	c.say("anyone who can reach this appliance may read and write a volume until you give it access rules on its page")
	return errors.Join(c.Run(ctx, "systemctl", "stop", "weir-welcome.service"), c.Machine.Start(ctx, roles))
}

// askNetwork asks for a static network configuration. It returns nil for DHCP.
func (c *Console) askNetwork() (*firstboot.Network, error) {
	address, err := c.ask("Address, such as 10.0.0.5/24; empty for DHCP: ")
	if err != nil || address == "" {
		return nil, err
	}
	gateway, err := c.ask("Gateway: ")
	if err != nil {
		return nil, err
	}
	dns, err := c.ask("DNS servers, separated by spaces: ")
	return firstboot.NetworkOf(address, gateway, strings.Fields(dns)), err
}

func (c *Console) network(ctx context.Context) error {
	n, err := c.askNetwork()
	if err != nil {
		return err
	}
	if err := c.Machine.Readdress(ctx, n); err != nil {
		return err
	}
	c.say("the network is configured; the roles' listen addresses are in their settings")
	return nil
}

// update installs an attached update file and reboots into the new version.
func (c *Console) update(ctx context.Context) error {
	c.say("installing, this takes a minute")
	var agreed slots.Overrides
	m, err := c.install(ctx, agreed)
	if errors.Is(err, slots.ErrUnsigned) {
		if agreed.Unsigned, err = c.confirmOverride(err, "Its origin cannot be verified.", "unsigned"); err == nil {
			m, err = c.install(ctx, agreed)
		}
	}
	if errors.Is(err, slots.ErrOlder) {
		if agreed.Older, err = c.confirmOverride(err, "It may bring back a fault that has since been fixed.", "older"); err == nil {
			m, err = c.install(ctx, agreed)
		}
	}
	if err != nil {
		return err
	}
	c.say("version %s starts now; if it fails to start, the appliance returns to this version", m.Version)
	return c.Run(ctx, "systemctl", "reboot")
}

// install installs the update file that is attached.
func (c *Console) install(ctx context.Context, agreed slots.Overrides) (m slots.Manifest, err error) {
	r, err := c.Update()
	if err != nil {
		return m, err
	}
	m, err = c.Versions.Install(ctx, r, agreed)
	return m, errors.Join(err, r.Close())
}

// confirmOverride shows why an update file was refused, and reports whether the user overrides that by typing word. Any other
// input returns why as the error.
func (c *Console) confirmOverride(why error, danger, word string) (bool, error) {
	c.say("%v", why)
	line, err := c.ask(danger + " Type " + word + " to install it anyway: ")
	if err == nil && line != word {
		err = why
	}
	return err == nil, err
}

func (c *Console) rollback(ctx context.Context) error {
	e, err := c.Versions.Env()
	if err != nil {
		return err
	}
	if e.Previous != "" {
		if ok, err := c.confirm("Restart with version %s? Data written by this version in a newer format cannot be read by it.", e.Previous); err != nil || !ok {
			return err
		}
	}
	to, err := c.Versions.Rollback(ctx)
	if err != nil {
		return err
	}
	c.say("version %s starts now", to)
	return c.Run(ctx, "systemctl", "reboot")
}
