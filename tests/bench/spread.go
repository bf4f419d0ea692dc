package main

import (
	"fmt"
	"slices"
)

// spread formats the median of v, followed by its range if there are several values.
func spread(format string, v []float64) string {
	if len(v) == 1 {
		return fmt.Sprintf(format, v[0])
	}
	return fmt.Sprintf(format+" ("+format+" to "+format+")", median(v), slices.Min(v), slices.Max(v))
}

// each returns one figure of each run.
func each[T any](runs []T, figure func(T) float64) []float64 {
	v := make([]float64, len(runs))
	for i, r := range runs {
		v[i] = figure(r)
	}
	return v
}
