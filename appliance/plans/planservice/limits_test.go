package planservice

import (
	"bytes"
	"errors"
	"fmt"
	"image"
	"image/png"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestNumberOfPlansIsLimited(t *testing.T) {
	scenario(t, "one too many", func(s *fakeSite) {
		add := func(n int) error {
			name := fmt.Sprint("plan", n)
			return s.set(name, fmt.Sprintf("name: %s\non: kvm1\nsteps: [[{group: gw/%[1]s}]]\n", name))
		}

		for n := range plansMax {
			s.addGroup(fmt.Sprint("plan", n+1))
		}

		for n := 1; n < plansMax; n++ {
			s.must(add(n))
		}

		s.refuses("which is the limit", func() error { return add(plansMax) })
		s.must(add(1))
	})
}

func TestDamagedScreenshotIsNotReturned(t *testing.T) {
	scenario(t, "flipped bit", func(s *fakeSite) {
		var picture bytes.Buffer
		s.must(png.Encode(&picture, image.NewGray(image.Rect(0, 0, 8, 8))))
		s.must(s.drill())
		ctx, w := s.t.Context(), s.begin()
		run := w.record.Run
		run.Machines[0].Screenshot = true
		s.must(w.Save(ctx, run))

		for _, want := range []error{nil, api.ErrNotFound} {
			s.must(w.SaveScreenshot(ctx, run.ID, run.Machines[0].Group, picture.Bytes()))
			if _, err := s.service.Screenshot(ctx, "shop", run.ID, run.Machines[0].GroupID); !errors.Is(err, want) {
				s.t.Errorf("got %v, want %v", err, want)
			}
			picture.Bytes()[picture.Len()/2] ^= 1
		}
	})
}
