package firstboot

import (
	"context"
	"net/netip"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// temporaryMetric ranks a temporary default route below those of systemd-networkd.
const temporaryMetric = "4096"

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

// addAddresses makes the new static addresses usable without removing the one through which the client is connected.
func (a *Activation) addAddresses(ctx context.Context, cards []api.NetworkCard, inUse string) error {
	m := a.Machine
	a.removeAddresses(ctx, inUse)
	for _, card := range cards {
		if card.Address == "" {
			continue
		}
		if !slices.Contains(m.Addresses(card.Name), staticIP(card)) {
			if err := m.Run(ctx, "ip", "address", "replace", card.Address, "dev", card.Name); err != nil {
				return refuse("cards", "network card %s: %w", card.Name, err)
			}
			a.temporary = append(a.temporary, card)
		}
		if card.Gateway != "" { // only a join needs the route, and reports if it cannot reach the cluster
			_ = m.Run(ctx, "ip", "route", "replace", "default", "via", card.Gateway, "dev", card.Name, "metric", temporaryMetric)
		}
	}
	return nil
}

// removeAddresses removes the addresses that addAddresses has added, except keep and those that have become permanent.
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

// Finish puts the saved network configuration into effect. Call it once the client has the result, because it can end the connection.
func (a *Activation) Finish(ctx context.Context) error {
	m := a.Machine
	a.removeAddresses(ctx, "")
	return m.reloadNetwork(ctx, &a.networkBefore, m.networkSettings())
}
