package codec

// scrambleStep is the distance in bytes between the blocks that scrambled samples.
const scrambleStep = 8 * blockSize

// scrambled estimates the number of compressible bytes in old, meaning those that are neither zero
// nor random. It samples the first block of each scrambleStep bytes and assumes that the rest is
// similar.
func scrambled(old []byte) (n uint64) {
	for at := 0; at < len(old); at += scrambleStep {
		if Compressible(old[at:min(len(old), at+blockSize)]) {
			n += uint64(min(len(old)-at, scrambleStep))
		}
	}
	return n
}

// Compressible reports whether b, which is at most one block, is neither zero nor random.
func Compressible(b []byte) bool {
	return len(b) >= probeMin && zeroPrefix(b) < len(b) && !random(b, false)
}

// scrambledIn is scrambled for the old content of [a, b) in w, which may be unknown.
func scrambledIn(c *VolumeChange, w *window, a, b int) (n uint64) {
	old, ok := c.Old.(Partial)
	if !ok {
		return scrambled(w.old[a:b])
	}
	for at := a; at+probeMin <= b; at += scrambleStep {
		if old.Compressible((w.off + int64(at)) / blockSize) {
			n += uint64(min(b-at, scrambleStep))
		}
	}
	return n
}
