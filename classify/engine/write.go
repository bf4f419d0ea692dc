package engine

import "math"

// Write holds the features of a host's write. None of them needs the old content.
type Write [NumWriteFeatures]float32

// Features of a write. The last three describe how similar writes to the volume were packaged.
// Without such writes, they assume LargeData.
const (
	WriteLength    = iota // log2 of its length in bytes, rounded down
	WriteRegion           // 0 for data or an unknown region, 1 for a journal, 2 for other metadata
	WriteZeroes           // fraction of the sampled words that are zero
	WriteText             // fraction of the other sampled words that are ASCII text
	WriteVariety          // number of different byte values in the sample
	WriteRewritten        // fraction of its blocks that recent epochs filled with data; -1 if its area has no history
	WriteAreaSmall        // 1 if the last change to its area kept most of the old content, otherwise 0
	WriteLarge            // fraction of the changed data that was LargeData
	WriteSmall            // fraction of the changed data that was SmallData
	WriteUnchanged        // fraction of bytes that were ZeroBlock
	NumWriteFeatures
)

var writeFeatures = []string{"length", "region", "zeroes", "text", "variety", "rewritten", "area-small",
	"large-lately", "small-lately", "unchanged-lately"}

// ClassQuestion is asked for each write. Its answers are the values of classify.Class.
var ClassQuestion = Question{
	Name:     "class",
	Features: writeFeatures,
	Answers:  []string{"ZeroBlock", "MetadataOnly", "SmallData", "MediumData", "LargeData"},
}

const largeData = 4 // an answer to ClassQuestion

// SizeQuestion is asked for a write unless similar ones have been packaged. Its answers are bytes
// sent per byte written.
var SizeQuestion = Question{
	Name:     "size",
	Features: writeFeatures[:WriteLarge],
	Answers:  []string{"1", "3/4", "1/2", "1/3", "1/4", "1/6", "1/8", "1/12", "1/16", "1/32", "1/64", "1/128", "1/256", "1/1024"},
}

var sizeRatios = []float32{1, 3. / 4, 1. / 2, 1. / 3, 1. / 4, 1. / 6, 1. / 8, 1. / 12, 1. / 16, 1. / 32, 1. / 64, 1. / 128, 1. / 256, 1. / 1024}

// Class predicts the classify.Class of most of a write's bytes.
func (m *Model) Class(s Sensitivity, x *Write) int { return m.class[s].Answer(x[:]) }

// Size predicts the bytes that are sent for each byte of a write.
func (m *Model) Size(s Sensitivity, x *Write) float32 { return sizeRatios[m.size[s].Answer(x[:])] }

// WriteSample records how a write was packaged. All amounts are bytes, scaled by the weight of the
// sample.
type WriteSample struct {
	Features Write
	Classes  [largeData + 1]float64 // written, by their true class
	Sent     float64
}

// falseLargePrice is the price of wrongly tagging a byte as LargeData, if any other mistake costs
// 1. During a burst, LargeData is packaged with less effort. Fast therefore leans towards that
// class, and Thorough away from it.
var falseLargePrice = [NumSensitivities]float64{Fast: 1. / 3, Balanced: 1, Thorough: 3}

// These replace learnGain for writes. They are higher, so that the trees do not learn the details
// of single workloads.
const (
	classGain = 0.02
	sizeGain  = 0.006
)

// TrainWrites returns a copy of m that tags writes as learned from samples, which must not be
// empty.
func (m *Model) TrainWrites(samples []WriteSample) *Model {
	out := *m
	size := learnWrites(&SizeQuestion, samples, sizeGain, sizePrice)
	for s := range NumSensitivities {
		out.class[s], out.size[s] = learnWrites(&ClassQuestion, samples, classGain, s.classPrice), size
	}
	return &out
}

func (s Sensitivity) classPrice(x *WriteSample, answer int) float64 {
	wrong := x.written() - x.Classes[answer]
	if answer == largeData {
		return wrong * falseLargePrice[s]
	}
	return wrong
}

// sizePrice is the Poisson deviance. It is lowest for the answer whose estimates add up to the
// bytes sent.
func sizePrice(x *WriteSample, answer int) float64 {
	expected := x.written() * float64(sizeRatios[answer])
	if x.Sent == 0 {
		return expected
	}
	return expected - x.Sent + x.Sent*math.Log(x.Sent/expected)
}

func (x *WriteSample) written() (n float64) {
	for _, bytes := range x.Classes {
		n += bytes
	}
	return n
}

func learnWrites(q *Question, samples []WriteSample, gain float64, price func(x *WriteSample, answer int) float64) *Tree {
	l := &learner{q: q}
	for i := range samples {
		prices := make([]float64, len(q.Answers))
		for k := range prices {
			prices[k] = price(&samples[i], k)
		}
		l.samples, l.prices = append(l.samples, Sample{Features: samples[i].Features[:]}), append(l.prices, prices)
	}
	return l.tree(gain)
}
