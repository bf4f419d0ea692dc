package failbackservice

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/intercept/ident"
)

// useLocalNames gives the orders for VMs the names that their groups have at this gateway.
func (c Components) useLocalNames(orders []failback.Order) {
	ids := map[string]string{}
	for _, entry := range c.Groups.All() {
		ids[entry.Name] = entry.Current().ID.String()
	}
	for i, o := range orders {
		if !o.Served {
			orders[i].GroupName = localName(o.GroupName, o.Group, ids)
		}
	}
}

// localName returns the name of a group at a gateway whose groups have the given IDs. name is the
// one that it has at any gateway.
func localName(name, id string, ids map[string]string) string {
	plain, qualified := api.UnqualifiedName(name), api.QualifiedName(name, id)
	holder, exists := ids[plain]
	opening := holder == ident.GroupID{}.String()
	taken := exists && holder != id && !opening
	if ids[qualified] != "" || taken {
		return qualified
	}
	return plain
}
