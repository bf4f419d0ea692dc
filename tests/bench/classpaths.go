package main

import (
	"context"
	"fmt"
	"regexp"
	"strings"
)

// classPaths describes the cases of BenchmarkClassPaths in the package codec.
var classPaths = []struct{ class, example, ifIgnored string }{
	{"ZeroBlock", "128 unchanged blocks", "sent as new content"},
	{"MetadataOnly", "the times of 512 inodes", "path of `LargeData`"},
	{"SmallData", "128 edits of 16 bytes", "path of `LargeData`"},
	{"MediumData", "128 runs of 1,000 bytes", "path of `LargeData`"},
	{"LargeData", "128 blocks of moved rows", "path of `SmallData`"},
}

// pathCost is the cost of packaging one example.
type pathCost struct{ bytes, microseconds float64 }

// measureClassPaths lets each class's own path take turns with the path that its example takes if
// the class is ignored.
func measureClassPaths(ctx context.Context, o options) (string, error) {
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -rounds %d class-paths`, %s\n\n", o.rounds, machine())
	head(&b, "class and example", "if the class is ignored", "bytes on its own path", "bytes if ignored", "processor time ÷ ignored")

	for _, p := range classPaths {
		turns, err := takeTurns(o.rounds, 2, func(i int) (pathCost, error) {
			pattern := fmt.Sprintf("ClassPaths/%s/ignored=%t", p.class, i == 1)
			out, err := runAtRoot(ctx, goBenchmark("./replicate/codec", pattern, "-benchtime=300ms"))
			if err != nil {
				return pathCost{}, err
			}
			return parsePathCost(out)
		})
		if err != nil {
			return "", fmt.Errorf("%s: %w", p.class, err)
		}

		own, ignored := turns[0], turns[1]
		bytes := func(runs []pathCost) string {
			return fmt.Sprintf("%.0f", median(each(runs, func(c pathCost) float64 { return c.bytes })))
		}

		times := ratio(own, ignored, func(c pathCost) float64 { return c.microseconds })
		row(&b, []string{fmt.Sprintf("`%s`: %s", p.class, p.example), p.ifIgnored, bytes(own), bytes(ignored), times})
	}

	fmt.Print(b.String())
	return b.String(), nil
}

var pathMetrics = regexp.MustCompile(`([0-9.]+) cpu-µs/op\s+([0-9.]+) sent-bytes`)

// parsePathCost reads the output of one case of BenchmarkClassPaths.
func parsePathCost(out string) (c pathCost, err error) {
	found := pathMetrics.FindAllStringSubmatch(out, -1)
	if len(found) != 1 {
		return c, fmt.Errorf("the benchmark printed %d results instead of one:\n%s", len(found), out)
	}
	_, err = fmt.Sscan(found[0][1]+" "+found[0][2], &c.microseconds, &c.bytes)
	return c, err
}
