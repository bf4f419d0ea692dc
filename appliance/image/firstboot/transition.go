package firstboot

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/backoff"
)

const networkd = "systemd-networkd"

// nextAddress returns the address that takes the place of ip when cards come into effect.
func (a *Activation) nextAddress(cards []api.NetworkCard, ip string) (string, error) {
	attached := a.Machine.Cards()
	i := slices.IndexFunc(attached, func(card api.NetworkCard) bool { return slices.Contains(card.Current, ip) })
	if i < 0 || hasStatic(cards, ip) {
		return ip, nil
	}

	card := attached[i]
	if static := staticIP(configurationOf(card, cards)); static != "" {
		return static, nil
	}

	leased := slices.DeleteFunc(card.Current, func(address string) bool { return hasStatic(a.temporary, address) })
	if card.Address != "" || len(leased) == 0 {
		return "", refuse("cards", "the address that DHCP would give to %s is not known; make this change on the appliance's screen", card.Name)
	}
	if slices.Contains(leased, ip) {
		return ip, nil
	}
	return leased[0], nil
}

// canReach reports whether the appliance may have a route to ip when cards are in effect.
func (m *Machine) canReach(cards []api.NetworkCard, ip string) bool {
	client, _ := netip.ParseAddr(ip)
	return len(cards) == 0 || slices.ContainsFunc(m.Cards(), func(attached api.NetworkCard) bool {
		card := configurationOf(attached, cards)
		network, _ := netip.ParsePrefix(card.Address)
		return card.Address == "" || card.Gateway != "" || network.Contains(client)
	})
}

// addAddresses makes the new static addresses usable without removing the one through which the
// client is connected.
func (a *Activation) addAddresses(ctx context.Context, cards []api.NetworkCard, inUse string) error {
	m := a.Machine
	a.removeAddresses(ctx, inUse)
	for _, card := range cards {
		if card.Address == "" || slices.Contains(m.Addresses(card.Name), staticIP(card)) {
			continue
		}
		if err := a.addAddress(ctx, card); err != nil {
			return refuse("cards", "network card %s: %w", card.Name, err)
		}
	}
	return nil
}

func (a *Activation) addAddress(ctx context.Context, card api.NetworkCard) error {
	a.temporary = append(a.temporary, card)
	return a.Machine.Run(ctx, "ip", "address", "replace", card.Address, "dev", card.Name)
}

// switchAddresses puts the written network files into effect before the roles start, so that their
// connections do not come from an address that ends with the set-up. The client's address stays
// until Finish, but without a network, so that no route selects it.
func (a *Activation) switchAddresses(ctx context.Context, p *Plan) error {
	var kept []api.NetworkCard
	for _, card := range a.before.cards {
		hasTemporary := configurationOf(card, a.temporary).Address != ""
		if !hasTemporary && configurationOf(card, p.Cards).Address == card.Address {
			continue
		}
		a.before.switched = append(a.before.switched, card.Name)
		if ip, _ := netip.ParseAddr(p.origin.LocalIP); p.Moves() && slices.Contains(card.Current, ip.String()) {
			card.Address = netip.PrefixFrom(ip, ip.BitLen()).String()
			kept = append(kept, card)
		}
	}

	return a.resetCards(ctx, a.before.switched, kept)
}

// networkState is the network before an attempt.
type networkState struct {
	settings         Settings
	cards, temporary []api.NetworkCard
	switched         []string // the cards whose addresses the attempt has replaced
}

// restoreNetwork undoes a failed attempt. The client may be at the old or the new address.
func (a *Activation) restoreNetwork(ctx context.Context) error {
	writeErr := a.Machine.writeNetwork(&a.before.settings)
	resetErr := a.resetCards(ctx, a.before.switched, a.before.temporary)
	return errors.Join(writeErr, resetErr)
}

// resetCards configures cards from scratch, and then adds temporary addresses. TCP connections
// survive if their address returns. A reload is not enough: systemd-networkd 252 can hang and fail
// if it has to take over an address that was added by hand.
func (a *Activation) resetCards(ctx context.Context, names []string, temporary []api.NetworkCard) error {
	if len(names) == 0 {
		return nil
	}

	m := a.Machine
	err := m.Run(ctx, "systemctl", "stop", networkd+".socket", networkd+".service")
	for _, name := range names {
		flushErr := m.Run(ctx, "ip", "address", "flush", "dev", name, "scope", "global")
		err = errors.Join(err, flushErr)
	}

	_ = m.Run(ctx, "systemctl", "reset-failed", networkd+".service") // several attempts could reach the unit's start limit
	startErr := m.Run(ctx, "systemctl", "start", networkd+".service")
	err = errors.Join(err, startErr)
	for _, name := range names {
		m.awaitCard(ctx, name)
	}

	a.temporary = nil
	for _, card := range temporary {
		addErr := a.addAddress(ctx, card)
		err = errors.Join(err, addErr)
	}

	return err
}

// awaitCard waits a limited time for a card's address and routes. The card may have no link or no
// DHCP server.
func (m *Machine) awaitCard(ctx context.Context, name string) {
	for end := time.Now().Add(m.Wait); len(m.Addresses(name)) == 0 && time.Now().Before(end); {
		if backoff.Sleep(ctx, poll) != nil { // until then, networkd may still report its previous state
			return
		}
	}
	_ = m.Run(ctx, "/lib/systemd/systemd-networkd-wait-online", "--timeout=20", "-i", name+":routable")
}

// removeAddresses removes the addresses that addAddress has added, except keep and those that have
// become permanent.
func (a *Activation) removeAddresses(ctx context.Context, keep string) {
	configured := a.Machine.Cards()
	a.temporary = slices.DeleteFunc(a.temporary, func(card api.NetworkCard) bool {
		if staticIP(card) == keep {
			return false
		}
		if !hasStatic(configured, staticIP(card)) {
			_ = a.Machine.Run(ctx, "ip", "address", "del", card.Address, "dev", card.Name) // a change on the screen may have removed it
		}
		return true
	})
}

// Finish removes the client's former address, and applies the remaining network settings. Call it
// once the client has the result.
func (a *Activation) Finish(ctx context.Context) error {
	m := a.Machine
	a.removeAddresses(ctx, "")
	return m.reloadNetwork(ctx, &a.before.settings, m.networkSettings())
}
