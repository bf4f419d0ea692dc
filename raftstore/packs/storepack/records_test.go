package storepack

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A frame with an impossible length hides the frames after it. That is reported, not mistaken for
// the end of the pack.
func TestSurveyTellsOfABadLength(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs, Options{})
	defer closeStore(t, s)

	var refs []Ref
	for seed := range uint64(3) {
		ref, _, _ := frameOf(t, s, 2, 100*seed)
		refs = append(refs, ref)
	}

	survey := func() (seen, bad []Ref) {
		err := s.Survey(refs[0].Pack, func(ref Ref, _ uint8, _ []byte) error {
			seen = append(seen, ref)
			return nil
		}, func(ref Ref, err error) {
			if !errors.Is(err, ErrDamaged) {
				t.Errorf("%v: %v", ref, err)
			}
			bad = append(bad, ref)
		})
		if err != nil {
			t.Fatal(err)
		}
		return seen, bad
	}

	if seen, bad := survey(); len(seen) != 3 || len(bad) != 0 {
		t.Fatalf("sound: %v, bad %v", seen, bad)
	}

	damage(t, fs, s, refs[1], 8+2) // changes the length by 64 KiB
	seen, bad := survey()
	if len(seen) != 1 || len(bad) != 1 || bad[0] != (Ref{Pack: refs[1].Pack, At: refs[1].At}) {
		t.Errorf("a bad length: %v, bad %v", seen, bad)
	}
}
