package main

import "testing"

func TestHeavyJobsGetAProcessorEach(t *testing.T) {
	jobs := []*job{{name: "a"}, {name: "X", heavy: true}, {name: "b"}, {name: "Y", heavy: true}, {name: "Z", heavy: true}, {name: "c"}, {name: "d"}}
	q := newQueue(jobs, 2)
	running := map[string]*job{}
	for _, step := range []struct {
		finish string
		slots  int
		start  string
	}{{"", 4, "XY"}, {"", 5, "d"}, {"d", 4, ""}, {"X", 4, "Z"}, {"YZ", 4, "abc"}, {"abc", 4, ""}} {
		for _, name := range step.finish {
			q.finish(running[string(name)])
		}
		started := ""
		for j := q.take(step.slots); j != nil; j = q.take(step.slots) {
			running[j.name] = j
			started += j.name
		}
		if started != step.start {
			t.Fatalf("after %q has finished, %d slots start %q, want %q", step.finish, step.slots, started, step.start)
		}
	}

	if q.used != 0 {
		t.Errorf("%d slots are still used", q.used)
	}
}
