package plan

import (
	"errors"
	"fmt"
	"os"

	"github.com/weirstor/weir/classify/trace"
)

// ErrLink means that a link speed cannot be parsed.
var ErrLink = errors.New("not a speed")

// File simulates the epochs of a trace file over each link.
func File(path string, links []string, opt Options) ([]Answer, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	t, err := trace.Read(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	var out []Answer
	for _, name := range links {
		link, err := ParseLink(name)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrLink, err)
		}

		a, err := Simulate(t.Epochs, name, link, opt)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}

		if t.FirstCopy != nil {
			hostRate := float64(a.Wire) * 8 / (float64(len(t.Epochs)) * opt.Interval.Seconds())
			a.FirstCopy = firstCopy(*t.FirstCopy, link, hostRate)
		}

		out = append(out, a)
	}

	return out, nil
}
