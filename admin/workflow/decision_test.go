package workflow

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// fixedStatus is a gateway that only reports its status.
type fixedStatus struct {
	Decider
	status api.Status
}

func (g fixedStatus) Status(context.Context) (api.Status, error) { return g.status, nil }

// A restore whose group is taken again at once does not read like a refusal, because it has
// replaced the volumes.
func TestRestoreThatIsFencedAtOnce(t *testing.T) {
	now := api.Group{Name: "main", ID: "restored", Opened: time.Now(), Replication: "fenced"}
	d := Decision{
		gateway:  fixedStatus{status: api.Status{Groups: []api.Group{now}}},
		was:      api.Group{ID: "empty"},
		before:   incarnation{group: now.Name},
		accepted: api.GroupDecision{Act: api.ActRestore, Group: now.ID},
	}
	_, err := d.Wait(t.Context(), func(Stage) {})
	if !errors.Is(err, api.ErrConflict) || !strings.Contains(err.Error(), "the restore is done") {
		t.Error(err)
	}
}
