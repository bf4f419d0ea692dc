package codec

// recordFrameCost adds the cost of the open frame to the statistics. total is the frame's size in
// the pack, and size[i] is the size of column i.
func (j *job) recordFrameCost(size [numColumns]int, total int) {
	j.priceDecisions(size)
	size[colRaw] -= j.dedup.bytes
	j.apportion(j.frame.shares, size, total-j.dedup.bytes)
}

// apportion apportions the total bytes of a frame among volumes, classes and encodings. Column i,
// of size[i] bytes, is divided by how much each wrote to it. The remaining overhead is divided in
// proportion to those column costs.
func (j *job) apportion(shares map[share]*[numColumns]int, size [numColumns]int, total int) {
	var sums [numColumns]float64
	for _, s := range shares {
		for i, n := range s {
			sums[i] += float64(n)
		}
	}

	paid := make(map[share]float64, len(shares))
	all := 0.0
	for k, s := range shares {
		for i, n := range s {
			if n > 0 {
				paid[k] += float64(n) / sums[i] * float64(size[i])
			}
		}
		all += paid[k]
	}

	if all == 0 {
		return
	}

	j.charge(paid, all, total)
}

// charge adds total bytes to the statistics in the proportions of paid. The rounding remainder goes
// to the largest share.
func (j *job) charge(paid map[share]float64, all float64, total int) {
	left := total
	var largest share
	for k, p := range paid {
		n := int(p / all * float64(total))
		left -= n
		j.addCost(&j.summary, k, uint64(n))
		if best := paid[largest]; p > best || p == best && (k.volume < largest.volume || k.volume == largest.volume &&
			(k.class < largest.class || k.class == largest.class && k.encoding < largest.encoding)) {
			largest = k
		}
	}

	j.addCost(&j.summary, largest, uint64(left))
	j.largest = largest
}

// addCost adds n wire bytes to the statistics of share k in s.
func (ep *epoch) addCost(s *Summary, k share, n uint64) {
	v := &s.Volumes[ep.byID[ep.named[k.volume]]]
	v.Counts[k.class].WireBytes += n
	v.Encodings[k.class][k.encoding].Wire += n
}
