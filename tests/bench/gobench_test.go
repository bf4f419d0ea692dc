package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestParsePathCost(t *testing.T) {
	const line = "BenchmarkClassPaths/SmallData/ignored=false-2 \t 22\t 15210000 ns/op\t 16031 cpu-µs/op\t 1259 sent-bytes\n"
	got, err := parsePathCost("goos: linux\n" + line + "PASS\n")
	if want := (pathCost{bytes: 1259, microseconds: 16031}); err != nil || got != want {
		t.Errorf("got %v and %v, want %v", got, err, want)
	}
	for _, out := range []string{"PASS\n", line + line} {
		if _, err := parsePathCost(out); err == nil {
			t.Errorf("%q was accepted", out)
		}
	}
}

// A step is divided by restic's step of the same round, and a benchmark that was skipped is an
// error.
func TestLifeTable(t *testing.T) {
	turn := func(weir, restic float64) lifeTurn {
		var out strings.Builder
		for _, step := range lifeSteps {
			fmt.Fprintf(&out, "| %s | %v | 1 | 7 |\n| %s | %v | 1 | 0 |\n", step.weir, weir, step.restic, restic)
		}
		return tableRows(out.String())
	}

	turns := []lifeTurn{turn(10, 20), turn(30, 40), turn(20, 10)}
	var table strings.Builder
	if err := writeLifeTable(&table, turns, turns); err != nil {
		t.Fatal(err)
	}
	if want := "| First copy | 20.0 (10.0 to 30.0) | 0.75 (0.50 to 2.00) | 7.00 |\n"; !strings.Contains(table.String(), want) {
		t.Errorf("the table lacks %q:\n%s", want, &table)
	}
	if err := writeLifeTable(&table, turns, make([]lifeTurn, len(turns))); err == nil {
		t.Error("restic's missing rows were accepted")
	}
}
