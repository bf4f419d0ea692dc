package deflate

import "encoding/binary"

// MaxSteps bounds the work for a slice. It is the number of match candidates that may be compared
// per byte of content.
const MaxSteps = 256

// predictor predicts the next symbol that a zlib-like compressor writes, from the content and the
// preceding symbols. Unlike a Compressor, it can start anywhere in a stream, and it continues from
// the symbol that was actually written. docs/dev/formats/pack.md specifies it.
type predictor struct {
	level
	content []byte
	at      int
	chained int // positions before this are in the hash chains or permanently skipped
	steps   int // remaining budget of comparisons
	later   symbol
	laterAt int // position of later, the match for which lazy matching deferred a shorter one

	head [hashSize]int32 // 0 means empty, so position 0 is never matched
	prev [windowSize]int32
}

func matchOf(dist, length int) symbol { return symbol{uint16(dist), uint8(length - minMatch)} }

// length returns the number of content bytes that s represents.
func (s symbol) length() int {
	if s.dist == 0 {
		return 1
	}
	return int(s.lit) + minMatch
}

// start resets the predictor to the position after the first history bytes of content.
func (p *predictor) start(content []byte, history, level int) {
	p.level, p.content, p.at, p.chained, p.laterAt, p.steps = levels[level], content, 0, 0, -1, MaxSteps*len(content)
	clear(p.head[:])
	p.pass(history)
}

// pass skips n bytes whose symbols are unknown. Greedy levels omit long matches from their hash
// chains, so for those levels pass guesses the symbols.
func (p *predictor) pass(n int) {
	end := p.at + n
	for !p.slow && p.at < end {
		s := p.next()
		if p.at+s.length() > end {
			break
		}
		p.take(s)
	}
	p.at = end
}

// next returns the predicted symbol.
func (p *predictor) next() symbol {
	s := p.later
	if p.laterAt != p.at {
		s = p.search(p.at, minMatch-1)
	}

	if s.dist != 0 && p.slow && s.length() < p.lazy {
		if p.later = p.search(p.at+1, s.length()); p.later.dist != 0 {
			s, p.laterAt = symbol{}, p.at+1
		}
	}

	if s.dist == 0 {
		s.lit = p.content[p.at]
	}
	return s
}

// take advances over the symbol that was actually written. Call it after next.
func (p *predictor) take(s symbol) {
	n := s.length()
	if p.at += n; !p.slow && n > p.lazy {
		p.chained = p.at
	}
}

// search returns the longest match at position at that is longer than best, or a symbol with
// distance 0 if there is none.
func (p *predictor) search(at, best int) (s symbol) {
	c := p.content
	most := min(maxMatch, len(c)-at)
	if most <= best {
		return s
	}

	for i := p.chained; i <= at; i++ {
		h := (uint(c[i])<<10 ^ uint(c[i+1])<<5 ^ uint(c[i+2])) % hashSize
		p.prev[i&windowMask], p.head[h] = p.head[h], int32(i)
	}

	p.chained = max(p.chained, at+1)
	cur, limit := int(p.prev[at&windowMask]), max(0, at-maxDist)
	if cur == 0 || cur < limit {
		return s
	}

	chain := p.chain
	if best >= p.good {
		chain >>= 2
	}

	left, end := chain, binary.LittleEndian.Uint16(c[at+best-1:])
	for {
		if left--; binary.LittleEndian.Uint16(c[cur+best-1:]) == end {
			if n := commonUpTo(c[cur:], c[at:], most); n > best {
				if s, best = matchOf(at-cur, n), n; n >= min(p.nice, most) {
					break
				}
				end = binary.LittleEndian.Uint16(c[at+best-1:])
			}
		}
		if cur = int(p.prev[cur&windowMask]); cur <= limit || left == 0 {
			break
		}
	}

	p.steps -= chain - left
	if p.slow && best == minMatch && s.dist > tooFar {
		return symbol{}
	}
	return s
}

// commonUpTo returns the length of the common prefix of a and b, up to most bytes.
func commonUpTo(a, b []byte, most int) (n int) {
	if most == maxMatch {
		return common(a, b)
	}
	for n < most && a[n] == b[n] {
		n++
	}
	return n
}
