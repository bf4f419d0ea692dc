package main

import (
	"math"
	"slices"
)

// medianInterval returns a distribution-free confidence interval of at least 95 % for the median of
// the population from which v was sampled (the sign test). The bounds are the k-th smallest and
// k-th largest samples, where k is chosen so that the probability of fewer than k samples on one
// side of the median is at most 2.5 %. With fewer than six samples no such k exists, and it returns
// the minimum and maximum.
func medianInterval(v []float64) (low, high float64) {
	s := slices.Sorted(slices.Values(v))
	n, k, below := len(s), 0, 0.0
	for i := range n / 2 {
		if below += binomial(n, i); below > 0.025 {
			break
		}
		k = i
	}
	return s[k], s[n-1-k]
}

// binomial is the probability that i of n fair coins show heads.
func binomial(n, i int) float64 {
	a, _ := math.Lgamma(float64(n + 1))
	b, _ := math.Lgamma(float64(i + 1))
	c, _ := math.Lgamma(float64(n - i + 1))
	return math.Exp(a - b - c - float64(n)*math.Ln2)
}
