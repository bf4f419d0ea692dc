package lanes

import "golang.org/x/sys/cpu"

var avx2 = cpu.X86.HasAVX2

const (
	pickRead     = 52 // bytes from the first of a group that pickMaxesAVX2 reads
	changedStep  = 32
	sameWordStep = 56
	sameWordRead = 64
	zlibStep     = 32
)

// pickMaxesAVX2 is PickMaxes for n > 0 groups; it reads pickRead bytes from the beginning of the last one on.
//
//go:noescape
func pickMaxesAVX2(dst *uint32, b *byte, n int)

// picksAVX2 is Picks for n > 0 groups; it reads as pickMaxesAVX2 does.
//
//go:noescape
func picksAVX2(picks, maxes *uint32, b *byte, n int)

// changedAVX2 is how many of n*changedStep bytes are equal, n > 0.
//
//go:noescape
func changedAVX2(a, b *byte, n int) int

// sameWordAVX2 looks at n > 0 steps of sameWordStep bytes, and reads sameWordRead from the beginning of the last one on. It
// returns the position that SameWord is after, or a step after which there may be one.
//
//go:noescape
func sameWordAVX2(a, b *byte, n int) int

// zlibHeadAVX2 looks at n > 0 steps of zlibStep positions, and reads one byte more. It returns the position that ZlibHead is after, or
// the end of the steps.
//
//go:noescape
func zlibHeadAVX2(b *byte, n int) int

// pickMaxesFast fills the first entries of dst and returns how many.
func pickMaxesFast(dst []uint32, b []byte) int {
	n := min(len(dst), (len(b)-pickRead)/PickGroup+1)
	if !avx2 || n <= 0 || len(b) < pickRead {
		return 0
	}
	pickMaxesAVX2(&dst[0], &b[0], n)
	return n
}

// picksFast fills the first entries of maxes and the picks of their groups, and returns how many.
func picksFast(picks, maxes []uint32, b []byte) int {
	n := min(len(maxes), (len(b)-pickRead)/PickGroup+1)
	if !avx2 || n <= 0 || len(b) < pickRead {
		return 0
	}
	picksAVX2(&picks[0], &maxes[0], &b[0], n)
	return n
}

// changedStart is how many of the first bytes are for changedFast.
func changedStart(a, b []byte) int {
	if !avx2 {
		return 0
	}
	return min(len(a), len(b)) / changedStep * changedStep
}

func changedFast(a, b []byte) int {
	if len(a) == 0 {
		return 0
	}
	return len(a) - changedAVX2(&a[0], &b[0], len(a)/changedStep)
}

// sameWordFast is a position before which SameWord finds nothing.
func sameWordFast(a, b []byte) int {
	n := (min(len(a), len(b)) - sameWordRead) / sameWordStep
	if !avx2 || n <= 0 {
		return 0
	}
	return sameWordAVX2(&a[0], &b[0], n)
}

// zlibHeadFast is a position before which ZlibHead finds nothing.
func zlibHeadFast(b []byte) int {
	n := (len(b) - 1) / zlibStep
	if !avx2 || n <= 0 {
		return 0
	}
	return zlibHeadAVX2(&b[0], n)
}
