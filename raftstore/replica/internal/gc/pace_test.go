package gc

import (
	"testing"
	"time"
)

func TestDeduplicationUsesTheFreeCores(t *testing.T) {
	for name, c := range map[string]struct {
		cores        int
		own, others  time.Duration // processor seconds in one second
		transferring bool
		workers      int
		pause        float64
	}{
		"idle":                   {cores: 2, workers: 2},
		"only its own load":      {cores: 2, own: 2, workers: 2},
		"competing":              {cores: 2, own: 1, others: 1, workers: 1, pause: 3},
		"a restore":              {cores: 2, transferring: true, workers: 1, pause: 3},
		"large and idle":         {cores: 16, workers: 8},
		"large and partly busy":  {cores: 16, own: 8, others: 6, workers: 4},
		"large and without rest": {cores: 16, others: 16, workers: 2},
	} {
		p, now := &pacer{cores: c.cores, workers: min(c.cores, 8)}, time.Now()
		p.observe(loadSample{now, time.Hour, c.cores})
		p.spent.Add(int64(c.own * time.Second))
		p.observe(loadSample{now.Add(time.Second), time.Hour + (c.own+c.others)*time.Second, c.cores})
		if workers, pause := p.plan(c.transferring); workers != c.workers || pause != c.pause {
			t.Errorf("%s: %d workers and a pause of %v, want %d and %v", name, workers, pause, c.workers, c.pause)
		}
	}

	if s := sampleLoad(); s.cores == 0 || s.busy == 0 {
		t.Errorf("the load of this computer is %+v", s)
	}
}
