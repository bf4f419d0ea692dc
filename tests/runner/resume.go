package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// resumeDir holds the state of an unfinished full run: its seed, and one file for each pass, named
// after the job's key.
const resumeDir = "build/test/resume"

// resumeSeed returns the seed of the unfinished run. If there is none, it deletes the old logs and
// starts a run with the given seed.
func resumeSeed(seed uint64) (uint64, error) {
	file := filepath.Join(resumeDir, "seed")
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		if err := os.RemoveAll(logDir); err != nil {
			return seed, err
		}
		if err := os.MkdirAll(resumeDir, 0o755); err != nil {
			return seed, err
		}

		return seed, os.WriteFile(file, fmt.Appendln(nil, seed), 0o644)
	}
	if err == nil {
		seed, err = strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	}
	if err != nil {
		return 0, fmt.Errorf("the seed of the unfinished run cannot be read; delete %s to start a new run: %w", resumeDir, err)
	}
	return seed, nil
}

// pass is the stored result of a job that has passed.
type pass struct {
	Opened    map[string]string // the result of inputs.opened
	Skips     []skip
	Wall, CPU time.Duration
}

// resume adds the jobs that have already passed with the same inputs to the report. It returns the
// other jobs, and a function that reports and stores their results.
func resume(ctx context.Context, jobs []*job, r *report) (rest []*job, done func(result), err error) {
	in, err := readInputs(ctx)
	if err != nil {
		return nil, nil, err
	}

	for _, j := range jobs {
		if j.key, err = in.key(j); err != nil {
			return nil, nil, err
		}
		// A file that is missing, or that a crash has left incomplete, only means that the test
		// runs again.
		var p pass
		if text, err := os.ReadFile(j.passPath()); err == nil && json.Unmarshal(text, &p) == nil && in.unchanged(p.Opened) {
			r.add(result{job: j, skips: p.Skips, wall: p.Wall, cpu: p.CPU})
		} else {
			rest = append(rest, j)
		}
	}

	if n := len(jobs) - len(rest); n > 0 {
		r.printf("%d tests have already passed with the same binaries and inputs. To start a new run, delete %s.\n", n, resumeDir)
	}

	return rest, func(res result) {
		r.add(res)
		if err := storePass(in, res); err != nil {
			r.printf("The pass of %s cannot be stored, so a resumed run repeats it: %v\n", res.job, err)
		}
	}, nil
}

// storePass stores a result, unless the test has failed or was skipped.
func storePass(in *inputs, r result) error {
	defer func() { _ = os.Remove(r.accessLogPath()) }()
	if r.err != nil || r.skipped() {
		return nil
	}

	log, err := os.ReadFile(r.accessLogPath())
	if err != nil {
		return err
	}

	text, err := json.Marshal(pass{
		Opened: in.opened(string(log), r.pkg.Path),
		Skips:  r.skips,
		Wall:   r.wall,
		CPU:    r.cpu,
	})
	if err != nil {
		return err
	}
	return os.WriteFile(r.passPath(), text, 0o644)
}

func (j *job) passPath() string { return filepath.Join(resumeDir, j.key+".json") }

// accessLogPath returns the file in which the test binary lists the files that it opens.
func (j *job) accessLogPath() string { return filepath.Join(resumeDir, j.key+".access") }
