package console

import (
	"context"
	"errors"

	"github.com/weirstor/weir/appliance/image/slots"
)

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

// confirmOverride shows why an update file was refused, and reports whether the user overrides that
// by typing word. Any other input returns why as the error.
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
	if err := c.Versions.CheckRollback(e); err != nil {
		return err
	}
	if ok, err := c.confirm("Restart with version %s?", e.Previous); err != nil || !ok {
		return err
	}

	to, err := c.Versions.Rollback(ctx)
	if err != nil {
		return err
	}

	c.say("version %s starts now", to)
	return c.Run(ctx, "systemctl", "reboot")
}
