package codec

// scrambleStep is the distance in bytes between the blocks that scrambled samples.
const scrambleStep = 8 * blockSize

// scrambled estimates the number of compressible bytes in old, meaning those that are neither zero nor random. It samples
// the first block of each scrambleStep bytes and assumes that the rest is similar.
func scrambled(old []byte) (n uint64) {
	for at := 0; at < len(old); at += scrambleStep {
		piece := old[at:min(len(old), at+blockSize)]
		if len(piece) >= probeMin && zeroPrefix(piece) < len(piece) && !random(piece, false) {
			n += uint64(min(len(old)-at, scrambleStep))
		}
	}
	return n
}
