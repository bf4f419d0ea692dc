package workflow

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// home is a gateway whose failback of the group shop passes through states, one for each poll.
// Afterwards it has no failback, and has reopened the group if returns is set.
type home struct {
	Observer
	states  []api.Failback
	returns bool
}

func (h *home) Status(context.Context) (api.Status, error) {
	g := api.Group{Name: "shop", ID: "old", Opened: time.Unix(1, 0)}
	if h.returns && len(h.states) == 0 {
		g.ID = "moved"
		g.Opened = time.Unix(2, 0)
	}
	return api.Status{Groups: []api.Group{g}}, nil
}

func (h *home) Failback(context.Context, string) (api.Failback, error) {
	if len(h.states) == 0 {
		return api.Failback{}, api.ErrNotFound
	}
	f := h.states[0]
	h.states = h.states[1:]
	return f, nil
}

func TestWaitForFailback(t *testing.T) {
	following := api.Failback{Group: "moved", Holder: "standby", State: api.FailbackFollowing}
	failed := api.Failback{State: api.FailbackFailed, Error: "the disk is full"}

	for name, x := range map[string]struct {
		gateway *home
		want    error
	}{
		"returns":    {&home{states: []api.Failback{following, following}, returns: true}, nil},
		"is stopped": {&home{states: []api.Failback{following}}, api.ErrConflict},
		"fails":      {&home{states: []api.Failback{following, failed}, returns: true}, api.ErrConflict},
	} {
		before, _ := x.gateway.Status(t.Context())
		failback, err := JoinFailback(x.gateway, before, "shop")
		if err != nil {
			t.Fatal(err)
		}

		var texts []string
		g, err := failback.Wait(t.Context(), func(s Stage) { texts = append(texts, s.Text) })
		if !errors.Is(err, x.want) || (err == nil && g.ID != "moved") {
			t.Errorf("a failback that %s: group %q and error %v, want %v", name, g.ID, err, x.want)
		}
		if want := []string{HandoverSteps(following)}; !slices.Equal(texts, want) {
			t.Errorf("a failback that %s: reported %q, want %q", name, texts, want)
		}
	}
}
