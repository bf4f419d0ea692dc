package gate

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/admin/noreturn"
)

func TestSupersede(t *testing.T) {
	for name, c := range map[string]struct {
		attended        bool
		takes           time.Duration
		found, canceled bool
	}{
		"its caller still waits": {attended: true, takes: time.Hour},
		"it finishes soon":       {takes: time.Second, found: true},
		"it is stuck":            {takes: time.Hour, found: true, canceled: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, op := New("main"), Op{Kind: Failover, Subject: "a"}
				caller, leave := context.WithCancel(t.Context())
				defer leave()

				bound, release := noreturn.Bind(caller, t.Context())
				defer release()

				first, end, err := g.Begin(bound, op)
				if err := errors.Join(err, noreturn.Pass(bound)); err != nil {
					t.Fatal(err)
				}

				go func() {
					defer end()
					select {
					case <-first.Done():
					case <-time.After(c.takes):
					}
				}()

				if !c.attended {
					leave()
				}

				second, releaseSecond := noreturn.Bind(t.Context(), t.Context())
				defer releaseSecond()

				if found, _ := g.Supersede(second, Op{Kind: Failover, Subject: "b"}); found {
					t.Error("the failover of another group was superseded")
				}

				found, err := g.Supersede(second, op)
				canceled := errors.Is(context.Cause(first), errSuperseded)
				if err != nil || found != c.found || canceled != c.canceled || noreturn.Passed(second) != c.canceled {
					t.Errorf("found %t, canceled %t, inherited %t, %v", found, canceled, noreturn.Passed(second), err)
				}
				if admitted := g.Check(op) == nil; admitted != c.found {
					t.Errorf("admitted: %t", admitted)
				}
			})
		})
	}
}
