package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

var fakeFailbackRun = api.FailbackRun{Stage: api.StageWaiting, Machines: []api.FailbackMachine{}}

func (f *fake) FailbackRuns(context.Context) ([]api.FailbackRun, error) {
	return []api.FailbackRun{fakeFailbackRun}, nil
}

func (f *fake) RequestFailback(context.Context, api.FailbackRequest) (api.FailbackRun, error) {
	return fakeFailbackRun, nil
}

func (f *fake) CancelFailback(context.Context, api.FailbackCancel) (api.FailbackRun, error) {
	return fakeFailbackRun, nil
}
