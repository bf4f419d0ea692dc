package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// takeTurns gives each of n contenders one turn in each round, and returns the results by contender
// and round. Every comparison of times uses it, because the speed of a computer drifts: only
// results of the same round may be divided by each other. Every other round runs in reverse order,
// so that a steady drift favours nobody.
//
// A turn must leave no work behind. It either stops its servers, or waits for them with
// process.turn.
func takeTurns[T any](rounds, n int, turn func(contender int) (T, error)) ([][]T, error) {
	results := make([][]T, n)
	for round := range rounds {
		for i := range n {
			if round%2 == 1 {
				i = n - 1 - i
			}
			result, err := turn(i)
			if err != nil {
				return nil, fmt.Errorf("round %d: %w", round+1, err)
			}
			results[i] = append(results[i], result)
		}
	}

	return results, nil
}

// turn is like watch, but also waits for the background work that load has caused. Its duration and
// processor time count against p.
func (p *process) turn(ctx context.Context, load func() (requests float64, took time.Duration, err error)) (figure, error) {
	var hostRate float64
	f, err := p.watch(func() (float64, time.Duration, error) {
		requests, took, err := load()
		hostRate = requests / took.Seconds()
		if err != nil || p.settle == nil {
			return requests, took, err
		}
		began := time.Now()
		err = p.settle(ctx)
		return requests, took + time.Since(began), err
	})

	f.hostRate = hostRate
	return f, err
}

// ratios divides a figure of each round by that of another contender in the same round.
func ratios[T any](ours, theirs []T, figure func(T) float64) []float64 {
	v := each(ours, figure)
	for round := range v {
		v[round] /= figure(theirs[round])
	}
	return v
}

// ratio formats the median and the range of ratios.
func ratio[T any](ours, theirs []T, figure func(T) float64) string {
	return spread("%.2f", ratios(ours, theirs, figure))
}

// spread formats the median of v, followed by its range if there are several values.
func spread(format string, v []float64) string {
	if len(v) == 1 {
		return fmt.Sprintf(format, v[0])
	}
	return fmt.Sprintf(format+" ("+format+" to "+format+")", median(v), slices.Min(v), slices.Max(v))
}

func median(v []float64) float64 {
	sorted := slices.Sorted(slices.Values(v))
	n := len(sorted)
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

// each returns one figure of each run.
func each[T any](runs []T, figure func(T) float64) []float64 {
	v := make([]float64, len(runs))
	for i, r := range runs {
		v[i] = figure(r)
	}
	return v
}

// itself is the figure of a run whose result is a single number.
func itself(v float64) float64 { return v }
