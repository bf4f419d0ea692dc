package estimate

import (
	"errors"
	"fmt"
	"os"

	"github.com/weirstor/weir/appliance/config/bandwidth"
	"github.com/weirstor/weir/classify/trace"
)

// ErrLink means that a link speed cannot be parsed.
var ErrLink = errors.New("not a speed")

func parseLinks(names []string) (links []Link, _ error) {
	for _, name := range names {
		rate, ok := bandwidth.ParseSpeed(name)
		if !ok {
			return nil, fmt.Errorf("link %q: %w such as 10mbit, 1.5gbit or 800kbit", name, ErrLink)
		}
		links = append(links, Link(rate))
	}
	return links, nil
}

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

	speeds, err := parseLinks(links)
	if err != nil {
		return nil, err
	}

	// Volumes that no host has written to still need their first copy.
	if len(t.Epochs) == 0 && t.FirstCopy != nil {
		t.Epochs = []trace.Epoch{{}}
	}

	var out []Answer
	for i, link := range speeds {
		a, err := Simulate(t.Epochs, links[i], link, opt)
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
