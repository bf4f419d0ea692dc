package lanes

import "golang.org/x/sys/cpu"

var avx2 = cpu.X86.HasAVX2

const (
	pickRead     = 52 // bytes that pickMaxesAVX2 reads from the start of a group
	changedStep  = 32
	sameWordStep = 56
	sameWordRead = 64
	zlibStep     = 32
)

// pickMaxesAVX2 implements PickMaxes for n > 0 groups. It reads pickRead bytes from the start of
// the last group.
//
//go:noescape
func pickMaxesAVX2(dst *uint32, b *byte, n int)

// picksAVX2 implements Picks for n > 0 groups. It reads the same bytes as pickMaxesAVX2.
//
//go:noescape
func picksAVX2(picks, maxes *uint32, b *byte, n int)

// changedAVX2 returns the number of equal bytes among the first n*changedStep. n must be positive.
//
//go:noescape
func changedAVX2(a, b *byte, n int) int

// sameWordAVX2 scans n > 0 steps of sameWordStep bytes, and reads sameWordRead bytes from the start
// of the last step. It returns the result of SameWord, or an earlier step boundary from which to
// continue the search.
//
//go:noescape
func sameWordAVX2(a, b *byte, n int) int

// zlibHeadAVX2 scans n > 0 steps of zlibStep positions, and reads one byte beyond them. It returns
// the result of ZlibHead, or the end of the last step if it found nothing.
//
//go:noescape
func zlibHeadAVX2(b *byte, n int) int

// pickMaxesFast fills a prefix of dst using AVX2, and returns the length of that prefix.
func pickMaxesFast(dst []uint32, b []byte) int {
	n := min(len(dst), (len(b)-pickRead)/PickGroup+1)
	if !avx2 || n <= 0 || len(b) < pickRead {
		return 0
	}
	pickMaxesAVX2(&dst[0], &b[0], n)
	return n
}

// picksFast fills a prefix of maxes and the corresponding picks using AVX2, and returns the number
// of groups filled.
func picksFast(picks, maxes []uint32, b []byte) int {
	n := min(len(maxes), (len(b)-pickRead)/PickGroup+1)
	if !avx2 || n <= 0 || len(b) < pickRead {
		return 0
	}
	picksAVX2(&picks[0], &maxes[0], &b[0], n)
	return n
}

// changedStart returns the length of the prefix that changedFast can handle.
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

// sameWordFast returns a position before which SameWord has no result.
func sameWordFast(a, b []byte) int {
	n := (min(len(a), len(b)) - sameWordRead) / sameWordStep
	if !avx2 || n <= 0 {
		return 0
	}
	return sameWordAVX2(&a[0], &b[0], n)
}

// zlibHeadFast returns a position before which ZlibHead has no result.
func zlibHeadFast(b []byte) int {
	n := (len(b) - 1) / zlibStep
	if !avx2 || n <= 0 {
		return 0
	}
	return zlibHeadAVX2(&b[0], n)
}
