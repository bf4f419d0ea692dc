package gate

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// pairs has a line for each operation that starts, and a column for each that is in progress, both
// in the order of the kinds: x is refused, s is refused for the same subject, and a dot is
// admitted.
var pairs = map[Kind]string{
	//              migrate  sites  decide  revert  move  volume  delete, freeze, protect  machine    stored state
	StartMigration:  "x..     ..     ..      ..      xx    ...     x..                      ......x.x  x...xx....",
	AbortMigration:  "..x     ..     ..      ..      ..    ...     x..                      ......x.x  .x........",
	Cutover:         ".xx     ..     xx      x.      ..    xxx     x..                      xx.x.xx.x  ...x....x.",
	Failover:        "...     s.     ..      ..      ..    ...     x..                      ......xsx  ..........",
	Failback:        "..x     ..     ..      ..      ..    ...     x..                      ...x..x.x  .x........",
	Decide:          "..x     ..     ..      ..      ..    ...     x..                      ......x.x  ..........",
	Replace:         "..x     ..     ..      ..      xx    ...     x.x                      .xxx.xx.x  .....x.xxx",
	Revert:          "..x     ..     ..      x.      x.    ...     x.x                      .....xx.x  ......x...",
	PreviewRevert:   "...     ..     ..      ..      x.    ...     x..                      ......x.x  ......x...",
	Regroup:         "x..     .x     xx      xx      ss    ..s     x.x                      .....xx.x  x.xx..x...",
	FinishRegroup:   "x..     ..     ..      ..      ss    ...     x..                      ......x.x  ..........",
	Import:          "..x     ..     ..      ..      ..    s..     x.x                      .....xx.x  ......x...",
	CreateVolume:    "..x     ..     ..      ..      ..    s..     x.x                      .....xx.x  ......x...",
	ChangeVolume:    "..x     ..     ..      ..      ss    ...     x..                      .x.x.xx.x  ....ss..x.",
	DeleteGroup:     "x..     .x     ..      x.      xx    x..     x.x                      .xxx.xx.x  x.xx.x.xxx",
	Freeze:          "..x     ..     ..      ..      ..    ...     x..                      ......x.x  ..........",
	StartProtection: "..x     .x     .x      x.      xx    x..     x..                      ......x.x  ..xxxx....",
	StopProtection:  "..x     ..     ..      ..      ..    ...     x..                      .x.x..x.x  ........x.",
	RestoreMachine:  "..x     ..     .x      ..      ..    ..x     x..                      xx.x.xx.x  ..........",
	RestoreCopy:     "...     ..     .x      ..      ..    ...     x..                      ..s...x.x  ..........",
	MachineFailback: "...     sx     .x      ..      ..    ..x     x..                      xx....xsx  ........x.",
	StartAtStandby:  "...     ..     ..      ..      ..    ...     x..                      ...s..xsx  ..........",
	Adoption:        "...     ..     .x      ..      ..    ...     x..                      .x....x.x  ........x.",
	DropGroup:       "x..     .x     ..      x.      xx    x..     x.x                      .xx...x.x  x.xx.x.xxx",
	Retire:          "...     s.     ..      ..      ..    ...     x..                      ...ss.xsx  ..........",
	DropRetired:     "x..     .x     ..      x.      xx    x..     x.x                      .xxx.xx.x  x.xx.x.xxx",
}

func TestEveryPair(t *testing.T) {
	t.Parallel()
	for kind := range ActiveMigration {
		cells := strings.ReplaceAll(pairs[kind], " ", "")
		if len(cells) != int(numKinds) {
			t.Fatalf("kind %d has %d cells, want %d", kind, len(cells), numKinds)
		}

		for other, cell := range cells {
			for _, stored := range []bool{false, true} {
				checkPair(t, Op{Kind: kind, Subject: "web"}, Op{
					Kind:    Kind(other),
					Subject: "web",
					Target:  "web",
				}, stored, cell != '.')
				checkPair(t, Op{Kind: kind, Subject: "db"}, Op{
					Kind:    Kind(other),
					Subject: "web",
					Target:  "web",
				}, stored, cell == 'x')
			}
		}
	}
}

// checkPair starts op while other is in progress, and again after other has ended.
func checkPair(t *testing.T, op, other Op, stored, refused bool) {
	t.Helper()
	g := New("shop")
	var endOther func()
	if stored {
		state := []Op{other}
		g.WatchAndShow(func() []Op { return state })
		endOther = func() { state = nil }
	} else {
		_, endOther, _ = g.Begin(t.Context(), other)
	}

	if got, _ := g.InProgress(other.Kind); got != other {
		t.Fatalf("in progress: %+v, want %+v", got, other)
	}

	checked := g.Check(op)
	_, end, err := g.Begin(t.Context(), op)
	if errors.Is(err, api.ErrConflict) != refused || (checked != nil) != refused {
		t.Fatalf("%+v during %+v: Begin: %v, Check: %v; want refused: %v", op, other, err, checked, refused)
	}

	if err == nil {
		end()
	} else if p := api.ProblemOf(err); p.Action == "" || strings.Contains(p.Detail+p.Action, "{") || err.Error() != other.Refusal("shop").Error() ||
		!strings.Contains(p.Detail, "shop") && !strings.Contains(p.Detail, "web") {
		t.Errorf("the refusal does not name %+v and what to do: %+v", other, p)
	}

	endOther()
	if got, found := g.InProgress(op.Kind, other.Kind); found {
		t.Errorf("%+v is in progress after its end", got)
	}
	if _, _, err := g.Begin(t.Context(), op); err != nil {
		t.Errorf("%+v after the end of %+v: %v", op, other, err)
	}
}

func TestCloseStopsLongOperations(t *testing.T) {
	t.Parallel()
	g := New("shop")
	move, endMove, _ := g.Begin(t.Context(), Op{Kind: Regroup, Subject: "web"})
	freeze, endFreeze, _ := g.Begin(t.Context(), Op{Kind: Freeze})
	defer endFreeze()

	go func() {
		<-move.Done()
		endMove()
	}()

	g.Close()
	if _, running := g.Running("web", Regroup); running || !errors.Is(context.Cause(move), api.ErrUnavailable) || freeze.Err() != nil {
		t.Errorf("move running: %v, its cause: %v; freeze: %v", running, context.Cause(move), freeze.Err())
	}
	if _, _, err := g.Begin(t.Context(), Op{Kind: Import}); !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("after Close: %v", err)
	}
}

func TestInProgressCallsNoSourceThatMayBlock(t *testing.T) {
	g := New("shop")
	g.Watch(func() []Op { return []Op{{Kind: ActiveMigration}} })
	if op, found := g.InProgress(ActiveMigration); found {
		t.Errorf("InProgress has found %+v through Watch", op)
	}
	if err := g.Check(Op{Kind: DeleteGroup}); !errors.Is(err, api.ErrConflict) {
		t.Errorf("deleting the group during its migration: %v, want a conflict", err)
	}
}
