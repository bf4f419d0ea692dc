package cli

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

// RecordedMachines offers the names that weir machine list shows.
var RecordedMachines = fromList(func(ctx context.Context, d *client.Client) ([]api.MachineStatus, error) {
	list, err := client.Do(ctx, d, calls.ListMachines, calls.None{})
	return list.Items, err
}, func(m api.MachineStatus) (string, string) { return m.Name, string(m.State) })
