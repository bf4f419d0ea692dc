package intercept

import (
	"bytes"
	"math"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/firstsync"
	"github.com/weirstor/weir/intercept/leaf"
)

const (
	estimateSamples  = 256      // blocks that are read to find the share of empty space
	estimateBytesMin = 64 << 20 // a smaller remainder is not sampled
	nearlyEmpty      = 0.99     // share of zeroes from which a piece shows only the rate of zeroes
	estimateDecay    = 0.7      // weight of the earlier pieces
)

// syncEstimate predicts the rest of a first sync. A block device or a preallocated image does not
// tell where it is empty, so its zeroes are among the unsent ranges. They must be read, but cost
// nothing on the link, so data and zeroes have separate rates.
type syncEstimate struct {
	samples   []blockSample // of the unsent ranges
	sampledAt int64         // unsent bytes when the samples were taken; 0 if they never were
	zeroShare float64       // of the unsent bytes

	dataBytes, dataSeconds float64 // decaying sums over the pieces
	zeroRate               float64 // bytes per second; 0 until it is measured
}

type blockSample struct {
	off  int64
	zero bool
}

// needsSamples reports whether the unsent ranges have never been sampled, or have since shrunk to a
// quarter.
func (e *syncEstimate) needsSamples(unsent int64) bool {
	return unsent >= estimateBytesMin && (e.sampledAt == 0 || unsent <= e.sampledAt/4)
}

// sampleUnsent reads one block from each of estimateSamples equal parts of the unsent ranges. An
// unreadable block counts as data.
func sampleUnsent(unsent *firstsync.Map, size int64, read func(p []byte, off int64) error) (samples []blockSample) {
	step := float64(unsent.Bytes()) / estimateSamples
	position := func(i int) int64 {
		_, jitter := math.Modf(float64(i+1) * math.Phi) // a fixed distance could coincide with that of a file system's metadata
		return int64((float64(i) + jitter) * step)
	}

	block := make([]byte, leaf.BlockSize)
	var passed int64
	unsent.Within(0, size, func(from, to int64) bool {
		for len(samples) < estimateSamples && position(len(samples)) < passed+to-from {
			off := (from + position(len(samples)) - passed) / leaf.BlockSize * leaf.BlockSize
			err := read(block, off)
			samples = append(samples, blockSample{off: off, zero: err == nil && zeroBlockBytes(block) > 0})
		}
		passed += to - from
		return len(samples) < estimateSamples
	})

	return samples
}

// zeroBlockBytes returns the size of the blocks of p that have only zeroes.
func zeroBlockBytes(p []byte) (n int64) {
	var zero [leaf.BlockSize]byte
	for block := range slices.Chunk(p, leaf.BlockSize) {
		if bytes.Equal(block, zero[:len(block)]) {
			n += int64(len(block))
		}
	}
	return n
}

// keep drops the samples that have been sent, and computes the share of zeroes from the others.
func (e *syncEstimate) keep(unsent *firstsync.Map) {
	e.samples = slices.DeleteFunc(e.samples, func(s blockSample) bool {
		_, _, pending := unsent.Next(s.off, s.off+1)
		return !pending
	})

	if len(e.samples) == 0 {
		return
	}

	zeroes := 0
	for _, s := range e.samples {
		if s.zero {
			zeroes++
		}
	}

	e.zeroShare = float64(zeroes) / float64(len(e.samples))
}

// measure notes that an epoch with the piece p took the given number of seconds.
func (e *syncEstimate) measure(p *piece, seconds float64) {
	if p.bytes == 0 {
		return
	}

	data := float64(p.bytes - p.zeroBytes)
	share := float64(p.zeroBytes) / float64(p.bytes)
	if e.sampledAt == 0 { // the rest is assumed to resemble this piece
		e.zeroShare = share
	}

	switch {
	case share >= nearlyEmpty:
		e.zeroRate = float64(p.bytes) / seconds
		return
	case e.zeroRate == 0: // a piece is read once for its hashes, and once more to be packaged
		e.zeroRate = float64(p.bytes) / (2 * max(p.hashing, time.Microsecond).Seconds())
	}

	forData := max(seconds-float64(p.zeroBytes)/e.zeroRate, seconds*data/float64(p.bytes))
	e.dataBytes = estimateDecay*e.dataBytes + data
	e.dataSeconds = estimateDecay*e.dataSeconds + forData
}

// secondsLeft returns the time for the given number of unsent bytes, or 0 if a rate that it needs
// has not been measured.
func (e *syncEstimate) secondsLeft(unsent int64) float64 {
	switch {
	case e.dataBytes > 0:
		zeroes := float64(unsent) * e.zeroShare
		return zeroes/e.zeroRate + (float64(unsent)-zeroes)*e.dataSeconds/e.dataBytes
	case e.zeroRate > 0 && e.zeroShare >= nearlyEmpty:
		return float64(unsent) / e.zeroRate
	}
	return 0
}
