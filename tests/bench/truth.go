package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/weirstor/weir/tests/truth"
)

// measureTruth measures the accuracy of classification on workloads whose correct classes are
// known.
func measureTruth(ctx context.Context) (table string, err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	var results []*truth.Result
	for _, kind := range []string{"ext4", "xfs", "ntfs"} {
		r, err := truth.Measure(ctx, kind, dir, 1)
		if err != nil {
			return "", err
		}
		results = append(results, r)
		fmt.Print(r.Table())
	}

	return fmt.Sprintf("`go run ./tests/bench truth`, %s\n\n%s", machine(), truth.Summary(results)), nil
}
