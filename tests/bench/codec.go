package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"

	"github.com/weirstor/weir/tests/harness"
)

// These patterns extract the name and the measurements from a line of the codec benchmarks' output.
var (
	benchLine = regexp.MustCompile(`(?m)^Benchmark(Encode|Scattered|Yardstick)/(\S+)-\d+\s+(.*)$`)
	benchRate = regexp.MustCompile(`([\d.]+) core-MB/s`)
	benchWire = regexp.MustCompile(`([\d.]+) wire/host`)
)

// measureCodec runs the packaging benchmarks and lists their throughput in MB of host writes per
// second and core.
func measureCodec(ctx context.Context) (table string, err error) {
	root, err := harness.Root()
	if err != nil {
		return "", err
	}

	const pattern = "^Benchmark(Encode|Scattered|Yardstick)$"
	cmd := exec.CommandContext(ctx, "go", "test", "./replicate/codec", "-run", "^$", "-bench", pattern, "-benchtime", "400ms")
	cmd.Dir, cmd.Stderr = root, os.Stderr

	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go test: %w\n%s", err, out)
	}

	type cell struct{ rate, wire string }
	rows, order := map[string]map[string]cell{}, []string{}
	var yard []string
	for _, m := range benchLine.FindAllStringSubmatch(string(out), -1) {
		rate := benchRate.FindStringSubmatch(m[3])
		if rate == nil {
			return "", fmt.Errorf("no rate in %q", m[0])
		}

		if m[1] == "Yardstick" {
			yard = append(yard, fmt.Sprintf("%s %s", strings.ReplaceAll(m[2], "_", " "), rate[1]))
			continue
		}

		name, sensitivity := "64 MiB of scattered 4 KiB changes", m[2]
		if m[1] == "Encode" {
			name, sensitivity, _ = strings.CutLast(m[2], "/")
			name = strings.ReplaceAll(name, "_", " ")
		}

		if rows[name] == nil {
			rows[name] = map[string]cell{}
			order = append(order, name)
		}

		wire := ""
		if w := benchWire.FindStringSubmatch(m[3]); w != nil {
			wire = w[1]
		}

		rows[name][sensitivity] = cell{rate[1], wire}
	}

	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench codec`, %s\n\nIn the same run, MB/s of one core: %s.\n\n", machine(), strings.Join(yard, ", "))
	row(&b, []string{"MB/s of one core (bytes on the wire for each written)", "fast", "balanced", "balanced, held up by packaging", "thorough"})
	b.WriteString("|---|---:|---:|---:|---:|\n")

	for _, name := range order {
		line := []string{name}
		for _, s := range []string{"fast", "balanced", "behind", "thorough"} {
			line = append(line, fmt.Sprintf("%s (%s)", rows[name][s].rate, rows[name][s].wire))
		}
		row(&b, line)
	}

	fmt.Print(b.String())
	return b.String(), nil
}
