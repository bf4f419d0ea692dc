package storepack

import (
	"errors"
	"testing"
	"time"
)

func TestOnlyRepeatedDamageIsRemembered(t *testing.T) {
	var f failures
	ref, now := Ref{Pack: 1 | Shared, At: 16, Len: 100}, time.Now()
	for i, c := range []struct{ result, want error }{
		{ErrDamaged, nil}, // the download itself may have been damaged
		{ErrDamaged, ErrDamaged},
		{nil, nil},
		{ErrUnreachable, nil},
		{ErrUnreachable, nil},
		{ErrNotFound, nil},
		{ErrNotFound, ErrNotFound},
	} {
		f.note(ref, c.result, now)
		if got := f.recent(ref, now); !errors.Is(got, c.want) {
			t.Errorf("after read %d: %v, want %v", i, got, c.want)
		}
	}

	if err := errors.Join(f.recent(ref, now.Add(failureLasts)), f.recent(Ref{Pack: ref.Pack}, now)); err != nil {
		t.Errorf("a later read, or one of another frame: %v", err)
	}
}
