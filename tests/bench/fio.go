package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// fioGrace is how long fio may overrun its run time before it is considered stuck.
const fioGrace = 2 * time.Minute

// onePass ends a cell after 1 GiB instead of after a fixed time, because the log need not hold more
// than that at once. The job "sustained" measures longer runs.
const onePass = "--io_size=1g"

// fioSide is fio's result for either reads or writes.
type fioSide struct {
	IOPS    float64 `json:"iops"`
	Total   float64 `json:"total_ios"`
	Bytes   float64 `json:"bw_bytes"` // per second
	Latency struct {
		Max        float64            `json:"max"`        // ns
		Percentile map[string]float64 `json:"percentile"` // ns
	} `json:"clat_ns"`
}

// fioResult is fio's result for its only job.
type fioResult struct {
	Error int
	Read  fioSide
	Write fioSide
}

// done returns the requests that were answered and the time that they took.
func (r fioResult) done() (requests float64, took time.Duration) {
	requests = r.Read.Total + r.Write.Total
	return requests, time.Duration(requests / (r.Read.IOPS + r.Write.IOPS) * float64(time.Second))
}

// fioLoad runs c for a number of seconds, or once over the export when seconds is 0. It counts
// reads and writes together.
func fioLoad(ctx context.Context, uri string, c cell, seconds int) (requests float64, took time.Duration, err error) {
	r, err := runFio(ctx, uri, c, seconds)
	requests, took = r.done()
	return requests, took, err
}

// runFio runs c on the export at uri. It passes --thread, because a job process would start a new
// session, which the kernel schedules separately from the servers.
func runFio(ctx context.Context, uri string, c cell, seconds int) (fioResult, error) {
	args := append([]string{"--name=cell", "--ioengine=nbd", "--uri=" + uri, "--size=1g", "--randrepeat=0",
		"--norandommap", "--thread", "--output-format=json"}, c.args...)
	if seconds > 0 && !slices.Contains(c.args, onePass) {
		args = append(args, "--time_based", fmt.Sprintf("--runtime=%d", seconds))
	}

	ctx, cancel := context.WithTimeout(ctx, time.Duration(seconds)*time.Second+fioGrace)
	defer cancel()

	cmd := exec.CommandContext(ctx, "fio", args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return fioResult{}, fmt.Errorf("fio %s on %s: %w\n%s", c.name, uri, err, out)
	}

	var result struct{ Jobs []fioResult }

	// fio prints warnings before the JSON text.
	if err := json.Unmarshal(out[max(0, strings.IndexByte(string(out), '{')):], &result); err != nil {
		return fioResult{}, fmt.Errorf("fio's answer: %w", err)
	}
	if len(result.Jobs) != 1 || result.Jobs[0].Error != 0 {
		return fioResult{}, fmt.Errorf("fio %s on %s: %s", c.name, uri, out)
	}
	return result.Jobs[0], nil
}
