package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/image/firstboot"
)

// setUp opens the set-up form again, or sets up a new appliance for a trial.
func (c *Console) setUp(ctx context.Context) error {
	status := c.Machine.Status(ctx)
	if status.Configured {
		return c.repeatSetup(ctx)
	}

	c.say("This sets up a trial, with both sites on this appliance.\nFor the other roles, open the link in a browser.")
	for _, d := range c.Machine.Disks() {
		c.say("  %s: %s", d.Name, cmp.Or(d.Reason, "empty"))
	}

	s := c.Machine.TrialSettings()
	var err error
	s.FormatDataDisk, err = c.confirm("Format the empty disk as data disk?")
	if err != nil {
		return err
	}

	s.Hostname, err = c.ask("Name of this machine: ")
	if err != nil {
		return err
	}

	s.Cards = status.Cards
	if len(s.Cards) > 0 {
		if err := c.askAddress(&s.Cards[0]); err != nil {
			return err
		}
	}

	roles, err := c.Machine.Configure(ctx, s)
	if err != nil {
		return err
	}

	c.say("set up as %s", strings.Join(roles, " and "))

	// The roles must start even if the set-up form cannot be stopped.
	stopErr := c.Run(ctx, "systemctl", "stop", firstboot.WelcomeUnit)
	startErr := c.Machine.Start(ctx, roles)
	return errors.Join(stopErr, startErr)
}

func (c *Console) repeatSetup(ctx context.Context) error {
	c.say("The data is kept, but the services stop until you have finished the form.\nAttached hosts lose their volumes for that time.")
	if ok, err := c.confirm("Repeat the set-up?"); err != nil || !ok {
		return err
	}
	return c.Machine.Reopen(ctx)
}

// askAddress replaces the address, the router and the DNS servers of a card.
func (c *Console) askAddress(card *api.NetworkCard) error {
	address, err := c.ask("Address, such as 10.0.0.5/24; empty for DHCP: ")
	*card = api.NetworkCard{Name: card.Name, MAC: card.MAC, MTU: card.MTU, Address: address}
	if err != nil || address == "" {
		return err
	}

	card.Gateway, err = c.ask("Gateway: ")
	if err != nil {
		return err
	}

	dns, err := c.ask("DNS servers, separated by spaces: ")
	card.DNS = strings.Fields(dns)
	return err
}

// network changes one card.
func (c *Console) network(ctx context.Context) error {
	cards := c.Machine.Status(ctx).Cards
	card, err := c.chooseCard(cards)
	if err != nil {
		return err
	}
	if err := c.askAddress(card); err != nil {
		return err
	}

	mtu, err := c.ask("MTU; empty for the default: ")
	if err != nil {
		return err
	}

	card.MTU = firstboot.ParseMTU(mtu)
	if err := c.Machine.ReplaceNetwork(ctx, cards); err != nil {
		return err
	}

	c.say("the network is configured")
	return nil
}

func (c *Console) chooseCard(cards []api.NetworkCard) (*api.NetworkCard, error) {
	for _, card := range cards {
		c.say("  %s (%s): %s", card.Name, card.MAC, cmp.Or(card.Address, "DHCP"))
	}

	switch len(cards) {
	case 0:
		return nil, errors.New("the appliance has no supported network card")
	case 1:
		return &cards[0], nil
	}

	name, err := c.ask("Network card: ")
	if err != nil {
		return nil, err
	}

	i := slices.IndexFunc(cards, func(card api.NetworkCard) bool { return card.Name == name })
	if i < 0 {
		return nil, fmt.Errorf("there is no network card %q", name)
	}
	return &cards[i], nil
}

func (c *Console) resetPassword(ctx context.Context) error {
	user, err := c.ask("User; empty for " + firstboot.AdminUser + ": ")
	if err != nil {
		return err
	}

	user = cmp.Or(user, firstboot.AdminUser)
	defer c.HideInput()()

	password, err := c.askSecret("New password (the keyboard has the US layout): ")
	if err != nil {
		return err
	}

	again, err := c.askSecret("Repeat the password: ")
	if err != nil {
		return err
	}
	if password != again {
		return errors.New("the two passwords differ")
	}
	if err := c.Machine.ResetPassword(ctx, user, password); err != nil {
		return err
	}

	c.say("%s can log in with the new password", user)
	return nil
}

// askSecret is like ask, but keeps spaces at the ends.
func (c *Console) askSecret(question string) (string, error) {
	_, err := c.ask(question)
	return c.lines.Text(), err
}
