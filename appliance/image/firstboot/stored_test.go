package firstboot

import (
	"reflect"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// storedCards is a settings file of commit e743b92b.
const storedCards = `instance: one
network:
    address: 192.0.2.5/24
    gateway: 192.0.2.1
roles:
    gateway: {}
files:
    appliance-network-cards.yaml: |
        - name: eth0
          mtu: 9000
        - name: eth1
          address: 192.0.2.5/24
          gateway: 192.0.2.1
`

func TestStoredCards(t *testing.T) {
	s, err := Parse([]byte(storedCards))
	must(t, err)
	want := []api.NetworkCard{{Name: "eth0", MTU: 9000}, {Name: "eth1", Address: "192.0.2.5/24", Gateway: "192.0.2.1"}}
	if !reflect.DeepEqual(s.Cards, want) {
		t.Errorf("the cards are %+v, want %+v", s.Cards, want)
	}
	if encoded, err := s.Encode(); err != nil || string(encoded) != storedCards {
		t.Errorf("the settings are stored as:\n%s%v", encoded, err)
	}
}
