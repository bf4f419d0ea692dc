package admin

import "github.com/weirstor/weir/admin/api"

func (f *fake) MachineList() (api.MachineList, error) { return api.MachineList{}, nil }

func (f *fake) MachineStatus(string) (api.MachineStatus, error) {
	return api.MachineStatus{}, api.ErrNotFound
}
