package engine

import (
	"cmp"
	"math"
	"slices"
)

// Outcome is the cost of one answer.
type Outcome struct {
	Bytes int64 `json:"bytes"`
	Work  int64 `json:"work"` // nanoseconds on one core; estimated from the work done, so the same on every machine
}

// Sample records one decision: its features and the cost of each possible answer.
type Sample struct {
	Features []float32
	Outcomes []Outcome // indexed by answer

}

// Recorder receives samples. Several encoders may call its methods concurrently. The methods must
// not retain their arguments.
type Recorder interface {
	RunSample(x *Run, out *[NumSearch]Outcome)
	ColumnSample(x *Column, out *[NumSqueeze]Outcome)
}

// halfEffortBytes holds, for each Sensitivity, the epoch size in bytes that may spend twice as much
// CPU time per saved byte as a very large epoch. Smaller epochs may spend more, because they finish
// quickly anyway; for larger ones the bonus soon vanishes. The search for copies gets a larger
// bonus than compression, because a match saves most of its bytes while a better compressor saves
// only a few. For the search, the size counts bytes that hosts wrote; for compression, bytes that
// are compressed.
type halfEffortBytes [NumSensitivities]float64

var (
	searchSpare = halfEffortBytes{Fast: 32 << 20, Balanced: 256 << 20, Thorough: 256 << 20}
	columnSpare = halfEffortBytes{Fast: 1 << 20, Balanced: 20 << 20, Thorough: 8 << 20}
)

// price converts an outcome to a single cost in bytes, by adding the byte equivalent of its CPU
// time.
func (s Sensitivity) price(o Outcome, epoch float64, more *halfEffortBytes) float64 {
	r := more[s] / max(epoch, 1<<16)
	gain := min(r, r*r)
	if more == &columnSpare {
		gain = r * math.Sqrt(r) // higher compression levels cost more and more per byte saved
	}
	return float64(o.Bytes) + float64(o.Work)/(nanosPerSavedByte[s]*(1+gain))
}

// Bounds of learned trees.
const (
	learnDepth = 7
	learnLeaf  = 12     // minimum number of samples in a leaf
	learnGain  = 0.0004 // fraction of the total price that a split must save
)

// epochs lists the epoch sizes (log2 of bytes) that augment uses for copies of a sample. The copies
// are valid because the epoch size does not change the cost of an answer, only the weight of its
// CPU time.
var epochs = []float32{16, 18, 20, 22, 24, 26, 28, 30}

// Train trains the trees for packaging. The same samples in the same order give the same model.
func Train(name string, runs, columns []Sample) *Model {
	m := newModel(name)
	runs, columns = augment(runs, RunEpoch, RunLength), augment(columns, ColumnDone, ColumnLength)
	for s := range NumSensitivities {
		m.search[s] = learn(s, &SearchQuestion, runs, RunEpoch, &searchSpare)
		m.column[s] = learn(s, &SqueezeQuestion, columns, ColumnDone, &columnSpare)
	}
	return m
}

// augment returns each sample together with two copies that have other epoch sizes, never below the
// sample's own length.
func augment(samples []Sample, epoch, length int) (out []Sample) {
	for i, x := range samples {
		out = append(out, x)
		for k := range 2 {
			y := Sample{Features: slices.Clone(x.Features), Outcomes: x.Outcomes}
			y.Features[epoch] = max(epochs[(2*i+k*3)%len(epochs)], x.Features[length])
			out = append(out, y)
		}
	}
	return out
}

// learner grows one tree.
type learner struct {
	q       *Question
	samples []Sample
	prices  [][]float64 // indexed by sample, then by answer
	least   float64     // minimum price that a split must save
	nodes   []node
}

func learn(s Sensitivity, q *Question, samples []Sample, epoch int, more *halfEffortBytes) *Tree {
	if len(samples) == 0 {
		return constant(len(q.Answers) / 2)
	}

	l := &learner{q: q, samples: samples}
	for _, x := range samples {
		p := make([]float64, len(q.Answers))
		for k, o := range x.Outcomes {
			p[k] = s.price(o, math.Exp2(float64(x.Features[epoch])), more)
		}
		l.prices = append(l.prices, p)
	}

	return l.tree(learnGain)
}

// tree grows the whole tree. Each split must save the fraction gain of the total price.
func (l *learner) tree(gain float64) *Tree {
	list := make([]int, len(l.samples))
	for i := range list {
		list[i] = i
	}
	_, all := l.best(list)
	l.least = all * gain
	l.grow(list, 0)
	return &Tree{nodes: l.nodes}
}

// best returns the answer with the lowest total price over the samples in list, and that price.
func (l *learner) best(list []int) (answer int, price float64) {
	sums := make([]float64, len(l.q.Answers))
	for _, i := range list {
		for k, p := range l.prices[i] {
			sums[k] += p
		}
	}
	return cheapest(sums)
}

func cheapest(sums []float64) (answer int, price float64) {
	for k, p := range sums {
		if p < sums[answer] {
			answer = k
		}
	}
	return answer, sums[answer]
}

// grow builds the subtree for the samples in list and returns the index of its root.
func (l *learner) grow(list []int, depth int) int {
	at := len(l.nodes)
	answer, price := l.best(list)
	l.nodes = append(l.nodes, node{feature: -1, answer: answer})

	if depth == learnDepth || len(list) < 2*learnLeaf {
		return at
	}

	feature, limit, split := -1, float32(0), price-l.least
	for f := range l.q.Features {
		if v, p := l.split(list, f); p < split {
			feature, limit, split = f, v, p
		}
	}

	if feature < 0 {
		return at
	}

	var less, more []int
	for _, i := range list {
		if l.samples[i].Features[feature] < limit {
			less = append(less, i)
		} else {
			more = append(more, i)
		}
	}

	n := node{feature: feature, limit: limit}
	n.less = l.grow(less, depth+1)
	n.more = l.grow(more, depth+1)
	l.nodes[at] = n
	return at
}

// split finds the threshold on feature f that minimises the total price when each side gets its
// best answer. It returns the threshold and that price.
func (l *learner) split(list []int, f int) (limit float32, price float64) {
	sorted := slices.Clone(list)
	slices.SortStableFunc(sorted, func(a, b int) int {
		return cmp.Compare(l.samples[a].Features[f], l.samples[b].Features[f])
	})

	low, high := make([]float64, len(l.q.Answers)), make([]float64, len(l.q.Answers))
	for _, i := range sorted {
		for k, p := range l.prices[i] {
			high[k] += p
		}
	}

	price = math.Inf(1)
	for n, i := range sorted {
		if n >= learnLeaf && len(sorted)-n >= learnLeaf {
			a, b := l.samples[sorted[n-1]].Features[f], l.samples[i].Features[f]
			if a < b {
				_, p := cheapest(low)
				_, r := cheapest(high)
				if p+r < price {
					limit, price = middle(a, b), p+r
				}
			}
		}

		for k, p := range l.prices[i] {
			low[k] += p
			high[k] -= p
		}
	}

	return limit, price
}

// middle returns a threshold that is greater than a and at most b.
func middle(a, b float32) float32 {
	if m := a + (b-a)/2; m > a {
		return m
	}
	return b
}
