package firstboot

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// attachedCards returns the names and hardware addresses of the network cards.
func (m *Machine) attachedCards() (cards []api.NetworkCard) {
	devices, _ := filepath.Glob(filepath.Join(m.Sys, "class/net/*/device")) // virtual interfaces have no device
	for _, device := range devices {
		dir := filepath.Dir(device)
		cards = append(cards, api.NetworkCard{Name: filepath.Base(dir), MAC: attribute(dir, "address")})
	}
	return cards
}

// canonicalMAC returns a hardware address in the notation of the kernel. systemd-networkd ignores
// some other notations, and then applies the file to every card.
func canonicalMAC(text string) string {
	mac, err := net.ParseMAC(text)
	if err != nil {
		return text
	}
	return mac.String()
}

// hasSettings reports whether a card's configuration differs from the default, which is DHCP.
func hasSettings(card api.NetworkCard) bool {
	return card.Address != "" || card.MTU != 0 || len(card.DNS) > 0
}

func isAttached(configuration api.NetworkCard, attached []api.NetworkCard) bool {
	return slices.ContainsFunc(attached, func(card api.NetworkCard) bool { return selects(configuration, card) })
}

// bindCards returns the saved configurations with the hardware addresses of the cards to which they
// apply.
//
// The configuration of a card that is gone passes to a card without a configuration: to the one
// with the same name, or else to the only one. That needs both a name and a hardware address, which
// the forms save for every card. Boot settings give only one of them, and may have left out a card
// in order to use DHCP there.
func (m *Machine) bindCards(saved []api.NetworkCard) []api.NetworkCard {
	attached := m.attachedCards()
	bound := slices.Clone(saved)
	unclaimed := slices.Clone(attached)
	var gone []*api.NetworkCard
	for i := range bound {
		card := &bound[i]
		card.MAC = canonicalMAC(card.MAC)
		unclaimed = slices.DeleteFunc(unclaimed, func(a api.NetworkCard) bool { return selects(*card, a) })
		if card.Name != "" && card.MAC != "" && !isAttached(*card, attached) {
			gone = append(gone, card)
		}
	}

	var unmatched []*api.NetworkCard
	for _, card := range gone {
		i := slices.IndexFunc(unclaimed, func(a api.NetworkCard) bool { return a.Name == card.Name })
		if i < 0 {
			unmatched = append(unmatched, card)
			continue
		}
		card.MAC = unclaimed[i].MAC
		unclaimed = slices.Delete(unclaimed, i, i+1)
	}

	if len(unmatched) == 1 && len(unclaimed) == 1 {
		unmatched[0].Name = unclaimed[0].Name
		unmatched[0].MAC = unclaimed[0].MAC
	}

	return bound
}

// awaitCards waits a limited time for the cards of the settings. At boot, udev may still be loading
// their drivers, and a card that is merely late must not lose its configuration to another.
func (m *Machine) awaitCards(ctx context.Context, s *Settings) {
	missing := func(card api.NetworkCard) bool { return !isAttached(card, m.attachedCards()) }
	if !slices.ContainsFunc(s.Cards, missing) {
		return
	}

	_ = m.Run(ctx, "udevadm", "settle", "--timeout=60") // after a timeout, the cards that are present count
	for end := time.Now().Add(m.Wait); slices.ContainsFunc(s.Cards, missing) && time.Now().Before(end); {
		if sleep(ctx, poll) != nil {
			return
		}
	}

	for i, card := range m.bindCards(s.Cards) {
		if former := canonicalMAC(s.Cards[i].MAC); former != card.MAC {
			m.Say("the network card %s is gone, so %s (%s) gets its settings", former, card.Name, card.MAC)
		}
	}
}

// cardErrors describes each configuration that applies to no card.
func (m *Machine) cardErrors(s *Settings) (texts []string) {
	attached := m.attachedCards()
	for _, card := range m.bindCards(s.Cards) {
		if !hasSettings(card) || isAttached(card, attached) {
			continue
		}
		unused := "its settings are not in use"
		if card.Address != "" {
			unused = "its address " + card.Address + " is not in use"
		}
		texts = append(texts, fmt.Sprintf("there is no network card %s, so %s; attach the card, or save the network settings again",
			cmp.Or(card.MAC, card.Name), unused))
	}

	return texts
}
